//! Statistics of one run or of many.

use std::collections::BTreeMap;

use apexkv::replica::outcome::Outcome;

/// Counts what happened in one run, or in many.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    /// Inputs of all Raft cores: events, ticks and rounds.
    pub(crate) events: u64,
    pub(crate) messages: u64,
    /// Messages that were lost silently.
    pub(crate) lost: u64,
    pub(crate) repeated: u64,
    /// Messages that the sender knows to be lost.
    pub(crate) dropped: u64,
    pub(crate) syncs: u64,
    /// Disk jobs that were in progress when their process died.
    pub(crate) jobs_interrupted: u64,
    pub(crate) elections: u64,
    pub(crate) starts: u64,
    pub(crate) fatal: u64,
    pub(crate) full: u64,
    pub(crate) hints: u64,
    /// Retirements of segments.
    pub(crate) retirements: u64,
    pub(crate) merges: u64,
    /// Merges during which the Raft thread handled other events.
    pub(crate) merges_disturbed: u64,
    /// Rounds of Raft threads during a merge.
    pub(crate) merge_rounds: u64,
    /// Files that were removed because the manifest no longer lists them.
    pub(crate) discarded: u64,
    /// Snapshot transfers that were started.
    pub(crate) snapshots_begun: u64,
    /// Connections that broke during a snapshot transfer.
    pub(crate) snapshots_interrupted: u64,
    /// Transfers that continued after a broken connection.
    pub(crate) snapshots_resumed: u64,
    /// Snapshots for which the receiver had no disk space.
    pub(crate) snapshots_full: u64,
    /// Snapshots that arrived completely.
    pub(crate) snapshots_received: u64,
    /// Of these, snapshots that had arrived before.
    pub(crate) snapshots_repeated: u64,
    /// Snapshots that were installed.
    pub(crate) installations: u64,
    pub(crate) refusals: u64,
    /// Disks that were lost with their members.
    pub(crate) disks_lost: u64,
    /// Disks that were mounted again.
    pub(crate) disks_back: u64,
    /// Machines that became members.
    pub(crate) admitted: u64,
    /// Nodes that learned that they were removed.
    pub(crate) removed: u64,
    /// Starts that were refused because of corrupt files.
    pub(crate) starts_refused: u64,
    /// Nodes that were taken out of service because their disk was stale.
    pub(crate) stale_rejected: u64,
    /// Starts on a stale disk that had lost no promise.
    pub(crate) intact: u64,
    /// Starts on a stale disk that had lost a promise.
    pub(crate) rolled_back: u64,
    /// Rolled-back nodes for which no peer had evidence.
    pub(crate) without_witness: u64,
    /// Corruption faults that were skipped because too few nodes would have stayed intact.
    pub(crate) corruption_skipped: u64,
    /// Files that the scrubber has read.
    pub(crate) scrubs: u64,
    /// Corruptions that the scrubber has found.
    pub(crate) scrub_finds: u64,
    /// Processes that exited because a link hit corruption.
    pub(crate) link_corruptions: u64,
    /// Logs that were quarantined.
    pub(crate) quarantines: u64,
    /// Of these, logs whose earlier quarantine had not ended.
    pub(crate) quarantines_again: u64,
    /// Quarantines for which the node had to guess its vote floor.
    pub(crate) floors_guessed: u64,
    /// Guessed floors that a leader corrected.
    pub(crate) floors_lowered: u64,
    /// Corruption faults on nodes whose log was quarantined.
    pub(crate) corrupted_in_quarantine: u64,
    /// Logs that reached their floor again.
    pub(crate) heals: u64,
    pub(crate) healed_by_log: u64,
    pub(crate) healed_by_snapshot: u64,
    /// Votes granted by nodes whose log was quarantined.
    pub(crate) votes_in_quarantine: u64,
    /// Candidates that were refused only because of a vote floor.
    pub(crate) refused_for_floor: u64,
    /// Starts that found corruption which other nodes might repair.
    pub(crate) repairs_begun: u64,
    /// Logs whose lost entries came from other nodes, or were not lost after all.
    pub(crate) repairs_done: u64,
    pub(crate) entries_fetched: u64,
    /// Logs that were opened without their state.
    pub(crate) logs_opened: u64,
    /// Nodes that took part with their state although some values were corrupt.
    pub(crate) opened_corrupt: u64,
    /// Processes that restarted themselves because other nodes could repair their files.
    pub(crate) restarts_for_repair: u64,
    /// Repairs that were abandoned because no node had an entry any more.
    pub(crate) repairs_given_up: u64,
    /// Healed majorities that depended on a corrupt node.
    pub(crate) corrupt_needed: u64,
    /// Notes between nodes.
    pub(crate) notes: u64,
    /// Times that a majority had to serve reads from full disks.
    pub(crate) full_disks_served: u64,
    pub(crate) batches: u64,
    pub(crate) written: u64,
    pub(crate) without_effect: u64,
    pub(crate) refused: u64,
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    /// Of these, reads that were looked up before ReadIndex confirmed them.
    pub(crate) early_reads: u64,
    /// Confirmations by ReadIndex rounds that bypassed the Raft thread.
    pub(crate) direct_reads: u64,
    /// Batches of reads that a read lease confirmed, in clusters of several voters and of one.
    pub(crate) lease_reads: u64,
    pub(crate) sole_voter_reads: u64,
    pub(crate) follower_reads: u64,
    pub(crate) scans: u64,
    /// Transactions whose reply included the states of keys.
    pub(crate) transactions: u64,
    pub(crate) additions: u64,
    /// Appends through the executor.
    pub(crate) appended: u64,
    /// Key listings through the executor.
    pub(crate) lists: u64,
    /// Values that expired.
    pub(crate) expired: u64,
    /// Records that removed an expired key ahead of a request.
    pub(crate) expired_on_access: u64,
    /// Writes bound to an index that took effect.
    pub(crate) watched: u64,
    /// Times that held batches paused the writes.
    pub(crate) backpressure: u64,
    /// Rounds in which a leader waited for requests in flight.
    pub(crate) drain_waits: u64,
    /// Step-downs after a complete drain.
    pub(crate) handovers: u64,
    /// States of followers whose age was known.
    pub(crate) peeks: u64,
    /// Clusters that raised their feature level.
    pub(crate) upgrades: u64,
    /// Of these, clusters that had committed commands before.
    pub(crate) upgrades_with_data: u64,
    /// Segments that were started without fill.
    pub(crate) segments_without_fill: u64,
    /// Deaths while a batch was written to such a segment.
    pub(crate) marked_batches_interrupted: u64,
    /// Rounds of a Raft thread that ended within an entry, and the backups and power cuts at such a moment.
    pub(crate) partial_rounds: u64,
    pub(crate) partial_backups: u64,
    pub(crate) past_reads: u64,
    pub(crate) restores: u64,
    pub(crate) partial_power_cuts: u64,
    pub(crate) watch_events: u64,
    /// States that were sent because the history had left a watch behind.
    pub(crate) watch_resyncs: u64,
    /// Pages of a state that were read after later entries had been applied.
    pub(crate) watch_pages_undone: u64,
    /// Acknowledged grants and renewals.
    pub(crate) leases_kept: u64,
    pub(crate) leases_revoked: u64,
    /// Acknowledged increments of leased keys.
    pub(crate) leases_inherited: u64,
    /// Entries that deleted the keys of a lease.
    pub(crate) leased_deletions: u64,
    /// Of these, entries of another leader than the one that removed the lease.
    pub(crate) leased_deletions_resumed: u64,
    /// Writes in sessions that were reported as done.
    pub(crate) session_writes: u64,
    /// Of these, writes whose client learned that from a refused repetition and a query.
    pub(crate) duplicates_refused: u64,
    pub(crate) session_writes_unknown: u64,
    pub(crate) fences: u64,
    /// Requests of pipelines that have got their true reply.
    pub(crate) pipelined: u64,
    pub(crate) replies_from_log: u64,
    pub(crate) replies_of_deposed: u64,
    /// Requests that a later term, or a fence, has shown not to be executed.
    pub(crate) resent_after_term: u64,
    pub(crate) resent_after_fence: u64,
    pub(crate) pipelines_timed_out: u64,
    /// Replies that a session is gone.
    pub(crate) sessions_expired: u64,
    /// Entries that have left a list with elements of its own.
    pub(crate) large_lists: u64,
    /// Operations in the histories that were checked.
    pub(crate) checked: u64,
    pub(crate) undecided: u64,
    /// Injected faults, by kind.
    pub(crate) faults: BTreeMap<&'static str, u64>,
}

