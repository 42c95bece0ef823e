//! What the links guarantee to the Raft thread, tested between nodes in one process and against misbehaving peers.

mod changes;
mod clones;
mod forward;
mod levels;

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread;
use std::time::Instant;

use tempfile::TempDir;

use super::*;
use crate::error::Error;
use crate::net::stream::Stream;
use crate::net::tls::Mode;
use crate::peers::fixture::*;
use crate::peers::wire::handshake::{Greeting, Hello, Invitation, LinkClass, Rejection};
use crate::peers::wire::{frame, messages};
use crate::raft::{self, EntryId, Envelope, Message};
use crate::replica::event::Incoming;
use crate::replica::position::Position;

#[test]
fn empty_nodes_bootstrap_one_cluster_and_link_up_in_every_start_order() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let (sites, _) = sites(3);
        let members: Vec<String> = sites.iter().map(|site| site.id.clone()).collect();
        let never = AtomicBool::new(false);
        let running: BTreeMap<usize, (BootstrapRecord, RunningPeers)> = thread::scope(|scope| {
            let mut starts = Vec::new();
            for (at, delay) in order.into_iter().zip(0u64..) {
                let site = &sites[at];
                let members = &members;
                let never = &never;
                starts.push(scope.spawn(move || {
                    // This makes the start order likely, not certain.
                    thread::sleep(Duration::from_millis(60 * delay));
                    let bootstrap = join(site, members, never).expect("bootstrap completes").founding;
                    let running = site.start(1, &bootstrap);
                    (at, (bootstrap, running))
                }));
            }
            starts.into_iter().map(|start| start.join().expect("no panic")).collect()
        });
        for (at, (bootstrap, node)) in &running {
            assert_eq!(bootstrap, &running[&0].0, "{order:?}");
            let mut others: Vec<NodeId> = node.peers.others().keys().copied().collect();
            while !others.is_empty() {
                let (up, fresh) = node.wait("open link", |event| match event {
                    Event::Link(peer, LinkChange::Up { fresh }) => Some((peer, fresh)),
                    _ => None,
                });
                assert!(fresh, "{order:?}: node {at} hears {up} for the first time");
                others.retain(|peer| *peer != up);
            }
        }
    }
}

#[test]
fn a_wiped_node_waits_and_can_be_stopped() {
    let (sites, bootstrap) = sites(3);
    let node = sites[0].start(1, &bootstrap);
    let members: Vec<String> = sites.iter().map(|site| site.id.clone()).collect();
    let wiped = TestHost {
        uuid: 1,
        listener: sites[1].listener.try_clone().expect("a descriptor is left"),
        id: sites[1].id.clone(),
        directory: TempDir::new().expect("a scratch directory"),
        tls: None,
        timing: timing(),
        running: Mutex::default(),
    };
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| join(&wiped, &members, &stop));
        // It asks all members in each round, so its hellos at the third site count the rounds.
        let mut rounds = 0;
        while rounds < 4 {
            assert!(!waiting.is_finished(), "a wiped node must not come back by itself");
            let (mut stream, _) = sites[2].listener.accept().expect("the nodes dial");
            let Ok(Some(frame)) = frame::read(&mut stream) else { continue };
            if matches!(Greeting::decode(&frame), Ok(Greeting::Hello(hello)) if hello.id == wiped.id) {
                rounds += 1;
            }
        }
        stop.store(true, Ordering::SeqCst);
        assert_matches!(waiting.join().expect("no panic"), Err(Error::Closed));
    });
    node.assert_silent();
    assert!(!node.peers.alive(NodeId(2)));
}

#[test]
fn messages_arrive_on_both_links_and_addresses_are_learned() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    assert!(a.wait_up(NodeId(2)));
    assert!(b.wait_up(NodeId(1)));
    let received = a.send_until_received(&b, &heartbeat(1, 2, 5));
    assert_eq!(received.envelope, heartbeat(1, 2, 5).envelope);
    let (outgoing, bytes) = append(1, 2, 100);
    let received = a.send_until_received(&b, &outgoing);
    assert_eq!(received.envelope, outgoing.envelope);
    assert_eq!(received.records, bytes);
    assert!(a.peers.alive(NodeId(2)) && b.peers.alive(NodeId(1)));
    assert_eq!(a.peers.client_address(NodeId(2)), Some(format!("client-of-{}", sites[1].id)));
    assert_eq!(a.peers.client_address(NodeId(1)), Some(format!("client-of-{}", sites[0].id)));
}

