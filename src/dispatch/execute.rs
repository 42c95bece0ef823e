//! The executor path. While a client has commands in the executor, its next commands *piggyback* on them, even reads
//! and blind writes, because each change of path would cost a commit.
//!
//! A numbered batch also comes here if it has a read before a write, because only the executor records replies.

use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{
    EXECUTOR_WINDOW_BYTES, Interrupt, Piggybacked, Pipeline, Requester, Scope, WritePath, push_done,
};
use crate::dispatch::request::Request;
use crate::executor::inbox::{ClientJob, Commands, ExecutorJob, JobOrigin, Message};
use crate::keyspace::command::flags::{BLIND, DIRECT, LONG, PUBLISH, READ};
use crate::runtime::deadline::Deadline;
use crate::runtime::slow::KeyPrefix;
use crate::service::fault::Fault;
use crate::service::replies::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot, Wait};
use crate::service::scripts::long_work::ExecutorKind;
use std::sync::Arc;
use std::time::Instant;

/// After this many piggybacked commands or bytes in a row, the client waits once and returns to the direct path.
const PIGGYBACK_COUNT_MAX: usize = 1_024;
const PIGGYBACK_BYTES_MAX: usize = 256 << 10;
/// A larger command never piggybacks: it would need its own entry anyway, and the direct path has higher limits.
const PIGGYBACK_ARGS_MAX: usize = 64;
const PIGGYBACK_SIZE_MAX: usize = 4 << 10;

fn needs_executor(pipeline: &Pipeline, request: &Request<'_>) -> bool {
    if request.has(PUBLISH) {
        return pipeline.node.message_path().is_logged;
    }
    !request.has(READ) && !request.has(BLIND)
}

fn may_piggyback(request: &Request<'_>, Piggybacked { count, bytes, is_for_recording }: Piggybacked) -> bool {
    let Some(call) = request.call() else { return false };
    let size_max = if is_for_recording { PIGGYBACK_BYTES_MAX } else { PIGGYBACK_SIZE_MAX };
    let is_small = call.args.len() <= PIGGYBACK_ARGS_MAX && call.args.wire().len() <= size_max;
    is_small && !request.has(DIRECT) && count < PIGGYBACK_COUNT_MAX && bytes < PIGGYBACK_BYTES_MAX
}

const FOR_RECORDING: Piggybacked = Piggybacked { count: 0, bytes: 0, is_for_recording: true };

/// Whether the next request goes to the executor so that the reply to a read is recorded.
fn is_for_recording(pipeline: &Pipeline, request: &Request<'_>) -> bool {
    let has_such_read = pipeline.numbered.as_ref().is_some_and(|batch| batch.has_read_before_write(pipeline.number));
    has_such_read && may_piggyback(request, FOR_RECORDING)
}

/// Whether the client's next request goes to the executor.
pub(super) fn takes(pipeline: &Pipeline, request: &Request<'_>) -> bool {
    let is_busy = || !pipeline.replies.with(|slots| slots.satisfies(Wait::Writes));
    if needs_executor(pipeline, request) || is_for_recording(pipeline, request) {
        return true;
    }
    pipeline.path == WritePath::Executor && may_piggyback(request, pipeline.piggybacked) && is_busy()
}

/// Submits the first request to the executor, with the following ones that can join it. Returns their number.
pub(super) fn run(
    pipeline: &mut Pipeline,
    attached: &Attached,
    requests: &[Request<'_>],
    sender: &Requester<'_>,
) -> Result<usize, Interrupt> {
    let mut piggybacked = if is_for_recording(pipeline, &requests[0]) {
        FOR_RECORDING
    } else if pipeline.path == WritePath::Executor {
        pipeline.piggybacked
    } else {
        Piggybacked::default()
    };
    let arrived = Instant::now();
    let mut slots = Vec::new();
    let mut works = Vec::new();
    let mut cost = 0;
    let mut count = 0;
    for request in requests {
        if let Some(reply) = request.done() {
            push_done(&mut slots, request, reply);
            count += 1;
            continue;
        }
        let must_execute = needs_executor(pipeline, request);
        let is_piggybacked = !must_execute && may_piggyback(request, piggybacked);
        let may_join = cost < EXECUTOR_WINDOW_BYTES && (must_execute || is_piggybacked);
        // A write that turns out to read, like SET with GET, comes first and is taken even if it may not piggyback.
        if count > 0 && !may_join {
            break;
        }
        let bytes = request.memory();
        if is_piggybacked {
            piggybacked.count += 1;
            piggybacked.bytes += bytes;
        } else {
            piggybacked = Piggybacked::default();
        }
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
    pipeline.piggybacked = piggybacked;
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
