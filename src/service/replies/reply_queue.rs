//! The replies of one client, shared by all threads that answer it. The thread that completes the oldest open request
//! also sends all replies that are ready, without blocking. That is measurably faster than waking the client's thread.
//!
//! The Raft thread only *tries* the lock. If another thread holds it, the change goes into a backlog, which the holder
//! checks after unlocking, so no change is lost. The client's thread adds new slots in the same way: the lock is held
//! during a send, and the client's next request may arrive before that send returns.
//!
//! The flusher sends whatever the socket does not accept immediately. The client's thread can therefore sleep in a
//! plain blocking receive, which costs one system call per request instead of two.

use crate::replica::event::Slot as SlotId;
use crate::replica::outcome::Outcome;
use crate::runtime::grants::step;
use crate::runtime::memory;
use crate::runtime::metrics::Metrics;
use crate::runtime::promise::Waker;
use crate::runtime::slow::{ClientLabel, SlowClient};
use crate::service::budgets::memory::{ClientMemory, Reservation, Share};
use crate::service::budgets::message_holders::MessageHolder;
use crate::service::cluster::node_view::NodeView;
use crate::service::replies::chunks::Streamer;
use crate::service::replies::flusher::{BlockedClient, Flusher, StallLimits};
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::slots::{LatencyRecorder, ReplySlot, ReplySlots, Wait, WrittenEntry};
use crate::service::replies::unsent_messages::SharedMessage;
use parking_lot::Mutex;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, fence};
use std::thread::Thread;
use std::time::{Duration, Instant};
use std::{fmt, io};

/// A client that has read nothing for this long while it keeps sending is assumed to send its whole pipeline before it
/// reads.
const SENDS_FIRST_TIME: Duration = Duration::from_millis(100);
/// A subscriber may pause for any time while it has fewer bytes of unread replies. A longer reply may pin files.
const PAUSED_REPLY_BYTES: usize = 64 << 10;

/// The destination of replies: a socket, or a forwarded batch. All methods are called under the queue's lock, and must
/// not block.
pub(crate) trait ReplySink: Send + Sync {
    /// Writes without blocking. Returns how many bytes were accepted, and whether any byte was actually sent.
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)>;

    /// Returns how many accepted bytes may still be buffered.
    fn buffered(&self) -> usize {
        0
    }

    /// Whether accepted bytes wait for their turn on a link to another node. That ends without the client's help.
    fn is_link_congested(&self) -> bool {
        false
    }

    /// Returns the descriptor to poll while the sink is blocked. A sink without one must call [`ReplyQueue::resume`].
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    /// Whether the client may pause, as far as its protocol and the budgets of its requests are concerned.
    fn may_pause(&self) -> bool {
        false
    }

    /// Whether an authenticated client has sent requests that were not read yet.
    fn has_input(&self) -> bool {
        false
    }

    /// Whether authentication is required and the client has not logged in. Such clients are evicted first.
    fn is_unauthenticated(&self) -> bool {
        false
    }

    /// Whether the client has closed at least its sending side.
    fn has_hung_up(&self) -> bool {
        false
    }

    /// Asks the node of a forwarded client for its [`ClientLabel`], on behalf of an entry of SLOWLOG. A sink asks only
    /// once, and returns the entry that the answer will name.
    fn ask_for_label(&self, entry: u64) -> u64 {
        entry
    }

    /// Called after a message or an invalidation was queued.
    fn note_push(&self) {}

    /// Adds the frames of [`ReplyQueue::checkpoint_ahead`], now that it has all replies of `slots`. Returns false if
    /// those replies must not reach the client.
    fn add_checkpoint(&self, _frames: &[u8], _slots: &ReplySlots) -> bool {
        unreachable!("only a proxy's attachment has checkpoints")
    }

    /// Closes the sink. Nothing is offered afterwards.
    fn close(&self);

    /// Called once after [`ReplyQueue::finish`], when no request is in flight and nothing is left to send.
    fn finished(&self) {}
}

/// The sink of [`ReplyQueue::detached`].
struct NoClient;

impl ReplySink for NoClient {
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        Ok((bytes.len(), true))
    }

    fn close(&self) {}
}

/// The services that all reply queues of a node share.
pub(crate) struct Outlet {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) cluster: Arc<dyn NodeView>,
    pub(crate) memory: ClientMemory,
    pub(crate) flusher: Flusher,
}

