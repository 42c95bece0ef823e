//! The operating system's limits on this process: open files, threads and memory. Clients get only what the node does
//! not need itself, so that they can never prevent an election, a new segment or a link to a peer. A limit that cannot
//! be read is ignored.

use crate::runtime::memory_plan::MemoryPlan;
use rustix::process::{Resource, Rlimit, getrlimit, getuid, setrlimit};
use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// File descriptors reserved for peer connections (six per peer, including forwarding links) and for files being
/// written.
const OWN_FILES: usize = 512;
/// Threads of a node without peers or clients (see the table in `server`), plus a margin.
const OWN_THREADS: usize = 32;
/// Six for the Raft links, and a reader and a writer for each of the two forwarding links.
const THREADS_PER_PEER: usize = 10;
/// Memory maps of a node without clients, excluding its mapped files.
const OWN_MAPS: usize = 4096;
/// A thread's stack and its signal stack, each with a guard page.
const MAPS_PER_THREAD: usize = 4;
/// Threads for unauthenticated connections on the peer port, and for requests on the admin port.
const THREADS_OF_PORTS: usize = 64 + 16;

/// The value of `--memory`.
static STATED_MEMORY: AtomicU64 = AtomicU64::new(u64::MAX);

/// The origin of a limit on the memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemorySource {
    Machine,
    /// The name of a cgroup's setting.
    Group(&'static str),
    Flag,
    Ulimit,
}

impl fmt::Display for MemorySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MemorySource::Machine => f.write_str("the machine's size"),
            MemorySource::Group(setting) => write!(f, "the cgroup's {setting}"),
            MemorySource::Flag => f.write_str("--memory"),
            MemorySource::Ulimit => f.write_str("ulimit"),
        }
    }
}

/// One reading of all limits on the memory of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryLimits {
    pub(super) plan: MemoryPlan,
    /// `ulimit -d`.
    pub(super) data: u64,
    /// `ulimit -v`.
    pub(super) address_space: u64,
    /// The origin of the tightest limit.
    pub(super) source: MemorySource,
    /// False if a limit may be missing, for instance because no file descriptor was free.
    pub(super) is_complete: bool,
}

/// Reads the files that hold limits, and notes failures. A file that is absent or forbidden holds no limit.
#[derive(Default)]
struct LimitReader {
    has_failed: bool,
}

impl LimitReader {
    fn text(&mut self, path: &Path) -> Option<String> {
        let text = fs::read_to_string(path);
        if let Err(error) = &text {
            self.has_failed |= !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied);
        }
        text.ok()
    }

    /// Reads a file that consists of a number, or of "max".
    fn limit(&mut self, path: &Path) -> Option<u64> {
        let text = self.text(path)?;
        let limit = text.trim().parse().ok();
        self.has_failed |= limit.is_none() && text.trim() != "max";
        limit
    }

    fn machine_bytes(&mut self, root: &Path) -> Option<u64> {
        let kilobytes = field(&self.text(&root.join("proc/meminfo"))?, "MemTotal:");
        self.has_failed |= kilobytes.is_none();
        Some(kilobytes? << 10)
    }
}

/// Returns the connection limit, which is `wanted` or less if the system allows fewer, and a message for each system
/// limit that lowers it. `files` is the number of files in the data directory.
pub fn connections_max(wanted: usize, files: usize, peers: usize) -> (usize, Vec<String>) {
    let limits = fixed_connection_limits(files, peers).into_iter().chain([memory_for_clients(&memory_limits().plan)]);
    let mut lowest = wanted;
    let mut messages = Vec::new();
    for (allowed, reason) in limits {
        if allowed < wanted {
            lowest = lowest.min(allowed);
            messages.push(format!("--max-connections {wanted} is lowered to {allowed}: {reason}"));
        }
    }
    (lowest, messages)
}

/// Like [`connections_max`], but regardless of the memory, whose limit can change.
pub(crate) fn connections_with_ample_memory(wanted: usize, files: usize, peers: usize) -> usize {
    fixed_connection_limits(files, peers).into_iter().map(|(allowed, _)| allowed).fold(wanted, usize::min)
}

fn fixed_connection_limits(files: usize, peers: usize) -> [(usize, String); 3] {
    [files_for_clients(), threads_for_clients(peers), maps_for_clients(Path::new("/"), files)]
}

/// Whether a connection opened for a client's command leaves the node enough file descriptors. The kernel assigns the
/// lowest free number, so a high one means that few are left.
pub(crate) fn has_spare_files(connection: &impl AsRawFd) -> bool {
    let allowed = soft_limit(Resource::Nofile);
    connection.as_raw_fd() as u64 <= allowed / 4 * 3
}

/// Returns the memory that this process may use before it is throttled or killed, in bytes.
pub fn memory() -> u64 {
    memory_limits().plan.physical
}

