//! A connection without its socket and without a clock. Its first bytes tell which version of HTTP the client speaks.

use super::calls::Calls;
use super::carrier::{Carrier, Turn};
use super::exchange::{earliest, stall_round};
use super::http1::{self, Http1};
use super::http2::{self, Http2, PREFACE_START};
use crate::protocols::etcd::status::{Code, Status};
use std::time::Instant;

pub(super) struct HttpServer {
    /// `None` until the version is known.
    carrier: Option<Box<dyn Carrier>>,
    first_bytes: Vec<u8>,
    calls: Calls,
}

/// Returns whether a connection that begins with `bytes` speaks HTTP/2, or `None` if more are needed.
fn is_http2(bytes: &[u8]) -> Option<bool> {
    if bytes.len() < PREFACE_START.len() && PREFACE_START.starts_with(bytes) {
        return None;
    }
    Some(bytes.starts_with(PREFACE_START))
}

/// Returns all that a client gets whose connection is not served, or `None` while its `first_bytes` are too few.
pub(crate) fn refusal(first_bytes: &[u8], text: &str) -> Option<Vec<u8>> {
    Some(if is_http2(first_bytes)? {
        http2::refusal(text)
    } else {
        http1::refusal(&Status::new(Code::Unavailable, text.to_owned()))
    })
}

impl HttpServer {
    pub(super) fn new(calls: Calls) -> HttpServer {
        HttpServer { carrier: None, first_bytes: Vec::new(), calls }
    }

    pub(super) fn wants_input(&self) -> bool {
        (!self.calls.is_stopping || self.has_flow_control())
            && self.carrier.as_ref().is_none_or(|carrier| carrier.wants_input())
    }

    /// See [`Carrier::has_flow_control`].
    pub(super) fn has_flow_control(&self) -> bool {
        self.carrier.as_ref().is_some_and(|carrier| carrier.has_flow_control())
    }

    /// Takes bytes from the client. [`HttpServer::advance`] must follow before the next sleep.
    pub(super) fn receive(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        if let Some(carrier) = &mut self.carrier {
            return carrier.receive(bytes, &mut self.calls, out);
        }
        self.first_bytes.extend_from_slice(bytes);
        if let Some(is_http2) = is_http2(&self.first_bytes) {
            let carrier = self.carrier.insert(if is_http2 { Box::new(Http2::new()) } else { Box::<Http1>::default() });
            carrier.receive(&std::mem::take(&mut self.first_bytes), &mut self.calls, out);
        }
    }

    /// Returns the memory that is reserved for large messages.
    pub(super) fn reserved_bytes(&self) -> usize {
        self.calls.memory.large_bytes.get()
    }

    /// Asks the client to use another connection.
    pub(super) fn drain(&mut self) {
        self.calls.is_draining = true;
    }

    /// Accepts no further call. The requests that have arrived are still answered.
    pub(super) fn stop(&mut self) {
        self.calls.is_stopping = true;
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.calls.is_stopping
    }

    /// Does what can be done, and appends the output to `out`, which has the bytes that are not sent yet.
    pub(super) fn advance(&mut self, is_woken: bool, now: Instant, out: &mut Vec<u8>) -> Turn {
        let calls = &mut self.calls;
        let woken = if is_woken { calls.wakeups.take() } else { Vec::new() };
        let Some(carrier) = &mut self.carrier else {
            return if calls.is_stopping { Turn::Close } else { Turn::Wait(None) };
        };
        calls.drop_cancelled();
        let mut turn = carrier.advance(calls, &woken, now, out);
        if !calls.is_stopping && calls.service.must_close() {
            calls.is_stopping = true;
            turn = carrier.advance(calls, &[], now, out);
        }
        calls.drop_cancelled();
        // A cancelled call may end by its timeout, without a wake-up.
        let recheck = calls.has_cancelled().then(|| now + stall_round(&calls.limits));
        match turn {
            Turn::Wait(due) => Turn::Wait(earliest(due, recheck)),
            turn => turn,
        }
    }

    /// Returns since when the connection has had no exchange. A ping does not count, and an open watch does, however
    /// quiet it is.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        self.carrier.as_ref().is_none_or(|carrier| carrier.is_idle()).then_some(self.calls.last_active)
    }

    /// Frees what can be recreated.
    pub(super) fn shrink(&mut self) {
        if let Some(carrier) = &mut self.carrier {
            carrier.shrink();
        }
    }
}
