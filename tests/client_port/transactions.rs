//! Native transactions: atomicity, and replies that reflect exactly their position in a pipeline.

use super::harness::*;
use apexkv::clients::limits::ClientLimits;
use apexkv::replica::outcome::Outcome;
use apexkv_client::protocol::Command::{Get, Set, Txn, Update};
use apexkv_client::protocol::{Extension, Status};
use apexkv_client::{KeyState, Transacted, Transaction, decode_transacted};
use apexkv_kit::wait_until;
use std::assert_matches;
use std::time::{Duration, Instant};

fn transact(client: &mut RawClient, transaction: &Transaction) -> Transacted {
    let response = client.call(Txn, b"", &transaction.encode());
    decode_transacted(response.0, &response.1)
        .unwrap_or_else(|error| panic!("{error}: {:?}", String::from_utf8_lossy(&response.1)))
}

fn existing(version: u64, value: &[u8]) -> KeyState {
    KeyState { version, life: None, value: Some(value.to_vec()) }
}

const ABSENT: KeyState = KeyState { version: 0, life: None, value: None };

#[test]
fn a_transaction_takes_effect_whole_or_not_at_all_and_tells_what_it_saw() {
    let server = TestServer::start();
    let mut client = server.connect();
    let first = version(&client.call(Set, b"a", b"one"));
    let transfer = Transaction::new()
        .check(b"a", first)
        .check(b"b", 0)
        .replace(b"a", b"two")
        .set(b"b", b"three")
        .read(b"b")
        .otherwise(b"a");
    let observed = || server.metrics.write_duration.get().count();
    let before = observed();
    let Transacted::Done { version: second, keys } = transact(&mut client, &transfer) else {
        panic!("no condition fails")
    };
    assert_eq!(observed(), before + 1, "its time is in the histogram");
    assert_eq!(keys, [existing(first, b"one"), existing(second, b"three")]);
    let refused = Transacted::Refused { condition: 0, current: second, keys: vec![existing(second, b"two")] };
    assert_eq!(transact(&mut client, &transfer), refused);

    let plain = Transaction::new().present(b"gone").remove(b"a").remove(b"b");
    assert_eq!(transact(&mut client, &plain), Transacted::Refused { condition: 0, current: 0, keys: vec![] });
    assert_eq!(client.call(Get, b"a", b""), ok(b"two"));
    let Transacted::Done { version, keys } =
        transact(&mut client, &Transaction::new().take(b"a").remove(b"gone").look(b"b").read(b"a"))
    else {
        panic!("there is no condition")
    };
    assert!(version > second);
    assert_eq!(keys, [existing(second, b"two"), KeyState { value: None, ..existing(second, b"") }, ABSENT]);
}

#[test]
fn a_transaction_without_writes_sees_one_state() {
    let server = TestServer::start();
    for early in [false, true] {
        if early {
            server.serve_early();
        }
        let mut client = server.connect();
        let versions = [b"a", b"b"].map(|key| version(&client.call(Set, key, key)));
        let reads =
            Transaction::new().check(b"a", versions[0]).present(b"b").read(b"a").look(b"b").read(b"c").otherwise(b"b");
        let look = KeyState { value: None, ..existing(versions[1], b"") };
        let seen = Transacted::Done { version: versions[1], keys: vec![existing(versions[0], b"a"), look, ABSENT] };
        assert_eq!(transact(&mut client, &reads), seen, "early: {early}");
        let newest = version(&client.call(Set, b"a", b"new"));
        let refused = Transacted::Refused { condition: 0, current: newest, keys: vec![existing(versions[1], b"b")] };
        assert_eq!(transact(&mut client, &reads), refused, "early: {early}");
    }
}

