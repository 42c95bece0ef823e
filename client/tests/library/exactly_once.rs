//! Exactly-once writes against a scripted node: what the client sends after each reply, and what it reports.

use crate::fake::{Act, FakeNode, reply_to};
use apexkv_client::protocol::coordination::{GONE, REPEATED, SESSION, SESSION_FENCE, SESSION_OPEN};
use apexkv_client::protocol::{Command, EXTENDED, RequestHeader, Status};
use apexkv_client::user::User;
use apexkv_client::{Builder, Client, Error, LeaseId, Transacted, Transaction};
use apexkv_kit::wait_until;
use std::assert_matches;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// What the node does with the next request.
#[derive(Clone, Copy)]
enum Reply {
    /// `OK` with these numbers.
    Ok(&'static [u64]),
    /// Opens session 3 at version 30, or applies a write at version 3.
    Succeed,
    Text(Status, &'static str),
    Conflict(u64),
    Repeated(u64),
    Gone,
    /// The result of a query: the version, which earlier request has written it (by its position), and the result of an
    /// UPDATE.
    Found(u64, usize, &'static [u64]),
    Close,
    Silence,
    /// Closes the connection after this time.
    CloseAfter(Duration),
}
use Reply::{Close, CloseAfter, Conflict, Found, Gone, Repeated, Silence, Succeed, Text};

const OPENED: Reply = Reply::Ok(&[1, 10]);
const REOPENED: Reply = Reply::Ok(&[2, 20]);
const DENIED: Reply = Text(Status::Denied, "no permission");
const BUSY: Reply = Text(Status::Busy, "full");
const NO_LEVEL: Reply = Text(Status::Error, "run `apexkv-client upgrade`");

fn numbers(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

fn request_id(frame: &[u8]) -> u64 {
    RequestHeader::parse(frame).and_then(|header| header.extension).map_or(0, |extension| extension.request_id)
}

/// A node that follows `script`, and then repeats its last reply.
fn scripted(script: &[Reply]) -> FakeNode {
    let script = script.to_vec();
    let mut ids = Vec::new();
    FakeNode::with_sessions(move |frame, before| {
        ids.push(request_id(frame));
        let send = |status: u8, payload: &[u8]| Act::Send(reply_to(frame, status, payload));
        match script[before.min(script.len() - 1)] {
            Reply::Ok(payload) => send(0, &numbers(payload)),
            Succeed => send(0, &numbers(if frame[0] == SESSION | EXTENDED { &[3, 30] } else { &[3] })),
            Text(status, text) => send(status as u8, text.as_bytes()),
            Conflict(current) => send(Status::Conflict as u8, &numbers(&[current])),
            Repeated(version) => send(REPEATED, &numbers(&[version])),
            Gone => send(GONE, b"no such lease"),
            Found(version, writer, result) => {
                send(0, &numbers(&[&[version, ids.get(writer).map_or(99, |id| *id)], result].concat()))
            }
            Close => Act::Close,
            Silence => Act::Silence,
            CloseAfter(pause) => {
                thread::sleep(pause);
                Act::Close
            }
        }
    })
}

/// The requests that a node has received, each with the id and the version of its session.
fn requests(node: &FakeNode) -> String {
    let describe = |frame: &Vec<u8>| {
        let header = RequestHeader::parse(frame).expect("a whole frame");
        let Some(extension) = header.extension else { return "plain".to_owned() };
        let name = match (header.command, frame.get(header.header_bytes())) {
            (SESSION, Some(&SESSION_OPEN)) => return "open".to_owned(),
            (SESSION, Some(&SESSION_FENCE)) => "fence",
            (SESSION, _) => "query",
            _ => "write",
        };
        format!("{name} {}@{}", extension.session, extension.sequence)
    };
    node.frames().iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// Settings under which a slow machine causes no probe.
fn patient(node: &FakeNode) -> Builder {
    Client::builder()
        .endpoints([&node.endpoint])
        .timeout(Duration::from_secs(100))
        .read_attempt_timeout(Duration::from_secs(20))
}

fn build(builder: Builder) -> Client {
    builder.build().expect("good settings")
}

/// Makes two writes. Returns the result of the first, and all requests. The second shows which session the first has
/// left behind.
fn two_writes(script: &[Reply]) -> (Result<u64, Error>, String) {
    let node = scripted(&[script, &[Succeed]].concat());
    let mut client = build(patient(&node));
    let result = client.compare_and_set(b"k", 1, b"v");
    assert_eq!(client.set(b"k", b"v"), Ok(3));
    (result, requests(&node))
}

#[test]
fn each_reply_leads_to_the_right_request_and_result() {
    let conflict = || Err(Error::Conflict { current: 4 });
    let unknown = Text(Status::Unknown, "leadership lost");
    let no_leader = Text(Status::NotLeader, "");
    let rows: [(&[Reply], Result<u64, Error>, &str); 14] = [
        (&[OPENED, Reply::Ok(&[11])], Ok(11), "open, write 1@10, write 1@11"),
        (
            &[no_leader, BUSY, unknown, Close, OPENED, Reply::Ok(&[11])],
            Ok(11),
            "open, open, open, open, open, write 1@10, write 1@11",
        ),
        (&[OPENED, unknown, Close, Reply::Ok(&[11])], Ok(11), "open, write 1@10, write 1@10, write 1@10, write 1@11"),
        // A refusal needs a fence only after an attempt in doubt.
        (&[OPENED, no_leader, BUSY, Conflict(4)], conflict(), "open, write 1@10, write 1@10, write 1@10, write 1@10"),
        (
            &[OPENED, Close, Conflict(4), Reply::Ok(&[12])],
            conflict(),
            "open, write 1@10, write 1@10, fence 1@10, write 1@12",
        ),
        (
            &[OPENED, Close, Conflict(4), Close, Repeated(12), Found(12, 3, &[])],
            conflict(),
            "open, write 1@10, write 1@10, fence 1@10, fence 1@10, query 1@10, write 1@12",
        ),
        (
            &[OPENED, Close, DENIED, Repeated(12), Found(12, 1, &[])],
            Ok(12),
            "open, write 1@10, write 1@10, fence 1@10, query 1@10, write 1@12",
        ),
        // The session has moved on.
        (
            &[OPENED, Close, Repeated(12), Close, Found(12, 1, &[])],
            Ok(12),
            "open, write 1@10, write 1@10, query 1@10, query 1@10, write 1@12",
        ),
        (
            &[OPENED, Repeated(12), Found(12, usize::MAX, &[]), REOPENED, Reply::Ok(&[21])],
            Ok(21),
            "open, write 1@10, query 1@10, open, write 2@20, write 2@21",
        ),
        // The session is gone, too early for an attempt to have been applied.
        (
            &[OPENED, Close, Repeated(0), REOPENED, Reply::Ok(&[21])],
            Ok(21),
            "open, write 1@10, write 1@10, open, write 2@20, write 2@21",
        ),
        (
            &[OPENED, Close, Conflict(4), Repeated(0)],
            conflict(),
            "open, write 1@10, write 1@10, fence 1@10, open, write 3@30",
        ),
        // The cluster was restored: to an older version of the session, to feature level 1, or under release 0.1.0.
        (&[OPENED, Repeated(9), REOPENED, Reply::Ok(&[21])], Ok(21), "open, write 1@10, open, write 2@20, write 2@21"),
        (&[OPENED, NO_LEVEL, DENIED, Reply::Ok(&[5])], Ok(5), "open, write 1@10, open, plain, open, write 3@30"),
        (
            &[OPENED, Text(Status::BadRequest, "sessions are not supported; send session 0"), DENIED, Reply::Ok(&[5])],
            Ok(5),
            "open, write 1@10, open, plain, open, write 3@30",
        ),
    ];
    for (script, result, sent) in rows {
        assert_eq!(two_writes(script), (result, sent.to_owned()));
    }
}

#[test]
fn a_write_that_cannot_be_resolved_is_unknown_and_ends_its_session() {
    let rows: [(&[Reply], &str); 5] = [
        (&[Repeated(12), Repeated(0)], "query 1@10, "),
        (&[Repeated(12), DENIED], "query 1@10, "),
        (&[DENIED, DENIED], "fence 1@10, "),
        (&[Repeated(9)], ""),
        (&[NO_LEVEL], ""),
    ];
    for (script, further) in rows {
        let (result, sent) = two_writes(&[&[OPENED, Close], script].concat());
        assert!(matches!(result, Err(Error::Unknown { .. })), "{result:?}");
        assert_eq!(sent, format!("open, write 1@10, write 1@10, {further}open, write 3@30"));
    }
}

#[test]
fn all_attempts_of_a_write_share_a_request_id_that_nothing_else_has() {
    let node = scripted(&[OPENED, Close, DENIED, Reply::Ok(&[11])]);
    let mut client = build(patient(&node).session_ttl(Duration::from_millis(299_001)));
    assert_matches!(client.set(b"k", b"v"), Err(Error::Refused { status: Status::Denied, .. }));
    assert_eq!(client.set(b"k", b"v"), Ok(11));
    let frames = node.frames();
    assert!(frames[0].ends_with(&[SESSION_OPEN, 44, 1]), "a TTL of 300 s");
    assert_eq!((frames[1][0], &frames[1]), (Command::Set as u8 | EXTENDED, &frames[2]));
    let [write, fence, next] = [2, 3, 4].map(|position| request_id(&frames[position]));
    assert!(write != fence && write != next && fence != next);
}

#[test]
fn at_the_timeout_only_a_write_in_doubt_is_unknown() {
    for (first, is_in_doubt) in [(BUSY, false), (Close, true)] {
        let node = scripted(&[OPENED, Reply::Ok(&[11]), first, BUSY]);
        let mut client = build(patient(&node).timeout(Duration::from_secs(2)));
        assert_eq!(client.set(b"k", b"v"), Ok(11));
        match client.set(b"k", b"v") {
            Err(Error::Unknown { endpoint, .. }) if is_in_doubt => assert_eq!(endpoint, node.endpoint),
            Err(Error::Unavailable { attempts, .. }) if !is_in_doubt => assert_eq!(attempts.len(), 1),
            other => panic!("{other:?}"),
        }
        assert_eq!(client.has_session(), !is_in_doubt);
        assert!(node.frames().len() < 100, "it must not spin");
    }
}

#[test]
fn a_session_that_is_gone_after_half_its_ttl_proves_nothing() {
    let node = scripted(&[OPENED, CloseAfter(Duration::from_millis(500)), Repeated(0)]);
    let result = build(patient(&node).session_ttl(Duration::from_secs(1))).set(b"k", b"v");
    assert!(matches!(result, Err(Error::Unknown { .. })), "{result:?}");
    assert_eq!(requests(&node), "open, write 1@10, write 1@10");
}

#[test]
fn a_session_that_was_idle_for_half_its_ttl_is_replaced() {
    let node = scripted(&[OPENED, Reply::Ok(&[11]), REOPENED, Reply::Ok(&[21])]);
    let mut client = build(patient(&node).session_ttl(Duration::from_secs(1)));
    assert_eq!(client.set(b"k", b"v"), Ok(11));
    thread::sleep(Duration::from_millis(500));
    assert_eq!(client.set(b"k", b"v"), Ok(21));
    assert_eq!(requests(&node), "open, write 1@10, open, write 2@20");
}

#[test]
fn every_kind_of_write_gets_its_result_from_the_session() {
    let recovered = |result: &'static [u64], write: &dyn Fn(&mut Client)| {
        let node = scripted(&[OPENED, Close, Repeated(12), Found(12, 1, result)]);
        write(&mut build(patient(&node)));
        assert_eq!(requests(&node), "open, write 1@10, write 1@10, query 1@10");
    };
    recovered(&[], &|client| assert_eq!(client.delete(b"k"), Ok(Some(12))));
    recovered(&[-5_i64 as u64], &|client| assert_eq!(client.add(b"k", 1), Ok(-5)));
    recovered(&[7], &|client| assert_eq!(client.append(b"k", b"v"), Ok(7)));
    recovered(&[], &|client| assert_eq!(client.expire(b"k", None), Ok(true)));
    recovered(&[], &|client| assert_eq!(client.set_for(b"k", b"v", Duration::from_secs(1)), Ok(12)));

    let take = Transaction::new().take(b"k");
    recovered(&[], &|client| {
        let result = client.transact(&take);
        assert!(
            matches!(&result, Err(Error::Unknown { reason, .. }) if reason.contains("at version 12")),
            "{result:?}"
        );
    });
    recovered(&[], &|client| {
        assert_eq!(client.transact(&take.clone().reads_optional()), Ok(Transacted::Done { version: 12, keys: vec![] }))
    });
}

#[test]
fn a_missing_lease_is_a_refusal() {
    let node = scripted(&[OPENED, Close, Gone, Reply::Ok(&[11])]);
    let lease = LeaseId::new(7).expect("a valid id");
    let result = build(patient(&node)).set_leased(b"k", b"v", lease);
    assert!(
        matches!(
            &result,
            Err(Error::LeaseLost { lease: lost, reason, .. }) if *lost == lease && reason == "no such lease"
        ),
        "{result:?}"
    );
    assert_eq!(requests(&node), "open, write 1@10, write 1@10, fence 1@10");
}

#[test]
fn reads_and_clients_without_exactly_once_open_no_session() {
    let node = scripted(&[Reply::Ok(&[5])]);
    let mut client = build(patient(&node));
    assert!(
        client.get(b"k").is_ok() && client.transact(&Transaction::new().present(b"k")).is_ok() && !client.has_session()
    );
    assert_eq!(build(patient(&node).exactly_once(false)).set(b"k", b"v"), Ok(5));
    assert_eq!(requests(&node), "plain, plain, plain");
}

#[test]
fn a_change_of_a_user_opens_no_session_for_which_a_full_cluster_has_no_room() {
    let node = scripted(&[Reply::Ok(&[5])]);
    assert_eq!(build(patient(&node)).put_user("shop", 0, &User::default()), Ok(5));
    assert_eq!(requests(&node), "plain");
}

#[test]
fn without_a_session_writes_are_plain_until_one_can_be_opened() {
    let node = scripted(&[NO_LEVEL, BUSY, OPENED, Reply::Ok(&[11])]);
    assert_eq!(build(patient(&node)).set(b"k", b"v"), Ok(11));
    assert_eq!(requests(&node), "open, plain, open, write 1@10", "the delay may have been an upgrade");

    let mut opens = 0;
    let node = FakeNode::with_sessions(move |frame, _| {
        opens += usize::from(frame[0] == SESSION | EXTENDED);
        Act::Send(match (frame[0] == SESSION | EXTENDED, opens) {
            (true, 1) => reply_to(frame, Status::Error as u8, b"the disk is full"),
            (true, _) => reply_to(frame, 0, &numbers(&[1, 10])),
            (false, _) => reply_to(frame, 0, &numbers(&[11])),
        })
    });
    let mut client = build(patient(&node));
    wait_until("the client asks again", || {
        thread::sleep(Duration::from_millis(50));
        client.set(b"k", b"v") == Ok(11) && client.has_session()
    });
    let sent = requests(&node);
    assert!(sent.starts_with("open, plain") && sent.ends_with("plain, open, write 1@10"), "{sent}");
}

#[test]
fn a_write_leaves_a_leader_that_hangs_or_was_deposed() {
    for probe in [Silence, Text(Status::NotLeader, "")] {
        let old = scripted(&[OPENED, Silence, probe]);
        let new = scripted(&[Reply::Ok(&[11])]);
        let builder =
            patient(&old).endpoints([&old.endpoint, &new.endpoint]).read_attempt_timeout(Duration::from_millis(500));
        assert_eq!(build(builder).set(b"k", b"v"), Ok(11));
        assert_eq!(
            (requests(&old), requests(&new)),
            ("open, write 1@10, query 1@10".to_owned(), "write 1@10".to_owned())
        );
    }
}

#[test]
fn a_slow_write_is_sent_once_and_keeps_its_reads() {
    let (respond, responses) = mpsc::channel();
    let mut responses = Some(responses);
    let mut response = Vec::new();
    let mut probes = 0;
    let node = FakeNode::with_sessions(move |frame, before| {
        if before == 1 {
            response = reply_to(frame, 0, &[&numbers(&[11, 4, 0])[..], b"\x03\0\0\0old"].concat());
            return Act::Later(responses.take().expect("one write"));
        }
        probes += 1;
        if probes == 3 {
            respond.send(response.clone()).expect("the client is waiting");
        }
        Act::Send(reply_to(frame, 0, &numbers(if before == 0 { &[1, 10] } else { &[10, 0] })))
    });
    let mut client = build(patient(&node).read_attempt_timeout(Duration::from_millis(500)));
    let done = client.transact(&Transaction::new().replace(b"k", &[0; 1 << 20]));
    assert!(
        matches!(&done, Ok(Transacted::Done { version: 11, keys }) if keys[0].value.as_deref() == Some(b"old")),
        "{done:?}"
    );
    let sent = requests(&node);
    assert!(
        sent.starts_with("open, write 1@10, query 1@10, query 1@10") && sent.matches("write").count() == 1,
        "{sent}"
    );
}

#[test]
fn a_probe_finds_a_write_whose_connection_has_gone_silent() {
    let node = scripted(&[OPENED, Silence, Found(12, 1, &[])]);
    assert_eq!(build(patient(&node).read_attempt_timeout(Duration::from_millis(500))).set(b"k", b"v"), Ok(12));
    assert_eq!(requests(&node), "open, write 1@10, query 1@10, query 1@10");
}

#[test]
fn a_request_that_the_network_has_dropped_is_sent_again_within_the_timeout() {
    let mut writes = 0;
    let node = FakeNode::with_sessions(move |frame, before| {
        writes += usize::from(frame[0] != SESSION | EXTENDED);
        match (frame[0] == SESSION | EXTENDED, writes) {
            (true, _) => Act::Send(reply_to(frame, 0, &numbers(if before == 0 { &[1, 10] } else { &[10, 0] }))),
            (false, 1) => Act::Silence,
            (false, _) => Act::Send(reply_to(frame, 0, &numbers(&[11]))),
        }
    });
    assert_eq!(build(Client::builder().endpoints([&node.endpoint])).set(b"k", b"v"), Ok(11));
    assert_eq!(requests(&node).matches("write").count(), 2);
}
