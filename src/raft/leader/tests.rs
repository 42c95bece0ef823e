use super::*;
use crate::raft::EqualSizes;
use crate::raft::log_terms::LogTerms;
use crate::raft::message::{Config, EntryId, Envelope, HardState};
use crate::raft::node::Recovered;

/// Does the node's disk work, on a disk without latency.
fn settle(node: &mut Node) {
    node.take_noop();
    if let Some((ticket, _)) = node.ready(&EqualSizes).hard_state {
        node.hard_state_stored(ticket);
    }
    sync_log(node);
}

fn sync_log(node: &mut Node) {
    if node.durable() < node.last().index && node.may_write() {
        let sequence = node.issue_write(node.last().index);
        node.synced(sequence);
    }
}

fn receive(node: &mut Node, peer: u32, message: Message) {
    node.step(Envelope { from: NodeId(peer), to: NodeId(1), term: node.durable_term(), message }, true);
}

/// Lets the node time out, and win the next term with the vote of node 2.
fn elect(node: &mut Node) {
    node.tick(20);
    let proposed_term = node.term() + 1;
    for message in [Message::PreVoteReply { proposed_term, granted: true }, Message::VoteReply { granted: true }] {
        receive(node, 2, message);
        settle(node);
    }
    settle(node);
}

/// Returns node 1 of three as leader of term 1, with its no-op durable.
fn leader(append_bytes: u64, window_bytes: u64) -> Node {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let log_terms = LogTerms::new(EntryId::default(), config);
    let settings = Settings { append_bytes, window_bytes, ..Settings::few_ticks() };
    let mut node = Node::new(
        NodeId(1),
        settings,
        7,
        Recovered { hard_state: HardState::default(), outline: log_terms, commit: 0 },
    );
    elect(&mut node);
    assert!(node.is_leader() && node.durable() == 1, "{node:?}");
    node
}

/// Returns the number of entries in each append that is sent to node 2 now.
fn appends(node: &mut Node) -> Vec<u64> {
    let mut counts = Vec::new();
    for envelope in node.ready(&EqualSizes).send {
        if envelope.to == NodeId(2)
            && let Message::Append { entries, .. } = envelope.message
        {
            counts.push(entries.count());
        }
    }
    counts
}

#[test]
fn small_appends_wait_while_another_is_in_flight_but_not_for_long() {
    let mut node = leader(10, 1000);
    receive(&mut node, 2, Message::Appended { matched: 1, round: 0 });
    let propose = |node: &mut Node, count| {
        node.propose(count).expect("it leads");
        appends(node)
    };
    assert_eq!(propose(&mut node, 1), [1]);
    assert!(propose(&mut node, 1).is_empty());
    assert!(propose(&mut node, 2).is_empty());
    receive(&mut node, 2, Message::Appended { matched: 2, round: 0 });
    assert_eq!(appends(&mut node), [3], "after a reply they are sent together");
    // The leader's own disk does not matter, however long it takes.
    node.issue_write(5);
    assert!(propose(&mut node, 1).is_empty());
    assert_eq!(node.ticks_to_deadline(), 2);
    node.tick(1);
    assert!(appends(&mut node).is_empty());
    node.tick(1);
    assert_eq!(appends(&mut node), [1], "after two ticks they are sent without a reply");
    assert_eq!(propose(&mut node, 25), [10, 10], "full appends do not wait");
}

