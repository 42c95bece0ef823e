//! HTTP/2: one exchange for each stream. Input and wake-ups advance only the streams that they concern.

use super::calls::Calls;
use super::carrier::{Carrier, Turn, output_bytes};
use super::exchange::{Exchange, ExchangeStep, earliest};
use super::head::RequestHead;
use super::nghttp2::{ErrorCode, Handler, Session, StreamId};
use super::response::{ResponseHead, grpc_message};
use super::steering::{HANDSHAKE_POLL, Handshake, REFUSAL_DELAY};
use crate::protocols::etcd::status::Status;
use crate::service::limits::HTTP2_UNAUTHENTICATED_STREAMS_MAX;
use smallvec::SmallVec;
use std::collections::HashMap;
use std::time::Instant;

/// The start of the client's preface. No method of HTTP/1.1 begins with it.
pub(super) const PREFACE_START: &[u8] = b"PRI";

pub(super) struct Http2 {
    session: Session,
    streams: Streams,
    /// No stream is due before this time. Streams that have ended may have left it too early.
    due: Option<Instant>,
    is_draining: bool,
    has_gone_away: bool,
}

#[derive(Default)]
struct Streams {
    open: HashMap<StreamId, Box<Stream>, ahash::RandomState>,
    /// The streams to advance.
    ready: Vec<StreamId>,
    /// The headers that are arriving.
    head: RequestHead,
    /// The highest stream that has closed without being refused.
    last_served: StreamId,
    /// When the client is told about the refused streams.
    refuse_at: Option<Instant>,
    /// It has been told, by a GOAWAY.
    has_refused: bool,
}

struct Stream {
    exchange: Exchange,
    is_ready: bool,
    due: Option<Instant>,
    /// Bytes that have arrived, and that the client may not replace yet.
    withheld_bytes: usize,
    has_wide_window: bool,
    is_refused: bool,
    /// When the response was complete.
    answered: Option<Instant>,
}

impl Http2 {
    pub(super) fn new() -> Http2 {
        Http2 {
            session: Session::new(),
            streams: Streams::default(),
            due: None,
            is_draining: false,
            has_gone_away: false,
        }
    }
}

impl Carrier for Http2 {
    /// The windows bound what is buffered, and a stream that waits must not hold up the others.
    fn wants_input(&self) -> bool {
        true
    }

    fn has_flow_control(&self) -> bool {
        true
    }

    fn receive(&mut self, bytes: &[u8], calls: &mut Calls, out: &mut Vec<u8>) {
        self.session.receive(bytes, &mut Events { streams: &mut self.streams, calls }, out);
    }

    fn advance(&mut self, calls: &mut Calls, woken: &[StreamId], now: Instant, out: &mut Vec<u8>) -> Turn {
        let Http2 { session, streams, due, is_draining, has_gone_away } = self;
        if session.is_finished() {
            return Turn::Close;
        }
        calls.handshake.advance(&*calls.service, calls.is_stopping || !streams.open.is_empty(), now);
        match calls.handshake {
            Handshake::DelayedUntil(until) => return Turn::Wait(Some(until.min(now + HANDSHAKE_POLL))),
            Handshake::Refused => return Turn::Close,
            Handshake::New | Handshake::Prompt | Handshake::Late(_) => {}
        }
        let begins_to_drain = calls.is_draining && !*is_draining;
        if begins_to_drain {
            *is_draining = true;
            session.drain();
        }
        let begins_to_stop = calls.is_stopping && !*has_gone_away;
        if begins_to_stop {
            *has_gone_away = true;
            session.go_away();
        }
        for id in woken {
            streams.touch(*id);
        }
        let is_due = due.is_some_and(|due| due <= now);
        if is_due {
            *due = None;
        }
        let concerns_all = begins_to_drain || begins_to_stop;
        if is_due || concerns_all {
            for (id, stream) in &mut streams.open {
                if concerns_all || stream.due.is_some_and(|due| due <= now) {
                    stream.mark_ready(*id, &mut streams.ready);
                } else {
                    *due = earliest(*due, stream.due);
                }
            }
        }
        loop {
            for id in streams.ready.drain(..) {
                if let Some(stream) = streams.open.get_mut(&id) {
                    stream.due = stream.advance(id, session, calls, now);
                    stream.is_ready = false;
                    if stream.is_refused {
                        streams.refuse_at.get_or_insert(now + REFUSAL_DELAY);
                    }
                    *due = earliest(*due, stream.due);
                }
            }
            if streams.refuse_at.is_some_and(|at| at <= now) {
                streams.refuse(session);
            }
            *due = earliest(*due, streams.refuse_at);
            session.allow_streams(calls.open_max);
            session.send(&mut Events { streams, calls }, out, output_bytes());
            if streams.ready.is_empty() {
                break;
            }
        }
        // Streams that were refused are not charged, so this bounds them.
        if out.len() < output_bytes()
            && streams.open.len() > HTTP2_UNAUTHENTICATED_STREAMS_MAX
            && calls.is_unauthenticated()
        {
            session.terminate(ErrorCode::EnhanceYourCalm);
        }
        if session.wants_to_send() {
            return Turn::Full(*due);
        }
        let has_stopped = calls.is_stopping && streams.open.values().all(|stream| stream.answered.is_some());
        if session.is_finished() || has_stopped { Turn::Close } else { Turn::Wait(*due) }
    }

