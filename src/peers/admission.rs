//! Handles join requests from nodes that belong to no cluster.
//!
//! Every member records the requests that it receives and replies with the leader's address. The leader dials each
//! joining node and counts only those that respond at the address they gave, so no process can replace a member from
//! somewhere else. The resulting list goes to the Raft thread, where the membership controller (`replica/controller`)
//! decides. With TLS, a node whose certificate lacks its node URI must be added by an admin.

use crate::net::stream::Stream;
use crate::net::tls::names::node_uri;
use crate::peers::exchange::{self, HandshakeError, greet, log_refusal_text};
use crate::peers::majority;
use crate::peers::members::known_members::KnownMembers;
use crate::peers::members::level::check_level;
use crate::peers::shared::PeerContext;
use crate::peers::wire::handshake::{Hello, LinkClass, Rejection, RejectionCause, bare_hello};
use crate::peers::wire::proof::{ProofPurpose, prove};
use crate::raft::RoleName;
use crate::replica::controller::{JoinMode, JoinRequest};
use crate::storage::files::identity::{Identity, abbreviate};
use std::sync::Arc;
use std::time::Duration;

/// Timeout for probing one joining node, so that an unresponsive one does not delay the others.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Replies to the hello of a node without a cluster. A member that has not stored its admission yet gets its
/// invitation; any other hello is recorded as a join request.
pub(crate) fn handle_join_request(shared: &PeerContext, stream: &Stream, hello: &Hello) -> exchange::HandshakeReply {
    let known_members = shared.known_members();
    let cluster = shared.bootstrap.cluster;
    if hello.cluster != 0 {
        return Err(format!("{} belongs to cluster {cluster:032x}", shared.endpoint.id).into());
    }
    if let Err(text) = check_level(hello, known_members.level()) {
        log_refusal_text(shared, hello, &text);
        return Err(Rejection { text, grounds: Some(known_members.refuse(cluster, None)) });
    }
    if let Some(invitation) = known_members.invitation_of(hello, &shared.bootstrap) {
        return Ok(Hello { invitation: Some(Box::new(invitation)), ..shared.hello(hello.link) });
    }
    let wish = hello.wish.unwrap_or(JoinMode::Wait);
    let text = explain_refusal(shared, &known_members, stream, hello, wish);
    let request = JoinRequest { uuid: hello.uuid, id: hello.id.clone(), address: hello.reached_at().to_owned(), wish };
    let is_new = shared.join_requests.record(request);
    if is_new && let Some(left_out) = shared.unknown_peer_throttle.allow() {
        let disk = abbreviate(hello.uuid);
        log::info!(target: "applicant", "disk {disk}… asks to become a member: {}{left_out}", text.escape_debug());
    }
    let leader = leader_id_and_address(shared, &known_members);
    Err(Rejection { text, grounds: Some(known_members.refuse(cluster, leader)) })
}

/// Tells a joining node why it is not a member yet, and what would make it one.
fn explain_refusal(
    shared: &PeerContext,
    known_members: &KnownMembers,
    stream: &Stream,
    hello: &Hello,
    wish: JoinMode,
) -> String {
    let id = &hello.id;
    let cluster = shared.bootstrap.cluster;
    let needs_admin = shared.replace_after.is_some() && !shared.endpoint.may_join_by_itself(stream, id);
    let without_uri = || format!("it shows no certificate with the URI {}, so an admin must approve it", node_uri(id));
    match known_members.named(id) {
        Some(member) if member.uuid == hello.uuid => format!("{id} is being admitted to cluster {cluster:032x}"),
        Some(member) if shared.registry.alive(member.number) => {
            format!("{id} is a live member with another disk: two machines have this name, stop one")
        }
        Some(_) if let Some(loss) = lost_majority(shared) => {
            format!("{id} is a member of cluster {cluster:032x} with another disk, which it cannot replace: {loss}")
        }
        None if let Some(loss) = lost_majority(shared) => {
            format!("{id} is not a member of cluster {cluster:032x}, and cannot be added: {loss}")
        }
        Some(_) => {
            let command = format!("apexkv-client member replace {id}");
            let how = match shared.replace_after {
                None => format!("to replace the old disk: {command}"),
                Some(_) if needs_admin => format!("{}: {command}", without_uri()),
                Some(after) => {
                    format!("it replaces the old disk once that has been silent for {after:?}, or now: {command}")
                }
            };
            format!("{id} is a member of cluster {cluster:032x} with another disk; {how}")
        }
        None if wish != JoinMode::Wait && needs_admin => {
            let flag = if wish == JoinMode::Learn { " --learner" } else { "" };
            format!(
                "{id} is not a member of cluster {cluster:032x}; {}: apexkv-client member add {id}{flag}",
                without_uri()
            )
        }
        None if wish != JoinMode::Wait && shared.replace_after.is_some() => {
            format!("{id} is joining cluster {cluster:032x}")
        }
        None => {
            let mut text =
                format!("{id} is not a member of cluster {cluster:032x}; to add it: apexkv-client member add {id}");
            // A node that accidentally bootstrapped alone rejects the very nodes that it should have formed a cluster
            // with.
            if shared.position.latest().members().len() == 1 {
                let own = &shared.endpoint.id;
                text += &format!("; if {own} bootstrapped alone by accident, stop it and empty its data directory");
            }
            text
        }
    }
}

