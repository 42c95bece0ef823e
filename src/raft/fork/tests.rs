use super::*;
use crate::raft::{Config, Envelope, EqualSizes, HardState, LogTerms, Message, NodeId, Recovered, Settings};

const LEADER: NodeId = NodeId(2);
const LENGTH: u64 = 4;

fn log_of(terms: &[u64]) -> LogTerms {
    let config = Config { voters: [1, 2, 3].map(NodeId).to_vec(), learners: Vec::new() };
    let mut log = LogTerms::new(EntryId::default(), config);
    for term in terms {
        log.push(*term);
    }
    log
}

fn entry_at(log: &LogTerms, index: u64) -> EntryId {
    EntryId { term: log.term_of(index).expect("an entry of the log"), index }
}

fn follower(mut outline: LogTerms, base: u64, commit: u64) -> Node {
    outline.compact(base);
    let hard_state = HardState { term: outline.last().term, vote: None };
    Node::new(NodeId(1), Settings::default(), 1, Recovered { hard_state, outline, commit })
}

fn replies(node: &mut Node, term: u64, message: Message) -> Vec<Message> {
    node.step(Envelope { from: LEADER, to: node.id(), term, message }, true);
    let mut ready = node.ready(&EqualSizes);
    if let Some((ticket, _)) = ready.hard_state {
        node.hard_state_stored(ticket);
        ready = node.ready(&EqualSizes);
    }
    ready.send.into_iter().map(|envelope| envelope.message).collect()
}

/// Returns all appends and snapshot offers that end with the entry at `end`.
fn messages_up_to(log: &LogTerms, end: u64) -> Vec<Message> {
    let mut messages = vec![Message::Snapshot { last: entry_at(log, end) }];
    for prev in 0..=end {
        let entries = log.entries(prev + 1, end - prev);
        messages.push(Message::Append { prev: entry_at(log, prev), entries, commit: 0, round: 0 });
    }
    messages
}

#[test]
fn a_follower_is_forked_exactly_if_the_leader_shows_another_entry_at_a_committed_index() {
    let shapes = (0..=LENGTH).flat_map(|commit| (0..=commit).map(move |base| (base, commit)));
    for (base, commit) in shapes {
        for (shared, end) in (0..=LENGTH).flat_map(|shared| (0..=LENGTH).map(move |end| (shared, end))) {
            let mut leader = log_of(&vec![1; shared as usize]);
            leader.extend(2, LENGTH);
            for message in messages_up_to(&leader, end) {
                let case = format!("base {base}, commit {commit}, {shared} shared: {message:?}");
                let first = if let Message::Append { prev, .. } = message { prev.index } else { end };
                let mut node = follower(log_of(&[1; LENGTH as usize]), base, commit);
                let mut sent = replies(&mut node, 2, message);
                sent.extend(replies(&mut node, 2, Message::Heartbeat { commit: 0, round: 0 }));
                assert_eq!(node.fork().is_some(), first <= commit && shared < end.min(commit), "{case}");
                assert!(shared >= commit || !node.may_rely_on(commit), "{case}");
                for reply in sent {
                    if let Message::Appended { matched, .. } | Message::SnapshotReply { matched } = reply {
                        assert!(matched <= shared, "{reply:?} with {case}");
                    }
                }
            }
        }
    }
}

fn forked() -> Node {
    let mut node = follower(log_of(&[1, 2]), 0, 2);
    assert_eq!(replies(&mut node, 3, Message::Snapshot { last: EntryId { term: 1, index: 9 } }), []);
    assert!(node.fork().is_some(), "term 1 cannot follow term 2");
    node
}

#[test]
fn a_fork_outlasts_terms_until_a_leader_matches_the_commit() {
    let mut node = forked();
    node.arriving(LEADER);
    let reply = Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false };
    assert_eq!(replies(&mut node, 3, Message::Heartbeat { commit: 0, round: 0 }), [reply]);
    for (index, is_forked) in [(1, true), (2, false)] {
        let prev = entry_at(node.outline(), index);
        replies(&mut node, 4, Message::Append { prev, entries: Entries::default(), commit: 0, round: 0 });
        assert_eq!(node.fork().is_some(), is_forked);
    }
}

#[test]
fn a_fork_ends_when_the_forked_node_takes_over() {
    let mut node = forked();
    replies(&mut node, 3, Message::TimeoutNow);
    replies(&mut node, 4, Message::VoteReply { granted: true });
    assert!(node.is_leader() && node.fork().is_none());
}

/// Lets a node take a tick and complete its disk work. Returns its messages.
fn turn(node: &mut Node) -> Vec<Envelope> {
    node.tick(10);
    node.take_noop();
    let ready = node.ready(&EqualSizes);
    if let Some((ticket, _)) = ready.hard_state {
        node.hard_state_stored(ticket);
    }
    if node.may_write() && node.durable() < node.last().index {
        let write = node.issue_write(node.last().index);
        node.synced(write);
    }
    ready.send
}

#[test]
fn a_forked_majority_outlasts_two_nodes_that_hand_leadership_to_each_other() {
    let config = Config { voters: (1..=5).map(NodeId).collect(), learners: Vec::new() };
    for seed in 0..10 {
        let mut nodes = Vec::new();
        for id in &config.voters {
            let (last_term, commit) = if id.0 <= 2 { (2, 1) } else { (1, 2) };
            let mut outline = LogTerms::new(EntryId::default(), config.clone());
            outline.push(1);
            outline.push(last_term);
            let recovered = Recovered { hard_state: HardState { term: 2, vote: None }, outline, commit };
            nodes.push(Node::new(*id, Settings::default(), 5 * seed + u64::from(id.0), recovered));
        }
        let mut turns = 0;
        while nodes.iter().any(|node| node.commit() <= 2) {
            turns += 1;
            assert!(turns < 20_000, "seed {seed}: no leader commits");
            let network: Vec<Envelope> = nodes.iter_mut().flat_map(turn).collect();
            for envelope in network {
                let to = envelope.to.0 as usize - 1;
                nodes[to].step(envelope, true);
            }
        }
        assert!(nodes.iter().all(|node| node.fork().is_none()), "seed {seed}");
    }
}

#[test]
fn a_later_entry_of_the_committed_term_ends_a_fork() {
    let leader = log_of(&[1, 2, 2, 2]);
    for message in messages_up_to(&leader, 4) {
        let mut node = forked();
        replies(&mut node, 4, message.clone());
        assert_eq!(node.fork(), None, "{message:?}");
    }
}
