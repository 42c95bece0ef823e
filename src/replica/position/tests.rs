use super::*;
use crate::raft::{Config, EqualSizes, HardState, LogTerms, Node, Recovered, Settings};
use std::time::Duration;

#[test]
fn other_threads_answer_a_heartbeat_as_the_raft_thread_would_until_the_node_may_vote_for_another_leader() {
    let config = Config { voters: [1, 2, 3].map(NodeId).to_vec(), learners: vec![] };
    let recovered = Recovered {
        hard_state: HardState { term: 1, vote: None },
        outline: LogTerms::new(EntryId::default(), config),
        commit: 0,
    };
    let mut node = Node::new(NodeId(2), Settings::default(), 7, recovered);
    let message = |from, term, message| Envelope { from: NodeId(from), to: NodeId(2), term, message };
    let heartbeat = |from, term, commit| message(from, term, Message::Heartbeat { commit, round: 5 });
    let answer = |node: &Node, heartbeat| {
        let position = Position { answer: node.standing_answer(), commit: node.commit(), ..Position::default() };
        position.answer_to(&heartbeat)
    };
    assert_eq!(answer(&node, heartbeat(1, 1, 0)), None, "it does not know the leader yet");
    node.step(heartbeat(1, 1, 0), true);
    let own = node.ready(&EqualSizes).send;
    assert_eq!(answer(&node, heartbeat(1, 1, 0)).as_slice(), own);
    for (other, why) in [
        (heartbeat(1, 1, 1), "a new commit index"),
        (heartbeat(3, 1, 0), "no leader"),
        (heartbeat(1, 2, 0), "a new term"),
    ] {
        assert_eq!(answer(&node, other), None, "{why}");
    }
    node.step(heartbeat(3, 2, 0), true);
    assert_eq!(answer(&node, heartbeat(1, 1, 0)), None, "it follows another leader");
    assert_eq!(answer(&node, heartbeat(3, 2, 0)), None, "its term is not durable");
    let (ticket, _) = node.ready(&EqualSizes).hard_state.expect("a new term");
    node.hard_state_stored(ticket);
    assert!(answer(&node, heartbeat(3, 2, 0)).is_some());
    node.step(message(1, 3, Message::Vote { last: EntryId::default(), transfer: true }), true);
    assert_eq!(answer(&node, heartbeat(3, 2, 0)), None, "it has voted for another leader");
}

#[test]
fn a_waiting_thread_learns_of_the_leader_immediately() {
    // The thread first gets a spurious wake-up. Whether it is waiting again when the leader is published is a race, so
    // repeat the test.
    for _ in 0..crate::runtime::fixture::rounds(10, 100) {
        let began = Instant::now();
        let published = PublishedPosition::default();
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| published.leader(Duration::from_secs(120)));
            while !published.leader_changed.notify_one() {
                std::thread::yield_now();
            }
            for _ in 0..100 {
                std::thread::yield_now();
            }
            published.publish(Arc::new(Position { leader: Some(NodeId(1)), ..Position::default() }));
            assert_eq!(waiting.join().expect("no panic"), Some(NodeId(1)));
        });
        assert!(began.elapsed() < Duration::from_secs(120), "it waited until its timeout");
    }
}
