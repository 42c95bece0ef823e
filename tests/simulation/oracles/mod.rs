//! The invariants that are checked after every step.
//!
//! The oracle observes all nodes from outside, and compares their behaviour with a model that applies the committed
//! commands one by one.
//!
//! | module | contents |
//! |---|---|
//! | `ghost` | what the oracle has observed of each node |
//! | `model` | the state that the committed commands produce |
//! | `replies` | replies to clients must follow from the committed commands |
//! | `time` | expiry and staleness |
//! | `level` | the feature level |
//! | `read_leases` | no read lease outlasts the election of another leader |
//! | `read_only` | only expiry changes a read-only cluster |
//! | `watches`, `leases`, `sessions`, `queues`, `listings`, `pipelines` | the guarantees of each |
//! | `forks` | what still holds after all disks have returned to old images |
//! | `history` | the clients' history, for the linearizability checker |

pub(crate) mod forks;
pub(crate) mod ghost;
pub(crate) mod history;
pub(crate) mod leases;
mod level;
pub(crate) mod listings;
pub(crate) mod model;
pub(crate) mod pipelines;
pub(crate) mod queues;
mod read_leases;
mod read_only;
mod replies;
pub(crate) mod sessions;
pub(crate) mod time;
mod watches;

use std::collections::BTreeMap;

use apexkv::raft::{EntryId, Envelope, HardState, Message, Node, NodeId, quorum};
use apexkv::storage::files::record::{self, Kind};
use apexkv::storage::files::reserved::DATABASES;
use apexkv::storage::files::state_hash::StateHash;
use apexkv::storage::index::store::Store;

use crate::simulation::oracles::ghost::{Ghost, common_prefix};
use crate::simulation::oracles::leases::LeaseClaims;
use crate::simulation::oracles::level::Levels;
use crate::simulation::oracles::model::Model;
use crate::simulation::oracles::pipelines::NumberedRequests;
use crate::simulation::oracles::queues::Queues;
use crate::simulation::oracles::sessions::SessionOperation;
use crate::simulation::oracles::time::Expiries;
use crate::simulation::plan::Time;
use crate::simulation::world::node::{RecoveredState, number_of, position_of};
use crate::simulation::world::operations::{ClientOperation, writer_of};

/// The number of observations between two checks of a node's whole log and state. In between, only the changes are
/// checked.
const FULL_CHECK_EVERY: u64 = 64;

fn has_operations(record: &[u8]) -> bool {
    record::view(record).0.kind == Kind::Command
}

/// The origin of an entry.
#[derive(Clone, Debug)]
struct EntryOrigin {
    operation: Option<usize>,
    /// Whether it is from a scheduler, whose deletions look like expiry.
    is_scheduled: bool,
    /// Its record, known from the end of the round in which a leader wrote it.
    record: Option<Vec<u8>>,
    /// The term of the entry before it, once known.
    previous: Option<u64>,
}

/// Checks the safety invariants against a global view of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    /// See [`FULL_CHECK_EVERY`]. Runs that idle for hours raise it for the state.
    pub(crate) state_check_every: u64,
    nodes: Vec<Ghost>,
    /// By index, starting at 1: the terms and origins of all entries that leaders wrote there.
    entries: Vec<Vec<(u64, EntryOrigin)>>,
    pub(crate) leaders: BTreeMap<u64, usize>,
    votes: BTreeMap<(usize, u64), NodeId>,
    /// The terms of the committed entries.
    committed: Vec<u64>,
    /// The term in which each entry was first seen committed. Every leader of a later term must hold it.
    pub(crate) committed_in: Vec<u64>,
    /// The time at which each entry was first seen committed.
    pub(crate) committed_at: Vec<Time>,
    /// The state hash after each committed entry at which a node was observed.
    hashes: BTreeMap<u64, StateHash>,
    /// Set once all disks have returned to old images.
    pub(crate) branches: Option<forks::Branches>,
    pub(crate) model: Model,
    pub(crate) operations: Vec<ClientOperation>,
    pub(crate) levels: Levels,
    pub(crate) leases: LeaseClaims,
    session_writes: Vec<SessionOperation>,
    pub(crate) queues: Queues,
    pub(crate) numbered: NumberedRequests,
    /// The highest log index that any reply relied on, or that any watch could have reported.
    pub(crate) high_water: u64,
    /// The index of the last acknowledged write.
    pub(crate) acknowledged: u64,
    pub(crate) expiries: Expiries,
    /// The keys whose values have expired, with the operations that wrote them.
    pub(crate) expired: Vec<(Vec<u8>, usize)>,
    pub(crate) now: Time,
    /// A logical clock that advances with every call and every reply.
    clock: u64,
}

