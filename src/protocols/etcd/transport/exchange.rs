//! One HTTP request and its response. It routes the request, hands its messages to the call as far as memory and the
//! call allow, and encodes the replies, one at a time. It also keeps the timeouts of both directions.
//!
//! Once a unary call has its request, only the service decides its status: it may have taken effect.

use super::calls::{Calls, OpenCall};
use super::head::{RequestHead, Verb};
use super::memory::Shortage;
use super::requests::{Next, Requests, cover_decoding};
use super::response::{Body, ResponseHead, http_status};
use super::routes::{Encoding, Page, Route};
use super::steering::{Dismissal, NOT_SENT, Steering};
use super::wakeups::ExchangeId;
use crate::protocols::etcd::call::{Head, Method, ReplyMessage, Step};
use crate::protocols::etcd::messages::JsonReply;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::budgets::input_budget::FREE_BYTES;
use crate::service::budgets::memory::Reservation;
use crate::service::cluster::standing::Standing;
use crate::service::limits::{Limits, REQUEST_EXTRA_BYTES};
use crate::service::replies::chunks::{NextChunk, ReplyChunks};
use serde_json::json;
use std::time::{Duration, Instant};

/// What an open call is charged for its state in the library, the transport and the service, and for a short reply.
const CALL_BYTES: usize = 2 << 10;
/// A longer reply is charged to the output share while it is sent, unless the service has done that.
const SHORT_REPLY_BYTES: usize = 512;
/// How often a large message asks for its memory.
const MEMORY_RETRY: Duration = Duration::from_millis(5);

const DEADLINE_EXCEEDED: Status = Status::constant(Code::DeadlineExceeded, "context deadline exceeded");
const NO_MESSAGE: Status = Status::constant(Code::Internal, "the request has no message");
pub(super) const TOO_SLOW: Status =
    Status::constant(Code::DeadlineExceeded, "the request did not arrive in time; nothing was done");

/// The result of [`Exchange::advance`].
#[derive(Debug)]
pub(super) enum ExchangeStep {
    /// Advance again after input, a wake-up or the end of the body, and at this time at the latest.
    Wait(Option<Instant>),
    /// Send the head, if there is one, and then these `bytes` from [`Exchange::take_body`].
    Body { head: Option<ResponseHead>, bytes: usize, is_last: bool },
    /// End the gRPC response with this status.
    Trailers { head: Option<ResponseHead>, status: Status },
    /// The response is complete.
    Done,
    /// The response must be cut off, usually because the client does not take it.
    Abort,
    /// Refuse the gRPC stream. The call has had no effect, and the client may repeat it.
    Refuse,
}

pub(super) struct Exchange {
    id: ExchangeId,
    stage: Stage,
    requests: Requests,
    /// Whether the input should pause, because the call or the memory for the next message is not ready.
    is_held: bool,
    form: Form,
    steering: Steering,
    has_head: bool,
    sending: Option<Sending>,
}

/// The form of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Grpc,
    Json,
    JsonStream,
}

enum Stage {
    Received(RequestHead),
    Running(Running),
    /// The rest of a large reply follows the part that is being sent.
    Streaming(Streaming),
    /// The status follows the reply that is being sent.
    Ending(Status),
    Answered,
}

struct Running {
    open: OpenCall,
    encoding: Encoding,
    deadline: Option<Instant>,
    /// The maximum length of a message.
    length_max: usize,
    /// The error for a client that needs more memory than an unauthenticated one gets.
    denial: Status,
    /// Since when the next message is awaited.
    awaited_since: Option<Instant>,
    /// The length of a stream's last message. It stays charged until the call wants another one.
    delivered_bytes: usize,
    has_all_requests: bool,
}

struct Streaming {
    rest: Box<dyn ReplyChunks>,
    began: Instant,
    _memory: Option<Box<dyn Send>>,
}

/// A part of the body, and the memory that it holds until it is sent.
struct Sending {
    body: Body,
    is_sent: bool,
    began: Instant,
    /// When the client was last seen to take bytes.
    progressed: Instant,
    /// How many bytes it had taken by then.
    taken_bytes: usize,
    _service_memory: Option<Box<dyn Send>>,
    _own_memory: Option<Reservation>,
}

