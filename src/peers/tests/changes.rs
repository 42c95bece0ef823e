//! Membership changes: links follow the membership, only a member can tell a node that it was removed, and a join
//! request counts only from the node's own address.

use std::io::Write;
use std::net::TcpStream;
use std::thread;
use std::time::Instant;

use crate::peers::exchange::{introduce, send_hello};
use crate::peers::fixture::*;
use crate::peers::members::identity::Watermark;
use crate::peers::wire::frame;
use crate::peers::wire::handshake::{Greeting, Hello, LinkClass, Rejection, RejectionCause};
use crate::peers::wire::proof::{ProofPurpose, prove};
use crate::peers::*;
use crate::raft::RoleName;
use crate::replica::controller::{JoinMode, JoinRequest};
use crate::replica::position::Position;
use crate::storage::files::membership::{Member, Membership, MembershipEntry, Plan, Role};
use crate::storage::recovery::directory::InitialMember;

fn entry(index: u64) -> EntryId {
    EntryId { term: 1, index }
}

/// Returns the initial membership plus `site` as a learner.
fn grown(bootstrap: &BootstrapRecord, site: &TestHost) -> MembershipEntry {
    let mut next = Membership::founded(bootstrap);
    next.last_number += 1;
    let number = NodeId(next.last_number);
    let id = site.id.clone();
    let member = Member {
        number,
        role: Role::Learner,
        plan: Plan::Stay,
        replaces: None,
        uuid: site.uuid,
        address: id.clone(),
        id,
    };
    next.members.push(member);
    MembershipEntry { id: entry(9), membership: Arc::new(next) }
}

/// Returns three hosts and a bootstrap record that names only the first two.
fn two_and_one() -> (Vec<TestHost>, BootstrapRecord) {
    let (sites, bootstrap) = sites(3);
    let members: Vec<InitialMember> = bootstrap.members[..2].to_vec();
    (sites, BootstrapRecord { cluster: bootstrap.cluster, members })
}

#[test]
fn a_new_member_is_linked_also_to_nodes_that_have_not_heard_of_it_and_learns_that_it_was_removed() {
    let (sites, bootstrap) = two_and_one();
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    let invitation = grown(&bootstrap, &sites[2]);
    // Only the first node has the entry in its log.
    a.follow(&invitation, &invitation);
    let c = sites[2].start_as(1, &bootstrap, NodeId(3), invitation.clone());
    a.wait_up(NodeId(3));
    b.wait_up(NodeId(3));
    let mut unheard = vec![NodeId(1), NodeId(2)];
    while !unheard.is_empty() {
        let up =
            c.wait(
                "open link",
                |event| if let Event::Link(peer, LinkChange::Up { .. }) = event { Some(peer) } else { None },
            );
        unheard.retain(|peer| *peer != up);
    }
    assert_eq!(b.peers.id_of(NodeId(3)), sites[2].id);
    b.send_until_received(&c, &heartbeat(2, 3, 1));

    let initial_members = Membership { last_number: 3, ..Membership::founded(&bootstrap) };
    let initial_members = MembershipEntry { id: entry(20), membership: Arc::new(initial_members) };
    a.follow(&initial_members, &invitation);
    assert_eq!(c.peers.removed(), None, "the entry may still be lost");
    a.follow(&initial_members, &initial_members);
    a.wait_link(NodeId(3), LinkChange::Down);
    c.wait("end", |event| matches!(event, Event::Shutdown).then_some(()));
    assert_eq!(c.peers.removed(), Some(entry(20)));
    assert!(a.peers.others().len() == 1 && a.peers.alive(NodeId(2)));
}

/// Rejects the next hello that arrives at `site`.
fn refuse_next(site: &TestHost, grounds: impl Fn(&Hello) -> RejectionCause) {
    loop {
        let (mut stream, _) = site.listener.accept().expect("the node dials");
        stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
        let Ok(Some(frame)) = frame::read(&mut stream) else { continue };
        let Ok(Greeting::Hello(hello)) = Greeting::decode(&frame) else { panic!("a hello comes first") };
        refuse(&mut stream, grounds(&hello));
        return;
    }
}

fn refuse(stream: &mut TcpStream, grounds: RejectionCause) {
    let rejection = Rejection { text: "go away".to_owned(), grounds: Some(grounds) };
    stream
        .write_all(&Greeting::Refusal(rejection).encode().expect("within the limits"))
        .expect("the connection is open");
}

#[test]
fn a_removal_is_believed_only_from_a_member_and_only_if_it_follows_the_admission() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start_as(
        1,
        &bootstrap,
        NodeId(1),
        MembershipEntry { id: entry(9), ..MembershipEntry::founded(&bootstrap) },
    );
    let removed = |entry, secret| {
        move |hello: &Hello| RejectionCause::Removed(entry, prove(ProofPurpose::Removal(entry), secret, hello))
    };
    refuse_next(&sites[1], removed(entry(20), 1));
    refuse_next(&sites[1], |_| {
        removed(entry(20), sites[1].uuid)(&sites[1].hello(&bootstrap, LinkClass::Control, 1, 1))
    });
    refuse_next(&sites[1], removed(entry(8), sites[1].uuid));
    // The node keeps running and dials again.
    refuse_next(&sites[1], |_| RejectionCause::Empty([0; 16]));
    assert_eq!(a.peers.removed(), None);
    refuse_next(&sites[1], removed(entry(20), sites[1].uuid));
    a.wait("end", |event| matches!(event, Event::Shutdown).then_some(()));
    assert_eq!(a.peers.removed(), Some(entry(20)));
}

