//! The reads that a follower answers from its own state, once it has applied their read point. It sends only successful
//! replies of moderate size. All others are left to the leader, which may have an intact copy of a corrupt value.

use crate::dispatch::expire::overdue_keys;
use crate::dispatch::pipeline::{Pipeline, Requester};
use crate::dispatch::read::{PREFETCH_MIN, ReadContext};
use crate::dispatch::request::Request;
use crate::keyspace::command::flags::{DIRECT, LEADER, READ, WRITE};
use crate::replica::follower_reads::ReadPoint;
use crate::runtime::memory::exceeds_reply_buffer;
use crate::runtime::slow::KeyPrefix;
use crate::service::replies::format::Encoded;
use crate::service::replies::reply::Reply;
use crate::service::replies::slots::{PendingRequest, ReplySlot};
use crate::service::users::caller::Principal;
use crate::storage::files::expiry_field::ExpiryTime;
use apexkv_client::protocol::Status;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// The most stored bytes in one reply.
const REPLY_BYTES_MAX: usize = 64 << 10;
/// After this many bytes of replies, the client's limits are checked again.
const BATCH_BYTES: usize = 128 << 10;
/// How many keys are prefetched.
const PREFETCH_MAX: usize = 64;

/// Whether a follower should try to answer these requests. If one needs the leader, all share that round trip.
pub(crate) fn takes(requests: &[Request<'_>]) -> bool {
    let needs_leader = |request: &Request<'_>| [WRITE, DIRECT, LEADER].into_iter().any(|flag| request.has(flag));
    requests.iter().all(|request| request.done().is_some() || (request.has(READ) && !needs_leader(request)))
}

/// Answers the first of `reads`. Returns their number, and whether the next must be forwarded.
pub(crate) fn answer(
    pipeline: &mut Pipeline,
    reads: &[Request<'_>],
    principal: &Arc<Principal>,
    point: ReadPoint,
) -> (usize, bool) {
    let node = &*pipeline.node;
    let values = &node.attached.get().expect("it has applied the read point").values;
    let sender = &Requester { principal, access: principal.access() };
    let reader = ReadContext { node, values, sender, client: Some(&pipeline.replies), term: 0 };
    if reads.len() >= PREFETCH_MIN {
        values.store.prefetch(reads.iter().take(PREFETCH_MAX).map(Request::subject));
    }
    let mut replies = Encoded::default();
    let mut count = 0;
    let is_full = |replies: &Encoded| exceeds_reply_buffer(replies.bytes.len(), BATCH_BYTES);
    for read in reads {
        if is_full(&replies) || !try_append(reader, read, point, &mut replies) {
            break;
        }
        count += 1;
    }
    let needs_leader = count < reads.len() && !is_full(&replies);
    if count > 0 {
        let now = Instant::now();
        let arrived = pipeline.since.unwrap_or(now);
        let pending = PendingRequest {
            cost: 0,
            arrived,
            key: KeyPrefix::of(reads[0].subject()),
            command: reads[0].name(),
            number: None,
        };
        pending.record_reads(now, count, None, pipeline.replies.recorder());
        node.shared.follower_reads.fetch_add(count as u64, Relaxed);
        pipeline.push([ReplySlot::Ready(Box::new(replies))]);
        pipeline.note_progress(now);
    }
    (count, needs_leader)
}

/// Appends the reply to a read. Returns false, with `replies` unchanged, if it must be forwarded.
fn try_append(reader: ReadContext<'_>, read: &Request<'_>, point: ReadPoint, replies: &mut Encoded) -> bool {
    let Some(call) = read.call() else {
        read.answer(&Reply::Silent, replies);
        return true;
    };
    let store = &reader.values.store;
    if point.overdue > 0 && !overdue_keys(store, call, ExpiryTime::new(point.overdue, store.skipped())).is_empty() {
        return false;
    }
    let Some(reply) = reader.evaluate(read, None) else { return false };
    if matches!(reply, Reply::Error(_)) || reply.stored_bytes() > REPLY_BYTES_MAX {
        return false;
    }
    let Encoded { counts, last, .. } = *replies;
    let start = replies.bytes.len();
    replies.bytes.reserve(reply.stored_bytes() + 32);
    let streamed = replies.push_stored(read.format, &reply, reader.values);
    let is_whole = streamed.is_none() && matches!(replies.last.status, Status::Ok | Status::NotFound);
    if !is_whole {
        replies.bytes.truncate(start);
        replies.counts = counts;
        replies.last = last;
    }
    is_whole
}

#[cfg(test)]
mod tests;
