//! One client's requests in flight on this node: their admission, their timeouts, and the backpressure that stops the
//! client.

use crate::dispatch::node::NodeContext;
use crate::dispatch::request::Request;
use crate::executor::inbox::ReplyTo;
use crate::executor::numbered::{NumberedBatch, NumberedRequest};
use crate::executor::reserved_keys::ReservedKeys;
use crate::replica::admission::Blocked;
use crate::replica::event::Slot as SlotId;
use crate::runtime::deadline::Deadline;
use crate::runtime::grants::step;
use crate::runtime::memory::{self, Claim};
use crate::service::fault::Fault;
use crate::service::replies::format::Encoded;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::{Closed, ReplyQueue};
use crate::service::replies::slots::{ReplySlot, Wait};
use crate::service::users::access::Access;
use crate::service::users::caller::Principal;
use apexkv_client::protocol::Status;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Bytes of one client's commands that may wait for the executor.
pub(super) const EXECUTOR_WINDOW_BYTES: usize = 1 << 20;
/// How many batches in a row may be pushed without checking the queue's limits because another thread holds its lock.
const UNCHECKED_PUSHES_MAX: u32 = 2;
/// How often a waiting request checks whether earlier ones were answered or memory is free.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) const LATE: &str = "the request timed out while waiting for earlier requests; nothing was done";
const CROWDED: &str = "too many requests are waiting on this node; try again later";
const UNREAD_REPLIES: &str = "too many replies are waiting for clients that do not read them; try again later";

/// Under which conditions a client's requests run on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Always. If another node leads, the reply names it, and the client reconnects there.
    Redirected,
    /// While this node serves. During a handover they wait, and may be forwarded afterwards.
    Forwardable,
    /// Only in this term (in any term if it is 0). They come from another node, which will resend them, so they do not
    /// wait for a handover.
    Forwarded(u64),
}

impl Scope {
    /// Whether requests may run while this node serves in `term`, which is 0 if it does not serve.
    fn allows(self, term: u64) -> bool {
        match self {
            Scope::Redirected => true,
            Scope::Forwardable | Scope::Forwarded(0) => term > 0,
            Scope::Forwarded(wanted) => term == wanted,
        }
    }
}

/// Why requests did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interrupt {
    Closed,
    /// This node does not lead. The requests had no effect and got no reply, so the next leader may run them.
    NotLeading,
}

impl From<Closed> for Interrupt {
    fn from(_: Closed) -> Interrupt {
        Interrupt::Closed
    }
}

/// The principal that sent some requests, and the permissions with which they run.
pub(super) struct Requester<'a> {
    pub(super) principal: &'a Arc<Principal>,
    pub(super) access: Access,
}

/// An admitted batch. Its slots release its bytes when they are answered.
pub(super) struct Ticket {
    /// The term in which this node serves, or 0.
    pub(super) term: u64,
    /// What is left of its timeout.
    pub(super) timeout_ms: u32,
}

/// The path on which a client may have writes in flight. The two paths are not ordered with each other, so a client
/// uses one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WritePath {
    None,
    Direct,
    Executor,
}

/// The requests of one client. Only one thread at a time uses it.
pub(crate) struct Pipeline {
    pub(crate) node: Arc<NodeContext>,
    pub(crate) replies: Arc<ReplyQueue>,
    pub(crate) scope: Scope,
    /// The number of the next request to be dispatched.
    pub(crate) number: u64,
    /// If not 0, requests run only in this term, and are returned to the client's thread when it ends.
    pub(crate) term: u64,
    /// Set if the requests come from another node, which looks for their numbers in the log.
    pub(crate) numbered: Option<Arc<NumberedBatch>>,
    /// The start of the current requests' timeouts: their arrival, moved forward by each earlier reply. `None` if each
    /// timeout starts when its request is dispatched.
    pub(super) since: Option<Instant>,
    pub(super) path: WritePath,
    /// The weight of the last commands in a row that went to the executor without belonging there.
    pub(super) piggybacked_weight: usize,
    /// The first slot that was pushed after the current requests had arrived.
    pub(super) arrival: SlotId,
    /// Whether the current requests have been checked for overdue keys.
    pub(super) has_checked_expiry: bool,
    collects_own_entries: bool,
    unchecked_pushes: u32,
    in_flight_bytes: usize,
}

impl Pipeline {
    pub(crate) fn new(node: Arc<NodeContext>, replies: Arc<ReplyQueue>, scope: Scope) -> Pipeline {
        Pipeline {
            node,
            replies,
            scope,
            number: 1,
            term: 0,
            numbered: None,
            since: None,
            path: WritePath::None,
            piggybacked_weight: 0,
            arrival: 0,
            has_checked_expiry: false,
            collects_own_entries: false,
            unchecked_pushes: 0,
            in_flight_bytes: 0,
        }
    }