/// Returns the memory that this process may use before it is killed, in bytes.
pub(crate) fn memory_max() -> u64 {
    memory_limits().plan.physical_max
}

/// Adds `--memory` to all later readings of the limits.
pub(super) fn state_memory(bytes: u64) {
    STATED_MEMORY.store(bytes, Relaxed);
}

/// Returns the directory whose `proc` and `sys` describe the memory. Tests of a debug build can name their own.
fn memory_root() -> PathBuf {
    let of_test = if cfg!(debug_build) { std::env::var_os("APEXKV_TEST_MEMORY_ROOT") } else { None };
    of_test.map_or_else(|| PathBuf::from("/"), PathBuf::from)
}

/// Reads the present limits on the memory of this process.
pub(super) fn memory_limits() -> MemoryLimits {
    memory_limits_in(&memory_root(), STATED_MEMORY.load(Relaxed))
}

fn memory_limits_in(root: &Path, stated: u64) -> MemoryLimits {
    /// Version 1 reports the least limit of all ancestors, even if a container cannot see their directories.
    const INHERITED: &str = "hierarchical_memory_limit";
    let mut reader = LimitReader::default();
    let membership = reader.text(&root.join("proc/self/cgroup")).unwrap_or_default();
    let groups = groups_of(&membership, root, "memory");
    let mut lowest = reader.machine_bytes(root).unwrap_or(u64::MAX);
    let mut source = MemorySource::Machine;
    let mut lower = |limit: Option<u64>, origin: MemorySource| {
        if let Some(limit) = limit.filter(|limit| *limit < lowest) {
            lowest = limit;
            source = origin;
        }
        lowest
    };
    let mut least = |file: &str| groups.iter().filter_map(|group| reader.limit(&group.join(file))).min();
    let max = least("memory.max");
    let max_of_version_1 = least("memory.limit_in_bytes");
    // Above `memory.high`, the kernel throttles a process almost to a halt.
    let high = least("memory.high");
    let inherited = max_of_version_1
        .and_then(|_| groups.iter().find_map(|group| field(&reader.text(&group.join("memory.stat"))?, INHERITED)));
    let data = soft_limit(Resource::Data);
    let address_space = soft_limit(Resource::As);
    let ulimit = data.min(address_space);

    lower(max, MemorySource::Group("memory.max"));
    lower(max_of_version_1, MemorySource::Group("memory.limit_in_bytes"));
    let visible_max = lower(Some(stated), MemorySource::Flag);
    let physical_max = lower(inherited, MemorySource::Group(INHERITED));
    let physical = lower(high, MemorySource::Group("memory.high"));
    lower(Some(ulimit), MemorySource::Ulimit);
    let plan = MemoryPlan { physical, physical_max, visible_max, ulimit };
    MemoryLimits { plan, data, address_space, source, is_complete: !reader.has_failed }
}

/// Returns the kernel's memory for the sockets of this process's cgroup, if that counts against a limit from `source`.
pub(super) fn socket_bytes(source: MemorySource) -> Option<u64> {
    socket_bytes_in(&memory_root(), source)
}

fn socket_bytes_in(root: &Path, source: MemorySource) -> Option<u64> {
    let group = groups(root, "memory").into_iter().find(|group| group.join("memory.stat").exists())?;
    // The sockets of other processes count only against a limit of the group.
    let counts = matches!(source, MemorySource::Group(_)) || text(&group.join("cgroup.procs"))?.lines().count() == 1;
    if counts { field(&text(&group.join("memory.stat"))?, "sock") } else { None }
}

/// Returns `u64::MAX` for a resource without a limit.
fn soft_limit(resource: Resource) -> u64 {
    getrlimit(resource).current.unwrap_or(u64::MAX)
}

/// Returns the default memory limit of the keydir.
pub fn index_bytes() -> u64 {
    memory_limits().plan.index_bytes(0)
}

/// Raises the soft limit on open files to the hard limit. If that fails, the current limit stays.
pub fn raise_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Raises the limit on open files. Returns how many are left for clients, and a description of the limit with its
/// remedy.
fn files_for_clients() -> (usize, String) {
    raise_open_files();
    let files = open_files_max();
    (client_files(), format!("the system allows {files} open files; raise ulimit -n for more"))
}

/// Returns how many file descriptors the current limit leaves for clients.
pub(crate) fn client_files() -> usize {
    open_files_max() - OWN_FILES.min(open_files_max() / 2)
}

fn open_files_max() -> usize {
    getrlimit(Resource::Nofile).current.map_or(usize::MAX, |files| usize::try_from(files).unwrap_or(usize::MAX))
}

