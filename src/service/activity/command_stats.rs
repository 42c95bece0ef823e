//! The calls and the time of each command. A call counts at its client's node, and its time at the node that runs it.
//!
//! GET, SET and the like have no times, and neither have the calls of a script. A subcommand counts as its command.

use crate::service::activity::sharded::ShardedCounter;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Several times the number of commands.
const SLOTS: usize = 1_024;

#[derive(Default)]
struct Counters {
    name: &'static str,
    calls: ShardedCounter,
    timed_runs: AtomicU64,
    nanoseconds: AtomicU64,
}

#[derive(Default)]
pub(crate) struct CommandTotals {
    pub(crate) calls: u64,
    timed_runs: u64,
    pub(crate) microseconds: u64,
}

impl CommandTotals {
    pub(crate) fn microseconds_per_run(&self) -> f64 {
        self.microseconds as f64 / self.timed_runs.max(1) as f64
    }
}

/// A hash table by the address of a command's name, so that a call takes no lock and compares no text.
pub(crate) struct CommandStats(Box<[OnceLock<Box<Counters>>]>);

impl Default for CommandStats {
    fn default() -> CommandStats {
        CommandStats((0..SLOTS).map(|_| OnceLock::new()).collect())
    }
}

impl CommandStats {
    #[inline]
    fn counters(&self, name: &'static str) -> Option<&Counters> {
        let first = name.as_ptr().addr() % SLOTS;
        match self.0[first].get() {
            Some(counters) if std::ptr::eq(counters.name, name) => Some(counters),
            _ => self.find_or_add(name, first),
        }
    }

    #[cold]
    fn find_or_add(&self, name: &'static str, first: usize) -> Option<&Counters> {
        (first..first + SLOTS)
            .map(|slot| &**self.0[slot % SLOTS].get_or_init(|| Box::new(Counters { name, ..Counters::default() })))
            .find(|counters| std::ptr::eq(counters.name, name))
    }

    #[inline]
    pub(crate) fn count_call(&self, name: &'static str) {
        if let Some(counters) = self.counters(name) {
            counters.calls.increment();
        }
    }

    pub(crate) fn add_run(&self, name: &'static str, took: Duration) {
        if let Some(counters) = self.counters(name) {
            counters.timed_runs.fetch_add(1, Relaxed);
            counters.nanoseconds.fetch_add(took.as_nanos() as u64, Relaxed);
        }
    }

    /// Returns the commands that were used since the last reset.
    pub(crate) fn totals(&self) -> BTreeMap<&'static str, CommandTotals> {
        let mut all = BTreeMap::<_, CommandTotals>::new();
        for counters in self.0.iter().filter_map(OnceLock::get) {
            let totals = all.entry(counters.name).or_default();
            totals.calls += counters.calls.get();
            totals.timed_runs += counters.timed_runs.load(Relaxed);
            totals.microseconds += counters.nanoseconds.load(Relaxed) / 1_000;
        }
        all.retain(|_, totals| totals.calls > 0 || totals.timed_runs > 0);
        all
    }

    pub(crate) fn reset(&self) {
        for counters in self.0.iter().filter_map(OnceLock::get) {
            counters.calls.reset();
            counters.timed_runs.store(0, Relaxed);
            counters.nanoseconds.store(0, Relaxed);
        }
    }
}