#[test]
fn transactions_keep_their_order_in_a_pipeline() {
    let server = TestServer::start();
    let mut client = server.connect();
    let counter = |number: u8| Transaction::new().replace(b"k", &[number]).encode();
    client.queue(Set, b"k", &[0]);
    for number in 1..100 {
        client.queue(Txn, b"", &counter(number));
        client.queue(Get, b"k", b"");
    }
    client.flush();
    let mut before = version(&client.receive());
    for number in 1..100 {
        let response = client.receive();
        let Ok(Transacted::Done { version, keys }) = decode_transacted(response.0, &response.1) else {
            panic!("{response:?}")
        };
        assert_eq!(keys, [existing(before, &[number - 1])]);
        assert_eq!(client.receive(), ok(&[number]));
        before = version;
    }
}

#[test]
fn large_values_are_streamed_and_corrupt_ones_omitted() {
    let server = TestServer::start();
    let mut client = server.connect();
    let values = [vec![1; 300_000], vec![2; 100], vec![3; 70_000]];
    let versions = [0, 1, 2].map(|at| version(&client.call(Set, &[at as u8], &values[at])));
    let states: Vec<KeyState> =
        versions.iter().zip(&values).map(|(version, value)| existing(*version, value)).collect();
    let reads = Transaction::new().set(b"other", b"x").read(&[0]).read(&[1]).read(&[2]);
    let Transacted::Done { keys, .. } = transact(&mut client, &reads) else { panic!("there is no condition") };
    assert_eq!(keys, states);
    server.corrupt(&[3; 1000]);
    let Transacted::Done { keys, .. } = transact(&mut client, &reads) else { panic!("the write has happened") };
    assert_eq!(keys, [states[0].clone(), states[1].clone(), KeyState { value: None, ..states[2].clone() }]);
    let Transacted::Done { keys, .. } =
        transact(&mut client, &Transaction::new().set(b"other", b"x").read(&[1]).read(&[2]))
    else {
        panic!("the write has happened")
    };
    assert_eq!(keys[1].value, None);
}

#[test]
fn an_unknown_outcome_stays_unknown() {
    let server = TestServer::start();
    let mut client = server.connect();
    server.mode(RaftMode::Refuse(Outcome::Unknown("who knows")));
    for transaction in [Transaction::new().set(b"a", b"1"), Transaction::new().set(b"a", b"1").read(b"a")] {
        assert_eq!(client.call(Txn, b"", &transaction.encode()).0, Status::Unknown);
    }
    assert_eq!(
        client.call(Txn, b"", &Transaction::new().read(b"a").encode()).0,
        Status::Busy,
        "a read changes nothing"
    );
}

#[test]
fn while_reply_memory_is_exhausted_reads_are_refused_and_writes_keep_their_outcome() {
    let server = TestServer::with(ClientLimits { unsent_bytes_total: 0, ..ClientLimits::default() });
    let (mut slow, mut client) = (server.connect(), server.connect());
    version(&client.call(Set, b"large", &vec![1; 16 << 20]));
    slow.queue(Get, b"large", b"").queue(Get, b"large", b"");
    slow.flush();
    let read = Transaction::new().read(b"a").encode();
    let mut briefly = |command, key: &[u8], value: &[u8]| {
        client.queue_extended(command, key, value, Extension { deadline_ms: 20, ..Extension::default() }).flush();
        client.receive_extended().0
    };
    let is_refused = |(status, text): Response| {
        status == Status::Busy && String::from_utf8_lossy(&text).contains("do not read them")
    };
    wait_until("a TXN that only reads is refused at its deadline", || is_refused(briefly(Txn, b"", &read)));
    // The reply of an executor command may be as long as a value.
    assert!(is_refused(briefly(Update, b"n", b"\x02x")));
    assert_matches!(transact(&mut client, &Transaction::new().set(b"a", b"1").read(b"a")), Transacted::Done { .. });
}

