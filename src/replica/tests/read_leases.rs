//! The rules of read leases, one by one. The replica is node 1, and the test plays the other nodes.

use crate::raft::{Entries, Envelope, Message, NodeId, Settings};
use crate::replica::Replica;
use crate::replica::control::Control;
use crate::replica::controller::commands::CommandVerdict;
use crate::replica::event::{Event, Incoming, LinkChange};
use crate::replica::fixture::Fixture;
use crate::replica::read_lease::promise::Promise;
use crate::replica::read_lease::shared::{Ask, ENDLESS, ReadLeaseCommand, ReadLeaseMessage};
use crate::replica::reads::ReadIndexQueue;
use crate::replica::start::Limits;
use crate::runtime::mailbox::bounded;
use crate::storage::files::membership::{Member, Membership};
use std::assert_matches;
use std::sync::Arc;

const SECOND: NodeId = NodeId(2);
const THIRD: NodeId = NodeId(3);
/// Longer than any election timeout, so that nothing but the promise keeps a node from an election.
const PROMISE_MS: u32 = 1_000;
const PROMISE: u64 = PROMISE_MS as u64;
/// For how long a grant counts.
const LEASE: u64 = 898;

struct TestNode {
    node: Fixture,
    clock: u64,
    /// Whether the other nodes vote for this one and follow it.
    is_followed: bool,
    sent: Vec<Message>,
    lease_messages: Vec<ReadLeaseMessage>,
}

impl TestNode {
    fn start(mut node: Fixture, clock: u64) -> TestNode {
        node.replica.support_read_leases(node.workers.writer.promise_ms, clock);
        TestNode { node, clock, is_followed: false, sent: Vec::new(), lease_messages: Vec::new() }
    }

    /// A leader at feature level 1.
    fn elected(voters: u32) -> TestNode {
        let mut leader =
            TestNode::start(Fixture::of_cluster(voters, Vec::new(), Settings::default(), Limits::default()), 5_000);
        leader.is_followed = true;
        leader.pass(400);
        assert!(leader.replica().serving() > 0);
        leader
    }

    /// A leader of three nodes with read leases on, and no grant yet.
    fn leader() -> TestNode {
        let mut leader = TestNode::elected(3);
        leader.change_members(|membership| membership.level = 2);
        leader.pass(10);
        leader.switch(ReadLeaseCommand::On(Some(PROMISE_MS)));
        leader
    }

    /// A follower of node 2 that has just made a promise.
    fn bound_follower() -> TestNode {
        let mut follower = TestNode::leader();
        follower.is_followed = false;
        let term = follower.term() + 1;
        follower.receive(SECOND, term, Message::Heartbeat { commit: 0, round: 0 });
        follower.pass(2);
        assert!(follower.grants(SECOND, Ask { term, stamp: 1, promise_ms: PROMISE_MS }));
        follower
    }

    fn restart(self) -> TestNode {
        let disk = Arc::clone(&self.node.disk);
        let clock = self.clock;
        disk.kill();
        drop(self);
        TestNode::start(Fixture::start(disk, Vec::new(), Settings::default(), Limits::default()), clock)
    }

    fn replica(&mut self) -> &mut Replica<()> {
        &mut self.node.replica
    }

    fn term(&self) -> u64 {
        self.node.replica.node().term()
    }

    fn lease_end(&self) -> u64 {
        self.node.replica.read_lease_end()
    }

    fn receive(&mut self, from: NodeId, term: u64, message: Message) {
        let envelope = Envelope { from, to: NodeId(1), term, message };
        self.replica().handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
    }

    fn input(&mut self, input: Control) {
        let queue = Arc::new(ReadIndexQueue::new());
        queue.push_control(input);
        self.replica().handle(Event::Reads(queue));
    }

    fn deliver(&mut self, from: NodeId, message: ReadLeaseMessage) {
        self.input(Control::ReadLeaseMessage { from, message, arrived: self.clock });
    }

