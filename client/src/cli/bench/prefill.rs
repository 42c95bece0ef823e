//! Writes every key once before the measurement, so that each GET finds its key. Uses one pipelined connection to the
//! leader. Writes that fail or have an unknown outcome are retried, which is harmless. After a broken connection or a
//! leader change, the remaining keys go to the new leader. A permanent error aborts the prefill.

use super::load::{RequestGenerator, RequestKind};
use super::progress::BenchProgress;
use super::worker::RECONNECT_PAUSE;
use crate::cli::cluster::ConnectionOptions;
use apexkv_client::protocol::Status;
use apexkv_client::{Error, Pipeline};
use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

/// Maximum number of requests in flight.
const DEPTH: usize = 128;
/// Maximum number of bytes in flight, so that large values do not overload the cluster.
const BYTES_IN_FLIGHT: u64 = 4 << 20;
/// Pause after a BUSY.
const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// Writes the keys `0..keys` and returns the current leader. Fails if the cluster accepts no key for `--timeout`, or
/// immediately on a permanent error.
pub(crate) fn fill(
    cluster: &ConnectionOptions,
    load: &RequestGenerator,
    keys: u64,
    value_size: u64,
    mut leader: String,
    progress: &BenchProgress,
) -> Result<String, Error> {
    let timeout = cluster.timeout;
    let depth = (BYTES_IN_FLIGHT / value_size.max(1)).clamp(1, DEPTH as u64) as usize;
    let deadline = Instant::now() + timeout;
    let mut fill = PrefillState {
        load: load.clone(),
        keys,
        depth,
        next_key: 0,
        sent: VecDeque::new(),
        retry: Vec::new(),
        timeout,
        deadline,
    };
    while let Err(error) = fill.write_keys(cluster, &leader, progress) {
        fill.retry.extend(fill.sent.drain(..));
        let is_permanent = matches!(&error, Error::Refused { status, .. } if *status != Status::NotLeader);
        if is_permanent || Instant::now() >= fill.deadline {
            return Err(error);
        }
        thread::sleep(RECONNECT_PAUSE);
        let remaining = fill.deadline.saturating_duration_since(Instant::now()).max(RECONNECT_PAUSE);
        leader = cluster.find_leader(remaining).unwrap_or(leader);
    }
    Ok(leader)
}

/// Tracks the keys that are not written yet.
struct PrefillState {
    load: RequestGenerator,
    keys: u64,
    depth: usize,
    /// The first key that has never been sent.
    next_key: u64,
    /// Keys in flight, in the order they were sent.
    sent: VecDeque<u64>,
    /// Keys to send again.
    retry: Vec<u64>,
    timeout: Duration,
    /// The deadline by which the cluster must accept another key.
    deadline: Instant,
}

impl PrefillState {
    /// Writes over one connection until all keys are written. After an error, the keys in `sent` may or may not be
    /// written.
    fn write_keys(&mut self, cluster: &ConnectionOptions, leader: &str, progress: &BenchProgress) -> Result<(), Error> {
        let lost = |error: &dyn ToString| Error::Unknown { endpoint: leader.to_owned(), reason: error.to_string() };
        let connection = cluster.open(leader, self.deadline).map_err(|error| lost(&error))?;
        let mut pipeline = Pipeline::new(connection);
        loop {
            while self.sent.len() < self.depth
                && let Some(number) = self.next()
            {
                pipeline.push_frame(self.load.frame(RequestKind::Set, number));
                self.sent.push_back(number);
            }
            if self.sent.is_empty() {
                return Ok(());
            }
            if !pipeline.has_response() {
                pipeline.flush(self.deadline).map_err(|error| lost(&error))?;
            }
            let response = pipeline.receive(self.deadline).map_err(|error| lost(&error))?;
            match response.status {
                Status::Ok => {
                    self.sent.pop_front();
                    self.deadline = Instant::now() + self.timeout;
                }
                Status::Busy | Status::Unknown if Instant::now() < self.deadline => {
                    self.retry.extend(self.sent.pop_front());
                    thread::sleep(BUSY_PAUSE);
                }
                status => {
                    let message = format!(
                        "writing the keys before the measurement: {}",
                        String::from_utf8_lossy(response.payload)
                    );
                    return Err(Error::Refused { status, endpoint: leader.to_owned(), message });
                }
            }
            progress.show_prefill(self.next_key, self.keys);
        }
    }

    fn next(&mut self) -> Option<u64> {
        if let Some(number) = self.retry.pop() {
            return Some(number);
        }
        let number = self.next_key;
        if number >= self.keys {
            return None;
        }
        self.next_key += 1;
        Some(number)
    }
}