#[test]
fn a_follower_replies_to_a_read_index_round_without_its_raft_thread() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    let reply = |round| Message::HeartbeatReply { round, verified: 0, able: true, short: false };
    let answer = Envelope { from: NodeId(2), to: NodeId(1), term: 1, message: reply(0) };
    b.position.publish(Arc::new(Position { term: 1, answer: Some(answer), ..Position::default() }));
    let until = Instant::now() + DEADLINE;
    // Now and then a heartbeat goes to the Raft thread, which does not exist here. So repeat.
    while Instant::now() < until {
        for round in 1..=2 {
            a.peers.send(heartbeat(1, 2, round));
        }
        while let Ok(event) = a.inbox.recv_timeout(Duration::from_millis(50)) {
            if let Event::Peer(Incoming { envelope, .. }) = event {
                assert!([reply(1), reply(2)].contains(&envelope.message), "{envelope:?}");
                return;
            }
        }
    }
    panic!("no answer within {DEADLINE:?}");
}

#[test]
fn control_messages_keep_their_order() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.send_until_received(&b, &heartbeat(1, 2, 0));
    for round in 1..=500 {
        a.peers.send(heartbeat(1, 2, round));
    }
    let mut next = 0;
    while next < 500 {
        let Message::Heartbeat { round, .. } = b.wait_message().envelope.message else {
            panic!("only heartbeats were sent")
        };
        assert!(round == next + 1 || (round == 0 && next == 0), "{round} after {next}");
        next = round;
    }
}

#[test]
fn an_append_of_sixteen_mebibytes_arrives_whole() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    let (small, _) = append(1, 2, 10);
    a.send_until_received(&b, &small);
    let (outgoing, bytes) = append(1, 2, 16 << 20);
    a.peers.send(outgoing);
    loop {
        let received = b.wait_message().records;
        if received.len() == bytes.len() {
            assert!(received == bytes, "the records differ");
            return;
        }
    }
}

#[test]
fn a_stopped_peer_is_down_immediately_and_comes_back_fresh() {
    let (mut sites, bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    let a = sites[0].start(1, &bootstrap);
    for boot in 1..4 {
        let b = sites[1].start(boot, &bootstrap);
        assert!(a.wait_up(NodeId(2)), "boot {boot} is a new process");
        b.wait_up(NodeId(1));
        a.send_until_received(&b, &heartbeat(1, 2, boot));
        drop(b);
        a.wait_link(NodeId(2), LinkChange::Down);
        assert!(!a.peers.alive(NodeId(2)));
    }
}

#[test]
fn a_broken_connection_is_made_again() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    b.wait_up(NodeId(1));
    a.send_until_received(&b, &heartbeat(1, 2, 1));
    let links = a.peers.shared.links.of(NodeId(2)).expect("a member");
    let socket = links.control.socket.lock().clone().expect("a message has just been sent");
    socket.shutdown(Shutdown::Both).expect("the socket is open");
    b.wait_link(NodeId(1), LinkChange::Down);
    assert!(!b.wait_up(NodeId(1)), "it is the same process");
    a.send_until_received(&b, &heartbeat(1, 2, 2));
}

#[test]
fn a_newer_link_replaces_the_older_without_a_down() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let hello = |attempt| sites[1].hello(&bootstrap, LinkClass::Control, 1, attempt);
    let mut first = welcomed(&sites[0], &bootstrap, hello(5));
    assert!(a.wait_up(NodeId(2)));
    let second = welcomed(&sites[0], &bootstrap, hello(6));
    let fresh = a.wait("event", |event| match event {
        Event::Link(_, LinkChange::Up { fresh }) => Some(fresh),
        other => panic!("{other:?}"),
    });
    assert!(!fresh);
    assert_closed(&mut first);
    let mut late = welcomed(&sites[0], &bootstrap, hello(4));
    assert_closed(&mut late);
    a.assert_silent();
    assert!(a.peers.alive(NodeId(2)));
    drop(second);
    a.wait_link(NodeId(2), LinkChange::Down);
}

