//! Sends a group of requests to the leader's client port, and passes the replies on.

use crate::commands::connection::{CHECK_LOGIN, WATCH};
use crate::commands::errors::NO_LEADER;
use crate::dispatch::pipeline::Pipeline;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::command::flags::SCRIPT;
use crate::keyspace::command::{Call, Command};
use crate::keyspace::multi::QueuedCommand;
use crate::protocols::resp::encode::put_request;
use crate::protocols::resp::forwarded::unsent_script;
use crate::protocols::resp::legacy_relay::upstream::{CLOSED_TRAILER, LeaderWait, Upstream};
use crate::replica::event::Slot;
use crate::service::cluster::node_view::NodeView;
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::format::{Encoded, ReplySummary};
use crate::service::replies::reply::{PENDING_VERSION, Reply};
use crate::service::replies::reply_queue::Closed;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use apexkv_client::protocol::Status;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// The maximum bytes of commands that are sent together, unless a single one is larger. Replies are read only after
/// sending, so a larger group could deadlock.
pub(super) const GROUP_BYTES: usize = 16 << 10;
/// This much of a write's reply is buffered before the client gets its first byte. If the connection broke in the
/// middle of the reply, the client's library would resend the write.
const COLLECTED_BYTES: usize = 4 << 20;
const CHUNK_BYTES: usize = 64 << 10;
/// How the errors for an unknown command or setting begin. This node has accepted the command, so they mean that the
/// leader is older. Release 0.1.0 sends nothing but the text to go by.
const UNSUPPORTED: [&[u8]; 3] =
    [b"-ERR unknown command ", b"-ERR Unknown option or number of arguments for CONFIG SET", b"-ERR CONFIG SET failed"];
const OLD_LEADER: &str = "the leader runs release 0.1.0, which lacks this command or setting. When all nodes run this \
                          release, run `apexkv-client upgrade`";

pub(super) fn is_call_of(request: &Request<'_>, command: &'static Command) -> bool {
    request.call().is_some_and(|call| std::ptr::eq(call.command, command))
}

/// Whether the leader is too old for a request, or for a command that it was asked to queue. A script may return any
/// error.
fn is_unsupported(reply: &[u8], request: Option<&Request<'_>>) -> bool {
    UNSUPPORTED.iter().any(|start| reply.starts_with(start)) && !request.is_some_and(|request| request.has(SCRIPT))
}

/// Appends a command. An EVALSHA becomes an EVAL if this node knows its script, and has not `sent` it yet.
fn put_call<'a>(call: &'a Call<'_>, sent: &mut HashSet<&'a str>, out: &mut Vec<u8>) {
    let Some(script) = unsent_script(call, sent) else { return out.extend_from_slice(call.args.wire()) };
    let name = call.command.name.replace("sha", "");
    put_request(out, [name.as_bytes(), &script.text].into_iter().chain(call.args.from(2)));
}

/// Appends a request as a client would send it, with the source of every script that this node has. Returns how many
/// replies precede its own.
fn put(request: &Request<'_>, principal: &Principal, out: &mut Vec<u8>) -> usize {
    match (&request.action, &principal.identity) {
        (Action::Call(call), ClientIdentity::LoggedIn { secret, .. }) if is_call_of(request, &CHECK_LOGIN) => {
            put_request(out, call.args.from(0).chain([&secret[..]]));
        }
        (Action::Call(call), _) => put_call(call, &mut HashSet::new(), out),
        (Action::Multi(multi), _) => {
            let mut sent = HashSet::new();
            put_request(out, [&b"MULTI"[..]]);
            for command in &multi.commands {
                match command {
                    QueuedCommand::Call(call) => put_call(call, &mut sent, out),
                    QueuedCommand::Answered(args, _) => out.extend_from_slice(args.wire()),
                }
            }
            put_request(out, [&b"EXEC"[..]]);
            return multi.commands.len() + 1;
        }
        (Action::Done(_), _) => unreachable!("a group has only requests for the leader"),
    }
    0
}

/// Sends a group of requests and passes their replies on. Returns how many were answered; the others had no effect, and
/// may be resent. The connection is returned only if all were answered, because a late reply would be mistaken for that
/// of the next command.
pub(super) fn exchange(
    pipeline: &mut Pipeline,
    mut upstream: Upstream,
    group: &[Request<'_>],
    principal: &Principal,
) -> Result<(usize, Option<Upstream>), Closed> {
    let cluster = Arc::clone(&pipeline.node.outlet.cluster);
    let mut bytes = Vec::new();
    let mut skipped = 0;
    for request in group {
        skipped += put(request, principal, &mut bytes);
    }
    let slot = pipeline.replies.reserve_slot();
    let mut exchange =
        Exchange { pipeline, cluster: cluster.as_ref(), group, slot, answered: 0, out: Encoded::default() };
    let is_sent = upstream.send(&bytes, exchange.leader_wait());
    // If a single command was not sent completely, the leader has not executed it.
    if is_sent || group.len() > 1 {
        if bytes.len() > GROUP_BYTES {
            exchange.pipeline.note_progress(Instant::now());
        }
        exchange.receive(&mut upstream, skipped)?;
    }
    let Exchange { answered, out, .. } = exchange;
    pipeline.replies.with(|slots| slots.fill(slot, out));
    pipeline.note_output();
    Ok((answered, (answered == group.len() && upstream.is_usable).then_some(upstream)))
}

struct Exchange<'a> {
    pipeline: &'a mut Pipeline,
    cluster: &'a dyn NodeView,
    group: &'a [Request<'a>],
    slot: Slot,
    answered: usize,
    out: Encoded,
}

