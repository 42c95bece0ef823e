//! The workload for the etcd API: transactions, ranges and watches at every node, checked against etcd's published
//! guarantees.
//!
//! Each writing transaction also puts a *receipt*, a key of its own that names the branch taken. So one read at the end
//! reveals the order and the outcome of all writes, including those without a reply. The load runs in rounds on fresh
//! keys, which bounds its memory.
//!
//! | file | what it does |
//! |---|---|
//! | `history` | what a round records |
//! | `checker` | replays a history against a model; does no I/O |
//! | `calls` | the clients that send transactions and ranges |
//! | `watchers` | the clients that watch, and resume at other nodes |
//! | `round`, `findings` | what the clients of a round share; the counts and violations |
//! | `rounds` | runs and checks the rounds |

mod calls;
mod checker;
pub(crate) mod findings;
mod history;
mod round;
pub(crate) mod rounds;
mod watchers;