/// The replies of one client. A request carries it to the Raft thread and back.
pub struct ReplyQueue {
    id: u64,
    pub(crate) label: Mutex<ClientLabel>,
    sink: Arc<dyn ReplySink>,
    outlet: Arc<Outlet>,
    state: Mutex<QueueState>,
    backlog: Mutex<Vec<DeferredChange>>,
    has_backlog: AtomicBool,
    /// Written only by the client's thread.
    next_slot: AtomicU64,
    /// The slots before this one have their final replies.
    settled: AtomicU64,
    has_returned: AtomicBool,
    processor: AtomicUsize,
    is_worker: AtomicBool,
}

#[derive(Default)]
struct QueueState {
    slots: ReplySlots,
    /// Set while the sink is blocked: the time of its last progress.
    blocked: Option<Instant>,
    /// Whether the flusher is watching this queue.
    watched: bool,
    waiter: Option<(Wait, Thread)>,
    /// The bytes that are charged to [`QueueState::share`].
    charged: usize,
    /// See [`ReplyQueue::dedicate_to_watches`].
    has_watches: bool,
    /// Its part of the message share, if the client has ever subscribed.
    message_memory: Option<Reservation>,
    finishing: bool,
    /// See [`ReplyQueue::checkpoint_ahead`].
    checkpoint: Option<Vec<u8>>,
}

impl QueueState {
    /// The share that holds the unsent bytes.
    fn share<'a>(&self, memory: &'a ClientMemory) -> &'a Share {
        if self.has_watches { &memory.watch } else { &memory.output }
    }

    /// Changes the charge to that share to `bytes`.
    fn charge(&mut self, memory: &ClientMemory, bytes: usize) {
        self.share(memory).replace(self.charged, bytes);
        self.charged = bytes;
    }
}

enum DeferredChange {
    Outcomes(Vec<(SlotId, Outcome)>),
    Slots(Vec<ReplySlot>),
}

impl SlowClient for ReplyQueue {
    fn identify(&self, entry: u64) -> (u64, ClientLabel) {
        let label_request = self.ask_for_label(entry);
        (label_request, self.label.lock().clone())
    }
}

impl ReplyQueue {
    /// Creates a queue. `id` identifies the client.
    pub(crate) fn new(id: u64, sink: Arc<dyn ReplySink>, outlet: Arc<Outlet>) -> ReplyQueue {
        ReplyQueue {
            id,
            label: Mutex::default(),
            sink,
            outlet,
            state: Mutex::default(),
            backlog: Mutex::default(),
            has_backlog: AtomicBool::new(false),
            next_slot: AtomicU64::new(0),
            settled: AtomicU64::new(0),
            has_returned: AtomicBool::new(false),
            processor: AtomicUsize::new(0),
            is_worker: AtomicBool::new(false),
        }
    }

    /// Creates a queue that discards its replies, for requests whose sender needs only their outcomes.
    pub(crate) fn detached(outlet: &Arc<Outlet>) -> Arc<ReplyQueue> {
        Arc::new(ReplyQueue::new(0, Arc::new(NoClient), Arc::clone(outlet)))
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// See [`ReplySink::ask_for_label`].
    pub(crate) fn ask_for_label(&self, entry: u64) -> u64 {
        self.sink.ask_for_label(entry)
    }

    pub(crate) fn recorder(&self) -> LatencyRecorder<'_> {
        LatencyRecorder { metrics: &self.outlet.metrics, client: Some(self) }
    }

    pub(crate) fn output_share(&self) -> &Share {
        &self.outlet.memory.output
    }

    /// Returns the CPU on which the client's packets last arrived, or 0.
    pub(crate) fn processor(&self) -> usize {
        self.processor.load(Relaxed)
    }

    pub(crate) fn set_processor(&self, processor: usize) {
        self.processor.store(processor, Relaxed);
    }

    /// Notes that the client pops items, which would be lost with its unread replies.
    pub(crate) fn note_worker(&self) {
        self.is_worker.store(true, Relaxed);
    }

    /// Returns the id that the next pushed slot will get.
    pub(crate) fn next_slot(&self) -> SlotId {
        self.next_slot.load(Relaxed)
    }

    /// Returns a slot before which all have their final replies. Takes no lock, so it may lag.
    pub(crate) fn settled(&self) -> SlotId {
        self.settled.load(Relaxed)
    }

