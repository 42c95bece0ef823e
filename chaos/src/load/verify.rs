//! After the load: reads back and checks every key that may have been written, then removes the keys. The writers must
//! have stopped, so that each key's history is complete.

use super::session::{LoadSettings, client};
use super::threads::Evidence;
use super::{bank, coordination, mixed, redis};
use crate::tls;
use apexkv_client::protocol::{Command, Status};
use apexkv_client::{Client, Pipeline};
use std::time::{Duration, Instant};

/// Timeout of one attempt to read a key. Attempts are retried until the [`RetryBudget`] runs out.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after an attempt that no node answered.
const PAUSE: Duration = Duration::from_millis(50);
/// Number of deletions sent before the first response is read.
const DELETIONS_IN_FLIGHT: usize = 256;

/// The result of reading back. Violations are added to the evidence.
pub(crate) struct ReadBack {
    /// Keys that were read.
    pub(crate) read: u64,
    /// Keys that could not be read, so that nothing is proved about them.
    pub(crate) unread: u64,
    /// The total time.
    pub(crate) took: Duration,
    /// The error message of the last failure.
    pub(crate) last_failure: Option<String>,
}

/// Reads every key that may have been written and checks it against its history. Gives up when no read has succeeded
/// for `timeout`.
pub(crate) fn read_back(evidence: &mut Evidence, settings: &LoadSettings, timeout: Duration) -> ReadBack {
    let started = Instant::now();
    let mut client = build(settings, READ_TIMEOUT);
    let mut result = ReadBack { read: 0, unread: 0, took: Duration::ZERO, last_failure: None };
    let mut retry = RetryBudget { last_success: started, timeout };
    for (key, history) in evidence.findings.histories.iter_mut().filter(|(_, history)| history.is_touched()) {
        let name = settings.key(*key);
        let Some(found) = retry.read(&mut result, || client.get_versioned(name.as_bytes())) else { continue };
        if let Err(violation) = history.read(found.as_ref().map(|(version, value)| (*version, value.as_slice()))) {
            evidence.findings.violations.push((*key, violation));
        }
    }
    for key in mixed::keys(&evidence.history) {
        retry.read(&mut result, || mixed::final_read(&mut evidence.history, &mut client, &key, evidence.started));
    }
    if settings.has_bank() {
        retry.read(&mut result, || evidence.ledger.verify(&mut client, settings));
    }
    if let Some(counter) = evidence.coordination.as_mut().and_then(|findings| findings.counter.as_mut()) {
        retry.read(&mut result, || coordination::counter::verify(counter, &mut client, settings));
    }
    result.took = started.elapsed();
    result
}

/// Limits how long reading back continues without a successful read.
struct RetryBudget {
    last_success: Instant,
    timeout: Duration,
}

impl RetryBudget {
    /// Retries one read until it succeeds. Returns `None` on timeout; after that, no further key is tried.
    fn read<T>(
        &mut self,
        result: &mut ReadBack,
        mut read: impl FnMut() -> Result<T, apexkv_client::Error>,
    ) -> Option<T> {
        while result.unread == 0 {
            match read() {
                Ok(found) => {
                    self.last_success = Instant::now();
                    result.read += 1;
                    return Some(found);
                }
                Err(error) => result.last_failure = Some(error.to_string()),
            }
            if self.last_success.elapsed() >= self.timeout {
                break;
            }
            std::thread::sleep(PAUSE);
        }
        result.unread += 1;
        None
    }
}

fn build(settings: &LoadSettings, timeout: Duration) -> Client {
    client(&settings.endpoints, timeout).build().expect("the writers worked with the same endpoints")
}

/// Deletes the keys of the run within `timeout`. Returns how many may remain.
pub(crate) fn remove_keys(evidence: &Evidence, settings: &LoadSettings, timeout: Duration) -> usize {
    let deadline = Instant::now() + timeout;
    let touched = evidence.findings.histories.iter().filter(|(_, history)| history.is_touched());
    let mut left: Vec<Vec<u8>> = touched.map(|(key, _)| settings.key(*key).into_bytes()).collect();
    left.extend((0..evidence.mixed.keys).map(|number| mixed::name(settings, number)));
    if settings.has_bank() {
        left.extend(bank::keys(settings));
    }
    if let Some(findings) = &evidence.redis {
        left.extend(
            redis::registers::keys(settings, findings.rounds)
                .chain(redis::accounts::keys(settings))
                .chain(redis::token::keys(settings))
                .chain(redis::unanswered::keys(settings))
                .map(String::into_bytes),
        );
    }
    if settings.coordination {
        left.extend(coordination::clients::keys(settings));
    }
    let mut client = build(settings, READ_TIMEOUT.min(timeout));
    while let Some(key) = left.last()
        && Instant::now() < deadline
    {
        // The first deletion goes through the client, which finds the leader. The other deletions go there in a
        // pipeline.
        if client.delete(key).is_err() {
            std::thread::sleep(PAUSE);
            continue;
        }
        left.pop();
        if let Some(leader) = client.endpoint() {
            remove_pipelined(leader, &mut left, deadline);
        }
    }
    left.len()
}

/// Deletes keys from the end of `left` through a pipeline. Stops at the first refusal.
fn remove_pipelined(leader: &str, left: &mut Vec<Vec<u8>>, deadline: Instant) {
    let Ok(connection) = tls::open(leader, READ_TIMEOUT, deadline) else { return };
    let mut pipeline = Pipeline::new(connection);
    while !left.is_empty() {
        let chunk = &left[left.len().saturating_sub(DELETIONS_IN_FLIGHT)..];
        for key in chunk.iter().rev() {
            pipeline.push(Command::Del, key, &[]);
        }
        if pipeline.flush(deadline).is_err() {
            return;
        }
        while pipeline.outstanding() > 0 {
            let Ok(response) = pipeline.receive(deadline) else { return };
            if !matches!(response.status, Status::Ok | Status::NotFound) {
                return;
            }
            left.pop();
        }
    }
}
