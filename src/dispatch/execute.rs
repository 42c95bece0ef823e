//! The executor path. Each change of path would cost a commit. So the reads and blind writes of a client *piggyback* on
//! its commands that belong here: on those that have arrived behind them, and on those that are still in the executor.
//!
//! A read before a write belongs here too, unless the direct path can look it up in the order of the log. In a numbered
//! batch it cannot, because only the executor records replies.

use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{EXECUTOR_WINDOW_BYTES, Interrupt, Pipeline, Requester, Scope, WritePath, push_done};
use crate::dispatch::request::Request;
use crate::executor::inbox::{ClientJob, Commands, ExecutorJob, JobOrigin, Message};
use crate::keyspace::command::flags::{BLIND, DIRECT, LONG, POINT, PUBLISH, READ};
use crate::runtime::deadline::Deadline;
use crate::runtime::slow::KeyPrefix;
use crate::service::fault::Fault;
use crate::service::limits::ARGUMENT_OVERHEAD;
use crate::service::replies::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot, Wait};
use crate::service::scripts::long_work::ExecutorKind;
use std::sync::Arc;
use std::time::Instant;

/// Once the commands that have piggybacked in a row weigh this much, the client waits once and returns to the direct
/// path. A heavier command never piggybacks, because the direct path has higher limits.
const PIGGYBACK_WEIGHT_MAX: usize = EXECUTOR_WINDOW_BYTES / 2;

fn needs_executor(pipeline: &Pipeline, request: &Request<'_>) -> bool {
    if request.has(PUBLISH) {
        return pipeline.node.message_path().is_logged;
    }
    !request.has(READ) && !request.has(BLIND)
}

/// How a request relates to the executor.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fit {
    /// The request needs the executor, or would cut the direct writes of its pipeline in two.
    Belongs,
    /// The request may piggyback, and has this weight.
    May(usize),
    Never,
}

/// `precedes_write` says whether a write has arrived behind the request.
fn fit_of(pipeline: &Pipeline, request: &Request<'_>, precedes_write: bool) -> Fit {
    if request.done().is_some() {
        return Fit::May(0);
    }
    if needs_executor(pipeline, request) {
        return Fit::Belongs;
    }
    let arguments = request.call().map_or(0, |call| call.args.len());
    let weight = REQUEST_OVERHEAD + request.memory() + arguments * ARGUMENT_OVERHEAD;
    if request.has(DIRECT) || weight > PIGGYBACK_WEIGHT_MAX {
        return Fit::Never;
    }
    let joins_direct_writes = request.has(BLIND) || (request.has(POINT) && pipeline.numbered.is_none());
    if precedes_write && !joins_direct_writes { Fit::Belongs } else { Fit::May(weight) }
}

/// Returns the fit of each request.
fn fits<'a>(pipeline: &'a Pipeline, requests: &'a [Request<'_>]) -> impl Iterator<Item = Fit> {
    let last_write = requests.iter().rposition(Request::writes).unwrap_or(0);
    requests.iter().enumerate().map(move |(at, request)| fit_of(pipeline, request, at < last_write))
}

/// Returns the weight of the commands that have piggybacked in a row, if they are still in the executor.
fn piggybacked_weight(pipeline: &Pipeline) -> Option<usize> {
    let is_busy = || !pipeline.replies.with(|slots| slots.satisfies(Wait::Writes));
    (pipeline.path == WritePath::Executor && is_busy()).then_some(pipeline.piggybacked_weight)
}

/// Whether a command would have to wait for a long run. The release of a lock must not wait there without need.
fn is_held_up(pipeline: &Pipeline) -> bool {
    pipeline.node.shared.holdups.long_run(Instant::now()).is_some()
}

