//! Handles join requests from nodes that belong to no cluster.
//!
//! Every member records the requests that it receives and replies with the leader's address. The leader dials each joining node and counts
//! only those that respond at the address they gave, so no process can replace a member from somewhere else. The resulting list goes to the
//! Raft thread, where the membership controller (`replica/controller`) decides. With TLS, a node whose certificate lacks its node URI must
//! be added by an admin.

use crate::net::stream::Stream;
use crate::net::tls::names::node_uri;
use crate::peers::exchange::{self, Unwelcome, greet};
use crate::peers::shared::Shared;
use crate::peers::wire::handshake::{Grounds, Hello, LinkClass, Rejection, bare_hello};
use crate::peers::wire::proof::{Purpose, prove};
use crate::raft::RoleName;
use crate::replica::steward::{Applicant, Wish};
use crate::storage::files::identity::{Identity, abbreviate};
use std::sync::Arc;
use std::time::Duration;

/// Timeout for probing one joining node, so that an unresponsive one does not delay the others.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// Replies to the hello of a node without a cluster. A member that has not stored its admission yet gets its invitation; any other hello is
/// recorded as a join request.
pub(crate) fn answer(shared: &Shared, stream: &Stream, hello: &Hello) -> exchange::Answer {
    let (roll, cluster) = (shared.roll(), shared.founding.cluster);
    if hello.cluster != 0 {
        return Err(format!("{} belongs to cluster {cluster:032x}", shared.endpoint.id).into());
    }
    if let Some(invitation) = roll.invitation_of(hello, &shared.founding) {
        return Ok(Hello { invitation: Some(Box::new(invitation)), ..shared.hello(hello.link) });
    }
    let (id, wish) = (&hello.id, hello.wish.unwrap_or(Wish::Wait));
    let needs_order = shared.replace_after.is_some() && !shared.endpoint.may_join_by_itself(stream, id);
    let without_uri = || format!("it shows no certificate with the URI {}, so an admin must approve it", node_uri(id));
    let text = match roll.named(id) {
        Some(member) if member.uuid == hello.uuid => format!("{id} is being admitted to cluster {cluster:032x}"),
        Some(member) if shared.registry.alive(member.number) => {
            format!("{id} is a live member with another disk: two machines have this name, stop one")
        }
        Some(_) => {
            let order = format!("apexkv-client member replace {id}");
            let how = match shared.replace_after {
                None => format!("to replace the old disk: {order}"),
                Some(_) if needs_order => format!("{}: {order}", without_uri()),
                Some(after) => format!("it replaces the old disk once that has been silent for {after:?}, or now: {order}"),
            };
            format!("{id} is a member of cluster {cluster:032x} with another disk; {how}")
        }
        None if wish != Wish::Wait && needs_order => {
            let flag = if wish == Wish::Learn { " --learner" } else { "" };
            format!("{id} is not a member of cluster {cluster:032x}; {}: apexkv-client member add {id}{flag}", without_uri())
        }
        None if wish != Wish::Wait && shared.replace_after.is_some() => format!("{id} is joining cluster {cluster:032x}"),
        None => {
            // A node that accidentally bootstrapped alone rejects the very nodes that it should have formed a cluster with.
            let is_alone = shared.position.latest().members().len() == 1;
            let own = &shared.endpoint.id;
            let mistake = format!("; if {own} bootstrapped alone by accident, stop it and empty its data directory");
            let mistake = if is_alone { &mistake } else { "" };
            format!("{id} is not a member of cluster {cluster:032x}; to add it: apexkv-client member add {id}{mistake}")
        }
    };
    let applicant = Applicant { uuid: hello.uuid, id: id.clone(), address: hello.reached_at().to_owned(), wish };
    if shared.applicants.note(applicant)
        && let Some(left_out) = shared.strangers.allow()
    {
        let disk = abbreviate(hello.uuid);
        log::info!(target: "applicant", "disk {disk}… asks to become a member: {}{left_out}", text.escape_debug());
    }
    let leader = shared.position.latest().leader.and_then(|leader| {
        let id = roll.member(leader)?.id.clone();
        let own = || Some(shared.endpoint.address.clone());
        let address = if leader == shared.own { own() } else { shared.addresses_of(leader).into_iter().next() }?;
        Some((id, address))
    });
    Err(Rejection { text, grounds: Some(roll.refuse(cluster, leader)) })
}

/// On the leader, tells the Raft thread which joining nodes respond at their addresses and which members have changed address. Called about
/// once a second. `reported` is the list from the previous call.
pub(crate) fn look(shared: &Shared, told: &mut Vec<Applicant>) {
    let position = shared.position.latest();
    let leads = position.role == Some(RoleName::Leader);
    if leads {
        let addresses = shared.peer_addresses.told();
        let address_of = |number| if number == shared.own { Some(&shared.endpoint.address) } else { addresses.get(&number) };
        let moved = position.members().iter().filter_map(|member| Some((member, address_of(member.number)?)));
        let moved = moved.filter(|(member, address)| member.address != **address).map(|(member, address)| (member.number, address.clone()));
        shared.registry.inbox().addresses(moved.collect());
    }
    let all = if leads { shared.applicants.all() } else { Vec::new() };
    let (mut present, mut eligible) = (Vec::new(), Vec::new());
    for applicant in all {
        let Some(stream) = reach(shared, &applicant) else { continue };
        if shared.endpoint.may_join_by_itself(&stream, &applicant.id) {
            eligible.push(applicant.clone());
        }
        present.push(applicant);
    }
    shared.applicants.prove(&present);
    // These nodes need an admin's approval. With `Wish::Wait`, STATUS shows the command to run.
    present.iter_mut().filter(|applicant| !eligible.contains(applicant)).for_each(|applicant| applicant.wish = Wish::Wait);
    shared.eligible.set(eligible);
    if !present.is_empty() || !told.is_empty() {
        shared.registry.inbox().applicants(present.clone());
    }
    *told = present;
}

/// Dials a joining node and returns the connection if the node proves that it is at its address. The probe reveals no secrets.
fn reach(shared: &Shared, Applicant { uuid, id, address, .. }: &Applicant) -> Option<Arc<Stream>> {
    let unnamed = Identity { uuid: 0, boot: 0, nonce: rand::random() };
    let endpoint = &shared.endpoint;
    let hello = Hello { cluster: shared.founding.cluster, ..bare_hello(&endpoint.id, "", unnamed, Vec::new(), LinkClass::Founding) };
    let stream = shared.connect(endpoint.dial.get(id).unwrap_or(address), id, &shared.asking).ok()?;
    let greeted = greet(&stream, hello.clone(), id, ANSWER_LIMIT.min(endpoint.timing.handshake));
    let expected = Grounds::Empty(prove(Purpose::Presence, *uuid, &hello));
    matches!(greeted, Err(Unwelcome::Refused(Rejection { grounds: Some(grounds), .. })) if grounds == expected).then_some(stream)
}
