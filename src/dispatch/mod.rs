//! Decides where a request runs on this node, and keeps the requests of one client in their order.
//!
//! | request | steps |
//! |---|---|
//! | GET | runs over the snapshot; its reply is encoded and held back; ReadIndex confirms the leader; a responder sends |
//! | SET, SET NX, DEL, MSET | run over the blind view, which encodes records; the Raft thread commits and applies; a responder sends |
//! | INCR, MULTI, EVAL | go to the executor, which proposes one conditional entry for each group |
//!
//! | file | contents |
//! |---|---|
//! | `request` | a decoded request |
//! | `node` | what the clients of a node share, such as the queues to the Raft thread and the executor |
//! | `pipeline` | one client's requests in flight: admission, timeouts, backpressure |
//! | `route` | chooses one of the three paths |
//! | `read`, `write`, `execute` | the three paths; `emit` passes large replies to the client in chunks |
//! | `follower_read` | the reads that a follower answers itself |
//! | `expire` | removes the overdue keys of requests before they run |
//! | `lease`, `session`, `token_key` | the requests for leases, sessions and logins, in the steps of `blocking` |
//! | `nonblocking` | single requests of a thread that serves many, and so must not wait |
//! | `own_calls` | the commands of a leader's background threads |
//! | `field_sweep` | the thread that expires the fields of hashes |
//! | `admin` | membership requests, and pinning the state for a backup |
//! | `backup`, `archiver` | reads a pinned state; the requests of continuous backups |

pub(crate) mod admin;
pub(crate) mod archiver;
pub(crate) mod backup;
pub(crate) mod blocking;
mod emit;
mod execute;
pub(crate) mod expire;
pub(crate) mod field_sweep;
pub(crate) mod follower_read;
pub(crate) mod lease;
pub(crate) mod node;
pub(crate) mod nonblocking;
pub(crate) mod own_calls;
pub(crate) mod pipeline;
mod read;
pub(crate) mod request;
pub(crate) mod route;
pub(crate) mod session;
pub(crate) mod token_key;
pub(crate) mod write;

#[cfg(test)]
mod tests;
