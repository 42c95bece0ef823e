//! What a node says about itself and its cluster: Status, MemberList, Alarm, `/version` and `/health`.
//!
//! Clients ask for these before they log in. As with the native STATUS, they learn what they need to find a node, and
//! no more.

use crate::forward::forwarder::Route;
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::header::Headers;
use crate::protocols::etcd::messages::{AlarmResponse, Member, MemberListResponse, ResponseHeader, StatusResponse};
use crate::protocols::etcd::service::job::{Job, message};
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::raft::RoleName;
use crate::service::cluster::clock::AGE_MAX_MS;
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use crate::storage::files::membership::{self, Role};
use apexkv_client::user::Need;
use std::sync::atomic::Ordering::SeqCst;

/// The release of etcd whose API is served. Kubernetes sends progress requests only to 3.5.13 and later.
const VERSION: &str = "3.6.11";
const CLUSTER_VERSION: &str = "3.6.0";

const STOPPING: Status = Status::constant(Code::Unavailable, "this node is stopping");
const BEHIND: Status = Status::constant(Code::Unavailable, "this node has not caught up with the leader");
const NO_DATA: Status = Status::constant(Code::Unavailable, "this node has not loaded its data; see its log");

pub(super) fn version() -> String {
    serde_json::json!({ "etcdserver": VERSION, "etcdcluster": CLUSTER_VERSION, "storage": CLUSTER_VERSION }).to_string()
}

/// Checks that this node can serve all calls.
pub(super) fn health(services: &Services) -> Result<(), Status> {
    let node = services.node();
    let (attached, _) = services.member().ok_or(Status::NO_LEADER)?;
    if node.is_stopping.load(SeqCst) || node.shared.drain.has_begun() {
        return Err(STOPPING);
    }
    match services.route() {
        Route::None => return Err(Status::NO_LEADER),
        Route::Relay => return Err(Status::old_leader()),
        Route::Local(_) | Route::Link(..) => {}
    }
    if attached.values.time.age().is_none_or(|age| age > AGE_MAX_MS) {
        return Err(BEHIND);
    }
    Ok(Feature::Etcd.require(node.level())?)
}

/// Checks that this node has data to read, however old. Liveness probes ask for that.
pub(super) fn local_health(services: &Services) -> Result<(), Status> {
    if services.node().is_stopping.load(SeqCst) {
        return Err(STOPPING);
    }
    let (_, headers) = services.member().ok_or(NO_DATA)?;
    if headers.position.latest().without_state { Err(NO_DATA) } else { Ok(()) }
}

/// Whether the client is a user. Fails if it claims to be one and is not.
fn is_user(principal: &Principal) -> Result<bool, Status> {
    let is_user = principal.permissions().include(Need::User);
    if is_user || principal.identity.name().is_none() { Ok(is_user) } else { Err(denial(principal)) }
}

pub(super) fn status(job: &Job, headers: &Headers) -> Result<ReplyMessage, Status> {
    let services = &job.services;
    let position = headers.position.latest();
    // A learner remembers its leader even when that is gone.
    let leader = if matches!(services.route(), Route::None) { None } else { position.leader };
    let public = StatusResponse {
        header: Some(headers.of(headers.member, position.term, headers.revision())),
        version: VERSION.to_owned(),
        leader: leader.map_or(0, |leader| leader.0.into()),
        raft_term: position.term,
        errors: health(services).map_or_else(|status| vec![status.message.into_owned()], |()| Vec::new()),
        is_learner: position.role == Some(RoleName::Learner),
        storage_version: CLUSTER_VERSION.to_owned(),
        downgrade_info: Some(Default::default()),
        ..StatusResponse::default()
    };
    if !is_user(&job.principal)? {
        return Ok(message(&public));
    }
    let troubles = [&position.no_room, &position.damage, &position.state_hash_alarm]
        .into_iter()
        .flatten()
        .map(|text| text.to_string());
    let garbage = position.file_bytes.saturating_sub(position.live_bytes);
    Ok(message(&StatusResponse {
        db_size: position.disk_bytes as i64,
        db_size_in_use: position.disk_bytes.saturating_sub(garbage) as i64,
        db_size_quota: position.disk_bytes.saturating_add(services.node().outlet.metrics.disk_free_bytes.get()) as i64,
        raft_index: position.commit,
        raft_applied_index: position.applied,
        errors: public.errors.iter().cloned().chain(troubles).collect(),
        ..public
    }))
}

pub(super) fn members(job: &Job, headers: &Headers, header: ResponseHeader) -> Result<ReplyMessage, Status> {
    let urls = &job.services.node().shared.etcd_urls;
    let position = headers.position.latest();
    let is_user = is_user(&job.principal)?;
    let describe = |member: &membership::Member| {
        let client_url =
            if member.number == headers.member { urls.own().map(str::to_owned) } else { urls.of(member.number) };
        Member {
            id: member.number.0.into(),
            name: member.id.clone(),
            peer_urls: if is_user { vec![format!("tcp://{}", member.address)] } else { Vec::new() },
            client_urls: Vec::from_iter(client_url),
            is_learner: member.role == Role::Learner,
        }
    };
    let committed = position.committed_members.as_ref().map_or(position.members(), |entry| &entry.membership.members);
    let header = Some(ResponseHeader { revision: headers.revision() as i64, ..header });
    Ok(message(&MemberListResponse { header, members: committed.iter().map(describe).collect() }))
}

pub(super) fn alarms(headers: &Headers) -> ReplyMessage {
    message(&AlarmResponse { header: Some(headers.at(headers.revision())), alarms: Vec::new() })
}
