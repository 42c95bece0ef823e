//! Flags added after 0.1.0. Adding a field to [`Flags`] would be a breaking change, because all its fields are public. These flags are read
//! through `Settings` instead.

use crate::config::{Flags, parse_size};
use crate::error::{Error, Result};
use crate::runtime::system;
use crate::storage::index::history::HISTORY_BYTES;
use clap::{Args, Command, CommandFactory, ValueEnum};

/// A smaller value is more likely a size that lacks its unit.
const HISTORY_BYTES_MIN: u64 = 1 << 10;
/// By default, the history takes at most `1 / HISTORY_MEMORY_DIVISOR` of the memory.
const HISTORY_MEMORY_DIVISOR: u64 = 16;

// No doc comment: clap would make it the description of the program.
#[derive(Args, Clone, Debug)]
pub(crate) struct AddedFlags {
    /// The role that HELLO and INFO report to Redis clients
    ///
    /// Every node serves writes, but StackExchange.Redis (.NET) never sends one to a node that reports itself as a replica: use master for
    /// that client. ROLE, and raft_role in INFO, always report the Raft role. The value master cannot be combined with --listen-sentinel.
    #[arg(long, value_name = "ROLE", value_enum, default_value = "raft", env = "APEXKV_REDIS_ROLE", display_order = 7)]
    pub(super) redis_role: RedisRole,
    /// Memory for the history of changes that watches read [default: 64MiB, at most 1/16 of the memory]
    ///
    /// A change takes about 80 bytes plus its key. A watcher that falls further behind is sent all its keys again.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HISTORY_BYTES", display_order = 29)]
    history_bytes: Option<u64>,
}

/// The values of `--redis-role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum RedisRole {
    /// The leader is the master, all other nodes are replicas
    Raft,
    /// Every node is a master
    Master,
}

impl AddedFlags {
    pub(super) fn history_bytes(&self) -> u64 {
        self.history_bytes.unwrap_or_else(|| HISTORY_BYTES.min(system::memory() / HISTORY_MEMORY_DIVISOR))
    }

    /// Checks these flags against the others.
    pub(super) fn check(&self, flags: &Flags) -> Result<()> {
        if let Some(bytes) = self.history_bytes.filter(|bytes| *bytes < HISTORY_BYTES_MIN) {
            let remedy = "sizes may have a unit, for instance 64MiB";
            return Err(Error::Config(format!("--history-bytes {bytes} is too small; use at least {HISTORY_BYTES_MIN}; {remedy}")));
        }
        if self.redis_role == RedisRole::Master && flags.listen_sentinel.is_some() {
            return Err(Error::Config(
                "--redis-role master cannot be combined with --listen-sentinel, whose clients find the leader by its role; remove one of \
                 the two: with --redis-role master, clients can connect to any node and need no Sentinel"
                    .to_owned(),
            ));
        }
        Ok(())
    }
}

/// Returns the server's command line definition, with all flags.
pub(crate) fn server_command() -> Command {
    with_added_flags(Flags::command())
}

/// Adds these flags to a command that was built from [`Flags`] alone.
pub(super) fn with_added_flags(command: Command) -> Command {
    let has_them = command.get_groups().any(|group| Some(group.get_id()) == AddedFlags::group_id().as_ref());
    if has_them { command } else { AddedFlags::augment_args(command) }
}
