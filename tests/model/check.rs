//! The invariants of every state (Raft paper, figure 3, plus the durability rules), and the history that they need. The
//! history is part of the state, so the search treats two states that differ only in their history as distinct.

use apexkv::raft::{Envelope, HardState, Message, NodeId, ReadTicket, quorum};

use super::host::Host;
use std::sync::Arc;

/// A read that was admitted and not confirmed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PendingRead {
    at: NodeId,
    term: u64,
    ticket: ReadTicket,
    /// The number of entries that were committed when it was admitted.
    committed: u64,
}

/// The history variables that the invariants need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct InvariantHistory {
    /// The leader of each term, at index term - 1.
    leaders: Vec<Option<NodeId>>,
    /// The votes that were sent, as (term, voter, candidate), sorted.
    votes: Vec<(u64, NodeId, NodeId)>,
    /// Terms of the committed entries, each with the term in which it was first known to be committed.
    committed: Vec<(u64, u64)>,
    /// The voters of the newest committed membership.
    voters: Vec<NodeId>,
    reads: Vec<PendingRead>,
}

type Result = std::result::Result<(), String>;

fn ensure(holds: bool, broken: impl FnOnce() -> String) -> Result {
    if holds { Ok(()) } else { Err(broken()) }
}

impl InvariantHistory {
    /// Creates the history of a cluster with these initial voters.
    pub(crate) fn new(voters: Vec<NodeId>) -> InvariantHistory {
        InvariantHistory { voters, ..InvariantHistory::default() }
    }

    /// Checks that whatever an outgoing message claims is durable at its sender.
    pub(crate) fn check_outgoing(&mut self, host: &Host, envelope: &Envelope) -> Result {
        let (id, term, stored) = (envelope.from, envelope.term, host.stored);
        ensure(term <= stored.term, || format!("{id} sends term {term}, its disk has {stored:?}"))?;
        match &envelope.message {
            Message::Vote { .. } => self.note_vote(id, term, id, stored),
            Message::VoteReply { granted: true } => self.note_vote(id, term, envelope.to, stored),
            Message::Appended { matched, .. } => {
                let durable = host.log.last().index;
                ensure(*matched <= durable, || format!("{id} acknowledges {matched}, its disk has {durable} entries"))
            }
            _ => Ok(()),
        }
    }

    fn note_vote(&mut self, id: NodeId, term: u64, vote: NodeId, stored: HardState) -> Result {
        ensure(stored == HardState { term, vote: Some(vote) }, || {
            format!("{id} sends its vote for {vote} in {term}, its disk has {stored:?}")
        })?;
        let sent = (term, id, vote);
        if let Some((_, _, first)) = self.votes.iter().find(|(at, voter, _)| (*at, *voter) == (term, id)) {
            return ensure(*first == vote, || format!("{id} voted for {first} and for {vote} in term {term}"));
        }
        self.votes.push(sent);
        self.votes.sort_unstable();
        Ok(())
    }

    pub(crate) fn committed(&self) -> u64 {
        self.committed.len() as u64
    }

    pub(crate) fn read_admitted(&mut self, host: &Host, ticket: ReadTicket) {
        let committed = self.committed();
        self.reads.push(PendingRead { at: host.node.id(), term: host.node.term(), ticket, committed });
    }

    /// Checks the reads that the ReadIndex round `confirmed` covers, and forgets the reads of a member that is no
    /// longer the leader.
    pub(crate) fn check_reads(&mut self, host: &Host, confirmed: u64) -> Result {
        let leads = host.node.is_leader().then(|| host.node.term());
        let mut broken = None;
        self.reads.retain(|read| {
            if read.at != host.node.id() {
                return true;
            }
            let done = leads == Some(read.term) && read.ticket.round <= confirmed;
            if done && read.ticket.index < read.committed {
                broken = Some(*read);
            }
            leads == Some(read.term) && !done
        });
        ensure(broken.is_none(), || format!("a stale read is confirmed: {broken:?}"))
    }

    /// Checks all invariants after a move that affected member `changed`.
    pub(crate) fn check(&mut self, hosts: &[Arc<Host>], changed: usize) -> Result {
        let host = &hosts[changed];
        self.check_commit(hosts, host)?;
        if host.node.is_leader() {
            self.check_leader(host)?;
        }
        check_durable(host)?;
        for other in hosts.iter().filter(|other| other.node.id() != host.node.id()) {
            check_logs_match(host, other)?;
            check_newer_log_gets_vote(host, other)?;
            check_newer_log_gets_vote(other, host)?;
        }
        self.check_quorums(hosts)
    }

