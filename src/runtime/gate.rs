//! The gate at which all writes wait for the next group commit: direct writes in the Raft thread's inbox, and commands
//! in the inboxes of the executors. The [`Gatherer`] decides when it closes.
//!
//! When the gate opens, the executors run first, so that their entries and the direct writes share one append. The
//! gate only delays: it reorders no inbox, and each thread passes it at the deadline even if nobody opens it.

use crate::runtime::gather::{Gather, Gatherer, Turn};
use crate::runtime::mailbox::Waker;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How long direct writes wait for the entries of an executor.
const EXECUTOR_WAIT_MAX: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(crate) struct Gate {
    epoch: Instant,
    /// Nanoseconds since `epoch`, or 0 while the gate is open.
    closed_until: AtomicU64,
    /// The requests that have reached any inbox since the Raft thread last took requests.
    arrivals: AtomicUsize,
    /// The arrival with this number wakes the Raft thread.
    wanted: AtomicUsize,
    /// The clients of the entries that the executors have submitted, and that the Raft thread has not counted yet.
    executed: AtomicUsize,
    raft: OnceLock<Waker>,
    executors: [ExecutorState; 2],
}

#[derive(Debug, Default)]
struct ExecutorState {
    waker: OnceLock<Waker>,
    /// Whether the next opening must wake this executor. Plain writes do not pay for an idle executor.
    has_work: AtomicBool,
    /// Whether the gate stays open until this executor has run.
    is_awaited: AtomicBool,
}

fn wake(waker: &OnceLock<Waker>) {
    if let Some(waker) = waker.get() {
        waker.wake();
    }
}

impl Default for Gate {
    fn default() -> Gate {
        Gate {
            epoch: Instant::now(),
            closed_until: AtomicU64::new(0),
            arrivals: AtomicUsize::new(0),
            wanted: AtomicUsize::new(0),
            executed: AtomicUsize::new(0),
            raft: OnceLock::new(),
            executors: Default::default(),
        }
    }
}

impl Gate {
    /// Counts a request that was just sent to the Raft thread.
    pub(crate) fn count_request(&self) {
        if self.arrivals.fetch_add(1, SeqCst) + 1 == self.wanted.load(SeqCst) {
            wake(&self.raft);
        }
    }

    /// Counts a request that was just sent to an executor.
    pub(crate) fn count_command(&self, executor: usize) {
        self.note_work(executor);
        self.count_request();
    }

    pub(crate) fn add_executor(&self, executor: usize, waker: Waker) {
        self.executors[executor].waker.get_or_init(|| waker);
    }

    /// Has the next opening wake the executor. Call this before [`Gate::time_to_opening`].
    pub(crate) fn note_work(&self, executor: usize) {
        self.executors[executor].has_work.store(true, SeqCst);
    }

    /// Returns the longest time for which the gate stays closed, which is zero if it is open.
    pub(crate) fn time_to_opening(&self, now: Instant) -> Duration {
        (self.epoch + Duration::from_nanos(self.closed_until.load(SeqCst))).saturating_duration_since(now)
    }

    /// If so, the gate is open, and the executor must call [`Gate::end_run`] when it has run its commands.
    pub(crate) fn awaits(&self, executor: usize) -> bool {
        self.executors[executor].is_awaited.load(SeqCst)
    }

    pub(crate) fn end_run(&self, executor: usize) {
        self.executors[executor].is_awaited.store(false, SeqCst);
        wake(&self.raft);
    }

    /// Counts the clients of the entries that an executor is about to submit.
    pub(crate) fn count_executed(&self, clients: usize) {
        self.executed.fetch_add(clients, SeqCst);
    }

    fn close(&self, gather: Gather) {
        self.wanted.store(gather.count, SeqCst);
        self.closed_until.store((gather.until - self.epoch).as_nanos() as u64, SeqCst);
    }

    fn open(&self) {
        self.wanted.store(0, SeqCst);
        self.closed_until.store(0, SeqCst);
        for executor in &self.executors {
            if executor.has_work.swap(false, SeqCst) {
                executor.is_awaited.store(true, SeqCst);
                wake(&executor.waker);
            }
        }
    }

    fn awaits_any(&self) -> bool {
        self.executors.iter().any(|executor| executor.is_awaited.load(SeqCst))
    }
}

#[derive(Clone, Copy, Debug)]
enum GateState {
    Open,
    Closed(Gather),
    /// The executors run. Direct writes wait for them until this time.
    Opening(Instant),
}

/// The Raft thread's side of the gate. It reads no clock.
#[derive(Debug)]
pub(crate) struct Gatekeeper {
    gate: Arc<Gate>,
    gatherer: Gatherer,
    state: GateState,
    /// The requests that were taken while the gate was opening.
    taken: usize,
}

impl Gatekeeper {
    pub(crate) fn new(gate: &Arc<Gate>, waker: Waker) -> Gatekeeper {
        gate.raft.get_or_init(|| waker);
        Gatekeeper { gate: Arc::clone(gate), gatherer: Gatherer::default(), state: GateState::Open, taken: 0 }
    }

    /// Opens the gate if that is due. Returns for how long requests stay in the Raft thread's inbox at most, or `None`
    /// if the thread may take them.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<Duration> {
        // After each change, the arrivals are read again: the wanted one may have passed without a wake-up.
        while let GateState::Closed(current) = self.state {
            match self.gatherer.poll(self.gate.arrivals.load(SeqCst), now) {
                Some(gather) if gather == current => break,
                Some(gather) => self.close(gather),
                None => self.open(now),
            }
        }
        if matches!(self.state, GateState::Opening(_)) && !self.gate.awaits_any() {
            self.state = GateState::Open;
        }
        match self.state {
            GateState::Closed(Gather { until, .. }) | GateState::Opening(until) if now < until => Some(until - now),
            _ => {
                self.gate.arrivals.store(0, SeqCst);
                None
            }
        }
    }

    /// Returns the number of clients behind the entries that the Raft thread takes from an executor.
    pub(crate) fn take_executed(&self) -> usize {
        self.gate.executed.swap(0, SeqCst)
    }

    /// Records a turn, before its replies are sent. The arguments are those of [`Turn`].
    pub(crate) fn end_turn(&mut self, taken: usize, submitted: u64, answered: u64, now: Instant) {
        self.taken += taken;
        if matches!(self.state, GateState::Opening(_)) {
            return;
        }
        let taken = std::mem::take(&mut self.taken);
        let queued = self.gate.arrivals.load(SeqCst);
        match self.gatherer.after(Turn { taken, queued, submitted, answered }, now) {
            Some(gather) => self.close(gather),
            None => self.open(now),
        }
    }

    /// Opens the gate, and forgets the commits in flight. A node that does not lead, or hands over, gathers nothing.
    pub(crate) fn suspend(&mut self, now: Instant) {
        self.open(now);
        self.gatherer = Gatherer::default();
        self.taken = 0;
    }

    fn close(&mut self, gather: Gather) {
        self.state = GateState::Closed(gather);
        self.gate.close(gather);
    }

    fn open(&mut self, now: Instant) {
        if matches!(self.state, GateState::Closed(_)) {
            self.state = GateState::Opening(now + EXECUTOR_WAIT_MAX);
            self.gate.open();
        }
    }
}

#[cfg(test)]
mod tests;