    /// Starts on newly arrived requests. `received` is their arrival time, if their timeouts count from it.
    pub(crate) fn begin(&mut self, received: Option<Instant>) {
        self.since = received.map(|received| self.since.map_or(received, |since| since.max(received)));
        self.arrival = self.replies.next_slot();
        self.has_checked_expiry = false;
        step::regain_patience();
    }

    /// Restarts the timeouts of later requests, because an earlier one got its reply at `time`.
    pub(crate) fn note_progress(&mut self, time: Instant) {
        self.since = self.since.map(|since| since.max(time));
    }

    /// Restarts the timeouts of later requests, because the client's thread has just answered some successfully.
    pub(super) fn note_answered(&mut self) {
        if self.since.is_some() {
            self.since = Some(Instant::now());
        }
    }

    /// Returns when the client's last requests arrived or were answered, if its timeouts count from then.
    pub(crate) fn last_progress(&self) -> Option<Instant> {
        self.since
    }

    /// Returns the deadline of the current requests, or `None` if each timeout starts when its request is dispatched.
    pub(crate) fn deadline(&self, timeout_ms: u32) -> Option<Deadline> {
        self.since.map(|since| Deadline::timeout_ms(since, timeout_ms))
    }

    /// Returns the rest of a timeout. Time spent behind long work does not count.
    pub(crate) fn time_left(&self, timeout_ms: u32) -> Duration {
        let Some(deadline) = self.deadline(timeout_ms) else { return Duration::from_millis(timeout_ms.into()) };
        self.node.shared.long_work.time_left(deadline, Instant::now())
    }

    /// See [`ReservedKeys::wait`]. `left_ms` is what is left of `timeout_ms`, which long work may extend.
    pub(super) fn wait_for_reserved_keys(
        &self,
        reserved: &ReservedKeys,
        records: &[u8],
        mut left_ms: u32,
        timeout_ms: u32,
    ) -> Option<u32> {
        loop {
            let result = reserved.wait(records, left_ms);
            if result.is_some() || self.since.is_none() {
                return result;
            }
            left_ms = self.time_left(timeout_ms).as_millis() as u32;
            if left_ms == 0 {
                return None;
            }
        }
    }

    /// Begins to collect the entries that hold only writes of this client. No request whose reply is a version may
    /// run meanwhile.
    pub(crate) fn collect_own_entries(&mut self) {
        self.collects_own_entries = true;
        self.replies.with(|slots| slots.own_entries = Some(Vec::new()));
    }

    pub(crate) fn collects_own_entries(&self) -> bool {
        self.collects_own_entries
    }

    /// Ends that, and returns their indexes. Some may be missing.
    pub(crate) fn take_own_entries(&mut self) -> Vec<u64> {
        self.collects_own_entries = false;
        self.replies.with(|slots| slots.own_entries.take()).unwrap_or_default()
    }

    /// Returns the cost of the requests that were in flight after the last batch.
    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    /// Waits for the client. The timeouts are suspended meanwhile.
    pub(crate) fn pause(&mut self, wait: Wait) -> Result<(), Closed> {
        let Some(since) = self.since else { return self.replies.wait(wait) };
        let began = Instant::now();
        self.replies.wait(wait)?;
        self.since = Some(since + began.elapsed());
        Ok(())
    }

    /// Waits until the client has read most of its replies.
    pub(crate) fn wait_for_client(&mut self) -> Result<(), Closed> {
        // A link accepts the whole credit of every batch, however slowly it sends.
        while memory::is_short() && self.replies.is_link_congested() {
            step::pause();
            std::thread::sleep(POLL_INTERVAL);
        }
        self.pause(Wait::UnsentBelow(memory::reply_buffer(self.node.shared.limits.unsent_bytes)))
    }

    /// Returns the number under which the request `at` places after the next one can be returned.
    pub(super) fn returnable(&self, at: usize) -> Option<NonZeroU64> {
        NonZeroU64::new(self.number + at as u64).filter(|_| self.term > 0)
    }

    /// Returns the request `at` places after the next one, if it belongs to a numbered batch.
    pub(super) fn numbered(&self, at: usize) -> Option<NumberedRequest> {
        self.numbered.as_ref().map(|batch| batch.request(self.number + at as u64))
    }

    /// Notes that no entry will hold the reply to the next request.
    pub(super) fn note_unrecorded(&self) {
        if let Some(request) = self.numbered(0) {
            request.note_unrecorded();
        }
    }

