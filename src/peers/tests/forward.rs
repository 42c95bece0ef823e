//! Forwarding links with an echo service: who is dialed, who is accepted, and when a link closes.

use std::io::{self, Read, Write};
use std::net::TcpStream;

use crate::net::stream::Stream;
use crate::net::tls::Mode;
use crate::peers::fixture::*;
use crate::peers::port::PENDING_MAX;
use crate::peers::wire::frame;
use crate::peers::wire::handshake::{
    CONTINUES_TRANSFERS, FORWARD_LINK, Greeting, Hello, LinkClass, OFFERS_FORWARDING, ORDERS_POPS, SUPPORTS_LEVEL_2,
    SUPPORTS_LEVEL_3, SUPPORTS_LEVEL_4, TAKES_CLIENT_DEADLINES, TAKES_CRASH_REPORTS, TAKES_CURSORS,
    TAKES_SNAPSHOT_OFFERS,
};
use crate::peers::*;
use crate::runtime::mailbox::RecvTimeoutError;
use crate::runtime::mailbox::{Receiver, unbounded};
use crate::storage::files::membership::{Membership, Role};

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);

/// Echoes on accepted links, and hands dialed ones to the test.
struct Echo(Sender<Dialed>);

/// A dialed link, and the bytes that arrive on it.
struct Dialed {
    peer: NodeId,
    stream: Arc<Stream>,
    echoes: Receiver<u8>,
}

impl LinkService for Echo {
    fn dialed(&self, peer: NodeId, _: u64, stream: Arc<Stream>) -> io::Error {
        let (sender, echoes) = unbounded();
        let _ = self.0.send(Dialed { peer, stream: Arc::clone(&stream), echoes });
        each_byte(&stream, |byte| sender.send(byte).map_err(|_| io::Error::other("the test has dropped the link")))
    }

    fn accepted(&self, _: NodeId, _: u64, stream: Arc<Stream>) -> io::Error {
        each_byte(&stream, |byte| write(&stream, byte))
    }
}

fn each_byte(mut stream: &Stream, take: impl Fn(u8) -> io::Result<()>) -> io::Error {
    let socket = stream.socket();
    let options = (socket.nodelay().ok(), socket.read_timeout().ok(), socket.write_timeout().ok());
    if options != (Some(true), Some(None), Some(None)) {
        return io::Error::other(format!("wrong socket options: {options:?}"));
    }
    loop {
        let mut byte = [0];
        if let Err(error) = stream.read_exact(&mut byte).and_then(|()| take(byte[0])) {
            return error;
        }
    }
}

fn write(mut stream: &Stream, byte: u8) -> io::Result<()> {
    stream.write_all(&[byte])?;
    stream.flush()
}

impl Dialed {
    fn echoes(&self) -> bool {
        write(&self.stream, 7).is_ok() && self.echoes.recv_timeout(DEADLINE) == Ok(7)
    }

    fn assert_ends(&self) {
        assert_eq!(self.echoes.recv_timeout(DEADLINE), Err(RecvTimeoutError::Disconnected));
    }
}

fn serve(node: &RunningPeers) -> Receiver<Dialed> {
    let (sender, links) = unbounded();
    node.peers.serve_forwarding(Arc::new(Echo(sender)));
    links
}

fn next_link(links: &Receiver<Dialed>, peer: NodeId) -> Dialed {
    let link = links.recv_timeout(DEADLINE).expect("a link is dialed");
    assert_eq!(link.peer, peer);
    assert!(link.echoes());
    link
}

fn wait_state(node: &RunningPeers, peer: NodeId, expected: &LinkState) {
    apexkv_kit::wait_until(&format!("the link is {expected:?}"), || node.peers.forward_link(peer) == *expected);
}

fn forward_hello(site: &TestHost, bootstrap: &BootstrapRecord, boot: u64, attempt: u64) -> Hello {
    Hello { features: OFFERS_FORWARDING | FORWARD_LINK, ..site.hello(bootstrap, LinkClass::Repair, boot, attempt) }
}

/// Opens a forwarding link by hand. The first payload byte is sent in the same write as the end of the handshake.
fn open(site: &TestHost, bootstrap: &BootstrapRecord, hello: Hello) -> TcpStream {
    let (mut stream, Greeting::Welcome(welcome)) = dial(site, hello) else { panic!("the hello is refused") };
    assert_eq!(
        welcome.features,
        OFFERS_FORWARDING
            | FORWARD_LINK
            | SUPPORTS_LEVEL_2
            | SUPPORTS_LEVEL_3
            | SUPPORTS_LEVEL_4
            | TAKES_CURSORS
            | ORDERS_POPS
            | CONTINUES_TRANSFERS
            | TAKES_SNAPSHOT_OFFERS
            | TAKES_CRASH_REPORTS
            | TAKES_CLIENT_DEADLINES
    );
    assert_eq!(welcome.invitation, None);
    stream.write_all(&[acceptance(bootstrap), vec![7]].concat()).expect("the connection is open");
    stream
}

