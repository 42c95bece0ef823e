//! Leases, and what is built on them: locks, semaphores, elections and registrations. [`crate::protocol::coordination`]
//! specifies the wire format.
//!
//! | file | what it does |
//! |---|---|
//! | `requests` | grants, renews and revokes a lease |
//! | `tenure` | until when a holder may rely on its lease, and which keys each renewal must check; pure |
//! | `queue` | who holds a lock, given its keys; pure |
//! | `monitor` | [`LeaseMonitor`]: shares the tenure between threads |
//! | `keeper` | [`Lease`], and the thread that renews it |
//! | `lock` | [`Lock`]: queueing, waiting and releasing |
//! | `registration` | [`Registration`]: a key that comes back after an outage |

mod keeper;
mod lock;
mod monitor;
mod queue;
mod registration;
mod requests;
mod tenure;

pub use keeper::Lease;
pub use lock::{Lock, LockOptions};
pub use monitor::LeaseMonitor;
pub use registration::Registration;

#[cfg(test)]
mod tests;