#[test]
fn the_links_of_an_older_process_end_with_the_first_of_a_newer_one() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let mut control = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 1, 1));
    let mut bulk = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Bulk, 1, 2));
    assert!(a.wait_up(NodeId(2)));
    let _newer = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Bulk, 2, 1));
    assert_closed(&mut control);
    assert_closed(&mut bulk);
    a.wait_link(NodeId(2), LinkChange::Down);
    assert!(refused(&sites[0], sites[1].hello(&bootstrap, LinkClass::Control, 1, 3)).contains("old copy"));
    let _control = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 2, 2));
    assert!(a.wait_up(NodeId(2)));
}

#[test]
fn peers_that_lost_state_are_refused_and_none_of_their_messages_arrive() {
    let (sites, bootstrap) = sites(3);
    let a = sites[0].start(1, &bootstrap);
    let good = |link| Hello { term: 5, last: EntryId { term: 5, index: 9 }, ..sites[1].hello(&bootstrap, link, 3, 1) };
    drop(welcomed(&sites[0], &bootstrap, good(LinkClass::Control)));
    a.wait_link(NodeId(2), LinkChange::Down);
    for link in [LinkClass::Control, LinkClass::Bulk, LinkClass::Snapshot] {
        let expect = |hello: Hello, text: &str| {
            let reason = refused(&sites[0], hello);
            assert!(reason.contains(text), "{reason}");
        };
        expect(Hello { boot: 2, ..good(link) }, "old copy");
        expect(Hello { nonce: 7, ..good(link) }, "second process");
        expect(Hello { uuid: 1, ..good(link) }, "lost its disk");
        expect(Hello { term: 4, ..good(link) }, "rolled back");
        expect(Hello { cluster: 43, ..good(link) }, "belongs to cluster");
        expect(Hello { id: sites[0].id.clone(), ..good(link) }, "own id");
        expect(Hello { id: "unknown:1".to_owned(), ..good(link) }, "not a member");
        expect(Hello { term: 2 * raft::TERM_LEAP_MAX, ..good(link) }, "cannot be beyond");
        expect(Hello { cluster: 0, ..good(link) }, "not stored its bootstrap record");
    }
    a.assert_silent();
}

#[test]
fn a_welcome_that_the_dialer_refuses_opens_no_link() {
    let (sites, bootstrap) = sites(2);
    // The first node has seen the second in term 5; the second was rolled back to 4 and does not know it.
    let a = sites[0].start(1, &bootstrap);
    drop(welcomed(&sites[0], &bootstrap, Hello { term: 5, ..sites[1].hello(&bootstrap, LinkClass::Control, 1, 1) }));
    a.wait_link(NodeId(2), LinkChange::Down);
    let b = sites[1].start_at(2, &bootstrap, 4, EntryId::default());
    let until = Instant::now() + 5 * timing().pause_max;
    if let Ok(event) = b.inbox.recv_timeout(until.saturating_duration_since(Instant::now())) {
        panic!("{event:?} arrived from a node that refuses this one");
    }
    a.assert_silent();
}

#[test]
fn the_watermark_of_a_peer_survives_a_restart() {
    let (sites, bootstrap) = sites(2);
    let last = EntryId { term: 5, index: 9 };
    let hello = |boot| Hello { term: 5, last, ..sites[1].hello(&bootstrap, LinkClass::Control, boot, 1) };
    {
        let a = sites[0].start(1, &bootstrap);
        let link = welcomed(&sites[0], &bootstrap, hello(3));
        a.wait_up(NodeId(2));
        a.position.publish(Arc::new(Position { matched: vec![(NodeId(2), last)], ..Position::default() }));
        drop(link);
        a.wait_link(NodeId(2), LinkChange::Down);
    }
    let a = sites[0].start(2, &bootstrap);
    assert!(refused(&sites[0], hello(2)).contains("old copy"));
    assert!(refused(&sites[0], Hello { term: 4, ..hello(4) }).contains("rolled back"));
    assert!(refused(&sites[0], Hello { last: EntryId { term: 5, index: 8 }, ..hello(4) }).contains("rolled back"));
    drop(welcomed(&sites[0], &bootstrap, hello(4)));
    assert!(a.wait_up(NodeId(2)));
}