impl Oracle {
    pub(crate) fn new(nodes: usize, expiries: Expiries) -> Oracle {
        Oracle {
            nodes: vec![Ghost::default(); nodes],
            expiries,
            state_check_every: FULL_CHECK_EVERY,
            ..Oracle::default()
        }
    }

    /// Grows the cluster to `nodes` nodes.
    pub(crate) fn grow(&mut self, nodes: usize) {
        self.nodes.resize(nodes.max(self.nodes.len()), Ghost::default());
    }

    /// Returns the number of committed entries.
    pub(crate) fn commit(&self) -> u64 {
        self.committed.len() as u64
    }

    /// Returns the term of a committed entry.
    pub(crate) fn term_of(&self, index: u64) -> u64 {
        self.committed[index as usize - 1]
    }

    // ---- terms and votes ----

    /// Checks a hard state that a job has made durable.
    pub(crate) fn stored(&mut self, node: usize, state: HardState) {
        let before = self.nodes[node].hard_state;
        let keeps = state.term > before.term
            || state.term == before.term && (before.vote.is_none() || state.vote == before.vote);
        assert!(keeps, "{node} replaces {before:?} on its disk by {state:?}");
        self.nodes[node].hard_state = state;
    }

    /// Records that a job has written and synced these entries.
    pub(crate) fn written(&mut self, node: usize, entries: &[EntryId]) {
        let Some(first) = entries.first() else { return };
        let on_disk = &mut self.nodes[node].on_disk;
        assert!(on_disk.len() as u64 + 1 >= first.index, "{node} writes {first} after {} entries", on_disk.len());
        on_disk.truncate(first.index as usize - 1);
        on_disk.extend(entries.iter().map(|entry| entry.term));
    }

    /// Checks a message before it is sent.
    pub(crate) fn sent(&mut self, node: usize, envelope: &Envelope) {
        let Envelope { to, term, message, .. } = envelope;
        let stored = self.nodes[node].hard_state;
        assert!(stored.term >= *term, "{message:?} of term {term} leaves {node} whose disk holds {stored:?}");
        self.nodes[node].sent_term = self.nodes[node].sent_term.max(*term);
        if let Message::Appended { matched, .. } | Message::SnapshotReply { matched } = message {
            let ghost = &mut self.nodes[node];
            ghost.acknowledged = ghost.acknowledged.max((*term, *matched));
            let held = ghost.on_disk.get(..*matched as usize);
            // In the round in which a newer leader took over, the disk may still hold the entries that were
            // acknowledged to the older one.
            let same =
                held.is_some_and(|held| ghost.term > *term || held.last() == ghost.terms[..*matched as usize].last());
            assert!(
                same,
                "{message:?} of term {term} leaves {node} for {to}, whose disk holds {} entries",
                ghost.on_disk.len()
            );
        }
        let vote = match message {
            Message::VoteReply { granted: true } => *to,
            Message::Vote { .. } => number_of(node),
            _ => return,
        };
        assert!(
            stored.term > *term || stored.vote == Some(vote),
            "{message:?} to {to} leaves {node} whose disk holds {stored:?}"
        );
        let before = *self.votes.entry((node, *term)).or_insert(vote);
        assert!(before == vote, "{node} votes for {before} and for {vote} in term {term}");
    }

