//! A state of the search: the members, the messages in flight, and the possible moves.

use apexkv::raft::{Config, Envelope, LogTerms, Message, NodeId, quorum};

use super::bounds::Bounds;
use super::check::InvariantHistory;
use super::host::{Host, LONG};
use super::read_points::FollowerRead;
use std::fmt;
use std::sync::Arc;

/// One state of the search. Members that a move does not touch are shared with the state before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) hosts: Vec<Arc<Host>>,
    /// Messages in flight, sorted by sender and receiver, oldest first. They may be delivered in any order.
    messages: Vec<Arc<Envelope>>,
    history: InvariantHistory,
    changes: u8,
    proposals: u8,
    crashes: u8,
    duplicates: u8,
    heartbeat_timeouts: u8,
    reads: u8,
    follower_reads: u8,
    follower_read: Option<FollowerRead>,
}

/// A state transition.
#[derive(Clone, Debug)]
pub(crate) enum Move {
    /// A message is delivered. If `keep` is set, a duplicate stays in flight.
    Deliver {
        index: usize,
        keep: bool,
    },
    /// An election timeout fires. The members in the bit mask `asks` reply to the pre-vote.
    TimeOut {
        node: usize,
        asks: u32,
    },
    /// A leader changes the membership.
    Change {
        node: usize,
        config: Config,
    },
    /// A leader's heartbeat is due.
    Heartbeat {
        node: usize,
    },
    Propose {
        node: usize,
    },
    Read {
        node: usize,
    },
    AskReadPoint(FollowerRead),
    /// That request or its answer arrives.
    DeliverRead(FollowerRead),
    FinishHardState {
        node: usize,
    },
    FinishWrite {
        node: usize,
    },
    /// A crash and a restart. `write` and `state` say whether the log write and the hard state write in flight survive.
    Restart {
        node: usize,
        write: bool,
        state: bool,
    },
}

/// Returns the indexes of the bits that are set in a mask.
fn set_bits(mask: u32) -> impl Iterator<Item = usize> {
    (0..32).filter(move |bit| mask >> bit & 1 == 1)
}

/// Returns every membership that removes voters or promotes learners. The core decides which of them are safe.
fn next_configs(now: &Config) -> impl Iterator<Item = Config> {
    let members: Vec<NodeId> = now.voters.iter().chain(&now.learners).copied().collect();
    (1..1_u32 << members.len()).map(move |mask| {
        let mut voters: Vec<NodeId> = set_bits(mask).map(|index| members[index]).collect();
        voters.sort_unstable();
        let learners = now.learners.iter().filter(|learner| !voters.contains(learner)).copied().collect();
        Config { voters, learners }
    })
}

impl World {
    /// Returns the initial state: fresh members or, if `bounds.led` is set, members that have just elected the first
    /// one.
    pub(crate) fn new(bounds: &Bounds) -> World {
        let mut ids = (1..=bounds.nodes as u32).map(NodeId);
        let initial_members = Config { voters: ids.by_ref().take(bounds.voters).collect(), learners: ids.collect() };
        let hosts = (1..=bounds.nodes as u32).map(|id| {
            let mut host = Host::new(NodeId(id), initial_members.clone());
            host.flush(bounds);
            Arc::new(host)
        });
        let (hosts, history) = (hosts.collect(), InvariantHistory::new(initial_members.voters));
        let world = World {
            hosts,
            messages: vec![],
            history,
            changes: 0,
            proposals: 0,
            crashes: 0,
            duplicates: 0,
            heartbeat_timeouts: 0,
            reads: 0,
            follower_reads: 0,
            follower_read: None,
        };
        if bounds.led { world.with_leader(bounds).expect("a first election breaks nothing") } else { world }
    }

    /// Returns the state in which the first member is the leader and all members have its first entry.
    fn with_leader(&self, bounds: &Bounds) -> Result<World, String> {
        let bounds = Bounds { lost: None, duplicates: 0, ..*bounds };
        let mut world = self.clone();
        while let Some(next) = world.moves(&bounds).into_iter().find(|next| match next {
            Move::TimeOut { node: 0, .. } => world.hosts[0].node.term() == 0,
            Move::Deliver { .. } | Move::FinishWrite { .. } | Move::FinishHardState { .. } => true,
            _ => false,
        }) {
            world = world.after(&next, &bounds)?;
        }
        Ok(world)
    }

    /// Returns the moves that are possible in this state.
    pub(crate) fn moves(&self, bounds: &Bounds) -> Vec<Move> {
        let mut moves = Vec::from_iter(self.follower_read.map(Move::DeliverRead));
        for index in 0..self.messages.len() {
            moves.push(Move::Deliver { index, keep: false });
            if self.duplicates < bounds.duplicates {
                moves.push(Move::Deliver { index, keep: true });
            }
        }
        for node in (0..bounds.nodes).filter(|node| bounds.lost != Some(*node)) {
            self.moves_of(node, bounds, &mut moves);
        }
        moves
    }