    /// Checks state machine safety.
    fn check_commit(&mut self, hosts: &[Arc<Host>], host: &Host) -> Result {
        let id = host.node.id();
        for index in 1..=host.node.commit() {
            let term = host.term_at(index).unwrap_or(0);
            match self.committed.get(index as usize - 1) {
                Some((known, _)) => {
                    ensure(*known == term, || format!("{id} commits {term}:{index}, elsewhere {known}:{index} was"))?
                }
                None => {
                    let voters = &host.node.config().voters;
                    let holds = |voter| hosts[position_of(voter)].log.term_of(index) == Some(term);
                    ensure(quorum::reached(voters, holds), || {
                        format!("{id} commits {term}:{index}, which no majority of {voters:?} has")
                    })?;
                    self.committed.push((term, host.node.term()));
                    for (_, config) in host.node.outline().entries(index, 1).configs {
                        self.voters = config.voters;
                    }
                }
            }
        }
        let newest = hosts.iter().map(|host| host.node.commit()).max().unwrap_or(0);
        ensure(newest <= self.committed.len() as u64, || {
            format!("{newest} entries are committed, {:?} known", self.committed)
        })
    }

    /// Checks that no majority of the voters' disks ever lacks a committed entry.
    fn check_quorums(&self, hosts: &[Arc<Host>]) -> Result {
        for (index, (term, _)) in (1..).zip(&self.committed) {
            let lacks = |voter| hosts[position_of(voter)].log.term_of(index) != Some(*term);
            let lost = quorum::reached(&self.voters, lacks);
            ensure(!lost, || {
                format!("entry {term}:{index} is committed, and a majority of {:?} lacks it", self.voters)
            })?;
        }
        Ok(())
    }

    /// Checks election safety and leader completeness.
    fn check_leader(&mut self, host: &Host) -> Result {
        let (id, term) = (host.node.id(), host.node.term());
        if self.leaders.len() < term as usize {
            self.leaders.resize(term as usize, None);
        }
        let known = &mut self.leaders[term as usize - 1];
        ensure(known.is_none_or(|known| known == id), || format!("{known:?} and {id} lead term {term}"))?;
        if known.is_some() {
            return Ok(());
        }
        *known = Some(id);
        let own = host.stored == HardState { term, vote: Some(id) };
        let elected = quorum::reached(&host.node.config().voters, |voter| {
            voter == id && own || self.votes.contains(&(term, voter, id))
        });
        ensure(elected, || format!("{id} leads term {term} with these votes: {:?}", self.votes))?;
        for (index, (entry, committed_in)) in (1..).zip(&self.committed) {
            let held = *committed_in >= term || host.term_at(index) == Some(*entry);
            ensure(held, || {
                format!("{id} leads term {term} without {entry}:{index}, committed in term {committed_in}")
            })?;
        }
        Ok(())
    }
}

/// Returns a member's index among the hosts.
fn position_of(member: NodeId) -> usize {
    member.0 as usize - 1
}

/// Checks that every entry that the core considers durable is on the disk.
fn check_durable(host: &Host) -> Result {
    for index in 1..=host.node.durable() {
        let (memory, disk) = (host.term_at(index), host.log.term_of(index));
        ensure(memory == disk, || {
            format!("{} considers {index} durable: {memory:?}, its disk has {disk:?}", host.node.id())
        })?;
    }
    Ok(())
}

/// Checks log matching: if two logs agree on an entry, they agree on all entries before it.
fn check_logs_match(one: &Host, other: &Host) -> Result {
    let last = one.node.last().index.min(other.node.last().index);
    let mut equal = false;
    for index in (1..=last).rev() {
        let same = one.term_at(index) == other.term_at(index);
        ensure(same || !equal, || {
            format!("{} and {} differ at {index} and agree above", one.node.id(), other.node.id())
        })?;
        equal |= same;
    }
    Ok(())
}

/// Checks that the member with the more up-to-date log can get the other's vote. Otherwise no leader could be elected.
fn check_newer_log_gets_vote(newer: &Host, older: &Host) -> Result {
    let (last, other) = (newer.node.last(), older.node.last());
    // The comparison can only go wrong if the longer log is the older one, so skip the other cases to save time.
    if last.term <= other.term || last.index >= other.index || older.node.is_leader() {
        return Ok(());
    }
    let granted = older.would_vote(newer.node.id(), last);
    ensure(granted, || format!("{} at {other} would refuse {} at {last} its vote", older.node.id(), newer.node.id()))
}
