//! A connection in memory, with its own clock, and a service whose calls do what the test says. They check the contract
//! of `call.rs`.

use super::calls::Calls;
use super::carrier::Turn;
use super::server::HttpServer;
use super::wakeups::Wakeups;
use crate::protocols::etcd::call::{Call, Head, Method, ReplyMessage, Service, Step};
use crate::protocols::etcd::metrics::EtcdMetrics;
use crate::protocols::etcd::status::Status;
use crate::runtime::wake::Wake;
use crate::service::budgets::memory::ClientMemory;
use crate::service::cluster::standing::Standing;
use crate::service::limits::{ETCD_CALLS_MAX, ETCD_STREAMING_CALLS_MAX, Limits};
use crate::service::users::caller::Caller;
use std::cell::{RefCell, RefMut};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a socket delivers at once.
const RECEIVE_BYTES: usize = 16 << 10;

/// The state of the service.
#[derive(Default)]
pub(crate) struct Script {
    /// All calls, in the order in which they were opened.
    pub(crate) calls: Vec<ScriptedCall>,
    /// Whether calls send their requests back, and streams end with their requests.
    pub(crate) echoes: bool,
    /// Whether a request makes its call full.
    pub(crate) fills: bool,
    pub(crate) refusal: Option<Status>,
    pub(crate) sickness: Option<String>,
    pub(crate) must_close: bool,
    pub(crate) lacks_memory: bool,
    pub(crate) standing: Standing,
    pub(crate) is_shunned: bool,
    pub(crate) denials: usize,
    open: usize,
}

pub(crate) struct ScriptedCall {
    pub(crate) head: Head,
    pub(crate) requests: Vec<Vec<u8>>,
    pub(crate) has_all_requests: bool,
    pub(crate) steps: VecDeque<Step>,
    pub(crate) is_full: bool,
    pub(crate) is_working: bool,
    pub(crate) is_evicted: bool,
    pub(crate) is_dropped: bool,
    pub(crate) polls: usize,
    has_ended: bool,
}

impl ScriptedCall {
    pub(crate) fn reply(&mut self, bytes: impl Into<Vec<u8>>) {
        self.steps.push_back(Step::Message(ReplyMessage { bytes: bytes.into(), rest: None, reservation: None }));
    }
}

struct ScriptedService(Rc<RefCell<Script>>);

impl Service for ScriptedService {
    fn open(&mut self, head: Head) -> Result<Box<dyn Call>, Status> {
        let mut script = self.0.borrow_mut();
        if let Some(refusal) = &script.refusal {
            return Err(refusal.clone());
        }
        script.open += 1;
        assert!(script.open <= ETCD_CALLS_MAX + ETCD_STREAMING_CALLS_MAX, "too many calls are open");
        script.calls.push(ScriptedCall {
            head,
            requests: Vec::new(),
            has_all_requests: false,
            steps: VecDeque::new(),
            is_full: false,
            is_working: false,
            is_evicted: false,
            is_dropped: false,
            polls: 0,
            has_ended: false,
        });
        Ok(Box::new(CallHandle(Rc::clone(&self.0), script.calls.len() - 1)))
    }

    fn must_close(&self) -> bool {
        self.0.borrow().must_close
    }

    fn lacks_memory(&self) -> bool {
        self.0.borrow().lacks_memory
    }

    fn version(&self) -> String {
        r#"{"etcdserver":"3"}"#.to_owned()
    }

    fn health(&self, _: bool) -> Result<(), String> {
        self.0.borrow().sickness.clone().map_or(Ok(()), Err)
    }

    fn standing(&self) -> Standing {
        self.0.borrow().standing
    }

    fn shun(&self) {
        self.0.borrow_mut().is_shunned = true;
    }

    fn is_shunned(&self) -> bool {
        self.0.borrow().is_shunned
    }

    fn count_denial(&self) {
        self.0.borrow_mut().denials += 1;
    }
}

struct CallHandle(Rc<RefCell<Script>>, usize);

impl CallHandle {
    fn state(&self) -> RefMut<'_, ScriptedCall> {
        RefMut::map(self.0.borrow_mut(), |script| &mut script.calls[self.1])
    }
}

impl Call for CallHandle {
    fn wants_request(&self) -> bool {
        !self.state().is_full
    }