    /// Whether a request waits to be resent. Takes no lock, so it is current only after a [`ReplyQueue::wait`].
    pub(crate) fn has_returned(&self) -> bool {
        self.has_returned.load(Relaxed)
    }

    /// See [`ReplySink::has_hung_up`].
    pub(crate) fn has_hung_up(self: &Arc<Self>) -> bool {
        self.with(|_| self.sink.has_hung_up())
    }

    /// See [`ReplySink::is_link_congested`].
    pub(crate) fn is_link_congested(self: &Arc<Self>) -> bool {
        self.with(|_| self.sink.is_link_congested())
    }

    /// Answers some slots, in any order; each slot exactly once. Never blocks, so the Raft thread may call it.
    ///
    /// # Panics
    /// If a slot is not open, or its outcome is of the wrong kind.
    pub fn complete(self: &Arc<Self>, outcomes: impl IntoIterator<Item = (SlotId, Outcome)>) {
        match self.state.try_lock() {
            Some(mut state) => {
                self.apply_backlog(&mut state);
                self.apply_outcomes(outcomes, &mut state);
                self.after_change(&mut state);
            }
            None => self.defer(DeferredChange::Outcomes(outcomes.into_iter().collect())),
        }
        self.drain_backlog();
    }

    /// Answers slots with replies from the executor, each with the entry of its command.
    pub(crate) fn executed(
        self: &Arc<Self>,
        replies: impl IntoIterator<Item = (SlotId, Reply<'static>, Option<WrittenEntry>)>,
        streamer: &Streamer,
    ) {
        let now = Instant::now();
        let cost = self.with_progress(|slots| {
            let mut cost = 0;
            for (id, reply, entry) in replies {
                cost += slots.executed(id, &reply, entry, now, self.recorder(), streamer);
            }
            cost
        });
        self.outlet.memory.in_flight.release(cost);
    }

    /// Adds slots, before their requests are submitted, and then calls `inspect`. If another thread holds the lock, the
    /// slots go to the backlog and `None` is returned. Only for the client's thread.
    pub(crate) fn push<T>(
        self: &Arc<Self>,
        slots: impl IntoIterator<Item = ReplySlot>,
        inspect: impl FnOnce(&ReplySlots) -> T,
    ) -> Option<T> {
        let mut next = self.next_slot();
        let seen = match self.state.try_lock() {
            Some(mut state) => {
                self.apply_backlog(&mut state);
                for slot in slots {
                    state.slots.push([slot]);
                    next += 1;
                }
                self.note_pipeline_progress(&mut state);
                self.after_change(&mut state);
                Some(inspect(&state.slots))
            }
            None => {
                let slots = Vec::from_iter(slots);
                next += slots.len() as u64;
                self.defer(DeferredChange::Slots(slots));
                None
            }
        };
        self.next_slot.store(next, Relaxed);
        self.drain_backlog();
        seen
    }

    /// Like [`Self::with`], for a change that adds the next part of a batch's replies.
    pub(crate) fn with_progress<T>(self: &Arc<Self>, add_replies: impl FnOnce(&mut ReplySlots) -> T) -> T {
        self.with_state(|state| {
            self.note_pipeline_progress(state);
            add_replies(&mut state.slots)
        })
    }

    /// Restarts the stall timeout of a client that sends its whole pipeline before it reads. Such a client cannot
    /// finish sending while the node answers its earlier requests.
    fn note_pipeline_progress(&self, state: &mut QueueState) {
        state.slots.sends_first = state.slots.sends_first && self.may_send_first(state);
        if state.slots.sends_first && state.blocked.is_some() {
            state.blocked = Some(Instant::now());
        }
    }

    /// Adds a reply without stored values. Only for the client's thread.
    pub(crate) fn push_reply(self: &Arc<Self>, format: ReplyFormat, reply: &Reply<'_>) {
        let mut encoded = Encoded::default();
        encoded.push(format, reply);
        self.push([ReplySlot::Ready(Box::new(encoded))], |_| ());
    }

    /// Adds a slot that the caller will fill, and returns its id. Only for the client's thread.
    pub(crate) fn reserve_slot(self: &Arc<Self>) -> SlotId {
        self.push([ReplySlot::Reserved], |_| ());
        self.next_slot() - 1
    }

    /// Must be called before the client gets its first message.
    pub(crate) fn expect_messages(self: &Arc<Self>) {
        let memory = &self.outlet.memory;
        let earlier = self.with_state(|state| state.message_memory.replace(memory.message.reservation()));
        if earlier.is_none() {
            memory.message_holders.add(self);
        }
    }

    /// Makes a message for any subscribers of this node. If memory is exhausted, that evicts the slowest ones.
    pub(in crate::service) fn new_message(&self, bytes: Vec<u8>) -> Arc<SharedMessage> {
        self.outlet.memory.make_room_for_message();
        SharedMessage::new(bytes, &self.outlet.memory.message)
    }

    /// Queues messages for a subscriber, and returns whether it is still open.
    pub(in crate::service) fn push_messages(
        self: &Arc<Self>,
        messages: impl IntoIterator<Item = Arc<SharedMessage>>,
    ) -> bool {
        self.push_unasked(|slots| {
            for message in messages {
                slots.push_message(message);
            }
        })
    }

    /// The same for a message that does not wait for the requests in flight.
    pub(crate) fn push_urgent_message(self: &Arc<Self>, bytes: Vec<u8>) -> bool {
        self.push_shared_urgently(self.new_message(bytes))
    }

    pub(in crate::service) fn push_shared_urgently(self: &Arc<Self>, message: Arc<SharedMessage>) -> bool {
        self.push_unasked(|slots| slots.push_urgent_message(message))
    }

    fn push_unasked(self: &Arc<Self>, push: impl FnOnce(&mut ReplySlots)) -> bool {
        // Messages behind a large reply are copied to the output share, and nothing else slows their publishers down.
        if self.outlet.memory.output.is_exhausted() && self.with(|slots| slots.is_streaming()) {
            Arc::clone(self).evict_for_memory();
        }
        self.with(|slots| {
            push(slots);
            self.sink.note_push();
            !slots.is_closed()
        })
    }

    /// Completes a subscriber's reserved slot with replies that count as a message, and so cause no backpressure.
    pub(crate) fn fill_as_message(self: &Arc<Self>, slot: SlotId, mut replies: Encoded) {
        replies.counts.report(&self.outlet.metrics);
        let message = self.new_message(replies.bytes);
        self.with(|slots| slots.fill_with_message(slot, message));
    }

    /// Whether the client may pause beyond the stall timeout, because it holds nothing that others need.
    fn may_pause(self: &Arc<Self>, must_unpin_files: bool) -> bool {
        let ClientMemory { output, in_flight, .. } = &self.outlet.memory;
        let holds_scarce = |slots: &mut ReplySlots| {
            output.is_above(2)
                || (slots.cost() > 0 && in_flight.is_scarce())
                || (slots.is_streaming() && must_unpin_files)
        };
        self.sink.may_pause() && !memory::is_short() && !self.with(holds_scarce)
    }

    /// Whether the client is exempt from the stall timeout.
    fn is_plain_subscriber(self: &Arc<Self>) -> bool {
        let has_few_replies = |slots: &ReplySlots| slots.unsent() < PAUSED_REPLY_BYTES && !slots.is_streaming();
        !self.sink.is_unauthenticated()
            && self.with_state(|state| state.message_memory.is_some() && has_few_replies(&state.slots))
    }

    /// Calls `change` under the lock, and sends what has become ready. Blocks on the lock, so the Raft thread must not
    /// call it.
    pub(crate) fn with<T>(self: &Arc<Self>, change: impl FnOnce(&mut ReplySlots) -> T) -> T {
        self.with_state(|state| change(&mut state.slots))
    }

    fn with_state<T>(self: &Arc<Self>, change: impl FnOnce(&mut QueueState) -> T) -> T {
        let mut state = self.state.lock();
        self.apply_backlog(&mut state);
        let result = change(&mut state);
        self.after_change(&mut state);
        drop(state);
        self.drain_backlog();
        result
    }

    /// Sleeps until `wait` is satisfied. Only for the client's thread.
    pub(crate) fn wait(self: &Arc<Self>, wait: Wait) -> Result<(), Closed> {
        loop {
            let (done, is_blocked) = self.with_state(|state| {
                // Any wait may depend on the client reading: the executor runs no commands of a client with many unsent
                // replies.
                let is_not_reading = state.blocked.is_some_and(|since| since.elapsed() >= SENDS_FIRST_TIME);
                let sends_first = state.slots.sends_first || (is_not_reading && self.sink.has_input());
                state.slots.sends_first = sends_first && self.may_send_first(state);
                let done = self.result_of(wait, state);
                state.waiter = done.is_none().then(|| (wait, std::thread::current()));
                (done, state.blocked.is_some())
            });
            if let Some(result) = done {
                return result;
            }
            step::pause();
            // An unpark between the unlock and this call is not lost.
            if is_blocked { std::thread::park_timeout(SENDS_FIRST_TIME) } else { std::thread::park() }
        }
    }

    /// Sleeps until all requests so far have their replies.
    pub(crate) fn wait_for_replies(self: &Arc<Self>) -> Result<(), Closed> {
        self.wait(Wait::Front(self.next_slot()))
    }

    fn result_of(&self, wait: Wait, state: &QueueState) -> Option<Result<(), Closed>> {
        if state.slots.is_closed() {
            return Some(Err(Closed));
        }
        let is_satisfied = state.slots.satisfies(wait) && (wait != Wait::Drained || self.sink.buffered() == 0);
        is_satisfied.then_some(Ok(()))
    }

    fn may_send_first(&self, state: &QueueState) -> bool {
        !state.has_watches && !self.outlet.memory.output.is_above(4)
    }

    /// From now on, charges unsent bytes to the share of the watches, so that a slow watcher holds up no other client.
    pub(crate) fn dedicate_to_watches(self: &Arc<Self>) {
        self.with_state(|state| {
            state.charge(&self.outlet.memory, 0);
            state.has_watches = true;
        });
    }

    /// While the sink is blocked and the client is not closed, returns the time since the sink last accepted a byte.
    pub(crate) fn stalled_for(self: &Arc<Self>) -> Option<Duration> {
        self.with_state(|state| if state.slots.is_closed() { None } else { state.blocked.map(|since| since.elapsed()) })
    }

    /// Like [`ReplyQueue::stalled_for`], but only for a subscriber, whom no timeout closes.
    pub(crate) fn subscriber_pause(self: &Arc<Self>) -> Option<Duration> {
        self.stalled_for().filter(|_| self.is_plain_subscriber())
    }

    /// Resumes sending after the sink has become writable.
    pub(crate) fn resume(self: &Arc<Self>) {
        self.with_state(|state| self.send(state));
    }

    /// Has the thread that sends the last reply so far also send the frames of a checkpoint, or close the sink.
    pub(crate) fn checkpoint_ahead(self: &Arc<Self>, frames: Vec<u8>) {
        self.with_state(|state| state.checkpoint = Some(frames));
    }

    /// Returns the frames of [`ReplyQueue::checkpoint_ahead`] if they still wait, and leaves them to the caller.
    pub(crate) fn take_checkpoint_back(self: &Arc<Self>) -> Option<Vec<u8>> {
        self.with_state(|state| state.checkpoint.take())
    }

    /// Declares that no more slots will be added. See [`ReplySink::finished`].
    pub(crate) fn finish(self: &Arc<Self>) {
        self.with_state(|state| state.finishing = true);
    }

    /// Drops unsent replies, closes the sink, and wakes the client's thread.
    pub(crate) fn close(self: &Arc<Self>) {
        self.with_state(|state| self.close_locked(state));
    }

    /// Closes the client, and logs and counts the eviction.
    pub(crate) fn evict(self: &Arc<Self>, reason: fmt::Arguments<'_>) {
        log::info!(target: "client_cut", "{self:?}: closed, {reason}");
        self.outlet.metrics.connections_cut.increment();
        self.close();
    }

    pub(crate) fn evict_slow_reader(self: &Arc<Self>) {
        self.evict(format_args!("the client read a large reply slowly while memory or disk space was short"));
    }

    fn close_locked(&self, state: &mut QueueState) {
        if !state.slots.is_closed() {
            state.slots.close();
            self.sink.close();
        }
    }

    fn defer(&self, change: DeferredChange) {
        let mut backlog = self.backlog.lock();
        backlog.push(change);
        self.has_backlog.store(true, SeqCst);
    }

    /// Applies the backlog until it is empty or another thread holds the lock.
    fn drain_backlog(self: &Arc<Self>) {
        loop {
            // Pairs with this fence in the other thread: either the thread that released the lock sees the new change,
            // or the thread that deferred the change finds the lock free.
            fence(SeqCst);
            if !self.has_backlog.load(Relaxed) {
                return;
            }
            let Some(mut state) = self.state.try_lock() else { return };
            self.apply_backlog(&mut state);
            self.after_change(&mut state);
        }
    }

    fn apply_backlog(&self, state: &mut QueueState) {
        if !self.has_backlog.load(SeqCst) {
            return;
        }
        let changes = {
            let mut backlog = self.backlog.lock();
            self.has_backlog.store(false, SeqCst);
            std::mem::take(&mut *backlog)
        };
        for change in changes {
            match change {
                DeferredChange::Outcomes(outcomes) => self.apply_outcomes(outcomes, state),
                DeferredChange::Slots(slots) => state.slots.push(slots),
            }
        }
        state.slots.advance();
    }

    fn apply_outcomes(&self, outcomes: impl IntoIterator<Item = (SlotId, Outcome)>, state: &mut QueueState) {
        let now = Instant::now();
        let Outlet { cluster, memory, .. } = &*self.outlet;
        let mut cost = 0;
        for (id, outcome) in outcomes {
            cost += state.slots.apply_outcome(id, outcome, now, cluster.as_ref(), self.recorder());
        }
        memory.in_flight.release(cost);
    }

    fn has_unsent(&self, state: &QueueState) -> bool {
        !state.slots.is_closed() && (state.slots.has_sendable() || self.sink.buffered() > 0)
    }

    /// Continues a large reply. The thread that copies its next chunk also sends it.
    fn poll_chunk(self: &Arc<Self>, state: &mut QueueState) {
        let queue = Arc::downgrade(self);
        let wake: Waker = Arc::new(move || {
            if let Some(queue) = queue.upgrade() {
                queue.resume();
            }
        });
        if !state.slots.poll_chunk(&wake) {
            self.close_locked(state);
        }
    }

    /// Offers replies to the sink until it blocks or none is ready. Returns whether it has sent any byte.
    fn send_replies(self: &Arc<Self>, state: &mut QueueState) -> bool {
        let mut has_progressed = false;
        loop {
            let is_streaming = state.slots.is_streaming();
            if is_streaming {
                self.poll_chunk(state);
            }
            if !self.has_unsent(state) {
                return has_progressed;
            }
            let bytes = state.slots.sendable(&self.outlet.metrics);
            let offered = bytes.len();
            let Ok((taken, has_sent)) = self.sink.offer(bytes) else {
                self.close_locked(state);
                return has_progressed;
            };
            state.slots.mark_sent(taken);
            has_progressed |= has_sent;
            if !is_streaming || taken == 0 || taken < offered {
                return has_progressed;
            }
        }
    }

    fn send(self: &Arc<Self>, state: &mut QueueState) {
        let mut has_progressed = false;
        if state.slots.messages.has_sendable() {
            match state.slots.messages.send(|bytes| self.sink.offer(bytes)) {
                Ok(has_sent) => has_progressed = has_sent,
                Err(_) => self.close_locked(state),
            }
        }
        if !state.slots.messages.has_sendable() {
            has_progressed |= self.send_replies(state);
        }
        if !self.has_unsent(state) {
            state.blocked = None;
            return;
        }
        let was_blocked = state.blocked.is_some();
        if has_progressed || !was_blocked {
            state.blocked = Some(Instant::now());
        }
        if !was_blocked {
            self.outlet.metrics.client_sends_blocked.increment();
        }
        if !was_blocked && let Some((_, thread)) = &state.waiter {
            // From now on the client's thread must check whether the client sends before it reads.
            thread.unpark();
        }
    }

    fn send_checkpoint_if_due(self: &Arc<Self>, state: &mut QueueState) {
        let is_due = self.result_of(Wait::Drained, state) == Some(Ok(()));
        let Some(frames) = state.checkpoint.take_if(|_| is_due) else { return };
        if self.sink.add_checkpoint(&frames, &state.slots) { self.send(state) } else { self.close_locked(state) }
    }

    /// Closes a blocked client whose replies pile up while the node's memory runs out. Hundreds of clients can do that
    /// within one round of the flusher.
    #[cold]
    fn evict_if_overdrawn(&self, state: &mut QueueState) {
        let has_grown = !state.slots.is_closed() && state.slots.unsent() > state.charged;
        let may_close = self.sink.descriptor().is_some() && !self.is_worker();
        if has_grown && may_close && state.share(&self.outlet.memory).is_exhausted() && memory::is_overdrawn() {
            log::info!(target: "client_cut", "{self:?}: closed, the node has no memory left for its unread replies");
            self.outlet.metrics.connections_cut.increment();
            self.close_locked(state);
        }
    }

    /// Runs after each change: sends ready replies unless the sink is blocked, and wakes the client's thread if its
    /// wait is over.
    fn after_change(self: &Arc<Self>, state: &mut QueueState) {
        state.slots.advance();
        let returned = state.slots.returned.first();
        self.has_returned.store(returned.is_some(), Relaxed);
        self.settled.store(state.slots.front().min(returned.unwrap_or(SlotId::MAX)), Relaxed);
        if state.blocked.is_none() {
            self.send(state);
        }
        if state.checkpoint.is_some() {
            self.send_checkpoint_if_due(state);
        }
        if state.blocked.is_some() && !state.watched {
            state.watched = true;
            self.outlet.flusher.watch(Arc::clone(self) as Arc<dyn BlockedClient>);
        }
        if state.blocked.is_some() {
            self.evict_if_overdrawn(state);
        }
        let unsent = if state.slots.is_closed() { 0 } else { state.slots.unsent() + self.sink.buffered() };
        state.charge(&self.outlet.memory, unsent);
        if let Some(memory) = &mut state.message_memory {
            memory.resize(state.slots.messages.own_memory());
        }
        let is_wait_over = state.waiter.as_ref().is_some_and(|(wait, _)| self.result_of(*wait, state).is_some());
        if is_wait_over && let Some((_, thread)) = state.waiter.take() {
            thread.unpark();
        }
        if state.finishing
            && state.slots.cost() == 0
            && (state.slots.is_closed() || state.slots.satisfies(Wait::Drained))
        {
            state.finishing = false;
            self.sink.finished();
        }
    }
}

/// The client has disconnected or was evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl BlockedClient for ReplyQueue {
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.sink.descriptor()
    }

    fn flush(self: Arc<Self>, limits: StallLimits) -> bool {
        let blocked = self.with_state(|state| {
            self.send(state);
            state.watched = state.blocked.is_some();
            state.blocked
        });
        if let Some(stalled) = blocked.map(|since| since.elapsed())
            && stalled >= limits.stall_time
            && !self.is_plain_subscriber()
            && !self.is_link_congested()
            && (stalled >= limits.stall_time.saturating_add(limits.pause_time)
                || !self.may_pause(limits.must_unpin_files))
        {
            self.evict(format_args!("the client read none of its replies for {stalled:.1?}"));
        }
        if self.with(|slots| slots.is_read_too_slowly()) {
            self.evict_slow_reader();
        }
        blocked.is_some()
    }

    fn has_stalled(self: Arc<Self>, time: Duration) -> bool {
        self.stalled_for().is_some_and(|stalled| stalled >= time) && !self.is_link_congested()
    }

    fn unsent(self: Arc<Self>) -> usize {
        self.with_state(|state| if state.has_watches { 0 } else { state.charged })
    }

    fn is_unauthenticated(&self) -> bool {
        self.sink.is_unauthenticated()
    }

    fn is_worker(&self) -> bool {
        self.is_worker.load(Relaxed)
    }

    fn evict_for_memory(self: Arc<Self>) {
        let unsent = Arc::clone(&self).unsent();
        self.evict(format_args!(
            "the client had {unsent} bytes of unread replies while the node's reply memory was exhausted"
        ));
    }
}

impl MessageHolder for ReplyQueue {
    fn message_bytes(self: Arc<Self>) -> usize {
        self.with(|slots| slots.messages.memory())
    }

    fn drop_messages(self: Arc<Self>) {
        let unread = Arc::clone(&self).message_bytes();
        self.evict(format_args!(
            "the subscriber had {unread} bytes of unread messages while the node's memory for messages was exhausted"
        ));
    }
}

impl Drop for ReplyQueue {
    fn drop(&mut self) {
        self.state.get_mut().charge(&self.outlet.memory, 0);
    }
}

impl fmt::Debug for ReplyQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client connection {}", self.id)
    }
}

#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz targets use only a part of it"))]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;
