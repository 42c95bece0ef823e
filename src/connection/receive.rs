//! The thread of one client connection. It owns the receive buffer, and sends only through the reply queue. Whenever it
//! sleeps, some event is certain to wake it: input, a timeout, a reply, the node's bell, or the connection closing.
//!
//! An active connection sleeps in a plain receive, which costs one system call. After [`QUIET_TIME`] without input it
//! sleeps in poll(2), where the bell reaches it.

use crate::connection::client::{ConnectedClient, Host, QUIET_TIME};
use crate::connection::dismissal::ConnectionState;
use crate::connection::frame_clock::FrameClock;
use crate::connection::handle::Connection;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{Activity, Context, Decoded, Flow, Protocol};
use crate::connection::spare_slot;
use crate::connection::tls::{self, Opening};
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::Request;
use crate::net::tls::{Alpn, TLS_ONLY};
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::service::budgets::input_budget::FREE_BYTES;
use crate::service::cluster::drain::DrainPhase;
use crate::service::fault::Fault;
use crate::service::limits::{BULK_BYTES, BULK_REQUEST_BYTES, REQUEST_STEP_BYTES, timeout_ms};
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::{ReplySlot, Wait};
use crate::service::session::ClientSession;
use rustix::io::Errno;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// The maximum number of requests that are decoded together. This bounds their bookkeeping, however small they are.
const REQUESTS_MAX: usize = 1024;
/// The maximum bytes of replies that a protocol may produce while decoding. Otherwise STATUS requests of 9 bytes each
/// could turn into megabytes before the client reads anything.
const ANSWERED_BYTES_MAX: usize = 64 << 10;
/// So many requests are decoded together without a grant.
const UNGRANTED_REQUESTS_MAX: usize = 32;
/// How often a paused request checks whether others need its memory.
const FRAME_POLL: Duration = Duration::from_secs(1);

const OVERSIZED: &str = "the frame's lengths are over this server's limits; the connection is closed";
const NO_MEMORY: &str = "the node has too little receive memory left for this request; the connection is closed; try \
                         again later or with smaller values, or give the node more memory";

/// Chooses the protocol from the first byte of a connection, which is `None` before any has arrived. Returns `None` to
/// close the connection.
pub(crate) type Choose<'a> = &'a dyn Fn(Option<u8>, &ClientSession) -> Option<Box<dyn Protocol>>;

/// Serves a connection until it ends.
pub(crate) fn serve(connection: &Arc<Connection>, host: &Arc<Host>, choose: Choose<'_>) {
    let session = ClientSession {
        caller: Arc::clone(&connection.transport.caller),
        replies: Arc::clone(&connection.replies),
        addresses: connection.socket().addresses().ok(),
    };
    if let Some(addresses) = session.addresses {
        session.replies.label.lock().address = addresses.client.to_string();
    }
    if let Some(protocol) = choose(None, &session) {
        let input = ReceiveBuffer::new(Arc::clone(&connection.transport), Arc::clone(&host.node.outlet.memory.input));
        let client = ConnectedClient::new(Arc::clone(host), session);
        let mut receiver = ReceiveLoop {
            connection,
            client,
            protocol,
            input,
            frame_clock: None,
            timeout: None,
            received: None,
            receives: 0,
            silent_since: None,
            is_idle: false,
            drain: DrainProgress::default(),
        };
        // Ignore errors: the connection has ended either way.
        let _ = receiver.run(choose);
    }
    connection.replies.close();
}