    /// Fails if an earlier request is known to be returned. It could not be resent once a later one has run.
    pub(super) fn check_order(&self) -> Result<(), Interrupt> {
        let follows_returned = match &self.numbered {
            Some(_) if self.replies.next_slot() == 0 => false,
            Some(batch) => batch.has_returned() || self.replies.with(|slots| slots.last().status) == Status::NotLeader,
            None => self.replies.has_returned(),
        };
        if follows_returned { Err(Interrupt::NotLeading) } else { Ok(()) }
    }

    /// Waits until no earlier request can be returned any more. That must precede a request which its node could not
    /// resend together with them.
    pub(super) fn wait_until_final(&mut self) -> Result<(), Interrupt> {
        if self.term > 0 || self.numbered.is_some() {
            self.wait_for_replies()?;
        }
        self.check_order()
    }

    /// Whether requests may run while this node serves in `term`, which is 0 if it does not serve.
    pub(super) fn allows(&self, term: u64) -> bool {
        self.scope.allows(term) && (self.term == 0 || self.term == term)
    }

    /// Switches to the path `next`. If the client has writes on the other path, first waits until they are answered.
    pub(super) fn switch_to(&mut self, next: WritePath) -> Result<(), Closed> {
        let uses_other_path = self.path != WritePath::None && self.path != next;
        if uses_other_path {
            self.replies.wait(Wait::Writes)?;
            // A long pipeline has no overall timeout while it succeeds. An unresponsive leader costs one timeout, not
            // one per command.
            if self.since.is_some() && !self.has_failed() {
                self.note_answered();
            }
        }
        self.path = next;
        Ok(())
    }

    /// Whether the last answered request ended as `Busy`, `Unknown` or `NotLeader`.
    pub(super) fn has_failed(&self) -> bool {
        let status = self.replies.with(|slots| slots.last().status);
        self.replies.has_returned() || matches!(status, Status::Busy | Status::Unknown | Status::NotLeader)
    }

    /// Waits until all requests have their replies, so that the next ones may run on another node.
    pub(crate) fn wait_for_replies(&mut self) -> Result<(), Closed> {
        self.switch_to(WritePath::None)?;
        self.in_flight_bytes = 0;
        self.replies.wait_for_replies()
    }

    /// Reserves `cost` bytes of the in-flight share, waiting if necessary. The inner error is the reply to the batch.
    pub(super) fn admit(
        &mut self,
        cost: usize,
        writes: bool,
        timeout_ms: u32,
    ) -> Result<Result<Ticket, Fault>, Interrupt> {
        self.check_order()?;
        let node = Arc::clone(&self.node);
        let admission = &node.outlet.memory.in_flight;
        let metrics = &node.outlet.metrics;
        let mut waiting_since: Option<Instant> = None;
        // While it waits: the client's oldest slot without a reply.
        let mut front: SlotId = 0;
        loop {
            let waited = match waiting_since {
                Some(began) if self.since.is_none() => began.elapsed(),
                _ => Duration::ZERO,
            };
            let left = self.time_left(timeout_ms).saturating_sub(waited);
            if left.is_zero() {
                metrics.client_batches_busy.increment();
                return Ok(Err(Fault::overload(if waiting_since.is_some() { CROWDED } else { LATE })));
            }
            let Err(blocked) = admission.try_enter(cost, writes) else {
                // Read the term after admission: only then does it last until the batch is answered, unless the leader
                // fails.
                let term = node.serving();
                if !self.allows(term) {
                    admission.release(cost);
                    return Err(Interrupt::NotLeading);
                }
                metrics.client_batches.increment();
                return Ok(Ok(Ticket { term, timeout_ms: left.as_micros().div_ceil(1000) as u32 }));
            };
            if matches!(blocked, Blocked::Quiescing) && matches!(self.scope, Scope::Forwarded(_)) {
                return Err(Interrupt::NotLeading);
            }
            if waiting_since.is_none() {
                waiting_since = Some(Instant::now());
                front = self.replies.with(|slots| slots.front());
            }
            step::pause();
            admission.wait(blocked, writes, Instant::now() + left.min(5 * POLL_INTERVAL));
            let new_front =
                self.replies.with(|slots| if slots.is_closed() { Err(Closed) } else { Ok(slots.front()) })?;
            if new_front > front {
                self.note_progress(Instant::now());
            }
            front = new_front;
        }
    }

