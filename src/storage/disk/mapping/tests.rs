use super::restart::EXIT_RESTART;
use super::sigbus::TABLE;
use super::*;
use crate::runtime::scheduling::set_batch_policy;
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::sync::atomic::Ordering;
use std::{os::unix::process::ExitStatusExt, process::Command};

const CHILD: &str = "APEXKV_TEST_SIGBUS_CHILD";
const NOTES: &str = "APEXKV_TEST_SIGBUS_NOTES";

fn scratch(length: usize) -> (tempfile::TempDir, std::path::PathBuf, File) {
    let directory = tempfile::tempdir().expect("a scratch directory can be made");
    let path = directory.path().join("segment");
    let bytes: Vec<u8> = (0..length).map(|i| i as u8).collect();
    std::fs::write(&path, bytes).expect("a scratch file can be written");
    let file = File::open(&path).expect("a scratch file can be opened");
    (directory, path, file)
}

fn read(map: &Arc<dyn Mapping>, offset: u64, length: usize) -> Vec<u8> {
    let mut copy = Vec::new();
    map.with(offset, length, &mut |bytes| copy = bytes.to_vec());
    copy
}

#[test]
fn hands_out_exactly_the_range_asked_for() {
    let (_directory, path, file) = scratch(10_000);
    let map = map(&file, &path).expect("a file can be mapped");
    assert_eq!(read(&map, 0, 3), [0, 1, 2]);
    assert_eq!(read(&map, 9_998, 2), [9_998_usize as u8, 9_999_usize as u8]);
    assert!(read(&map, 10_000, 0).is_empty());
}

/// The kernel ignores the use of pages under `MADV_RANDOM` and `MADV_SEQUENTIAL`.
#[test]
fn a_map_has_no_advice_that_would_let_a_merge_evict_hot_values() {
    let (_directory, path, file) = scratch(10_000);
    let map = map(&file, &path).expect("a file can be mapped");
    let mut heading = String::new();
    map.with(0, 1, &mut |bytes| heading = format!("{:08x}-", bytes.as_ptr() as usize));
    let maps = std::fs::read_to_string("/proc/self/smaps").expect("the maps are listed");
    let flags = maps.lines().skip_while(|line| !line.starts_with(&heading)).find(|line| line.starts_with("VmFlags:"));
    assert!(flags.is_some_and(|flags| !flags.contains(" rr") && !flags.contains(" sr")), "{flags:?}");
}

/// The pages of a hole are not cached on any file system.
#[test]
fn a_range_is_cached_only_if_all_its_pages_are() {
    const READ: usize = 3 << 20;
    const LENGTH: usize = (256 << 20) + 100;
    let (_directory, path, file) = scratch(READ);
    let writable = File::options().write(true).open(&path).expect("a scratch file can be opened");
    writable.set_len(LENGTH as u64).expect("a scratch file can grow");
    let map = map(&file, &path).expect("a file can be mapped");
    read(&map, 0, READ);
    assert!(map.is_cached(1, READ - 1));
    let last = LENGTH as u64 - 1;
    assert!(!map.is_cached(last, 1));
    read(&map, last, 1);
    assert!(map.is_cached(last, 1));
    assert!(!map.is_cached(1, LENGTH - 1));
}

/// Has the calling thread and its children get `action` for each mincore.
fn filter_mincore(action: u32) {
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ, 1, libc::SYS_mincore as u32),
        step(libc::BPF_RET, 0, action),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    rustix::thread::set_no_new_privs(true).expect("a thread can give up privileges");
    let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
    // SAFETY: the kernel copies the program, which is valid.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) }, 0);
}

#[test]
fn a_seccomp_filter_that_forbids_mincore_ends_no_node() {
    let actions = [libc::SECCOMP_RET_ALLOW, libc::SECCOMP_RET_ERRNO | 1, libc::SECCOMP_RET_KILL_PROCESS];
    let results = actions.map(|action| {
        let filtered = std::thread::spawn(move || {
            filter_mincore(action);
            mincore::is_allowed()
        });
        filtered.join().expect("the filter is installed")
    });
    assert_eq!(results, [true, false, false]);
}

/// Some file systems read nothing, and some read large blocks. So the measure is `pread`.
#[test]
fn scattered_cold_reads_take_no_more_from_the_disk_than_pread() {
    use std::os::unix::fs::FileExt;
    const LENGTH: usize = 16 << 20;
    let (_directory, _, file) = scratch(LENGTH);
    file.sync_all().expect("the file can be synced");
    let map = MmapOptions::new().map_raw_read_only(&file).expect("a file can be mapped");
    let map = FileMapping { map, length: LENGTH, entry: None };
    let median_blocks = |read: &dyn Fn(u64)| {
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("the advice is valid");
        let mut blocks = Vec::new();
        for number in (1..32).rev() {
            let before = map.blocks_read();
            read(number << 19);
            blocks.push(map.blocks_read() - before);
        }
        blocks.sort_unstable();
        blocks[blocks.len() / 2]
    };
    let base = median_blocks(&|offset| file.read_exact_at(&mut [0], offset).expect("the file is readable"));
    let mapped = median_blocks(&|offset| map.with(offset, 1, &mut |bytes| assert_eq!(bytes, [0])));
    assert!(mapped <= 4 * base, "{mapped} blocks for a read, and {base} with pread");
}