    fn receive(&mut self, message: Vec<u8>) {
        let echoes = self.0.borrow().echoes;
        let fills = self.0.borrow().fills;
        let mut call = self.state();
        let is_streaming = call.head.method.is_streaming();
        assert!(
            !call.is_full && !call.has_all_requests && !call.has_ended && (is_streaming || call.requests.is_empty())
        );
        if echoes {
            call.reply(message.clone());
        }
        call.requests.push(message);
        call.is_full = fills;
    }

    fn end_requests(&mut self) {
        let echoes = self.0.borrow().echoes;
        let mut call = self.state();
        assert!(!call.has_all_requests, "the requests end twice");
        call.has_all_requests = true;
        if echoes {
            call.steps.push_back(Step::End(Status::OK));
        }
    }

    fn poll(&mut self, _: Instant) -> Step {
        let mut call = self.state();
        let is_streaming = call.head.method.is_streaming();
        assert!(
            !call.has_ended && (is_streaming || call.requests.len() == 1),
            "a call is polled too early or too late"
        );
        let step = call.steps.pop_front().unwrap_or(Step::Pending(None));
        call.has_ended = match step {
            Step::Pending(_) => false,
            Step::Message(_) => !is_streaming,
            Step::End(_) => true,
        };
        call.polls += 1;
        step
    }

    fn cancel(&mut self) -> bool {
        self.state().is_working
    }

    fn is_evicted(&self) -> bool {
        self.state().is_evicted
    }
}

impl Drop for CallHandle {
    fn drop(&mut self) {
        self.state().is_dropped = true;
        self.0.borrow_mut().open -= 1;
    }
}

/// Does what the connection's thread does.
pub(crate) struct MemoryConnection {
    pub(super) server: HttpServer,
    script: Rc<RefCell<Script>>,
    pub(crate) now: Instant,
    /// Output that the client has not read.
    pub(crate) unread: Vec<u8>,
    turn: Turn,
    pub(crate) metrics: Arc<EtcdMetrics>,
}

impl MemoryConnection {
    pub(crate) fn new(memory: &ClientMemory, caller: Arc<Caller>) -> MemoryConnection {
        let script = Rc::<RefCell<Script>>::default();
        let metrics = Arc::<EtcdMetrics>::default();
        let service = Box::new(ScriptedService(Rc::clone(&script)));
        let wakeups = Wakeups::new(Wake::new().expect("a descriptor"));
        let calls = Calls::new(service, caller, wakeups, &Limits::default(), memory, Arc::clone(&metrics));
        MemoryConnection {
            server: HttpServer::new(calls),
            script,
            now: Instant::now(),
            unread: Vec::new(),
            turn: Turn::Wait(None),
            metrics,
        }
    }

    pub(crate) fn script(&self) -> RefMut<'_, Script> {
        self.script.borrow_mut()
    }

    pub(crate) fn call(&self, number: usize) -> RefMut<'_, ScriptedCall> {
        RefMut::map(self.script(), |script| &mut script.calls[number])
    }

    /// Returns the requests that have reached the service.
    pub(crate) fn requests(&self) -> Vec<(Method, Vec<u8>)> {
        self.script()
            .calls
            .iter()
            .flat_map(|call| call.requests.iter().map(|request| (call.head.method, request.clone())))
            .collect()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.turn == Turn::Close
    }

    fn advance(&mut self, is_woken: bool) {
        if !self.is_closed() {
            self.turn = self.server.advance(is_woken, self.now, &mut self.unread);
        }
    }

    /// Sends as long as the server receives, and returns how many bytes that were.
    pub(crate) fn send(&mut self, bytes: &[u8]) -> usize {
        let mut sent = 0;
        for part in bytes.chunks(RECEIVE_BYTES) {
            if self.is_closed() || !self.server.wants_input() {
                break;
            }
            self.server.receive(part, &mut self.unread);
            self.advance(false);
            sent += part.len();
        }
        sent
    }

    /// Wakes all calls.
    pub(crate) fn wake(&mut self) {
        for call in &self.script().calls {
            (call.head.wake)();
        }
        self.advance(true);
    }

    pub(crate) fn wake_one(&mut self, number: usize) {
        (self.call(number).head.wake)();
        self.advance(true);
    }

    /// Lets time pass. The server runs only at the times that it has asked for.
    pub(crate) fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Turn::Wait(Some(due)) | Turn::Full(Some(due)) = self.turn
            && due <= end
        {
            assert!(due > self.now, "the thread would spin");
            self.now = due;
            self.advance(false);
        }
        self.now = end;
    }

    /// Reads all output.
    pub(crate) fn read(&mut self) -> Vec<u8> {
        let mut bytes = std::mem::take(&mut self.unread);
        while let Turn::Full(_) = self.turn {
            self.advance(false);
            assert!(!self.unread.is_empty() || !matches!(self.turn, Turn::Full(_)), "the thread would spin");
            bytes.append(&mut self.unread);
        }
        bytes
    }

    /// Ends the input, as the client or a stopping node does.
    pub(crate) fn stop(&mut self) {
        self.server.stop();
        self.advance(false);
    }

    pub(crate) fn drain(&mut self) {
        self.server.drain();
        self.advance(false);
    }
}