    /// Like [`Pipeline::admit`], and lets the current step make `copies` of the requests. A batch that waits for memory
    /// holds none of the in-flight share, which would stop all other clients.
    pub(super) fn admit_with_copies(
        &mut self,
        requests: &[Request<'_>],
        copies: usize,
        cost: usize,
        writes: bool,
    ) -> Result<Result<Ticket, Fault>, Interrupt> {
        let began = self.since.is_none().then(Instant::now);
        let mut timeout_ms = requests[0].timeout_ms;
        let bytes_of = |request: &Request<'_>| request.call().map_or(0, |call| call.args.memory());
        let bytes = copies * requests.iter().map(bytes_of).sum::<usize>();
        loop {
            let admitted = self.admit(cost, writes, timeout_ms)?;
            if admitted.is_err() || step::try_cover(Claim::Request, bytes).is_ok() {
                return Ok(admitted);
            }
            self.node.outlet.memory.in_flight.release(cost);
            if let Err(shortage) = step::cover(Claim::Request, bytes, self.time_left(timeout_ms)) {
                return Ok(Err(shortage.into()));
            }
            if let Some(began) = began {
                timeout_ms = requests[0].timeout_ms.saturating_sub(began.elapsed().as_millis() as u32);
            }
        }
    }

    /// Returns how many copies of its requests the client keeps for the next leader.
    pub(super) fn kept_copies(&self) -> usize {
        usize::from(self.term > 0 && self.numbered.is_none())
    }

    /// Waits while the output share is exhausted; the flusher evicts the slowest client meanwhile. The inner error is
    /// the reply.
    pub(crate) fn wait_for_memory(&mut self, timeout_ms: u32) -> Result<Result<(), Fault>, Closed> {
        let mut deadline = None;
        while self.node.outlet.memory.output.is_exhausted() {
            let deadline = deadline.get_or_insert_with(|| Instant::now() + self.time_left(timeout_ms));
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(Err(Fault::overload(UNREAD_REPLIES)));
            }
            if self.replies.with(|slots| slots.is_closed()) {
                return Err(Closed);
            }
            step::pause();
            std::thread::sleep(left.min(POLL_INTERVAL));
        }
        Ok(Ok(()))
    }

    /// Adds the slots of a batch. If another thread holds the queue's lock, that thread is sending replies, so a few
    /// batches may be added without checking the limits.
    pub(super) fn push(&mut self, slots: impl IntoIterator<Item = ReplySlot>) {
        let capacity = self.capacity();
        let seen = self.replies.push(slots, |slots| {
            let has_capacity = !slots.is_closed() && slots.satisfies(capacity);
            (has_capacity, slots.cost())
        });
        match seen {
            Some((has_capacity, cost)) => {
                self.in_flight_bytes = cost;
                self.unchecked_pushes = if has_capacity { 0 } else { UNCHECKED_PUSHES_MAX + 1 };
            }
            None => self.unchecked_pushes += 1,
        }
    }

    /// Notes that replies were added outside [`Pipeline::push`], so the limits must be checked again.
    pub(crate) fn note_output(&mut self) {
        self.unchecked_pushes = UNCHECKED_PUSHES_MAX + 1;
    }

    /// Backpressure: waits until the client may have more requests open.
    pub(crate) fn wait_for_capacity(&mut self) -> Result<(), Closed> {
        if self.unchecked_pushes <= UNCHECKED_PUSHES_MAX {
            return Ok(());
        }
        self.unchecked_pushes = 0;
        self.pause(self.capacity())
    }

    fn capacity(&self) -> Wait {
        let limits = &self.node.shared.limits;
        let cost = if self.path == WritePath::Executor { EXECUTOR_WINDOW_BYTES } else { limits.unanswered_bytes };
        Wait::Capacity { unsent: limits.unsent_bytes, slots: limits.unanswered_requests, cost }
    }

    /// Answers requests with `reply` instead of running them, and returns their number. Requests that their protocol
    /// has answered keep that reply.
    pub(crate) fn answer(&mut self, requests: &[Request<'_>], reply: impl Into<Reply<'static>>) -> usize {
        self.note_unrecorded();
        let reply = reply.into();
        let mut encoded = Encoded::default();
        for request in requests {
            request.answer(&reply, &mut encoded);
        }
        self.push([ReplySlot::Ready(Box::new(encoded))]);
        requests.len()
    }

    pub(super) fn reply_to(&self) -> ReplyTo {
        ReplyTo::Client(Arc::clone(&self.replies))
    }
}

/// Appends a reply that the protocol has made to the slots of a batch. Consecutive replies share a slot.
pub(super) fn push_done(slots: &mut Vec<ReplySlot>, request: &Request<'_>, reply: &Reply<'_>) {
    if !matches!(slots.last(), Some(ReplySlot::Ready(_))) {
        slots.push(ReplySlot::Ready(Box::default()));
    }
    if let Some(ReplySlot::Ready(replies)) = slots.last_mut() {
        replies.push(request.format, reply);
    }
}
