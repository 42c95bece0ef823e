//! Waits for keys to change, with a watch stream of its own.

use super::recipe::{outwaits, parse, parse_leader};
use crate::protocols::etcd::call::{Call, Step};
use crate::protocols::etcd::messages::{Event, RequestUnion, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::protocols::etcd::service::unary::Sender;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::protocols::etcd::watch::WatchCall;
use crate::runtime::grants::step::FREE_STEP_BYTES;
use apexkv_client::user::Need;
use prost::Message as _;
use std::sync::Arc;
use std::time::Instant;

pub(super) struct Changes {
    call: Box<WatchCall>,
    sender: Sender,
    /// The last events count in the budget of watches until the next poll, by which time they have been sent.
    reservation: Option<Box<dyn Send>>,
}

/// The result of [`Changes::poll`].
pub(super) enum Change {
    /// As [`Step::Pending`].
    Pending(Option<Instant>),
    Events(Vec<Event>),
    /// A watch is compacted, or the node has fallen behind, so the keys must be read again.
    Unknown,
}

impl Changes {
    pub(super) fn watch(sender: &Sender, requests: Vec<WatchCreateRequest>) -> Result<Changes, Status> {
        // With a leader required, a node that falls behind ends the stream in the way that sends clients to the others.
        let call = sender.services.watch(Arc::clone(&sender.principal), Arc::clone(&sender.wake), true, false);
        let mut call = call?;
        for request in requests {
            call.receive(WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) }.encode_to_vec());
        }
        Ok(Changes { call, sender: sender.clone(), reservation: None })
    }

    pub(super) fn is_evicted(&self) -> bool {
        self.call.is_evicted()
    }

    pub(super) fn poll(&mut self, now: Instant) -> Result<Change, Status> {
        self.reservation = None;
        loop {
            let message = match self.call.poll(now) {
                Step::Pending(time) => return Ok(Change::Pending(time)),
                Step::End(status) if outwaits(&self.sender, &status) => return Ok(Change::Unknown),
                Step::End(status) => return Err(status),
                Step::Message(message) => message,
            };
            let is_large = message.bytes.len() > FREE_STEP_BYTES;
            let reply: WatchResponse = if is_large { parse_leader(&message)? } else { parse(&message)? };
            if reply.compact_revision > 0 {
                return Ok(Change::Unknown);
            }
            if reply.canceled && !self.sender.principal.permissions().include(Need::User) {
                return Err(denial(&self.sender.principal));
            }
            if reply.canceled {
                return Err(Status::new(Code::Unknown, reply.cancel_reason));
            }
            if !reply.events.is_empty() {
                self.reservation = message.reservation;
                return Ok(Change::Events(reply.events));
            }
        }
    }
}