#[test]
fn acknowledgements_that_overtake_a_hello_refuse_no_bulk_link_or_probe() {
    let (mut sites, bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    let a = sites[0].start(1, &bootstrap);
    let last = EntryId { term: 5, index: 8 };
    let hello = |link, boot| Hello { term: 5, last, ..sites[1].hello(&bootstrap, link, boot, 1) };
    let control = welcomed(&sites[0], &bootstrap, hello(LinkClass::Control, 1));
    a.wait_up(NodeId(2));
    let matched = vec![(NodeId(2), EntryId { term: 5, index: 9 })];
    a.position.publish(Arc::new(Position { matched, ..Position::default() }));
    for link in [LinkClass::Bulk, LinkClass::Repair] {
        drop(welcomed(&sites[0], &bootstrap, hello(link, 1)));
        assert!(refused(&sites[0], hello(link, 2)).contains("rolled back"));
    }
    assert!(refused(&sites[0], Hello { term: 4, ..hello(LinkClass::Bulk, 1) }).contains("rolled back"));
    assert!(refused(&sites[0], hello(LinkClass::Control, 1)).contains("rolled back"));
    drop(control);
    a.wait_link(NodeId(2), LinkChange::Down);
    assert!(refused(&sites[0], hello(LinkClass::Bulk, 1)).contains("rolled back"));
}

#[test]
fn the_term_of_a_message_is_remembered() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let hello = |term| Hello { term, ..sites[1].hello(&bootstrap, LinkClass::Control, 1, 1) };
    let mut link = welcomed(&sites[0], &bootstrap, hello(1));
    let mut bytes = Vec::new();
    let envelope = Envelope { term: 8, ..heartbeat(2, 1, 1).envelope };
    messages::encode(&mut bytes, &envelope, |_| Ok(())).expect("within the limits");
    link.write_all(&bytes).expect("the link is open");
    assert_eq!(a.wait_message().envelope, envelope);
    drop(link);
    a.wait_link(NodeId(2), LinkChange::Down);
    assert!(refused(&sites[0], hello(7)).contains("rolled back"));
}

#[test]
fn an_implausible_term_closes_the_link_is_not_remembered_and_cannot_be_reached_in_steps() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let hello = |attempt| sites[1].hello(&bootstrap, LinkClass::Control, 1, attempt);
    let link = welcomed(&sites[0], &bootstrap, hello(1));
    a.wait_up(NodeId(2));
    let highest = 1 + raft::TERM_LEAP_MAX;
    let say = |link: &mut TcpStream, term| {
        let mut bytes = Vec::new();
        let message = Message::Vote { last: EntryId::default(), transfer: false };
        let envelope = Envelope { from: NodeId(2), to: NodeId(1), term, message };
        messages::encode(&mut bytes, &envelope, |_| Ok(())).expect("within the limits");
        link.write_all(&bytes).expect("the link is open");
    };
    // While the test runs, the limit rises a little.
    let assert_leaps = |mut link: TcpStream, term| {
        say(&mut link, term);
        assert_closed(&mut link);
        a.wait("end", |event| match event {
            Event::Peer(incoming) => panic!("{incoming:?} reached the core"),
            Event::Link(_, LinkChange::Down) => Some(()),
            _ => None,
        });
    };
    assert_leaps(link, highest + (1 << 20));
    let mut link = welcomed(&sites[0], &bootstrap, hello(2));
    a.wait_up(NodeId(2));
    say(&mut link, highest);
    assert_eq!(a.wait_message().envelope.term, highest, "a term that an honest node may have reached");
    a.publish(highest, EntryId::default());
    assert_leaps(link, highest + (1 << 20));
}

