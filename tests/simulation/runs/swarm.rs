//! Runs many seeds of one kind, and explains the seeds that fail.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use apexkv_kit::{fixed_seed, rounds, setting};
use parking_lot::Mutex;

use crate::simulation::plan::Plan;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::report::SwarmProgress;
use crate::simulation::runs::{kept, run, run_scenario, shrink};

/// The maximum number of runs spent on shrinking a failing schedule.
const SHRINKING_RUNS: usize = 300;
/// The test stops after this many failing seeds, because the others would likely fail for the same reason.
const FAILURES_MAX: usize = 3;

/// How a seed becomes a run.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// The seed has a plan, whose faults are followed by healing and the final checks.
    Planned(fn(u64) -> Plan),
    /// The function drives a world of its own, and panics at a violation.
    Scenario(fn(u64) -> Counts),
}

pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) source: Source,
    /// The number of seeds in `make check`, and in `make proof`.
    pub(super) seeds: (u64, u64),
    /// So many seeds from 0 on leave nothing `missing`. Seeds from elsewhere get ten times as many tries.
    pub(super) covering_seeds: u64,
    /// Returns the events that this kind is meant to cause, but that no seed has had.
    pub(super) missing: fn(&Counts) -> Vec<&'static str>,
}

impl Kind {
    /// Runs the seeds that the environment asks for.
    pub(super) fn try_seeds(&self) {
        let first = fixed_seed().or(setting("APEXKV_FIRST")).unwrap_or(0);
        let usual = rounds(self.seeds.0, self.seeds.1);
        let seeds = if fixed_seed().is_some() { 1 } else { setting("APEXKV_SEEDS").unwrap_or(usual) };
        assert!(seeds > 0, "no seed was asked for");
        let deadline = setting("APEXKV_SECONDS").map(|seconds| Instant::now() + Duration::from_secs_f64(seconds));
        let failures_max = setting("APEXKV_FAILURES").unwrap_or(FAILURES_MAX);
        // In `make check`, clusters run beside the simulator, and a starved node looks like a dead one.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = setting("APEXKV_THREADS").unwrap_or(if seeds <= self.seeds.0 { 1 } else { cores });
        let shows_progress = setting::<u64>("APEXKV_PROGRESS").is_some() && deadline.is_none();
        let progress = Mutex::new(SwarmProgress::begin(first, seeds, shows_progress));
        let begun = AtomicU64::new(0);
        let work = || {
            while progress.lock().failures.len() < failures_max {
                let number = begun.fetch_add(1, Ordering::Relaxed);
                if number >= seeds {
                    break;
                }
                self.try_seed(first + number, &progress);
                if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                    break;
                }
            }
        };
        std::thread::scope(|scope| {
            for number in 0..threads {
                let thread = std::thread::Builder::new().name(format!("seeds-{number}"));
                thread.spawn_scoped(scope, work).expect("a thread can be spawned");
            }
        });
        let mut progress = progress.into_inner();
        progress.end(self.name);
        assert!(progress.failures.is_empty(), "{}", progress.failures.join("\n\n"));
        let missing = if progress.done >= self.covering_seeds { (self.missing)(&progress.counts) } else { Vec::new() };
        if !missing.is_empty() {
            eprintln!("in {} seeds there were none of these: {missing:?}", progress.done);
            assert!(first > 0 && progress.done < 10 * self.covering_seeds, "the seeds do not cover {missing:?}");
        }
    }

    fn try_seed(&self, seed: u64, progress: &Mutex<SwarmProgress>) {
        let replay = format!("replay: make sim KIND={} FIRST={seed} SEEDS=1", self.name);
        match self.source {
            Source::Scenario(play) => match run_scenario(play, seed) {
                Ok(counts) => progress.lock().add(&counts),
                Err(message) => progress.lock().fail(format!("seed {seed} fails: {message}\n{replay}")),
            },
            Source::Planned(plan_of) => {
                let plan = with_chosen_faults(plan_of(seed).deployed());
                if fixed_seed().is_some() {
                    eprintln!("{plan:#?}");
                }
                match run(&plan) {
                    Ok(report) => progress.lock().add_report(&report),
                    Err(failure) => {
                        let text = format!("seed {seed} fails at {} µs: {}\n{replay}", failure.now, failure.message);
                        progress.lock().fail(text);
                        if let Some(shrunk) = describe_needed_faults(&plan) {
                            progress.lock().print(&format!("seed {seed} {shrunk}"));
                        }
                    }
                }
            }
        }
    }
}

/// Reduces a plan to the faults in `APEXKV_FAULTS`.
fn with_chosen_faults(mut plan: Plan) -> Plan {
    if let Ok(kept) = std::env::var("APEXKV_FAULTS") {
        let kept: Vec<usize> = kept.split(',').filter_map(|position| position.parse().ok()).collect();
        plan.faults = (0..).zip(plan.faults).filter(|(at, _)| kept.contains(at)).map(|(_, fault)| fault).collect();
    }
    plan
}

/// Shrinks the schedule of a failing plan. Returns `None` if `APEXKV_SHRINK` allows no run.
fn describe_needed_faults(plan: &Plan) -> Option<String> {
    let runs = Some(setting("APEXKV_SHRINK").unwrap_or(SHRINKING_RUNS)).filter(|runs| *runs > 0)?;
    let small = shrink(plan, runs);
    let message = run(&small).expect_err("a plan always gives the same run").message;
    let faults: Vec<String> = small.faults.iter().map(|(at, fault)| format!("  {at:>9} µs  {fault:?}")).collect();
    Some(format!(
        "still fails with {} of {} faults (APEXKV_FAULTS={}): {message}\n{}",
        small.faults.len(),
        plan.faults.len(),
        kept(&plan.faults, &small.faults),
        faults.join("\n")
    ))
}
