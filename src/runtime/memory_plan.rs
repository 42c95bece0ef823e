//! Every share of a node's memory, as a pure function of the limits on the process. The shares are ceilings, and
//! together exceed the memory; [`memory`](crate::runtime::memory) says how much is free.
//!
//! A share starts from one of two bases:
//!
//! | base | is the least of | shares |
//! |---|---|---|
//! | *physical* memory | the machine's memory, the cgroups' limits, `--memory` | the index, clients, one command |
//! | *usable* memory | the physical memory, `ulimit -d`, `ulimit -v` | all others |
//!
//! The number of connections starts from the physical memory without `memory.high`.
//!
//! New keys leave a margin for clients and replication: 64 MiB of 256 MiB, 160 MiB of 1 GiB, and at most 512 MiB. If
//! you set `--max-index-bytes`, keys may take 3/8 of that margin. A change above an eighth of the memory widens the
//! margin by the excess, until the node restarts without that record.
//!
//! A `ulimit` also counts unused stacks and freed parts of the heap, so an idle connection takes 292 KiB. A script may
//! then take only half of the free memory.
//!
//! These budgets apply even while memory is free:
//!
//! | use | share of the memory |
//! |---|---|
//! | the index (`--max-index-bytes`) | 60 % |
//! | one large command (`--command-memory`) | 1/8, at least 384 MiB |
//! | all requests and replies | 1/4, at most 1 GiB |
//! | watches | 128 MiB, or less below 4 GiB |
//! | unread messages | 128 MiB, or less below 4 GiB |
//! | what all connections hold without a grant | half of the margin, at least 1/16 |

use crate::runtime::threads::CONNECTION_STACK;

/// No node works with less memory.
pub(crate) const MEMORY_MIN: u64 = 64 << 20;
/// A node with less usable memory has smaller queues.
const AMPLE_BYTES: u64 = 4 << 30;
/// The margin is an eighth of the memory, and room for two copies of a value of 16 MiB.
const MARGIN_BASE: u64 = 32 << 20;
pub(super) const MARGIN_MAX: u64 = 512 << 20;
/// Maximum memory for the requests and replies of all clients.
const CLIENT_BYTES_MAX: u64 = 1 << 30;
/// Redis lets a subscriber fall 32 MiB behind, and messages take up to twice their length in memory.
const MESSAGE_BYTES_MIN: usize = 64 << 20;
/// The resident memory of an idle connection: 26 KiB of stack and heap, 28 KiB in the kernel, and 4 KiB for a small
/// command.
const CONNECTION_BYTES: usize = 58 << 10;
/// The mappings of an idle connection: the whole stack, the signal stack, their guard pages, and the heap.
const CONNECTION_MAPPED_BYTES: usize = CONNECTION_STACK + (36 << 10);
/// The state and the buffers of an idle TLS session.
const TLS_BYTES: usize = 27 << 10;
/// The least default of `--command-memory`. It holds the changes of a full entry, and the input that they came from.
pub(crate) const COMMAND_MEMORY: usize = 384 << 20;
/// The offset and the outcome of a log entry take about this much.
const RETAINED_ENTRY_BYTES: u64 = 10;

/// The limits on the memory of a process, in bytes. `u64::MAX` stands for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryPlan {
    /// Beyond this resident size, the kernel throttles or kills the process.
    pub(crate) physical: u64,
    /// Beyond this resident size, the kernel kills the process. At least `physical`.
    pub(super) physical_max: u64,
    /// Like `physical_max`, but without the limits of cgroups whose directories are hidden.
    pub(super) visible_max: u64,
    /// The lower of `ulimit -d` and `ulimit -v`.
    pub(super) ulimit: u64,
}

/// The limits of the budgets that all clients share, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientShares {
    pub(crate) input: usize,
    pub(crate) in_flight: usize,
    pub(crate) output: usize,
    pub(crate) session: usize,
    pub(crate) watch: usize,
    pub(crate) message: usize,
}

impl MemoryPlan {
    /// Returns the plan of a node whose physical and usable memory are both `bytes`.
    pub(crate) const fn of(bytes: u64) -> MemoryPlan {
        MemoryPlan { physical: bytes, physical_max: bytes, visible_max: bytes, ulimit: u64::MAX }
    }

    pub(crate) fn usable(&self) -> u64 {
        self.physical.min(self.ulimit)
    }

    // Shares of the physical memory.

    /// The default of `--max-index-bytes`, for an index that takes `loaded` bytes at startup.
    ///
    /// Releases up to 0.2.0 ignored `memory.high`, and those up to 0.4.0 ignored hidden cgroups. An upgrade must not stop
    /// the writes of a node that fits below such a limit.
    pub(crate) fn index_bytes(&self, loaded: u64) -> u64 {
        let share = |memory: u64| memory / 10 * 6;
        if loaded < share(self.physical) {
            return share(self.physical);
        }
        share(self.visible_max).min(self.physical)
    }