/// Why no more requests are decoded for now.
pub(crate) enum Pause {
    /// The batch is full. More requests may follow immediately.
    Full,
    Local,
    Incomplete {
        bytes: usize,
        is_oversized: bool,
    },
    Last(ReplyFormat, Reply<'static>),
}

/// Returns whether another request may be decoded together with `count` earlier ones. May take a grant.
#[inline]
pub(crate) fn make_room_for_request(count: usize) -> bool {
    let needs_grant = count >= UNGRANTED_REQUESTS_MAX && count.is_power_of_two();
    count < REQUESTS_MAX && (!needs_grant || step::try_cover(Claim::Client, 2 * count * REQUEST_STEP_BYTES).is_ok())
}

/// Decodes the next requests. Returns them, the number of bytes consumed, and why decoding stopped.
pub(crate) fn decode<'a>(
    protocol: &mut dyn Protocol,
    input: &'a [u8],
    context: &Context<'_>,
) -> (Vec<Request<'a>>, usize, Pause) {
    let mut requests = Vec::new();
    let mut used = 0;
    let mut answered = 0;
    let pause = loop {
        if answered >= ANSWERED_BYTES_MAX || !make_room_for_request(requests.len()) {
            break Pause::Full;
        }
        let (bytes, pause) = match protocol.decode(&input[used..], context) {
            Decoded::Request(request, bytes) => {
                if requests.is_empty() {
                    requests.reserve_exact((input.len() / bytes).min(UNGRANTED_REQUESTS_MAX));
                }
                if let Some(metric) = request.metric() {
                    context.metrics.count_request(metric);
                }
                answered += request.done().map_or(0, |reply| reply.memory() - size_of::<Reply<'_>>());
                requests.push(request);
                (bytes, None)
            }
            Decoded::Skip(bytes) => (bytes, None),
            Decoded::Local(bytes) => (bytes, Some(Pause::Local)),
            Decoded::Last(format, reply, bytes) => (bytes, Some(Pause::Last(format, reply))),
            Decoded::Incomplete { bytes, is_oversized } => (0, Some(Pause::Incomplete { bytes, is_oversized })),
        };
        used += bytes;
        if let Some(pause) = pause {
            break pause;
        }
    };
    (requests, used, pause)
}

/// The result of a receive.
#[derive(Debug, PartialEq, Eq)]
enum ReceiveResult {
    Bytes,
    /// The client has closed its sending side, or the server is stopping.
    End,
    /// The incomplete request was not completed in time.
    Late,
    /// An unauthenticated client is sending a large request. The input budget is only for authenticated clients.
    Unauthenticated,
    /// The client should use another connection.
    TurnedAway,
}

struct ReceiveLoop<'a> {
    connection: &'a Arc<Connection>,
    client: ConnectedClient,
    protocol: Box<dyn Protocol>,
    input: ReceiveBuffer,
    /// Set while a request is incomplete.
    frame_clock: Option<FrameClock>,
    /// The current timeout of the socket's receives.
    timeout: Option<Duration>,
    /// When the last bytes arrived, if timeouts count from then.
    received: Option<Instant>,
    receives: u8,
    /// Set once nothing has arrived for [`QUIET_TIME`].
    silent_since: Option<Instant>,
    is_idle: bool,
    drain: DrainProgress,
}

/// The state of a connection while its node drains.
#[derive(Default)]
struct DrainProgress {
    is_moving: bool,
    /// Since when the silent client has had all its replies.
    answered_since: Option<Instant>,
    /// Requests have arrived whose replies are held back.
    holds_replies: bool,
}