    fn turn(&mut self) {
        for Envelope { to, message, .. } in self.node.turn().send.into_iter().map(|outgoing| outgoing.envelope) {
            let reply = match &message {
                _ if !self.is_followed => None,
                &Message::PreVote { proposed_term, .. } => Some(Message::PreVoteReply { proposed_term, granted: true }),
                Message::Vote { .. } => Some(Message::VoteReply { granted: true }),
                Message::Append { prev, entries, .. } => {
                    Some(Message::Appended { matched: prev.index + entries.count(), round: 0 })
                }
                Message::Heartbeat { .. } => {
                    Some(Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false })
                }
                _ => None,
            };
            self.sent.push(message);
            if let Some(reply) = reply {
                self.receive(to, self.term(), reply);
            }
        }
        self.lease_messages
            .extend(self.node.replica.take_read_lease_messages().into_iter().map(|(_, message)| message));
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.clock += 1;
            self.node.replica.set_clock(self.clock);
            self.replica().tick(1);
            self.turn();
        }
    }

    fn change_members(&mut self, change: impl FnOnce(&mut Membership)) {
        let mut membership = Membership::clone(self.replica().membership());
        change(&mut membership);
        self.replica().change_members(&membership).expect("the change is allowed");
    }

    fn command(&mut self, command: ReadLeaseCommand) -> CommandVerdict {
        let (answer, answers) = bounded(1);
        self.input(Control::SetReadLeases(command, answer));
        answers.try_recv().expect("the reply is immediate").expect("it leads")
    }

    fn switch(&mut self, command: ReadLeaseCommand) {
        assert_matches!(self.command(command), CommandVerdict::Waits(_));
        self.pass(10);
        assert_matches!(self.command(command), CommandVerdict::Done(_));
    }

    /// Waits for the leader's next ask.
    fn next_ask(&mut self) -> Ask {
        self.lease_messages.clear();
        for _ in 0..PROMISE / 2 {
            self.pass(1);
            if let Some(ReadLeaseMessage::Ask(ask)) = self.lease_messages.pop() {
                return ask;
            }
        }
        panic!("the leader does not ask");
    }

    /// Lets a node grant the next ask, and returns that ask.
    fn get_grant(&mut self, from: NodeId) -> Ask {
        let ask = self.next_ask();
        self.deliver(from, ReadLeaseMessage::Grant(ask));
        ask
    }

    fn grants(&mut self, from: NodeId, ask: Ask) -> bool {
        self.lease_messages.clear();
        self.deliver(from, ReadLeaseMessage::Ask(ask));
        self.turn();
        self.lease_messages == [ReadLeaseMessage::Grant(ask)]
    }

    /// Whether node 3 gets a pre-vote or a vote for the next term.
    fn votes(&mut self, transfer: bool) -> bool {
        let term = self.term();
        let last = self.replica().node().last();
        self.receive(THIRD, term, Message::PreVote { proposed_term: term + 1, last });
        self.receive(THIRD, term + 1, Message::Vote { last, transfer });
        for _ in 0..2 {
            self.turn();
        }
        self.sent.iter().any(|sent| {
            matches!(sent, Message::PreVoteReply { granted: true, .. } | Message::VoteReply { granted: true })
        })
    }

    fn has_campaigned(&self) -> bool {
        self.sent.iter().any(|sent| matches!(sent, Message::PreVote { .. } | Message::Vote { .. }))
    }

    /// Asserts that the node takes no part in an election for the promise time, and then starts one without delay.
    fn assert_bound_for_the_promise_time(&mut self) {
        self.sent.clear();
        for ms in [PROMISE / 2, PROMISE / 2 - 1] {
            assert!(!self.votes(false));
            self.pass(ms);
        }
        assert!(!self.votes(false));
        assert!(!self.has_campaigned());
        self.pass(Settings::default().suspicion_ticks.into());
        assert!(self.has_campaigned());
        assert!(self.votes(false));
    }
}

