//! The library behaviour that applications rely on: which node is tried, what is retried, and what each error means.

#[path = "library/exactly_once.rs"]
mod exactly_once;
mod fake;
#[path = "library/leases.rs"]
mod leases;
#[path = "library/watches.rs"]
mod watches;

use apexkv_client::protocol::{Command, Status};
use apexkv_client::testing::MemoryNode;
use apexkv_client::user::{Hash, User};
use apexkv_client::{Client, Connection, Error, Failure, Pair, Pipeline, ScanOptions, Transaction};
use fake::{Act, FakeNode, dead_endpoint, response, version};
use std::assert_matches;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

fn client<'a>(endpoints: impl IntoIterator<Item = &'a String>) -> Client {
    client_with_timeout(endpoints, Duration::from_secs(10))
}

fn client_with_timeout<'a>(endpoints: impl IntoIterator<Item = &'a String>, timeout: Duration) -> Client {
    Client::builder().endpoints(endpoints.into_iter().cloned()).timeout(timeout).build().expect("good settings")
}

fn not_leader(leader: &str) -> Vec<u8> {
    response(Status::NotLeader, leader.as_bytes())
}

#[test]
fn each_command_sends_its_bytes_and_reads_its_answer() {
    let page = [&b"\0\x02\0\0\0\x01\0\0\0\x09\0\0\0\0\0\0\0p1x"[..]].concat();
    let mut answers = vec![
        version(5),
        response(Status::Ok, b"value"),
        response(Status::NotFound, b""),
        response(Status::Ok, b"\x07\0\0\0\0\0\0\0value"),
        version(8),
        response(Status::NotFound, b""),
        version(9),
        response(Status::Conflict, &3u64.to_le_bytes()),
        response(Status::Ok, &page),
    ]
    .into_iter();
    let node = FakeNode::start(move |_, _| Act::Send(answers.next().expect("as many answers as requests")));
    let mut client = client([&node.endpoint]);

    assert_eq!(client.set(b"key", b"value"), Ok(5));
    assert_eq!(client.get(b"key"), Ok(Some(b"value".to_vec())));
    assert_eq!(client.get(b"key"), Ok(None));
    assert_eq!(client.get_versioned(b"key"), Ok(Some((7, b"value".to_vec()))));
    assert_eq!(client.delete(b"key"), Ok(Some(8)));
    assert_eq!(client.delete(b"key"), Ok(None));
    assert_eq!(client.compare_and_set(b"k", 0, b"v"), Ok(9));
    assert_eq!(client.compare_and_set(b"k", 4, b""), Err(Error::Conflict { current: 3 }));
    let pair = Pair { key: b"p1".to_vec(), version: 9, value: b"x".to_vec() };
    let read =
        client.scan_page(b"p", ScanOptions { page_limit: 2, ..ScanOptions::default() }, b"p0").expect("a good page");
    assert_eq!((read.pairs, read.more), (vec![pair], false));
    assert_eq!(client.endpoint(), Some(node.endpoint.as_str()));

    let expected: [&[u8]; 9] = [
        b"\x01\x03\0\0\0\x05\0\0\0keyvalue",
        b"\x02\x03\0\0\0\0\0\0\0key",
        b"\x02\x03\0\0\0\0\0\0\0key",
        b"\x05\x03\0\0\0\0\0\0\0key",
        b"\x03\x03\0\0\0\0\0\0\0key",
        b"\x03\x03\0\0\0\0\0\0\0key",
        b"\x04\x01\0\0\0\x09\0\0\0k\0\0\0\0\0\0\0\0v",
        b"\x04\x01\0\0\0\x08\0\0\0k\x04\0\0\0\0\0\0\0",
        b"\x06\x01\0\0\0\x07\0\0\0p\x02\0\0\0\0p0",
    ];
    assert_eq!(node.frames(), expected);
}

