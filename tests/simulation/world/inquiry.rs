//! Simulates the repair of a corrupt log before its node takes part: the node requests lost entries from its peers, and serves theirs.
//!
//! The survey, the decision and the rebuilding are the real code. Only the connections and the response times are simulated.

use std::collections::{BTreeSet, VecDeque};

use apexkv::error::Error;
use apexkv::peers::members::roll::Roll;
use apexkv::peers::repair::decision::{Decision, Inquiry};
use apexkv::raft::{EntryId, NodeId};
use apexkv::replica::event::{Event, Holding, RepairAnswer, RepairQuestion, Standing};
use apexkv::runtime::mailbox::bounded;
use apexkv::storage::files::slots::SlotFile;
use apexkv::storage::repair::{Attempt, Damaged, Found, Missing, Wanted};

use crate::simulation::plan::{Death, MILLISECOND, Time};
use crate::simulation::world::node::{assemble, number_of, position_of};
use crate::simulation::world::{What, World};

/// The pause between two rounds of requests.
const ROUND: Time = 100 * MILLISECOND;
/// The round-trip time of one request.
pub(crate) const QUESTION: (Time, Time) = (100, 20 * MILLISECOND);
/// The maximum number of consecutive repairs of one log.
const REPAIRS_MAX: u32 = 3;

/// A node whose log is being repaired.
pub(crate) struct Repairing {
    life: u64,
    /// The seed for the Raft core of the repaired process.
    seed: u64,
    damaged: Box<Damaged>,
    marks: (SlotFile, Vec<u8>),
    /// The members, as far as this node knows.
    roll: Roll,
    inquiry: Inquiry,
    /// The members that were known when this round began, and the peers that are left in it, starting with the current one.
    asked: Vec<NodeId>,
    peers: VecDeque<usize>,
    /// The requests left for the current peer; `None` until it has reported its data status.
    questions: Option<VecDeque<Wanted>>,
    /// Entries that a running peer has located, and that are still to be read from its disk.
    held: Option<Held>,
    repairs: u32,
}

struct Held {
    question: Wanted,
    holding: Holding,
    /// The incarnation of the process that replied.
    life: u64,
}

/// The result of reading located entries.
enum Looked {
    Records(Vec<u8>),
    Missing {
        through: u64,
        why: Missing,
    },
    Damage(Error),
    /// The disk cannot be read right now.
    Nothing,
}

impl Repairing {
    /// Starts a new round of requests to all members known so far.
    fn begin_round(&mut self, own: NodeId) {
        let others: Vec<_> = self.roll.members().filter(|member| member.number != own).collect();
        self.inquiry.follow(&others, self.roll.newest());
        self.inquiry.begin();
        self.peers = others.iter().map(|member| position_of(member.number)).collect();
        self.asked = self.members();
    }

    fn members(&self) -> Vec<NodeId> {
        self.roll.members().map(|member| member.number).collect()
    }

    fn next_peer(&mut self) {
        self.peers.pop_front();
        (self.questions, self.held) = (None, None);
    }

    /// Returns the last entry of the corrupt log, if it is known.
    pub(crate) fn last(&self) -> Option<EntryId> {
        self.damaged.last()
    }

    /// Returns the requests for entries that would help the repair.
    fn wanted(&self) -> Vec<Wanted> {
        if self.damaged.obstacle().is_some() { Vec::new() } else { self.damaged.wanted() }
    }

    /// Requeues the rest of a request at the front.
    fn ask_again(&mut self, question: Wanted) {
        if let Some(questions) = self.questions.as_mut().filter(|_| question.first <= question.last) {
            questions.push_front(question);
        }
    }

    fn lacks(&mut self, peer: usize, question: Wanted, through: u64, why: Missing) {
        assert!((question.first..=question.last).contains(&through), "{peer} lacks entries up to {through} of {question:?}");
        self.inquiry.lacks(number_of(peer), question.first, through, why);
        self.ask_again(Wanted { first: through + 1, ..question });
    }
}