#[test]
fn the_members_are_told_only_to_members_that_need_them() {
    let (sites, bootstrap) = sites(2);
    let _a = sites[0].start(1, &bootstrap);
    let welcome = |hello| match dial(&sites[0], hello) {
        (_, Greeting::Welcome(welcome)) => *welcome,
        (_, other) => panic!("welcome expected, got {other:?}"),
    };
    let empty = Hello { cluster: 0, number: NodeId(0), ..sites[1].hello(&bootstrap, LinkClass::Founding, 1, 1) };
    let invitation = Some(Box::new(Invitation::founded(bootstrap.clone())));
    assert_eq!(welcome(empty.clone()).invitation, invitation);
    assert_eq!(welcome(sites[1].hello(&bootstrap, LinkClass::Repair, 1, 1)).invitation, invitation);
    assert_eq!(welcome(sites[1].hello(&bootstrap, LinkClass::Control, 1, 1)).invitation, None);
    for unknown in [Hello { id: "unknown:1".to_owned(), ..empty.clone() }, Hello { uuid: 1, ..empty }] {
        for link in [LinkClass::Founding, LinkClass::Control, LinkClass::Repair] {
            let reason = refused(&sites[0], Hello { link, ..unknown.clone() });
            for site in &sites {
                let secret = format!("{:032x}", site.uuid);
                assert!(!reason.contains(&secret[8..]), "{reason}");
            }
        }
    }
}

#[test]
fn a_hello_of_a_newer_protocol_gets_a_refusal_that_names_both_ranges() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let mut newer = b"\x01ApexPeer\x03\0\x04\0".to_vec();
    newer.extend_from_slice(&[0xff; 100]);
    let mut stream = TcpStream::connect(&sites[0].id).expect("the site listens");
    stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
    stream
        .write_all(&frame::head_only(|head| head.append(&mut newer)).expect("within the limits"))
        .expect("the connection is open");
    let answer = frame::read_head(&mut stream).expect("a good frame").expect("an answer");
    let Greeting::Refusal(Rejection { text: reason, .. }) = Greeting::decode(&answer).expect("a greeting") else {
        panic!("a refusal expected")
    };
    assert!(reason.contains("3 to 4") && reason.contains("2 to 2"), "{reason}");
    assert_closed(&mut stream);
    a.assert_silent();
}

#[test]
fn garbage_closes_its_connection_and_no_other() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    for garbage in [&b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"[..], &[0xff; 4096], &[0; 64], b""] {
        let mut stream = TcpStream::connect(&sites[0].id).expect("the site listens");
        stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
        // The site may have closed its end by then.
        let _ = stream.write_all(garbage);
        let _ = stream.shutdown(Shutdown::Write);
        assert_closed(&mut stream);
    }
    b.wait_up(NodeId(1));
    b.send_until_received(&a, &heartbeat(2, 1, 1));
}

#[test]
fn a_bad_message_on_a_good_link_ends_it() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let bad = |attempt: u64, outgoing: &Outgoing, flip: bool| {
        let mut link = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 1, attempt));
        a.wait_up(NodeId(2));
        let mut bytes = Vec::new();
        messages::encode(&mut bytes, &outgoing.envelope, |_| Ok(())).expect("within the limits");
        if flip {
            bytes[frame::PREFIX_BYTES] ^= 1;
        }
        link.write_all(&bytes).expect("the link is open");
        assert_closed(&mut link);
        match a.wait("end", Some) {
            Event::Link(NodeId(2), LinkChange::Down) => {}
            other => panic!("{other:?}"),
        }
    };
    bad(1, &heartbeat(2, 1, 1), true);
    bad(2, &heartbeat(1, 1, 1), false);
    bad(3, &heartbeat(2, 3, 1), false);
    bad(4, &append(2, 1, 0).0, false);
}