    fn is_idle(&self) -> bool {
        self.streams.open.is_empty()
    }

    fn shrink(&mut self) {
        self.streams.open.shrink_to_fit();
        self.streams.ready.shrink_to_fit();
    }
}

impl Streams {
    /// Tells the client that the refused streams have had no effect. Some libraries believe only a GOAWAY, which cannot
    /// cover those below a stream that was served.
    fn refuse(&mut self, session: &mut Session) {
        self.refuse_at = None;
        self.has_refused = true;
        let served = self.open.iter().filter(|(_, stream)| !stream.is_refused).map(|(id, _)| *id);
        let last = served.fold(self.last_served, StreamId::max);
        session.go_away_after(last);
        for (id, stream) in &self.open {
            if stream.is_refused && *id < last {
                session.reset(*id, ErrorCode::RefusedStream);
            }
        }
    }

    /// Returns the stream, and has it advanced soon.
    fn touch(&mut self, id: StreamId) -> Option<&mut Stream> {
        let stream = self.open.get_mut(&id)?;
        stream.mark_ready(id, &mut self.ready);
        Some(stream)
    }
}

impl Stream {
    fn mark_ready(&mut self, id: StreamId, ready: &mut Vec<StreamId>) {
        if !self.is_ready {
            self.is_ready = true;
            ready.push(id);
        }
    }

    /// Submits what the exchange has to send, and returns when it is due again.
    fn advance(&mut self, id: StreamId, session: &mut Session, calls: &mut Calls, now: Instant) -> Option<Instant> {
        let due = loop {
            let step = self.exchange.advance(calls, now);
            // Before the call's end, so that the client does not repeat it on this connection.
            if calls.is_dismissed {
                session.drain();
            }
            match step {
                ExchangeStep::Wait(due) => break due,
                ExchangeStep::Body { head, bytes, is_last } => {
                    if head.is_some() {
                        submit_headers(session, id, head, is_last.then_some(bytes), None);
                    }
                    session.submit_body(id, bytes, is_last);
                }
                ExchangeStep::Trailers { head, status } => submit_headers(session, id, head, None, Some(&status)),
                ExchangeStep::Done => break self.linger(id, session, calls, now),
                // Never REFUSED_STREAM, after which clients resend a write. After this code, etcd's client resumes its
                // watches.
                ExchangeStep::Abort => session.reset(id, ErrorCode::Internal),
                ExchangeStep::Refuse => self.is_refused = true,
            }
        };
        if !self.exchange.has_all_input() && !self.exchange.is_held() {
            if self.withheld_bytes > 0 {
                session.reopen_window(id, self.withheld_bytes);
                self.withheld_bytes = 0;
            }
            if !self.has_wide_window
                && let Some(bytes) = self.exchange.reserved_input()
            {
                self.has_wide_window = true;
                session.set_window(id, bytes);
            }
        }
        due
    }

