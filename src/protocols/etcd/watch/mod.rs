//! The Watch service. A call is a stream with any number of watches, each a range and a position in the history (see
//! [`crate::watch`]). Events are read only when the transport polls, so a slow client costs one message of memory.
//!
//! Unlike in etcd, a watch on one existing key that has not changed since before its start revision is never compacted,
//! and the watch id -1 is refused. A stream whose client has closed its sending side ends after its last watch.
//!
//! | file | contents |
//! |---|---|
//! | this one | the [`Call`], and how other threads wake or evict it |
//! | `stream` | the requests, the turns of the watches, and progress |
//! | `cursor` | one watch: from its position to its next events |

mod cursor;
#[cfg(any(test, fuzzing))]
pub(super) mod fixture;
mod stream;

use super::call::{Call, ReplyMessage, Step};
use super::header::Headers;
use super::kv::may_read;
use super::messages::ResponseHeader;
use super::status::{Status, denial};
use crate::runtime::metrics::Metrics;
use crate::runtime::promise::Waker;
use crate::service::budgets::memory::Reservation;
use crate::service::cluster::clock::machine_time;
use crate::service::users::caller::Principal;
use crate::storage::index::history_range::KeyRange;
use crate::watch::node::Watches;
use crate::watch::notifier::refresh;
use crate::watch::registry::Watcher;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use stream::{Next, Viewer, WatchStream};

/// A client that has not read a message after this long counts as blocked.
const READING_MS_MAX: u64 = 3_000;

/// A stream, as the notifier sees it.
struct Signals {
    wake: Waker,
    /// When the transport got the message that it has not sent yet; 0 if there is none.
    queued_at: AtomicU64,
    is_evicted: AtomicBool,
}

impl Watcher for Signals {
    fn wake(&self) {
        (self.wake)();
    }

    fn blocked_since(&self) -> Option<u64> {
        let queued_at = self.queued_at.load(SeqCst);
        (queued_at > 0).then(|| queued_at + READING_MS_MAX)
    }

    fn evict(&self) {
        self.is_evicted.store(true, SeqCst);
        (self.wake)();
    }

    /// All streams of a connection share its descriptor.
    fn has_descriptor(&self) -> bool {
        false
    }
}

/// Accompanies a message with events until it is sent.
struct Unsent {
    signals: Arc<Signals>,
    _memory: Reservation,
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.signals.queued_at.store(0, SeqCst);
    }
}

/// The client of a stream.
struct Caller {
    principal: Arc<Principal>,
    headers: Arc<Headers>,
    metrics: Arc<Metrics>,
}

impl Viewer for Caller {
    fn revision(&self) -> u64 {
        self.headers.revision()
    }

    fn header(&self, revision: u64) -> ResponseHeader {
        self.headers.at(revision)
    }

    fn check(&self, range: &KeyRange) -> Result<(), Status> {
        if may_read(self.principal.access().in_database(0), range) { Ok(()) } else { Err(denial(&self.principal)) }
    }

    fn count_denial(&self) {
        self.metrics.responses_denied.increment();
    }
}

/// A call of Watch.
pub(super) struct WatchCall {
    watches: Arc<Watches>,
    stream: WatchStream<Caller>,
    is_grpc: bool,
    signals: Arc<Signals>,
}

impl WatchCall {
    pub(super) fn new(
        watches: Arc<Watches>,
        principal: Arc<Principal>,
        headers: Arc<Headers>,
        metrics: Arc<Metrics>,
        wake: Waker,
        requires_leader: bool,
        is_grpc: bool,
    ) -> WatchCall {
        let signals = Arc::new(Signals { wake, queued_at: AtomicU64::new(0), is_evicted: AtomicBool::new(false) });
        let watcher = Arc::clone(&signals) as Arc<dyn Watcher>;
        let stream =
            WatchStream::new(Arc::clone(&watches), watcher, Caller { principal, headers, metrics }, requires_leader);
        WatchCall { watches, stream, is_grpc, signals }
    }
}

impl Call for WatchCall {
    fn wants_request(&self) -> bool {
        self.stream.wants_request()
    }

    fn receive(&mut self, message: Vec<u8>) {
        self.stream.receive(&message, machine_time());
    }

    /// A client of the gateway always sends its requests first, and its response stays open, as with etcd.
    fn end_requests(&mut self) {
        if self.is_grpc {
            self.stream.end_requests();
        }
    }

    fn poll(&mut self, instant: Instant) -> Step {
        let now = refresh(&self.watches);
        match self.stream.next(now) {
            Next::Wait(until) => {
                Step::Pending(until.map(|until| instant + Duration::from_millis(until.saturating_sub(now))))
            }
            Next::End(status) => Step::End(status),
            Next::Send(bytes, None) => Step::Message(ReplyMessage { bytes, rest: None, reservation: None }),
            Next::Send(bytes, Some(memory)) => {
                self.signals.queued_at.store(now, SeqCst);
                let unsent = Unsent { signals: Arc::clone(&self.signals), _memory: memory };
                Step::Message(ReplyMessage { bytes, rest: None, reservation: Some(Box::new(unsent)) })
            }
        }
    }

    fn cancel(&mut self) -> bool {
        false
    }

    fn wind_down(&mut self) -> bool {
        self.stream.wind_down(machine_time())
    }

    fn is_evicted(&self) -> bool {
        self.signals.is_evicted.load(SeqCst)
    }
}

#[cfg(test)]
mod tests;