    /// Compares what a restarted process recovered with its earlier behaviour. Returns whether its log was quarantined.
    pub(crate) fn started(&mut self, node: usize, found: &RecoveredState) -> bool {
        let ghost = &self.nodes[node];
        let term = found.hard_state.term;
        assert!(
            term >= ghost.sent_term,
            "{node} comes back in term {term} but has sent a message in {}",
            ghost.sent_term
        );
        let terms = self.full_log(node, found.base, &found.terms);
        let (kept, last) = (common_prefix(&terms, &ghost.terms), terms.len());
        let durable = self.promised(node);
        let covered = found.floor >= self.position(node, durable);
        assert!(
            kept >= durable || covered,
            "{node} comes back with {last} entries of which {kept} are as before; {durable} were durable"
        );
        let lost = self.uncovered_entry(node, found.floor, &terms);
        assert!(
            lost.is_none(),
            "{node} was quarantined up to {} and comes back with {}, and without {lost:?}",
            ghost.floor,
            found.floor
        );
        if let Some(vote) = self.votes.get(&(node, term)) {
            assert!(
                found.hard_state.vote == Some(*vote),
                "{node} comes back with {:?} and has voted for {vote}",
                found.hard_state
            );
        }
        let was_quarantined = kept < durable;
        let mut before = std::mem::take(&mut self.nodes[node]);
        if was_quarantined {
            before.quarantined.push(before.terms[..durable as usize].to_vec());
        }
        self.nodes[node] = Ghost {
            durable: last as u64,
            on_disk: terms.clone(),
            base: found.base.index,
            hard_state: found.hard_state,
            sent_term: before.sent_term,
            acknowledged: before.acknowledged,
            floor: found.floor,
            quarantined: if found.floor.term == 0 { Vec::new() } else { before.quarantined },
            ..Ghost::default()
        };
        for (position, entry) in terms.iter().enumerate() {
            self.append(node, position as u64 + 1, *entry);
        }
        self.check_acknowledged(node, term);
        was_quarantined
    }

    /// Whether a vote floor is beyond all entries that the log ever had.
    pub(crate) fn never_reached(&self, node: usize, floor: EntryId) -> bool {
        floor.index > self.nodes[node].terms.len() as u64
    }

    /// Returns the entry that a node had at an index, or zero for index 0.
    fn position(&self, node: usize, index: u64) -> EntryId {
        let term = index.checked_sub(1).map_or(0, |position| self.nodes[node].terms[position as usize]);
        EntryId { term, index }
    }

    /// Returns an entry that a node's vote floor covered and no longer covers, if any.
    ///
    /// That happens if the floor was lowered, or if it was cleared while the log (whose durable entries have these
    /// `terms`) still lacks a committed entry of a quarantined log.
    fn uncovered_entry(&self, node: usize, floor: EntryId, terms: &[u64]) -> Option<EntryId> {
        let ghost = &self.nodes[node];
        if floor.term > 0 {
            return (floor < ghost.floor).then_some(ghost.floor);
        }
        let holds = |log: &[u64], id: &EntryId| log.get(id.index as usize - 1) == Some(&id.term);
        let committed = || (1..).zip(&self.committed).map(|(index, &term)| EntryId { term, index });
        ghost.quarantined.iter().find_map(|log| committed().find(|id| holds(log, id) && !holds(terms, id)))
    }

    /// Returns the terms of all entries of a log that starts after `base`, including the compacted ones, which are
    /// committed.
    fn full_log(&self, node: usize, base: EntryId, terms: &[u64]) -> Vec<u64> {
        let compacted = self.compacted(node, base);
        compacted.iter().chain(terms).copied().collect()
    }

    /// Returns the terms of the compacted entries up to `base`, and checks that they are committed.
    fn compacted(&self, node: usize, base: EntryId) -> &[u64] {
        let compacted = self.committed.get(..base.index as usize);
        let known = compacted.is_some_and(|gone| gone.last().copied().unwrap_or(0) == base.term);
        assert!(known, "the log of {node} begins after {base}, which was never committed");
        compacted.unwrap_or(&[])
    }

    /// Returns the last index that a node must still have after a restart. An entry that a snapshot replaces was never
    /// committed.
    fn promised(&self, node: usize) -> u64 {
        let ghost = &self.nodes[node];
        let installing = ghost.installing.map(|last| common_prefix(&self.committed[..last as usize], &ghost.terms));
        installing.map_or(ghost.durable, |common| common.min(ghost.durable))
    }

