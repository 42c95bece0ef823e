use super::*;
use crate::config::Flags;
use crate::replica::position::Position;
use crate::storage::files::identity::{BootstrapRecord, InitialMember};
use crate::storage::files::membership::MembershipEntry;
use clap::Parser;
use std::time::Instant;

#[test]
fn members_that_only_the_log_names_are_known_soon_after_the_start() {
    let flags = Flags::try_parse_from(["apexkv", "--id", "127.0.0.1:8001"]).expect("valid");
    let position = Arc::<PublishedPosition>::default();
    let addresses =
        track_member_addresses(&Config::new(flags).expect("valid"), &[], &position).expect("a thread is left");
    let members = vec![InitialMember { id: "127.0.0.7:8001".to_owned(), uuid: 7 }];
    let members = Some(MembershipEntry::founded(&BootstrapRecord { cluster: 1, members }));
    position.publish(Arc::new(Position { members, ..Position::default() }));
    let until = Instant::now() + MEMBERS_INTERVAL / 2;
    while !addresses.lock().contains(&IpAddr::from([127, 0, 0, 7])) {
        assert!(Instant::now() < until, "only {:?} are known", addresses.lock());
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_node_that_has_run_waits_for_its_address() {
    // Reserved for documentation, so no machine has it.
    let listen = |has_run, stop: &AtomicBool| listen("192.0.2.1:1", "clients", "--listen-client", has_run, stop);
    let stop = Arc::new(AtomicBool::new(false));
    let refused = listen(false, &stop).expect_err("a wrong flag").to_string();
    assert!(refused.contains("192.0.2.1:1 is not an address of this machine"), "{refused}");
    let stopped = Arc::clone(&stop);
    std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(100));
        stopped.store(true, Ordering::SeqCst);
    });
    assert!(matches!(listen(true, &stop), Err(Error::Closed)), "it waits until the node is stopped");
}
