//! Samples the STATUS of all nodes during a run, so that the disruptions of their clients can be judged.

use crate::cluster::status;
use crate::load::survivors::NodeSample;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(200);

/// Runs `work`, and returns its result and the samples of each node. Their times count from `started`.
pub(super) fn during<T>(endpoints: &[String], started: Instant, work: impl FnOnce() -> T) -> (T, Vec<Vec<NodeSample>>) {
    let is_done = AtomicBool::new(false);
    // One thread per node, because a paused node does not respond.
    thread::scope(|scope| {
        let samplers: Vec<_> =
            endpoints.iter().map(|endpoint| scope.spawn(|| sample(endpoint, started, &is_done))).collect();
        let result = work();
        is_done.store(true, SeqCst);
        let samples = samplers.into_iter().map(|sampler| sampler.join().expect("a panic aborts the process"));
        (result, samples.collect())
    })
}

fn sample(endpoint: &str, started: Instant, is_done: &AtomicBool) -> Vec<NodeSample> {
    let mut samples = Vec::new();
    while !is_done.load(SeqCst) {
        if let Ok(status) = status::query(endpoint) {
            samples.push(NodeSample {
                at: started.elapsed(),
                uptime: status.uptime,
                level: status.feature_level,
                can_drain: status.can_drain,
                term: status.term,
                applied: status.applied_index,
                reaches_leader: status.is_leader() || status.is_forwarding,
            });
        }
        thread::sleep(INTERVAL);
    }
    samples
}