#[test]
fn a_promise_outlasts_a_broken_link_to_the_leader() {
    let mut follower = TestNode::bound_follower();
    follower.replica().handle(Event::Link(SECOND, LinkChange::Down));
    follower.assert_bound_for_the_promise_time();
}

#[test]
fn without_a_promise_a_broken_link_starts_an_election_despite_a_late_append() {
    let mut follower = TestNode::elected(3);
    follower.is_followed = false;
    let term = follower.term() + 1;
    follower.receive(SECOND, term, Message::Heartbeat { commit: 0, round: 0 });
    follower.pass(2);
    follower.sent.clear();
    follower.replica().handle(Event::Link(SECOND, LinkChange::Down));
    let prev = follower.replica().node().last();
    follower.receive(SECOND, term, Message::Append { prev, entries: Entries::default(), commit: 0, round: 0 });
    follower.pass(Settings::default().suspicion_ticks.into());
    assert!(follower.has_campaigned());
}

#[test]
fn a_promise_outlasts_a_new_term() {
    let mut follower = TestNode::bound_follower();
    follower.receive(THIRD, follower.term() + 1, Message::PreVoteReply { proposed_term: 0, granted: false });
    follower.assert_bound_for_the_promise_time();
}

#[test]
fn a_promise_outlasts_a_restart() {
    TestNode::bound_follower().restart().assert_bound_for_the_promise_time();
}

#[test]
fn a_promise_counts_from_the_arrival_of_the_ask_even_if_the_raft_thread_read_the_clock_earlier() {
    let mut follower = TestNode::bound_follower();
    follower.clock += 300;
    assert!(follower.grants(SECOND, Ask { term: follower.term(), stamp: 2, promise_ms: PROMISE_MS }));
    follower.assert_bound_for_the_promise_time();
}

#[test]
fn a_leadership_transfer_overrides_a_promise() {
    assert!(TestNode::bound_follower().votes(true));
    let mut successor = TestNode::bound_follower();
    successor.sent.clear();
    successor.receive(SECOND, successor.term(), Message::TimeoutNow);
    successor.pass(2);
    assert!(successor.has_campaigned());
}

#[test]
fn a_node_grants_only_to_its_leader_and_within_the_setting() {
    let mut follower = TestNode::bound_follower();
    let ask = Ask { term: follower.term(), stamp: 2, promise_ms: PROMISE_MS };
    assert!(!follower.grants(THIRD, ask));
    assert!(!follower.grants(SECOND, Ask { term: ask.term - 1, ..ask }));
    assert!(!follower.grants(SECOND, Ask { promise_ms: PROMISE_MS + 1, ..ask }));
    assert!(follower.grants(SECOND, ask));
}

#[test]
fn the_note_on_the_disk_always_covers_the_promise() {
    let mut promise = Promise::recovered(0, 0);
    assert!(!promise.extend(0, 500));
    assert!(promise.begin_storing(500, 0));
    assert!(!promise.extend(0, 500), "the note is not durable yet");
    promise.stored(500);
    assert!(promise.extend(1_000, 500));
    assert!(!promise.begin_storing(100, 1_399));
    assert!(promise.begin_storing(100, 1_400));
    assert!(!promise.extend(1_400, 500));
    assert!(promise.extend(1_450, 100));
    promise.stored(100);
    assert!(!promise.begin_storing(0, 1_549));
    assert!(promise.begin_storing(0, 1_550));
}

#[test]
fn a_lease_counts_from_the_ask_however_late_the_grant_is() {
    let mut leader = TestNode::leader();
    assert_eq!(leader.lease_end(), 0);
    let late = leader.next_ask();
    let asked_at = leader.clock;
    leader.pass(600);
    leader.deliver(SECOND, ReadLeaseMessage::Grant(late));
    assert_eq!(leader.lease_end(), asked_at + LEASE);
    let newer = leader.get_grant(SECOND);
    for invalid in [
        late,
        Ask { term: newer.term - 1, promise_ms: 2 * PROMISE_MS, ..newer },
        Ask { stamp: leader.clock + 1, ..newer },
    ] {
        leader.deliver(SECOND, ReadLeaseMessage::Grant(invalid));
        assert_eq!(leader.lease_end(), leader.clock + LEASE, "{invalid:?}");
    }
}

