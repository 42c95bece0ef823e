//! Decodes and answers the input of a proxied connection, in *rounds*. A round has commands of the leader,
//! transactions, SELECT and PING, and ends with the first other command. The proxy keeps a round's input, and the state
//! before it, until the round is answered and no MULTI is open. The next leader decodes that input again, and so gets
//! the same state.
//!
//! A batch of one request is answered *ahead*: its checkpoint is encoded while the request is in flight, and the thread
//! that has the reply sends both. So the connection's thread wakes only for the next batch.

use crate::connection::attachment::frames::{Demand, FrameKind, PAYLOAD_BYTES_MAX};
use crate::connection::attachment::resumption::{DISAGREEMENT, reply_from_log};
use crate::connection::attachment::{Attachment, Exit, cover};
use crate::connection::client::ConnectedClient;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{Activity, Context, Decoded, Flow, Protocol};
use crate::connection::proxy_input::{ProxyInput, Sleep};
use crate::connection::receive::{Pause, make_room_for_request};
use crate::dispatch::request::{Action, Request};
use crate::forward::log_search::LoggedFate;
use crate::keyspace::command::flags::PUBLISH;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::proxied::preamble::Preamble;
use crate::protocols::resp::proxied::resume::{DENIED, Resumed, is_user};
use crate::protocols::resp::state::{LocalCommand, RespState};
use crate::runtime::grants::step::Step;
use crate::runtime::memory::allowance;
use crate::service::activity::proxies::ProxyClient;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::{BULK_BYTES, BULK_REQUEST_BYTES, timeout_ms};
use crate::service::replies::reply::Reply;
use crate::service::replies::slots::ReplySlot;
use crate::storage::files::origin::COMMANDS_MAX;
use apexkv_client::protocol::Status;
use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

const TOO_MANY_COMMANDS: Exit = Exit::End("the connection has used up its request numbers");

/// A Redis connection, with access to its state.
pub(in crate::protocols::resp) trait RespProtocol: Protocol {
    fn state(&mut self) -> &mut RespState;
}

struct Round<'a> {
    /// Without the requests whose replies the proxy already has.
    requests: Vec<Request<'a>>,
    bytes: usize,
    pause: Pause,
}

pub(super) struct ProxiedClient<'a, 'w> {
    protocol: &'a mut dyn RespProtocol,
    client: &'a mut ConnectedClient,
    frames: ProxyInput<'w>,
    preamble: Preamble,
    /// See [`Resumed::doubtful_bytes`].
    doubtful_bytes: usize,
    /// The number of the next command to decode.
    next: u64,
    /// The decoded input that the proxy must keep, and whether the connection has answered any of it itself.
    kept_bytes: usize,
    has_session_command: bool,
    /// When the request began that is answered ahead.
    ahead_since: Option<Instant>,
    listing: ProxyClient,
}

impl<'a, 'w> ProxiedClient<'a, 'w> {
    pub(super) fn new(
        protocol: &'a mut dyn RespProtocol,
        client: &'a mut ConnectedClient,
        frames: ProxyInput<'w>,
        resumed: Resumed,
        proxy: &str,
    ) -> Self {
        let listing = ProxyClient::new(&client.node().shared.proxies, proxy);
        let Resumed { preamble, doubtful_bytes } = resumed;
        let next = client.attached().0.cursor.first;
        ProxiedClient {
            protocol,
            client,
            frames,
            preamble,
            doubtful_bytes,
            next,
            kept_bytes: 0,
            has_session_command: false,
            ahead_since: None,
            listing,
        }
    }

    fn attachment(&mut self) -> &mut Attachment {
        self.client.attached().0
    }

    pub(super) fn serve(&mut self, input: &mut ReceiveBuffer) -> Result<Infallible, Exit> {
        loop {
            let step = Step::begin();
            let Round { requests, bytes, pause } = self.decode(input.bytes())?;
            if bytes > 0 {
                self.frames.note_progress();
            }
            let is_whole_batch = bytes == input.bytes().len() && matches!(pause, Pause::Incomplete { .. });
            self.answer(requests, input, is_whole_batch)?;
            drop(step);
            if bytes > 0 {
                // An incomplete request keeps its place in the queue for memory.
                input.consume(bytes);
            }
            self.kept_bytes += bytes;
            self.protocol.after_requests(self.client)?;
            match &pause {
                Pause::Local => self.run_local(input)?,
                Pause::Last(..) if self.attachment().answers_from_log() => return Err(DISAGREEMENT),
                Pause::Last(format, reply) => {
                    self.client.reply(*format, reply.clone());
                    return Err(Exit::Quit);
                }
                Pause::Full | Pause::Incomplete { .. } => {}
            }
            self.end_round()?;
            if let Pause::Incomplete { bytes, .. } = pause {
                self.receive_batch(input, bytes)?;
            }
        }
    }

