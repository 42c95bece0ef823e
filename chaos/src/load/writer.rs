//! One writer: loops over its own keys, with at most one write in flight per key, and keeps their histories. Each write
//! is a CAS on the expected version, so it detects whether the previous write was lost. Some writes are followed by a
//! read, which catches transient stale reads, and then by a plain SET. With `--depth`, many keys are written in a
//! pipeline.

use super::history::{KeyHistory, Violation, WriteNumber, value_of};
use super::session::LoadSession;
use crate::tls;
use apexkv_client::protocol::{Command, Status};
use apexkv_client::{Client, Error, FailedAttempt, Pipeline};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// One write in this many is followed by a read of its key.
const READ_EVERY: u64 = 8;
/// Pause after a refusal that an immediate retry would not change.
const REFUSAL_PAUSE: Duration = Duration::from_millis(100);
/// How often a writer that waits because of `--rate` checks whether it must stop.
const PACE_SLICE: Duration = Duration::from_millis(50);

/// What one writer has recorded, or all writers together.
pub(crate) struct WriterFindings {
    /// Each key's number with its history.
    pub(crate) histories: Vec<(u64, KeyHistory)>,
    /// Microseconds from the first attempt of a write to its acknowledgement.
    pub(crate) latencies: Histogram<u64>,
    pub(crate) unknown: u64,
    /// Attempts that had no effect and were retried.
    pub(crate) refused: u64,
    pub(crate) violations: Vec<(u64, Violation)>,
    /// The error message of the last refusal.
    pub(crate) last_refusal: Option<String>,
}

impl WriterFindings {
    pub(crate) fn new() -> WriterFindings {
        WriterFindings {
            histories: Vec::new(),
            latencies: Histogram::new(3).expect("three significant digits are within what a histogram can have"),
            unknown: 0,
            refused: 0,
            violations: Vec::new(),
            last_refusal: None,
        }
    }

    /// Records the time from a write's first attempt to its acknowledgement.
    pub(crate) fn record_latency(&mut self, time: Duration) {
        let microseconds = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.latencies.record(microseconds).expect("a histogram that resizes itself takes every value");
    }

    pub(super) fn add(&mut self, other: WriterFindings) {
        self.histories.extend(other.histories);
        self.latencies.add(&other.latencies).expect("a histogram that resizes itself takes every value of another one");
        self.unknown += other.unknown;
        self.refused += other.refused;
        self.violations.extend(other.violations);
        if other.last_refusal.is_some() {
            self.last_refusal = other.last_refusal;
        }
    }
}

/// Writes until the session ends.
pub(crate) fn write(session: &Arc<LoadSession>, number: usize) -> WriterFindings {
    let settings = &session.settings;
    let began = Arc::new(Mutex::new(Instant::now()));
    let observer = {
        let session = Arc::clone(session);
        let began = Arc::clone(&began);
        move |failed: &FailedAttempt| {
            let attempt_began = std::mem::replace(&mut *began.lock(), Instant::now());
            session.attempt_failed(failed, attempt_began);
        }
    };
    // Not exactly once: outages and latencies are those of the cluster, without the requests that resolve a lost
    // response.
    let client = session
        .client(false)
        .settings()
        .observer(observer)
        .build()
        .expect("endpoints and timeouts were validated during argument parsing");
    let own = (number as u64..settings.keys).step_by(settings.writers);
    let mut findings = WriterFindings::new();
    findings.histories = own.map(|key| (key, KeyHistory::default())).collect();
    let rng = ChaCha8Rng::seed_from_u64(settings.seed.wrapping_add(number as u64));
    let mut writer = Writer { session, client, pipeline: None, rng, began, findings };
    writer.run();
    writer.findings
}

struct Writer<'a> {
    session: &'a LoadSession,
    client: Client,
    /// A connection to the node that acknowledged the last write.
    pipeline: Option<Pipeline>,
    rng: ChaCha8Rng,
    /// When the current attempt began. The observer updates it after each failure.
    began: Arc<Mutex<Instant>>,
    findings: WriterFindings,
}

