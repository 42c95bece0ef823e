//! Drives one benchmark connection: keeps `--depth` requests in flight, records their latencies, and reconnects after a leader change.
//! Responses that arrive together share one clock read, one socket read and one write.

use super::keys::{Chance, KeyPicker};
use super::load::{Load, Operation};
use super::options::BenchOptions;
use super::progress::Answers;
use super::schedule::{Schedule, Window};
use super::tally::Tally;
use crate::cli::cluster::Cluster;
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
pub(crate) struct Broken(pub(crate) &'static str);

impl From<&io::Error> for Broken {
    fn from(error: &io::Error) -> Broken {
        Broken(if error.kind() == io::ErrorKind::TimedOut { "timeout" } else { "connection" })
    }
}

/// A request in flight, and the time from which its latency is measured.
#[derive(Clone, Copy, Debug)]
struct Sent {
    operation: Operation,
    from: Instant,
}

/// The state of one connection.
pub(crate) struct Worker<'a> {
    cluster: &'a Cluster,
    pub(super) options: &'a BenchOptions,
    load: Load,
    keys: KeyPicker,
    chance: Chance,
    number: u32,
    answers: &'a Answers,
    sent: VecDeque<Sent>,
    tally: Tally,
    pub(super) window: Window,
    /// Only in an open loop.
    pub(super) schedule: Option<Schedule>,
    /// The node has returned `NOT_LEADER`, so it gets no more requests.
    pub(super) moved: bool,
}

impl<'a> Worker<'a> {
    pub(crate) fn new(cluster: &'a Cluster, options: &'a BenchOptions, load: Load, number: u32, answers: &'a Answers) -> Worker<'a> {
        let now = Instant::now();
        Worker {
            cluster,
            options,
            load,
            keys: KeyPicker::new(options),
            chance: Chance::new((u64::from(number) << 32) | 1),
            number,
            answers,
            sent: VecDeque::with_capacity(options.depth as usize),
            tally: Tally::new(),
            window: Window { begin: now, end: now },
            schedule: None,
            moved: false,
        }
    }

    /// Connects, drops `ready`, waits to receive the window, and sends requests until the window ends. Reconnects as needed.
    pub(crate) fn run(mut self, mut leader: String, ready: Sender<()>, window: &Receiver<Window>) -> Tally {
        let mut pipeline = self.connect(&leader);
        drop(ready);
        let Ok(window) = window.recv() else { return self.tally };
        self.window = window;
        let start = window.begin - self.options.warmup;
        self.schedule = self.options.rate.map(|rate| Schedule::new(start, rate, self.options.connections, self.number));
        while Instant::now() < window.end {
            let ended = match &mut pipeline {
                Ok(pipeline) => self.drive(pipeline),
                Err(broken) => {
                    self.tally.fail(broken.0, 1);
                    Err(*broken)
                }
            };
            let Err(broken) = ended else { break };
            self.give_up(broken);
            thread::sleep(RECONNECT_PAUSE);
            let left = window.end.saturating_duration_since(Instant::now()).max(RECONNECT_PAUSE);
            leader = self.cluster.find_leader(self.cluster.timeout.min(left)).unwrap_or(leader);
            pipeline = self.connect(&leader);
        }
        if let Some(schedule) = &self.schedule {
            self.tally.fail("unsent", schedule.unsent(&window));
        }
        self.tally
    }

    fn connect(&self, leader: &str) -> Result<Pipeline, Broken> {
        self.cluster.open(leader, Instant::now() + self.cluster.timeout).map(Pipeline::new).map_err(|_| Broken("connect"))
    }

    fn drive(&mut self, pipeline: &mut Pipeline) -> Result<(), Broken> {
        self.moved = false;
        if self.schedule.is_some() { self.drive_open(pipeline) } else { self.drive_closed(pipeline) }
    }

    /// Sends a new request for every response, until the window ends or the connection fails.
    fn drive_closed(&mut self, pipeline: &mut Pipeline) -> Result<(), Broken> {
        let depth = self.options.depth as usize;
        let mut now = Instant::now();
        loop {
            while !self.moved && now < self.window.end && pipeline.outstanding() < depth {
                self.push(pipeline, now);
            }
            if pipeline.outstanding() == 0 {
                return self.ended();
            }
            now = self.collect(pipeline, now)?;
        }
    }

    /// Returns the result of a connection that has no more requests in flight.
    pub(super) fn ended(&self) -> Result<(), Broken> {
        if self.moved { Err(Broken("moved")) } else { Ok(()) }
    }

    /// Queues a request whose latency is measured from `from`.
    pub(super) fn push(&mut self, pipeline: &mut Pipeline, from: Instant) {
        let operation = self.load.next(&mut self.chance);
        let number = self.keys.pick(&mut self.chance);
        pipeline.push_frame(self.load.frame(operation, number));
        self.sent.push_back(Sent { operation, from });
    }

    /// Sends the buffered requests.
    pub(super) fn flush(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<(), Broken> {
        pipeline.flush(now + self.cluster.timeout).map_err(|error| Broken::from(&error.source))
    }

    /// Sends the buffered requests, waits for the next response, and reads all that arrived with it. Returns their arrival time.
    pub(super) fn collect(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<Instant, Broken> {
        self.flush(pipeline, now)?;
        let deadline = now + self.cluster.timeout;
        let receive = |pipeline: &mut Pipeline| match pipeline.receive(deadline) {
            Ok(response) => Ok(response.status),
            Err(error) => Err(Broken::from(&error)),
        };
        let mut status = receive(pipeline)?;
        let arrived = Instant::now();
        let mut count = 0;
        loop {
            count += 1;
            self.moved |= status == Status::NotLeader;
            let sent = self.sent.pop_front().expect("every response belongs to a request that was pushed");
            if self.counts(sent.from, arrived) {
                self.tally.record(sent.operation, status, arrived.saturating_duration_since(sent.from));
            }
            if pipeline.outstanding() == 0 || !pipeline.has_response() {
                self.answers.add(count);
                return Ok(arrived);
            }
            status = receive(pipeline)?;
        }
    }

    /// Whether a request is part of the measurement. In a closed loop, its response must arrive within the window. In an open loop, the
    /// request must be due within it; otherwise the slowest requests, still in flight at the end, would be missed.
    fn counts(&self, from: Instant, arrived: Instant) -> bool {
        let moment = if self.schedule.is_some() { from } else { arrived };
        moment >= self.window.begin && moment < self.window.end
    }

    /// Counts all requests in flight as errors.
    fn give_up(&mut self, broken: Broken) {
        let now = Instant::now();
        while let Some(sent) = self.sent.pop_front() {
            if self.counts(sent.from, now) {
                self.tally.fail(broken.0, 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_and_a_broken_connection_have_different_names() {
        assert_eq!(Broken::from(&io::Error::from(io::ErrorKind::TimedOut)), Broken("timeout"));
        assert_eq!(Broken::from(&io::Error::from(io::ErrorKind::ConnectionReset)), Broken("connection"));
        assert_eq!(Broken::from(&io::Error::from(io::ErrorKind::UnexpectedEof)), Broken("connection"));
    }
}
