//! The flags that limit disk space, memory and CPU time.

use crate::config::{parse_duration, parse_size};
use crate::error::{Error, Result};
use crate::runtime::memory;
use crate::runtime::memory::limit::{self, Ceiling};
use crate::runtime::memory_plan::MEMORY_MIN;
use crate::storage::index::history::HISTORY_BYTES;
use clap::Args;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A smaller value is more likely a size that lacks its unit.
const HISTORY_BYTES_MIN: u64 = 1 << 10;
/// The default with `--listen-etcd`, unless the memory is too small for it.
const ETCD_HISTORY_BYTES: u64 = 256 << 20;
const COMMAND_TIMES: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(3_600);
/// With less, ordinary scripts fail.
const COMMAND_MEMORY_MIN: u64 = 1 << 20;

#[derive(Args, Clone, Debug)]
pub(crate) struct LimitFlags {
    /// Free disk space kept for deletes and queue workers; 0 for none [default: 4 segments, at most 1/16 of the disk]
    ///
    /// With less free space, new jobs and plain writes are refused, so that workers can still drain their queues. Below
    /// feature level 3 the default is 0.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HEADROOM_BYTES", display_order = 26)]
    pub(crate) headroom_bytes: Option<u64>,
    /// Memory for the history of changes that watches read [default: 64MiB, at most 1/16 of the memory; with
    /// --listen-etcd 256MiB, at most 1/8]
    ///
    /// A change takes 30 to 180 bytes plus its key. A watcher that falls further behind is sent all its keys again.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HISTORY_BYTES", display_order = 29)]
    history_bytes: Option<u64>,
    /// Disk space with which the history lasts until etcd's Compact, and until `backup --follow` has it; 0 for none
    /// [default: with --listen-etcd or such a backup 2GiB, at most 1/4 of the disk, twice the memory, and 256MiB on a
    /// sole voter; otherwise 0]
    ///
    /// A change counts as at least 1KiB. Beyond this size or 128 segments, and on a nearly full disk, the oldest
    /// revisions are dropped.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HISTORY_DISK_BYTES", display_order = 29)]
    pub(crate) history_disk_bytes: Option<u64>,
    /// CPU time that one command, transaction or script may take [default: 30s]
    ///
    /// A command that takes longer ends without effect. Plain reads and writes, and etcd calls, go on meanwhile. But
    /// after the command has had a conflict, writes to its keys wait, and after a second conflict all writes wait. The
    /// server's timeouts stand still meanwhile.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, env = "APEXKV_COMMAND_TIME", display_order = 29)]
    pub(crate) command_time: Option<Duration>,
    /// Memory that one command, transaction or script may take [default: 1/8 of the memory, at least 384MiB]
    ///
    /// This memory holds the command's keys, changes, Lua values, messages and reply. A command that needs more, or
    /// more than the node has free, ends without effect.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_COMMAND_MEMORY", display_order = 29)]
    command_memory: Option<u64>,
    /// Memory that this node may use [default: the limit of its machine, cgroup or ulimit]
    ///
    /// Set this if the node shares its memory with other programs, or cannot see its limit, as in an ECS task whose
    /// container has no limit of its own. The flag only lowers the limit.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_MEMORY", display_order = 29)]
    memory: Option<u64>,
}

impl LimitFlags {
    /// Puts `--memory` into effect for this process.
    pub(crate) fn state_memory(&self) {
        if let Some(bytes) = self.memory {
            limit::state(bytes);
        }
    }

    pub(crate) fn command_memory(&self) -> Ceiling {
        match self.command_memory {
            Some(bytes) => Ceiling::Fixed(bytes as usize),
            None => Ceiling::planned(|plan| plan.command_bytes() as usize),
        }
    }

    pub(super) fn history_bytes(&self, serves_etcd: bool) -> u64 {
        let bytes = if serves_etcd { ETCD_HISTORY_BYTES } else { HISTORY_BYTES };
        self.history_bytes.unwrap_or_else(|| bytes.min(memory::plan().history_bytes_max(serves_etcd)))
    }

    pub(super) fn check(&self) -> Result<()> {
        if self.command_time.is_some_and(|time| !COMMAND_TIMES.contains(&time)) {
            return Err(Error::Config("--command-time must be between 1ms and 1h".to_owned()));
        }
        let sizes = [
            ("--history-bytes", self.history_bytes, HISTORY_BYTES_MIN),
            ("--history-disk-bytes", self.history_disk_bytes.filter(|bytes| *bytes > 0), HISTORY_BYTES_MIN),
            ("--command-memory", self.command_memory, COMMAND_MEMORY_MIN),
            ("--memory", self.memory, MEMORY_MIN),
        ];
        for (flag, bytes, minimum) in sizes {
            if let Some(bytes) = bytes.filter(|bytes| *bytes < minimum) {
                let remedy = "sizes may have a unit, for instance 64MiB";
                return Err(Error::Config(format!("{flag} {bytes} is too small; use at least {minimum}; {remedy}")));
            }
        }
        Ok(())
    }
}
