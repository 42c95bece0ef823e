//! Drives one benchmark connection: keeps `--depth` requests in flight, records their latencies, and reconnects after a leader change.
//! Responses that arrive together share one clock read, one socket read and one write.

use super::keys::{KeyPicker, Rng};
use super::load::{RequestGenerator, RequestKind};
use super::options::BenchOptions;
use super::progress::ResponseCounter;
use super::schedule::{Schedule, Window};
use super::tally::BenchStats;
use crate::cli::cluster::ConnectionOptions;
use apexkv_client::Pipeline;
use apexkv_client::protocol::Status;
use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

/// How long a worker waits before it looks for the new leader.
pub(crate) const RECONNECT_PAUSE: Duration = Duration::from_millis(10);

/// Why a connection failed. Every request in flight on it counts as an error with this name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Disconnect(pub(crate) &'static str);

impl From<&io::Error> for Disconnect {
    fn from(error: &io::Error) -> Disconnect {
        Disconnect(if error.kind() == io::ErrorKind::TimedOut { "timeout" } else { "connection" })
    }
}

/// A request in flight, and the time from which its latency is measured.
#[derive(Clone, Copy, Debug)]
struct InFlightRequest {
    operation: RequestKind,
    from: Instant,
}

/// The state of one connection.
pub(crate) struct BenchWorker<'a> {
    cluster: &'a ConnectionOptions,
    pub(super) options: &'a BenchOptions,
    load: RequestGenerator,
    keys: KeyPicker,
    rng: Rng,
    number: u32,
    responses: &'a ResponseCounter,
    sent: VecDeque<InFlightRequest>,
    tally: BenchStats,
    pub(super) window: Window,
    /// Only in an open loop.
    pub(super) schedule: Option<Schedule>,
    /// The node has returned `NOT_LEADER`, so it gets no more requests.
    pub(super) leader_moved: bool,
}

impl<'a> BenchWorker<'a> {
    pub(crate) fn new(
        cluster: &'a ConnectionOptions,
        options: &'a BenchOptions,
        load: RequestGenerator,
        number: u32,
        responses: &'a ResponseCounter,
    ) -> BenchWorker<'a> {
        let now = Instant::now();
        BenchWorker {
            cluster,
            options,
            load,
            keys: KeyPicker::new(options),
            rng: Rng::new((u64::from(number) << 32) | 1),
            number,
            responses,
            sent: VecDeque::with_capacity(options.depth as usize),
            tally: BenchStats::new(),
            window: Window { begin: now, end: now },
            schedule: None,
            leader_moved: false,
        }
    }

    /// Connects, drops `ready`, waits to receive the window, and sends requests until the window ends. Reconnects as needed.
    pub(crate) fn run(mut self, mut leader: String, ready: Sender<()>, window: &Receiver<Window>) -> BenchStats {
        let mut pipeline = self.connect(&leader);
        drop(ready);
        let Ok(window) = window.recv() else { return self.tally };
        self.window = window;
        let start = window.begin - self.options.warmup;
        self.schedule = self.options.rate.map(|rate| Schedule::new(start, rate, self.options.connections, self.number));
        while Instant::now() < window.end {
            let result = match &mut pipeline {
                Ok(pipeline) => self.drive(pipeline),
                Err(broken) => {
                    self.tally.fail(broken.0, 1);
                    Err(*broken)
                }
            };
            let Err(broken) = result else { break };
            self.fail_in_flight(broken);
            thread::sleep(RECONNECT_PAUSE);
            let remaining = window.end.saturating_duration_since(Instant::now()).max(RECONNECT_PAUSE);
            leader = self.cluster.find_leader(self.cluster.timeout.min(remaining)).unwrap_or(leader);
            pipeline = self.connect(&leader);
        }
        if let Some(schedule) = &self.schedule {
            self.tally.fail("unsent", schedule.unsent(&window));
        }
        self.tally
    }

    fn connect(&self, leader: &str) -> Result<Pipeline, Disconnect> {
        self.cluster.open(leader, Instant::now() + self.cluster.timeout).map(Pipeline::new).map_err(|_| Disconnect("connect"))
    }

    fn drive(&mut self, pipeline: &mut Pipeline) -> Result<(), Disconnect> {
        self.leader_moved = false;
        if self.schedule.is_some() { self.drive_open(pipeline) } else { self.drive_closed(pipeline) }
    }

    /// Sends a new request for every response, until the window ends or the connection fails.
    fn drive_closed(&mut self, pipeline: &mut Pipeline) -> Result<(), Disconnect> {
        let depth = self.options.depth as usize;
        let mut now = Instant::now();
        loop {
            while !self.leader_moved && now < self.window.end && pipeline.outstanding() < depth {
                self.push(pipeline, now);
            }
            if pipeline.outstanding() == 0 {
                return self.finish();
            }
            now = self.collect(pipeline, now)?;
        }
    }

    /// Returns the result of a connection that has no more requests in flight.
    pub(super) fn finish(&self) -> Result<(), Disconnect> {
        if self.leader_moved { Err(Disconnect("moved")) } else { Ok(()) }
    }

    /// Queues a request whose latency is measured from `from`.
    pub(super) fn push(&mut self, pipeline: &mut Pipeline, from: Instant) {
        let operation = self.load.next(&mut self.rng);
        let number = self.keys.pick(&mut self.rng);
        pipeline.push_frame(self.load.frame(operation, number));
        self.sent.push_back(InFlightRequest { operation, from });
    }

    /// Sends the buffered requests.
    pub(super) fn flush(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<(), Disconnect> {
        pipeline.flush(now + self.cluster.timeout).map_err(|error| Disconnect::from(&error.source))
    }

    /// Sends the buffered requests, waits for the next response, and reads all that arrived with it. Returns their arrival time.
    pub(super) fn collect(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<Instant, Disconnect> {
        self.flush(pipeline, now)?;
        let deadline = now + self.cluster.timeout;
        let receive = |pipeline: &mut Pipeline| match pipeline.receive(deadline) {
            Ok(response) => Ok(response.status),
            Err(error) => Err(Disconnect::from(&error)),
        };
        let mut status = receive(pipeline)?;
        let arrived = Instant::now();
        let mut count = 0;
        loop {
            count += 1;
            self.leader_moved |= status == Status::NotLeader;
            let sent = self.sent.pop_front().expect("every response belongs to a request that was pushed");
            if self.is_measured(sent.from, arrived) {
                self.tally.record(sent.operation, status, arrived.saturating_duration_since(sent.from));
            }
            if pipeline.outstanding() == 0 || !pipeline.has_response() {
                self.responses.add(count);
                return Ok(arrived);
            }
            status = receive(pipeline)?;
        }
    }

    /// Whether a request is part of the measurement. In a closed loop, its response must arrive within the window. In an open loop, the
    /// request must be due within it; otherwise the slowest requests, still in flight at the end, would be missed.
    fn is_measured(&self, from: Instant, arrived: Instant) -> bool {
        let moment = if self.schedule.is_some() { from } else { arrived };
        moment >= self.window.begin && moment < self.window.end
    }

    /// Counts all requests in flight as errors.
    fn fail_in_flight(&mut self, broken: Disconnect) {
        let now = Instant::now();
        while let Some(sent) = self.sent.pop_front() {
            if self.is_measured(sent.from, now) {
                self.tally.fail(broken.0, 1);
            }
        }
    }
}

#[cfg(test)]
mod tests;
