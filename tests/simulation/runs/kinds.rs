//! All kinds of seeds. Each is a test, whose name is the `KIND` of `make sim`.

use crate::simulation::plan::Plan;
use crate::simulation::runs::counts::{COUNTERS, Counts};
use crate::simulation::runs::swarm::Kind;
use crate::simulation::runs::swarm::Source::{Planned, Scenario};
use crate::simulation::runs::{
    clones, growth, images, proxied, returns, scans, sites, slow_links, successors, tied_clocks,
};

/// A row has the fields of a [`Kind`]. The listed counters must not stay 0, and a function may name further gaps.
macro_rules! kinds {
    ($(
        $(#[$doc:meta])*
        $name:ident: $source:expr, seeds $seeds:expr, $covering_seeds:literal cover [$($counter:ident),*] $(and $further:ident)?;
    )*) => {$(
        $(#[$doc])*
        #[test]
        fn $name() {
            let missing = |_counts: &Counts| {
                let counted: &[(&str, u64)] = &[$((stringify!($counter), _counts.$counter)),*];
                let uncounted = counted.iter().filter(|(_, count)| *count == 0).map(|(name, _)| *name);
                uncounted$(.chain($further(_counts)))?.collect()
            };
            Kind { name: stringify!($name), source: $source, seeds: $seeds, covering_seeds: $covering_seeds, missing }.try_seeds();
        }
    )*};
}

kinds! {
    /// Processes, disks, links and clocks fail in every way.
    no_seed: Planned(Plan::of), seeds (80, 1_000), 1_000 cover [] and uncovered_counters;

    /// Machines also lose their disks, join and are removed.
    no_change: Planned(Plan::changing), seeds (80, 200), 200 cover [
        disks_lost, disks_back, admitted, removed, removals_after_drain, removals_after_timeout, repairs_begun,
        proxy_replies_from_log
    ];

    /// Read leases are on, and the clocks keep within the bounds that the leases assume.
    no_read_lease: Planned(Plan::with_read_leases), seeds (30, 200), 30 cover [lease_reads];

    /// Redis clients at every node send pipelines, over forwarding links that have faults of their own.
    no_pipeline: Planned(Plan::with_pipelines), seeds (12, 200), 12 cover [replies_from_log, late_outcomes];

    /// Faults never end, and as many voters die as any node says may fail.
    no_margin: Planned(Plan::with_frozen_faults), seeds (20, 200), 20 cover [
        margins_withheld, margins_spent_despite_faults
    ];

    /// Entries are applied in tiny parts, and the power fails between them.
    no_large_entry: Planned(Plan::with_large_entries), seeds (12, 200), 12 cover [partial_backups, partial_power_cuts];

    /// With a minority of wrong wall clocks, no key expires early. With any wall clocks, no lease or native TTL does.
    no_wall_clock: Planned(Plan::with_wall_clocks), seeds (30, 500), 30 cover [outages_skipped, uncounted_outages];

    /// Nodes miss the retained log while the disks stay up to 60 % full. Each catches up unaided, or reports why not.
    no_absence: Planned(Plan::with_absences), seeds (6, 200), 100 cover [
        file_drops, quarantines_dropped, quarantines_kept, checks_failed, evicted
    ];

    /// A producer fills small disks and a small index. It never gets the headroom. With a minority dead, a consumer
    /// deletes the backlog in random order, and the producer is accepted again.
    no_shortage: Planned(Plan::with_scarce_space), seeds (12, 200), 200 cover [
        refused_for_headroom, refused_for_index, paced_removals, waits_for_merges, evicted_for_memory,
        batches_with_accounting, batches_on_full_disks, batches_without_pieces, backlogs_drained, batched_backlogs,
        proxy_replies_from_log
    ] and default_surroundings;

    /// Filters decide which tombstones are dropped, under all faults. No deleted key returns.
    no_sweep: Planned(Plan::with_sweeps), seeds (4, 200), 4 cover [filter_passes];

    /// Connections behind a proxy resume through up to four failovers in a row.
    proxied: Scenario(proxied::play), seeds (8, 200), 8 cover [
        proxy_two_failovers, proxy_fourth_leaders, proxy_refusals_before_writes, proxy_late_batches,
        proxy_undecided_writes, proxy_late_reports
    ];

    /// A store outgrows a follower's disk, and grows to up to 14 times the size that a scaled manifest could list.
    growth: Scenario(growth::play), seeds (1, 20), 1 cover [merges];

    /// All disks return to images from different moments.
    images: Scenario(images::play), seeds (20, 500), 20 cover [lasting_forks];

    /// A node returns to a store whose transfer and loading take up to hours. No return costs a needless snapshot.
    returns: Scenario(returns::play), seeds (2, 48), 48 cover [installations];

    /// Wrong clocks and absent nodes leave no agreed time. Nothing expires early, and lateness is reported.
    tied_clocks: Scenario(tied_clocks::play), seeds (8, 300), 8 cover [written];

    /// Elections take few terms, with round trips of up to a second.
    slow_links: Scenario(slow_links::play), seeds (4, 40), 4 cover [];

    /// The leader leaves a far site, unless an admin has chosen it. Equal sites and passing delays move no leader.
    sites: Scenario(sites::play), seeds (2, 40), 2 cover [];

    /// A restored cluster never costs a serving one its leader, and an old one that returns waits.
    successors: Scenario(successors::play), seeds (2, 100), 2 cover [];

    /// Machines are cloned, and members move. No clone displaces its original. These seeds run without Raft.
    clones: Scenario(clones::play), seeds (100, 5_000), 100 cover [];

    /// The leader changes at any page of a scan, which must return every lasting key. These seeds run without Raft.
    scans: Scenario(scans::play), seeds (30, 2_000), 30 cover [];
}

/// Returns the counters that are marked as covered, but have stayed 0.
fn uncovered_counters(counts: &Counts) -> Vec<&'static str> {
    let mut counts = counts.clone();
    let missing = COUNTERS.iter().filter(|(_, number, is_covered)| *is_covered && *number(&mut counts) == 0);
    missing.map(|(label, ..)| *label).collect()
}

/// Returns the fields of `Surroundings` that have kept their defaults in all seeds.
fn default_surroundings(counts: &Counts) -> Vec<&'static str> {
    assert!(!counts.surroundings.is_empty(), "no node has published its surroundings");
    counts.surroundings.iter().filter(|(_, samples)| **samples == 0).map(|(field, _)| *field).collect()
}
