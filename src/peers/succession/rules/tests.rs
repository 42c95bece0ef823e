use super::*;
use std::assert_matches;

const OTHER: u128 = 7;
const RESTORED: Note = Note::RestoredFrom { cluster: OTHER, base: 100 };

fn start(notes: &[Note], last_index: u64) -> Start {
    let notes = notes.iter().copied().collect();
    Start { notes, ignored: Vec::new(), other_members: BTreeSet::new(), last_index, listen_ms: 3_000, now: 0 }
}

fn successor() -> Meeting {
    Meeting { cluster: OTHER, peer: "c:1".to_owned(), is_successor: true, has_leader: true, is_trusted: true }
}

fn ancestor(has_leader: bool) -> Meeting {
    Meeting { is_successor: false, has_leader, ..successor() }
}

fn waits(node: &Succession) -> bool {
    node.participation() == Participation::Waits
}

fn restart(node: &Succession) -> Start {
    start(&Vec::from_iter(node.notes().iter().copied()), 100)
}

#[test]
fn an_old_node_waits_only_after_ten_seconds_without_a_leader() {
    let mut node = Succession::new(start(&[], 1));
    node.note_leader(1_000);
    node.meet(successor(), false, 10_999);
    assert!(!waits(&node));
    node.meet(successor(), false, 11_000);
    assert!(waits(&node));
}

#[test]
fn a_wait_outlasts_a_restart_and_ends_in_three_ways() {
    let mut node = Succession::new(start(&[], 1));
    node.meet(Meeting { has_leader: false, ..successor() }, false, 0);
    let mut led = Succession::new(restart(&node));
    assert_eq!(led.conflict(u64::MAX), Some(Conflict::Waits { cluster: OTHER, is_successor: true }));
    led.note_leader(1);
    assert!(!waits(&led));

    let mut ignoring = Succession::new(Start { ignored: vec![OTHER], ..restart(&node) });
    ignoring.meet(successor(), false, 1);
    assert!(!waits(&ignoring));

    node.note_fellow("b:1");
    assert!(waits(&node));
    node.note_fellow("c:1");
    assert!(!waits(&node));
}

#[test]
fn a_node_that_has_served_beside_a_cluster_never_waits_for_it() {
    let mut node = Succession::new(start(&[], 1));
    node.meet(successor(), true, 0);
    assert_eq!(node.conflict(MEETING_MS - 1), Some(Conflict::Unresolved(successor())));
    assert_eq!(node.conflict(MEETING_MS), None);
    let mut node = Succession::new(restart(&node));
    node.meet(successor(), false, 0);
    assert!(!waits(&node));
    node.meet(Meeting { cluster: OTHER + 1, ..successor() }, false, 0);
    assert!(waits(&node));
}

#[test]
fn a_restored_node_waits_only_for_a_serving_ancestor_and_only_before_its_first_leader() {
    for (last_index, has_leader, expected) in [(100, true, true), (100, false, false), (101, true, false)] {
        let mut node = Succession::new(start(&[RESTORED], last_index));
        node.meet(ancestor(has_leader), false, 0);
        assert_eq!(waits(&node), expected, "{last_index}, {has_leader}");
    }
}

#[test]
fn an_untrusted_node_only_raises_the_problem() {
    for has_leader in [false, true] {
        let mut node = Succession::new(start(&[], 1));
        node.meet(Meeting { is_trusted: false, ..successor() }, has_leader, 0);
        assert!(node.notes().is_empty());
        assert_matches!(node.conflict(0), Some(Conflict::Unresolved(_)));
    }
}

#[test]
fn a_starting_node_asks_each_member_before_it_votes() {
    let mut node = Succession::new(Start { other_members: [NodeId(2), NodeId(3)].into(), ..start(&[], 1) });
    node.note_asked(NodeId(2));
    assert_eq!(node.participation(), Participation::AsksUntil(ASK_MS));
    node.note_asked(NodeId(3));
    assert_eq!(node.participation(), Participation::Full);
    assert_eq!(Succession::new(start(&[RESTORED], 100)).participation(), Participation::AsksUntil(3_000));
}
