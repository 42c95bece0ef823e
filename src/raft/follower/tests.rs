use super::*;
use crate::raft::{Config, EqualSizes, HardState, LogTerms, Recovered, Settings};

#[test]
fn held_replies_are_bounded_while_the_disk_hangs_during_a_term_change() {
    let config = Config { voters: [1, 2, 3].map(NodeId).to_vec(), learners: Vec::new() };
    let recovered =
        Recovered { hard_state: HardState::default(), outline: LogTerms::new(EntryId::default(), config), commit: 0 };
    let mut node = Node::new(NodeId(1), Settings::default(), 1, recovered);
    let heartbeat =
        |round| Envelope { from: NodeId(2), to: NodeId(1), term: 1, message: Message::Heartbeat { commit: 0, round } };
    for round in 0..10_000 {
        node.step(heartbeat(round), true);
    }
    let (ticket, _) = node.ready(&EqualSizes).hard_state.expect("a new term");
    node.hard_state_stored(ticket);
    let replies = node.ready(&EqualSizes).send.len();
    assert!((1..1_000).contains(&replies), "{replies} replies were held");
    node.step(heartbeat(10_000), true);
    assert_eq!(node.ready(&EqualSizes).send.len(), 1, "it replies again");
}