/// Returns the earlier of two times, if there is any.
pub(super) fn earliest(one: Option<Instant>, other: Option<Instant>) -> Option<Instant> {
    one.into_iter().chain(other).min()
}

/// Returns how often a client that takes no bytes is looked at.
pub(super) fn stall_round(limits: &Limits) -> Duration {
    limits.stall_time / 8
}

impl Exchange {
    pub(super) fn new(id: ExchangeId, head: RequestHead) -> Exchange {
        let form = match head.route {
            Route::Call(method, Encoding::Json) if method.is_streaming() => Form::JsonStream,
            Route::Call(_, Encoding::Json) | Route::Unserved(_, Encoding::Json) => Form::Json,
            _ if head.is_grpc => Form::Grpc,
            _ => Form::Json,
        };
        Exchange {
            id,
            stage: Stage::Received(head),
            requests: Requests::default(),
            is_held: false,
            form,
            steering: Steering::default(),
            has_head: false,
            sending: None,
        }
    }

    /// Takes bytes of the request's body. The carrier bounds how many arrive while [`Exchange::is_held`].
    pub(super) fn receive(&mut self, bytes: &[u8]) {
        self.requests.push(bytes);
    }

    /// The request's body is complete, or malformed.
    pub(super) fn end_input(&mut self, outcome: Result<(), Status>) {
        self.requests.end(outcome);
    }

    pub(super) fn has_all_input(&self) -> bool {
        self.requests.has_ended()
    }

    pub(super) fn is_held(&self) -> bool {
        self.is_held
    }

    /// Returns how much input may be under way at once, if that is more than usual: all of a unary call's message that
    /// has its memory.
    pub(super) fn reserved_input(&self) -> Option<usize> {
        let Stage::Running(Running { open, .. }) = &self.stage else { return None };
        let bytes = open.charge.reserved();
        (bytes > 0 && !open.method.is_streaming()).then_some(bytes)
    }

    /// Returns the next at most `max` bytes of the body, and whether they are the last of this part.
    pub(super) fn take_body(&mut self, max: usize) -> Option<(&[u8], bool)> {
        let sending = self.sending.as_mut().filter(|sending| !sending.is_sent)?;
        let (bytes, is_last) = sending.body.take(max);
        sending.is_sent = is_last;
        Some((bytes, is_last))
    }

    /// Gives up the response.
    pub(super) fn cancel(&mut self, calls: &mut Calls) {
        self.end_with(Stage::Answered, Code::Cancelled, calls);
        self.sending = None;
    }

    /// Enters a stage without a call. A running call is cancelled.
    fn end_with(&mut self, stage: Stage, outcome: Code, calls: &mut Calls) {
        if let Stage::Running(running) = std::mem::replace(&mut self.stage, stage) {
            calls.cancel(running.open, outcome);
        }
        self.requests.discard();
        self.is_held = false;
    }

