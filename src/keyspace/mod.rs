//! Transactions over the keys. A command is one function over a [`Txn`](txn::Txn), and runs unchanged over one of three
//! views:
//!
//! | view | used for | runs on | the reply is sent after |
//! |---|---|---|---|
//! | `snapshot` | reads | the client's thread | ReadIndex |
//! | `blind` | writes that read nothing | the client's thread, which encodes the record | its entry is applied |
//! | `overlay` | all else, and everything in MULTI or a script | the executor | its group's entry; ReadIndex if the group wrote nothing |
//!
//! `command` defines a row of a command table, `args` the arguments of a call, and `multi` a queued transaction.
//! `cells` holds the keys of an execution batch; `element_changes` and `presence` track one run in it, and `meter` and
//! `cpu_budget` limit its time and memory. `session` and `guards` add the conditions of sessions and leases to a write.
//! `collection` is what hashes, lists, sets, sorted sets and streams are made of, and `database` maps the Redis
//! databases to stored keys. `solo_entry` is the entry of a job that shares it with no other. `replies` copies or pins
//! the values of a reply, and `balance` counts what a run adds and frees. `past_state` finds torn reads.
//! `stored_scripts` keeps the scripts of SCRIPT LOAD, and `stored_libraries` the libraries of FUNCTION LOAD.
//! `cold_reads` ends a run that would wait for the disk. `typed_puts` keeps the read of a string cheap.

pub(crate) mod args;
mod balance;
pub(crate) mod blind;
pub(crate) mod cells;
pub(crate) mod cold_reads;
pub(crate) mod collection;
pub(crate) mod command;
pub(crate) mod cpu_budget;
pub(crate) mod database;
mod element_changes;
pub(crate) mod elements;
mod entry;
pub(crate) mod guards;
mod key_source;
pub(crate) mod meter;
pub(crate) mod multi;
pub(crate) mod overlay;
pub(crate) mod past_state;
mod presence;
mod replies;
pub(crate) mod session;
pub(crate) mod snapshot;
pub(crate) mod solo_entry;
mod stop;
pub(crate) mod stored_libraries;
pub(crate) mod stored_scripts;
mod strings;
pub(crate) mod txn;
pub(crate) mod typed_puts;