type CounterField = fn(&mut Counts) -> &mut u64;

/// All counters, with their labels.
pub(crate) const COUNTERS: [(&str, CounterField); 112] = [
    ("core events", |all| &mut all.events),
    ("messages sent", |all| &mut all.messages),
    ("messages lost unnoticed", |all| &mut all.lost),
    ("messages repeated", |all| &mut all.repeated),
    ("messages dropped", |all| &mut all.dropped),
    ("disk jobs", |all| &mut all.syncs),
    ("disk jobs interrupted", |all| &mut all.jobs_interrupted),
    ("elections won", |all| &mut all.elections),
    ("starts", |all| &mut all.starts),
    ("exits on disk errors", |all| &mut all.fatal),
    ("segments without space", |all| &mut all.full),
    ("hints made", |all| &mut all.hints),
    ("retirements", |all| &mut all.retirements),
    ("merges", |all| &mut all.merges),
    ("of these disturbed", |all| &mut all.merges_disturbed),
    ("rounds while merging", |all| &mut all.merge_rounds),
    ("files discarded", |all| &mut all.discarded),
    ("snapshots begun", |all| &mut all.snapshots_begun),
    ("snapshots interrupted", |all| &mut all.snapshots_interrupted),
    ("snapshots resumed", |all| &mut all.snapshots_resumed),
    ("snapshots without space", |all| &mut all.snapshots_full),
    ("snapshots received", |all| &mut all.snapshots_received),
    ("snapshots repeated", |all| &mut all.snapshots_repeated),
    ("snapshots installed", |all| &mut all.installations),
    ("peers refused", |all| &mut all.refusals),
    ("members' disks lost", |all| &mut all.disks_lost),
    ("machines admitted", |all| &mut all.admitted),
    ("disks mounted again", |all| &mut all.disks_back),
    ("nodes removed", |all| &mut all.removed),
    ("starts refused", |all| &mut all.starts_refused),
    ("stale nodes rejected", |all| &mut all.stale_rejected),
    ("stale disks, nothing lost", |all| &mut all.intact),
    ("stale disks, promises lost", |all| &mut all.rolled_back),
    ("of these without witness", |all| &mut all.without_witness),
    ("corruption skipped", |all| &mut all.corruption_skipped),
    ("files scrubbed", |all| &mut all.scrubs),
    ("corruption found by scrub", |all| &mut all.scrub_finds),
    ("corruption hit by links", |all| &mut all.link_corruptions),
    ("logs quarantined", |all| &mut all.quarantines),
    ("of these again", |all| &mut all.quarantines_again),
    ("of these of unknown end", |all| &mut all.floors_guessed),
    ("floors lowered by leader", |all| &mut all.floors_lowered),
    ("corrupted in quarantine", |all| &mut all.corrupted_in_quarantine),
    ("logs fetched again", |all| &mut all.heals),
    ("of these from the log", |all| &mut all.healed_by_log),
    ("of these with a snapshot", |all| &mut all.healed_by_snapshot),
    ("votes in quarantine", |all| &mut all.votes_in_quarantine),
    ("votes refused for floor", |all| &mut all.refused_for_floor),
    ("log repairs begun", |all| &mut all.repairs_begun),
    ("logs repaired", |all| &mut all.repairs_done),
    ("lost entries fetched", |all| &mut all.entries_fetched),
    ("logs without their state", |all| &mut all.logs_opened),
    ("states with corrupt values", |all| &mut all.opened_corrupt),
    ("restarts for repair", |all| &mut all.restarts_for_repair),
    ("log repairs given up", |all| &mut all.repairs_given_up),
    ("corrupt nodes needed", |all| &mut all.corrupt_needed),
    ("notes about states", |all| &mut all.notes),
    ("reads from full disks", |all| &mut all.full_disks_served),
    ("client batches", |all| &mut all.batches),
    ("writes done", |all| &mut all.written),
    ("writes without effect", |all| &mut all.without_effect),
    ("requests refused", |all| &mut all.refused),
    ("outcomes unknown", |all| &mut all.unknown),
    ("reads", |all| &mut all.reads),
    ("of these looked up early", |all| &mut all.early_reads),
    ("confirmations without the Raft thread", |all| &mut all.direct_reads),
    ("confirmed by a read lease", |all| &mut all.lease_reads),
    ("confirmed by a sole voter", |all| &mut all.sole_voter_reads),
    ("reads at followers", |all| &mut all.follower_reads),
    ("pages", |all| &mut all.scans),
    ("transactions", |all| &mut all.transactions),
    ("additions", |all| &mut all.additions),
    ("appended to texts", |all| &mut all.appended),
    ("lists of all keys", |all| &mut all.lists),
    ("values expired", |all| &mut all.expired),
    ("expired on access", |all| &mut all.expired_on_access),
    ("writes under WATCH", |all| &mut all.watched),
    ("pauses of writes", |all| &mut all.backpressure),
    ("rounds of draining", |all| &mut all.drain_waits),
    ("drained handovers", |all| &mut all.handovers),
    ("ages of states", |all| &mut all.peeks),
    ("upgrades of the level", |all| &mut all.upgrades),
    ("of these with data", |all| &mut all.upgrades_with_data),
    ("segments without fill", |all| &mut all.segments_without_fill),
    ("their batches interrupted", |all| &mut all.marked_batches_interrupted),
    ("rounds within an entry", |all| &mut all.partial_rounds),
    ("backups within an entry", |all| &mut all.partial_backups),
    ("power cuts within an entry", |all| &mut all.partial_power_cuts),
    ("reads at earlier revisions", |all| &mut all.past_reads),
    ("restores from an archive", |all| &mut all.restores),
    ("events of watches", |all| &mut all.watch_events),
    ("watches resynchronized", |all| &mut all.watch_resyncs),
    ("pages of earlier states", |all| &mut all.watch_pages_undone),
    ("leases granted or renewed", |all| &mut all.leases_kept),
    ("leases revoked", |all| &mut all.leases_revoked),
    ("leases inherited", |all| &mut all.leases_inherited),
    ("leases whose keys went", |all| &mut all.leased_deletions),
    ("of these by a new leader", |all| &mut all.leased_deletions_resumed),
    ("writes in sessions", |all| &mut all.session_writes),
    ("of these repeated", |all| &mut all.duplicates_refused),
    ("unknown despite a session", |all| &mut all.session_writes_unknown),
    ("fences", |all| &mut all.fences),
    ("sessions found expired", |all| &mut all.sessions_expired),
    ("entries on large lists", |all| &mut all.large_lists),
    ("requests of pipelines", |all| &mut all.pipelined),
    ("replies from the log", |all| &mut all.replies_from_log),
    ("replies of deposed leaders", |all| &mut all.replies_of_deposed),
    ("resent after a term", |all| &mut all.resent_after_term),
    ("resent after a fence", |all| &mut all.resent_after_fence),
    ("pipelines timed out", |all| &mut all.pipelines_timed_out),
    ("operations checked", |all| &mut all.checked),
    ("histories undecided", |all| &mut all.undecided),
];