    /// Does what can be done. After [`ExchangeStep::Body`] and [`ExchangeStep::Trailers`] it must be called again.
    pub(super) fn advance(&mut self, calls: &mut Calls, now: Instant) -> ExchangeStep {
        calls.last_active = now;
        self.sending.take_if(|sending| sending.is_sent);
        loop {
            let due = match self.deliver(calls, now) {
                Ok(due) => due,
                Err(status) => {
                    self.end_with(Stage::Ending(status.clone()), status.code, calls);
                    None
                }
            };
            if let Some(sending) = &mut self.sending {
                let is_evicted = match &self.stage {
                    Stage::Running(running) => running.open.call.is_evicted(),
                    Stage::Streaming(streaming) => streaming.rest.is_evicted(),
                    _ => false,
                };
                if is_evicted || sending.is_stalled(calls, now) {
                    self.cancel(calls);
                    return ExchangeStep::Abort;
                }
                return ExchangeStep::Wait(earliest(due, Some(now + stall_round(&calls.limits))));
            }
            match &mut self.stage {
                Stage::Running(running) if !running.has_all_requests && !running.open.method.is_streaming() => {
                    return ExchangeStep::Wait(due);
                }
                Stage::Running(Running { open, awaited_since, .. }) => match open.call.poll(now) {
                    // The call may have become ready for the message that is held back.
                    Step::Pending(_) if self.is_held && awaited_since.is_none() && open.call.wants_request() => {}
                    Step::Pending(at) => return ExchangeStep::Wait(earliest(due, at)),
                    Step::Message(message) => {
                        let method = open.method;
                        return self.reply(method, message, calls, now);
                    }
                    Step::End(status) => self.finish(Stage::Ending(status.clone()), status.code, calls, now),
                },
                Stage::Streaming(Streaming { rest, .. }) if rest.remaining() == 0 => {
                    self.stage = Stage::Ending(Status::OK)
                }
                Stage::Streaming(Streaming { rest, began, .. }) => {
                    let chunk = rest.poll(&calls.wakeups.waker(self.id));
                    let began = *began;
                    return self.send_chunk(chunk, began, calls, now);
                }
                Stage::Answered => return ExchangeStep::Done,
                stage => match std::mem::replace(stage, Stage::Answered) {
                    Stage::Received(head) => match self.route(head, calls, now) {
                        Some(step) => return step,
                        None if matches!(self.stage, Stage::Running(_)) => {}
                        None => self.requests.discard(),
                    },
                    Stage::Ending(status) => return self.end_response(status, calls, now),
                    Stage::Running(_) | Stage::Streaming(_) | Stage::Answered => {}
                },
            }
        }
    }

    /// Like [`Exchange::end_with`], for a call that the service has ended.
    fn finish(&mut self, stage: Stage, outcome: Code, calls: &mut Calls, now: Instant) {
        if let Stage::Running(running) = std::mem::replace(&mut self.stage, Stage::Answered) {
            running.open.finish(outcome, now);
        }
        self.end_with(stage, outcome, calls);
    }

    /// Enters the next stage. Returns the start of the response if that needs no call.
    fn route(&mut self, mut head: RequestHead, calls: &mut Calls, now: Instant) -> Option<ExchangeStep> {
        if let Some((response, text)) = page(&head, calls) {
            self.requests.discard();
            let body = Body::new(if head.verb == Verb::Head { String::new() } else { text });
            return Some(self.send(response, body, true, None, calls, now));
        }
        self.steering = Steering::new(&head, calls.handshake.was_awaited(now));
        let method = if let Route::Call(method, _) = head.route { Some(method) } else { None };
        let opened = match (head.refusal.take(), head.route) {
            (Some(refusal), _) => Err(refusal),
            (None, Route::Call(method, encoding)) => {
                Running::open(self.id, method, encoding, head, self.steering.leaves_at(), calls, now)
            }
            (None, Route::GrpcHealthCheck) => {
                // The only field of a HealthCheckResponse is SERVING (1) or NOT_SERVING (2).
                let bytes = vec![8, if calls.service.health(false).is_ok() { 1 } else { 2 }];
                self.end_with(Stage::Ending(Status::OK), Code::Ok, calls);
                return Body::grpc(bytes, 0).map(|body| self.send(ResponseHead::GRPC, body, false, None, calls, now));
            }
            (None, Route::Unserved(remedy, _)) => {
                Err(Status::new(Code::Unimplemented, format!("ApexKV does not serve this method: {remedy}")))
            }
            (None, _) => Err(Status::constant(
                Code::Unimplemented,
                "unknown method: ApexKV serves etcd's KV, Watch, Lease, Lock and Election services",
            )),
        };
        self.stage = match opened {
            Ok(running) => Stage::Running(running),
            Err(status) => {
                calls.count_refused(method, status.code);
                Stage::Ending(status)
            }
        };
        None
    }

    /// Hands the complete messages to the call. Returns when to look again, or why the call must end.
    fn deliver(&mut self, calls: &Calls, now: Instant) -> Result<Option<Instant>, Status> {
        let Stage::Running(running) = &mut self.stage else { return Ok(None) };
        let method = running.open.method;
        let is_overdue = running.deadline.is_some_and(|deadline| deadline <= now);
        let mut due = None;
        if !running.has_all_requests {
            if is_overdue {
                return Err(DEADLINE_EXCEEDED);
            }
            (self.is_held, due) = running.deliver(&mut self.requests, &calls.limits, now)?;
        }
        if running.has_all_requests && !method.is_open_ended() {
            return Ok(None);
        }
        let is_ending = calls.is_stopping || (calls.is_draining && method.is_open_ended());
        if is_ending && (method.waits() || !self.requests.has_ended()) && !running.open.call.wind_down() {
            return Err(Status::STOPPED);
        }
        if is_overdue {
            return Err(DEADLINE_EXCEEDED);
        }
        Ok(earliest(due, running.deadline))
    }

