//! Waits for keys to change, with a watch stream of its own.

use super::recipe::{Shortage, malformed, outwaits};
use crate::protocols::etcd::call::{Call, ReplyMessage, Step};
use crate::protocols::etcd::messages::{Event, RequestUnion, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::protocols::etcd::service::unary::Sender;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::protocols::etcd::watch::WatchCall;
use crate::runtime::grants::step::{FREE_STEP_BYTES, poll_cover};
use apexkv_client::user::Need;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message as _};
use std::sync::Arc;
use std::time::Instant;

/// The tag of [`WatchResponse::events`].
const EVENTS_TAG: u32 = 11;

pub(super) struct Changes {
    call: Box<WatchCall>,
    sender: Sender,
    /// It counts in the budget of watches until the poll after its last event. By then, that event has been sent.
    message: Option<ReplyMessage>,
    /// Events are decoded one at a time, because they then take many times their encoded size.
    decoded_bytes: usize,
    shortage: Shortage,
}

/// The result of [`Changes::poll`].
pub(super) enum Change {
    /// As [`Step::Pending`].
    Pending(Option<Instant>),
    Event(Box<Event>),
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
        Ok(Changes { call, sender: sender.clone(), message: None, decoded_bytes: 0, shortage: Shortage::default() })
    }

    pub(super) fn is_evicted(&self) -> bool {
        self.call.is_evicted()
    }

    pub(super) fn poll(&mut self, now: Instant) -> Result<Change, Status> {
        loop {
            self.message.take_if(|message| self.decoded_bytes == message.bytes.len());
            let Some(message) = &self.message else {
                self.message = match self.call.poll(now) {
                    Step::Pending(time) => return Ok(Change::Pending(time)),
                    Step::End(status) if outwaits(&self.sender, &status) => return Ok(Change::Unknown),
                    Step::End(status) => return Err(status),
                    Step::Message(message) => Some(message),
                };
                self.decoded_bytes = 0;
                continue;
            };
            let fields = through_first_event(&message.bytes[self.decoded_bytes..]).map_err(malformed)?;
            // An observer encodes the event again.
            if fields.len() > FREE_STEP_BYTES && !poll_cover(2 * fields.len()) {
                return Ok(Change::Pending(Some(self.shortage.next_try(now)?)));
            }
            self.shortage.end();
            self.decoded_bytes += fields.len();
            let mut reply = WatchResponse::decode(fields).map_err(malformed)?;
            if reply.compact_revision > 0 {
                return Ok(Change::Unknown);
            }
            if reply.canceled && !self.sender.principal.permissions().include(Need::User) {
                return Err(denial(&self.sender.principal));
            }
            if reply.canceled {
                return Err(Status::new(Code::Unknown, reply.cancel_reason));
            }
            if let Some(event) = reply.events.pop() {
                return Ok(Change::Event(Box::new(event)));
            }
        }
    }
}

/// Returns the fields of a [`WatchResponse`] up to the end of the first event, or all fields if it has none.
fn through_first_event(fields: &[u8]) -> Result<&[u8], DecodeError> {
    let mut rest = fields;
    while !rest.is_empty() {
        let (tag, wire_type) = decode_key(&mut rest)?;
        skip_field(wire_type, tag, &mut rest, DecodeContext::default())?;
        if tag == EVENTS_TAG {
            break;
        }
    }
    Ok(&fields[..fields.len() - rest.len()])
}