impl World {
    /// Starts a repair after recovery has found corruption.
    pub(crate) fn begin_repair(
        &mut self,
        node: usize,
        damaged: Box<Damaged>,
        marks: (SlotFile, Vec<u8>),
        roll: Roll,
        (seed, repairs): (u64, u32),
    ) {
        let life = self.members[node].lives;
        self.members[node].harm.surveyed();
        self.counts.repairs_begun += u64::from(repairs == 0);
        let (inquiry, asked, peers) = (Inquiry::new(&[]), Vec::new(), VecDeque::new());
        let mut repairing = Repairing { life, seed, damaged, marks, roll, inquiry, asked, peers, questions: None, held: None, repairs };
        repairing.begin_round(number_of(node));
        self.members[node].repairing = Some(Box::new(repairing));
        self.schedule(self.now + MILLISECOND, What::Repair { node, life });
    }

    /// Performs the next step of a repair: a request, or the decision after the last one.
    pub(crate) fn repair(&mut self, node: usize, life: u64) {
        let hung = self.members[node].hung_until;
        if self.now < hung {
            return self.schedule(hung, What::Repair { node, life });
        }
        let Some(mut repairing) = self.members[node].repairing.take_if(|repairing| repairing.life == life) else { return };
        let mut pause = self.random.spread(QUESTION);
        let asked = if let Some(peer) = repairing.peers.front().copied() {
            self.ask(node, peer, &mut repairing)
        } else if repairing.members() != repairing.asked {
            repairing.begin_round(number_of(node));
            Ok(())
        } else {
            let wanted = repairing.wanted();
            match repairing.inquiry.decide(repairing.damaged.last(), &wanted, repairing.damaged.is_complete(), repairing.damaged.has_log())
            {
                Decision::Wait(_) => {
                    repairing.begin_round(number_of(node));
                    pause = ROUND;
                    Ok(())
                }
                decision => return self.settle_repair(node, *repairing, decision),
            }
        };
        match asked {
            Ok(()) => {
                let is_removed = repairing.roll.removal_of(number_of(node)).is_some();
                self.members[node].repairing = Some(repairing);
                if is_removed {
                    return self.leave(node);
                }
                self.schedule(self.now + pause, What::Repair { node, life });
            }
            Err(error) => {
                drop(repairing);
                self.not_started(node, &error);
            }
        }
    }

    fn settle_repair(&mut self, node: usize, repairing: Repairing, decision: Decision) {
        let Repairing { seed, damaged, marks, roll, repairs, .. } = repairing;
        let repairs = repairs + u32::from(decision == Decision::Repair);
        let attempt = match &decision {
            Decision::Repair => damaged.repair(),
            Decision::Quarantine => damaged.quarantine().map(|opened| Attempt::Opened(Box::new(opened))),
            Decision::OpenLog => damaged.open_log(),
            Decision::Refuse { index } => return self.give_up(node, *index, &damaged),
            Decision::Wait(text) => panic!("{node} has decided to wait for {text}"),
        };
        let opened = match attempt {
            Ok(Attempt::Opened(opened)) => Ok(*opened),
            Ok(Attempt::Damaged(more)) => {
                assert!(repairs < REPAIRS_MAX, "{node} has repaired its log {REPAIRS_MAX} times and finds {}", more.cause());
                return self.begin_repair(node, more, marks, roll, (seed, repairs));
            }
            Err(error) => Err(error),
        };
        match (&decision, &opened) {
            (Decision::Repair, Ok(_)) => {
                self.counts.repairs_done += 1;
                self.repaired(node);
            }
            (Decision::OpenLog, Ok(opened)) => {
                self.counts.logs_opened += u64::from(!opened.has_state);
                self.counts.opened_damaged += u64::from(opened.has_state);
            }
            _ => {}
        }
        let founding = self.founding.clone();
        match opened.and_then(|opened| assemble(&self.plan, &self.members[node], node, &founding, seed, opened, marks)) {
            Ok((process, found)) => self.has_started(node, process, found),
            Err(error) => self.not_started(node, &error),
        }
    }

