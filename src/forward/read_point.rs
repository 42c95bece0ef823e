//! Both ends of the request for a read point; `replica/follower_reads.rs` has the rules.
//!
//! A link neither loses nor reorders frames, and has one request in flight, so an answer needs no id. Whatever goes
//! wrong, the read fails without effect, and is then forwarded.

use crate::dispatch::expire::overdue_time;
use crate::dispatch::node::NodeContext;
use crate::dispatch::nonblocking;
use crate::forward::frames::{FrameKind, READS_LANE};
use crate::forward::outbox::Outbox;
use crate::raft::NodeId;
use crate::replica::awaited::AwaitedIndex;
use crate::replica::control::Control;
use crate::replica::event::send_control;
use crate::replica::follower_reads::{ReadPoint, ReadRounds, Verdict, followed_term, judge};
use crate::replica::position::PublishedPosition;
use crate::runtime::latch::Latch;
use crate::runtime::promise::{Promise, Waker};
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::{Fields, Malformed};
use parking_lot::{Mutex, MutexGuard};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How often a waiting read must be polled.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A node that takes longer to apply a read point is behind, as with a full disk or a snapshot.
const LAG_MAX: Duration = Duration::from_millis(20);
/// It then forwards all reads for this long.
const PAUSE: Duration = Duration::from_secs(1);
/// How long the leader waits for a ReadIndex round.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the link's reader yields to the threads of a round, before it starts the next.
const YIELDS_MAX: usize = 16;
const REFUSAL: &[u8] = &[];

/// The reads that share a request.
#[derive(Default)]
struct Round {
    /// The point with the time of its arrival, or `None` if the round has failed.
    answer: OnceLock<Option<(ReadPoint, Instant)>>,
    /// Opens when the point is applied, or when there will be none.
    latch: Arc<Latch>,
}

/// The requests for read points on one link.
pub(crate) struct ReadPoints {
    leader: NodeId,
    node: Arc<NodeContext>,
    position: Arc<PublishedPosition>,
    outbox: Arc<Outbox>,
    state: Mutex<Requests>,
}

#[derive(Default)]
struct Requests {
    rounds: ReadRounds<Arc<Round>>,
    /// The term in the last request.
    term: u64,
    paused_at: Option<Instant>,
}

impl Requests {
    fn fail_all(&mut self) {
        while let Some(round) = self.rounds.finish() {
            // One that has its answer waits for the Raft thread, or has ended.
            if round.answer.set(None).is_ok() {
                round.latch.open();
            }
            self.rounds.start();
        }
    }
}

impl ReadPoints {
    pub(super) fn new(
        leader: NodeId,
        node: Arc<NodeContext>,
        position: Arc<PublishedPosition>,
        outbox: Arc<Outbox>,
    ) -> Arc<ReadPoints> {
        Arc::new(ReadPoints { leader, node, position, outbox, state: Mutex::default() })
    }

    /// Asks for the read point of reads that have arrived. Returns `None` if they must be forwarded.
    pub(crate) fn join(self: &Arc<Self>) -> Option<PendingRead> {
        if !Feature::FollowerReads.is_available_at(self.node.level()) {
            return None;
        }
        let mut state = self.state.lock();
        state.paused_at = state.paused_at.filter(|time| time.elapsed() < PAUSE);
        if state.paused_at.is_some() {
            return None;
        }
        let round = Arc::clone(state.rounds.join());
        self.ask(state);
        Some(PendingRead { source: Arc::clone(self), round })
    }

    fn followed_term(&self) -> Option<u64> {
        followed_term(&self.position.latest(), self.leader)
    }

    /// Sends the next request, if one is due.
    fn ask(&self, mut state: MutexGuard<'_, Requests>) {
        if state.rounds.start().is_none() {
            return;
        }
        let Some(term) = self.followed_term() else { return state.fail_all() };
        state.term = term;
        drop(state);
        if !self.outbox.send_at_once(FrameKind::ReadRequest, READS_LANE, &[&term.to_le_bytes()]) {
            self.close();
        }
    }

    /// Handles the leader's answer, on the link's reading thread.
    pub(super) fn receive(&self, payload: &[u8]) -> Result<(), Malformed> {
        let point = self.decode(payload)?;
        let state = self.state.lock();
        let round = state.rounds.asked().cloned().ok_or_else(|| Malformed("an unasked read point".to_owned()))?;
        let term = state.term;
        drop(state);
        // The other two references are `round` and the one in `state`.
        let waiting = || Arc::strong_count(&round).saturating_sub(2);
        let is_shared = waiting() > 1;
        round.answer.get_or_init(|| point.map(|point| (point, Instant::now())));
        match point {
            Some(point) => self.await_point(&round, term, point),
            None => round.latch.open(),
        }
        // The OS scheduler favours the threads of links, so a busy node would send a request for every few reads.
        for _ in (0..YIELDS_MAX).take_while(|_| is_shared && waiting() > 0) {
            std::thread::yield_now();
        }
        let mut state = self.state.lock();
        state.rounds.finish();
        self.ask(state);
        Ok(())
    }