/// Whether no bytes of the input, session and output shares are in use.
pub(crate) fn is_released(memory: &ClientMemory) -> bool {
    // Only an unused budget admits a request that is larger than itself.
    if !memory.input.try_reserve(1 << 40) {
        return false;
    }
    memory.input.release(1 << 40);
    !memory.session.is_above(usize::MAX) && !memory.output.is_above(usize::MAX)
}

/// The frames of an HTTP/2 client.
#[expect(clippy::big_endian_bytes, reason = "HTTP/2's frames")]
pub(crate) mod frames {
    pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    pub(crate) const DATA: u8 = 0;
    pub(crate) const HEADERS: u8 = 1;
    pub(crate) const PRIORITY: u8 = 2;
    pub(crate) const RST_STREAM: u8 = 3;
    pub(crate) const SETTINGS: u8 = 4;
    pub(crate) const PING: u8 = 6;
    pub(crate) const GOAWAY: u8 = 7;
    pub(crate) const WINDOW_UPDATE: u8 = 8;
    pub(crate) const CONTINUATION: u8 = 9;
    /// Also the flag of an acknowledgement.
    pub(crate) const END_STREAM: u8 = 1;
    pub(crate) const END_HEADERS: u8 = 4;

    pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
    }

    /// Removes the first frame, and returns its type, flags, stream and payload.
    pub(crate) fn take_frame<'a>(bytes: &mut &'a [u8]) -> Option<(u8, u8, u32, &'a [u8])> {
        let header = bytes.split_off(..9)?;
        let payload = bytes.split_off(..(number(header) >> 8) as usize).expect("frames are whole");
        Some((header[3], header[4], number(&header[5..]), payload))
    }

    /// Reads the first four bytes.
    pub(crate) fn number(bytes: &[u8]) -> u32 {
        u32::from_be_bytes(*bytes.first_chunk().expect("four bytes"))
    }

    /// The preface, the client's settings, and the acknowledgement of the server's.
    pub(crate) fn opening() -> Vec<u8> {
        [PREFACE, &frame(SETTINGS, 0, 0, &[]), &frame(SETTINGS, END_STREAM, 0, &[])].concat()
    }

    /// Encodes a header without compression. If `is_indexed`, it also enters the dynamic table.
    pub(crate) fn literal(name: &str, value: &str, is_indexed: bool) -> Vec<u8> {
        let mut out = vec![if is_indexed { 0x40 } else { 0 }];
        for text in [name, value] {
            out.push(text.len().min(127) as u8);
            if let Some(rest) = text.len().checked_sub(127) {
                prost::encoding::encode_varint(rest as u64, &mut out);
            }
            out.extend_from_slice(text.as_bytes());
        }
        out
    }

    /// The headers of a gRPC call. Those in `more` come last, and so replace the usual ones.
    pub(crate) fn header_block(path: &str, more: &[(&str, &str)]) -> Vec<u8> {
        let usual = [(":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc")];
        usual.iter().chain(more).flat_map(|(name, value)| literal(name, value, false)).collect()
    }

    pub(crate) fn headers(stream: u32, path: &str, more: &[(&str, &str)]) -> Vec<u8> {
        frame(HEADERS, END_HEADERS, stream, &header_block(path, more))
    }

    /// Puts gRPC's prefix before a message.
    pub(crate) fn prefixed(message: &[u8]) -> Vec<u8> {
        [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
    }

    pub(crate) fn unary(stream: u32, path: &str, message: &[u8]) -> Vec<u8> {
        [headers(stream, path, &[]), frame(DATA, END_STREAM, stream, &prefixed(message))].concat()
    }

    pub(crate) fn reset(stream: u32) -> Vec<u8> {
        frame(RST_STREAM, 0, stream, &8_u32.to_be_bytes())
    }

    pub(crate) fn window_update(stream: u32, bytes: u32) -> Vec<u8> {
        frame(WINDOW_UPDATE, 0, stream, &bytes.to_be_bytes())
    }
}
