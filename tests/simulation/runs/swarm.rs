//! The tests that run many seeds.

use apexkv_kit::{fixed_seed, rounds, setting};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::simulation::plan::{Fault, Plan, Release};
use crate::simulation::runs::report::SwarmProgress;
use crate::simulation::runs::{Violation, kept, run, run_or_panic, shrink};

/// The number of seeds, unless `APEXKV_SEEDS` or `APEXKV_THOROUGH` is set.
const SEEDS: u64 = 80;
/// The number of seeds that covers all kinds of membership changes. `APEXKV_THOROUGH=1` runs them.
const SEEDS_WITH_CHANGES: u64 = 200;
/// The number of seeds with read leases, usually and with `APEXKV_THOROUGH=1`.
const SEEDS_WITH_READ_LEASES: (u64, u64) = (30, 200);
/// The same for seeds with pipelines, frozen faults, large entries, wrong wall clocks, and scarce space.
const SEEDS_WITH_PIPELINES: (u64, u64) = (12, 200);
const SEEDS_WITH_FROZEN_FAULTS: (u64, u64) = (20, 200);
const SEEDS_WITH_LARGE_ENTRIES: (u64, u64) = (12, 200);
const SEEDS_WITH_WALL_CLOCKS: (u64, u64) = (30, 500);
const SEEDS_WITH_SCARCE_SPACE: (u64, u64) = (12, 200);
/// The maximum number of runs spent on shrinking a failing schedule.
const SHRINKING_RUNS: usize = 300;
/// The test stops after this many failing seeds, because the others would likely fail for the same reason.
const FAILURES_MAX: u64 = 3;
/// The number of seeds that covers all compaction and repair. `APEXKV_THOROUGH=1` runs them, as `make proof` does.
const SEEDS_WITH_ALL: u64 = 1_000;
const NO_PANIC: &str = "no thread panics while it holds the lock";

fn explain(seed: u64, plan: &Plan, failure: &Violation) -> String {
    let test = match plan {
        _ if plan.has_absences() => "no_absence",
        Plan { file_weight: 2.., .. } => "no_sweep",
        Plan { freezes_faults: true, .. } => "no_margin",
        Plan { scarcity: Some(_), .. } => "no_shortage",
        Plan { wrong_wall_clocks: Some(_), .. } => "no_wall_clock",
        Plan { large_above: Some(_), .. } => "no_large_entry",
        Plan { pipelines: Some(_), .. } => "no_pipeline",
        Plan { read_leases: true, .. } => "no_read_lease",
        Plan { changes: true, .. } => "no_change",
        _ => "no_seed",
    };
    let command = format!("APEXKV_SEED={seed} cargo test --lib swarm::{test} -- --nocapture");
    let small = shrink(plan, setting("APEXKV_SHRINK").unwrap_or(SHRINKING_RUNS));
    let message = run(&small).err().map_or_else(|| failure.message.clone(), |failure| failure.message);
    let faults: Vec<String> = small.faults.iter().map(|(at, fault)| format!("  {:>9} µs  {fault:?}", at)).collect();
    format!(
        "seed {seed} fails at {} µs: {}\nreplay: {command}\nwith {} of {} faults (APEXKV_FAULTS={}) it still fails: \
         {message}\n{}",
        failure.now,
        failure.message,
        small.faults.len(),
        plan.faults.len(),
        kept(&plan.faults, &small.faults),
        faults.join("\n")
    )
}

/// Returns the plan of a seed, reduced to the faults in `APEXKV_FAULTS`.
fn chosen(seed: u64, plan_of: fn(u64) -> Plan) -> Plan {
    let mut plan = plan_of(seed);
    if let Ok(kept) = std::env::var("APEXKV_FAULTS") {
        let kept: Vec<usize> = kept.split(',').filter_map(|position| position.parse().ok()).collect();
        plan.faults = (0..).zip(plan.faults).filter(|(at, _)| kept.contains(at)).map(|(_, fault)| fault).collect();
    }
    plan
}

fn replay(seed: u64, plan_of: fn(u64) -> Plan) {
    let plan = chosen(seed, plan_of);
    eprintln!("{plan:#?}");
    eprintln!("seed {seed} holds: {:#?}", run_or_panic(&plan));
}

#[test]
fn no_seed_violates_anything() {
    let usual = rounds(SEEDS, SEEDS_WITH_ALL);
    try_seeds(usual, Plan::of, SEEDS_WITH_ALL, SwarmProgress::missing);
}

/// Machines lose their disks, join and are removed, in addition to all other faults.
#[test]
fn no_change_of_the_members_violates_anything() {
    try_seeds(rounds(SEEDS, SEEDS_WITH_CHANGES), Plan::changing, SEEDS_WITH_CHANGES, SwarmProgress::missing_changes);
}

/// Read leases are on, and the clocks keep within the bounds that they assume.
#[test]
fn no_read_lease_violates_anything() {
    let (usual, thorough) = SEEDS_WITH_READ_LEASES;
    try_seeds(rounds(usual, thorough), Plan::with_read_leases, usual, SwarmProgress::missing_read_leases);
}

/// Redis clients at every node send pipelines, over forwarding links that have faults of their own.
#[test]
fn no_pipeline_violates_anything() {
    let (usual, thorough) = SEEDS_WITH_PIPELINES;
    try_seeds(rounds(usual, thorough), Plan::with_pipelines, usual, |_| Vec::new());
}

