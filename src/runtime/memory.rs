//! Measures the memory of the process. The budgets for the index, commands and clients are ceilings, and together they
//! exceed the memory of a small node. A measurement includes fragmentation and everything that no budget counts.
//! [`grants`](crate::runtime::grants) hands out the free memory. The questions here reserve nothing: they shrink
//! budgets and buffers in a shortage.
//!
//! The last part of the memory is the *margin*. A [`Claim`] says how far into the margin its kind of work may go.
//!
//! When memory runs short:
//!
//! * Producers get `OOM`, or `database space exceeded` in the etcd API, as soon as one voter is full. Reads, deletes
//!   and queue workers go on.
//! * Replies above 8 KiB get slower, and followers leave them to the leader.
//! * Requests wait for their grants. A command or script that needs more than is free ends without effect, but may
//!   always use 8 MiB.
//! * New connections are refused, and clients with unread replies are closed. Until those clients are gone, other
//!   clients' reads and pops wait, and can time out. A backup or export fails if very many keys change while it runs.
//!
//! Under `ulimit -v`, reads are slower, and the node keeps every data file open. Under a `ulimit` below 2 GiB, the node
//! adds `glibc.pthread.stack_cache_size` to its `GLIBC_TUNABLES`. That setting needs glibc 2.34.
//!
//! A node with under 4 GiB of memory splits its log into smaller segments. A node's log retains at most one entry
//! for every 320 bytes of memory.

pub(crate) mod allowance;
pub(crate) mod census;
pub(crate) mod limit;
pub(crate) mod records;

use crate::runtime::memory_plan::{MARGIN_MAX, MemoryPlan};
#[cfg(test)]
pub(super) use fixture::simulated_unused_bytes;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};

/// No shortage stops a budget that holds less.
const BUDGET_BYTES_MIN: usize = 1 << 20;
/// The size of each buffer for a client's replies while memory [is short](is_short).
const SHORT_REPLY_BUFFER_BYTES: usize = 8 << 10;
/// The kernel's stack and records for a thread, which a cgroup counts too.
const THREAD_KERNEL_BYTES: u64 = 28 << 10;
/// The unsent bytes in a client's socket, before [scaling](scaled). The kernel adds up to one segment to them.
const SOCKET_UNSENT_BYTES: u64 = 512 << 10;
const SOCKET_SEGMENT_BYTES: u64 = 64 << 10;
/// The kernel's memory for the smallest [window](crate::net::receive_window) of a socket, when that window is full.
const SOCKET_INPUT_BYTES: u64 = 20 << 10;
/// No process fills its memory faster.
const GROWTH_PER_MS_MAX: i64 = 64 << 20;
const VALIDITY_MS_MAX: i64 = 100;
/// Stands for memory that is not limited, or cannot be measured. Sums of it do not overflow.
pub(super) const UNLIMITED: i64 = i64::MAX / 4;

/// Stays open, so that a measurement needs no free descriptor.
static STATUS: LazyLock<Mutex<Option<File>>> = LazyLock::new(|| Mutex::new(File::open("/proc/self/status").ok()));
/// The least [`size`] of the other voters.
static PEERS_SIZE: AtomicU64 = AtomicU64::new(u64::MAX);
/// An estimate of the kernel's memory for full sockets. A cgroup counts it, but the status of the process does not.
static SOCKET_BYTES: AtomicU64 = AtomicU64::new(0);
static IS_ENFORCED: AtomicBool = AtomicBool::new(false);
/// The last measurement: the distance to the nearest limit, and the time by [`coarse_ms`].
static UNUSED_BYTES: AtomicI64 = AtomicI64::new(UNLIMITED);
static MEASURED_MS: AtomicI64 = AtomicI64::new(0);
static THREADS: AtomicI64 = AtomicI64::new(1);