fn open_and_check(site: &TestHost, bootstrap: &BootstrapRecord, hello: Hello) -> TcpStream {
    let mut stream = open(site, bootstrap, hello);
    let mut echo = [0];
    stream.read_exact(&mut echo).expect("the link is served");
    assert_eq!(echo, [7]);
    stream
}

fn assert_echoes(stream: &mut TcpStream) {
    let mut echo = [0];
    stream.write_all(&[8]).expect("the link is open");
    stream.read_exact(&mut echo).expect("the link is served");
    assert_eq!(echo, [8]);
}

#[test]
fn links_open_in_both_directions_although_raft_connected_first_and_reopen_until_the_stop() {
    for has_tls in [false, true] {
        let (mut sites, bootstrap) = sites(2);
        if has_tls {
            certify(&mut sites, &[0, 1], Mode::Require);
        }
        let a = sites[0].start(1, &bootstrap);
        let b = sites[1].start(1, &bootstrap);
        a.wait_up(B);
        b.wait_up(A);
        let of_a = serve(&a);
        let of_b = serve(&b);
        let first = next_link(&of_a, B);
        let back = next_link(&of_b, A);
        assert_eq!(a.peers.forward_link(B), LinkState::Up);
        assert_eq!(b.peers.forward_link(A), LinkState::Up);
        assert_eq!(first.stream.certificate().is_some(), has_tls);

        first.stream.sever();
        let second = next_link(&of_a, B);
        assert!(back.echoes());
        a.peers.stop();
        second.assert_ends();
        back.assert_ends();
    }
}

#[test]
fn upgrades_and_downgrades_of_a_peer_are_noticed() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let links = serve(&a);
    assert_eq!(a.peers.forward_link(B), LinkState::Down("not connected yet".to_owned()));
    for boot in [1, 3] {
        let old = welcomed(
            &sites[0],
            &bootstrap,
            Hello { features: 0, ..sites[1].hello(&bootstrap, LinkClass::Control, boot, 1) },
        );
        wait_state(&a, B, &LinkState::Unsupported);
        assert!(links.try_recv().is_err(), "the service gets no link to a node without one");
        drop(old);
        let new = sites[1].start(boot + 1, &bootstrap);
        let _links = serve(&new);
        let link = next_link(&links, B);
        drop(new);
        link.assert_ends();
    }
    // The host's listener stays open, but nobody accepts.
    wait_state(&a, B, &LinkState::Down("no answer in time".to_owned()));
}

#[test]
fn a_node_that_has_no_service_yet_is_down_and_not_taken_for_0_1_0() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    let links = serve(&a);
    wait_state(&a, B, &LinkState::Down("it is starting or stopping".to_owned()));
    let _of_b = serve(&b);
    next_link(&links, B);
}

#[test]
fn a_node_without_a_service_offers_a_link_but_grants_none() {
    let (sites, bootstrap) = sites(2);
    let _a = sites[0].start(1, &bootstrap);
    let (mut stream, Greeting::Welcome(welcome)) = dial(&sites[0], forward_hello(&sites[1], &bootstrap, 1, 1)) else {
        panic!("refused")
    };
    assert_eq!(
        welcome.features,
        OFFERS_FORWARDING
            | SUPPORTS_LEVEL_2
            | SUPPORTS_LEVEL_3
            | SUPPORTS_LEVEL_4
            | TAKES_CURSORS
            | ORDERS_POPS
            | CONTINUES_TRANSFERS
            | TAKES_SNAPSHOT_OFFERS
            | TAKES_CRASH_REPORTS
            | TAKES_CLIENT_DEADLINES
    );
    assert_closed(&mut stream);
}

#[test]
fn a_peer_of_0_1_0_is_never_asked_for_a_link() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let _links = serve(&a);
    // Each connection is welcomed and closed, so the node dials again and again.
    for _ in 0..12 {
        let (mut stream, _) = sites[1].listener.accept().expect("the node dials");
        let Ok(Some(frame)) = frame::read(&mut stream) else { continue };
        let Ok(Greeting::Hello(hello)) = Greeting::decode(&frame) else { panic!("a hello comes first") };
        assert_eq!(hello.features & FORWARD_LINK, 0);
        let welcome = Greeting::Welcome(Box::new(sites[1].hello(&bootstrap, hello.link, 1, 1)));
        // Ignore errors: the node may have given up on this attempt.
        let _ = stream.write_all(&welcome.encode().expect("within the limits"));
    }
    wait_state(&a, B, &LinkState::Unsupported);
}

