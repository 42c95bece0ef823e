//! The calls of the Lease service, over the leases of the native protocol. They run at the leader, on a thread that may
//! wait.

use crate::dispatch::blocking::{Blocking, Failure};
use crate::dispatch::lease;
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::messages::{
    LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    ResponseHeader,
};
use crate::protocols::etcd::service::job::{Job, Outcome, message};
use crate::protocols::etcd::service::operation::LeaseOperation;
use crate::protocols::etcd::status::Status;
use crate::service::fault::{Fault, FaultKind};
use crate::storage::files::reserved::lease_of_key;
use std::sync::atomic::Ordering::Relaxed;

/// Runs an operation, provided that this node serves in `term`.
pub(super) fn run(operation: &LeaseOperation, job: &Job, term: u64) -> Outcome {
    Ok(job.run_blocking(term, |request| reply(operation, request, job, term))??)
}

/// Answers a forwarded grant whose entry this node has applied. `key` is the record in the entry's origin.
pub(super) fn answer_logged_grant(job: &Job, ttl: i64, key: &[u8]) -> Outcome {
    Ok(granted(job.header(0), lease_of_key(key).ok_or(Status::TIMED_OUT)?, ttl))
}

/// Answers a revocation once this node has applied the deletion of the lease's keys.
pub(super) fn answer_revocation(job: &Job, term: u64, id: u64, has_existed: bool) -> Option<Outcome> {
    let (attached, _) = job.member();
    if lease::has_orphans(&attached.values.store, id) {
        return job.services.node().is_stopping.load(Relaxed).then_some(Err(Status::TIMED_OUT.into()));
    }
    let reply = LeaseRevokeResponse { header: Some(job.header(term)) };
    Some(if has_existed { Ok(message(&reply)) } else { Err(Status::LEASE_NOT_FOUND.into()) })
}

fn granted(header: ResponseHeader, id: u64, ttl: i64) -> ReplyMessage {
    message(&LeaseGrantResponse { header: Some(header), id: id as i64, ttl, error: String::new() })
}

fn reply(
    operation: &LeaseOperation,
    request: &mut Blocking<'_>,
    job: &Job,
    term: u64,
) -> Result<Result<ReplyMessage, Status>, Failure> {
    if job.operation.writes() {
        request.bind(term, job.id);
    }
    let header = || Some(job.header(term));
    let mut memory = job.services.node().outlet.memory.output.reservation();
    let reply = match *operation {
        LeaseOperation::Grant { id: 0, ttl, .. } => {
            let id = lease::grant(request, ttl as u64 * 1000)?;
            granted(job.header(term), id, ttl)
        }
        LeaseOperation::Grant { id, ttl, without_owner } => {
            if !lease::grant_with_id(request, id, ttl as u64 * 1000, without_owner)? {
                return Ok(Err(Status::LEASE_EXISTS));
            }
            granted(job.header(term), id, ttl)
        }
        LeaseOperation::Revoke(LeaseRevokeRequest { id }) => {
            lease::remove(request, id as u64)?;
            // The client gets the reply of `answer_revocation`.
            message(&LeaseRevokeResponse::default())
        }
        LeaseOperation::KeepAlive(LeaseKeepAliveRequest { id }) => {
            let ttl = unless_gone(lease::renew(request, id as u64))?.map_or(0, seconds);
            message(&LeaseKeepAliveResponse { header: header(), id, ttl })
        }
        LeaseOperation::TimeToLive(LeaseTimeToLiveRequest { id, keys }) => {
            let times = unless_gone(lease::times(request, id as u64))?;
            let keys = if keys && times.is_some() { lease::keys(request, id as u64, &mut memory)? } else { Vec::new() };
            let (ttl, granted_ttl) = times.map_or((-1, 0), |times| (seconds(times.left), seconds(times.granted)));
            message(&LeaseTimeToLiveResponse { header: header(), id, ttl, granted_ttl, keys })
        }
        LeaseOperation::List(LeaseLeasesRequest {}) => {
            let leases =
                lease::list(request, &mut memory)?.into_iter().map(|id| LeaseStatus { id: id as i64 }).collect();
            message(&LeaseLeasesResponse { header: header(), leases })
        }
    };
    memory.resize(reply.bytes.len());
    Ok(Ok(ReplyMessage { reservation: Some(Box::new(memory)), ..reply }))
}

/// Rounds up, because a TTL of 0 makes a client give up its lease.
fn seconds(ms: u64) -> i64 {
    ms.div_ceil(1000) as i64
}

/// Returns `None` for a lease that does not exist.
fn unless_gone<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::Fault(Fault { kind: FaultKind::LeaseGone, .. })) => Ok(None),
        other => other.map(Some),
    }
}