    fn reply(
        &mut self,
        method: Method,
        ReplyMessage { bytes, rest, reservation }: ReplyMessage,
        calls: &mut Calls,
        now: Instant,
    ) -> ExchangeStep {
        let (head, body) = match self.form {
            Form::Grpc => (ResponseHead::GRPC, Body::grpc(bytes, rest.as_ref().map_or(0, |rest| rest.remaining()))),
            Form::Json | Form::JsonStream => (ResponseHead::json(200), Some(Body::json(method, bytes))),
        };
        let Some(body) = body else {
            self.cancel(calls);
            return ExchangeStep::Abort;
        };
        if let Some(rest) = rest {
            self.finish(Stage::Streaming(Streaming { rest, began: now, _memory: reservation }), Code::Ok, calls, now);
            return self.send(head, body, false, None, calls, now);
        }
        if !method.is_streaming() {
            self.finish(
                if self.form == Form::Grpc { Stage::Ending(Status::OK) } else { Stage::Answered },
                Code::Ok,
                calls,
                now,
            );
        }
        self.send(head, body, self.form == Form::Json, reservation, calls, now)
    }

    /// Continues the large reply that `began` at this time.
    fn send_chunk(&mut self, chunk: NextChunk, began: Instant, calls: &mut Calls, now: Instant) -> ExchangeStep {
        match chunk {
            NextChunk::Ready(chunk) => {
                let bytes = chunk.len();
                self.sending = Some(Sending { began, ..Sending::new(Body::new(chunk), now) });
                ExchangeStep::Body { head: None, bytes, is_last: false }
            }
            NextChunk::Pending => ExchangeStep::Wait(None),
            NextChunk::Failed => {
                self.cancel(calls);
                ExchangeStep::Abort
            }
        }
    }

    fn end_response(&mut self, mut status: Status, calls: &mut Calls, now: Instant) -> ExchangeStep {
        if status.is_denial() {
            calls.service.count_denial();
        }
        let was_dismissed = calls.is_dismissed;
        let dismissal = self.steering.dismissal(&status, calls.service.standing());
        calls.is_dismissed |= dismissal != Dismissal::None;
        match dismissal {
            // Some clients of the gateway repeat a call at the same node until their connection fails.
            Dismissal::Plain if was_dismissed && self.form != Form::Grpc => return ExchangeStep::Abort,
            Dismissal::None | Dismissal::Plain => {}
            Dismissal::NotSent => status = NOT_SENT,
            Dismissal::Refused => {
                calls.service.shun();
                if !self.has_head {
                    return ExchangeStep::Refuse;
                }
            }
        }
        let body = match self.form {
            Form::Grpc => return ExchangeStep::Trailers { head: self.first(ResponseHead::GRPC), status },
            Form::Json => Body::json_error(&status),
            Form::JsonStream if status.code == Code::Ok => Body::default(),
            Form::JsonStream => Body::json_stream_error(&status),
        };
        self.send(ResponseHead::json(http_status(status.code)), body, true, None, calls, now)
    }

    /// Returns `head` unless one has been sent.
    fn first(&mut self, head: ResponseHead) -> Option<ResponseHead> {
        if self.has_head {
            return None;
        }
        self.has_head = true;
        Some(head)
    }

    fn send(
        &mut self,
        head: ResponseHead,
        body: Body,
        is_last: bool,
        reserved: Option<Box<dyn Send>>,
        calls: &Calls,
        now: Instant,
    ) -> ExchangeStep {
        let bytes = body.len();
        // The service's reservation is for protobuf. JSON adds one piece at a time.
        let mut own_memory = None;
        if bytes > SHORT_REPLY_BYTES && (reserved.is_none() || self.form != Form::Grpc) {
            let mut charge = calls.output.reservation();
            charge.resize(if reserved.is_none() { bytes } else { bytes.min(JsonReply::BYTES) });
            own_memory = Some(charge);
        }
        self.sending = Some(Sending { _service_memory: reserved, _own_memory: own_memory, ..Sending::new(body, now) });
        ExchangeStep::Body { head: self.first(head), bytes, is_last }
    }
}

