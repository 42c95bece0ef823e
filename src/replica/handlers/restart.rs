//! Decides when a node with corruption restarts itself, and replies to peers that are repairing their logs.

use crate::raft::{EntryId, NodeId, quorum};
use crate::replica::Replica;
use crate::replica::event::{DataStatus, RepairEntries, RepairQuery, RepairReply};
use crate::replica::restart::suffice;
use crate::storage::repair::{EntryRequest, MissingReason};

/// Minimum uptime before a restart, in milliseconds. Also the interval between requests for the peers' data status.
const PAUSE_MS: u64 = 4_000;
/// Each voter asks this much later than the previous one in the membership.
const STAGGER_MS: u64 = 500;
/// Approximate size of the records in one reply.
const REPLY_BYTES: u64 = 1 << 20;

impl<C: Clone> Replica<C> {
    /// Asks the other nodes for their data status, if this node has corruption and a request is due.
    pub(crate) fn request_data_status(&mut self) {
        if self.maintenance.corruption.is_none() || self.membership().is_sole_voter(self.node.id()) {
            return;
        }
        let since = *self.restart.since.get_or_insert(self.now);
        let voters = &self.node.config().voters;
        let stagger = STAGGER_MS * (1 + voters.iter().take_while(|voter| **voter != self.node.id()).count() as u64);
        // The minimum uptime does not apply to a leader, which only looks for a transfer target.
        let min_uptime = if self.node.is_leader() { 0 } else { PAUSE_MS + stagger };
        if self.now >= self.restart.ask_at.max(since + stagger).max(min_uptime) {
            self.restart.ask_at = self.now + PAUSE_MS;
            self.actions.ask_peers = true;
        }
    }

    /// Handles the other nodes' data status: a leader transfers leadership, and any other node restarts, if that helps.
    pub(crate) fn on_data_status(&mut self, statuses: &[(NodeId, DataStatus)]) {
        // A repair would replace the entries that only a forked node has.
        if self.restart.since.is_none() || self.node.fork().is_some() {
            return;
        }
        // Learners have data too, but count for no quorum.
        let voters = &self.node.config().voters;
        let statuses: Vec<&(NodeId, DataStatus)> = statuses.iter().filter(|(peer, _)| voters.contains(peer)).collect();
        if self.node.is_leader() {
            // A node with corruption that has its state serves clients better than a leader without a state. Two such
            // nodes must not keep transferring leadership to each other.
            let lacks_state = self.is_without_state();
            let is_better = |other: &DataStatus| other.whole || (lacks_state && other.filled && other.has_state);
            let better = statuses.iter().filter(|(_, other)| other.running && is_better(other));
            if let Some((successor, _)) = better.max_by_key(|(_, other)| other.whole) {
                self.node.transfer(Some(*successor));
            }
            return;
        }
        let helpers = statuses.iter().filter(|(_, other)| self.restart.can_help(other));
        let lasts: Vec<EntryId> = helpers.map(|(_, other)| other.last).collect();
        let is_needed =
            statuses.iter().filter(|(_, other)| other.running && other.filled).count() < quorum::majority(voters.len());
        let own_last = self.node.last().max(self.node.floor());
        // A node without its state frees no space. After a restart, a whole majority lets it drop its old files.
        let whole = statuses.iter().filter(|(_, other)| other.running && other.whole && other.last >= own_last);
        let may_drop_files = self.is_without_state() && whole.count() >= quorum::majority(voters.len());
        // Repairing the log at startup needs only the reserve. For other corruption the node fetches all data again
        // while it keeps the old files, and a full disk cannot hold both.
        let has_space = !self.preparing.is_disk_full() || self.maintenance.lacks_hints() || may_drop_files;
        let is_initial_membership = self.log.has_initial_members(self.membership_entry());
        if suffice(voters.len(), is_initial_membership, &lasts, Some(own_last)) && !is_needed && has_space {
            log::warn!(target: "begins_anew", "restarting to repair this node's corrupt files from the other nodes");
            self.actions.begin_anew = true;
        }
    }

    /// Replies to a peer that is repairing its log. The reply only refers to slices of the log. The sending thread
    /// reads them, because the Raft thread never reads a file.
    pub(crate) fn on_repair(&mut self, query: &RepairQuery) {
        if query.wanted.is_some() {
            self.note_peer_repair();
        }
        let floor = self.node.floor();
        let filled = floor.term == 0 && self.node.fork().is_none();
        let status = DataStatus {
            running: true,
            // Corruption found at run time is repaired at this node's next startup, maybe from the peer that is asking
            // now.
            whole: filled && self.maintenance.corruption.is_none(),
            filled,
            has_state: !self.is_without_state(),
            last: self.node.last().max(floor),
        };
        let holding = query.wanted.as_ref().map(|wanted| self.find_entries(wanted));
        // Ignore errors: the peer may have disconnected.
        let _ = query.answer.try_send(RepairReply { standing: status, holding });
    }

    /// Returns the prefix of the wanted entries that this log has, or the reason why it lacks them.
    fn find_entries(&mut self, wanted: &EntryRequest) -> RepairEntries {
        let EntryRequest { first, last, .. } = *wanted;
        if first < self.log.first() {
            return RepairEntries::Missing { through: last.min(self.log.first() - 1), why: MissingReason::Compacted };
        }
        let by_term = wanted.terms.iter().map(|term| self.node.outline().last_of(*term)).max().unwrap_or(0);
        // Committed entries are the same in all logs, except in a forked one.
        let commit = if self.node.fork().is_some() { 0 } else { self.node.commit() };
        let proved = by_term.max(wanted.commit.min(commit)).min(last).min(self.node.last().index);
        if first > proved {
            // The wanted entries may be among those that this node lost to corruption.
            let why = if self.node.floor().term > 0 { MissingReason::Damaged } else { MissingReason::Other };
            return RepairEntries::Missing { through: last, why };
        }
        self.log.freeze();
        let count = self.log.fit(first, proved, REPLY_BYTES);
        RepairEntries::Pieces(self.log.pieces(first, count))
    }
}
