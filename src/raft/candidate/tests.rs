use super::*;
use crate::raft::log_terms::LogTerms;
use crate::raft::message::{Config, EntryId, Envelope};
use crate::raft::node::Recovered;
use crate::raft::{EqualSizes, Settings};

#[test]
fn a_vote_that_arrives_before_the_request_is_sent_does_not_count() {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let log_terms = LogTerms::new(EntryId::default(), config);
    let settings = Settings { append_bytes: 10, window_bytes: 10, ..Settings::few_ticks() };
    let mut node = Node::new(
        NodeId(1),
        settings,
        7,
        Recovered { hard_state: HardState::default(), outline: log_terms, commit: 0 },
    );
    let from_second = |term, message| Envelope { from: NodeId(2), to: NodeId(1), term, message };
    node.tick(20);
    node.step(from_second(0, Message::PreVoteReply { proposed_term: 1, granted: true }), true);
    assert!(node.term() == 1 && node.durable_term() == 0, "it is a candidate in a term that is not durable yet");
    node.step(from_second(1, Message::VoteReply { granted: true }), true);
    assert!(!node.is_leader(), "a vote counted before the own vote was durable");
    for _ in 0..2 {
        node.step(from_second(1, Message::VoteReply { granted: true }), true);
    }
    assert!(!node.is_leader());
}

#[test]
fn the_first_election_of_a_cluster_waits_for_a_peer_and_a_segment_only() {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let recovered =
        Recovered { hard_state: HardState::default(), outline: LogTerms::new(EntryId::default(), config), commit: 0 };
    for segment_after in [0, 200] {
        let mut node = Node::new(NodeId(1), Settings::few_ticks(), 7, recovered.clone());
        node.set_disk(segment_after == 0, false);
        node.begin();
        for _ in 0..segment_after {
            node.tick(1);
        }
        node.set_disk(true, false);
        // The election timeout has grown much longer by now.
        for _ in 0..RETRY_TICKS_MAX {
            node.tick(1);
        }
        let sent = node.ready(&EqualSizes).send;
        assert!(sent.iter().any(|envelope| matches!(envelope.message, Message::PreVote { .. })), "{sent:?}");
    }
}

#[test]
fn a_pre_vote_that_falls_due_while_a_term_is_stored_is_repeated_soon() {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let hard_state = HardState { term: 1, vote: None };
    let recovered = Recovered { hard_state, outline: LogTerms::new(EntryId::default(), config), commit: 0 };
    let mut node = Node::new(NodeId(1), Settings::default(), 7, recovered);
    let from = |peer, term, message| Envelope { from: NodeId(peer), to: NodeId(1), term, message };
    node.step(from(2, 1, Message::Heartbeat { commit: 0, round: 0 }), true);
    node.link_down(NodeId(2));
    node.step(from(3, 2, Message::PreVoteReply { proposed_term: 2, granted: false }), true);
    node.tick(RETRY_TICKS_MAX);
    assert!(node.is_storing());
    assert!(node.ticks_to_deadline() <= RETRY_TICKS_MAX);
}

#[test]
fn the_round_trip_to_a_silent_leader_counts_again_once_its_link_opens() {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let hard_state = HardState { term: 1, vote: None };
    let recovered = Recovered { hard_state, outline: LogTerms::new(EntryId::default(), config), commit: 0 };
    let mut node = Node::new(NodeId(1), Settings::default(), 7, recovered);
    let leader = NodeId(2);
    let heartbeat = Message::Heartbeat { commit: 0, round: 0 };
    node.step(Envelope { from: leader, to: NodeId(1), term: 1, message: heartbeat }, true);
    node.record_round_trip(leader, 300);
    node.record_round_trip(leader, 300);

    node.tick(2 * node.settings.election_ticks);
    assert_eq!(node.round_trip(leader), 0);
    node.link_down(leader);
    node.link_up(leader, true);
    assert_eq!(node.round_trip(leader), 300);
}