/// Returns the response to a request that is no call: a page, or an error of HTTP.
fn page(head: &RequestHead, calls: &Calls) -> Option<(ResponseHead, String)> {
    let text = |status, text: &str| (ResponseHead::text(status), format!("{text}\n"));
    let only =
        |verbs| (ResponseHead { allow: Some(verbs), ..ResponseHead::text(405) }, "Method Not Allowed\n".to_owned());
    if head.refusal.is_some() && head.verb != Verb::Head {
        return None;
    }
    Some(match head.route {
        Route::Page(_) if !matches!(head.verb, Verb::Get | Verb::Head) => only("GET, HEAD"),
        Route::Page(Page::Version) => (ResponseHead::json(200), calls.service.version()),
        Route::Page(Page::Health { is_serializable }) => match calls.service.health(is_serializable) {
            Ok(()) => (ResponseHead::json(200), json!({"health": "true", "reason": ""}).to_string()),
            Err(reason) => (ResponseHead::json(503), json!({"health": "false", "reason": reason}).to_string()),
        },
        Route::Page(Page::Live) => text(200, "ok"),
        Route::Page(Page::Ready) => match calls.service.health(false) {
            Ok(()) => text(200, "ok"),
            Err(reason) => text(503, &reason),
        },
        Route::Unknown if !head.is_grpc => {
            text(404, "404 page not found: etcd's API is under /v3/, and /metrics is on the admin port")
        }
        _ if head.verb != Verb::Post => only("POST"),
        Route::Call(_, Encoding::Json) | Route::Unserved(_, Encoding::Json) => return None,
        _ if !head.is_grpc => {
            text(415, "gRPC needs HTTP/2 and the content type application/grpc; the JSON gateway is under /v3/")
        }
        _ => return None,
    })
}

impl Running {
    fn open(
        id: ExchangeId,
        method: Method,
        encoding: Encoding,
        head: RequestHead,
        leaves_at: Standing,
        calls: &mut Calls,
        now: Instant,
    ) -> Result<Running, Status> {
        let protobuf_max = calls.limits.value_bytes_max as usize + REQUEST_EXTRA_BYTES;
        let json_max = protobuf_max / 3 * 4;
        let length_max = match (encoding, head.content_length) {
            (Encoding::Grpc, _) => protobuf_max,
            (Encoding::Json, Some(length)) if length > json_max && !method.is_streaming() => {
                return Err(Status::TOO_LARGE);
            }
            (Encoding::Json, Some(length)) => length.min(json_max),
            (Encoding::Json, None) => json_max,
        };
        let deadline = head.timeout.map(|timeout| now + timeout);
        let denial = if head.token.is_some() { Status::INVALID_TOKEN } else { Status::USER_EMPTY };
        let wake = calls.wakeups.waker(id);
        let RequestHead { token, requires_leader, .. } = head;
        let is_grpc = encoding == Encoding::Grpc;
        let open = calls.open(Head { method, deadline, token, requires_leader, leaves_at, is_grpc, wake }, now)?;
        Ok(Running {
            open,
            encoding,
            deadline,
            length_max,
            denial,
            awaited_since: None,
            delivered_bytes: 0,
            has_all_requests: false,
        })
    }

