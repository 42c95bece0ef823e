//! Tests of replacing copy-on-write files at startup.

use super::crashes::policies;
use super::*;
use crate::storage::disk::DiskFile;
use crate::storage::disk::simulated::OperationKind;
use crate::storage::recovery::in_place::replace;
use std::io;

const FILES: [&str; 2] = ["hardstate", "00000001.log"];

fn written() -> (Arc<SimulatedDisk>, Contents) {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_reserving(device.boot(), SEGMENT, 2 * SEGMENT).expect("opened");
    engine.preparer.keep_reserve().expect("made");
    engine.set_term(1).expect("stored");
    engine.set(b"key", b"value").expect("staged");
    engine.flush().expect("flushed");
    engine.apply();
    let contents = engine.contents();
    drop(engine);
    device.kill();
    (device, contents)
}

fn assert_intact(device: &SimulatedDisk, contents: &Contents, what: &str) {
    let mut engine = Engine::open(device.boot()).unwrap_or_else(|error| panic!("{what}: {error}"));
    engine.apply();
    assert!(engine.hard_state.term == 1 && engine.contents() == *contents, "{what}");
}

#[test]
fn a_power_cut_at_any_operation_leaves_the_file_or_its_copy() {
    let (device, contents) = written();
    let image = device.snapshot();
    for nth in 1.. {
        device.restore(image.clone());
        device.power_off_at(nth);
        let done = replace(&*device.boot(), &FILES.map(str::to_owned)).is_ok();
        device.clear_faults();
        let off = device.snapshot();
        for policy in policies(&device.unsynced()) {
            device.restore(off.clone());
            device.crash(&policy);
            assert_intact(&device, &contents, &format!("operation {nth}, {policy:?}"));
        }
        if done {
            assert!(nth > 12, "two copies take more than {nth} operations");
            break;
        }
    }
}

#[test]
fn a_full_disk_uses_the_reserve_and_then_skips_the_copy() {
    let (device, contents) = written();
    for copies in [2, 0] {
        device.set_free_bytes(Some(0));
        device.record();
        replace(&*device.boot(), &FILES.map(str::to_owned)).expect("startup continues");
        let renames = device.recorded().into_iter().filter(|done| done.kind == OperationKind::Rename);
        assert_eq!(renames.count(), copies);
        assert!(device.list().expect("listed").iter().all(|name| name != "reserve" && !name.ends_with(".tmp")));
    }
    assert_intact(&device, &contents, "on a full disk");
}

/// A disk on which every file is copy-on-write. It records the targets of renames.
#[derive(Debug)]
struct CopyOnWrite(Arc<dyn Disk>, parking_lot::Mutex<Vec<String>>);

impl Disk for CopyOnWrite {
    fn needs_copy(&self, _: &str) -> bool {
        true
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.1.lock().push(to.to_owned());
        self.0.rename(from, to)
    }
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(name)
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }
    fn sync_directory(&self) -> io::Result<()> {
        self.0.sync_directory()
    }
    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
    fn lock(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        self.0.lock(name)
    }
    fn lock_for_reading(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        self.0.lock_for_reading(name)
    }
    fn path(&self) -> String {
        self.0.path()
    }
}

#[test]
fn a_start_replaces_the_slot_files_and_the_open_segments() {
    let (device, contents) = written();
    let disk = Arc::new(CopyOnWrite(device.boot(), Default::default()));
    drop(Directory::open(disk.clone(), ID).expect("opened"));
    let segments = device.list().expect("listed").into_iter().filter(|name| name.ends_with(".log"));
    let expected: Vec<String> =
        ["identity", "hardstate", "marks", "manifest"].map(str::to_owned).into_iter().chain(segments).collect();
    assert_eq!(*disk.1.lock(), expected);
    assert_intact(&device, &contents, "after the copies");
}