    /// Abandons a repair, and checks that really no node has the entry at `index` any more.
    fn give_up(&mut self, node: usize, index: u64, damaged: &Damaged) {
        assert!(self.plan.harms_all, "{node} gives up for entry {index}, although a majority is intact");
        let wanted = damaged.wanted().into_iter().find(|wanted| (wanted.first..=wanted.last).contains(&index));
        let wanted = wanted.unwrap_or_else(|| panic!("{node} gives up for entry {index}, which it does not want"));
        let wanted = Wanted { first: index, last: index, ..wanted };
        for peer in (0..self.members.len()).filter(|peer| *peer != node && !self.members[*peer].harm.older).collect::<Vec<_>>() {
            let has = match &self.members[peer].repairing {
                Some(other) => matches!(other.damaged.look(&wanted), Ok(Found::Records(_))),
                None => {
                    let holding = self.question(peer, Some(wanted.clone())).and_then(|answer| answer.holding);
                    holding.is_some_and(|holding| matches!(look(holding), Looked::Records(_)))
                }
            };
            assert!(!has, "{node} gives up for entry {index}, which {peer} has");
        }
        self.counts.repairs_given_up += 1;
        self.members[node].disk.kill();
        self.members[node].gone = true;
    }

    /// Whether a peer's response would arrive.
    fn answers(&self, node: usize, peer: usize) -> bool {
        let member = &self.members[peer];
        let runs = member.process.is_some() || member.repairing.is_some();
        // Handshakes refuse a node on a stale or wiped disk.
        let admitted = !member.harm.older && member.rolled_back.is_none() && !member.wiped;
        peer != node && runs && admitted && member.paused_until <= self.now && self.blocked_until(node, peer) <= self.now
    }

    /// Collects the data status of all peers for a running node with corruption.
    pub(crate) fn ask_all(&mut self, node: usize, life: u64) {
        if !self.alive(node, life) {
            return;
        }
        let mut standings = Vec::new();
        let peers: BTreeSet<usize> = self.links_of(node).into_iter().map(|(peer, _)| peer).collect();
        for peer in peers {
            if !self.answers(node, peer) {
                continue;
            }
            let standing = match &self.members[peer].repairing {
                Some(other) => Some(Standing { last: other.damaged.position(), ..Standing::default() }),
                None => self.question(peer, None).map(|answer| answer.standing),
            };
            standings.extend(standing.map(|standing| (number_of(peer), standing)));
        }
        self.feed(node, Event::Standings(standings));
        self.rouse(node);
    }

    /// Performs one step of the exchange with one peer. Fails only on errors of this node's disk.
    fn ask(&mut self, node: usize, peer: usize, repairing: &mut Repairing) -> Result<(), Error> {
        if !self.answers(node, peer) {
            repairing.next_peer();
            return Ok(());
        }
        if let Some(held) = repairing.held.take() {
            return self.read_held(node, peer, repairing, held);
        }
        let Some(questions) = &mut repairing.questions else {
            let member = &self.members[peer];
            let (standing, members) = match (&member.repairing, &member.process) {
                (Some(other), _) => {
                    let standing = Standing { last: other.damaged.position(), ..Standing::default() };
                    (Some(standing), other.roll.tell(&self.founding).members)
                }
                (None, Some(process)) => {
                    let members = process.replica.committed_membership().clone();
                    (self.question(peer, None).map(|answer| answer.standing), members)
                }
                (None, None) => {
                    repairing.next_peer();
                    return Ok(());
                }
            };
            repairing.roll.learn(members);
            match standing {
                Some(standing) => {
                    repairing.inquiry.stands(number_of(peer), standing);
                    repairing.questions = Some(repairing.wanted().into());
                }
                None => repairing.next_peer(),
            }
            return Ok(());
        };
        let Some(question) = questions.pop_front() else {
            repairing.next_peer();
            return Ok(());
        };
        if let Some(other) = &self.members[peer].repairing {
            match other.damaged.look(&question) {
                Ok(Found::Records(records)) => return self.take(node, peer, repairing, question, &records),
                Ok(Found::Missing { through, why }) => repairing.lacks(peer, question, through, why),
                Err(_) => repairing.next_peer(),
            }
            return Ok(());
        }
        let life = self.members[peer].lives;
        match self.question(peer, Some(question.clone())).and_then(|answer| answer.holding) {
            Some(holding) => repairing.held = Some(Held { question, holding, life }),
            None => repairing.next_peer(),
        }
        Ok(())
    }

