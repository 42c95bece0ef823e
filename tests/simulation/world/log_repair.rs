//! Simulates the repair of a corrupt log before its node takes part: the node requests lost entries from its peers, and
//! serves theirs.
//!
//! The survey, the decision and the rebuilding are the real code. Only the connections and the response times are
//! simulated.

use std::collections::{BTreeSet, VecDeque};

use apexkv::error::{Error, Result};
use apexkv::peers::members::known_members::KnownMembers;
use apexkv::peers::repair::decision::{Inquiry, RepairDecision};
use apexkv::raft::{EntryId, NodeId};
use apexkv::replica::event::{DataStatus, Event, RepairEntries, RepairQuery, RepairReply};
use apexkv::runtime::mailbox::bounded;
use apexkv::storage::files::membership::Membership;
use apexkv::storage::files::slots::SlotFile;
use apexkv::storage::recovery::directory::BootstrapRecord;
use apexkv::storage::repair::{CorruptLog, EntryRequest, EntryResponse, MissingReason, OpenOutcome};

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::node::{assemble, number_of, position_of};
use crate::simulation::world::{ProcessEvent, World};

/// The pause between two rounds of requests.
const ROUND: Time = 100 * MILLISECOND;
/// The round-trip time of one request.
pub(crate) const REQUEST_TIME: (Time, Time) = (100, 20 * MILLISECOND);
/// The maximum number of consecutive repairs of one log.
const REPAIRS_MAX: u32 = 3;

/// A node whose log is being repaired.
pub(crate) struct Repairing {
    /// The seed for the Raft core of the repaired process.
    seed: u64,
    corrupt: Box<CorruptLog>,
    watermarks: (SlotFile, Vec<u8>),
    /// The members, as far as this node knows.
    known_members: KnownMembers,
    inquiry: Inquiry,
    /// The members that were known when this round began, and the peers that are left in it, starting with the current
    /// one.
    asked: Vec<NodeId>,
    peers: VecDeque<usize>,
    /// The requests left for the current peer; `None` until it has reported its data status.
    requests: Option<VecDeque<EntryRequest>>,
    /// Entries that a running peer has located, and that are still to be read from its disk.
    held: Option<LocatedEntries>,
    repairs: u32,
}

struct LocatedEntries {
    request: EntryRequest,
    holding: RepairEntries,
    /// The incarnation of the process that replied.
    incarnation: u64,
}

impl Repairing {
    pub(super) fn new(seed: u64, corrupt: Box<CorruptLog>, marks: (SlotFile, Vec<u8>), known: KnownMembers) -> Self {
        Repairing {
            seed,
            corrupt,
            watermarks: marks,
            known_members: known,
            inquiry: Inquiry::new(&[]),
            asked: Vec::new(),
            peers: VecDeque::new(),
            requests: None,
            held: None,
            repairs: 0,
        }
    }

    /// Starts a new round of requests to all members known so far.
    fn begin_round(&mut self, own: NodeId, bootstrap: &BootstrapRecord) {
        let others: Vec<_> = self.known_members.members().filter(|member| member.number != own).collect();
        self.inquiry.follow_since(&Membership::founded(bootstrap), &others, self.known_members.newest());
        self.inquiry.begin();
        self.peers = others.iter().map(|member| position_of(member.number)).collect();
        self.asked = self.members();
    }

    fn members(&self) -> Vec<NodeId> {
        self.known_members.members().map(|member| member.number).collect()
    }

    fn next_peer(&mut self) {
        self.peers.pop_front();
        (self.requests, self.held) = (None, None);
    }

    /// Returns the last entry of the corrupt log, if it is known.
    pub(crate) fn last(&self) -> Option<EntryId> {
        self.corrupt.last()
    }

    /// Returns the requests for entries that would help the repair.
    fn wanted(&self) -> Vec<EntryRequest> {
        if self.corrupt.obstacle().is_some() { Vec::new() } else { self.corrupt.wanted() }
    }

    /// Requeues the rest of a request at the front.
    fn ask_again(&mut self, request: EntryRequest) {
        if let Some(requests) = self.requests.as_mut().filter(|_| request.first <= request.last) {
            requests.push_front(request);
        }
    }

    fn lacks(&mut self, peer: usize, request: EntryRequest, through: u64, why: MissingReason) {
        assert!(
            (request.first..=request.last).contains(&through),
            "{peer} lacks entries up to {through} of {request:?}"
        );
        self.inquiry.lacks(number_of(peer), request.first, through, why);
        self.ask_again(EntryRequest { first: through + 1, ..request });
    }
}

impl World {
    /// Starts a repair after recovery has found corruption.
    pub(crate) fn begin_repair(&mut self, node: usize, mut repairing: Box<Repairing>) {
        self.members[node].corruption.surveyed();
        self.counts.repairs_begun += u64::from(repairing.repairs == 0);
        repairing.begin_round(number_of(node), &self.bootstrap);
        self.members[node].repairing = Some(repairing);
        self.schedule_on(node, self.now + MILLISECOND, ProcessEvent::Repair);
    }