#[test]
fn the_conditions_of_a_transaction_count_as_part_of_its_record() {
    let server = TestServer::start();
    let few = Transaction::new().check(&[1; 60_000], 0).set(b"a", b"1").set(b"b", b"2");
    assert_matches!(transact(&mut server.connect(), &few), Transacted::Done { .. });
    let many = (0..20).fold(few, |many, key| many.check(&[key; 60_000], 0));
    assert_eq!(server.connect().call(Txn, b"", &many.encode()).0, Status::BadRequest);
}

#[test]
fn transactions_over_the_limits_are_refused_and_the_connection_stays_open() {
    let server = TestServer::with(ClientLimits { key_bytes_max: 100, ..ClientLimits::default() });
    let mut client = server.connect();
    let reserved = b"\xffapexkv\0\x03";
    let many = (0..1025u16).fold(Transaction::new(), |many, key| many.look(&key.to_le_bytes()));
    let large = Transaction::new().set(b"a", &[0; 600_000]).set(b"b", &[0; 600_000]);
    let cut = Transaction::new().set(b"a", b"1").encode();
    let wrong = [
        (Transaction::new().set(b"a", b"1").remove(b"a").encode(), "twice"),
        (Transaction::new().set(b"", b"1").encode(), "0 bytes"),
        (Transaction::new().look(&[1; 101]).encode(), "101 bytes"),
        (Transaction::new().read(reserved).encode(), "belong to the system"),
        (Transaction::new().check(reserved, 1).encode(), "belong to the system"),
        (many.encode(), "1025 parts"),
        (large.encode(), "at most 1048576"),
        (cut[..cut.len() - 1].to_vec(), "a field of 1 bytes"),
        ([&cut[..], &[0]].concat(), "1 bytes after"),
    ];
    for (value, reason) in wrong {
        let (status, text) = client.call(Txn, b"", &value);
        let text = String::from_utf8_lossy(&text);
        assert!(status == Status::BadRequest && text.contains(reason), "{status:?} {text}, not {reason}");
    }
    for (command, key) in [(Set, &reserved[..]), (Get, reserved)] {
        assert_eq!(client.call(command, key, b"").0, Status::BadRequest);
    }
    assert!(
        matches!(transact(&mut client, &Transaction::new().set(b"a", &[0; 2_000_000])), Transacted::Done { .. }),
        "one large value"
    );
}

#[test]
fn a_malformed_transaction_is_refused_by_a_node_that_does_not_lead() {
    let follower = TestServer::start();
    follower.mode(RaftMode::Refuse(Outcome::NotLeader { leader: Some(LEADER.0) }));
    for server in [follower, TestServer::detached(ClientLimits::default())] {
        for value in [Transaction::new().read(b"").encode(), Transaction::new().set(b"", b"1").encode(), vec![0; 7]] {
            text(server.connect().call(Txn, b"", &value), Status::BadRequest);
        }
    }
}

#[test]
fn a_ttl_is_counted_from_the_leader_time_and_reported_as_the_time_left() {
    let server = TestServer::start();
    let mut client = server.connect();
    let hour = Duration::from_secs(3600);
    let set = Transaction::new().set_for(b"a", b"1", hour).set(b"b", b"2").look(b"a").look(b"b");
    transact(&mut client, &set);
    assert_eq!(server.next_batch().timed, u64::MAX, "no leader accepts a deadline that was computed without its time");
    server.time.publish(7, 5_000, Instant::now());
    let Transacted::Done { keys, .. } = transact(&mut client, &set) else { panic!("there is no condition") };
    assert_eq!(server.next_batch().timed, 7);
    let left = keys[0].life.expect("it has a TTL");
    assert!(left > hour - Duration::from_secs(20) && left <= hour + Duration::from_millis(1), "{left:?}");
    assert_eq!(keys[1].life, None);
    let endless =
        [&[0, 0, 1, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0][..], &(1_u64 << 63).to_le_bytes(), b"a"].concat();
    assert_eq!(client.call(Txn, b"", &endless).0, Status::BadRequest, "a TTL above 2^62");
}

once_more_with_tls!(large_values_are_streamed_and_corrupt_ones_omitted,);
