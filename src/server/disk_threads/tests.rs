use super::*;
use crate::storage::Options;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::recovery::directory::{BootstrapRecord, Directory, InitialMember};
use crate::storage::repair::OpenOutcome;
use apexkv_kit::wait_until;

#[test]
fn an_idle_node_restores_a_reserve_that_a_merge_has_used() {
    let disk = SimulatedDisk::new(1);
    let mut directory = Directory::open(disk.boot(), "n1:1").expect("the disk works");
    let member = InitialMember { id: "n1:1".to_owned(), uuid: directory.identity().uuid };
    directory.found(&BootstrapRecord { cluster: 1, members: vec![member] }).expect("the disk works");
    let options = Options { segment_bytes: 1 << 20, reserve_bytes: 1 << 20 };
    let opened = directory.open_log(&options).and_then(OpenOutcome::or_quarantine).expect("the disk works");
    let preparer = &opened.workers.preparer;
    let metrics = Metrics::default();
    std::thread::scope(|scope| {
        let (_requests, received) = unbounded();
        let metrics = &metrics;
        scope.spawn(move || next_request(preparer, &received, metrics));
        wait_until("the reserve is made", || metrics.reserve_bytes.get() == options.reserve_bytes);
        opened.workers.merger.use_up_reserve();
        wait_until("the reserve is made again", || preparer.reserve_held() == options.reserve_bytes);
    });
}