#[test]
fn an_unknown_peer_at_the_address_of_a_former_member_cannot_remove_a_node() {
    let (sites, bootstrap) = sites(2);
    let hello = sites[0].hello(&bootstrap, LinkClass::Control, 1, 1);
    for mark in [Some(Watermark::new(sites[1].uuid)), None] {
        let stream = TcpStream::connect(&sites[1].id).expect("the site listens").into();
        let (mut answering, _) = sites[1].listener.accept().expect("the node dials");
        let secret = mark.map_or(0, |mark| mark.uuid);
        refuse(
            &mut answering,
            RejectionCause::Removed(entry(20), prove(ProofPurpose::Removal(entry(20)), secret, &hello)),
        );
        let mut removed = None;
        let answer =
            introduce(&stream, &hello, &sites[1].id, mark.as_ref(), DEADLINE, |entry| removed = Some(entry), |_| ());
        assert!(answer.is_err() && removed == mark.map(|_| entry(20)), "{mark:?}: {removed:?}");
    }
}

#[test]
fn a_join_request_counts_only_while_the_node_responds_at_its_address() {
    let (sites, bootstrap) = two_and_one();
    let a = sites[0].start(1, &bootstrap);
    let lead = || {
        a.position.publish(Arc::new(Position {
            role: Some(RoleName::Leader),
            leader: Some(NodeId(1)),
            ..Position::default()
        }))
    };
    lead();
    let stop = AtomicBool::new(false);
    let peers = [&sites[0], &sites[2]].map(|site| site.id.clone());
    let join_requests = |what: &str, wanted: &dyn Fn(&[JoinRequest]) -> bool| {
        a.wait(what, |event| match event {
            Event::Applicants(join_requests) if wanted(&join_requests) => Some(join_requests),
            _ => None,
        })
    };
    thread::scope(|scope| {
        let joining = scope.spawn(|| join(&sites[2], &peers, &stop));
        let found = join_requests("join request", &|all| !all.is_empty());
        let id = sites[2].id.clone();
        assert_eq!(
            found,
            [JoinRequest { uuid: sites[2].uuid, address: id.clone(), id: id.clone(), wish: JoinMode::Wait }]
        );

        // A process that asks to join under another node's id does not respond at that node's address.
        let posing = Hello {
            uuid: 5,
            cluster: 0,
            number: NodeId(0),
            id,
            ..sites[1].hello(&bootstrap, LinkClass::Founding, 1, 1)
        };
        assert!(refused(&sites[0], posing.clone()).contains("is not a member of cluster"));
        let until = Instant::now() + Duration::from_millis(300);
        while Instant::now() < until {
            refused(&sites[0], posing.clone());
            join_requests("list", &|all| all.iter().all(|request| request.uuid == sites[2].uuid));
        }

        let invitation = grown(&bootstrap, &sites[2]);
        a.follow(&invitation, &invitation);
        let joined = joining.join().expect("no panic").expect("it is a member now");
        assert_eq!(joined.members, invitation);
    });
    join_requests("empty list", &<[JoinRequest]>::is_empty);
}

#[test]
fn a_dialer_must_prove_that_it_knows_the_uuid_of_the_acceptor() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    for link in [LinkClass::Control, LinkClass::Bulk, LinkClass::Snapshot, LinkClass::Repair] {
        let hello = sites[1].hello(&bootstrap, link, 1, 1);
        let newer = Hello { uuid: 7, number: NodeId(3), ..hello.clone() };
        for hello in [hello, newer] {
            let proof = Some(prove(ProofPurpose::Introduction, 1, &hello));
            let stream = TcpStream::connect(&sites[0].id).expect("the site listens").into();
            let greeting = send_hello(&stream, Hello { proof, ..hello }, DEADLINE).expect("an answer");
            assert!(matches!(greeting, Greeting::Refusal(_)), "{greeting:?}");
        }
    }
    a.assert_silent();
}

#[test]
fn a_sole_voter_that_meets_a_later_member_reports_an_old_copy() {
    let (sites, bootstrap) = sites(2);
    let alone = BootstrapRecord { cluster: bootstrap.cluster, members: bootstrap.members[..1].to_vec() };
    let (sender, ended) = crossbeam_channel::bounded(1);
    // A real node would exit here.
    let fatal = move |error: crate::error::Error| {
        let _ = sender.send(error.to_string());
    };
    let a = sites[0].start_fatal(&alone, Arc::new(fatal));
    let members = MembershipEntry::founded(&alone);
    a.follow(&members, &members);
    let _b = sites[1].start_as(1, &alone, NodeId(2), grown(&alone, &sites[1]));
    let said = ended.recv_timeout(DEADLINE).expect("it meets a member that it has not admitted");
    assert!(said.contains("is an old copy") && said.contains(&sites[1].id), "{said}");
}