/// Explains why nobody can be admitted, if this node reaches neither a leader nor a majority.
fn lost_majority(shared: &PeerContext) -> Option<String> {
    let position = shared.position.latest();
    if position.leader.is_some_and(|leader| shared.registry.alive(leader)) {
        return None;
    }
    let loss = majority::describe_loss(position.members(), |node| node == shared.own || shared.registry.alive(node))?;
    Some(format!("{} {loss}", shared.endpoint.id))
}

fn leader_id_and_address(shared: &PeerContext, known_members: &KnownMembers) -> Option<(String, String)> {
    let leader = shared.position.latest().leader?;
    let id = known_members.member(leader)?.id.clone();
    let address = if leader == shared.own {
        shared.endpoint.address.clone()
    } else {
        shared.addresses_of(leader).into_iter().next()?
    };
    Some((id, address))
}

/// On the leader, tells the Raft thread which joining nodes respond at their addresses and which members have changed
/// address. Called about once a second. `reported` is the list from the previous call.
pub(crate) fn report_to_leader(shared: &PeerContext, reported: &mut Vec<JoinRequest>) {
    let position = shared.position.latest();
    let leads = position.role == Some(RoleName::Leader);
    if leads {
        let addresses = shared.peer_addresses.advertised();
        let mut moved = Vec::new();
        for member in position.members() {
            let advertised = if member.number == shared.own {
                Some(&shared.endpoint.address)
            } else {
                addresses.get(&member.number)
            };
            if let Some(address) = advertised
                && *address != member.address
            {
                moved.push((member.number, address.clone()));
            }
        }
        shared.registry.inbox().addresses(moved);
    }
    let all = if leads { shared.join_requests.all() } else { Vec::new() };
    let mut present = Vec::new();
    let mut eligible = Vec::new();
    for request in all {
        let Some(stream) = probe(shared, &request) else { continue };
        if shared.endpoint.may_join_by_itself(&stream, &request.id) {
            eligible.push(request.clone());
        }
        present.push(request);
    }
    shared.join_requests.set_verified(&present);
    for request in &mut present {
        if !eligible.contains(request) {
            // This node needs an admin's approval. With `JoinMode::Wait`, STATUS shows the command to run.
            request.wish = JoinMode::Wait;
        }
    }
    shared.eligible.set(eligible);
    if !present.is_empty() || !reported.is_empty() {
        shared.registry.inbox().applicants(present.clone());
    }
    *reported = present;
}

/// Dials a joining node and returns the connection if the node proves that it is at its address. The probe reveals no
/// secrets.
fn probe(shared: &PeerContext, JoinRequest { uuid, id, address, .. }: &JoinRequest) -> Option<Arc<Stream>> {
    let unnamed = Identity { uuid: 0, boot: 0, nonce: rand::random() };
    let endpoint = &shared.endpoint;
    let hello = Hello {
        cluster: shared.bootstrap.cluster,
        ..bare_hello(&endpoint.id, "", unnamed, Vec::new(), LinkClass::Founding)
    };
    let stream = shared.connect(endpoint.dial.get(id).unwrap_or(address), id, &shared.probe_socket).ok()?;
    let greeted = greet(&stream, hello.clone(), id, PROBE_TIMEOUT.min(endpoint.timing.handshake));
    let expected = RejectionCause::Empty(prove(ProofPurpose::Presence, *uuid, &hello));
    match greeted {
        Err(HandshakeError::Refused(Rejection { grounds: Some(grounds), .. })) if grounds == expected => Some(stream),
        _ => None,
    }
}
