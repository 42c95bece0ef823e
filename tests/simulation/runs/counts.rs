//! Statistics of one run or of many.

use std::collections::BTreeMap;

use apexkv::replica::outcome::Outcome;

/// A counter's label, its field, and whether a thorough run of the plain seeds must make it nonzero.
type Counter = (&'static str, fn(&mut Counts) -> &mut u64, bool);

const COVERED: bool = true;

macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident: $label:literal $($is_covered:ident)?,)*) => {
        /// Counts what happened in one run, or in many.
        #[derive(Clone, Debug, Default)]
        pub(crate) struct Counts {
            $($(#[$doc])* pub(crate) $name: u64,)*
            /// Injected faults, by kind.
            pub(crate) faults: BTreeMap<&'static str, u64>,
            /// For each field of `Surroundings`, the samples in which the field was set.
            pub(crate) surroundings: BTreeMap<&'static str, u64>,
        }

        pub(crate) const COUNTERS: &[Counter] = &[$(($label, |all| &mut all.$name, false $(|| $is_covered)?),)*];
    };
}

counts! {
    /// Inputs of all Raft cores: events, ticks and turns.
    events: "core events",
    messages: "messages sent",
    lost: "messages lost unnoticed",
    repeated: "messages repeated",
    /// Messages that the sender knows to be lost.
    dropped: "messages dropped",
    syncs: "disk jobs",
    /// Disk jobs that were in progress when their process died.
    jobs_interrupted: "disk jobs interrupted",
    elections: "elections won",
    starts: "starts",
    fatal: "exits on disk errors",
    full: "segments without space",
    hints: "hints made" COVERED,
    retirements: "retirements" COVERED,
    merges: "merges" COVERED,
    /// Merges during which the Raft thread handled other events.
    merges_disturbed: "of these disturbed" COVERED,
    filter_passes: "passes over the hints",
    /// Turns of Raft threads during a merge.
    merge_rounds: "turns while merging",
    /// Files that were removed because the manifest no longer lists them.
    discarded: "files discarded" COVERED,
    snapshots_begun: "snapshots begun",
    /// Connections that broke during a snapshot transfer.
    snapshots_interrupted: "snapshots interrupted" COVERED,
    snapshots_from_start: "snapshots received from their start",
    /// Transfers that continued after a broken connection.
    snapshots_resumed: "snapshots resumed" COVERED,
    /// Snapshots for which the receiver had no disk space.
    snapshots_full: "snapshots without space",
    snapshots_checked: "snapshots checked",
    checks_failed: "checks that found corruption",
    file_drops: "drops of obsolete files",
    quarantines_dropped: "drops of quarantined files",
    quarantines_kept: "quarantines kept without room",
    /// Snapshots that arrived completely.
    snapshots_received: "snapshots received",
    /// Of these, snapshots that had arrived before.
    snapshots_repeated: "snapshots repeated" COVERED,
    installations: "snapshots installed" COVERED,
    refusals: "peers refused",
    disks_lost: "members' disks lost",
    admitted: "machines admitted",
    disks_back: "disks mounted again",
    /// Nodes that learned that they were removed.
    removed: "nodes removed",
    removals_after_drain: "removals after a drain",
    removals_after_timeout: "removals after its timeout",
    /// Starts that were refused because of corrupt files.
    starts_refused: "starts refused",
    /// Nodes that were taken out of service because their disk was stale.
    stale_rejected: "stale nodes rejected",
    /// Starts on a stale disk that had lost no promise.
    intact: "stale disks, nothing lost",
    /// Starts on a stale disk that had lost a promise.
    rolled_back: "stale disks, promises lost",
    /// Rolled-back nodes for which no peer had evidence.
    without_witness: "of these without witness",
    /// Corruption faults that were skipped because too few nodes would have stayed intact.
    corruption_skipped: "corruption skipped",
    scrubs: "files scrubbed",
    scrub_finds: "corruption found by scrub" COVERED,
    /// Processes that exited because a link hit corruption.
    link_corruptions: "corruption hit by links",
    quarantines: "logs quarantined" COVERED,
    /// Of these, logs whose earlier quarantine had not ended.
    quarantines_again: "of these again",
    /// Quarantines for which the node had to guess its vote floor.
    floors_guessed: "of these of unknown end" COVERED,
    floors_lowered: "floors lowered by leader" COVERED,
    /// Corruption faults on nodes whose log was quarantined.
    corrupted_in_quarantine: "corrupted in quarantine" COVERED,
    /// Logs that reached their floor again.
    heals: "logs fetched again",
    healed_by_log: "of these from the log" COVERED,
    healed_by_snapshot: "of these with a snapshot" COVERED,
    /// Votes granted by nodes whose log was quarantined.
    votes_in_quarantine: "votes in quarantine" COVERED,
    /// Candidates that were refused only because of a vote floor.
    refused_for_floor: "votes refused for floor" COVERED,
    /// Starts that found corruption which other nodes might repair.
    repairs_begun: "log repairs begun",
    /// Logs whose lost entries came from other nodes, or were not lost after all.
    repairs_done: "logs repaired" COVERED,
    entries_fetched: "lost entries fetched" COVERED,
    logs_opened: "logs without their state",
    /// Nodes that took part with their state although some values were corrupt.
    opened_corrupt: "states with corrupt values",
    /// Processes that restarted themselves because other nodes could repair their files.
    restarts_for_repair: "restarts for repair" COVERED,
    /// Repairs that were abandoned because no node had an entry any more.
    repairs_given_up: "log repairs given up",
    /// Healed majorities that depended on a corrupt node.
    corrupt_needed: "corrupt nodes needed",
    notes: "notes about states" COVERED,
    /// Times that a majority had to serve reads from full disks.
    full_disks_served: "reads from full disks" COVERED,
    batches: "client batches",
    written: "writes done",
    without_effect: "writes without effect",
    refused: "requests refused",
    unknown: "outcomes unknown",
    reads: "reads",
    /// Of these, reads that were looked up before ReadIndex confirmed them.
    early_reads: "of these looked up early",
    /// Confirmations by ReadIndex rounds that bypassed the Raft thread.
    direct_reads: "confirmations without the Raft thread",
    /// Batches of reads that a read lease confirmed, in clusters of several voters and of one.
    lease_reads: "confirmed by a read lease",
    sole_voter_reads: "confirmed by a sole voter" COVERED,
    follower_reads: "reads at followers" COVERED,
    scans: "pages",
    /// Transactions whose reply included the states of keys.
    transactions: "transactions",
    additions: "additions",
    /// Appends through the executor.
    appended: "appended to texts" COVERED,
    /// Key listings through the executor.
    lists: "lists of all keys" COVERED,
    expired: "values expired" COVERED,
    evicted: "keys evicted" COVERED,
    evicted_for_memory: "of these for memory",
    refused_for_headroom: "producers refused for headroom",
    refused_for_index: "producers refused for the index",
    /// Turns in which deletes, or the writes after an eviction, were held until merges had freed space.
    paced_removals: "turns that await room",
    waits_for_merges: "turns that await merges",
    /// Batches of the executors under each of the `SpaceRules`.
    batches_with_accounting: "batches with accounting",
    batches_on_full_disks: "batches on full disks",
    batches_without_pieces: "batches without new pieces",
    batched_backlogs: "backlogs of short jobs",
    pins_revoked: "copies ended for deletes",
    backlogs_drained: "full backlogs deleted",
    margins_ended_by_full_disks: "margins that ended when a disk filled",
    margins_of_full_clusters: "frozen faults in a full cluster",
    margins_spent_late: "late writes of a full leader",
    margins_withheld: "frozen faults that left no margin",
    margins_spent: "margins spent",
    margins_spent_despite_faults: "margins spent beside an impaired voter",
    read_only_times: "times that the cluster was found read-only" COVERED,
    outages_skipped: "outages that TTLs counted",
    uncounted_outages: "outages in which TTLs paused",
    /// Records that removed an expired key ahead of a request.
    expired_on_access: "expired on access" COVERED,
    /// Writes bound to an index that took effect.
    watched: "writes under WATCH" COVERED,
    /// Times that held batches paused the writes.
    backpressure: "pauses of writes" COVERED,
    /// Turns in which a leader waited for requests in flight.
    quiescing_turns: "turns of quiescing" COVERED,
    gathering_turns: "turns that gather writes" COVERED,
    /// Step-downs with no request in flight.
    handovers: "quiesced handovers" COVERED,
    draining_handovers: "of these by a draining node" COVERED,
    /// States of followers whose age was known.
    peeks: "ages of states" COVERED,
    upgrades: "upgrades of the level",
    /// Of these, clusters that had committed commands before.
    upgrades_with_data: "of these with data" COVERED,
    segments_without_fill: "segments without fill" COVERED,
    /// Deaths while a batch was written to such a segment.
    marked_batches_interrupted: "their batches interrupted" COVERED,
    /// Turns of a Raft thread that ended within an entry, and the backups and power cuts at such a moment.
    partial_rounds: "turns within an entry",
    partial_backups: "backups within an entry",
    partial_power_cuts: "power cuts within an entry",
    past_reads: "reads at earlier revisions" COVERED,
    restores: "restores from an archive" COVERED,
    watch_events: "events of watches" COVERED,
    /// States that were sent because the history had left a watch behind.
    watch_resyncs: "watches resynchronized" COVERED,
    /// Pages of a state that were read after later entries had been applied.
    watch_pages_undone: "pages of earlier states" COVERED,
    /// Acknowledged grants and renewals.
    leases_kept: "leases granted or renewed",
    leases_revoked: "leases revoked" COVERED,
    /// Acknowledged increments of leased keys.
    leases_inherited: "leases inherited" COVERED,
    /// Entries that deleted the keys of a lease.
    leased_deletions: "leases whose keys went",
    /// Of these, entries of another leader than the one that removed the lease.
    leased_deletions_resumed: "of these by a new leader" COVERED,
    /// Writes in sessions that were reported as done.
    session_writes: "writes in sessions",
    /// Of these, writes whose client learned that from a refused repetition and a query.
    duplicates_refused: "of these repeated" COVERED,
    session_writes_unknown: "unknown despite a session",
    fences: "fences" COVERED,
    /// Replies that a session is gone.
    sessions_expired: "sessions found expired" COVERED,
    /// Entries that have left a list with elements of its own.
    large_lists: "entries on large lists" COVERED,
    /// Requests of pipelines that have got their true reply.
    pipelined: "requests of pipelines",
    replies_from_log: "replies from the log",
    replies_of_deposed: "replies of deposed leaders",
    /// Requests that a later term, or a fence, has shown not to be executed.
    resent_after_term: "resent after a term",
    resent_after_fence: "resent after a fence",
    pipelines_refused: "pipelined requests refused",
    early_ends: "scripts ended early",
    long_runs: "long runs",
    reservation_waits: "waits for reserved keys",
    pipelines_timed_out: "pipelines timed out",
    late_outcomes: "outcomes from responders" COVERED,
    proxy_replies: "replies through the proxy" COVERED,
    proxy_replies_from_log: "of these from the log" COVERED,
    /// The leaders of two later terms have found the same reply.
    proxy_two_failovers: "replies found by two leaders",
    proxy_fourth_leaders: "commands at a fourth leader",
    /// The log names a write after a refused write.
    proxy_refusals_before_writes: "refusals before a write",
    /// A batch has arrived after the proxy had left its attachment.
    proxy_late_batches: "late proxied batches",
    /// A leader has left an attachment whose write may still commit.
    proxy_undecided_writes: "undecided proxied writes",
    /// A report of a deposed leader has arrived after a report of its successor.
    proxy_late_reports: "late reports to the proxy",
    proxy_closes: "proxied connections closed",
    lasting_forks: "nodes that stay forked",
    /// Operations in the histories that were checked.
    checked: "operations checked",
    undecided: "histories undecided",
}

impl Counts {
    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: &Counts) {
        let mut other = other.clone();
        for (_, number, _) in COUNTERS {
            *number(self) += *number(&mut other);
        }
        for (field, count) in other.surroundings {
            *self.surroundings.entry(field).or_default() += count;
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