#[test]
fn only_the_current_process_of_a_member_gets_a_link_and_only_one() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let _links = serve(&a);
    let hello = |boot, attempt| forward_hello(&sites[1], &bootstrap, boot, attempt);
    let mut link = open_and_check(&sites[0], &bootstrap, hello(2, 5));
    for (wrong, reason) in [
        (Hello { uuid: 1, ..hello(2, 6) }, "lost its disk"),
        (hello(1, 6), "old copy"),
        (Hello { nonce: 1, ..hello(2, 6) }, "second process"),
        (Hello { term: 0, ..hello(2, 6) }, "rolled back"),
        (Hello { cluster: 1, ..hello(2, 6) }, "belongs to cluster"),
        (Hello { id: "other:1".to_owned(), ..hello(2, 6) }, "not a member"),
    ] {
        let text = refused(&sites[0], wrong);
        assert!(text.contains(reason), "{text}");
    }
    assert!(refused(&sites[0], Hello { link: LinkClass::Control, nonce: 1, ..hello(2, 6) }).contains("second process"));
    let unproved = exchange::send_hello(
        &TcpStream::connect(&sites[0].id).expect("the site listens").into(),
        hello(2, 6),
        DEADLINE,
    );
    assert!(matches!(unproved, Ok(Greeting::Refusal(_))), "{unproved:?}");
    assert_closed(&mut open(&sites[0], &bootstrap, hello(2, 4)));
    assert_echoes(&mut link);

    let mut newer = open_and_check(&sites[0], &bootstrap, hello(2, 7));
    assert_closed(&mut link);
    // An established link no longer counts as pending, so the oldest pending connection is evicted instead.
    let mut silent: Vec<TcpStream> =
        (0..=PENDING_MAX).map(|_| TcpStream::connect(&sites[0].id).expect("the site listens")).collect();
    assert_closed(&mut silent[0]);
    assert_echoes(&mut newer);
    drop(silent);
    let _restarted = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 3, 1));
    assert_closed(&mut newer);
}

#[test]
fn an_overtaken_hello_counts_while_its_process_has_a_control_link_and_a_refusal_of_that_closes_the_link() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let _links = serve(&a);
    let control = |term, attempt| Hello { term, ..sites[1].hello(&bootstrap, LinkClass::Control, 1, attempt) };
    let _control = welcomed(&sites[0], &bootstrap, control(2, 1));
    a.wait_up(B);
    let mut link =
        open_and_check(&sites[0], &bootstrap, Hello { term: 1, ..forward_hello(&sites[1], &bootstrap, 1, 2) });
    assert!(
        refused(&sites[0], Hello { term: 1, ..forward_hello(&sites[1], &bootstrap, 2, 1) }).contains("rolled back")
    );
    assert_echoes(&mut link);
    assert!(refused(&sites[0], control(1, 3)).contains("rolled back"));
    assert_closed(&mut link);
}

#[test]
fn a_learner_dials_and_is_dialed_once_it_votes_and_links_end_with_the_membership() {
    let (sites, bootstrap) = sites(2);
    let membership = |index, change: fn(&mut Membership)| {
        let mut membership = Membership::founded(&bootstrap);
        change(&mut membership);
        MembershipEntry { id: EntryId { term: 1, index }, membership: Arc::new(membership) }
    };
    let learning = membership(5, |membership| membership.members[1].role = Role::Learner);
    let a = sites[0].start_as(1, &bootstrap, A, learning.clone());
    let b = sites[1].start_as(1, &bootstrap, B, learning);
    let of_a = serve(&a);
    let of_b = serve(&b);
    let from_learner = next_link(&of_b, A);
    assert_eq!(a.peers.forward_link(B), LinkState::Down("it is not a voter".to_owned()));

    let voting = membership(6, |_| {});
    a.follow(&voting, &voting);
    let to_voter = next_link(&of_a, B);
    let alone = membership(7, |membership| membership.members.truncate(1));
    a.follow(&alone, &voting);
    assert!(to_voter.echoes() && from_learner.echoes(), "the removal is not committed");
    a.follow(&alone, &alone);
    to_voter.assert_ends();
    from_learner.assert_ends();
    assert!(refused(&sites[0], forward_hello(&sites[1], &bootstrap, 1, 1000)).contains("was removed"));
}

#[test]
fn a_link_reopens_at_the_address_of_the_control_link_when_no_other_address_works() {
    let (mut sites, mut bootstrap) = sites(2);
    // Without a port this id does not resolve, like a name during a DNS outage.
    let address = std::mem::replace(&mut sites[1].id, "unresolvable".to_owned());
    bootstrap.members[1].id.clone_from(&sites[1].id);
    let at = |index, address: &str| {
        let mut membership = Membership::founded(&bootstrap);
        address.clone_into(&mut membership.members[1].address);
        MembershipEntry { id: EntryId { term: 1, index }, membership: Arc::new(membership) }
    };
    let a = sites[0].start_as(1, &bootstrap, A, at(5, &address));
    let b = sites[1].start(1, &bootstrap);
    let links = serve(&a);
    let _of_b = serve(&b);
    let link = next_link(&links, B);
    a.send_until_received(&b, &heartbeat(1, 2, 1));
    let moved = at(6, "unresolvable");
    a.follow(&moved, &moved);
    link.stream.sever();
    next_link(&links, B);
}
