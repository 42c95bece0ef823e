//! The calls of one connection: opens them within its limit, and keeps those that were cancelled until their work has
//! ended.

use super::memory::{Charge, ConnectionMemory};
use super::steering::Handshake;
use super::wakeups::Wakeups;
use crate::protocols::etcd::call::{Call, Head, Method, Service};
use crate::protocols::etcd::metrics::EtcdMetrics;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::budgets::memory::{ClientMemory, Share};
use crate::service::limits::{ETCD_CALLS_MAX, ETCD_STREAMING_CALLS_MAX, Limits};
use crate::service::users::caller::Caller;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A client's deadline passes a little before the server's, and it then cancels the call. That counts as a timeout.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);

/// What all exchanges of a connection share.
pub(super) struct Calls {
    cancelled: Vec<OpenCall>,
    pub(super) service: Box<dyn Service>,
    pub(super) wakeups: Arc<Wakeups>,
    pub(super) limits: Limits,
    pub(super) output: Share,
    pub(super) memory: Rc<ConnectionMemory>,
    counts: Rc<Counts>,
    /// No further call is accepted. Calls that have their request are still answered, and all others end.
    pub(super) is_stopping: bool,
    /// The client is asked to close the connection. Open-ended calls end, and all others are served.
    pub(super) is_draining: bool,
    pub(super) handshake: Handshake,
    /// The client was told to use another node.
    pub(super) is_dismissed: bool,
    /// How many calls may be open. It never falls.
    pub(super) open_max: usize,
    /// When an exchange was last at work.
    pub(super) last_active: Instant,
}

struct Counts {
    /// Includes the cancelled calls that are still at work. Otherwise a client could start any amount of work by
    /// resetting its streams.
    open: Cell<usize>,
    streaming: Cell<usize>,
    metrics: Arc<EtcdMetrics>,
}

/// A call of the service, with its memory. It is counted in the metrics when it is dropped.
pub(super) struct OpenCall {
    pub(super) call: Box<dyn Call>,
    pub(super) method: Method,
    pub(super) charge: Charge,
    began: Instant,
    deadline: Option<Instant>,
    outcome: Code,
    counts: Rc<Counts>,
}

impl Calls {
    pub(super) fn new(
        service: Box<dyn Service>,
        caller: Arc<Caller>,
        wakeups: Arc<Wakeups>,
        limits: &Limits,
        memory: &ClientMemory,
        metrics: Arc<EtcdMetrics>,
    ) -> Calls {
        Calls {
            cancelled: Vec::new(),
            service,
            wakeups,
            limits: limits.clone(),
            output: memory.output.clone(),
            memory: ConnectionMemory::new(caller, memory, limits),
            counts: Rc::new(Counts { open: Cell::new(0), streaming: Cell::new(0), metrics }),
            is_stopping: false,
            is_draining: false,
            handshake: Handshake::New,
            is_dismissed: false,
            open_max: ETCD_CALLS_MAX,
            last_active: Instant::now(),
        }
    }

    pub(super) fn is_unauthenticated(&self) -> bool {
        self.memory.caller.is_unauthenticated()
    }

    pub(super) fn open(&mut self, head: Head, now: Instant) -> Result<OpenCall, Status> {
        if self.counts.open.get() >= self.open_max {
            return Err(Status::TOO_MANY_REQUESTS);
        }
        let Head { method, deadline, .. } = head;
        if method.is_open_ended() && self.counts.streaming.get() >= ETCD_STREAMING_CALLS_MAX {
            let text = format!(
                "a connection may have {ETCD_STREAMING_CALLS_MAX} streams of watches and keep-alives, and calls that \
                 wait for a lock; close some, or open another connection"
            );
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        let call = self.service.open(head)?;
        self.counts.open.update(|open| open + 1);
        if method.is_open_ended() {
            self.counts.metrics.streams.raise();
            self.counts.streaming.update(|streaming| streaming + 1);
            if self.counts.streaming.get() > ETCD_CALLS_MAX / 2 {
                self.open_max = ETCD_CALLS_MAX + ETCD_STREAMING_CALLS_MAX;
            }
        }
        Ok(OpenCall {
            call,
            method,
            charge: Charge::new(&self.memory),
            began: now,
            deadline,
            outcome: Code::Cancelled,
            counts: Rc::clone(&self.counts),
        })
    }

    /// Counts a call that was never opened. `method` is `None` if it is not served.
    pub(super) fn count_refused(&self, method: Option<Method>, code: Code) {
        self.counts.metrics.count(method, code);
    }

    /// Takes a call whose replies nobody will read. It ends in [`Calls::drop_cancelled`].
    pub(super) fn cancel(&mut self, mut call: OpenCall, outcome: Code) {
        call.outcome = outcome;
        self.cancelled.push(call);
    }

    /// Drops the cancelled calls whose work has ended.
    pub(super) fn drop_cancelled(&mut self) {
        self.cancelled.retain_mut(|open| open.call.cancel());
    }

    pub(super) fn has_cancelled(&self) -> bool {
        !self.cancelled.is_empty()
    }
}

impl OpenCall {
    /// Drops a call that the service has ended.
    pub(super) fn finish(mut self, outcome: Code, now: Instant) {
        self.outcome = outcome;
        if !self.method.is_open_ended() {
            self.counts.metrics.observe(self.method, now - self.began);
        }
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.counts.open.update(|open| open - 1);
        let is_due = |deadline| Instant::now() + DEADLINE_MARGIN >= deadline;
        if self.outcome == Code::Cancelled && !self.method.is_open_ended() && self.deadline.is_some_and(is_due) {
            self.outcome = Code::DeadlineExceeded;
        }
        self.counts.metrics.count(Some(self.method), self.outcome);
        if self.method.is_open_ended() {
            self.counts.metrics.streams.lower();
            self.counts.streaming.update(|streaming| streaming - 1);
        }
    }
}