    /// Checks that a node still has the entries that it acknowledged in its current term.
    fn check_acknowledged(&self, node: usize, term: u64) {
        let ghost = &self.nodes[node];
        if ghost.floor.term > 0 {
            return;
        }
        let (said, matched) = ghost.acknowledged;
        let last = ghost.terms.len() as u64;
        assert!(
            said != term || last >= matched,
            "{node} ends with entry {last} in term {term}, in which it acknowledged {matched}"
        );
    }

    /// Records that a snapshot up to `last` is about to replace a node's log.
    pub(crate) fn installs(&mut self, node: usize, last: EntryId) {
        if self.branches.is_some() {
            return;
        }
        self.compacted(node, last);
        self.nodes[node].installing = Some(last.index);
    }

    /// Checks that a node's files are obsolete: the entry `last` is committed, and its log lacks that entry.
    pub(crate) fn drops_files(&self, node: usize, last: EntryId) {
        let shared = common_prefix(self.compacted(node, last), &self.nodes[node].terms);
        assert!(shared < last.index, "{node} drops its files for a snapshot up to {last}, which its log holds");
    }

    /// Records that a job has replaced a node's log by a snapshot up to `last`.
    pub(crate) fn replaced(&mut self, node: usize, last: EntryId) {
        self.nodes[node].on_disk = self.committed[..last.index as usize].to_vec();
    }

    /// Records that a process has exited and lost its volatile state.
    pub(crate) fn exited(&mut self, node: usize) {
        self.nodes[node].commit = 0;
        self.nodes[node].applied = 0;
        self.nodes[node].leads = None;
    }

    /// Whether a restarted node still has everything that it promised.
    pub(crate) fn is_intact(&self, node: usize, found: &RecoveredState) -> bool {
        let ghost = &self.nodes[node];
        let term = found.hard_state.term;
        let terms = self.full_log(node, found.base, &found.terms);
        let (kept, promised) = (common_prefix(&terms, &ghost.terms), self.promised(node));
        let covered = kept >= promised || found.floor >= self.position(node, promised);
        let covered = covered && self.uncovered_entry(node, found.floor, &terms).is_none();
        // A newer leader may have replaced entries in memory that the disk still held.
        let (said, matched) = ghost.acknowledged;
        let covered = covered && (said != term || terms.len() as u64 >= matched || found.floor.term > 0);
        let vote = self.votes.get(&(node, term));
        term >= ghost.sent_term && covered && vote.is_none_or(|vote| found.hard_state.vote == Some(*vote))
    }

    /// Records that a node has lost leadership.
    pub(crate) fn follows(&mut self, node: usize) {
        self.nodes[node].leads = None;
    }

    /// Checks election safety and leader completeness for a new leader. Called once for each node and term.
    pub(crate) fn leads(&mut self, node: usize, core: &Node) {
        if let Some(branches) = &mut self.branches {
            return branches.begin_term(core);
        }
        let term = core.term();
        self.nodes[node].leads = Some(term);
        let other = *self.leaders.entry(term).or_insert(node);
        assert!(other == node, "{other} and {node} both lead term {term}");
        let base = core.outline().base();
        let in_log = self.committed.iter().enumerate().skip(self.compacted(node, base).len());
        for (position, committed) in in_log.filter(|(position, _)| self.committed_in[*position] < term) {
            let index = position as u64 + 1;
            let held = core.outline().term_of(index);
            assert!(
                held == Some(*committed),
                "{node} leads term {term} with {held:?} at {index}, where {committed} is committed"
            );
        }
        let noop = core.last();
        assert!(self.create(noop, None), "{node} begins term {term} with an entry {noop} that exists already");
    }

    fn origin(&mut self, id: EntryId) -> Option<&mut EntryOrigin> {
        let entries = self.entries.get_mut(id.index as usize)?;
        entries.iter_mut().find(|(term, _)| *term == id.term).map(|(_, origin)| origin)
    }

    /// Records a new entry. Returns false if that term and index already exist.
    fn create(&mut self, id: EntryId, operation: Option<usize>) -> bool {
        let new = self.origin(id).is_none();
        if self.entries.len() <= id.index as usize {
            self.entries.resize(id.index as usize + 1, Vec::new());
        }
        self.entries[id.index as usize]
            .push((id.term, EntryOrigin { operation, is_scheduled: false, record: None, previous: None }));
        new
    }