/// A kind of work, in the order in which a shortage stops it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// New keys, which leave the whole margin.
    Index,
    /// Connections, their state, and buffers that only make them faster. They leave half of the margin.
    Client,
    /// The oldest request that is arriving. This claim and the next four leave a quarter of the margin, the *reserve*.
    Input,
    /// A forwarded batch, with the replies for which the leader has credit.
    Credit,
    /// A run in an executor.
    Command,
    /// A step that decodes or copies requests.
    Request,
    /// A step that makes replies.
    Read,
    /// Replication, merges and snapshots. They leave an eighth of the margin, for the kernel and the page cache.
    Buffer,
}

impl Claim {
    pub(super) fn is_step(self) -> bool {
        matches!(self, Claim::Request | Claim::Read)
    }

    /// Returns the part of a margin that this kind of work leaves free.
    pub(super) fn part_of(self, margin: i64) -> i64 {
        match self {
            Claim::Index => margin,
            Claim::Client => margin / 2,
            Claim::Input | Claim::Credit | Claim::Command | Claim::Request | Claim::Read => margin / 4,
            Claim::Buffer => margin / 8,
        }
    }

    /// Returns the bytes that this kind of work leaves free on this node.
    fn kept_bytes(self) -> i64 {
        let plan = plan();
        let is_lasting = matches!(self, Claim::Index | Claim::Client);
        let for_records = if is_lasting { records::excess_over(plan.entry_bytes_max()) } else { 0 };
        self.part_of(plan.margin() as i64) + for_records as i64
    }
}

/// Returns a field of `/proc/self/status`.
fn number_in(status: &str, name: &str) -> Option<u64> {
    let (_, rest) = status.split_once(name)?;
    rest.split_whitespace().next()?.parse().ok()
}

/// The three sizes of a process that can be limited, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MemorySizes {
    /// Memory that the kernel cannot reclaim. The machine or a cgroup limits it.
    resident: u64,
    /// Private writable mappings, touched or not: `ulimit -d`.
    data: u64,
    /// All mappings, including files: `ulimit -v`.
    address_space: u64,
}

impl MemorySizes {
    fn limits() -> MemorySizes {
        MemorySizes { resident: plan().physical, data: limit::data(), address_space: limit::address_space() }
    }

    fn in_use(status: Option<&File>) -> Option<MemorySizes> {
        let mut text = [0; 4096];
        let length = status?.read_at(&mut text, 0).ok()?;
        let text = String::from_utf8_lossy(&text[..length]);
        THREADS.store(number_in(&text, "Threads:").unwrap_or(1) as i64, Relaxed);
        MemorySizes::parse(&text)
    }

    /// Reads the text of `/proc/self/status`. Some sandboxes omit fields.
    fn parse(status: &str) -> Option<MemorySizes> {
        let number = |name: &str| number_in(status, name);
        let bytes = |name: &str| Some(number(name)? << 10);
        let kernel_bytes = bytes("VmPTE:").unwrap_or(0) + number("Threads:").unwrap_or(0) * THREAD_KERNEL_BYTES;
        Some(MemorySizes {
            resident: bytes("RssAnon:")? + kernel_bytes,
            data: bytes("VmData:").unwrap_or(0),
            address_space: bytes("VmSize:").unwrap_or(0),
        })
    }

    /// Returns how far these sizes are below the nearest of the `limits`.
    fn distance_to(self, limits: MemorySizes) -> i64 {
        let below = |used: u64, limit: u64| limit.min(UNLIMITED as u64) as i64 - used as i64;
        below(self.resident, limits.resident)
            .min(below(self.data, limits.data))
            .min(below(self.address_space, limits.address_space))
    }
}

/// Returns the shares of the memory, for the present [limits](limit). Takes no lock.
#[inline]
pub(crate) fn plan() -> MemoryPlan {
    limit::plan()
}

/// See [`MemoryPlan::connection_bytes`].
pub(crate) fn connection_bytes(has_tls: bool) -> usize {
    plan().connection_bytes(has_tls)
}