    /// Gives the client some time to end its request after the response, and then resets the stream. Doing so at once
    /// would make the library count the frames that are under way as useless ones, and close the connection of a client
    /// that is often refused.
    fn linger(&mut self, id: StreamId, session: &mut Session, calls: &Calls, now: Instant) -> Option<Instant> {
        let limit = *self.answered.get_or_insert(now) + calls.limits.linger_time;
        if self.exchange.has_all_input() {
            return None;
        }
        if limit <= now && session.has_responded(id) {
            session.reset(id, ErrorCode::None);
        }
        Some(if limit <= now { now + calls.limits.linger_time } else { limit })
    }
}

/// Submits the head of a response, its trailers, or both as one frame.
fn submit_headers(
    session: &mut Session,
    id: StreamId,
    head: Option<ResponseHead>,
    length: Option<usize>,
    status: Option<&Status>,
) {
    let text = status.map(grpc_message);
    let mut http_digits = itoa::Buffer::new();
    let mut grpc_digits = itoa::Buffer::new();
    let mut length_digits = itoa::Buffer::new();
    let mut fields = SmallVec::<(&str, &str), 4>::new();
    if let Some(head) = head {
        fields.extend([(":status", http_digits.format(head.status)), ("content-type", head.content_type)]);
        // Without the length, curl 7.88 hangs after an error that arrives during its upload.
        if let Some(length) = length {
            fields.push(("content-length", length_digits.format(length)));
        }
        if let Some(verbs) = head.allow {
            fields.push(("allow", verbs));
        }
    }
    if let Some(status) = status {
        fields.push(("grpc-status", grpc_digits.format(status.code as u8)));
        if let Some(text) = &text
            && !text.is_empty()
        {
            fields.push(("grpc-message", text));
        }
    }
    session.submit_headers(id, &fields, status.is_some());
}

/// Takes the library's events. They reach the service only in [`Carrier::advance`], so a stream that is reset at once
/// costs it nothing.
struct Events<'a> {
    streams: &'a mut Streams,
    calls: &'a mut Calls,
}

impl Handler for Events<'_> {
    fn begin_head(&mut self) {
        self.streams.head = RequestHead::default();
    }

    fn header(&mut self, name: &[u8], value: &[u8]) {
        self.streams.head.add(name, value);
    }

    fn end_head(&mut self, id: StreamId) {
        // The library accepts streams until its GOAWAY is sent. The client resends them elsewhere, so they must not be
        // served.
        if self.calls.is_stopping || self.streams.has_refused {
            return;
        }
        let exchange = Exchange::new(id, std::mem::take(&mut self.streams.head));
        let stream = Stream {
            exchange,
            is_ready: true,
            due: None,
            withheld_bytes: 0,
            has_wide_window: false,
            is_refused: false,
            answered: None,
        };
        self.streams.open.insert(id, Box::new(stream));
        self.streams.ready.push(id);
    }

    fn data(&mut self, id: StreamId, bytes: &[u8]) {
        if let Some(stream) = self.streams.touch(id) {
            stream.withheld_bytes += bytes.len();
            stream.exchange.receive(bytes);
        }
    }

    fn end_request(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.touch(id) {
            stream.exchange.end_input(Ok(()));
        }
    }

    fn closed(&mut self, id: StreamId) {
        if let Some(mut stream) = self.streams.open.remove(&id) {
            stream.exchange.cancel(self.calls);
            if !stream.is_refused {
                self.streams.last_served = self.streams.last_served.max(id);
            }
        }
    }

    fn body(&mut self, id: StreamId, max: usize) -> Option<(&[u8], bool)> {
        let Stream { exchange, is_ready, .. } = &mut **self.streams.open.get_mut(&id)?;
        let (bytes, is_last) = exchange.take_body(max)?;
        if is_last && !*is_ready {
            *is_ready = true;
            self.streams.ready.push(id);
        }
        Some((bytes, is_last))
    }
}

/// Returns all that a refused client gets: empty SETTINGS, and a GOAWAY with `text`, which says that no stream was
/// processed.
#[expect(clippy::big_endian_bytes, reason = "HTTP/2's frames")]
pub(super) fn refusal(text: &str) -> Vec<u8> {
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;
    const REFUSED_STREAM: u32 = 7;
    let frame = |kind: u8, payload: &[u8]| {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, 0, 0, 0, 0, 0], payload].concat()
    };
    [frame(SETTINGS, &[]), frame(GOAWAY, &[&[0; 4], &REFUSED_STREAM.to_be_bytes(), text.as_bytes()].concat())].concat()
}