#[test]
fn ping_and_status_go_to_the_node_that_is_named() {
    let node = FakeNode::start(|frame, _| match frame[0] {
        0x07 => Act::Send(response(Status::Ok, &frame[9..])),
        _ => Act::Send(response(Status::Ok, br#"{"role":"follower"}"#)),
    });
    let dead = dead_endpoint();
    let client = client([&node.endpoint, &dead]);
    assert!(client.ping(&node.endpoint, b"payload").is_ok_and(|round_trip| round_trip > Duration::ZERO));
    assert_eq!(client.status(&node.endpoint), Ok(r#"{"role":"follower"}"#.to_owned()));
    let silent = client.status(&dead);
    assert!(matches!(&silent, Err(Error::Unavailable { attempts, .. }) if attempts[0].endpoint == dead), "{silent:?}");
    assert_eq!(node.frames()[0], b"\x07\0\0\0\0\x07\0\0\0payload");
    assert_eq!(node.frames()[1], b"\x08\0\0\0\0\0\0\0\0");
}

#[test]
fn a_node_that_hangs_delays_the_first_write_and_does_not_lose_it() {
    // The kernel accepts the connection, but no process responds.
    let hung = apexkv_kit::ports::listener();
    let node = FakeNode::always(version(7));
    let mut client = client([&hung.local_addr().expect("bound").to_string(), &node.endpoint]);
    assert_eq!(client.set(b"k", b"v"), Ok(7));
    assert_eq!(node.frames().len(), 1);
}

#[test]
fn a_redirection_is_followed_and_remembered() {
    let leader = FakeNode::always(version(1));
    let follower = FakeNode::always(not_leader(&leader.endpoint));
    let mut client = client([&follower.endpoint]);
    for _ in 0..3 {
        assert_eq!(client.set(b"k", b"v"), Ok(1));
        assert_eq!(client.endpoint(), Some(leader.endpoint.as_str()));
    }
    assert_eq!((follower.frames().len(), leader.frames().len()), (1, 3));
}

#[test]
fn a_transaction_without_writes_leaves_a_silent_node_like_any_read() {
    let silent = FakeNode::start(|_, _| Act::Silence);
    let answer = response(Status::Ok, &[&[7, 0, 0, 0, 0, 0, 0, 0][..], &[0; 16], &[0xff; 4]].concat());
    let other = FakeNode::always(answer);
    assert_eq!(client([&silent.endpoint, &other.endpoint]).state(b"k").map(|state| state.version), Ok(0));
    let write = client_with_timeout([&silent.endpoint, &other.endpoint], Duration::from_millis(700)).set_for(
        b"k",
        b"v",
        Duration::MAX,
    );
    assert!(matches!(write, Err(Error::Unknown { .. })), "a write is never sent twice: {write:?}");
}

#[test]
fn a_stale_read_leaves_a_node_without_data_at_once() {
    let loading = FakeNode::always(response(Status::Busy, b"no data yet"));
    let healthy = FakeNode::always(response(Status::NotFound, &[0; 12]));
    assert_eq!(client([&loading.endpoint, &healthy.endpoint]).get_recent(b"k", Duration::from_secs(1)), Ok(None));
    assert_eq!(loading.frames().len(), 1);
}

#[test]
fn stale_reads_require_the_highest_version_the_client_has_seen() {
    let node = FakeNode::start(|frame, _| {
        Act::Send(match frame[0] {
            4 => response(Status::Conflict, &9_u64.to_le_bytes()),
            5 => response(Status::Ok, b"\x08\0\0\0\0\0\0\0value"),
            _ => response(Status::NotFound, &[&frame[14..22], &[0; 4]].concat()),
        })
    });
    let mut client = client([&node.endpoint]);
    let at_least = |client: &mut Client| {
        assert_eq!(client.get_recent(b"k", Duration::from_secs(1)), Ok(None));
        node.frames().last().expect("a PEEK")[14..22].to_vec()
    };
    client.get_versioned(b"k").expect("an answer");
    assert_eq!(at_least(&mut client), 8_u64.to_le_bytes());
    assert_eq!(client.compare_and_set(b"k", 1, b"v"), Err(Error::Conflict { current: 9 }));
    assert_eq!(at_least(&mut client), 9_u64.to_le_bytes());
}

#[test]
fn the_in_memory_node_refuses_the_transactions_that_a_node_refuses() {
    let node = MemoryNode::start().expect("a free port");
    let mut client = client([&node.endpoint()]);
    let new = Transaction::new;
    let many = (0..1025_u16).fold(new(), |many, key| many.look(&key.to_le_bytes()));
    let large = (0..20).fold(new().set(b"a", b"1").set(b"b", b"2"), |large, key| large.check(&[key; 60_000], 0));
    for wrong in
        [new().set(b"a", b"1").remove(b"a"), new().set(b"\xffapexkv\0\x03", b"1"), new().read(b""), many, large]
    {
        assert_matches!(client.transact(&wrong), Err(Error::Refused { status: Status::BadRequest, .. }));
    }
    assert_eq!(client.get(b"a"), Ok(None), "they had no effect");
}

#[test]
fn an_unreachable_leader_does_not_stop_the_search() {
    let leader = FakeNode::always(version(1));
    let gone = dead_endpoint();
    let found = leader.endpoint.clone();
    let follower = FakeNode::start(move |_, before| Act::Send(not_leader(if before < 3 { &gone } else { &found })));
    let mut client = client([&follower.endpoint]);
    assert_eq!(client.set(b"k", b"v"), Ok(1));
    assert_eq!(follower.frames().len(), 4);
}

#[test]
fn an_invalid_leader_address_is_ignored() {
    let leader = FakeNode::always(version(1));
    let follower = FakeNode::always(response(Status::NotLeader, b"\xff\xfe not an address"));
    assert_eq!(client([&follower.endpoint, &leader.endpoint]).set(b"k", b"v"), Ok(1));
}

#[test]
fn a_write_whose_answer_is_lost_is_unknown_and_never_sent_again() {
    let other = FakeNode::always(version(1));
    let closing = FakeNode::start(|_, _| Act::Close);
    type WriteFn = fn(&mut Client) -> Result<u64, Error>;
    let writes: [WriteFn; 3] = [
        |client| client.set(b"k", b"v"),
        |client| client.compare_and_set(b"k", 1, b"v"),
        |client| client.delete(b"k").map(|version| version.unwrap_or(0)),
    ];
    for (number, write) in writes.into_iter().enumerate() {
        let mut client = client([&closing.endpoint, &other.endpoint]);
        let outcome = write(&mut client);
        assert!(
            matches!(&outcome, Err(Error::Unknown { endpoint, .. }) if *endpoint == closing.endpoint),
            "{outcome:?}"
        );
        assert_eq!((closing.frames().len(), other.frames().len()), (number + 1, number), "sent once, nowhere else");
        assert_eq!(write(&mut client), Ok(1), "the next operation starts at another node");
    }
}

/// Unlike other writes, `put_user` is retried after a lost response: the retry is harmless and reveals the outcome of
/// the first attempt.
#[test]
fn put_user_resolves_a_lost_response_by_retrying() {
    let user = User { secrets: vec![Hash::of(b"a secret")], ..User::default() };
    let list = |record: &[u8]| {
        let lengths = [4_u32.to_le_bytes(), (record.len() as u32).to_le_bytes()].concat();
        response(Status::Ok, &[&[0][..], &lengths, &8_u64.to_le_bytes(), b"shop", record].concat())
    };
    for (present, certain) in [(user.encode(), true), (User::default().encode(), false)] {
        let mut acts =
            vec![Act::Close, Act::Send(response(Status::Conflict, &8_u64.to_le_bytes())), Act::Send(list(&present))]
                .into_iter();
        let node = FakeNode::start(move |_, _| acts.next().expect("three requests"));
        let stored = client([&node.endpoint]).put_user("shop", 7, &user);
        assert!(if certain { stored == Ok(8) } else { matches!(stored, Err(Error::Unknown { .. })) }, "{stored:?}");
        assert_eq!(node.frames()[0], node.frames()[1]);
    }
}

#[test]
fn a_write_that_meets_a_closed_connection_was_not_sent_and_goes_elsewhere() {
    let second = FakeNode::always(version(2));
    let first = FakeNode::start(|_, _| Act::SendAndClose(version(1)));
    let mut client = client([&first.endpoint, &second.endpoint]);
    assert_eq!(client.set(b"k", b"v"), Ok(1));
    first.stop();
    assert_eq!(client.set(b"k", b"v"), Ok(2));
    assert_eq!(client.endpoint(), Some(second.endpoint.as_str()));
}

#[test]
fn a_read_whose_answer_is_lost_is_tried_elsewhere() {
    let good = FakeNode::always(response(Status::Ok, b"value"));
    let closing = FakeNode::start(|_, _| Act::Close);
    assert_eq!(client([&closing.endpoint, &good.endpoint]).get(b"k"), Ok(Some(b"value".to_vec())));
    assert_eq!(closing.frames().len(), 1);
}

#[test]
fn a_silent_node_delays_a_read_for_half_a_second_and_a_write_until_its_timeout() {
    let good = FakeNode::always(response(Status::Ok, b"value"));
    let silent = FakeNode::start(|_, _| Act::Silence);
    let began = Instant::now();
    assert_eq!(client([&silent.endpoint, &good.endpoint]).get(b"k"), Ok(Some(b"value".to_vec())));
    assert!(began.elapsed() >= Duration::from_millis(500), "{:?}", began.elapsed());
    assert_eq!(silent.frames().len(), 1, "the silent node was asked first");

    let began = Instant::now();
    let mut client = client_with_timeout([&silent.endpoint, &good.endpoint], Duration::from_millis(700));
    assert_matches!(client.set(b"k", b"v"), Err(Error::Unknown { endpoint, .. }) if endpoint == silent.endpoint);
    assert!(began.elapsed() >= Duration::from_millis(700), "{:?}", began.elapsed());
    assert_eq!(good.frames().len(), 1, "only the read went there");
}

#[test]
fn a_slow_answer_is_read_to_its_end() {
    let listener = apexkv_kit::ports::listener();
    let endpoint = listener.local_addr().expect("a bound listener has an address").to_string();
    let server = thread::spawn(move || {
        let (mut socket, _) = listener.accept().expect("the client connects");
        socket.read_exact(&mut [0; 10]).expect("a GET of one letter");
        socket.write_all(b"\0\x06\0\0\0").expect("a header");
        for letter in b"slowly" {
            thread::sleep(Duration::from_millis(100));
            socket.write_all(&[*letter]).expect("the client waits");
        }
    });
    assert_eq!(client([&endpoint]).get(b"k"), Ok(Some(b"slowly".to_vec())));
    server.join().expect("the server saw what it expected");
}

#[test]
fn busy_is_tried_again_until_the_deadline() {
    let node =
        FakeNode::start(|_, before| Act::Send(if before < 4 { response(Status::Busy, b"full") } else { version(1) }));
    assert_eq!(client([&node.endpoint]).set(b"k", b"v"), Ok(1));
    assert_eq!(node.frames().len(), 5);

    let busy = FakeNode::always(response(Status::Busy, b"disk reserve reached"));
    match client_with_timeout([&busy.endpoint], Duration::from_secs(1)).set(b"k", b"v") {
        Err(Error::Unavailable { attempts, .. }) => {
            assert_eq!(attempts[0].failure, Failure::Busy("disk reserve reached".to_owned()))
        }
        other => panic!("expected that no node accepts it, got {other:?}"),
    }
}

#[test]
fn without_a_leader_every_endpoint_is_named_with_its_reason() {
    let nodes = [FakeNode::always(not_leader("")), FakeNode::always(not_leader(""))];
    let dead = dead_endpoint();
    let seen = Arc::new(Mutex::new(0));
    let counter = seen.clone();
    let endpoints = [nodes[0].endpoint.clone(), nodes[1].endpoint.clone(), dead.clone()];
    let builder = Client::builder().endpoints(endpoints.clone()).timeout(Duration::from_secs(1));
    let mut client = builder
        .observer(move |_| *counter.lock().expect("no test thread panics with the lock") += 1)
        .build()
        .expect("good");
    let error = client.set(b"k", b"v").expect_err("there is no leader");
    let Error::Unavailable { attempts, .. } = &error else { panic!("expected no leader, got {error:?}") };
    let mut named: Vec<&str> = attempts.iter().map(|attempt| attempt.endpoint.as_str()).collect();
    let mut expected: Vec<&str> = endpoints.iter().map(String::as_str).collect();
    named.sort();
    expected.sort();
    assert_eq!(named, expected);
    let text = error.to_string();
    assert!(text.contains("knows no leader") && text.contains(&format!("{dead} (cannot connect")), "{text}");
    let attempts = nodes[0].frames().len() + nodes[1].frames().len();
    assert!(*seen.lock().expect("no test thread panics with the lock") >= attempts, "the observer saw each failure");
    assert!(attempts < 80, "{attempts} attempts in a second: it must not spin");
}

#[test]
fn refusals_are_final_and_unknown_answers_are_unknown() {
    for (status, text) in [(Status::Error, "no"), (Status::BadRequest, "value too large")] {
        let node = FakeNode::always(response(status, text.as_bytes()));
        let refused = Error::Refused { status, endpoint: node.endpoint.clone(), message: text.to_owned() };
        assert_eq!(client([&node.endpoint]).set(b"k", b"v"), Err(refused));
        assert_eq!(node.frames().len(), 1);
    }
    for bytes in [
        response(Status::Unknown, b"leadership lost"),
        b"\x2a\0\0\0\0".to_vec(),
        version(1)[..9].to_vec(),
        b"\0\0\0\0\0".to_vec(),
    ] {
        let node = FakeNode::start(move |_, _| Act::SendAndClose(bytes.clone()));
        let outcome = client([&node.endpoint]).set(b"k", b"v");
        assert!(matches!(outcome, Err(Error::Unknown { .. })), "{outcome:?}");
        assert_eq!(node.frames().len(), 1);
    }
}

/// After an oversized frame, the node discards all further bytes on the connection, so a write sent there would have an
/// unknown outcome.
#[test]
fn nothing_is_sent_on_a_connection_that_is_about_to_close() {
    let refusal = response(Status::BadRequest, b"value too large");
    let node = FakeNode::start(
        move |_, before| if before == 0 { Act::SendAndDiscard(refusal.clone()) } else { Act::Send(version(9)) },
    );
    let mut client = client([&node.endpoint]);
    assert_matches!(client.set(b"k", b"large"), Err(Error::Refused { status: Status::BadRequest, .. }));
    assert_eq!(client.set(b"k", b"small").expect("a connection of its own"), 9);
}

#[test]
fn an_early_refusal_of_a_large_value_is_reported() {
    let listener = apexkv_kit::ports::listener();
    let endpoint = listener.local_addr().expect("a bound listener has an address").to_string();
    let server = thread::spawn(move || {
        let (mut socket, _) = listener.accept().expect("the client connects");
        socket.read_exact(&mut [0; 9]).expect("a PING");
        socket.write_all(&response(Status::Ok, b"")).expect("the response is sent");
        socket.read_exact(&mut [0; 9]).expect("a header");
        socket.write_all(&response(Status::BadRequest, b"value too large")).expect("the rejection is sent");
        socket.shutdown(Shutdown::Write).expect("an open socket");
        let mut drained = 0;
        let mut buffer = [0; 1 << 16];
        while drained < 1 << 20 {
            let read = socket.read(&mut buffer).expect("the client is still sending");
            assert!(read > 0, "the client stops after {drained} bytes");
            drained += read;
        }
    });
    let mut client = client([&endpoint]).settings().exactly_once(false).build().expect("good settings");
    let outcome = client.set(b"k", &vec![0; 48 << 20]);
    assert!(matches!(&outcome, Err(Error::Refused { status: Status::BadRequest, .. })), "{outcome:?}");
    server.join().expect("the server saw what it expected");
}

#[test]
fn an_answer_above_the_size_limit_is_refused() {
    let node = FakeNode::always(b"\0\xff\xff\xff\xff".to_vec());
    let outcome = client_with_timeout([&node.endpoint], Duration::from_secs(1)).get(b"k");
    assert!(matches!(&outcome, Err(error) if error.to_string().contains("4294967295 bytes")), "{outcome:?}");
}

#[test]
fn extended_answers_are_checked_and_belong_to_extended_requests() {
    let mut extended = Vec::new();
    apexkv_client::protocol::encode_response(&mut extended, Status::Ok, &[&1u64.to_le_bytes()], Some(77));
    let good = FakeNode::always(extended.clone());
    let deadline = Instant::now() + Duration::from_secs(10);
    let mut connection = Connection::open(&good.endpoint, Duration::from_secs(1), deadline).expect("the node listens");
    connection.request(Command::Set, b"k", &[b"v"], deadline).expect("the node reads");
    let answer = connection.receive(deadline).expect("a good answer");
    assert_eq!((answer.status, answer.request_id, answer.payload), (Status::Ok, Some(77), &1u64.to_le_bytes()[..]));
    assert_matches!(client([&good.endpoint]).set(b"k", b"v"), Err(Error::Unknown { .. }));

    for byte in 0..extended.len() {
        let mut corrupt = extended.clone();
        corrupt[byte] ^= 1;
        let node = FakeNode::start(move |_, _| Act::SendAndClose(corrupt.clone()));
        let mut connection =
            Connection::open(&node.endpoint, Duration::from_secs(1), deadline).expect("the node listens");
        connection.request(Command::Set, b"k", &[b"v"], deadline).expect("the node reads");
        assert!(connection.receive(deadline).is_err(), "a flipped bit in byte {byte}");
    }
}

#[test]
fn a_scan_goes_on_page_by_page() {
    let page = |more: u8, keys: &[&str]| {
        let mut bytes = vec![more];
        for key in keys {
            bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
            bytes.extend_from_slice(&[0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
            bytes.extend_from_slice(key.as_bytes());
        }
        response(Status::Ok, &bytes)
    };
    let first = page(1, &["p1", "p2"]);
    let second = page(0, &["p3"]);
    let node =
        FakeNode::start(move |frame, _| Act::Send(if frame.ends_with(b"p2") { second.clone() } else { first.clone() }));
    let mut client = client([&node.endpoint]);
    let keys: Result<Vec<Vec<u8>>, Error> = client
        .scan(b"p", ScanOptions { page_limit: 2, keys_only: true, max_age: None })
        .map(|pair| pair.map(|pair| pair.key))
        .collect();
    assert_eq!(keys, Ok(vec![b"p1".to_vec(), b"p2".to_vec(), b"p3".to_vec()]));
    assert_eq!(node.frames()[1], b"\x06\x01\0\0\0\x07\0\0\0p\x02\0\0\0\x01p2");
}

#[test]
fn a_pipeline_larger_than_all_socket_buffers_does_not_block() {
    // The node reads no further request before its response is sent, so both directions fill.
    let node = FakeNode::start(|frame, _| Act::Send(response(Status::Ok, &frame[9..])));
    let deadline = Instant::now() + Duration::from_secs(60);
    let connection = Connection::open(&node.endpoint, Duration::from_secs(1), deadline).expect("the node listens");
    let mut pipeline = Pipeline::new(connection);
    let value = vec![7; 1 << 20];
    for number in 0..32u8 {
        pipeline.push(Command::Ping, b"", &[&[number], &value]);
    }
    pipeline.flush(deadline).expect("all of it leaves");
    for number in 0..32u8 {
        let answer = pipeline.receive(deadline).expect("an answer for each");
        assert_eq!((answer.payload.len(), answer.payload[0]), (value.len() + 1, number));
    }
    assert_eq!(pipeline.outstanding(), 0);
}
