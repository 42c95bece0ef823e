//! Chooses the path of the next requests of a client.

use crate::dispatch::pipeline::{Interrupt, Pipeline, Requester, Scope};
use crate::dispatch::request::Request;
use crate::dispatch::write::{WriteBatch, WriteNumbers};
use crate::dispatch::{execute, expire, read};
use crate::keyspace::command::flags::{BLIND, LOGIN, POINT, READ, STALE};
use crate::keyspace::txn::Stop;
use crate::replica::permissions::Permissions;
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::reply::Reply;
use crate::service::users::caller::Principal;
use apexkv_client::user::Need;
use std::sync::Arc;

/// Runs or submits the first of `requests`, and as many of the next as can share its batch. Returns their number, at
/// least 1. The caller has begun a [`Step`](crate::runtime::grants::step::Step), if its requests may be large.
pub(crate) fn dispatch(
    pipeline: &mut Pipeline,
    requests: &[Request<'_>],
    principal: &Arc<Principal>,
) -> Result<usize, Interrupt> {
    let count = choose_path(pipeline, requests, principal)?;
    pipeline.number += count as u64;
    Ok(count)
}

fn choose_path(
    pipeline: &mut Pipeline,
    requests: &[Request<'_>],
    principal: &Arc<Principal>,
) -> Result<usize, Interrupt> {
    let first = &requests[0];
    let answered = requests.iter().take_while(|request| request.done().is_some()).count();
    if answered > 0 {
        return Ok(pipeline.answer(&requests[..answered], Reply::Silent));
    }
    // A batch has one timeout.
    let alike = requests
        .iter()
        .take_while(|request| request.timeout_ms == first.timeout_ms || request.done().is_some())
        .count();
    let arrived = requests;
    let requests = &arrived[..alike];
    let node = Arc::clone(&pipeline.node);
    let sender = &Requester { principal, access: principal.access() };
    let is_user = sender.access.include(Need::User);
    // The root secret is a file on this node, so this denial is final. Any other depends on a user record, which may be
    // stale here.
    if let Permissions::Stranger = *sender.access {
        let fault = if first.has(LOGIN) { Fault::WRONG_SECRET } else { principal.denial() };
        return Ok(pipeline.answer(&requests[..1], fault));
    }
    let Some(attached) = node.attached.get() else {
        let fault = if first.has(STALE) {
            Fault::overload("this node has no data yet; try again, or ask another node")
        } else {
            Fault::NO_LEADER
        };
        return Ok(pipeline.answer(&requests[..1], fault));
    };
    if !is_user {
        return read::run(pipeline, attached, requests, sender);
    }
    // The other scopes run requests only while this node serves.
    if pipeline.scope == Scope::Redirected && node.serving() == 0 && !attached.is_embedded {
        let count = requests.iter().take_while(|request| !request.has(STALE)).count();
        if count > 0
            && let Err(fault) = read::wait_until_serving(pipeline, attached, first.timeout_ms)?
        {
            return Ok(pipeline.answer(&requests[..count], fault));
        }
    }
    expire::remove_overdue(pipeline, attached, arrived)?;
    if execute::takes(pipeline, requests) {
        return execute::run(pipeline, attached, requests, sender);
    }
    // Point reads before a blind write join its batch, unless their replies must be recorded.
    let numbers = WriteNumbers::of(pipeline);
    let direct = match numbers {
        WriteNumbers::Logged(_) => {
            requests.iter().take_while(|request| request.has(BLIND) || request.done().is_some()).count()
        }
        _ => requests.len(),
    };
    let direct = &requests[..direct];
    let after_point_reads = direct.iter().find(|request| !request.has(POINT) && request.done().is_none());
    if after_point_reads.is_some_and(|request| request.has(BLIND)) {
        match WriteBatch::build(&node.shared, node.level(), direct, &sender.access, numbers) {
            Ok(batch) if batch.precedes_executor && execute::may_take_all(pipeline, batch.requests) => {
                drop(batch);
                return execute::run(pipeline, attached, requests, sender);
            }
            Ok(batch) => return batch.submit(pipeline, attached, sender),
            Err(_) if first.has(READ) => {}
            Err(Stop::Error(fault) | Stop::Abort(fault)) if !matches!(fault.kind, FaultKind::Forbidden { .. }) => {
                if pipeline.numbered.is_some() {
                    pipeline.wait_until_final()?;
                }
                node.outlet.metrics.requests_refused.increment();
                return Ok(pipeline.answer(&requests[..1], fault));
            }
            Err(Stop::NeedsExecutor) => return execute::run(pipeline, attached, requests, sender),
            // A denial is confirmed like a read.
            Err(_) => {}
        }
    }
    match read::run(pipeline, attached, requests, sender)? {
        0 => {
            // In a crowd, the first attempts would otherwise use up the time of all.
            pipeline.note_answered();
            execute::run(pipeline, attached, requests, sender)
        }
        count => Ok(count),
    }
}