    /// Performs the next step of a repair: a request, or the decision after the last one.
    pub(crate) fn repair(&mut self, node: usize, incarnation: u64) {
        let member = &mut self.members[node];
        let Some(mut repairing) = member.repairing.take_if(|_| member.incarnations == incarnation) else { return };
        let mut pause = self.random.spread(REQUEST_TIME);
        let asked = if let Some(peer) = repairing.peers.front().copied() {
            self.ask(node, peer, &mut repairing)
        } else if repairing.members() != repairing.asked {
            repairing.begin_round(number_of(node), &self.bootstrap);
            Ok(())
        } else {
            let log = &repairing.corrupt;
            match repairing.inquiry.decide(log.last(), &repairing.wanted(), log.is_complete(), log.has_log()) {
                RepairDecision::Wait(_) => {
                    repairing.begin_round(number_of(node), &self.bootstrap);
                    pause = ROUND;
                    Ok(())
                }
                decision => return self.settle_repair(node, *repairing, decision),
            }
        };
        match asked {
            Ok(()) => {
                let is_removed = repairing.known_members.removal_of(number_of(node)).is_some();
                self.members[node].repairing = Some(repairing);
                if is_removed {
                    return self.leave(node);
                }
                self.schedule_on(node, self.now + pause, ProcessEvent::Repair);
            }
            Err(error) => {
                drop(repairing);
                self.not_started(node, &error);
            }
        }
    }

    fn settle_repair(&mut self, node: usize, repairing: Repairing, decision: RepairDecision) {
        let Repairing { seed, corrupt, watermarks, known_members, repairs, .. } = repairing;
        let repairs = repairs + u32::from(decision == RepairDecision::Repair);
        let attempt = match &decision {
            RepairDecision::Repair => corrupt.repair(),
            RepairDecision::Quarantine => corrupt.quarantine().map(|opened| OpenOutcome::Opened(Box::new(opened))),
            RepairDecision::OpenLog => corrupt.open_log(),
            RepairDecision::Refuse { index } => return self.give_up(node, *index, &corrupt),
            RepairDecision::Wait(text) => panic!("{node} has decided to wait for {text}"),
        };
        let opened = match attempt {
            Ok(OpenOutcome::Opened(opened)) => Ok(*opened),
            Ok(OpenOutcome::Damaged(more)) => {
                assert!(
                    repairs < REPAIRS_MAX,
                    "{node} has repaired its log {REPAIRS_MAX} times and finds {}",
                    more.cause()
                );
                let again = Repairing { repairs, ..Repairing::new(seed, more, watermarks, known_members) };
                return self.begin_repair(node, Box::new(again));
            }
            Err(error) => Err(error),
        };
        match (&decision, &opened) {
            (RepairDecision::Repair, Ok(_)) => {
                self.counts.repairs_done += 1;
                self.repaired(node);
            }
            (RepairDecision::OpenLog, Ok(opened)) => {
                self.counts.logs_opened += u64::from(!opened.has_state);
                self.counts.opened_corrupt += u64::from(opened.has_state);
            }
            _ => {}
        }
        match opened.and_then(|opened| assemble(self, node, seed, opened, watermarks)) {
            Ok((process, found)) => self.has_started(node, process, found),
            Err(error) => self.not_started(node, &error),
        }
    }