#[test]
fn a_silent_link_is_closed() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let opened = Instant::now();
    let mut link = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 1, 1));
    a.wait_up(NodeId(2));
    a.wait_link(NodeId(2), LinkChange::Down);
    assert!(opened.elapsed() >= timing().silence / 2, "closed after {:?}", opened.elapsed());
    assert_closed(&mut link);
}

#[test]
fn an_idle_link_stays() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    b.wait_up(NodeId(1));
    let until = Instant::now() + timing().silence * 2;
    while let Ok(event) = a.inbox.recv_timeout(until.saturating_duration_since(Instant::now())) {
        assert!(
            !matches!(event, Event::Link(_, LinkChange::Down | LinkChange::Up { .. })),
            "{event:?} on an idle link"
        );
    }
}

#[test]
fn a_slow_handshake_times_out_and_idle_connections_lock_no_peer_out() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let mut idle: Vec<TcpStream> = (0..2 * crate::peers::port::PENDING_MAX)
        .map(|_| TcpStream::connect(&sites[0].id).expect("a connection"))
        .collect();
    let mut trickling = TcpStream::connect(&sites[0].id).expect("a connection");
    let started = Instant::now();
    // The prefix announces a head of 100 bytes, which then trickle in.
    let _ = trickling.write_all(&[100, 0, 0, 0]);
    while trickling.write_all(&[0]).is_ok() {
        assert!(started.elapsed() < DEADLINE, "a slow handshake did not time out");
        thread::sleep(Duration::from_millis(20));
    }
    for stream in &mut idle {
        stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
        assert_closed(stream);
    }
    let b = sites[1].start(1, &bootstrap);
    a.wait_up(NodeId(2));
    b.wait_up(NodeId(1));
}

/// A member is in the middle of its handshake when many unknown peers connect from another machine.
#[test]
fn a_flood_from_one_address_ends_no_handshake_of_another() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    let connect_unknown = |_| {
        let socket =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).expect("a descriptor is left");
        socket.bind(&SocketAddr::from(([127, 0, 0, 2], 0)).into()).expect("an address of this machine");
        socket.connect(&sites[0].listener.local_addr().expect("bound").into()).expect("the site listens");
        TcpStream::from(socket)
    };
    // On a busy machine a handshake can time out, so only one of several attempts must succeed.
    let survives = |attempt| {
        let (mut link, greeting) = dial(&sites[0], sites[1].hello(&bootstrap, LinkClass::Control, 1, attempt));
        assert!(matches!(greeting, Greeting::Welcome(_)), "{greeting:?}");
        let mut flood: Vec<TcpStream> = (0..2 * crate::peers::port::PENDING_MAX).map(connect_unknown).collect();
        // The last connections of the flood have evicted the first ones.
        flood[60].set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
        assert_closed(&mut flood[60]);
        link.set_read_timeout(Some(Duration::from_millis(200))).expect("a limit above zero");
        let timed_out = |error: std::io::Error| error.kind() == std::io::ErrorKind::WouldBlock;
        link.write_all(&acceptance(&bootstrap)).is_ok() && link.read(&mut [0]).is_err_and(timed_out)
    };
    assert!((1..10).any(survives), "unknown peers evict the connection of a member");
    assert!(a.wait_up(NodeId(2)));
}

