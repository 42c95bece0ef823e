//! The follower's end: when a read may be answered there, and when it falls back to the leader.

use super::*;
use crate::raft::{Envelope, Message};
use crate::replica::position::Position;
use crate::storage::files::record::Operation;

const LEADER: NodeId = NodeId(1);
const APPLIED: u64 = 1;

fn follower(level: u32) -> Arc<ReadPoints> {
    let node = NodeContext::without_log(Arc::default(), 1 << 30);
    let (attached, ..) = node.attach_log(&[Operation::Set { key: b"key", value: b"" }]);
    attached.raft.read_index.set_level(level);
    let points = ReadPoints::new(LEADER, node, Arc::default(), Arc::default());
    let answer = Envelope {
        from: NodeId(2),
        to: LEADER,
        term: 1,
        message: Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false },
    };
    points.position.publish(Arc::new(Position { answer: Some(answer), ..Position::default() }));
    points
}

fn answer(points: &ReadPoints, index: u64, requires_login: bool) {
    points.receive(&[&index.to_le_bytes()[..], &[0; 8], &[requires_login.into()]].concat()).expect("it was asked for");
}

fn join(points: &Arc<ReadPoints>) -> PendingRead {
    let read = points.join().expect("the follower takes reads");
    assert!(matches!(read.poll(), ReadState::Waiting));
    read
}

#[test]
fn a_read_is_ready_only_by_the_answer_to_a_later_request() {
    let points = follower(3);
    let first = join(&points);
    let second = join(&points);
    answer(&points, APPLIED, false);
    assert!(matches!((first.poll(), second.poll()), (ReadState::Ready(_), ReadState::Waiting)));
    answer(&points, APPLIED, false);
    assert!(matches!(second.poll(), ReadState::Ready(_)));
    assert!(points.receive(REFUSAL).is_err(), "no request is in flight");
}

#[test]
fn a_read_without_a_usable_answer_falls_back() {
    for cause in ["refusal", "other logins", "broken link", "lost leader"] {
        let points = follower(3);
        let read = join(&points);
        match cause {
            "refusal" => points.receive(REFUSAL).expect("it was asked for"),
            "other logins" => answer(&points, APPLIED, true),
            "broken link" => points.close(),
            _ => points.position.publish(Arc::default()),
        }
        assert!(matches!(read.poll(), ReadState::Failed), "{cause}");
    }
    assert!(follower(2).join().is_none(), "the leader may not know read points");
    assert!(join(&follower(3)).wait(|| false).is_none(), "its time is up");
}

#[test]
fn a_follower_that_lags_forwards_its_reads_for_a_while() {
    let points = follower(3);
    let read = join(&points);
    answer(&points, APPLIED + 1, false);
    assert!(read.wait(|| true).is_none());
    let paused_at = points.state.lock().paused_at.expect("it has noticed the lag");
    assert!(points.join().is_none() || paused_at.elapsed() >= PAUSE);
    points.state.lock().paused_at = Some(paused_at - PAUSE);
    assert!(points.join().is_some());
}
