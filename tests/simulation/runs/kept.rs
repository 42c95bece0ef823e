//! Single seeds that are kept as tests, and the promise that a seed always gives the same run.

use crate::simulation::plan::{Fault, Plan, Release};
use crate::simulation::runs::{run, run_or_panic};

/// In this seed, a long history withholds the hints of much data, so the snapshot is far smaller than the data.
#[test]
fn a_small_disk_refuses_a_snapshot_although_hints_are_withheld() {
    let report = run_or_panic(&Plan::with_absences(700_671));
    assert!(report.counts.snapshots_full > 0, "{report:?}");
}

/// In this seed, a follower lacks its reserve, and the leader has many short files.
#[test]
fn a_leader_shrinks_a_snapshot_that_is_only_a_little_too_large() {
    run_or_panic(&Plan::with_absences(581_821_242).deployed());
}

/// In this seed, a leader refuses a SET, appends the DEL behind it, and dies before it makes either reply.
#[test]
fn the_next_leader_reports_a_write_that_a_dying_leader_has_refused() {
    run_or_panic(&Plan::with_scarce_space(1_743_544_312).deployed());
}

/// In this seed, a follower with the smaller disk takes entries for seconds before its first report reaches the leader.
#[test]
fn a_backlog_begins_only_when_the_leader_knows_all_disks() {
    run_or_panic(&Plan::with_scarce_space(3_248_857_074).deployed());
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let rolls_back =
        |fault: &Fault| matches!(fault, Fault::Restore { .. } | Fault::Wipe { .. } | Fault::LoseWrite { .. });
    let corrupt = (0..).filter(|seed| Plan::of(*seed).faults.iter().any(|(_, fault)| rolls_back(fault))).take(3);
    let mut deployed = (0..).map(|seed| Plan::of(seed).deployed());
    let proxied = deployed.find(|plan| plan.proxy.is_some() && plan.responder_delay.is_some());
    for plan in [3, 5, 8].into_iter().chain(corrupt).map(Plan::of).chain([Plan::with_scarce_space(3)]).chain(proxied) {
        let trace = || run(&plan).map(|report| (report.trace, report.committed)).map_err(|failure| failure.message);
        assert_eq!(trace(), trace(), "seed {}", plan.seed);
    }
}

#[test]
fn plans_at_level_2_write_to_segments_without_fill() {
    let is_bulk = |plan: &Plan| {
        matches!(plan.coordination.release, Release::New) && plan.value_bytes.1 > 4 * plan.bulk_batch_bytes
    };
    let mut plans = (0..).map(Plan::of).filter(is_bulk).take(5);
    assert!(plans.any(|plan| run_or_panic(&plan).counts.segments_without_fill > 0));
}