    fn is_aborted(&mut self) -> bool {
        self.protocol.state().transaction.queue.as_ref().is_some_and(|queue| queue.commands.is_none())
    }

    fn decode<'i>(&mut self, input: &'i [u8]) -> Result<Round<'i>, Exit> {
        // Such a round ends with the transaction, or a long pipeline might never let the proxy drop its input.
        let continues_transaction = self.protocol.activity() == Activity::Transaction;
        let is_answered = self.next < self.attachment().cursor.answered;
        let mut round = Round { requests: Vec::new(), bytes: 0, pause: Pause::Full };
        while make_room_for_request(round.requests.len()) {
            if self.next >= COMMANDS_MAX {
                return Err(TOO_MANY_COMMANDS);
            }
            let decoded = self.protocol.decode(&input[round.bytes..], &Context::of(self.client));
            let (mut request, bytes) = match decoded {
                Decoded::Request(request, bytes) => (request, bytes),
                Decoded::Skip(bytes) => {
                    round.bytes += bytes;
                    self.doubtful_bytes = self.doubtful_bytes.saturating_sub(bytes);
                    continue;
                }
                Decoded::Incomplete { bytes, is_oversized } => {
                    return Ok(Round { pause: Pause::Incomplete { bytes, is_oversized }, ..round });
                }
                Decoded::Local(_) | Decoded::Last(..) if is_answered => return Err(DISAGREEMENT),
                Decoded::Local(bytes) => {
                    self.doubtful_bytes = self.doubtful_bytes.saturating_sub(bytes);
                    return Ok(Round { bytes: round.bytes + bytes, pause: Pause::Local, ..round });
                }
                Decoded::Last(format, reply, _) => return Ok(Round { pause: Pause::Last(format, reply), ..round }),
            };
            let is_final = self.client.attached().0.is_final(self.next);
            if request.has(PUBLISH) && bytes <= self.doubtful_bytes && !is_final && !is_answered {
                let unknown = request.format.to_bytes(&Fault::new(FaultKind::Unknown, "").into());
                request.action = Action::Done(Reply::Encoded(unknown));
            }
            round.bytes += bytes;
            self.note_decoded(&request, bytes);
            if is_answered {
                self.check_answered()?;
                break;
            }
            // Release 0.5.0 cannot resume a round that goes on after a SELECT or a PING.
            let may_go_on = is_final || !self.client.node().shared.has_older_voter.load(Relaxed);
            let state = self.protocol.state();
            let needs_confirmation = request.done().is_some_and(|reply| !is_constant(reply, state, may_go_on));
            if needs_confirmation && is_final {
                return Err(DISAGREEMENT);
            }
            round.requests.push(request);
            if needs_confirmation || (continues_transaction && self.protocol.activity() != Activity::Transaction) {
                break;
            }
        }
        Ok(round)
    }

    fn note_decoded(&mut self, request: &Request<'_>, bytes: usize) {
        self.next += 1;
        self.doubtful_bytes = self.doubtful_bytes.saturating_sub(bytes);
        match request.metric() {
            Some(metric) => self.client.node().outlet.metrics.count_request(metric),
            None => self.has_session_command = true,
        }
        for call in request.action.calls() {
            self.preamble.note_call(call);
        }
    }

    /// After the last answered command, an open transaction must be as the client was told.
    fn check_answered(&mut self) -> Result<(), Exit> {
        if self.next < self.attachment().cursor.answered {
            return Ok(());
        }
        let was_aborted = self.attachment().cursor.is_aborted;
        match &mut self.protocol.state().transaction.queue {
            Some(queue) if was_aborted => queue.commands = None,
            Some(queue) if queue.commands.is_none() => return Err(DISAGREEMENT),
            _ => {}
        }
        Ok(())
    }

    fn end_round(&mut self) -> Result<(), Exit> {
        if self.next == self.attachment().cursor.answered {
            self.attachment().cursor.is_aborted = self.is_aborted();
        }
        let state = self.protocol.state();
        if state.transaction.queue.is_some() {
            return Ok(());
        }
        self.preamble.update(state, self.client, std::mem::take(&mut self.has_session_command))?;
        let (attachment, _) = self.client.attached();
        attachment.cursor.first = self.next;
        attachment.consumed += std::mem::take(&mut self.kept_bytes);
        Ok(())
    }

    fn answer(
        &mut self,
        mut requests: Vec<Request<'_>>,
        input: &ReceiveBuffer,
        is_whole_batch: bool,
    ) -> Result<(), Exit> {
        self.protocol.before_requests(self.client);
        let mut done = 0;
        while done < requests.len() && self.attachment().answers_from_log() {
            let fate = self.attachment().take_fate();
            self.answer_from_log(&requests[done], fate)?;
            done += 1;
        }

        let is_bulk = input.bytes().len() >= BULK_BYTES
            || requests.last().is_some_and(|last| last.memory() >= BULK_REQUEST_BYTES);
        let timeout_min_ms = if is_bulk { timeout_ms(self.client.node().shared.limits.request_timeout) } else { 0 };
        for request in &mut requests[done..] {
            request.format = encode::format(request.format.tag | hide::NO_LEADER_COUNT);
            request.timeout_ms = request.timeout_ms.max(timeout_min_ms);
        }
        let mut window = requests.len();
        let mut was_cut = false;
        let is_lone = is_whole_batch && matches!(&requests[..], [only] if only.done().is_none());
        let may_go_ahead = is_lone && !self.attachment().awaits_pushes && !self.preamble.awaits_outcome();
        while done < requests.len() {
            let next = &requests[done..requests.len().min(done + window)];
            if was_cut || next.iter().any(Request::writes) {
                self.confirm(input)?;
            }
            // Without a confirmation, a read that turns out to write is returned, as when SCRIPT EXISTS stores a script.
            let is_confirmed = self.attachment().may_write();
            let answered = self.run(next, may_go_ahead && is_confirmed)?;
            if answered == 0 && was_cut {
                return Err(Exit::Detach);
            }
            done += answered;
            was_cut = answered < next.len();
            // Submitting the whole rest after each cut would be quadratic.
            window = 2 * answered.max(1);
        }
        Ok(())
    }

    /// Runs requests, and counts the answered ones. The others had no effect.
    fn run(&mut self, requests: &[Request<'_>], may_go_ahead: bool) -> Result<usize, Exit> {
        self.frames.take_hang_up(self.client)?;
        let principal = self.client.session.caller.principal();
        let (attachment, pipeline) = self.client.attached();
        let began = Instant::now();
        pipeline.begin(Some(began));
        let submitted = attachment.submit(pipeline, requests, &principal)?;
        if may_go_ahead && submitted == 1 {
            attachment.note_answered(1);
            self.ahead_since = Some(began);
            return Ok(1);
        }
        let answered = attachment.wait_for_replies(pipeline, submitted)?;
        attachment.note_answered(answered);
        self.check_replies(began)?;
        Ok(answered)
    }

    /// Precedes all other work after a request that is answered ahead. Sends the checkpoint, unless it has been sent.
    fn catch_up(&mut self) -> Result<(), Exit> {
        let Some(began) = self.ahead_since.take() else { return Ok(()) };
        let pipeline = &mut self.client.pipeline;
        let unsent = pipeline.replies.take_checkpoint_back();
        pipeline.wait_for_replies()?;
        let Some(frames) = unsent else { return Ok(()) };
        if pipeline.replies.has_returned() {
            return Err(Exit::Detach);
        }
        self.check_replies(began)?;
        let (attachment, pipeline) = self.client.attached();
        Ok(attachment.send_frames(pipeline, |out| out.extend_from_slice(&frames))?)
    }

    /// Fails if the connection must not go on after the replies to the requests that `began` then.
    fn check_replies(&mut self, began: Instant) -> Result<(), Exit> {
        let (attachment, pipeline) = self.client.attached();
        attachment.check_replies(pipeline)?;
        // On a direct connection, the later commands of an abandoned pipeline would have timed out too.
        let is_late = pipeline.node.shared.hung_up_wait().is_some_and(|wait| began.elapsed() >= wait);
        let is_refused = || pipeline.replies.with(|slots| slots.statuses()).contains(Status::Busy);
        if is_late && is_refused() && pipeline.replies.has_hung_up() {
            return Err(Exit::Quit);
        }
        Ok(())
    }

    fn answer_from_log(&mut self, request: &Request<'_>, fate: Option<LoggedFate>) -> Result<(), Exit> {
        let (attachment, pipeline) = self.client.attached();
        let _step = Step::begin();
        let reply_bytes = fate.as_ref().map_or(0, LoggedFate::pinned_bytes);
        cover(&pipeline.node, (2 * reply_bytes).max(request.memory()))?;
        let values = &pipeline.node.attached.get().ok_or(Exit::Detach)?.values;
        let fate = fate.map(LoggedFate::load).transpose();
        let fate = fate.inspect_err(|error| (values.on_damage)(error)).map_err(|_| Exit::Detach)?;
        let out = reply_from_log(request, fate, &pipeline.node.shared, pipeline.node.level())?;
        pipeline.replies.push([ReplySlot::Ready(Box::new(out))], |_| ());
        pipeline.wait_for_client()?;
        attachment.note_answered(1);
        // A recorded read may be older than the tracking of its keys.
        if let Some(tracking) = &self.protocol.state().tracking {
            tracking.flush();
        }
        Ok(())
    }

    fn run_local(&mut self, input: &ReceiveBuffer) -> Result<(), Exit> {
        self.next += 1;
        self.has_session_command = true;
        match &self.protocol.state().local {
            Some(LocalCommand::FlushScripts(call)) => self.preamble.note_call(call),
            Some(LocalCommand::Select(request, _)) => {
                for call in request.action.calls() {
                    self.preamble.note_call(call);
                }
            }
            Some(LocalCommand::Reset) => self.preamble.note_reset(),
            _ => {}
        }
        let fate = self.attachment().take_fate();
        if self.attachment().answers_from_log() {
            return Err(DISAGREEMENT);
        }
        let is_blocking = matches!(self.protocol.state().local, Some(LocalCommand::Block(_)));
        // An attempt that found nothing may have an entry too, which answers nothing.
        let is_interim =
            |fate: &LoggedFate| is_blocking && matches!(status_of(fate), Status::NotFound | Status::NotLeader);
        match fate.filter(|fate| !is_interim(fate)) {
            Some(fate) => self.finish_local_from_log(fate)?,
            None => {
                if self.protocol.state().local.as_ref().is_some_and(LocalCommand::may_write_or_wait) {
                    self.confirm(input)?;
                }
                self.run_local_here()?;
            }
        }
        Ok(self.protocol.after_requests(self.client)?)
    }

    fn finish_local_from_log(&mut self, fate: LoggedFate) -> Result<(), Exit> {
        let state = self.protocol.state();
        let has_succeeded = status_of(&fate) == Status::Ok;
        let action = match state.local.take() {
            Some(LocalCommand::Block(blocking)) => Action::Call(blocking.call),
            Some(LocalCommand::ConfigSet(call)) => Action::Call(call),
            Some(LocalCommand::FlushScripts(call)) => {
                if has_succeeded && self.client.session.caller.access().confinement().is_none() {
                    self.client.node().shared.scripts.clear();
                }
                Action::Call(call)
            }
            Some(LocalCommand::Select(request, database)) => {
                if has_succeeded {
                    state.database = database;
                    state.publish();
                }
                request.action
            }
            _ => return Err(DISAGREEMENT),
        };
        let request = Request { action, format: state.format(), timeout_ms: 0 };
        self.answer_from_log(&request, Some(fate))
    }

    fn run_local_here(&mut self) -> Result<(), Exit> {
        let local = &self.protocol.state().local;
        let may_quit = matches!(local, Some(LocalCommand::Login(_) | LocalCommand::Close(_)));
        let subscription = if let Some(LocalCommand::Subscribe(args)) = local {
            let _step = Step::begin();
            cover(self.client.node(), args.working_memory())?;
            Some(args.clone())
        } else {
            None
        };
        self.client.follows_writes = false;
        self.client.pipeline.begin(Some(Instant::now()));
        let flow = self.protocol.run_local(self.client, self.frames.wire)?;
        let has_ended = self.client.has_ended;
        let (attachment, pipeline) = self.client.attached();
        pipeline.wait_for_replies()?;
        attachment.check_replies(pipeline)?;
        if has_ended || !attachment.framing.is_current() {
            return Err(Exit::Detach);
        }
        if flow == Flow::Close {
            return Err(if may_quit { Exit::Quit } else { Exit::Detach });
        }
        attachment.note_answered(1);

        let state = self.protocol.state();
        if let (Some(args), Some(subscriptions)) = (subscription, &state.subscriptions) {
            let _step = Step::begin();
            cover(&pipeline.node, 4 * args.working_memory())?;
            self.preamble.note_subscriptions(&args, subscriptions, &mut attachment.preamble);
            attachment.may_get_events = subscriptions.uses_feed();
            attachment.subscribed_at = pipeline.node.attached.get().map(|attached| attached.values.store.applied());
        }
        if !state.is_subscribed() {
            attachment.subscribed_at = None;
        }
        Ok(())
    }

    fn demand(&mut self, demand: Demand) -> Result<(), Exit> {
        let is_user = is_user(self.client) || self.attachment().answers_from_log();
        let (attachment, pipeline) = self.client.attached();
        attachment.cursor.is_user = is_user;
        if is_user {
            self.listing.count();
        }
        if self.ahead_since.is_none() {
            return Ok(attachment.send_checkpoint(pipeline, demand)?);
        }
        let _step = Step::begin();
        let frames = attachment.encode_checkpoint(pipeline, demand)?;
        pipeline.replies.checkpoint_ahead(frames);
        Ok(())
    }

    /// Waits until the proxy has all replies so far.
    fn confirm(&mut self, input: &ReceiveBuffer) -> Result<(), Exit> {
        if self.attachment().may_write() {
            return Ok(());
        }
        self.demand(Demand::Confirmation)?;
        self.frames.note_progress();
        if self.frames.next_header(self.client, input)? != (FrameKind::Confirmation, 0) {
            return Err(Exit::MALFORMED);
        }
        self.frames.note_progress();
        self.attachment().note_confirmed();
        Ok(())
    }

    /// Asks for more input, and sends pushes until it arrives. The incomplete request has at least `request_bytes`.
    fn receive_batch(&mut self, input: &mut ReceiveBuffer, request_bytes: usize) -> Result<(), Exit> {
        let began = Instant::now();
        self.protocol.state().publish_activity(Some(began), false);
        // A batch that waits for memory would close the window of a crowd's socket, which the proxy takes for a dead link.
        let fits_batch = allowance::get().is_none() || input.expects_room_for(PAYLOAD_BYTES_MAX);
        let is_small = self.client.session.caller.is_unauthenticated() || !fits_batch;
        self.demand(if is_small { Demand::SmallBatch } else { Demand::Batch })?;
        let mut is_idle = false;
        let mut sleep = if self.attachment().awaits_pushes { Sleep::Idle } else { Sleep::Brief };
        let length = loop {
            let header = self.frames.poll_header(self.client, sleep);
            sleep = Sleep::Idle;
            self.catch_up()?;
            let header = header?;
            self.client.listen_to_bell();
            if !self.attachment().framing.is_current() {
                return Err(Exit::Detach);
            }
            if self.protocol.is_revoked(self.client)? {
                return Err(DENIED);
            }
            match header {
                Some((FrameKind::Batch, length)) => break length,
                Some(_) => return Err(Exit::MALFORMED),
                None => {}
            }
            if self.attachment().is_checkpoint_due(false) {
                if self.attachment().may_get_events {
                    // The preamble follows the settings of keyspace events.
                    self.end_round()?;
                }
                let (attachment, pipeline) = self.client.attached();
                attachment.send_checkpoint(pipeline, Demand::Nothing)?;
            }
            if !input.bytes().is_empty() || self.attachment().answers_from_log() {
                self.frames.deadline(self.client, input)?;
            } else if !is_idle && began.elapsed() >= self.client.node().shared.limits.idle_time {
                is_idle = true;
                self.enter_idle(input, began);
            }
        };
        if is_idle {
            *input.transport().idle_since.lock() = None;
        }
        self.attachment().note_confirmed();
        self.frames.read_payload(self.client, length, input, request_bytes)
    }

    /// Frees memory, and offers the connection's slot to others unless the proxy would attach again at once.
    fn enter_idle(&mut self, input: &mut ReceiveBuffer, since: Instant) {
        input.shrink();
        self.frames.wire.shrink();
        self.protocol.shrink();
        let (attachment, pipeline) = self.client.attached();
        pipeline.replies.with(|slots| {
            slots.shrink();
            attachment.framing.shrink();
        });
        if !attachment.awaits_pushes && self.kept_bytes == 0 {
            *input.transport().idle_since.lock() = Some(since);
        }
    }
}

/// Whether every leader would give this reply to the command that was decoded last.
fn is_constant(reply: &Reply<'_>, state: &RespState, includes_select_and_ping: bool) -> bool {
    match reply {
        Reply::Error(_) => false,
        _ if state.transaction.queue.is_some() => true,
        // The echo of a PING would stay in memory without a grant.
        Reply::Simple(_) => includes_select_and_ping && matches!(state.last_command, "ping" | "select"),
        _ => false,
    }
}

/// A reply that was too long for the log belongs to a request that took effect.
fn status_of(fate: &LoggedFate) -> Status {
    fate.status().map_or(Status::Ok, Status::from_byte)
}