impl ReceiveLoop<'_> {
    fn run(&mut self, choose: Choose<'_>) -> Result<(), Closed> {
        let is_refused = match tls::open(self.connection, self.client.node(), Alpn::None) {
            Opening::Plain => false,
            Opening::Refused => true,
            Opening::Encrypted(decryptor) => {
                self.input.decrypt_with(decryptor).map_err(|_| Closed)?;
                false
            }
            Opening::Closed => return Err(Closed),
        };
        let spare_deadline = self.connection.spare_deadline;
        let has_input = match spare_deadline {
            _ if !self.input.bytes().is_empty() => true,
            Some(deadline) => spare_slot::receive_more(self.connection, &mut self.input, deadline),
            None => self.receive(0, false)? == ReceiveResult::Bytes,
        };
        if !has_input {
            return Ok(());
        }
        self.protocol = choose(self.input.bytes().first().copied(), &self.client.session).ok_or(Closed)?;
        self.client.pipeline.scope = self.protocol.scope();
        self.connection.transport.allows_pauses.store(self.protocol.scope() == Scope::Forwardable, SeqCst);
        self.note_arrival();
        if is_refused {
            return self.refuse(TLS_ONLY.into());
        }
        if let Some(deadline) = spare_deadline
            && !spare_slot::is_admin(self.connection, &*self.protocol, &mut self.input, deadline)
        {
            let fault = self.protocol.no_slot(self.client.node().shared.limits.connections_max.get());
            return self.close_with(self.protocol.format_of(self.input.bytes()), fault.into());
        }
        loop {
            match self.run_requests()? {
                _ if self.client.has_ended => return self.close_gracefully(),
                Pause::Full => {}
                Pause::Local => {
                    self.client.settle(self.protocol.forwarding())?;
                    let has_more_requests = !self.input.bytes().is_empty();
                    if self.client.has_ended
                        || self.protocol.run_local(&mut self.client, &mut self.input)? == Flow::Close
                    {
                        return self.close_gracefully();
                    }
                    self.client.follows_writes &= has_more_requests;
                    self.protocol.after_requests(&mut self.client)?;
                    self.client.pipeline.wait_for_capacity()?;
                }
                Pause::Last(format, reply) => return self.close_with(format, reply),
                Pause::Incomplete { bytes, is_oversized } => match self.receive(bytes, is_oversized)? {
                    ReceiveResult::Bytes => {}
                    ReceiveResult::TurnedAway => {
                        self.connection.socket().hold_output();
                        self.finish(false)?;
                        return self.close_gracefully();
                    }
                    ReceiveResult::Unauthenticated => return self.refuse(Fault::UNAUTHENTICATED),
                    ReceiveResult::End | ReceiveResult::Late if is_oversized => return self.refuse(OVERSIZED.into()),
                    ReceiveResult::Late if self.input.has_queued_for_memory() => {
                        return self.refuse(Fault::overload(NO_MEMORY));
                    }
                    ended => return self.finish(ended == ReceiveResult::Late),
                },
            }
        }
    }

    /// Runs the next complete requests of the input.
    fn run_requests(&mut self) -> Result<Pause, Closed> {
        let _step = Step::begin();
        let client = &mut self.client;
        let input = self.input.bytes();
        let node = client.node();
        let context = Context::of(client);
        let (mut requests, used, pause) = decode(self.protocol.as_mut(), input, &context);
        if used == 0 {
            return Ok(pause);
        }
        let first_bytes = requests.first().and_then(Request::call).map_or(used, |call| call.args.wire().len());
        let after_first = input.len().saturating_sub(first_bytes);
        // An EXEC is short, but carries the commands that were queued before it.
        let is_large = || used.max(requests.last().map_or(0, Request::memory)) >= BULK_REQUEST_BYTES;
        if client.pipeline.scope == Scope::Forwardable
            && (after_first.max(client.backlog()) >= BULK_BYTES || is_large())
        {
            let bulk_ms = timeout_ms(node.shared.limits.request_timeout);
            for request in &mut requests {
                request.timeout_ms = request.timeout_ms.max(bulk_ms);
            }
        }
        let is_last_batch = used == input.len() && !matches!(pause, Pause::Local);
        client.follows_writes = !is_last_batch && (client.follows_writes || requests.iter().any(Request::writes));
        self.protocol.before_requests(client);
        let protocol = self.protocol.forwarding();
        let principal = client.session.caller.principal();
        client.make_way(protocol)?;
        client.pipeline.begin(self.received);
        client.run(protocol, &requests, &principal)?;
        if used > FREE_BYTES {
            // Keep the input budget charged while the forwarded batch holds copies of the requests.
            client.make_way(protocol)?;
        }
        drop(requests);
        // Release the buffer's memory before waiting for the client.
        self.input.consume(used);
        self.frame_clock = None;
        self.protocol.after_requests(&mut self.client)?;
        if !self.client.has_forwarded() {
            self.client.pipeline.wait_for_capacity()?;
        }
        Ok(pause)
    }

    fn note_arrival(&mut self) {
        self.received = (self.client.pipeline.scope != Scope::Redirected).then(Instant::now);
    }

    /// Receives once. Costs one system call while the timeout stays the same.
    fn receive(&mut self, frame_bytes: usize, is_oversized: bool) -> Result<ReceiveResult, Closed> {
        loop {
            if self.client.has_ended {
                return Ok(ReceiveResult::TurnedAway);
            }
            if self.client.is_turned_away {
                if self.client.is_withdrawn() {
                    return Ok(ReceiveResult::TurnedAway);
                }
                // The node serves again. Closing now could cut a pipeline that has partly run, which libraries resend.
                self.client.is_turned_away = false;
            }
            let poll_interval = self.protocol.poll_interval();
            if poll_interval.is_some() {
                self.protocol.poll(&self.client);
            }
            let phase = self.client.node().shared.drain.phase();
            let idle_time = poll_interval.unwrap_or(self.client.node().shared.limits.idle_time);
            let mut limit = if !self.input.has_partial_request() {
                self.frame_clock = None;
                // Wake up after a while, to free memory and to note that the client is idle.
                (!self.is_idle).then_some(idle_time)
            } else {
                match self.prepare_frame(frame_bytes, is_oversized)? {
                    Ok(left) => Some(left),
                    Err(refused) => return Ok(refused),
                }
            };
            if phase >= DrainPhase::Dismissing {
                if self.follow_drain(phase)? == Flow::Close {
                    return Ok(ReceiveResult::TurnedAway);
                }
                limit = Some(QUIET_TIME);
            }
            let has_input = self.wait_for_input(limit)?;
            let received = if has_input { self.input.receive() } else { Err(Errno::AGAIN) };
            self.receives = self.receives.wrapping_add(1);
            if self.receives % 16 == 1
                && let Some(processor) = self.connection.socket().processor()
            {
                self.connection.replies.set_processor(processor);
            }
            if self.client.node().is_stopping.load(SeqCst) {
                return Ok(ReceiveResult::End);
            }
            self.client.listen_to_bell();
            if self.protocol.is_revoked(&mut self.client)? {
                return Ok(ReceiveResult::TurnedAway);
            }
            if received != Err(Errno::AGAIN) {
                self.note_input();
            }
            match received {
                Ok(0) => return Ok(ReceiveResult::End),
                Ok(bytes) => {
                    self.client.node().outlet.metrics.client_bytes_in.add(bytes as u64);
                    self.note_arrival();
                    return Ok(ReceiveResult::Bytes);
                }
                // A subscriber, also of the Sentinel port, would wait here in vain.
                Err(Errno::AGAIN) if poll_interval.is_some() && self.client.is_withdrawn() => {
                    return Ok(ReceiveResult::End);
                }
                Err(Errno::AGAIN) => self.note_silence(idle_time)?,
                Err(Errno::INTR) => {}
                Err(error) => {
                    log::debug!("{:?}: {error}", self.connection.replies);
                    return Err(Closed);
                }
            }
        }
    }

    /// Prepares the next receive. Returns false if `limit` has passed without input, or the bell has rung.
    fn wait_for_input(&mut self, limit: Option<Duration>) -> Result<bool, Closed> {
        let settle_after = self.client.settle_after();
        self.set_timeout(settle_after.unwrap_or(QUIET_TIME))?;
        let socket = self.connection.socket();
        if !self.protocol.wait_for_input(&self.client, socket, limit)? {
            return Ok(false);
        }
        let is_active = self.silent_since.is_none() || settle_after.is_some();
        Ok(is_active || socket.wait_for_input(&self.client.bell, limit))
    }

    fn note_input(&mut self) {
        self.silent_since = None;
        self.drain.answered_since = None;
        if self.is_idle {
            self.is_idle = false;
            self.connection.set_idle_since(None);
        }
        if self.client.node().shared.drain.phase() >= DrainPhase::Closing {
            self.connection.socket().hold_output();
            self.drain.holds_replies = true;
        }
    }

    fn note_silence(&mut self, idle_time: Duration) -> Result<(), Closed> {
        self.client.note_silence(self.protocol.forwarding())?;
        if self.timeout < Some(QUIET_TIME) {
            return Ok(());
        }
        if self.input.bytes().is_empty() && self.protocol.activity() != Activity::Transaction {
            self.client.note_quiet_point();
        }
        let silence = QUIET_TIME + self.silent_since.get_or_insert_with(Instant::now).elapsed();
        if self.input.bytes().is_empty()
            && self.client.settle_after().is_none()
            && silence >= idle_time
            && !self.is_idle
        {
            self.enter_idle();
        }
        Ok(())
    }

    /// Asks the client of a draining node to move, and decides whether to close its connection now.
    #[cold]
    fn follow_drain(&mut self, phase: DrainPhase) -> Result<Flow, Closed> {
        if phase == DrainPhase::Dismissing && !self.drain.is_moving {
            self.drain.is_moving = self.protocol.ask_to_move(&mut self.client)?;
        }
        let has_input = self.connection.socket().has_input();
        let is_silent = self.silent_since.is_some() && !has_input;
        if is_silent && self.connection.replies.with(|slots| slots.satisfies(Wait::Drained)) {
            self.drain.answered_since.get_or_insert_with(Instant::now);
        }
        // Native clients repeat no pipeline, so their redirects need not wait for a quiet point.
        let awaits_redirect = self.client.pipeline.scope == Scope::Redirected && self.drain.holds_replies && !has_input;
        let state = ConnectionState {
            activity: self.protocol.activity(),
            has_partial_request: !self.input.bytes().is_empty(),
            is_moving: self.drain.is_moving,
            has_paused: is_silent || awaits_redirect,
            is_at_rest: is_silent && self.drain.answered_since.is_some_and(|since| since.elapsed() >= QUIET_TIME),
        };
        Ok(if state.must_close(phase) { Flow::Close } else { Flow::Continue })
    }

    /// Makes space for the incomplete request. Returns when to look again, or why the request cannot be completed.
    fn prepare_frame(
        &mut self,
        frame_bytes: usize,
        is_oversized: bool,
    ) -> Result<Result<Duration, ReceiveResult>, Closed> {
        self.client.make_way(self.protocol.forwarding())?;
        let node = self.client.node();
        // A follower that has no user records yet cannot tell whether the client is a user.
        if frame_bytes > FREE_BYTES
            && self.client.session.caller.is_unauthenticated()
            && (node.serving() > 0 || node.users.last_change() > 0)
        {
            return Ok(Err(ReceiveResult::Unauthenticated));
        }
        let limits = &node.shared.limits;
        let allowed = if is_oversized { limits.oversized_time } else { limits.frame_timeout(self.input.bytes().len()) };
        let may_pause = self.input.may_pause();
        let now = Instant::now();
        let clock = self.frame_clock.get_or_insert(FrameClock::start(now));
        let began = clock.advance(now, may_pause, self.silent_since, limits);
        let has_space = self.input.reserve(frame_bytes, began + allowed);
        let left = allowed.saturating_sub(began.elapsed());
        if left.is_zero() || !has_space {
            return Ok(Err(if node.is_stopping.load(SeqCst) { ReceiveResult::End } else { ReceiveResult::Late }));
        }
        Ok(Ok(left.min(FRAME_POLL)))
    }

    fn set_timeout(&mut self, timeout: Duration) -> Result<(), Closed> {
        if self.timeout == Some(timeout) {
            return Ok(());
        }
        // The socket timeout is in microseconds, and zero disables it.
        self.timeout = Some(timeout.max(Duration::from_millis(1)));
        self.connection.socket().set_receive_timeout(self.timeout).map_err(|_| Closed)
    }

    /// Frees the memory of a connection that has been idle for a while. Unless it has pending replies or is polled, the
    /// connection then receives without a timeout, and may be evicted for another client.
    fn enter_idle(&mut self) {
        self.input.shrink();
        self.protocol.shrink();
        let is_drained = self.connection.replies.with(|slots| {
            slots.shrink();
            slots.satisfies(Wait::Drained)
        });
        if !is_drained || self.protocol.poll_interval().is_some() {
            return;
        }
        self.is_idle = true;
        self.connection.set_idle_since(Instant::now().checked_sub(self.client.node().shared.limits.idle_time));
    }

    /// Waits until all requests are answered, after the client has stopped sending or its request has timed out
    /// (`is_late`).
    fn finish(&mut self, is_late: bool) -> Result<(), Closed> {
        if is_late {
            let node = self.client.node();
            let received = self.input.bytes().len();
            log::info!(
                target: "client_cut",
                "{:?}: closed, only {received} bytes of a frame came in time",
                self.connection.replies
            );
            node.outlet.metrics.connections_cut.increment();
        }
        // An incomplete request must not hold memory while the client reads its replies.
        self.input.consume(self.input.bytes().len());
        self.client.settle(self.protocol.forwarding())?;
        let trailer = Encoded { bytes: self.protocol.trailer().to_vec(), ..Encoded::default() };
        self.connection.replies.push([ReplySlot::Ready(Box::new(trailer))], |_| ());
        self.connection.replies.wait(Wait::Drained)
    }

    /// Refuses the incomplete request, and closes the connection.
    fn refuse(&mut self, fault: Fault) -> Result<(), Closed> {
        self.client.node().outlet.metrics.requests_refused.increment();
        self.close_with(self.protocol.format_of(self.input.bytes()), fault.into())
    }

    fn close_with(&mut self, format: ReplyFormat, reply: Reply<'static>) -> Result<(), Closed> {
        self.client.settle(self.protocol.forwarding())?;
        self.client.reply(format, reply);
        self.close_gracefully()
    }

    /// Sends all replies, shuts down the sending side, and discards input for a bounded time. Closing a socket with
    /// unread input would reset the connection and destroy replies in transit, and most clients read an error only
    /// after they have sent the whole request.
    fn close_gracefully(&mut self) -> Result<(), Closed> {
        // The client may be slow, and the refused request must not hold memory meanwhile.
        self.input.consume(self.input.bytes().len());
        self.connection.replies.wait(Wait::Drained)?;
        self.connection.stop_sending().map_err(|_| Closed)?;
        let is_spare = self.connection.spare_deadline.is_some();
        let linger_time =
            if is_spare { spare_slot::SPARE_LINGER_TIME } else { self.client.node().shared.limits.linger_time };
        let deadline = Instant::now() + linger_time;
        let mut discarded = Vec::with_capacity(8 << 10);
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            self.set_timeout(left)?;
            discarded.clear();
            if !matches!(self.connection.socket().receive(&mut discarded), Ok(1..)) {
                break;
            }
        }
        Ok(())
    }
}