/// Estimates the memory that the open connections take while they are idle, with the room for their input.
pub(crate) fn all_connections_bytes(has_tls: bool) -> u64 {
    (census::connections() * connection_bytes(has_tls)) as u64 + socket_input_bytes()
}

/// Returns the usable memory: the tightest limit on this process.
pub(crate) fn size() -> u64 {
    plan().usable()
}

/// Returns the memory of this process that the kernel cannot reclaim without swap.
pub(crate) fn resident_bytes() -> Option<u64> {
    MemorySizes::in_use(STATUS.lock().as_ref()).map(|used| used.resident)
}

/// Returns the lower of `ulimit -d` and `ulimit -v`.
pub(crate) fn ulimit() -> u64 {
    plan().ulimit
}

/// Whether `ulimit` is the tightest limit. It also counts the freed parts of the heap.
pub(crate) fn counts_freed_heap() -> bool {
    let plan = plan();
    plan.ulimit <= plan.physical
}

/// Returns the least [`size`] of this node and the voters. Entries must fit all of them.
pub(crate) fn smallest_size() -> u64 {
    size().min(PEERS_SIZE.load(Relaxed))
}

pub(crate) fn set_peers_size(bytes: u64) {
    PEERS_SIZE.store(bytes, Relaxed);
}

/// See [`MemoryPlan::scaled`].
pub(crate) fn scaled(bytes: u64) -> u64 {
    plan().scaled(bytes)
}

/// Returns how many unsent bytes a client's socket should hold, unless the node has ample memory.
pub(crate) fn socket_unsent_max() -> Option<u32> {
    (!plan().is_ample()).then(|| scaled(SOCKET_UNSENT_BYTES) as u32)
}

/// Records how many sockets of clients accept no more bytes. In a crowd, each has a `buffer_in_crowd`.
pub(crate) fn set_full_sockets(count: usize, buffer_in_crowd: Option<usize>) {
    let usual_bytes = scaled(SOCKET_UNSENT_BYTES) + SOCKET_SEGMENT_BYTES;
    let each = buffer_in_crowd.map_or(usual_bytes, |bytes| usual_bytes.min(2 * bytes as u64));
    SOCKET_BYTES.store(count as u64 * each, Relaxed);
}

/// Input counts before it arrives, because sockets fill when a shortage has already stopped the node from reading them.
fn socket_input_bytes() -> u64 {
    census::senders() as u64 * SOCKET_INPUT_BYTES
}

/// Returns the kernel's memory for sockets. The cgroup's number is exact, but can be late or missing.
fn socket_bytes() -> u64 {
    (SOCKET_BYTES.load(Relaxed) + socket_input_bytes()).max(limit::socket_bytes())
}

/// Returns the bytes that new keys leave free.
pub(crate) fn margin() -> u64 {
    Claim::Index.kept_bytes() as u64
}

/// Begins to limit claims. Until then, and so in tools and during recovery, all memory counts as free.
pub(crate) fn enforce() {
    measure(STATUS.lock().as_ref());
    IS_ENFORCED.store(true, Relaxed);
}

pub(super) fn is_enforced() -> bool {
    IS_ENFORCED.load(Relaxed)
}

pub(super) struct Measurement {
    /// The distance to the nearest limit.
    pub(super) unused_bytes: i64,
    pub(super) threads: i64,
    /// A time by [`coarse_ms`].
    pub(super) valid_until_ms: i64,
}

pub(super) fn measure_now() -> Measurement {
    measure(STATUS.lock().as_ref());
    let unused_bytes = UNUSED_BYTES.load(Relaxed);
    let valid_until_ms = MEASURED_MS.load(Relaxed) + validity_ms(unused_bytes);
    Measurement { unused_bytes, threads: THREADS.load(Relaxed), valid_until_ms }
}