#[test]
fn an_empty_file_can_be_mapped() {
    let (_directory, path, file) = scratch(0);
    assert!(read(&map(&file, &path).expect("an empty file can be mapped"), 0, 0).is_empty());
}

#[test]
#[should_panic(expected = "2 bytes at offset 9999 exceed a mapping of 10000 bytes")]
fn a_range_beyond_the_map_panics() {
    let (_directory, path, file) = scratch(10_000);
    read(&map(&file, &path).expect("a file can be mapped"), 9_999, 2);
}

#[test]
fn the_table_forgets_a_map_that_is_dropped() {
    let (_directory, path, file) = scratch(4096);
    let map = MmapOptions::new().map_raw_read_only(&file).expect("a file can be mapped");
    let start = map.as_ptr() as usize;
    let entry = register(start, 4096, &path).expect("the table has a free entry");
    assert_eq!(entry.offset_of(start + 17), Some(17));
    assert_eq!(entry.offset_of(start + 4096), None);
    drop(FileMapping { map, length: 4096, entry: Some(entry) });
    assert!(
        TABLE.iter().all(|entry| entry.offset_of(start + 17).is_none() || entry.start.load(Ordering::Relaxed) != start)
    );
}

/// Not a test by itself: the following tests run it as a child process that receives SIGBUS.
#[test]
fn sigbus_child() {
    let Ok(mode) = std::env::var(CHILD) else { return };
    let notes = std::env::var_os(NOTES).map(std::path::PathBuf::from).expect("a directory for the note");
    install_sigbus_handler(&notes).expect("a handler can be installed");
    if mode == "restart" {
        // SAFETY: the call takes no pointer.
        let policy = unsafe { libc::sched_getscheduler(0) };
        eprintln!(
            "scheduled with policy {policy} on {} CPUs",
            sched_getaffinity(None).expect("it is this thread").count()
        );
        let note = notes.join(NOTE);
        let older = notes.join("older");
        if note.exists() {
            if older.exists() {
                return;
            }
            std::fs::rename(&note, &older).expect("the directory is writable");
        }
        keep_arguments(std::env::args_os()).expect("arguments hold no zero byte");
    }
    if mode == "elsewhere" {
        // SAFETY: sends a signal to this process.
        unsafe { libc::raise(libc::SIGBUS) };
    }
    let (_directory, path, file) = scratch(16_384);
    let map = map(&file, &path).expect("a file can be mapped");
    assert_eq!(read(&map, 9_000, 1), [9_000_usize as u8]);
    File::options().write(true).open(&path).and_then(|file| file.set_len(0)).expect("a file can be truncated");
    let read_like_a_client = move || {
        let mut cpus = CpuSet::new();
        cpus.set(sched_getcpu());
        sched_setaffinity(None, &cpus).expect("it runs there");
        set_batch_policy();
        read(&map, 9_000, 1);
    };
    std::thread::spawn(read_like_a_client).join().expect("the thread does not panic");
}

fn run_child(mode: &str, notes: &Path) -> std::process::Output {
    Command::new(std::env::current_exe().expect("the path of the test binary is known"))
        .args(["storage::disk::mapping::tests::sigbus_child", "--exact", "--nocapture"])
        .env(CHILD, mode)
        .env(NOTES, notes)
        .output()
        .expect("the test binary can be started again")
}

#[test]
fn an_unreadable_page_exits_the_process_with_file_and_offset() {
    let notes = tempfile::tempdir().expect("a scratch directory can be made");
    let output = run_child("map", notes.path());
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(EXIT_RESTART), "stderr: {text}");
    let line = text.lines().find(|line| line.starts_with("fatal: ")).unwrap_or_default();
    assert!(line.contains("/segment cannot be read at offset 9000 (SIGBUS)"), "stderr: {text}");
    let note = std::fs::read_to_string(notes.path().join(NOTE)).expect("a note for the next start");
    assert_eq!(note.trim_end(), line);
}

#[test]
fn a_process_that_saved_its_arguments_restarts_on_every_sigbus() {
    let notes = tempfile::tempdir().expect("a scratch directory can be made");
    let output = run_child("restart", notes.path());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "stderr: {text}");
    assert_eq!(text.lines().filter(|line| line.starts_with("fatal: ")).count(), 2, "stderr: {text}");
}

#[test]
fn a_restarted_process_is_not_scheduled_like_the_thread_that_got_the_sigbus() {
    let notes = tempfile::tempdir().expect("a scratch directory can be made");
    let output = run_child("restart", notes.path());
    let text = String::from_utf8_lossy(&output.stderr);
    let starts: Vec<&str> = text.lines().filter(|line| line.starts_with("scheduled ")).collect();
    assert_eq!(starts, [starts[0]; 3]);
}

#[test]
fn sigbus_outside_a_map_keeps_its_default_action() {
    let output = run_child("elsewhere", Path::new("/"));
    assert_eq!(output.status.signal(), Some(libc::SIGBUS), "stderr: {}", String::from_utf8_lossy(&output.stderr));
}