/// Whether the first of these requests goes to the executor.
pub(super) fn takes(pipeline: &Pipeline, requests: &[Request<'_>]) -> bool {
    let mut weight = 0;
    for (at, fit) in fits(pipeline, requests).enumerate() {
        match fit {
            Fit::Belongs => return needs_executor(pipeline, &requests[0]) || !is_held_up(pipeline),
            Fit::May(own) if weight + own <= PIGGYBACK_WEIGHT_MAX => weight += own,
            Fit::May(_) | Fit::Never => break,
        }
        if at == 0 && piggybacked_weight(pipeline).is_some_and(|before| before + weight <= PIGGYBACK_WEIGHT_MAX) {
            return true;
        }
    }
    false
}

/// Whether all these requests may piggyback on a later one.
pub(super) fn may_take_all(pipeline: &Pipeline, requests: &[Request<'_>]) -> bool {
    let weight_of = |fit| if let Fit::May(weight) = fit { Some(weight) } else { None };
    let weight: Option<usize> = fits(pipeline, requests).map(weight_of).sum();
    weight.is_some_and(|weight| weight <= PIGGYBACK_WEIGHT_MAX) && !is_held_up(pipeline)
}

/// Submits the first request to the executor, with the following ones that can join it. Returns their number.
pub(super) fn run(
    pipeline: &mut Pipeline,
    attached: &Attached,
    requests: &[Request<'_>],
    sender: &Requester<'_>,
) -> Result<usize, Interrupt> {
    let mut piggybacked = piggybacked_weight(pipeline).unwrap_or(0);
    let arrived = Instant::now();
    let mut slots = Vec::new();
    let mut works = Vec::new();
    let mut cost = 0;
    let mut count = 0;
    for (request, fit) in requests.iter().zip(fits(pipeline, requests)) {
        if let Some(reply) = request.done() {
            push_done(&mut slots, request, reply);
            count += 1;
            continue;
        }
        piggybacked = match fit {
            _ if cost >= EXECUTOR_WINDOW_BYTES => break,
            Fit::May(weight) if piggybacked + weight <= PIGGYBACK_WEIGHT_MAX => piggybacked + weight,
            Fit::May(_) | Fit::Never if count > 0 => break,
            // A write that turns out to read, like SET with GET, comes first and is taken even if it may not piggyback.
            _ => 0,
        };
        let bytes = request.memory();
        // Charge the bytes twice: for the command and for its entry.
        let pending = PendingRequest {
            cost: (REQUEST_OVERHEAD + 2 * bytes) as u32,
            arrived,
            key: KeyPrefix::of(request.subject()),
            command: request.name(),
            number: pipeline.returnable(count),
        };
        cost += pending.cost as usize;
        works.push((slots.len() as u64, count));
        slots.push(ReplySlot::Executed(pending, request.format));
        count += 1;
    }
    let timeout_ms = requests[0].timeout_ms;
    let requests = &requests[..count];
    // Such a command may be returned after a part of it has taken effect, which an earlier read must not see.
    if requests.iter().any(|request| request.has(LONG)) {
        pipeline.wait_until_final()?;
    }
    pipeline.switch_to(WritePath::Executor)?;
    if let Err(fault) = pipeline.wait_for_memory(timeout_ms)? {
        return Ok(pipeline.answer(requests, fault));
    }
    let copies = 1 + pipeline.kept_copies();
    let ticket = match pipeline.admit_with_copies(requests, copies, cost, requests.iter().any(Request::writes))? {
        Ok(ticket) => ticket,
        Err(fault) => return Ok(pipeline.answer(requests, fault)),
    };
    if requests.iter().any(Request::takes_items) {
        pipeline.replies.note_worker();
    }
    let term = if pipeline.scope == Scope::Redirected { 0 } else { ticket.term };
    let may_restart = pipeline.term > 0 || pipeline.numbered.is_some();
    let origin = Arc::new(JobOrigin {
        replies: Arc::clone(&pipeline.replies),
        principal: Arc::clone(sender.principal),
        term,
        may_restart,
    });
    let first = pipeline.replies.next_slot();
    let mut jobs = Vec::with_capacity(works.len());
    for (slot, at) in works {
        let work = requests[at].work().expect("its protocol has not answered it");
        let numbered = pipeline.numbered(at).map(|request| (request, requests[at].format));
        jobs.push(ExecutorJob::Client(ClientJob { origin: Arc::clone(&origin), slot: first + slot, work, numbered }));
    }
    let fixed = || Deadline::timeout_ms(Instant::now(), ticket.timeout_ms).frozen();
    let deadline = pipeline.deadline(timeout_ms).unwrap_or_else(fixed);
    let commands = Commands { client: Arc::as_ptr(&pipeline.replies) as u64, jobs, deadline };
    pipeline.piggybacked_weight = piggybacked;
    pipeline.push(slots);
    if !sender.principal.is_system {
        pipeline.node.shared.holdups.note_arrival(pipeline.replies.id(), arrived);
    }
    let sent = attached.executor.send(Message::Commands(commands));
    attached.raft.gate.count_command(ExecutorKind::Commands as usize);
    if let Err(unsent) = sent
        && let Message::Commands(Commands { jobs, .. }) = unsent.0
    {
        // The process is stopping.
        let slots =
            jobs.iter().filter_map(|job| if let ExecutorJob::Client(job) = job { Some(job.slot) } else { None });
        let streamer = pipeline.node.shared.streamer(&attached.values, &pipeline.node.outlet.memory.output);
        pipeline.replies.executed(slots.map(|slot| (slot, Fault::NO_LEADER.into(), None)), &streamer);
    }
    Ok(count)
}