    /// Records that a leader has appended an operation to its log.
    pub(crate) fn proposed(&mut self, id: EntryId, operation: usize) {
        assert!(self.create(id, Some(operation)), "the entry {id} is proposed twice");
        let before = self.operations[operation].entry.replace(id);
        assert!(before.is_none(), "{:?} is proposed a second time, as {id}", self.operations[operation]);
    }

    /// Records that a leader has appended an entry of its scheduler to its log.
    pub(crate) fn scheduled(&mut self, id: EntryId) {
        assert!(self.create(id, None), "the entry {id} is proposed twice");
        self.origin(id).into_iter().for_each(|origin| origin.is_scheduled = true);
    }

    /// Whether the content of an entry is not known yet.
    pub(crate) fn lacks_record(&mut self, id: EntryId) -> bool {
        self.origin(id).is_none_or(|origin| origin.record.is_none())
    }

    /// Records the content of new entries, including those that the leader created itself.
    pub(crate) fn recorded(&mut self, records: &[u8]) {
        for bytes in record::split(records) {
            let (record, _) = record::view(bytes);
            if self.origin(record.id).is_none() {
                self.create(record.id, None);
            }
            self.origin(record.id).expect("the entry exists").record = Some(bytes.to_vec());
        }
    }

    // ---- logs ----

    fn append(&mut self, node: usize, index: u64, term: u64) {
        let ghost = &mut self.nodes[node];
        assert!(ghost.terms.len() as u64 + 1 == index, "{node} appends {index} after {}", ghost.terms.len());
        let previous = ghost.terms.last().copied().unwrap_or(0);
        let origin = self.origin(EntryId { term, index });
        let origin =
            origin.unwrap_or_else(|| panic!("{node} holds the entry {term}:{index}, which no leader has written"));
        let expected = *origin.previous.get_or_insert(previous);
        assert!(expected == previous, "{node} holds {term}:{index} after term {previous}, others after {expected}");
        self.nodes[node].terms.push(term);
    }

    /// Checks a node after each of its steps. A corrupt node may have unreadable values, or no state at all.
    pub(crate) fn observe(&mut self, node: usize, core: &Node, store: Option<&Store>, corrupt: bool) {
        let log_terms = core.outline();
        let last = core.last().index;
        self.nodes[node].observations += 1;
        let replaced = self.observe_base(node, log_terms.base());
        let ghost = &mut self.nodes[node];
        let mut kept = replaced.unwrap_or(u64::MAX).min(last).min(ghost.terms.len() as u64);
        let same = |index: u64, terms: &[u64]| log_terms.term_of(index) == Some(terms[index as usize - 1]);
        while kept > ghost.base && !same(kept, &ghost.terms) {
            kept -= 1;
        }
        assert!(core.term() >= ghost.term, "{node} was in term {} and is in {}", ghost.term, core.term());
        let before = std::mem::replace(&mut ghost.term, core.term()).max(ghost.hard_state.term);
        if ghost.observations.is_multiple_of(FULL_CHECK_EVERY) {
            let wrong = (ghost.base + 1..=kept).find(|index| !same(*index, &ghost.terms));
            assert!(wrong.is_none(), "{node} has changed its entry at {wrong:?}, before an unchanged one");
        }
        let (lost, committed) = (ghost.terms.get(kept as usize), self.committed.get(kept as usize));
        // Only a node in the term of the commit, or a later one, can have been counted for it. On any other node, a
        // late append of a deposed leader may replace the entry, even if the node reaches that term in the same step.
        let may_count = self.committed_in.get(kept as usize).is_some_and(|term| before >= *term);
        let broken = may_count && lost.is_some() && lost == committed;
        assert!(!broken, "{node} no longer holds {}, which is committed in term {lost:?}", kept + 1);
        ghost.terms.truncate(kept as usize);
        for index in kept + 1..=last {
            let compacted = self.committed.get(index as usize - 1).filter(|_| index < log_terms.base().index);
            self.append(node, index, compacted.copied().or(log_terms.term_of(index)).unwrap_or(0));
        }
        self.observe_durable(node, kept, core.durable());
        self.observe_floor(node, core.floor());
        self.check_acknowledged(node, core.term());
        self.observe_commit(node, core);
        self.nodes[node].voters.clone_from(&core.config().voters);
        let Some(store) = store else { return };
        let applied = store.applied();
        assert!(applied <= core.commit(), "{node} has applied {applied} with commit {}", core.commit());
        let before = std::mem::replace(&mut self.nodes[node].applied, applied);
        if applied != before {
            assert!(applied > before, "{node} has applied {before} and then {applied}");
            self.model.compare_changes(node, before, applied, store);
            // A watch at this node may report these entries at once.
            self.high_water = self.high_water.max(applied);
        }
        let fresh = applied != before && (before == 0 || replaced.is_some());
        if fresh || self.nodes[node].observations.is_multiple_of(self.state_check_every) {
            self.model.compare(node, applied, store, corrupt);
        }
    }