    fn moves_of(&self, node: usize, bounds: &Bounds, moves: &mut Vec<Move>) {
        let host = &self.hosts[node];
        let (write, state) = host.in_flight();
        if write {
            moves.push(Move::FinishWrite { node });
        }
        if state {
            moves.push(Move::FinishHardState { node });
        }
        if host.node.is_leader() {
            let due = [
                (self.proposals < bounds.proposals, Move::Propose { node }),
                (self.reads < bounds.reads, Move::Read { node }),
                (self.heartbeat_timeouts < bounds.heartbeat_timeouts, Move::Heartbeat { node }),
            ];
            moves.extend(due.into_iter().filter(|(due, _)| *due).map(|(_, due)| due));
            if self.changes < bounds.changes {
                let allowed = next_configs(host.node.config()).filter(|config| host.node.may_change_to(config).is_ok());
                moves.extend(allowed.map(|config| Move::Change { node, config }));
            }
        } else if node < bounds.candidates && host.node.term() < bounds.terms && !state {
            // Symmetry reduction: the initial voters are interchangeable until one campaigns, so the first always does,
            // and asks the next ones.
            let first = self.hosts.iter().all(|host| host.node.term() == 0);
            if !first || node == 0 {
                let majorities =
                    self.pre_vote_quorums(node, bounds).into_iter().take(if first { 1 } else { usize::MAX });
                moves.extend(majorities.map(|asks| Move::TimeOut { node, asks }));
            }
        }
        if self.follower_reads < bounds.follower_reads {
            moves.extend(FollowerRead::ask(&host.node, self.history.committed()).map(Move::AskReadPoint));
        }
        if self.crashes < bounds.crashes {
            for (landed_write, landed_state) in [(false, false), (true, false), (false, true), (true, true)] {
                if (write || !landed_write) && (state || !landed_state) {
                    moves.push(Move::Restart { node, write: landed_write, state: landed_state });
                }
            }
        }
    }

    /// Returns the minimal sets of other voters whose pre-votes would let a member campaign, as bit masks.
    fn pre_vote_quorums(&self, node: usize, bounds: &Bounds) -> Vec<u32> {
        let host = &self.hosts[node].node;
        let voters = &host.config().voters;
        if !voters.contains(&host.id()) {
            return Vec::new();
        }
        let others = voters
            .iter()
            .map(|voter| voter.0 as usize - 1)
            .filter(|other| *other != node && bounds.lost != Some(*other));
        let others = others
            .filter(|other| !(bounds.partitioned && node + other == 1))
            .fold(0_u32, |mask, other| mask | 1 << other);
        let needed = quorum::majority(voters.len()) as u32 - 1;
        (0..=others).filter(|mask| mask & !others == 0 && mask.count_ones() == needed).collect()
    }

    /// Returns the state after a move. The error names the invariant that the move violates.
    pub(crate) fn after(&self, chosen: &Move, bounds: &Bounds) -> Result<World, String> {
        let mut world = self.clone();
        match *chosen {
            Move::Deliver { index, keep } => {
                let envelope = if keep { Arc::clone(&world.messages[index]) } else { world.messages.remove(index) };
                world.duplicates += u8::from(keep);
                world.input(envelope.to.0 as usize - 1, bounds, |host| host.step((*envelope).clone()))?;
            }
            Move::Change { node, ref config } => {
                world.changes += 1;
                world.input(node, bounds, |host| {
                    host.node.propose_config(config.clone()).expect("the core has allowed this change");
                })?;
            }
            Move::TimeOut { node, asks } => world.time_out(node, asks, bounds)?,
            Move::Heartbeat { node } => {
                world.heartbeat_timeouts += 1;
                world.input(node, bounds, Host::heartbeat_timeout)?;
            }
            Move::Propose { node } => {
                world.proposals += 1;
                world.input(node, bounds, |host| {
                    host.node.propose(1);
                })?;
            }
            Move::Read { node } => {
                world.reads += 1;
                let host = Arc::make_mut(&mut world.hosts[node]);
                if let Some(ticket) = host.node.read() {
                    world.history.read_admitted(host, ticket);
                }
                world.input(node, bounds, |_| ())?;
            }
            Move::AskReadPoint(read) => {
                world.follower_reads += 1;
                world.follower_read = Some(read);
            }
            Move::DeliverRead(FollowerRead { follower, term, point: Some(index), .. }) => {
                world.follower_read = None;
                world.input(follower.0 as usize - 1, bounds, |host| host.node.learn_commit(term, index))?;
            }
            Move::DeliverRead(read) => {
                world.follower_read = read.judge(&world.hosts[read.leader.0 as usize - 1].node)?;
            }
            Move::FinishHardState { node } => world.input(node, bounds, |host| {
                host.finish_hard_state();
            })?,
            Move::FinishWrite { node } => world.input(node, bounds, |host| {
                host.finish_write();
            })?,
            Move::Restart { node, write, state } => world.restart(node, write, state, bounds)?,
        }
        Ok(world)
    }