#[test]
fn a_leader_is_obstructed_when_nothing_commits_and_too_few_have_space() {
    let mut node = leader(10, 10);
    let deliver = |node: &mut Node, peer, message| {
        receive(node, peer, message);
        settle(node);
    };
    let beat = |able| Message::HeartbeatReply { round: 0, verified: 0, able, short: false };
    let both_reply = |node: &mut Node, able: [bool; 2]| {
        node.tick(1);
        deliver(node, 2, beat(able[0]));
        deliver(node, 3, beat(able[1]));
        node.is_obstructed(true)
    };
    for _ in 0..9 {
        assert!(!both_reply(&mut node, [false, false]), "the entry has not waited for long");
    }
    assert!(both_reply(&mut node, [false, false]));
    assert!(!both_reply(&mut node, [false, true]), "one of two followers is enough");
    assert!(both_reply(&mut node, [false, false]));
    node.step(
        Envelope { from: NodeId(2), to: NodeId(1), term: 1, message: Message::Appended { matched: 1, round: 0 } },
        true,
    );
    settle(&mut node);
    assert_eq!(node.commit(), 1);
    for _ in 0..30 {
        assert!(!both_reply(&mut node, [false, false]), "nothing waits to be committed");
    }
    let full = |short| Message::HeartbeatReply { round: 0, verified: 0, able: false, short };
    for (peer, short, obstructed) in [(2, true, false), (3, true, true), (3, true, true), (2, false, false)] {
        deliver(&mut node, peer, full(short));
        assert_eq!(node.is_obstructed(false), obstructed, "after node {peer} said {short}");
        assert!(!node.is_obstructed(true), "deleting keys frees space");
    }
}

#[test]
fn a_new_leader_accepts_no_entries_for_which_the_others_may_have_no_space() {
    // Either the others' disks were full in its previous term as leader, or its own disk is full.
    for others_full in [true, false] {
        let mut node = leader(10, 10);
        for peer in [2, 3] {
            receive(
                &mut node,
                peer,
                Message::HeartbeatReply { round: 0, verified: 0, able: false, short: others_full },
            );
        }
        node.step(
            Envelope { from: NodeId(2), to: NodeId(1), term: 2, message: Message::Heartbeat { commit: 0, round: 0 } },
            true,
        );
        settle(&mut node);
        assert!(!node.is_leader());
        receive(&mut node, 2, Message::TimeoutNow);
        settle(&mut node);
        node.set_short(!others_full);
        receive(&mut node, 2, Message::VoteReply { granted: true });
        assert!(node.is_leader() && node.is_obstructed(false));
        node.set_short(false);
        receive(&mut node, 3, Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false });
        assert!(!node.is_obstructed(false));
    }
}

/// Entries that each get an allowance of 100 ticks.
struct LargeSizes;

impl EntrySizes for LargeSizes {
    fn fit(&self, _: u64, _: u64, _: u64) -> (u64, u64) {
        (1, (4 << 20) + 1_000_000)
    }
}

#[test]
fn a_large_entry_gets_more_time_before_it_is_resent_or_its_leader_gives_up() {
    let mut node = leader(10, 10);
    for peer in [2, 3] {
        receive(&mut node, peer, Message::Appended { matched: 1, round: 0 });
    }
    node.propose(1).expect("it leads");
    let mut sent_at = Vec::new();
    let mut now = 0;
    while node.accepts_proposals() && now < 1_000 {
        for envelope in node.ready(&LargeSizes).send {
            if envelope.to == NodeId(2) && matches!(envelope.message, Message::Append { .. }) {
                sent_at.push(now);
            }
        }
        for peer in [2, 3] {
            receive(&mut node, peer, Message::HeartbeatReply { round: 0, verified: 1, able: true, short: false });
        }
        node.tick(1);
        now += 1;
    }
    assert_eq!(sent_at, [0, node.settings.resend_ticks + 100]);
    assert_eq!(now, node.settings.stall_ticks + 100);
}

#[test]
fn a_large_probe_that_is_dropped_gets_no_more_time() {
    let mut node = leader(10, 10);
    node.link_up(NodeId(2), true);
    node.propose(1).expect("it leads");
    node.ready(&LargeSizes);
    node.dropped(NodeId(2));
    for _ in 0..node.settings.resend_ticks {
        assert!(appends(&mut node).is_empty());
        receive(&mut node, 2, Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false });
        node.tick(1);
    }
    assert_eq!(appends(&mut node).len(), 1);
}

