//! Arbitrary inputs, valid or not, to the Raft core of one member. Nothing from a peer may make it panic, in whatever
//! order it arrives. The one documented exception is two leaders in one term, which only a broken quorum can cause. So
//! in each term only one peer acts as leader here, and never while the member itself leads that term. Used by the
//! core's property test and by fuzzing.

use apexkv::raft::{Config, EntryId, Envelope, EqualSizes, Message, NodeId, Settings};

use super::host::{Host, Packet, TestEntry, small_settings};

const OWN: NodeId = NodeId(2);

/// One input.
#[derive(Clone, Debug)]
pub(crate) enum CoreInput {
    Message { term: u64, from: u32, message: Message, has_space: bool },
    Tick(u32),
    Propose(u64),
    Read,
    Transfer(u32),
    Ready,
    FinishWrites(usize),
    FinishHardState,
    FinishInstall,
    LinkUp(u32, bool),
    LinkDown(u32),
    Dropped(u32),
    Disk(bool, bool),
    Compact(u64),
    Restart,
}

/// Returns the records that an append describes, or the state that a snapshot stands for.
fn records(message: &Message) -> Vec<TestEntry> {
    let entry = |term| TestEntry { term, label: String::new(), config: None };
    match message {
        Message::Append { prev, entries, .. } => {
            let terms = entries.runs.iter().flat_map(|run| vec![run.term; run.count as usize]);
            let mut records: Vec<TestEntry> = terms.map(entry).collect();
            for (index, config) in &entries.configs {
                let position = index.checked_sub(prev.index).and_then(|distance| distance.checked_sub(1));
                if let Some(record) = position.and_then(|at| records.get_mut(at as usize)) {
                    record.config = Some(config.clone());
                }
            }
            records
        }
        Message::Snapshot { last, .. } => vec![entry(last.term); last.index as usize],
        _ => Vec::new(),
    }
}

fn take_message(host: &mut Host, term: u64, from: u32, message: Message, has_space: bool) {
    let leads = matches!(message, Message::Append { .. } | Message::Heartbeat { .. } | Message::Snapshot { .. });
    let from = if leads { NodeId(if term.is_multiple_of(2) { 1 } else { 3 }) } else { NodeId(from) };
    let own_term = host.node.as_ref().is_some_and(|node| node.is_leader() && node.term() == term);
    let newest_below = |last: &EntryId| last.term <= term;
    let possible = match &message {
        Message::Snapshot { last, .. } => !own_term && newest_below(last),
        _ => !(leads && own_term),
    };
    if possible {
        host.has_space = has_space;
        let records = records(&message);
        host.step(Packet { envelope: Envelope { from, to: OWN, term, message }, boot: 1, records });
    }
}

fn apply(host: &mut Host, input: CoreInput) {
    let Some(node) = &mut host.node else { return };
    match input {
        CoreInput::Message { term, from, message, has_space: room } => take_message(host, term, from, message, room),
        CoreInput::Tick(ticks) => node.tick(ticks),
        CoreInput::Propose(count) => {
            if let Some(first) = node.propose(count) {
                (0..count).for_each(|_| host.stage(TestEntry { term: first.term, label: String::new(), config: None }));
            }
        }
        CoreInput::Read => drop(node.read()),
        CoreInput::Transfer(to) => drop(node.transfer(Some(NodeId(to)))),
        CoreInput::Ready => {
            let ready = node.ready(&EqualSizes);
            host.storing = ready.hard_state.or(host.storing);
            ready.send.into_iter().for_each(|envelope| drop(host.pack(envelope)));
            host.issue_write();
        }
        CoreInput::FinishWrites(count) => host.finish_writes(count),
        CoreInput::FinishHardState => host.finish_hard_state(),
        CoreInput::FinishInstall => {
            if !node.is_leader() && host.finish_install() {
                host.crash(0, false);
                host.start(7);
            }
        }
        CoreInput::LinkUp(peer, fresh) => node.link_up(NodeId(peer), fresh),
        CoreInput::LinkDown(peer) => node.link_down(NodeId(peer)),
        CoreInput::Dropped(peer) => node.dropped(NodeId(peer)),
        CoreInput::Disk(able, stalled) => node.set_disk(able, stalled),
        CoreInput::Compact(index) => host.compact(index),
        CoreInput::Restart => {
            host.crash(0, false);
            host.start(7);
        }
    }
    host.stage_noop();
}

/// Feeds all inputs to a new member of a three-node cluster, and returns its last entry. Panics if an invariant is
/// violated.
pub(crate) fn run(inputs: Vec<CoreInput>) -> Option<EntryId> {
    let settings = Settings { append_bytes: 2, window_bytes: 4, ..small_settings() };
    let initial_members = Config { voters: vec![NodeId(1), OWN, NodeId(3)], learners: Vec::new() };
    let mut host = Host::new(OWN, settings, initial_members);
    host.start(1);
    for input in inputs {
        apply(&mut host, input);
        let node = host.node.as_ref().expect("only a crash stops a member, and it is restarted immediately");
        assert_eq!(node.last(), host.id_at(host.log.len() as u64), "core and host disagree on the log");
    }
    host.node.as_ref().map(|node| node.last())
}
