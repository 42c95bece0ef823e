//! Single requests of a thread that serves many, and so must not wait. Where a pipeline would wait, these fail without
//! effect, and their sender tries again.

use crate::dispatch::node::{Attached, NodeContext};
use crate::executor::inbox::ReplyTo;
use crate::replica::admission::Blocked;
use crate::replica::event::ClientBatch;
use crate::replica::permissions::Permissions;
use crate::replica::reads::EarlyRead;
use crate::runtime::promise::Promise;
use crate::runtime::slow::KeyPrefix;
use crate::service::cluster::clock::machine_time;
use crate::service::fault::Fault;
use crate::service::limits::timeout_ms;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot};
use crate::storage::files::feature::Feature;
use crate::storage::files::origin::{RequestId, fence_record};
use std::sync::Arc;
use std::time::Instant;

/// Reserves `cost` bytes of the in-flight share for a request that may run only in `term`. The caller must release
/// them.
pub(crate) fn admit(node: &NodeContext, term: u64, cost: usize, writes: bool) -> Result<(), Fault> {
    let admission = &node.outlet.memory.in_flight;
    admission.try_enter(cost, writes).map_err(|blocked| match blocked {
        Blocked::Backpressure => Fault::overload("too many requests are waiting on this node"),
        Blocked::Quiescing => Fault::NO_LEADER,
    })?;
    // Read the term after admission: only then does it last until the request is answered, unless the leader fails.
    if node.serving() != term {
        admission.release(cost);
        return Err(Fault::NO_LEADER);
    }
    Ok(())
}

/// Whether a read that has arrived needs no ReadIndex round, because this node holds a read lease in `term`. If so, the
/// read is counted.
pub(crate) fn confirm_by_lease(attached: &Attached, term: u64) -> bool {
    let queue = &attached.raft.read_index;
    let has_lease = queue.has_lease(term, machine_time);
    if has_lease {
        queue.lease().reads.increment();
    }
    has_lease
}

/// Asks ReadIndex to confirm that this node leads `term`. A lookup after the confirmation is linearizable.
pub(crate) fn confirm(
    node: &NodeContext,
    attached: &Attached,
    term: u64,
    deadline: Instant,
    promise: Arc<Promise<Result<(), Fault>>>,
) {
    if let Err(fault) = admit(node, term, REQUEST_OVERHEAD, false) {
        return promise.fulfil(Err(fault));
    }
    let replies = ReplyQueue::detached(&node.outlet);
    let arrived = Instant::now();
    let slot = replies.next_slot();
    let pending =
        PendingRequest { cost: REQUEST_OVERHEAD as u32, arrived, key: KeyPrefix::of(&[]), command: "", number: None };
    replies.push([ReplySlot::Polled(pending, promise)], |_| ());
    let deadline_ms = timeout_ms(deadline.saturating_duration_since(arrived));
    attached.raft.confirm(EarlyRead { client: ReplyTo::Client(replies), slot, term, deadline_ms });
}

/// Proposes a fence, if this node serves in `term`. The node that asks for it sees the outcome in its own log.
pub(crate) fn propose_fence(node: &NodeContext, term: u64, fence: RequestId) {
    let Some(attached) = node.attached.get() else { return };
    if term == 0 || term != node.serving() || !Feature::Origins.is_available_at(node.level()) {
        return;
    }
    // The executor must know first. It would otherwise propose the excluded requests again and again.
    node.shared.fences.lock().raise(fence);
    let replies = ReplyQueue::detached(&node.outlet);
    let slot = replies.next_slot();
    replies.push([ReplySlot::Awaited { cost: 0 }], |_| ());
    let record = fence_record(fence, term);
    let deadline_ms = timeout_ms(node.shared.limits.request_timeout);
    attached.raft.submit(ClientBatch::writes(ReplyTo::Client(replies), [slot], record, deadline_ms, Permissions::Root));
}