#[test]
fn a_large_entry_that_finds_no_space_is_resent_ever_more_rarely() {
    let mut node = leader(10, 10);
    for index in [2, 3] {
        receive(&mut node, 2, Message::Appended { matched: index - 1, round: 0 });
        node.propose(1).expect("it leads");
        let mut sent_at = Vec::new();
        for now in 0..500 {
            let sent = node.ready(&LargeSizes).send;
            if sent.iter().any(|it| it.to == NodeId(2) && matches!(it.message, Message::Append { .. })) {
                sent_at.push(now);
                let hint = EntryId { term: 1, index: index - 1 };
                receive(&mut node, 2, Message::Appended { matched: hint.index, round: 0 });
                receive(&mut node, 2, Message::AppendRejected { prev_index: index, hint, round: 0 });
            }
            receive(&mut node, 3, Message::Appended { matched: index, round: 0 });
            sync_log(&mut node);
            node.tick(1);
        }
        let pauses: Vec<u32> = sent_at.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert_eq!(pauses, [1, 1, 2, 4, 8, 16, 32, 64, 120, 120, 120], "entry {index}");
    }
}

#[test]
fn a_new_leader_sends_missing_entries_at_once_if_an_acknowledgement_precedes_the_rejection_of_its_probe() {
    let config = Config { voters: vec![NodeId(1), NodeId(2), NodeId(3)], learners: vec![] };
    let mut outline = LogTerms::new(EntryId::default(), config);
    outline.extend(1, 2);
    let recovered = Recovered { hard_state: HardState { term: 1, vote: None }, outline, commit: 0 };
    let settings = Settings { append_bytes: 10, window_bytes: 10, ..Settings::few_ticks() };
    let mut node = Node::new(NodeId(1), settings, 7, recovered);
    elect(&mut node);

    receive(&mut node, 2, Message::Appended { matched: 1, round: 0 });
    receive(&mut node, 2, Message::AppendRejected { prev_index: 2, hint: EntryId { term: 1, index: 1 }, round: 0 });
    assert_eq!(appends(&mut node), [2], "the missing entry and the no-op");
}

/// Node 2 takes at most `capacity` of the entries that are sent to it now. Returns how many were sent.
fn take_at_most(node: &mut Node, matched: &mut u64, capacity: u64) -> u64 {
    node.tick(Settings::few_ticks().heartbeat_ticks);
    let sent: u64 = appends(node).iter().sum();
    *matched += sent.min(capacity);
    receive(node, 2, Message::Appended { matched: *matched, round: 0 });
    if sent > capacity {
        let hint = EntryId { term: 1, index: *matched };
        receive(node, 2, Message::AppendRejected { prev_index: *matched + 1, hint, round: 0 });
    }
    sent
}

#[test]
fn a_window_never_closes() {
    let mut node = leader(0, 16);
    let mut matched = 1;
    receive(&mut node, 2, Message::Appended { matched, round: 0 });
    node.propose(1_000).expect("it leads");
    sync_log(&mut node);
    for _ in 0..100 {
        take_at_most(&mut node, &mut matched, 0);
        take_at_most(&mut node, &mut matched, 1);
    }
    assert!(matched > 50, "the follower stalls at {matched}");
}

#[test]
fn a_follower_with_small_segments_is_sent_little_in_vain() {
    let window = 160;
    for capacity in (10..window).step_by(10) {
        let mut node = leader(10, window);
        let mut matched = 1;
        receive(&mut node, 2, Message::Appended { matched, round: 0 });
        node.propose(100_000).expect("it leads");
        sync_log(&mut node);
        let rounds = 100;
        let sent: u64 = (0..rounds).map(|_| take_at_most(&mut node, &mut matched, capacity)).sum();
        assert!(sent < 2 * matched, "with a capacity of {capacity}, it took {matched} of {sent} entries");
        assert!(2 * matched > rounds * capacity, "with a capacity of {capacity}, it took only {matched} entries");

        let last_sent = (0..rounds).map(|_| take_at_most(&mut node, &mut matched, u64::MAX)).last();
        assert_eq!(last_sent, Some(window), "the window grows again");
    }
}
