//! A new process of a member counts only once it answers at the member's address.

use std::net::TcpStream;

use crate::net::stream::Stream;
use crate::peers::exchange::receive;
use crate::peers::fixture::*;
use crate::peers::repair::link;
use crate::peers::wire::frame;
use crate::peers::wire::handshake::{FORWARD_LINK, Greeting, Hello, LinkClass};
use crate::peers::wire::repair::RepairFrame;
use crate::raft::NodeId;
use crate::replica::event::Event;

const B: NodeId = NodeId(2);

fn next_connection(site: &TestHost) -> TcpStream {
    socket2::SockRef::from(&site.listener).set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
    site.listener.accept().expect("the node dials").0
}

#[test]
fn no_hello_of_a_clone_changes_anything() {
    let (mut sites, bootstrap) = sites(2);
    for site in &mut sites {
        site.timing = long_timeouts();
    }
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(B);
    let elsewhere = TestHost::new();
    let clone = |link| Hello { address: elsewhere.id.clone(), ..sites[1].hello(&bootstrap, link, 2, 1) };
    let forwarding = Hello { features: FORWARD_LINK, ..clone(LinkClass::Repair) };
    for hello in [clone(LinkClass::Control), clone(LinkClass::Bulk), clone(LinkClass::Snapshot), forwarding] {
        let (_, reply) = dial_unconfirmed(&sites[0], hello);
        assert!(matches!(&reply, Greeting::Refusal(why) if why.text.contains("runs twice")), "{reply:?}");
    }
    b.wait_up(NodeId(1));
    let (stream, reply) = dial_unconfirmed(&sites[0], clone(LinkClass::Repair));
    assert!(matches!(reply, Greeting::Welcome(_)), "{reply:?}");
    let stream = Stream::from(stream);
    link::send(&stream, &RepairFrame::Look).expect("the connection is open");
    // The connection waits for the reply to this query.
    let _query = a.wait("query", |event| matches!(event, Event::Repair(_)).then_some(event));
    assert_eq!(a.peers.shared.addresses_of(B), [sites[1].id.clone()]);
    assert_eq!(a.peers.client_address(B), Some(format!("client-of-{}", sites[1].id)));
    b.send_until_received(&a, &heartbeat(2, 1, 1));
}

#[test]
fn a_moved_member_is_found_although_its_connection_has_ended() {
    let (mut sites, mut bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    // Without a port, this id does not resolve.
    let address = std::mem::replace(&mut sites[1].id, "unresolvable".to_owned());
    bootstrap.members[1].id.clone_from(&sites[1].id);
    let a = sites[0].start(1, &bootstrap);
    let moved = |link| Hello { address: address.clone(), ..sites[1].hello(&bootstrap, link, 1, 1) };
    drop(dial_unconfirmed(&sites[0], moved(LinkClass::Repair)));
    let stream = Stream::from(next_connection(&sites[1]));
    let probe = receive(&stream, &long_timeouts(), |hello| Ok(Ok(moved(hello.link)))).expect("a hello comes first");
    assert_eq!(probe.map(|hello| hello.link), Some(LinkClass::Repair));
    // Nobody would answer a second probe.
    let (_, reply) = dial_unconfirmed(&sites[0], moved(LinkClass::Control));
    assert!(matches!(reply, Greeting::Welcome(_)), "{reply:?}");
    assert_eq!(a.peers.shared.addresses_of(B)[0], address);
}

#[test]
fn a_stop_ends_a_probe() {
    let (mut sites, bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    let a = sites[0].start(1, &bootstrap);
    let _links = [(); 2].map(|()| next_connection(&sites[1]));
    drop(dial_unconfirmed(&sites[0], sites[1].hello(&bootstrap, LinkClass::Repair, 1, 1)));
    let mut probe = next_connection(&sites[1]);
    probe.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
    frame::read(&mut probe).expect("a hello comes first");
    a.stop_without_timeout();
    assert_closed(&mut probe);
}
