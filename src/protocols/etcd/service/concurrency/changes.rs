//! Waits for keys to change, with a watch stream of its own.

use super::recipe::{outwaits, parse};
use crate::protocols::etcd::call::{Call, Step};
use crate::protocols::etcd::messages::{Event, RequestUnion, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::protocols::etcd::service::unary::Sender;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::protocols::etcd::watch::WatchCall;
use apexkv_client::user::Need;
use prost::Message as _;
use std::sync::Arc;
use std::time::Instant;

pub(super) struct Changes {
    call: Box<WatchCall>,
    sender: Sender,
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
        Ok(Changes { call, sender: sender.clone() })
    }

    pub(super) fn poll(&mut self, now: Instant) -> Result<Change, Status> {
        loop {
            let reply: WatchResponse = match self.call.poll(now) {
                Step::Pending(time) => return Ok(Change::Pending(time)),
                Step::End(status) if outwaits(&self.sender, &status) => return Ok(Change::Unknown),
                Step::End(status) => return Err(status),
                Step::Message(reply) => parse(&reply)?,
            };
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
                return Ok(Change::Events(reply.events));
            }
        }
    }
}
