//! Expiry on access. A key is gone only once an entry has removed it, and the leader's background removals may lag when
//! many keys expire. So while any key is overdue, incoming requests are checked for overdue keys. Their removals go to
//! the log first, and the requests wait for them as for any earlier write of their client. **Absence is reported only
//! once it is committed**; if a removal is refused, the key is still served.
//!
//! A leased key is never overdue, because a renewal may be in the log. Its expiry field is above every time.
//!
//! The executor does the same within its own entries. SCAN, KEYS, DBSIZE and PEEK may show overdue keys.

use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{Interrupt, Pipeline, WritePath};
use crate::dispatch::request::Request;
use crate::keyspace::command::Call;
use crate::keyspace::command::flags::{BLIND, READ, STALE};
use crate::replica::event::ClientBatch;
use crate::replica::permissions::Permissions;
use crate::runtime::slow::KeyPrefix;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::{Guards, Reply};
use crate::service::replies::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot};
use crate::service::replies::values::Values;
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::record::{HEADER_BYTES, Operation, encode_operation};
use crate::storage::files::reserved::{database_key, is_reserved};
use crate::storage::index::store::Store;
use apexkv_client::protocol::Status;
use std::collections::BTreeMap;
use std::time::Instant;

/// The client gets no reply for these writes.
const UNANSWERED: ReplyFormat = ReplyFormat::new(|_, _, _| Status::Ok, 0);

/// Returns the stored keys of a call that expire by `time`, with their versions.
pub(super) fn overdue_keys(store: &Store, call: &Call<'_>, time: ExpiryTime) -> Vec<(Box<[u8]>, u64)> {
    let mut overdue = Vec::new();
    call.command.for_each_key(&call.args, &mut |key| {
        let stored_key = database_key(call.args.database, key);
        if let Some(found) = store.lookup(&stored_key)
            && time.has_passed(found.life)
            && !is_reserved(key)
        {
            overdue.push((stored_key.into(), found.version));
        }
    });
    overdue
}

/// Returns the serving term and its time, while any key is overdue. Real time does not wait for the Raft thread, which
/// may be the last to wake up after a pause.
pub(crate) fn overdue_time(attached: &Attached) -> Option<(u64, ExpiryTime)> {
    let Values { store, time, .. } = &attached.values;
    let queue = &attached.raft.read_index;
    let overdue = queue.overdue();
    if overdue.is_none() && !time.may_have_reached(store.next_real_deadline()?) {
        return None;
    }
    let (term, leader_time) = overdue.unwrap_or((queue.serving(), 0));
    let sample = time.sample();
    if term > 0 && term == sample.leader.term {
        return Some((term, sample.expiry_time(leader_time)));
    }
    // The real time of another term says nothing about this one.
    overdue.map(|(term, leader)| (term, ExpiryTime { leader, real: 0 }))
}

/// Proposes the removal of the overdue keys that newly arrived requests name. Takes no lock while no key is overdue.
pub(super) fn remove_overdue(
    pipeline: &mut Pipeline,
    attached: &Attached,
    requests: &[Request<'_>],
) -> Result<(), Interrupt> {
    let Some((term, time)) = overdue_time(attached) else { return Ok(()) };
    if pipeline.has_checked_expiry {
        return Ok(());
    }
    pipeline.has_checked_expiry = true;
    let mut overdue: BTreeMap<Box<[u8]>, u64> = BTreeMap::new();
    let takes_direct_path = |request: &&Request<'_>| request.has(BLIND) || (request.has(READ) && !request.has(STALE));
    for call in requests.iter().filter(takes_direct_path).filter_map(Request::call) {
        overdue.extend(overdue_keys(&attached.values.store, call, time));
    }
    if overdue.is_empty() {
        return Ok(());
    }
    let arrived = Instant::now();
    let mut records = Vec::new();
    let mut slots = Vec::new();
    let mut cost = 0;
    for (key, version) in &overdue {
        let end = Operation::End { key, version: *version };
        encode_operation(&mut records, &end);
        let pending = PendingRequest {
            cost: (REQUEST_OVERHEAD + HEADER_BYTES + end.bytes()) as u32,
            arrived,
            key: KeyPrefix::of(key),
            command: "",
            number: None,
        };
        cost += pending.cost as usize;
        slots.push(ReplySlot::Write(pending, UNANSWERED, |_| Reply::Silent, Guards::default()));
    }
    // Leave half of the timeout for the requests themselves.
    let half_ms = requests[0].timeout_ms.div_ceil(2);
    // A reservation that outlasts the wait has to yield: the keys would be served after their expiry time.
    let timeout_ms = pipeline.wait_for_reserved_keys(&attached.reserved, &records, half_ms, half_ms).unwrap_or(half_ms);
    let Ok(ticket) = pipeline.admit(cost, true, timeout_ms)? else { return Ok(()) };
    let numbers = (pipeline.replies.next_slot()..).take(slots.len());
    // The removals are conditional, so they need not be ordered with the commands in the executor.
    if pipeline.path == WritePath::None {
        pipeline.path = WritePath::Direct;
    }
    pipeline.push(slots);
    let removals = ClientBatch::writes(pipeline.reply_to(), numbers, records, ticket.timeout_ms, Permissions::Root);
    // Leader time may go backwards between terms, so the removals are valid only in the term of `time`.
    attached.raft.submit(ClientBatch { timed: term, ..removals });
    Ok(())
}