/// A clock that is cheap to read, and advances every few milliseconds.
pub(super) fn coarse_ms() -> i64 {
    let time = clock_gettime(ClockId::MonotonicCoarse);
    time.tv_sec * 1_000 + time.tv_nsec / 1_000_000
}

fn measure(status: Option<&File>) {
    if let Some(mut used) = MemorySizes::in_use(status) {
        used.resident += socket_bytes();
        UNUSED_BYTES.store(used.distance_to(MemorySizes::limits()), Relaxed);
    }
    MEASURED_MS.store(coarse_ms(), Relaxed);
    records::note_free(UNUSED_BYTES.load(Relaxed) - Claim::Input.kept_bytes(), coarse_ms());
}

/// Returns for how many milliseconds a measurement of so many unused bytes serves. Near a limit, each tick of the clock
/// needs a new one.
fn validity_ms(unused_bytes: i64) -> i64 {
    ((unused_bytes - MARGIN_MAX as i64) / GROWTH_PER_MS_MAX).clamp(0, VALIDITY_MS_MAX)
}

/// Only a unit test can replace the measurement.
#[cfg(not(test))]
pub(super) fn simulated_unused_bytes() -> Option<i64> {
    None
}

/// Returns the bytes that `claim` may take, or a negative number if the process is beyond that. Never waits.
pub(crate) fn balance(claim: Claim) -> i64 {
    if let Some(unused_bytes) = simulated_unused_bytes() {
        return unused_bytes - claim.kept_bytes();
    }
    if !IS_ENFORCED.load(Relaxed) {
        return UNLIMITED;
    }
    if coarse_ms() - MEASURED_MS.load(Relaxed) > validity_ms(UNUSED_BYTES.load(Relaxed))
        && let Some(status) = STATUS.try_lock()
    {
        measure(status.as_ref());
    }
    UNUSED_BYTES.load(Relaxed) - claim.kept_bytes()
}

/// Whether the state of clients has taken all memory that it may.
pub(crate) fn is_exhausted() -> bool {
    balance(Claim::Client) <= 0
}

/// See [`MemoryPlan::floor`].
pub(crate) fn floor() -> usize {
    plan().floor()
}

/// Whether a budget that holds `bytes` for clients must stop growing.
pub(crate) fn must_yield(bytes: usize) -> bool {
    bytes > BUDGET_BYTES_MIN && bytes > floor() && is_exhausted()
}

/// Whether the process is further into the margin than a full index alone takes it.
pub(crate) fn is_short() -> bool {
    balance(Claim::Index) < -(margin() as i64 / 8)
}

/// Returns the present size of a buffer for one client's replies. Hundreds of clients can be admitted before any of
/// them fills its buffers, and the margin cannot hold all those at their `usual_bytes`.
pub(crate) fn reply_buffer(usual_bytes: usize) -> usize {
    if is_short() { usual_bytes.min(SHORT_REPLY_BUFFER_BYTES) } else { usual_bytes }
}

/// Whether `bytes` exceed the [`reply_buffer`]. Short replies cost no measurement.
#[inline]
pub(crate) fn exceeds_reply_buffer(bytes: usize, usual_bytes: usize) -> bool {
    bytes > SHORT_REPLY_BUFFER_BYTES && bytes > reply_buffer(usual_bytes)
}

/// Whether work that was admitted before a shortage has taken the process well beyond the claim of clients.
pub(crate) fn is_overdrawn() -> bool {
    balance(Claim::Client) < -(floor() as i64)
}

/// Whether a file of `length` bytes can be mapped without taking address space that the heap may need.
pub(crate) fn may_map(length: u64) -> bool {
    if limit::address_space() == u64::MAX {
        return true;
    }
    let used = MemorySizes::in_use(STATUS.lock().as_ref()).map_or(0, |used| used.address_space);
    limit::address_space().saturating_sub(used + length) >= size()
}

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;