impl Writer<'_> {
    fn run(&mut self) {
        let settings = &self.session.settings;
        let interval = settings.rate.map(|rate| Duration::from_secs_f64(settings.writers as f64 / rate));
        let mut next = Instant::now();
        let mut read = None;
        while self.session.is_writing() {
            if let Some(interval) = interval {
                // After an outage the writer catches up on at most one second.
                next = next.max(Instant::now().checked_sub(Duration::from_secs(1)).unwrap_or(next));
                self.wait_until(next);
                next += interval;
            }
            // After a read, the same key gets a plain SET right away. Any later, a plain SET could hide a loss.
            let any = self.rng.random_range(0..self.findings.histories.len() as u64) as usize;
            let position = read.take().unwrap_or(any);
            let number = self.session.next_number();
            self.write_once(position, number);
            if settings.depth > 1 {
                self.write_pipelined(position);
            }
            if number.is_multiple_of(READ_EVERY) {
                self.read_back(position);
                read = Some(position);
            }
        }
    }

    fn wait_until(&self, instant: Instant) {
        while self.session.is_writing() {
            let left = instant.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(PACE_SLICE));
        }
    }

    /// Retries one write until it is acknowledged, its outcome is unknown, or the session ends.
    fn write_once(&mut self, position: usize, number: WriteNumber) {
        let key = self.findings.histories[position].0;
        let name = self.session.settings.key(key);
        let value = self.value(number);
        let started = Instant::now();
        while self.session.is_writing() {
            *self.began.lock() = Instant::now();
            let result = match self.findings.histories[position].1.expected() {
                Some(version) => self.client.compare_and_set(name.as_bytes(), version, value.as_bytes()),
                None => self.client.set(name.as_bytes(), value.as_bytes()),
            };
            let began = *self.began.lock();
            match result {
                Ok(version) => return self.acknowledged(position, number, version, started, began),
                Err(Error::Unknown { endpoint, .. }) => {
                    self.findings.histories[position].1.unknown(number);
                    self.findings.unknown += 1;
                    return self.session.failed_at(&endpoint, began);
                }
                Err(Error::Conflict { current }) => self.conflict(position, current),
                Err(error @ Error::Unavailable { .. }) => {
                    self.findings.refused += 1;
                    self.findings.last_refusal = Some(error.to_string());
                    self.session.failed_everywhere(began);
                }
                // The write had no effect. The report prints the node's reason.
                Err(error) => {
                    self.findings.refused += 1;
                    self.findings.last_refusal = Some(error.to_string());
                    std::thread::sleep(REFUSAL_PAUSE);
                }
            }
        }
    }

    /// Returns a value of random length.
    fn value(&mut self, number: WriteNumber) -> String {
        value_of(number, self.rng.random_range(0..=self.session.settings.value_bytes as u64) as usize)
    }

    /// Writes several keys in a pipeline to the node that acknowledged the last write. Nothing is retried.
    fn write_pipelined(&mut self, first: usize) {
        let session = self.session;
        let settings = &session.settings;
        let began = Instant::now();
        let deadline = began + settings.attempt_timeout;
        let Some(endpoint) = self.client.endpoint().map(str::to_owned) else { return };
        let known = self.pipeline.take().filter(|pipeline| pipeline.endpoint() == endpoint);
        let opened = known.or_else(|| tls::open(&endpoint, settings.attempt_timeout, deadline).ok().map(Pipeline::new));
        let Some(mut pipeline) = opened else { return session.failed_at(&endpoint, began) };
        let keys = self.findings.histories.len();
        let mut sent = Vec::new();
        for position in (first..keys).chain(0..first).take(settings.depth) {
            let number = session.next_number();
            let key = settings.key(self.findings.histories[position].0);
            let value = self.value(number);
            match self.findings.histories[position].1.expected() {
                Some(version) => {
                    pipeline.push(Command::Cas, key.as_bytes(), &[&version.to_le_bytes(), value.as_bytes()])
                }
                None => pipeline.push(Command::Set, key.as_bytes(), &[value.as_bytes()]),
            }
            sent.push((position, number));
        }
        let mut open = pipeline.flush(deadline).is_ok();
        for (position, number) in sent {
            let response = if open { pipeline.receive(deadline).ok() } else { None };
            let response =
                response.map(|answer| (answer.status, answer.payload.first_chunk().copied().map(u64::from_le_bytes)));
            open = response.is_some();
            match response {
                Some((Status::Ok, Some(version))) => self.acknowledged(position, number, version, began, began),
                Some((Status::Conflict, Some(current))) => self.conflict(position, current),
                Some((Status::NotLeader | Status::Busy | Status::Error, _)) => self.findings.refused += 1,
                _ => {
                    self.findings.histories[position].1.unknown(number);
                    self.findings.unknown += 1;
                }
            }
        }
        if open {
            self.pipeline = Some(pipeline);
        } else {
            session.failed_at(&endpoint, began);
        }
    }

    fn acknowledged(&mut self, position: usize, number: WriteNumber, version: u64, started: Instant, began: Instant) {
        let (key, history) = &mut self.findings.histories[position];
        let key = *key;
        let checked = history.acknowledged(number, version);
        self.record_violation(key, checked);
        self.findings.record_latency(started.elapsed());
        self.session.write_acknowledged(key, number, self.client.endpoint().unwrap_or_default(), began);
    }

    /// Checks a conflict, in which the key had a version other than the expected one.
    fn conflict(&mut self, position: usize, current: u64) {
        let (key, history) = &mut self.findings.histories[position];
        let key = *key;
        let checked = history.conflict(current);
        if checked.is_ok() {
            self.read_back(position);
        }
        self.record_violation(key, checked);
    }

    fn record_violation(&mut self, key: u64, checked: Result<(), Violation>) {
        if let Err(violation) = checked {
            self.session.announce_violation(key, &violation);
            self.findings.violations.push((key, violation));
        }
    }

    /// Reads a key and checks the result. A failed read proves nothing and is not retried.
    fn read_back(&mut self, position: usize) {
        *self.began.lock() = Instant::now();
        let key = self.findings.histories[position].0;
        let Ok(found) = self.client.get_versioned(self.session.settings.key(key).as_bytes()) else { return };
        let found = found.as_ref().map(|(version, value)| (*version, value.as_slice()));
        let checked = self.findings.histories[position].1.read(found);
        self.record_violation(key, checked);
    }
}
