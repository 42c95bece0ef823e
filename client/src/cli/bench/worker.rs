//! Drives one benchmark connection: keeps `--depth` requests in flight, records their latencies, and reconnects after a
//! leader change. Responses that arrive together share one clock read, one socket read and one write.

use super::keys::{KeyPicker, Rng};
use super::load::{RequestGenerator, RequestKind};
use super::options::BenchOptions;
use super::progress::ResponseCounter;
use super::schedule::{Schedule, Window};
use super::stats::BenchStats;
use crate::cli::cluster::ConnectionOptions;
use apexkv_client::Pipeline;
use apexkv_client::protocol::Status;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io;
use std::os::fd::AsFd;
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
    options: &'a BenchOptions,
    load: RequestGenerator,
    keys: KeyPicker,
    rng: Rng,
    number: u32,
    responses: &'a ResponseCounter,
    sent: VecDeque<InFlightRequest>,
    stats: BenchStats,
    window: Window,
    /// Only in an open loop.
    schedule: Option<Schedule>,
    /// The node has returned `NOT_LEADER`, so it gets no more requests.
    leader_moved: bool,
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
            stats: BenchStats::new(),
            window: Window { begin: now, end: now },
            schedule: None,
            leader_moved: false,
        }
    }

    /// Connects, drops `ready`, waits to receive the window, and sends requests until the window ends. Reconnects as
    /// needed.
    pub(crate) fn run(mut self, mut leader: String, ready: Sender<()>, window: &Receiver<Window>) -> BenchStats {
        let mut pipeline = self.connect(&leader);
        drop(ready);
        let Ok(window) = window.recv() else { return self.stats };
        self.window = window;
        let start = window.begin - self.options.warmup;
        self.schedule = self.options.rate.map(|rate| Schedule::new(start, rate, self.options.connections, self.number));
        while Instant::now() < window.end {
            let result = match &mut pipeline {
                Ok(pipeline) => self.drive(pipeline),
                Err(disconnect) => {
                    self.stats.fail(disconnect.0, 1);
                    Err(*disconnect)
                }
            };
            let Err(disconnect) = result else { break };
            self.fail_in_flight(disconnect);
            thread::sleep(RECONNECT_PAUSE);
            let remaining = window.end.saturating_duration_since(Instant::now()).max(RECONNECT_PAUSE);
            leader = self.cluster.find_leader(self.cluster.timeout.min(remaining)).unwrap_or(leader);
            pipeline = self.connect(&leader);
        }
        if let Some(schedule) = &self.schedule {
            self.stats.fail("unsent", schedule.unsent(&window));
        }
        self.stats
    }

    fn connect(&self, leader: &str) -> Result<Pipeline, Disconnect> {
        self.cluster
            .open(leader, Instant::now() + self.cluster.timeout)
            .map(Pipeline::new)
            .map_err(|_| Disconnect("connect"))
    }

    fn drive(&mut self, pipeline: &mut Pipeline) -> Result<(), Disconnect> {
        self.leader_moved = false;
        if self.schedule.is_some() { self.drive_open(pipeline) } else { self.drive_closed(pipeline) }
    }

    /// The closed loop: sends a new request for every response, until the window ends or the connection fails.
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

    /// The open loop: sends each request when it is due, unless `--depth` requests are in flight. Runs until every
    /// request sent has its response, or until the connection fails. Requests that are still waiting at the end of the
    /// window are not sent.
    fn drive_open(&mut self, pipeline: &mut Pipeline) -> Result<(), Disconnect> {
        let _ = disable_timer_slack();
        let depth = self.options.depth as usize;
        let mut now = Instant::now();
        loop {
            let mut next = self.next_due(now);
            while let Some(due) = next
                && due <= now
                && pipeline.outstanding() < depth
            {
                self.push(pipeline, due);
                self.advance();
                next = self.next_due(now);
            }
            now = match next {
                Some(due) if due > now && !pipeline.has_response() => {
                    self.flush(pipeline, now)?;
                    if wait_readable(pipeline, due - now)? {
                        self.collect_if_any(pipeline, now)?
                    } else {
                        Instant::now()
                    }
                }
                None if pipeline.outstanding() == 0 => return self.finish(),
                // `--depth` is reached, or there is nothing more to send: wait for a response.
                _ => self.collect(pipeline, now)?,
            };
        }
    }

    /// When the next request is due; `None` if no more are sent on this connection.
    fn next_due(&self, now: Instant) -> Option<Instant> {
        if self.leader_moved || now >= self.window.end {
            return None;
        }
        self.schedule.as_ref().map(|schedule| schedule.due()).filter(|due| *due < self.window.end)
    }

    fn advance(&mut self) {
        if let Some(schedule) = &mut self.schedule {
            schedule.advance();
        }
    }

    /// Reads responses. If no request is in flight, a readable socket means that the node has closed it.
    fn collect_if_any(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<Instant, Disconnect> {
        if pipeline.outstanding() == 0 { Err(Disconnect("connection")) } else { self.collect(pipeline, now) }
    }

    /// Returns the result of a connection that has no more requests in flight.
    fn finish(&self) -> Result<(), Disconnect> {
        if self.leader_moved { Err(Disconnect("moved")) } else { Ok(()) }
    }

    /// Queues a request whose latency is measured from `from`.
    fn push(&mut self, pipeline: &mut Pipeline, from: Instant) {
        let operation = self.load.next(&mut self.rng);
        let number = self.keys.pick(&mut self.rng);
        pipeline.push_frame(self.load.frame(operation, number));
        self.sent.push_back(InFlightRequest { operation, from });
    }

    /// Sends the buffered requests.
    fn flush(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<(), Disconnect> {
        pipeline.flush(now + self.cluster.timeout).map_err(|error| Disconnect::from(&error.source))
    }

    /// Sends the buffered requests, waits for the next response, and reads all that arrived with it. Returns their
    /// arrival time.
    fn collect(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<Instant, Disconnect> {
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
                self.stats.record(sent.operation, status, arrived.saturating_duration_since(sent.from));
            }
            if pipeline.outstanding() == 0 || !pipeline.has_response() {
                self.responses.add(count);
                return Ok(arrived);
            }
            status = receive(pipeline)?;
        }
    }

    /// Whether a request is part of the measurement. In a closed loop, its response must arrive within the window. In
    /// an open loop, the request must be due within it; otherwise the slowest requests, still in flight at the end,
    /// would be missed.
    fn is_measured(&self, from: Instant, arrived: Instant) -> bool {
        let moment = if self.schedule.is_some() { from } else { arrived };
        moment >= self.window.begin && moment < self.window.end
    }

    /// Counts all requests in flight as errors.
    fn fail_in_flight(&mut self, disconnect: Disconnect) {
        let now = Instant::now();
        while let Some(sent) = self.sent.pop_front() {
            if self.is_measured(sent.from, now) {
                self.stats.fail(disconnect.0, 1);
            }
        }
    }
}

/// Waits up to `timeout` for the socket to become readable, and returns whether it did.
fn wait_readable(pipeline: &Pipeline, timeout: Duration) -> Result<bool, Disconnect> {
    let time = Timespec::try_from(timeout).map_err(|_| Disconnect("connection"))?;
    let mut sockets = [PollFd::from_borrowed_fd(pipeline.as_fd(), PollFlags::IN)];
    match poll(&mut sockets, Some(&time)) {
        Ok(ready) => Ok(ready > 0),
        Err(rustix::io::Errno::INTR) => Ok(false),
        Err(_) => Err(Disconnect("connection")),
    }
}

/// Turns off timer slack for this thread. Otherwise Linux wakes it up to 50 microseconds late, which would count as
/// latency. A failure only makes the timing less precise.
fn disable_timer_slack() -> Result<(), rustix::io::Errno> {
    #[cfg(target_os = "linux")]
    rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1))?;
    Ok(())
}

#[cfg(test)]
mod tests;