    /// Whether an index that takes `loaded` bytes at startup keeps the higher ceiling of an earlier release.
    pub(crate) fn keeps_earlier_ceiling(&self, loaded: u64) -> bool {
        self.index_bytes(loaded) > self.index_bytes(0)
    }

    /// The default of `--command-memory`.
    pub(crate) fn command_bytes(&self) -> u64 {
        (self.physical / 8).max(COMMAND_MEMORY as u64)
    }

    /// The total for the requests, replies and sessions of all clients.
    pub(crate) fn client_bytes(&self) -> usize {
        (self.physical / 4).min(CLIENT_BYTES_MAX) as usize
    }

    /// Divides the `total` for clients. Watches and messages come on top of the total, and the usable memory also
    /// bounds the requests in flight.
    pub(crate) fn client_shares(&self, total: usize) -> ClientShares {
        let eighth = total / 8;
        ClientShares {
            input: 2 * eighth,
            in_flight: eighth.min((self.usable() / 32) as usize),
            output: 3 * eighth,
            session: 2 * eighth,
            watch: eighth,
            message: MESSAGE_BYTES_MIN.clamp(eighth, 2 * eighth),
        }
    }

    /// The most client connections: as many idle ones without TLS as fit into a third of the memory. Each connection
    /// also needs free memory.
    pub(crate) fn connections(&self) -> usize {
        usize::try_from(self.physical_max / 3 / CONNECTION_BYTES as u64).unwrap_or(usize::MAX).max(1)
    }

    /// The bytes that an idle connection takes of the tightest limit.
    pub(crate) fn connection_bytes(&self, has_tls: bool) -> usize {
        let bytes = if self.ulimit <= self.physical { CONNECTION_MAPPED_BYTES } else { CONNECTION_BYTES };
        if has_tls { bytes + TLS_BYTES } else { bytes }
    }

    // Shares of the usable memory.

    /// The last part of the memory, which new keys must leave free.
    pub(crate) fn margin(&self) -> u64 {
        (self.usable() / 8 + MARGIN_BASE).min(self.usable() / 4).min(MARGIN_MAX)
    }

    /// The pool of all connections' [allowances](crate::runtime::memory::allowance).
    #[inline]
    pub(crate) fn allowances(&self) -> usize {
        usize::try_from((self.margin() / 2).max(self.usable() / 16)).unwrap_or(usize::MAX)
    }

    /// The bytes that each budget of clients keeps in any shortage, so that small requests go on.
    pub(crate) fn floor(&self) -> usize {
        (self.margin() / 16) as usize
    }

    /// Whether queues have their full size.
    pub(crate) fn is_ample(&self) -> bool {
        self.usable() >= AMPLE_BYTES
    }

    /// The size of a queue that may hold `bytes` on a node with ample memory.
    pub(crate) fn scaled(&self, bytes: u64) -> u64 {
        bytes * self.usable().min(AMPLE_BYTES) / AMPLE_BYTES
    }

    /// Bounds one log entry. Hints, backups and catch-up read whole entries, also when the index has filled the rest of
    /// the memory.
    pub(crate) fn entry_bytes_max(&self) -> u64 {
        self.usable() / 8
    }

    /// Bounds the unacknowledged entries for one follower.
    pub(crate) fn window_bytes_max(&self) -> u64 {
        self.usable() / 64
    }

    /// Bounds the cache of scripts, and the cache of cursors.
    pub(crate) fn cache_bytes_max(&self) -> u64 {
        self.usable() / 64
    }

    /// Bounds the default of `--history-bytes`.
    pub(crate) fn history_bytes_max(&self, serves_etcd: bool) -> u64 {
        if serves_etcd { self.usable() / 8 } else { self.usable() / 16 }
    }

    /// Bounds the memory that the index leaves for the history. This is the history's largest default share.
    pub(crate) fn history_reserve_max(&self) -> u64 {
        self.history_bytes_max(true)
    }

    /// Bounds the default of `--history-disk-bytes`, because each deletion without a hint stays in memory.
    pub(crate) fn history_disk_bytes_max(&self) -> u64 {
        self.usable().saturating_mul(2)
    }

    /// Bounds the hint of one file.
    pub(crate) fn hint_bytes_max(&self) -> u64 {
        self.usable() / 64
    }

    /// Bounds the buffers through which startup merges all hints.
    pub(crate) fn hint_buffer_bytes_max(&self) -> u64 {
        self.usable() / 16
    }

    /// The number of entries that the log retains for followers, however small the entries are.
    pub(crate) fn retained_entries_max(&self) -> u64 {
        self.usable() / 32 / RETAINED_ENTRY_BYTES
    }

    /// The size of the page cache that read-ahead assumes.
    pub(crate) fn page_cache_bytes(&self) -> u64 {
        self.usable() / 2
    }

    /// The most arenas of glibc's allocator. Each arena reserves address space in steps of 64 MiB.
    #[cfg(any(test, target_env = "gnu"))]
    pub(crate) fn arenas_max(&self) -> u64 {
        (self.usable() / (32 << 20)).min(self.ulimit / (512 << 20)).max(1)
    }
}

#[cfg(test)]
mod tests;