#[test]
fn a_leader_that_has_ordered_an_election_holds_no_lease_for_the_rest_of_its_term() {
    let mut leader = TestNode::leader();
    let ask = leader.get_grant(SECOND);
    assert!(leader.lease_end() > leader.clock);
    leader.replica().begin_handover(Some(SECOND));
    leader.turn();
    assert!(leader.sent.contains(&Message::TimeoutNow));
    assert_eq!(leader.lease_end(), 0);
    // The transfer times out, but its order may still arrive.
    leader.pass(400);
    leader.deliver(THIRD, ReadLeaseMessage::Grant(ask));
    assert_eq!(leader.replica().serving(), ask.term);
    assert_eq!(leader.lease_end(), 0);
}

#[test]
fn a_lease_ends_when_the_leader_steps_down() {
    let mut leader = TestNode::leader();
    leader.get_grant(SECOND);
    assert!(leader.votes(true));
    assert_eq!(leader.lease_end(), 0);
}

fn add_voter(membership: &mut Membership) {
    membership.last_number += 1;
    let member = Member { number: NodeId(membership.last_number), uuid: 99, ..membership.members[0].clone() };
    membership.members.push(member);
}

#[test]
fn a_lease_needs_a_majority_of_the_voters_of_the_newest_entry() {
    let changes: [fn(&mut Membership); 2] =
        [add_voter, |membership| membership.members.retain(|member| member.number != THIRD)];
    for change in changes {
        let mut leader = TestNode::leader();
        let ask = leader.get_grant(THIRD);
        assert_eq!(leader.lease_end(), ask.stamp + LEASE);
        leader.change_members(change);
        assert_eq!(leader.lease_end(), 0);
        leader.deliver(SECOND, ReadLeaseMessage::Grant(ask));
        assert_eq!(leader.lease_end(), ask.stamp + LEASE);
    }
}

#[test]
fn a_sole_voter_holds_an_endless_lease_until_another_voter_is_in_the_log() {
    let mut leader = TestNode::elected(1);
    assert_eq!(leader.lease_end(), ENDLESS);
    leader.change_members(add_voter);
    assert_eq!(leader.lease_end(), 0);
}

#[test]
fn the_setting_never_expires_and_turning_it_off_ends_the_lease_and_erases_the_note() {
    let mut leader = TestNode::leader();
    leader.pass(2 * PROMISE);
    leader.get_grant(SECOND);
    assert_eq!(leader.node.workers.writer.promise_ms, PROMISE_MS);
    assert_eq!(leader.replica().applier.store().keys(), 0);
    leader.switch(ReadLeaseCommand::Off);
    leader.lease_messages.clear();
    leader.pass(PROMISE / 2);
    assert_eq!(leader.lease_end(), 0);
    assert_eq!(leader.lease_messages.len(), 0);
    assert!(leader.restart().votes(false));
}

#[test]
fn the_command_names_the_remedy_for_level_1_and_for_a_promise_time_out_of_range() {
    let mut leader = TestNode::elected(3);
    for (promise_ms, remedy) in
        [(None, "apexkv-client upgrade"), (Some(29), "30 to 10000 ms"), (Some(10_001), "30 to 10000 ms")]
    {
        let verdict = leader.command(ReadLeaseCommand::On(promise_ms));
        assert!(matches!(&verdict, CommandVerdict::Refused(text) if text.contains(remedy)), "{verdict:?}");
    }
    assert_matches!(leader.command(ReadLeaseCommand::Off), CommandVerdict::Done(_));
    leader.pass(100);
    assert!(leader.lease_messages.is_empty());
}