/// Faults never end, and as many voters die as any node says may fail.
#[test]
fn no_margin_promises_too_much() {
    let (usual, thorough) = SEEDS_WITH_FROZEN_FAULTS;
    try_seeds(rounds(usual, thorough), Plan::with_frozen_faults, usual, SwarmProgress::missing_margins);
}

/// Entries are applied in tiny parts, and the power fails between them.
#[test]
fn no_large_entry_violates_anything() {
    let (usual, thorough) = SEEDS_WITH_LARGE_ENTRIES;
    try_seeds(rounds(usual, thorough), Plan::with_large_entries, usual, SwarmProgress::missing_within_entries);
}

/// With a minority of wrong wall clocks, no key expires early. With any wall clocks, no lease or native TTL does.
#[test]
fn no_wall_clock_violates_anything() {
    let (usual, thorough) = SEEDS_WITH_WALL_CLOCKS;
    try_seeds(rounds(usual, thorough), Plan::with_wall_clocks, usual, SwarmProgress::missing_outages);
}

/// Nodes miss the retained log while the disks stay up to 60 % full. Each catches up unaided, or reports why not.
#[test]
fn no_absence_violates_anything() {
    try_seeds(rounds(6, 200), Plan::with_absences, 100, SwarmProgress::missing_drops);
}

/// A producer fills small disks and a small index. It never gets the headroom, and is accepted once space returns.
#[test]
fn no_shortage_violates_anything() {
    let (usual, thorough) = SEEDS_WITH_SCARCE_SPACE;
    try_seeds(rounds(usual, thorough), Plan::with_scarce_space, thorough, SwarmProgress::missing_shortages);
}

/// In this seed, a long history withholds the hints of much data, so the snapshot is far smaller than the data.
#[test]
fn a_small_disk_refuses_a_snapshot_although_hints_are_withheld() {
    let report = run_or_panic(&Plan::with_absences(700_671));
    assert!(report.counts.snapshots_full > 0, "{report:?}");
}

/// Filters decide which tombstones are dropped, under all faults. No deleted key returns.
#[test]
fn no_sweep_violates_anything() {
    try_seeds(rounds(4, 200), Plan::with_sweeps, 4, SwarmProgress::missing_passes);
}

/// Runs many seeds. `missing` returns the events that no seed has covered; after `enough` seeds, none may be left.
fn try_seeds(usual: u64, plan_of: fn(u64) -> Plan, enough: u64, missing: fn(&SwarmProgress) -> Vec<&'static str>) {
    if let Some(seed) = fixed_seed() {
        return on_its_own_thread(move || replay(seed, plan_of));
    }
    let first = setting::<u64>("APEXKV_FIRST").unwrap_or(0);
    let seeds = setting::<u64>("APEXKV_SEEDS").unwrap_or(usual);
    let failures_max = setting::<u64>("APEXKV_FAILURES").unwrap_or(FAILURES_MAX);
    // In `make check`, clusters run beside the simulator, and a starved node looks like a dead one.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = setting("APEXKV_THREADS").unwrap_or(if seeds <= SEEDS { 1 } else { cores });
    let next = AtomicU64::new(first);
    let progress = Mutex::new(SwarmProgress::begin(first, seeds, setting::<u64>("APEXKV_PROGRESS").is_some()));
    let failures = Mutex::new(Vec::new());
    let work = || loop {
        let failed = failures.lock().map_or(0, |failures| failures.len() as u64);
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= first + seeds || failed >= failures_max {
            break;
        }
        let plan = plan_of(seed);
        match run(&plan) {
            Ok(report) => progress.lock().expect(NO_PANIC).add(&report),
            Err(failure) => {
                let text = explain(seed, &plan, &failure);
                progress.lock().expect(NO_PANIC).print(&text);
                failures.lock().expect(NO_PANIC).push(text);
            }
        }
    };
    std::thread::scope(|scope| {
        for number in 0..threads {
            let thread = std::thread::Builder::new().name(format!("seeds-{number}"));
            thread.spawn_scoped(scope, work).expect("a thread can be spawned");
        }
    });
    let failures = failures.into_inner().expect(NO_PANIC);
    let progress = progress.into_inner().expect(NO_PANIC);
    let missing = if seeds >= enough { missing(&progress) } else { Vec::new() };
    progress.end(failures.len());
    assert!(failures.is_empty(), "{} schedules violate something:\n{}", failures.len(), failures.join("\n\n"));
    assert!(missing.is_empty(), "in {seeds} schedules there were none of these: {missing:?}");
}

fn on_its_own_thread(work: impl FnOnce() + Send) {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("replay".to_owned());
        let replay = thread.spawn_scoped(scope, work).expect("a thread can be spawned");
        assert!(replay.join().is_ok(), "the seed fails, see above");
    });
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let rolls_back =
        |fault: &Fault| matches!(fault, Fault::Restore { .. } | Fault::Wipe { .. } | Fault::LoseWrite { .. });
    let corrupt = (0..).filter(|seed| Plan::of(*seed).faults.iter().any(|(_, fault)| rolls_back(fault))).take(3);
    for plan in [3, 5, 8].into_iter().chain(corrupt).map(Plan::of).chain([Plan::with_scarce_space(3)]) {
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
