//! The calls of operators' tools: MoveLeader, HashKV and Defragment. Only admins may make them.

use crate::dispatch::admin::{MemberAction, request_membership_change};
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::header::Headers;
use crate::protocols::etcd::kv;
use crate::protocols::etcd::messages::HeaderResponse;
use crate::protocols::etcd::service::job::{AttemptError, Job, Outcome, message};
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::storage::files::membership::Role;
use apexkv_client::user::Need;

const BAD_TARGET: Status = Status::constant(Code::FailedPrecondition, "etcdserver: bad leader transferee");

fn require_admin(job: &Job) -> Result<(), Status> {
    job.services.require_known_logins()?;
    if job.principal.permissions().include(Need::Admin) { Ok(()) } else { Err(denial(&job.principal)) }
}

/// Asks the leader to hand over to the member `target`. The call is tried again until that member answers as the leader.
pub(super) fn move_leader(job: &Job, target: u64, term: u64) -> Outcome {
    require_admin(job)?;
    let (_, headers) = job.member();
    let position = headers.position.latest();
    let mut voters = position.members().iter().filter(|member| member.role == Role::Voter);
    let voter = voters.find(|voter| u64::from(voter.number.0) == target).ok_or(BAD_TARGET)?;
    let action = MemberAction::Change(MembershipCommand::Transfer(voter.number));
    let (act, detail) = action.describe();
    match request_membership_change(job.services.node(), action).map_err(|fault| job.error_for(fault))? {
        CommandVerdict::Done(_) => {
            job.principal.audit(act, detail);
            Ok(message(&HeaderResponse { header: Some(job.header(term)) }))
        }
        CommandVerdict::Refused(reason) => Err(Status::new(Code::FailedPrecondition, reason).into()),
        _ => Err(AttemptError::Retryable(Status::TIMED_OUT)),
    }
}

/// Hashes this node's keys at a revision, or at its latest one if that is 0.
pub(super) fn hash(job: &Job, revision: i64, context: &kv::Context<'_>) -> Result<ReplyMessage, kv::Failure> {
    require_admin(job).map_err(kv::Failure::Status)?;
    let (_, headers) = job.member();
    let reported = headers.revision();
    let revision = if revision > 0 { revision } else { context.header.revision } as u64;
    if revision <= reported && revision > context.values.store.applied() {
        return Err(kv::Failure::Later);
    }
    Ok(message(&kv::hash(revision, context)?))
}

/// Nodes free space by themselves, so there is nothing to do.
pub(super) fn defragment(job: &Job, headers: &Headers) -> Result<ReplyMessage, Status> {
    require_admin(job)?;
    Ok(message(&HeaderResponse { header: Some(headers.at(headers.revision())) }))
}