    /// Compares a node's state hash with that of all nodes seen at the same entry.
    pub(crate) fn observe_hash(&mut self, node: usize, applied: u64, hash: StateHash) {
        let known = *self.hashes.entry(applied).or_insert(hash);
        assert!(hash.is_known() && known == hash, "{node} has the state hash {hash} after {applied}, others {known}");
    }

    /// Checks where a node's log starts. After a snapshot installation, returns the last index that is unchanged.
    fn observe_base(&mut self, node: usize, base: EntryId) -> Option<u64> {
        let before = self.nodes[node].base;
        assert!(before <= base.index, "the log of {node} began after {before} and begins after {base}");
        if before == base.index {
            return None;
        }
        let kept = common_prefix(self.compacted(node, base), &self.nodes[node].terms);
        let ghost = &mut self.nodes[node];
        let installed = ghost.installing.take_if(|last| *last <= base.index).is_some();
        assert!(
            kept == base.index || installed,
            "the log of {node} begins after {base}, but matched the committed log only up to {kept}"
        );
        ghost.base = base.index;
        installed.then_some(kept)
    }

    /// Checks that the entries that a node considers durable are on its disk. Skips those up to `kept` that were
    /// already checked.
    fn observe_durable(&mut self, node: usize, kept: u64, durable: u64) {
        let ghost = &mut self.nodes[node];
        for index in ghost.durable.min(kept) as usize..durable as usize {
            let (said, held) = (ghost.terms[index], ghost.on_disk.get(index));
            assert!(
                held == Some(&said),
                "{node} considers {said}:{} durable, but its disk holds {held:?} there",
                index + 1
            );
        }
        ghost.durable = durable;
    }

    /// Checks that a node clears its vote floor only once its log holds all committed entries of the quarantined logs.
    fn observe_floor(&mut self, node: usize, floor: EntryId) {
        let ghost = &self.nodes[node];
        if floor == ghost.floor {
            return;
        }
        if floor.term > 0 {
            let quarantined = self.last_quarantined(node);
            assert!(
                floor < ghost.floor && floor >= quarantined,
                "{node} quarantined {quarantined}, its floor was {} and is {floor}",
                ghost.floor
            );
            self.nodes[node].floor = floor;
            return;
        }
        let lost = self.uncovered_entry(node, floor, &ghost.terms[..ghost.durable as usize]);
        assert!(lost.is_none(), "{node} clears its vote floor, but lacks {lost:?} of its quarantined log");
        let ghost = &mut self.nodes[node];
        ghost.floor = floor;
        ghost.quarantined.clear();
    }

    /// Returns the newest entry of all logs that a node has quarantined.
    fn last_quarantined(&self, node: usize) -> EntryId {
        let last = |log: &Vec<u64>| EntryId { term: log.last().copied().unwrap_or(0), index: log.len() as u64 };
        self.nodes[node].quarantined.iter().map(last).max().unwrap_or_default()
    }