#[test]
fn a_peer_that_does_not_read_causes_drops_and_no_delay() {
    let (mut sites, bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    let deaf = sites[1].listener.try_clone().expect("a descriptor is left");
    let a = sites[0].start(1, &bootstrap);
    let accepting = |class: LinkClass| loop {
        let (mut stream, _) = deaf.accept().expect("the node dials");
        stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
        let Ok(Some(frame)) = frame::read(&mut stream) else { continue };
        let Ok(Greeting::Hello(hello)) = Greeting::decode(&frame) else { panic!("a hello comes first") };
        let welcome = Greeting::Welcome(Box::new(sites[1].hello(&bootstrap, hello.link, 1, 0)));
        stream.write_all(&welcome.encode().expect("within the limits")).expect("the connection is open");
        if hello.link == class {
            return stream;
        }
    };
    let _unread = accepting(LinkClass::Bulk);
    let (outgoing, _) = append(1, 2, 1 << 20);
    let until = Instant::now() + DEADLINE;
    let connected = &a.peers.shared.links.of(NodeId(2)).expect("a member").bulk.connected;
    while !connected.load(Ordering::SeqCst) {
        assert!(Instant::now() < until, "the bulk link did not open");
        thread::yield_now();
    }
    while a.inbox.try_recv().is_ok() {}
    let began = Instant::now();
    for _ in 0..2 * linking::BULK_QUEUE {
        a.peers.send(outgoing.clone());
        assert!(began.elapsed() < DEADLINE, "a send has waited for the link's timeout");
    }
    a.wait_link(NodeId(2), LinkChange::Dropped);
    a.stop_without_timeout();
}

#[test]
fn entries_for_a_peer_that_is_away_are_reported_as_dropped() {
    let (sites, bootstrap) = sites(2);
    let a = sites[0].start(1, &bootstrap);
    a.peers.send(append(1, 2, 10).0);
    a.wait_link(NodeId(2), LinkChange::Dropped);
}

#[test]
fn links_with_tls_carry_messages_of_any_size() {
    let (mut sites, bootstrap) = sites(2);
    certify(&mut sites, &[0, 1], Mode::Require);
    let one = sites[0].start(1, &bootstrap);
    let two = sites[1].start(1, &bootstrap);
    one.wait_up(NodeId(2));
    two.wait_up(NodeId(1));
    for size in [1, 16 << 10, 5 << 20] {
        let (outgoing, bytes) = append(1, 2, size);
        assert!(one.send_until_received(&two, &outgoing).records == bytes, "{size} bytes");
    }
    let reason = refused(&sites[0], sites[1].hello(&bootstrap, LinkClass::Control, 2, 1));
    assert!(reason.contains("TLS only"), "{reason}");
}

#[test]
fn a_certificate_is_valid_for_one_node_only() {
    let (mut sites, bootstrap) = sites(3);
    // The third node shows the certificate of the second one, which is on the same host.
    certify(&mut sites, &[0, 1, 1], Mode::Require);
    let one = sites[0].start(1, &bootstrap);
    let two = sites[1].start(1, &bootstrap);
    let _posing = sites[2].start(1, &bootstrap);
    one.wait_up(NodeId(2));
    two.wait_up(NodeId(1));
    let id = &sites[2].id;
    let stream = Stream::dial(id, id, sites[0].tls.as_ref(), &timing(), |_| Ok(())).expect("both are on one host");
    let answer = exchange::greet(&stream, sites[0].hello(&bootstrap, LinkClass::Control, 1, 9), id, DEADLINE);
    assert!(
        matches!(&answer, Err(exchange::HandshakeError::Silent(why)) if why.contains("shows a certificate of")),
        "{answer:?}"
    );
    assert!(!one.peers.alive(NodeId(3)) && !two.peers.alive(NodeId(3)));
}

#[test]
fn nodes_with_and_without_tls_find_each_other_while_that_is_allowed() {
    let (mut sites, bootstrap) = sites(2);
    certify(&mut sites[..1], &[0], Mode::Allow);
    let one = sites[0].start(1, &bootstrap);
    let two = sites[1].start(1, &bootstrap);
    one.wait_up(NodeId(2));
    two.wait_up(NodeId(1));
}

#[test]
fn a_frozen_node_holds_up_no_stop_and_gets_no_plain_link() {
    let (mut sites, bootstrap) = sites(2);
    certify(&mut sites, &[0, 1], Mode::Allow);
    sites[0].timing = long_timeouts();
    // The second node's kernel accepts connections, but nothing replies.
    let one = sites[0].start(1, &bootstrap);
    let _links = [(); 2].map(|()| sites[1].listener.accept().expect("both links are dialed"));
    one.stop_without_timeout();
    let id = &sites[1].id;
    assert!(Stream::dial(id, id, sites[0].tls.as_ref(), &timing(), |_| Ok(())).is_err(), "it speaks TLS, but late");
}
