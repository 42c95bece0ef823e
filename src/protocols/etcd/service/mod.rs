//! The services: they run each call on the right node, and never hold up the thread that polls it.
//!
//! | call | runs |
//! |---|---|
//! | Watch, Status, Alarm, MemberList, HashKV, Defragment, Snapshot, serializable reads | on the client's node |
//! | other reads, Authenticate | at the leader, after ReadIndex |
//! | KV writes | in the leader's executor |
//! | leases, MoveLeader | at the leader, on a pool of threads that wait for their entries |
//! | locks and elections | on the client's node, as a series of the calls above |
//!
//! The polling thread builds small replies itself, and leaves large ones to a second, small pool.
//!
//! | file | contents |
//! |---|---|
//! | `node` | what all calls share |
//! | `connection`, `login`, `token` | the calls of a connection, and who makes them |
//! | `operation`, `job` | a decoded unary call; what its attempts share, and why they fail |
//! | `unary` | finds the leader, and tries again while that is safe |
//! | `guarded` | applies bans to watches, locks and elections |
//! | `catch_up` | holds a call back until this node is up to date |
//! | `attempt`, `remote` | one try on this node, and one at another |
//! | `wire`, `forwarded` | calls on the forwarding link, and the thread that polls those of other nodes |
//! | `lease`, `keep_alive`, `cluster` | the Lease service; Status, MemberList, Alarm and health |
//! | `concurrency`, `maintenance`, `snapshot` | the Lock and Election services; the calls of operators' tools |

mod attempt;
mod catch_up;
mod cluster;
mod concurrency;
mod connection;
mod forwarded;
mod guarded;
mod job;
mod keep_alive;
mod lease;
mod login;
mod maintenance;
mod node;
mod operation;
mod remote;
mod snapshot;
mod token;
mod unary;
mod wire;

pub(crate) use forwarded::ForwardedCalls;
pub(crate) use node::Services;

#[cfg(test)]
mod tests;
