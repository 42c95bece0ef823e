//! Turns read leases on, and counts the reads that they serve.

use super::status;
use crate::error::Error;
use crate::tls;
use apexkv_client::MemberProgress;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often each node's counter is read. The counter ends with its process, so the reads since the last sample are
/// lost in a kill.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Turns read leases on, with the default promise time.
pub(crate) fn enable(endpoints: &[String]) -> Result<(), Error> {
    let failed = |reason: String| Error::Failed(format!("read leases cannot be turned on: {reason}"));
    let mut client =
        tls::client().endpoints(endpoints).timeout(TIMEOUT).build().map_err(|error| failed(error.to_string()))?;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match client.enable_read_leases(None).map_err(|error| failed(error.to_string()))? {
            MemberProgress::Done(_) => return Ok(()),
            MemberProgress::UnderWay(text) | MemberProgress::NeedsConsent(text) if Instant::now() > deadline => {
                return Err(failed(text));
            }
            _ => thread::sleep(RETRY_INTERVAL),
        }
    }
}

/// Runs `work`. Also returns a lower bound for the reads that the nodes have served under a read lease until it ended.
pub(crate) fn count_during<T>(endpoints: &[String], work: impl FnOnce() -> T) -> (T, u64) {
    let is_done = AtomicBool::new(false);
    // One thread per node, because a paused node does not respond.
    thread::scope(|scope| {
        let samplers: Vec<_> = endpoints.iter().map(|endpoint| scope.spawn(|| count_at(endpoint, &is_done))).collect();
        let result = work();
        is_done.store(true, Ordering::SeqCst);
        let counts = samplers
            .into_iter()
            .map(|sampler| sampler.join().expect("a panic aborts the process, so every thread returns"));
        (result, counts.sum())
    })
}

fn count_at(endpoint: &str, is_done: &AtomicBool) -> u64 {
    let mut total = 0;
    let mut last_pid = None;
    let mut last_reads = 0;
    loop {
        let is_last = is_done.load(Ordering::SeqCst);
        if let Ok(status) = status::query(endpoint) {
            // A process that restarts itself keeps its id.
            let is_same_process = status.pid == last_pid && status.lease_reads >= last_reads;
            total += if is_same_process { status.lease_reads - last_reads } else { status.lease_reads };
            last_pid = status.pid;
            last_reads = status.lease_reads;
        }
        if is_last {
            return total;
        }
        thread::sleep(SAMPLE_INTERVAL);
    }
}
