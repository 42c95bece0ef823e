use super::*;
use std::os::unix::fs::PermissionsExt;

#[test]
fn a_read_only_file_system_has_its_own_remedy() {
    assert!(write_remedy(&Errno::ROFS.into(), "change its owner").contains("ReadWritePaths="));
    assert_eq!(write_remedy(&Errno::ACCESS.into(), "change its owner"), "change its owner");
}

fn scratch() -> (tempfile::TempDir, RealDisk) {
    let directory = tempfile::tempdir().expect("a scratch directory can be made");
    let disk = RealDisk::open(directory.path().join("parent/data")).expect("a missing directory is created");
    (directory, disk)
}

/// A killed process loses none of its writes, so no process-level test would notice a sync that does nothing.
#[test]
fn a_sync_reaches_the_device() {
    let path = PathBuf::from("/dev/null");
    let file = RealFile { file: File::open(&path).expect("/dev/null exists"), path, stall: None };
    assert!(file.sync().is_err(), "a device without storage cannot sync");
    assert!(file.write_back(0, 4096).is_err(), "a later sync would not report this error");
}

#[test]
fn what_is_written_is_read_and_mapped() {
    let (_directory, disk) = scratch();
    let file = disk.create("a.log").expect("created");
    file.allocate(10_000).expect("allocated");
    assert_eq!(file.length().expect("length"), 10_000);
    file.write_at(&[b"hello", b"", b", ", b"disk"], 100).expect("written");
    file.write_back(0, 4096).expect("written back");
    file.sync().expect("synced");
    file.drop_cache(0).expect("dropped");
    let mut read = [0; 11];
    disk.open("a.log").expect("opened").read_at(&mut read, 100).expect("read");
    assert_eq!(&read, b"hello, disk");
    let mut seen = Vec::new();
    file.map().expect("mapped").with(100, 5, &mut |bytes| seen = bytes.to_vec());
    assert_eq!(seen, b"hello");
    let end = file.read_at(&mut read, 9_995).expect_err("the file is too short");
    assert_eq!(end.kind(), io::ErrorKind::UnexpectedEof);
}

#[test]
fn more_parts_than_one_call_takes_are_all_written() {
    let (_directory, disk) = scratch();
    let file = disk.create("many").expect("created");
    let numbers: Vec<[u8; 2]> = (0..5_000_u16).map(u16::to_le_bytes).collect();
    let parts: Vec<&[u8]> = numbers.iter().flat_map(|number| [&number[..], &[]]).collect();
    file.write_at(&parts, 3).expect("written");
    let mut read = vec![0; 10_000];
    file.read_at(&mut read, 3).expect("read");
    assert_eq!(read, numbers.concat());
}

#[test]
fn allocating_keeps_content_and_never_shortens() {
    let (_directory, disk) = scratch();
    let file = disk.create("kept").expect("created");
    file.write_at(&[b"content"], 0).expect("written");
    file.allocate(4).expect("allocated");
    file.allocate(0).expect("allocated");
    assert_eq!(file.length().expect("length"), 7);
    file.allocate(4096).expect("allocated");
    let mut read = [1; 9];
    file.read_at(&mut read, 0).expect("read");
    assert_eq!(&read, b"content\0\0");
}

#[test]
fn the_directory_lists_creates_renames_and_removes() {
    let (directory, disk) = scratch();
    for name in ["b", "a", "c"] {
        disk.create(name).expect("created");
    }
    assert_eq!(disk.create("a").expect_err("exists").kind(), io::ErrorKind::AlreadyExists);
    assert_eq!(disk.open("d").expect_err("missing").kind(), io::ErrorKind::NotFound);
    std::fs::create_dir(directory.path().join("parent/data/lost+found")).expect("created");
    disk.rename("a", "b").expect("renamed");
    disk.remove("c").expect("removed");
    disk.sync_directory().expect("synced");
    assert_eq!(disk.list().expect("listed"), ["b"]);
    assert!(disk.free_bytes().expect("known") > 0);
}

#[test]
fn a_directory_has_one_owner_at_a_time() {
    let (directory, disk) = scratch();
    let lock = disk.lock("lock").expect("free");
    let other = RealDisk::open(directory.path().join("parent/data")).expect("opened");
    assert_eq!(other.lock("lock").err().expect("taken").kind(), io::ErrorKind::WouldBlock);
    let owner = std::fs::read_to_string(directory.path().join("parent/data/lock")).expect("readable");
    assert_eq!(owner.trim(), std::process::id().to_string());
    drop(lock);
    other.lock("lock").expect("free again");
}

#[test]
fn a_file_in_place_of_the_directory_is_refused_by_name() {
    let (directory, _disk) = scratch();
    let path = directory.path().join("file");
    std::fs::write(&path, "").expect("written");
    let error = RealDisk::open(&path).expect_err("not a directory").to_string();
    assert!(error.contains("/file is not a directory: name a directory with --data-dir"), "{error}");
}

#[test]
fn a_directory_that_other_users_could_change_is_refused() {
    assert_eq!(insecure_reason(7, 7, 0o40770), None);
    assert_eq!(insecure_reason(7, 7, 0o40755), None);
    assert!(insecure_reason(7, 7, 0o40702).is_some_and(|reason| reason.contains("writable by all")));
    assert!(insecure_reason(7, 0, 0o40700).is_some_and(|reason| reason.contains("belongs to user 7")));
    let (directory, _disk) = scratch();
    let path = directory.path().join("parent/data");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o777)).expect("it is ours");
    let error = RealDisk::open(&path).expect_err("writable by all").to_string();
    assert!(
        error.contains("parent/data is writable by all users: chmod o-w it, or name another one with --data-dir"),
        "{error}"
    );
}

#[test]
fn the_lock_is_no_symbolic_link() {
    let (directory, disk) = scratch();
    let victim = directory.path().join("victim");
    std::fs::write(&victim, "precious").expect("written");
    std::os::unix::fs::symlink(&victim, directory.path().join("parent/data/lock")).expect("linked");
    assert!(disk.lock("lock").is_err() && disk.lock_for_reading("lock").is_err());
    assert_eq!(std::fs::read_to_string(&victim).expect("readable"), "precious");
}

#[test]
fn only_debug_builds_read_the_fault_injection_variables() {
    assert!(std::env::var_os("PATH").is_some(), "every shell sets it");
    assert_eq!(test_variable("PATH").is_some(), cfg!(debug_build));
}

#[test]
fn a_stalled_sync_waits_until_the_file_is_gone() {
    let (directory, mut disk) = scratch();
    let stall = directory.path().join("stall");
    std::fs::write(&stall, "").expect("written");
    disk.stall = Some(Arc::from(stall.as_path()));
    disk.create("other").expect("created").sync().expect("only segments and the hard state stall");
    let segment = disk.create("1.log").expect("created");
    let (sender, synced) = crossbeam_channel::bounded(1);
    std::thread::spawn(move || sender.send(segment.sync()));
    assert!(synced.recv_timeout(std::time::Duration::from_millis(200)).is_err(), "the sync does not stall");
    std::fs::remove_file(&stall).expect("removed");
    synced.recv().expect("no panic").expect("synced");
}