/// Returns how many threads are left for clients, which need one each, and a description of the limit with its remedy.
fn threads_for_clients(peers: usize) -> (usize, String) {
    let user = getuid();
    let limit_of_user = if user.is_root() { None } else { getrlimit(Resource::Nproc).current };
    let of_user = limit_of_user.map(|limit| (limit, user.as_raw()));
    let (free, limit) = free_threads(Path::new("/"), of_user);
    let reason =
        format!("the system allows {free} more threads, and the node itself needs the others; raise {limit} for more");
    (share_of_clients(free, peers), reason)
}

/// Returns how many client threads the limit on memory maps allows, and a description of the limit with its remedy.
/// Each thread needs several maps, and each file of the log one.
fn maps_for_clients(root: &Path, files: usize) -> (usize, String) {
    let maps = number(&root.join("proc/sys/vm/max_map_count"))
        .map_or(usize::MAX, |maps| usize::try_from(maps).unwrap_or(usize::MAX));
    let allowed = (maps - (OWN_MAPS + files).min(maps / 2)) / MAPS_PER_THREAD;
    (
        allowed,
        format!(
            "the system allows {maps} memory maps, and each connection takes {MAPS_PER_THREAD}; raise vm.max_map_count \
             for more"
        ),
    )
}

/// Returns how many connections fit into a third of the memory, and a description of the limit with its remedy.
fn memory_for_clients(plan: &MemoryPlan) -> (usize, String) {
    (
        plan.connections(),
        format!(
            "the node may use {} MiB of memory, and connections a third of it; give it more memory for more",
            plan.physical_max >> 20
        ),
    )
}

/// Returns how many of the `free` threads clients may use, at least one. The node reserves what it needs, but no more
/// than half.
fn share_of_clients(free: usize, peers: usize) -> usize {
    let own = OWN_THREADS + THREADS_PER_PEER * peers + THREADS_OF_PORTS;
    (free - own.min(free / 2)).max(1)
}

/// Returns how many more threads this process can start, and the name of the tightest limit. `of_user` is the per-user
/// limit and the user's id.
fn free_threads(root: &Path, of_user: Option<(u64, u32)>) -> (usize, &'static str) {
    let mut free = Vec::new();
    for group in groups(root, "pids") {
        if let Some(limit) = number(&group.join("pids.max"))
            && let Some(used) = number(&group.join("pids.current"))
        {
            free.push((limit.saturating_sub(used), "pids.max of the control group (TasksMax in systemd)"));
        }
    }
    if let Some(limit) = number(&root.join("proc/sys/kernel/threads-max")) {
        free.push((limit.saturating_sub(threads_of_machine(root).unwrap_or(0)), "kernel.threads-max"));
    }
    if let Some((limit, user)) = of_user {
        free.push((limit.saturating_sub(threads_of(root, user)), "ulimit -u"));
    }
    match free.into_iter().min_by_key(|(free, _)| *free) {
        Some((free, name)) => (usize::try_from(free).unwrap_or(usize::MAX), name),
        None => (usize::MAX, ""),
    }
}

fn threads_of_machine(root: &Path) -> Option<u64> {
    text(&root.join("proc/loadavg"))?.split(['/', ' ']).nth(4)?.parse().ok()
}

/// Counts the threads of a user.
fn threads_of(root: &Path, user: u32) -> u64 {
    let processes = fs::read_dir(root.join("proc")).into_iter().flatten().flatten();
    let own = processes.filter(|process| process.metadata().is_ok_and(|data| data.uid() == user));
    own.map(|process| fs::read_dir(process.path().join("task")).map_or(0, |threads| threads.count() as u64)).sum()
}

/// Returns the directories of the cgroups (v1 or v2) that limit this process, including all ancestors, whose limits
/// apply too. In a container, the outermost directory is often the container's own.
fn groups(root: &Path, controller: &str) -> Vec<PathBuf> {
    groups_of(&text(&root.join("proc/self/cgroup")).unwrap_or_default(), root, controller)
}

/// Like [`groups`], for the given text of `/proc/self/cgroup`.
fn groups_of(membership: &str, root: &Path, controller: &str) -> Vec<PathBuf> {
    let mut folders = Vec::new();
    for line in membership.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let Some(controllers) = fields.next() else { continue };
        let Some(group) = fields.next() else { continue };
        let Some(name) = controllers.split(',').find(|name| name.is_empty() || *name == controller) else { continue };
        let top = root.join("sys/fs/cgroup").join(name);
        folders.extend(Path::new(group.trim_start_matches('/')).ancestors().map(|group| top.join(group)));
    }
    folders
}

fn text(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// Returns the number in the line whose first word is `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix([' ', '\t']))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Reads the number in a file. Returns `None` for "max".
fn number(path: &Path) -> Option<u64> {
    text(path)?.trim().parse().ok()
}

#[cfg(test)]
mod tests;
