//! Black-box tests of the client port, with real sockets and a scripted Raft thread. They need no cluster and no real
//! disk.
//!
//! | file | contents |
//! |---|---|
//! | `certificates` | a CA, a node and a user |
//! | `harness` | the scripted Raft thread, and a client that sends raw frames |
//! | `commands` | the replies of each native command, plain and extended |
//! | `early` | reads that are looked up before they are confirmed |
//! | `engine` | the log and the store behind the Raft thread |
//! | `order` | pipelining, outcomes out of order, what reads see |
//! | `bad_input` | invalid frames of every kind |
//! | `transactions` | atomicity of TXN, and its position in a pipeline |
//! | `updates` | read-modify-write commands, and stale reads |
//! | `redis` | the Redis protocol; `redis-7.2.txt` and `lua-7.2.txt` have the recorded replies |
//! | `databases` | SELECT where only database 0 is available |
//! | `tools` | CLIENT LIST and CLIENT KILL; `tools-7.2.txt` has recorded replies to the commands for tools |
//! | `publish` | pub/sub |
//! | `relay` | followers that relay the commands of Redis clients to the leader |
//! | `sentinel` | the Sentinel port |
//! | `redis_transactions` | transactions and scripts of Redis clients |
//! | `guarantees` | atomic reads, WATCH, expiry and late messages, each under the order of events that tests it |
//! | `tls` | handshakes and certificates |
//! | `permission_table` | the permissions that each command needs |
//! | `users` | each command against each permission, logins, revocation |
//! | `limits` | limits, timeouts, misbehaving clients, shutdown |

mod bad_input;
mod certificates;
mod commands;
mod databases;
mod early;
mod engine;
mod guarantees;
mod harness;
mod limits;
mod order;
mod permission_table;
mod publish;
mod redis;
mod redis_transactions;
mod relay;
mod sentinel;
mod tls;
mod tools;
mod transactions;
mod updates;
mod users;