    /// Abandons a repair, and checks that really no node has the entry at `index` any more.
    fn give_up(&mut self, node: usize, index: u64, corrupt: &CorruptLog) {
        assert!(self.plan.corrupts_all, "{node} gives up for entry {index}, although a majority is intact");
        let wanted = corrupt.wanted().into_iter().find(|wanted| (wanted.first..=wanted.last).contains(&index));
        let wanted = wanted.unwrap_or_else(|| panic!("{node} gives up for entry {index}, which it does not want"));
        let wanted = EntryRequest { first: index, last: index, ..wanted };
        for peer in 0..self.members.len() {
            if peer == node || self.members[peer].corruption.stale {
                continue;
            }
            let has = match &self.members[peer].repairing {
                Some(other) => matches!(other.corrupt.look(&wanted), Ok(EntryResponse::Records(_))),
                None => {
                    let holding = self.query_raft_thread(peer, Some(wanted.clone())).and_then(|answer| answer.holding);
                    holding.is_some_and(|holding| matches!(read_entries(holding), Ok(EntryResponse::Records(_))))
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
        let admitted = !member.corruption.stale && member.rolled_back.is_none() && !member.wiped;
        peer != node
            && runs
            && admitted
            && member.paused_until <= self.now
            && self.blocked_until(node, peer) <= self.now
    }

    /// Collects the data status of all peers for a running node with corruption.
    pub(crate) fn ask_all(&mut self, node: usize) {
        let statuses = self.data_statuses(node);
        self.feed(node, Event::Standings(statuses));
        self.wake_soon(node);
    }

    pub(super) fn data_statuses(&mut self, node: usize) -> Vec<(NodeId, DataStatus)> {
        let mut statuses = Vec::new();
        let peers: BTreeSet<usize> = self.links_of(node).into_iter().map(|(peer, _)| peer).collect();
        for peer in peers {
            if self.answers(node, peer) {
                statuses.extend(self.data_status(peer).map(|status| (number_of(peer), status)));
            }
        }
        statuses
    }

    fn data_status(&mut self, peer: usize) -> Option<DataStatus> {
        match &self.members[peer].repairing {
            Some(other) => Some(DataStatus { last: other.corrupt.position(), ..DataStatus::default() }),
            None => self.query_raft_thread(peer, None).map(|answer| answer.standing),
        }
    }

    /// Performs one step of the exchange with one peer. Fails only on errors of this node's disk.
    fn ask(&mut self, node: usize, peer: usize, repairing: &mut Repairing) -> Result<()> {
        if !self.answers(node, peer) {
            repairing.next_peer();
            return Ok(());
        }
        if let Some(held) = repairing.held.take() {
            return self.read_held(node, peer, repairing, held);
        }
        let Some(requests) = &mut repairing.requests else {
            repairing.known_members.learn(match &self.members[peer].repairing {
                Some(other) => other.known_members.tell(&self.bootstrap).members,
                None => self.members[peer].running().replica().committed_membership().clone(),
            });
            match self.data_status(peer) {
                Some(status) => {
                    repairing.inquiry.stands(number_of(peer), status);
                    repairing.requests = Some(repairing.wanted().into());
                }
                None => repairing.next_peer(),
            }
            return Ok(());
        };
        let Some(request) = requests.pop_front() else {
            repairing.next_peer();
            return Ok(());
        };
        if let Some(other) = &self.members[peer].repairing {
            match other.corrupt.look(&request) {
                Ok(EntryResponse::Records(records)) => return self.take(node, peer, repairing, request, &records),
                Ok(EntryResponse::Missing { through, why }) => repairing.lacks(peer, request, through, why),
                Err(_) => repairing.next_peer(),
            }
            return Ok(());
        }
        let incarnation = self.members[peer].incarnations;
        match self.query_raft_thread(peer, Some(request.clone())).and_then(|answer| answer.holding) {
            Some(holding) => repairing.held = Some(LocatedEntries { request, holding, incarnation }),
            None => repairing.next_peer(),
        }
        Ok(())
    }

    /// Reads the entries that the peer's Raft thread has located, as its responding thread does.
    fn read_held(&mut self, node: usize, peer: usize, repairing: &mut Repairing, held: LocatedEntries) -> Result<()> {
        let LocatedEntries { request, holding, incarnation } = held;
        if !self.alive(peer, incarnation) {
            repairing.next_peer();
            return Ok(());
        }
        match read_entries(holding) {
            Ok(EntryResponse::Records(records)) => return self.take(node, peer, repairing, request, &records),
            Ok(EntryResponse::Missing { through, why }) => repairing.lacks(peer, request, through, why),
            Err(Error::Corrupt { .. }) if request.first == request.last => {
                let first = request.first;
                repairing.lacks(peer, request, first, MissingReason::Damaged);
            }
            Err(error @ Error::Corrupt { .. }) => {
                self.report_corruption(peer, &error);
                // Continue entry by entry, in order to get the readable ones.
                repairing.ask_again(EntryRequest { first: request.first + 1, ..request.clone() });
                repairing.ask_again(EntryRequest { last: request.first, ..request });
            }
            // The disk cannot be read right now.
            Err(_) => repairing.next_peer(),
        }
        Ok(())
    }

    /// Sends a repair request to the Raft thread of a running node.
    fn query_raft_thread(&mut self, peer: usize, wanted: Option<EntryRequest>) -> Option<RepairReply> {
        let (sender, answers) = bounded(1);
        self.feed(peer, Event::Repair(RepairQuery { wanted, answer: sender }));
        self.wake_soon(peer);
        answers.try_recv().ok()
    }

    fn take(
        &mut self,
        node: usize,
        peer: usize,
        repairing: &mut Repairing,
        request: EntryRequest,
        records: &[u8],
    ) -> Result<()> {
        match repairing.corrupt.take(&request, records) {
            Ok(next) => {
                assert!(next > request.first, "{node} takes nothing of what {peer} gives for {request:?}");
                self.counts.entries_fetched += next - request.first;
                repairing.ask_again(EntryRequest { first: next, ..request });
                Ok(())
            }
            Err(Error::Protocol(reason)) => panic!("{node} cannot use what {peer} gives for {request:?}: {reason}"),
            Err(error) => Err(error),
        }
    }
}

fn read_entries(holding: RepairEntries) -> Result<EntryResponse> {
    let slices = match holding {
        RepairEntries::Missing { through, why } => return Ok(EntryResponse::Missing { through, why }),
        RepairEntries::Pieces(slices) => slices,
    };
    let mut records = Vec::new();
    slices.iter().try_for_each(|slice| slice.write_to(&mut records))?;
    Ok(EntryResponse::Records(records))
}
