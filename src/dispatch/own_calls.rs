//! Commands that a leader's background threads run.

use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Pipeline, Scope};
use crate::dispatch::request::{Action, Request};
use crate::dispatch::route::dispatch;
use crate::keyspace::command::Call;
use crate::service::limits::timeout_ms;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::users::caller::Principal;
use apexkv_client::protocol::Status;
use std::sync::Arc;

/// Runs calls as the system. Returns the status that `format` gives for the last reply, or `None` if this node no
/// longer leads in `term`.
pub(crate) fn run_own_calls<'a>(
    node: &Arc<NodeContext>,
    term: u64,
    calls: impl IntoIterator<Item = Call<'a>>,
    format: ReplyFormat,
) -> Option<Status> {
    let replies = ReplyQueue::detached(&node.outlet);
    let mut pipeline = Pipeline::new(Arc::clone(node), Arc::clone(&replies), Scope::Forwarded(term));
    let timeout_ms = timeout_ms(node.shared.limits.request_timeout);
    let requests: Vec<_> =
        calls.into_iter().map(|call| Request { action: Action::Call(call), format, timeout_ms }).collect();
    let principal = Principal::system(&node.users);
    let mut sent = 0;
    while sent < requests.len() {
        sent += dispatch(&mut pipeline, &requests[sent..], &principal).ok()?;
    }
    pipeline.wait_for_replies().ok()?;
    Some(replies.with(|slots| slots.last().status))
}