impl<'a> Exchange<'a> {
    fn leader_wait(&self) -> LeaderWait<'a> {
        LeaderWait {
            until: Instant::now() + self.pipeline.time_left(self.group[0].timeout_ms),
            view: self.cluster,
            outlasts_leader: false,
        }
    }

    /// Receives the replies, after discarding `skipped` ones such as `+QUEUED`.
    fn receive(&mut self, upstream: &mut Upstream, skipped: usize) -> Result<(), Closed> {
        let mut has_unsupported = false;
        for at in std::iter::repeat_n(None, skipped).chain((0..self.group.len()).map(Some)) {
            let Some(reply) = upstream.reply(self.leader_wait()) else {
                self.give_up(upstream, at.unwrap_or(0));
                return Ok(());
            };
            if reply.bytes == CLOSED_TRAILER {
                break;
            }
            let is_unsupported = is_unsupported(reply.bytes, at.map(|at| &self.group[at]));
            has_unsupported |= is_unsupported;
            let Some(at) = at else { continue };
            let lacks_leader =
                reply.bytes.strip_prefix(b"-").is_some_and(|text| text.starts_with(NO_LEADER.as_bytes()));
            if lacks_leader {
                continue;
            }
            // This request has run, so earlier ones cannot be resent without breaking the order.
            self.answer_until(at, at);
            let request = &self.group[at];
            let start = self.out.bytes.len();
            let mut summary = ReplySummary { status: reply.status, index: PENDING_VERSION };
            if is_unsupported {
                self.out.bytes.extend_from_slice(format!("-ERR {OLD_LEADER}\r\n").as_bytes());
            } else if has_unsupported && skipped > 0 && reply.bytes.starts_with(b"-EXECABORT ") {
                self.out.bytes.extend_from_slice(
                    format!("-EXECABORT Transaction discarded because of: {OLD_LEADER}\r\n").as_bytes(),
                );
            } else if !(is_call_of(request, &CHECK_LOGIN) && summary.status == Status::Ok) {
                self.out.bytes.extend_from_slice(reply.bytes);
            }
            if !reply.ends && !self.pass_rest(upstream, start, request.writes())? {
                self.out.bytes.truncate(start);
                self.give_up(upstream, at);
                return Ok(());
            }
            match &request.action {
                Action::Multi(_) => upstream.watched = 0,
                Action::Call(_) if is_call_of(request, &WATCH) && summary.status == Status::Ok => {
                    upstream.has_new_watch = true;
                }
                _ => summary.index = 0,
            }
            let bytes_min = if is_call_of(request, &CHECK_LOGIN) { 0 } else { 1 };
            self.out.note(summary, self.out.bytes.len().saturating_sub(start).max(bytes_min));
            self.answered = at + 1;
            self.pipeline.note_progress(Instant::now());
            if self.out.bytes.len() >= CHUNK_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Passes on the rest of a large reply, which begins at `start` of the output. False if it broke off before the
    /// client got any of it.
    fn pass_rest(&mut self, upstream: &mut Upstream, start: usize, writes: bool) -> Result<bool, Closed> {
        let mut is_streaming = false;
        loop {
            if is_streaming || !writes || self.out.bytes.len() - start >= COLLECTED_BYTES {
                is_streaming = true;
                self.flush()?;
            }
            let until = Instant::now() + self.pipeline.node.shared.limits.redis_timeout;
            let Some(chunk) = upstream.reply(LeaderWait { until, outlasts_leader: true, ..self.leader_wait() }) else {
                break;
            };
            self.out.bytes.extend_from_slice(chunk.bytes);
            if chunk.ends {
                return Ok(true);
            }
        }
        if is_streaming {
            self.pipeline.replies.evict(format_args!("the leader died in the middle of a large reply"));
            return Err(Closed);
        }
        Ok(false)
    }

    fn flush(&mut self) -> Result<(), Closed> {
        self.pipeline.replies.with_progress(|slots| slots.fill_part(self.slot, std::mem::take(&mut self.out)));
        self.pipeline.wait_for_client()
    }

    /// Gives up on a leader that no longer responds. The requests from `sent` on may have run.
    fn give_up(&mut self, upstream: &mut Upstream, sent: usize) {
        upstream.is_usable = false;
        if let Some(last) = self.group[sent..].iter().rposition(Request::writes) {
            self.answer_until(sent + last + 1, sent);
        }
    }

    /// Answers the requests before `end` that have no reply yet with an error. Those from `sent` on may have run.
    fn answer_until(&mut self, end: usize, sent: usize) {
        for (at, request) in self.group.iter().enumerate().take(end).skip(self.answered) {
            let fault =
                if at >= sent && request.writes() { Fault::new(FaultKind::Unknown, "") } else { Fault::NO_LEADER };
            self.out.push(request.format, &Reply::Error(fault));
        }
        self.answered = end;
    }
}
