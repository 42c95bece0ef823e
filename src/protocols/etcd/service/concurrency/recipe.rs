//! What all recipes share.

use crate::protocols::etcd::call::{ReplyMessage, Step};
use crate::protocols::etcd::messages::RangeResponse;
use crate::protocols::etcd::service::unary::{Origin, Sender};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// A call that lacks memory tries again after this time.
const MEMORY_RETRY: Duration = Duration::from_millis(20);

/// The steps that answer a request. Dropping it abandons them.
pub(super) trait Recipe {
    /// As [`Call::poll`](crate::protocols::etcd::call::Call::poll).
    fn poll(&mut self, now: Instant) -> Result<Step, Status>;

    /// As [`Call::is_evicted`](crate::protocols::etcd::call::Call::is_evicted).
    fn is_evicted(&self) -> bool {
        false
    }
}

/// Decodes the reply to a step.
pub(super) fn parse<M: prost::Message + Default>(reply: &ReplyMessage) -> Result<M, Status> {
    M::decode(&reply.bytes[..]).map_err(malformed)
}

pub(super) fn malformed(error: prost::DecodeError) -> Status {
    Status::new(Code::Internal, format!("a reply is malformed: {error}"))
}

/// Like [`parse`], for the reply with the leader's value, which is then encoded again. A read soon gets its turn.
pub(super) fn parse_leader(reply: &ReplyMessage) -> Result<RangeResponse, Status> {
    step::cover(Claim::Read, 2 * reply.bytes.len(), LASTING_SHORTAGE).map_err(|_| Status::TOO_MANY_REQUESTS)?;
    parse(reply)
}

/// Whether a waiting call goes on after a step has failed: it does unless its client is better off at another node.
pub(super) fn outwaits(sender: &Sender, status: &Status) -> bool {
    let Origin::Client { requires_leader, leaves_at, .. } = sender.origin else { return false };
    let is_passing = *status == Status::TIMED_OUT || (*status == Status::NO_LEADER && !requires_leader);
    is_passing && sender.services.standing() < leaves_at && !sender.services.node().is_stopping.load(SeqCst)
}

/// A call's wait for memory. The wait is bounded, because the lock or the leader may change meanwhile, and the client
/// would never know.
#[derive(Default)]
pub(super) struct Shortage {
    since: Option<Instant>,
}

impl Shortage {
    /// Returns when to ask for the memory again. Fails if the shortage lasts.
    pub(super) fn next_try(&mut self, now: Instant) -> Result<Instant, Status> {
        let since = *self.since.get_or_insert(now);
        if now >= since + LASTING_SHORTAGE {
            return Err(Status::TOO_MANY_REQUESTS);
        }
        Ok(now + MEMORY_RETRY)
    }

    pub(super) fn end(&mut self) {
        self.since = None;
    }
}

#[cfg(test)]
mod tests;