    /// Reads the entries that the peer's Raft thread has located, as its responding thread does.
    fn read_held(&mut self, node: usize, peer: usize, repairing: &mut Repairing, held: Held) -> Result<(), Error> {
        let Held { question, holding, life } = held;
        if !self.alive(peer, life) {
            repairing.next_peer();
            return Ok(());
        }
        match look(holding) {
            Looked::Records(records) => return self.take(node, peer, repairing, question, &records),
            Looked::Missing { through, why } => repairing.lacks(peer, question, through, why),
            Looked::Damage(_) if question.first == question.last => {
                let first = question.first;
                repairing.lacks(peer, question, first, Missing::Damaged);
            }
            Looked::Damage(error) => {
                self.finds_damage(peer, &error);
                // Continue entry by entry, in order to get the readable ones.
                repairing.ask_again(Wanted { first: question.first + 1, ..question.clone() });
                repairing.ask_again(Wanted { last: question.first, ..question });
            }
            Looked::Nothing => repairing.next_peer(),
        }
        Ok(())
    }

    /// Sends a repair request to the Raft thread of a running node.
    fn question(&mut self, peer: usize, wanted: Option<Wanted>) -> Option<RepairAnswer> {
        let (sender, answers) = bounded(1);
        self.feed(peer, Event::Repair(RepairQuestion { wanted, answer: sender }));
        self.rouse(peer);
        answers.try_recv().ok()
    }

    fn take(&mut self, node: usize, peer: usize, repairing: &mut Repairing, question: Wanted, records: &[u8]) -> Result<(), Error> {
        match repairing.damaged.take(&question, records) {
            Ok(next) => {
                assert!(next > question.first, "{node} takes nothing of what {peer} gives for {question:?}");
                self.counts.entries_fetched += next - question.first;
                repairing.ask_again(Wanted { first: next, ..question });
                Ok(())
            }
            Err(Error::Protocol(reason)) => panic!("{node} cannot use what {peer} gives for {question:?}: {reason}"),
            Err(error) => Err(error),
        }
    }

    /// Kills a process that is repairing its log. Returns false if there is none.
    pub(crate) fn end_repair(&mut self, node: usize, death: Death, down: Option<Time>) -> bool {
        let Some(repairing) = self.members[node].repairing.take() else { return false };
        self.failing.remove(&node);
        self.members[node].disk.clear_faults();
        self.end_disk(node, death);
        drop(repairing);
        self.members[node].powered = death == Death::Kill;
        self.members[node].paused_until = 0;
        if let Some(down) = down {
            self.schedule(self.now + down, What::Start(node));
        }
        true
    }
}

fn look(holding: Holding) -> Looked {
    let pieces = match holding {
        Holding::Missing { through, why } => return Looked::Missing { through, why },
        Holding::Pieces(pieces) => pieces,
    };
    let mut records = Vec::new();
    match pieces.iter().try_for_each(|piece| piece.write_to(&mut records)) {
        Ok(()) => Looked::Records(records),
        Err(error @ Error::Corrupt { .. }) => Looked::Damage(error),
        Err(_) => Looked::Nothing,
    }
}
