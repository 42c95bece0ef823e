//! Tests of the ReadIndex rounds that bypass the Raft thread, on a leader whose followers the tests play.

use crate::raft::{Envelope, Message, NodeId, Settings};
use crate::replica::direct_rounds::{DirectRounds, Heartbeats};
use crate::replica::event::{Event, Incoming};
use crate::replica::fixture::Fixture;
use crate::replica::outcome::{Outcome, Reply};
use crate::replica::reads::{EarlyRead, ReadIndexQueue};
use crate::replica::start::Limits;
use std::sync::Arc;

const NONE: [u64; 0] = [];

struct Leader {
    node: Fixture,
    direct: Arc<DirectRounds<()>>,
    term: u64,
    /// The followers that answer what the Raft thread sends.
    answering: Vec<u32>,
    /// What the Raft thread has sent to the others, and its replies to clients.
    unanswered: Vec<Envelope>,
    replies: Vec<Reply<()>>,
}

/// The reply of a follower that agrees with everything.
fn answer(sent: &Envelope) -> Option<Envelope> {
    let message = match &sent.message {
        Message::PreVote { proposed_term, .. } => {
            Message::PreVoteReply { proposed_term: *proposed_term, granted: true }
        }
        Message::Vote { .. } => Message::VoteReply { granted: true },
        Message::Append { prev, entries, round, .. } => {
            Message::Appended { matched: prev.index + entries.count(), round: *round }
        }
        Message::Heartbeat { round, .. } => {
            Message::HeartbeatReply { round: *round, verified: 0, able: true, short: false }
        }
        _ => return None,
    };
    Some(Envelope { from: sent.to, to: sent.from, term: sent.term, message })
}

fn confirmed(replies: &[Reply<()>]) -> Vec<u64> {
    replies.iter().filter(|reply| matches!(reply.outcome, Outcome::Proceed)).map(|reply| reply.slot).collect()
}

impl Leader {
    /// A leader that has just made a grant.
    fn of(voters: u32) -> Leader {
        let mut node = Fixture::of_cluster(voters, Vec::new(), Settings::default(), Limits::default());
        let direct = Arc::default();
        node.replica.enable_direct_rounds(Arc::clone(&direct));
        node.replica.node.begin();
        let mut leader = Leader {
            node,
            direct,
            term: 0,
            answering: (2..=voters).collect(),
            unanswered: Vec::new(),
            replies: Vec::new(),
        };
        leader.pass(1_000);
        leader.term = leader.node.replica.serving();
        assert!(leader.term > 0, "{:?}", leader.node.replica.position());
        assert!(leader.direct.enter(leader.read(0)).is_err(), "nothing is known about the followers");
        leader.read_through_raft(0);
        assert_eq!(confirmed(&std::mem::take(&mut leader.replies)), [0]);
        leader
    }

    fn read(&self, slot: u64) -> EarlyRead<()> {
        EarlyRead { client: (), slot, term: self.term, deadline_ms: 100 }
    }

    fn read_through_raft(&mut self, slot: u64) {
        let queue = Arc::new(ReadIndexQueue::new());
        queue.enter(self.read(slot));
        self.node.replica.handle(Event::Reads(queue));
        self.turns();
    }

    fn enter(&self, slot: u64) -> Heartbeats {
        self.direct.enter(self.read(slot)).expect("there is a grant")
    }

    /// Delivers a message as the thread of a link does. Returns the heartbeats and the confirmed reads of the direct
    /// rounds.
    fn receive(&mut self, envelope: Envelope) -> (Heartbeats, Vec<u64>) {
        let Some((heartbeats, replies)) = self.direct.on_message(&envelope) else {
            self.node.replica.handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
            return Default::default();
        };
        (heartbeats, confirmed(&replies))
    }

    fn echo(&mut self, sent: &Envelope) -> (Heartbeats, Vec<u64>) {
        self.receive(answer(sent).expect("it is a heartbeat"))
    }

    fn turns(&mut self) {
        for _ in 0..3 {
            let actions = self.node.turn();
            self.replies.extend(actions.replies);
            for sent in actions.send.into_iter().map(|outgoing| outgoing.envelope) {
                match answer(&sent) {
                    Some(reply) if self.answering.contains(&sent.to.0) => {
                        assert_eq!(self.receive(reply), Default::default())
                    }
                    _ => self.unanswered.push(sent),
                }
            }
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.node.replica.tick(1);
            self.turns();
        }
    }
}

