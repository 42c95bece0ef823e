//! Streams and their consumer groups.
//!
//! Rare differences from Redis:
//!
//! * Trimming with `~` and `ACKED` looks past at most 10,000 entries that it must keep. Behind more such entries, only
//!   exact trimming works.
//! * A change of a consumer group aborts a `WATCH` on the stream.
//! * After a change of leader, a consumer's `idle` equals its `inactive`.
//! * `XREADGROUP CLAIM` visits all pending entries of the group. A blocked client gets an idle entry about 1 s late.
//!   The delay grows to 30 s if very many entries are pending, or the leader is far away.
//! * A blocked `XREAD +` gets only the last entry if several arrive at once.
//!
//! | file | contents |
//! |---|---|
//! | `id` | entry ids, and how arguments name them |
//! | `layout` | the stored format: the keys and values of the elements |
//! | `stream` | a stream's entries and counters |
//! | `group` | a group's consumers and pending entries |
//! | `entries` | XADD, XTRIM, XSETID, XLEN, XRANGE, XREVRANGE |
//! | `delete` | XDEL, XDELEX, XACKDEL |
//! | `references` | KEEPREF, DELREF and ACKED |
//! | `read` | XREAD, XREADGROUP |
//! | `manage` | XGROUP |
//! | `pending` | XACK, XPENDING, XCLAIM, XAUTOCLAIM |
//! | `info` | XINFO |
//! | `contents` | decodes a whole stream, for exports |

pub(crate) mod contents;
mod delete;
mod entries;
mod group;
mod id;
mod info;
pub(super) mod layout;
mod manage;
mod pending;
mod read;
mod references;
mod stream;

use crate::commands::arguments::KEY_AFTER_SUBCOMMAND;
use crate::keyspace::command::flags::{BLOCKS, LEADER, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};

pub(crate) use read::{BlockingRead, blocking_read, count_undelivered, last_id};

pub(super) static TABLE: &[Command] = &[
    Command::new("xadd", -5, KeySpec::First, WRITE, entries::xadd),
    Command::new("xtrim", -4, KeySpec::First, WRITE, entries::xtrim),
    Command::new("xdel", -3, KeySpec::First, WRITE, delete::xdel),
    Command::new("xdelex", -5, KeySpec::First, WRITE, delete::xdelex),
    Command::new("xackdel", -6, KeySpec::First, WRITE, delete::xackdel),
    Command::new("xsetid", -3, KeySpec::First, WRITE, entries::xsetid),
    Command::new("xlen", 2, KeySpec::First, READ, entries::xlen),
    Command::new("xrange", -4, KeySpec::First, READ, |txn, args| entries::xrange(txn, args, false)),
    Command::new("xrevrange", -4, KeySpec::First, READ, |txn, args| entries::xrange(txn, args, true)),
    Command::new("xread", -4, KeySpec::Movable(read::visit_keys), READ | BLOCKS, read::xread),
    Command::new("xreadgroup", -7, KeySpec::Movable(read::visit_keys), WRITE | BLOCKS, read::xreadgroup),
    Command::new("xgroup", -2, KEY_AFTER_SUBCOMMAND, WRITE, manage::xgroup).with_subcommands(manage::SUBCOMMANDS),
    Command::new("xack", -4, KeySpec::First, WRITE, pending::xack),
    Command::new("xpending", -3, KeySpec::First, LEADER, pending::xpending),
    Command::new("xclaim", -6, KeySpec::First, WRITE, pending::xclaim),
    Command::new("xautoclaim", -6, KeySpec::First, WRITE, pending::xautoclaim),
    Command::new("xinfo", -2, KEY_AFTER_SUBCOMMAND, LEADER, info::xinfo).with_subcommands(info::SUBCOMMANDS),
];

#[cfg(test)]
mod tests;
