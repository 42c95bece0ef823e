//! Memory is granted before it is used, so that a crowd cannot spend the same free bytes many times.
//!
//! | work | its grant | without one |
//! |---|---|---|
//! | receiving a request | [`Grant`](account::Grant), until the buffer is filled | waits |
//! | decoding, copying, reading, encoding | a [`step`] of its worst case | waits in order |
//! | a forwarded batch | the leader's credit for replies | waits in order |
//! | a run in the executor | [`RunMemory`](run::RunMemory), as it grows | is undone, and runs again |
//! | replication, merges, snapshots | [`reserve`](buffers::reserve) | waits before all others |
//!
//! Apply and elections never ask. A request is refused only before it has an effect: at its timeout, or when it does
//! not fit even alone.
//!
//! Memory that stays in use after a grant has ended is measured, and the shares of `service/budgets` bound it. Without
//! a grant, a connection holds only its [allowance](crate::runtime::memory::allowance).
//!
//! A request is refused at its timeout, or within two seconds if it does not fit even alone.

pub(crate) mod account;
pub(crate) mod audit;
pub(crate) mod buffers;
mod ledger;
pub(crate) mod run;
pub(crate) mod step;

#[cfg(test)]
mod tests;
