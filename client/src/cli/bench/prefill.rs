//! Writes every key once before the measurement, so that each GET finds its key. Uses one pipelined connection to the leader. Writes that
//! fail or have an unknown outcome are retried, which is harmless. After a broken connection or a leader change, the remaining keys go to
//! the new leader. A permanent error aborts the prefill.

use super::load::{Load, Operation};
use super::progress::Progress;
use super::worker::RECONNECT_PAUSE;
use crate::cli::cluster::Cluster;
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

/// Writes the keys `0..keys` and returns the current leader. Fails if the cluster accepts no key for `--timeout`, or immediately on a
/// permanent error.
pub(crate) fn fill(
    cluster: &Cluster,
    load: &Load,
    keys: u64,
    value_size: u64,
    mut leader: String,
    progress: &Progress,
) -> Result<String, Error> {
    let timeout = cluster.timeout;
    let depth = (BYTES_IN_FLIGHT / value_size.max(1)).clamp(1, DEPTH as u64) as usize;
    let deadline = Instant::now() + timeout;
    let mut fill = Fill { load: load.clone(), keys, depth, fresh: 0, sent: VecDeque::new(), again: Vec::new(), timeout, deadline };
    while let Err(error) = fill.converse(cluster, &leader, progress) {
        fill.again.extend(fill.sent.drain(..));
        if matches!(&error, Error::Refused { status, .. } if *status != Status::NotLeader) || Instant::now() >= fill.deadline {
            return Err(error);
        }
        thread::sleep(RECONNECT_PAUSE);
        let left = fill.deadline.saturating_duration_since(Instant::now()).max(RECONNECT_PAUSE);
        leader = cluster.find_leader(left).unwrap_or(leader);
    }
    Ok(leader)
}

/// Tracks the keys that are not written yet.
struct Fill {
    load: Load,
    keys: u64,
    depth: usize,
    /// The first key that has never been sent.
    fresh: u64,
    /// Keys in flight, in the order they were sent.
    sent: VecDeque<u64>,
    /// Keys to send again.
    again: Vec<u64>,
    timeout: Duration,
    /// The deadline by which the cluster must accept another key.
    deadline: Instant,
}

impl Fill {
    /// Writes over one connection until all keys are written. After an error, the keys in `sent` may or may not be written.
    fn converse(&mut self, cluster: &Cluster, leader: &str, progress: &Progress) -> Result<(), Error> {
        let lost = |error: &dyn ToString| Error::Unknown { endpoint: leader.to_owned(), reason: error.to_string() };
        let connection = cluster.open(leader, self.deadline).map_err(|error| lost(&error))?;
        let mut pipeline = Pipeline::new(connection);
        loop {
            while self.sent.len() < self.depth
                && let Some(number) = self.next()
            {
                pipeline.push_frame(self.load.frame(Operation::Set, number));
                self.sent.push_back(number);
            }
            if self.sent.is_empty() {
                return Ok(());
            }
            if !pipeline.has_response() {
                pipeline.flush(self.deadline).map_err(|error| lost(&error))?;
            }
            let response = pipeline.receive(self.deadline).map_err(|error| lost(&error))?;
            let refused = |status| {
                let message = format!("writing the keys before the measurement: {}", String::from_utf8_lossy(response.payload));
                Err(Error::Refused { status, endpoint: leader.to_owned(), message })
            };
            match response.status {
                Status::Ok => {
                    self.sent.pop_front();
                    self.deadline = Instant::now() + self.timeout;
                }
                Status::Busy | Status::Unknown if Instant::now() < self.deadline => {
                    self.again.extend(self.sent.pop_front());
                    thread::sleep(BUSY_PAUSE);
                }
                status => return refused(status),
            }
            progress.filling(self.fresh, self.keys);
        }
    }

    fn next(&mut self) -> Option<u64> {
        self.again.pop().or_else(|| {
            let number = self.fresh;
            self.fresh += u64::from(number < self.keys);
            (number < self.keys).then_some(number)
        })
    }
}