    /// Gives a member an input, queues its outgoing messages and checks all invariants.
    fn input(&mut self, node: usize, bounds: &Bounds, input: impl FnOnce(&mut Host)) -> Result<(), String> {
        let host = Arc::make_mut(&mut self.hosts[node]);
        input(host);
        let (sent, confirmed) = host.flush(bounds);
        for envelope in sent {
            self.history.check_outgoing(host, &envelope)?;
            let lost = match envelope.message {
                Message::Heartbeat { .. } | Message::HeartbeatReply { .. } => !bounds.heartbeats,
                // Pre-votes and their replies are handled within one move.
                Message::PreVote { .. } | Message::PreVoteReply { .. } => true,
                _ => false,
            };
            let lost = lost
                || (bounds.partitioned && envelope.from.0 + envelope.to.0 == 3)
                || bounds.lost == Some(envelope.to.0 as usize - 1);
            let link = |message: &Envelope| (message.from, message.to);
            let begin = self.messages.partition_point(|message| link(message) < link(&envelope));
            let end = self.messages.partition_point(|message| link(message) <= link(&envelope));
            if !lost && !self.messages[begin..end].iter().any(|queued| **queued == envelope) {
                self.messages.insert(end, Arc::new(envelope));
                if end - begin == bounds.link {
                    self.messages.remove(begin);
                }
            }
        }
        self.history.check_reads(host, confirmed)?;
        self.history.check(&self.hosts, node)
    }

    /// Fires the member's election timeout. The members in the mask `asks` have not heard from a leader either, and
    /// reply to its pre-vote.
    fn time_out(&mut self, node: usize, asks: u32, bounds: &Bounds) -> Result<(), String> {
        let Host { node: core, stored, .. } = &*self.hosts[node];
        let (from, term, message) =
            (core.id(), stored.term, Message::PreVote { proposed_term: core.term() + 1, last: core.last() });
        let mut replies = Vec::new();
        for index in set_bits(asks) {
            let voter = Arc::make_mut(&mut self.hosts[index]);
            // Let leaders step down only if the membership can change. With two voters, the other one could otherwise
            // never become leader.
            if !voter.node.is_leader() || bounds.changes > 0 {
                voter.fall_silent();
            }
            voter.step(Envelope { from, to: voter.node.id(), term, message: message.clone() });
            let (sent, _) = voter.flush(bounds);
            replies.extend(sent.into_iter().filter(|reply| matches!(reply.message, Message::PreVoteReply { .. })));
        }
        self.input(node, bounds, |host| {
            host.node.tick(LONG);
            replies.into_iter().for_each(|reply| host.step(reply));
        })
    }

    /// Crashes and restarts a member. Messages in flight to it are lost. The other members learn of the restart
    /// immediately, and ignore messages that it sent before.
    fn restart(&mut self, node: usize, write: bool, state: bool, bounds: &Bounds) -> Result<(), String> {
        self.crashes += 1;
        let id = self.hosts[node].node.id();
        self.messages.retain(|message| message.from != id && message.to != id);
        self.input(node, bounds, |host| host.restart(write, state))?;
        for other in (0..bounds.nodes).filter(|other| *other != node) {
            self.input(other, bounds, |host| host.node.link_up(id, true))?;
        }
        Ok(())
    }

    /// Describes a move made in this state.
    pub(crate) fn describe(&self, chosen: &Move) -> String {
        match chosen {
            Move::Deliver { index, keep } => {
                let Envelope { from, to, term, message } = &*self.messages[*index];
                format!("{from} to {to}, term {term}: {message:?}{}", if *keep { ", duplicated" } else { "" })
            }
            other => format!("{other:?} (node 0 is n1)"),
        }
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for host in &self.hosts {
            let node = &host.node;
            let terms =
                |log: &LogTerms| (1..=log.last().index).filter_map(|index| log.term_of(index)).collect::<Vec<u64>>();
            let (memory, disk) = (terms(node.outline()), terms(&host.log));
            let voters: Vec<u32> = node.config().voters.iter().map(|voter| voter.0).collect();
            let (id, role, term, stored) = (node.id(), node.role(), node.term(), host.stored);
            write!(f, "  {id} {role:?} term {term}, log {memory:?}, voters {voters:?}, commit {}; ", node.commit())?;
            writeln!(f, "disk: {stored:?}, log {disk:?}")?;
        }
        Ok(())
    }
}
