use super::*;
use apexkv_client::testing::MemoryNode;
use apexkv_kit::{TIMEOUT, wait_for};

fn acknowledged(at: Instant) -> Acknowledged {
    Acknowledged { at, endpoint: "node".to_owned() }
}

#[test]
fn only_writes_sent_after_the_signal_count() {
    let start = Instant::now();
    let after = |milliseconds| start + Duration::from_millis(milliseconds);
    let mut tracker = AckTracker::default();
    tracker.acknowledge(after(1), acknowledged(after(2)));
    tracker.armed = true;
    // The first write was sent before the signal and acknowledged after it. The second was sent after the signal, but
    // before `count_from` was called.
    tracker.acknowledge(after(3), acknowledged(after(11)));
    tracker.acknowledge(after(12), acknowledged(after(15)));
    assert_eq!(tracker.first(), None, "the time of the signal is not known yet");
    tracker.count_from(after(10));
    assert_eq!(tracker.first(), Some(acknowledged(after(15))));
    tracker.acknowledge(after(14), acknowledged(after(16)));
    tracker.acknowledge(after(9), acknowledged(after(17)));
    assert_eq!(tracker.first(), Some(acknowledged(after(15))));
}

#[test]
fn the_node_that_accepts_writes_is_found_beside_a_dead_one() {
    let node = MemoryNode::start().expect("a free port");
    let probe = Probe::start(&["127.0.0.1:1".to_owned(), node.endpoint()], "p:").expect("threads");
    probe.arm();
    let signalled_at = Instant::now();
    probe.count_from(signalled_at);
    let found = wait_for("a write is acknowledged", TIMEOUT, || probe.first());
    assert!(found.endpoint == node.endpoint() && found.at >= signalled_at);
}