    /// Whether the disk of one of these nodes lacks operations that the newest of their logs holds. This includes the
    /// leader's clock records and expiries, but not no-ops.
    pub(crate) fn lack_operations(&self, nodes: &[usize]) -> bool {
        let logs = nodes.iter().map(|node| &self.nodes[*node].on_disk);
        let Some(newest) = logs.clone().max_by_key(|terms| (terms.last(), terms.len())) else { return false };
        let kept = logs.map(|terms| common_prefix(newest, terms)).min().unwrap_or(0) as usize;
        newest.iter().zip(self.entries.iter().skip(1)).skip(kept).any(|(term, entries)| {
            let entry = entries.iter().find(|(other, _)| other == term);
            entry.is_some_and(|(_, origin)| {
                origin.operation.is_some() || origin.record.as_ref().is_some_and(|record| has_operations(record))
            })
        })
    }

    /// Whether a node's log holds all committed entries, and is at least as up to date as every log, quarantined or
    /// not, of the nodes in `among`.
    pub(crate) fn could_lead(&self, node: usize, among: &[usize]) -> bool {
        let end = |terms: &[u64]| EntryId { term: terms.last().copied().unwrap_or(0), index: terms.len() as u64 };
        let own = &self.nodes[node].terms;
        let complete = common_prefix(&self.committed, own) == self.commit();
        complete
            && among.iter().all(|other| end(own) >= end(&self.nodes[*other].terms).max(self.last_quarantined(*other)))
    }

    fn observe_commit(&mut self, node: usize, core: &Node) {
        let before = self.nodes[node].commit;
        let commit = core.commit();
        assert!(commit >= before, "the commit index of {node} fell from {before} to {commit}");
        self.nodes[node].commit = commit;
        for index in before + 1..=commit {
            let term = self.nodes[node].terms[index as usize - 1];
            match self.committed.get(index as usize - 1) {
                Some(known) => assert!(*known == term, "{node} commits {term}:{index}, others {known}:{index}"),
                None => self.commit_next(node, EntryId { term, index }, core),
            }
        }
    }

    /// Checks an entry that the leader commits for the first time, and applies it to the model.
    fn commit_next(&mut self, node: usize, id: EntryId, core: &Node) {
        // The membership may have changed since the commit, in the same round.
        let (term, voters, before) = (core.term(), &core.config().voters, &self.nodes[node].voters);
        let keeps = |voter: NodeId| self.nodes[position_of(voter)].keeps(id);
        let held = quorum::reached(voters, keeps) || quorum::reached(before, keeps);
        assert!(held, "{node} commits {id}, which no majority of {voters:?} or {before:?} holds durably");
        for (other, ghost) in
            self.nodes.iter().enumerate().filter(|(_, ghost)| ghost.leads.is_some_and(|leads| leads > term))
        {
            let held = ghost.terms.get(id.index as usize - 1);
            assert!(
                held == Some(&id.term),
                "{node} commits {id} in term {term}; {other} leads {:?} with {held:?} there",
                ghost.leads
            );
        }
        self.committed.push(id.term);
        self.committed_in.push(term);
        self.committed_at.push(self.now);
        let Some(EntryOrigin { operation, is_scheduled, record: Some(record), .. }) = self.origin(id).cloned() else {
            panic!("{node} commits {id}, and no leader has shown its record");
        };
        if let Some(operation) = operation.map(|number| &mut self.operations[number]) {
            operation.committed = true;
            assert!(!operation.refused, "{id} commits {operation:?}, which was refused");
        }
        self.check_level(id.index, &record);
        let mut expired = self.model.apply(record);
        self.check_leases(id.index, &expired, is_scheduled);
        self.check_read_only(id.index, &expired);
        self.check_origins(id.index);
        self.check_sessions(id.index);
        self.check_queues(id.index);
        self.check_listings(id.index);
        expired.retain(|(key, _)| !self.ends_without_deadline(key) && !key.starts_with(DATABASES));
        for (key, version) in expired {
            let (value, expires_at) = self.model.value(&key, version);
            assert!(
                self.expiries.may_have_expired(expires_at, self.now) || self.may_evict(&key, expires_at, id.index),
                "{id} expires version {version} of {} too early",
                key.escape_ascii()
            );
            let writer = writer_of(value) as usize;
            self.expired.extend(key.starts_with(b"k").then_some((key, writer)));
        }
    }
}