    /// Returns whether the input must pause, and when to look again.
    fn deliver(
        &mut self,
        requests: &mut Requests,
        limits: &Limits,
        now: Instant,
    ) -> Result<(bool, Option<Instant>), Status> {
        let is_streaming = self.open.method.is_streaming();
        loop {
            if self.delivered_bytes > 0 {
                if !self.open.call.wants_request() {
                    self.charge(self.delivered_bytes + requests.len())?;
                    return Ok((true, None));
                }
                self.delivered_bytes = 0;
                self.open.charge.release();
            }
            let next = requests.peek(self.encoding)?;
            let length = match next {
                Next::Complete(length) | Next::Partial(Some(length)) => length,
                Next::Partial(None) | Next::Nothing | Next::End => requests.len(),
            };
            if length > self.length_max {
                return Err(Status::TOO_LARGE);
            }
            let has_memory = match next {
                Next::Partial(length) => self.reserve(length, requests, now)?,
                Next::Complete(_) | Next::Nothing | Next::End => true,
            };
            self.charge(requests.len())?;
            self.open.charge.note_received(requests.len(), !matches!(next, Next::Partial(_)));
            match next {
                Next::Nothing if is_streaming => return Ok((false, None)),
                Next::Nothing | Next::Partial(_) => {
                    // The time counts from the first byte, so a client gains nothing by trickling bytes.
                    let limit = *self.awaited_since.get_or_insert(now) + limits.frame_timeout(requests.len());
                    if limit <= now {
                        return Err(if has_memory { TOO_SLOW } else { Status::TOO_MANY_REQUESTS });
                    }
                    return Ok(if has_memory { (false, Some(limit)) } else { (true, Some(now + MEMORY_RETRY)) });
                }
                Next::End if is_streaming => break,
                Next::End if self.encoding == Encoding::Grpc => return Err(NO_MESSAGE),
                // In the gateway, an empty body is an empty request.
                Next::Complete(_) | Next::End => {
                    let awaited_since = self.awaited_since.take().unwrap_or(now);
                    if is_streaming && !self.open.call.wants_request() {
                        return Ok((true, None));
                    }
                    if !cover_decoding(length, self.encoding, self.open.method, limits) {
                        if awaited_since + limits.request_timeout <= now {
                            return Err(Status::TOO_MANY_REQUESTS);
                        }
                        self.awaited_since = Some(awaited_since);
                        return Ok((true, Some(now + MEMORY_RETRY)));
                    }
                    self.open.call.receive(requests.take(length, self.encoding, self.open.method, limits)?);
                    if !is_streaming {
                        // The message stays charged while the service works on it.
                        break;
                    }
                    self.delivered_bytes = length;
                }
            }
        }
        self.open.call.end_requests();
        self.has_all_requests = true;
        requests.discard();
        Ok((false, None))
    }

    /// Charges the call for itself and for `bytes` of messages, as far as those have no reservation.
    fn charge(&mut self, bytes: usize) -> Result<(), Status> {
        let unreserved = bytes.saturating_sub(self.open.charge.reserved());
        self.open.charge.resize(CALL_BYTES + unreserved).map_err(|shortage| self.status_of(shortage))
    }

    /// Reserves memory for the partial message if that has become large. Returns false if the message must wait for it.
    fn reserve(&mut self, length: Option<usize>, requests: &mut Requests, now: Instant) -> Result<bool, Status> {
        if requests.len() <= FREE_BYTES || self.open.charge.reserved() > 0 {
            return Ok(true);
        }
        let length = length.unwrap_or(self.length_max);
        match self.open.charge.reserve(length) {
            Ok(()) => {
                requests.reserve(length);
                self.awaited_since = Some(now);
                Ok(true)
            }
            Err(Shortage::Exhausted) => Ok(false),
            Err(shortage) => Err(self.status_of(shortage)),
        }
    }

    fn status_of(&self, shortage: Shortage) -> Status {
        match shortage {
            Shortage::Unauthenticated => self.denial.clone(),
            Shortage::Exhausted => Status::TOO_MANY_REQUESTS,
        }
    }
}

impl Sending {
    fn new(body: Body, now: Instant) -> Sending {
        Sending {
            body,
            is_sent: false,
            began: now,
            progressed: now,
            taken_bytes: 0,
            _service_memory: None,
            _own_memory: None,
        }
    }

    /// Whether the client has taken nothing for too long. While other clients wait for output memory, taking a little
    /// is not enough.
    fn is_stalled(&mut self, calls: &Calls, now: Instant) -> bool {
        if self.body.taken() > self.taken_bytes {
            self.progressed = now;
            self.taken_bytes = self.body.taken();
        }
        let is_late = |since: Instant| now - since >= calls.limits.stall_time;
        is_late(self.began) && (is_late(self.progressed) || calls.output.is_exhausted() || calls.service.lacks_memory())
    }
}