#[test]
fn a_round_needs_a_majority_and_confirms_only_the_reads_before_it() {
    let mut leader = Leader::of(5);
    let first = leader.enter(1);
    assert_eq!(first.len(), 2);
    assert!(leader.enter(2).is_empty() && leader.enter(3).is_empty(), "they wait for the next round");
    for _ in 0..2 {
        assert_eq!(leader.echo(&first[0]), Default::default(), "one follower is no majority, however often it answers");
    }
    let (second, reads) = leader.echo(&first[1]);
    assert_eq!(reads, [1]);
    for sent in &first {
        assert_eq!(leader.echo(sent), Default::default(), "a duplicate confirms nothing");
    }
    assert_eq!(leader.echo(&second[0]), Default::default());
    assert_eq!(leader.echo(&second[1]), (Heartbeats::new(), vec![2, 3]));
    leader.pass(10);
    assert_eq!(leader.node.replica.position().read_rounds, 3);
    assert_eq!(leader.replies.len(), 0);
}

#[test]
fn neither_kind_of_round_is_confirmed_by_an_earlier_heartbeat_of_the_other() {
    let mut leader = Leader::of(3);
    let asked = leader.enter(1).remove(0);
    let periodic =
        Envelope { message: leader.node.replica.node().heartbeat_for(asked.to).expect("it leads"), ..asked.clone() };
    let mut last = asked;
    // Through all numbers of the grant.
    loop {
        assert_eq!(leader.echo(&periodic), Default::default());
        assert_eq!(leader.echo(&last).1, [1]);
        let Ok(mut next) = leader.direct.enter(leader.read(1)) else { break };
        last = next.remove(0);
    }
    leader.answering.clear();
    leader.read_through_raft(2);
    for earlier in [&last, &periodic] {
        leader.echo(earlier);
    }
    leader.turns();
    assert_eq!(confirmed(&leader.replies), NONE);
    let sent = leader.unanswered.pop().expect("the replica has started a round");
    leader.echo(&sent);
    leader.turns();
    assert_eq!(confirmed(&leader.replies), [2]);
}

#[test]
fn the_replica_takes_over_from_a_silent_follower() {
    let mut leader = Leader::of(3);
    let asked = leader.enter(1).remove(0);
    leader.enter(2);
    leader.answering.retain(|follower| *follower != asked.to.0);
    assert!(leader.node.replica.ms_to_deadline() <= 4);
    leader.pass(20);
    assert_eq!(confirmed(&leader.replies), [1, 2]);
    assert_eq!(leader.echo(&asked), Default::default(), "no read is answered twice");
}

#[test]
fn a_leader_that_is_cut_off_confirms_nothing() {
    let mut leader = Leader::of(3);
    leader.enter(1);
    leader.answering.clear();
    leader.pass(200);
    assert_eq!(confirmed(&leader.replies), NONE);
    assert_eq!(leader.replies.len(), 1);
}

#[test]
fn a_step_down_ends_the_grant_in_the_same_flush() {
    let mut leader = Leader::of(3);
    let asked = leader.enter(1).remove(0);
    let later = Message::Heartbeat { commit: 0, round: 0 };
    leader.receive(Envelope { from: NodeId(3), to: NodeId(1), term: leader.term + 1, message: later });
    let replies = leader.node.turn().replies;
    assert!(matches!(replies[..], [Reply { slot: 1, outcome: Outcome::NotLeader { .. }, .. }]), "{replies:?}");
    assert_eq!(leader.echo(&asked), Default::default());
    assert!(leader.direct.enter(leader.read(2)).is_err());
}

#[test]
fn a_grant_serves_no_read_or_reply_of_another_term() {
    let mut leader = Leader::of(3);
    assert!(leader.direct.enter(EarlyRead { term: leader.term - 1, ..leader.read(1) }).is_err());
    let asked = leader.enter(1).remove(0);
    assert_eq!(leader.echo(&Envelope { term: leader.term - 1, ..asked }), Default::default());
}

#[test]
fn a_change_of_the_voters_ends_the_grant_before_it_is_sent() {
    let mut leader = Leader::of(5);
    let asked = leader.enter(1);
    let mut membership = (**leader.node.replica.membership()).clone();
    membership.members.retain(|member| member.number != asked[0].to);
    leader.node.replica.change_members(&membership).expect("one voter may leave");
    assert_eq!(confirmed(&leader.node.turn().replies), NONE);
    for sent in &asked {
        assert_eq!(leader.echo(sent), Default::default());
    }
}

#[test]
fn there_is_no_grant_after_a_slow_round_or_without_reads() {
    let mut leader = Leader::of(3);
    leader.pass(10);
    assert!(leader.direct.enter(leader.read(1)).is_err());
    let followers = std::mem::take(&mut leader.answering);
    leader.read_through_raft(1);
    leader.pass(3);
    leader.answering = followers;
    for sent in &std::mem::take(&mut leader.unanswered) {
        leader.echo(sent);
    }
    leader.turns();
    assert_eq!(confirmed(&leader.replies), [1]);
    assert!(leader.direct.enter(leader.read(2)).is_err());
}