    fn decode(&self, payload: &[u8]) -> Result<Option<ReadPoint>, Malformed> {
        if payload == REFUSAL {
            return Ok(None);
        }
        let mut fields = Fields::new(payload);
        let point = ReadPoint { index: fields.u64()?, overdue: fields.u64()? };
        // A root secret is a file of each node, and this one may lack it.
        let checks_logins_alike = fields.flag()? == self.node.users.require_login();
        Ok(checks_logins_alike.then_some(point))
    }

    /// Has the round's latch opened as soon as this node has applied `point`.
    fn await_point(&self, round: &Round, term: u64, point: ReadPoint) {
        let attached = self.node.attached.get().expect("a node that knows the feature level has recovered its log");
        if attached.values.store.applied() >= point.index {
            return round.latch.open();
        }
        let awaited = AwaitedIndex { term, index: point.index, latch: Arc::downgrade(&round.latch) };
        send_control(&attached.raft.reads, &attached.raft.read_index, Control::AwaitIndex(awaited));
    }

    /// Fails the reads without an answer, after the outbox has closed.
    pub(super) fn close(&self) {
        self.state.lock().fail_all();
    }
}

/// Reads of one client that wait for their read point.
pub(crate) struct PendingRead {
    source: Arc<ReadPoints>,
    round: Arc<Round>,
}

pub(crate) enum ReadState {
    Waiting,
    /// From now on, a lookup on this node is linearizable.
    Ready(ReadPoint),
    Failed,
}

impl PendingRead {
    /// Has `wake` called when it is worth polling. The caller must then poll once.
    pub(crate) fn notify(&self, wake: &Waker) {
        self.round.latch.notify(wake);
    }

    pub(crate) fn poll(&self) -> ReadState {
        if self.round.latch.is_open() {
            return self
                .round
                .answer
                .get()
                .and_then(Option::as_ref)
                .map_or(ReadState::Failed, |(point, _)| ReadState::Ready(*point));
        }
        match self.round.answer.get().and_then(Option::as_ref) {
            Some((_, arrived)) if arrived.elapsed() >= LAG_MAX => {
                self.source.state.lock().paused_at = Some(Instant::now());
                ReadState::Failed
            }
            None if self.source.followed_term().is_none() => ReadState::Failed,
            _ => ReadState::Waiting,
        }
    }

    /// Sleeps until it is ready. Returns `None` if it fails, or once `may_wait` is false.
    pub(crate) fn wait(self, may_wait: impl Fn() -> bool) -> Option<ReadPoint> {
        loop {
            self.round.latch.wait(POLL_INTERVAL);
            match self.poll() {
                ReadState::Ready(point) => return Some(point),
                ReadState::Waiting if may_wait() => {}
                ReadState::Waiting | ReadState::Failed => return None,
            }
        }
    }
}

/// Answers a request of `follower`, at once or after a ReadIndex round.
pub(super) fn serve(
    node: &NodeContext,
    position: &PublishedPosition,
    follower: NodeId,
    term: u64,
    outbox: &Arc<Outbox>,
) {
    let requires_login = [u8::from(node.users.require_login())];
    let encode =
        |point: ReadPoint| [&point.index.to_le_bytes()[..], &point.overdue.to_le_bytes(), &requires_login].concat();
    let answer = |payload: &[u8]| {
        outbox.send_at_once(FrameKind::ReadPoint, READS_LANE, &[payload]);
    };
    let Some(attached) = node.attached.get() else { return answer(REFUSAL) };
    let overdue = || overdue_time(attached).map(|(_, time)| time);
    match judge(follower, term, &position.latest(), &attached.raft.read_index, &attached.values.store, overdue) {
        Verdict::Refused => answer(REFUSAL),
        Verdict::Confirmed(point) => answer(&encode(point)),
        Verdict::Unconfirmed(point) => {
            let outbox = Arc::clone(outbox);
            let payload = encode(point);
            // This may run on the Raft thread, which must not wait for the lock of a TLS session.
            let promise = Promise::with_callback(move |round: Result<_, _>| {
                outbox.send(FrameKind::ReadPoint, READS_LANE, &[if round.is_ok() { &payload } else { REFUSAL }]);
            });
            nonblocking::confirm(node, attached, term, Instant::now() + CONFIRMATION_TIMEOUT, promise);
        }
    }
}

#[cfg(test)]
mod tests;