impl Counts {
    /// Returns the counters that a thorough run must cover: each of them must be nonzero.
    pub(crate) fn coverage(&self) -> [(&'static str, u64); 49] {
        [
            ("reads at followers", self.follower_reads),
            ("hints", self.hints),
            ("retirements", self.retirements),
            ("merges", self.merges),
            ("changes during a merge", self.merges_disturbed),
            ("discarded files", self.discarded),
            ("interrupted snapshots", self.snapshots_interrupted),
            ("resumed snapshots", self.snapshots_resumed),
            ("snapshots that arrived twice", self.snapshots_repeated),
            ("installed snapshots", self.installations),
            ("corruption found by the scrubber", self.scrub_finds),
            ("quarantined logs", self.quarantines),
            ("quarantined logs with an unknown end", self.floors_guessed),
            ("vote floors lowered by the leader", self.floors_lowered),
            ("corruption during a quarantine", self.corrupted_in_quarantine),
            ("logs fetched again from a log", self.healed_by_log),
            ("logs fetched again with a snapshot", self.healed_by_snapshot),
            ("votes during a quarantine", self.votes_in_quarantine),
            ("votes refused because of a floor", self.refused_for_floor),
            ("repaired logs", self.repairs_done),
            ("fetched entries", self.entries_fetched),
            ("restarts for a repair", self.restarts_for_repair),
            ("notes about states", self.notes),
            ("reads from full disks", self.full_disks_served),
            ("reads of a sole voter", self.sole_voter_reads),
            ("appends", self.appended),
            ("lists of all keys", self.lists),
            ("expired values", self.expired),
            ("keys that expired on access", self.expired_on_access),
            ("writes under WATCH", self.watched),
            ("held batches", self.backpressure),
            ("drains that had to wait", self.drain_waits),
            ("handovers after a complete drain", self.handovers),
            ("followers that knew the age of their state", self.peeks),
            ("upgrades of clusters with data", self.upgrades_with_data),
            ("segments without fill", self.segments_without_fill),
            ("interrupted batches in segments without fill", self.marked_batches_interrupted),
            ("reads at earlier revisions", self.past_reads),
            ("restores from an archive", self.restores),
            ("events of watches", self.watch_events),
            ("resynchronized watches", self.watch_resyncs),
            ("pages of earlier states", self.watch_pages_undone),
            ("revoked leases", self.leases_revoked),
            ("inherited leases", self.leases_inherited),
            ("keys of a lease deleted by a new leader", self.leased_deletions_resumed),
            ("refused repetitions of writes", self.duplicates_refused),
            ("fences", self.fences),
            ("expired sessions", self.sessions_expired),
            ("large lists", self.large_lists),
        ]
    }

    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: &Counts) {
        let mut other = other.clone();
        for (_, number) in COUNTERS {
            *number(self) += *number(&mut other);
        }
        for (kind, count) in other.faults {
            *self.faults.entry(kind).or_default() += count;
        }
    }

    /// Counts the reply to a write.
    pub(crate) fn answer(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Written { .. } => self.written += 1,
            Outcome::Refused { .. } => self.without_effect += 1,
            Outcome::Unknown(_) => self.unknown += 1,
            _ => self.refused += 1,
        }
    }
}
