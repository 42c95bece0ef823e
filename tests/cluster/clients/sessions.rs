//! Sessions on the wire: of all attempts of a write, at most one is applied.

use crate::harness::node::TIMEOUT;
use crate::harness::raw::{OK, RawClient, txn};
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::coordination::{
    LEASE, LEASE_GRANT, LEASE_RENEW, REPEATED, SESSION, SESSION_FENCE, SESSION_OPEN, SESSION_QUERY,
};
use apexkv_client::protocol::{Command, Extension, Status};

const UPDATE: u8 = Command::Update as u8;
const INCREMENT: &[u8] = &[1, 1, 0, 0, 0, 0, 0, 0, 0];

/// Opens a session, and returns the header of its first write.
fn open(client: &mut RawClient, ttl_seconds: u16) -> Extension {
    let opened = client.call(SESSION, b"", &[&[SESSION_OPEN], &ttl_seconds.to_le_bytes()]).numbers(OK);
    Extension { session: opened[0], sequence: opened[1], request_id: 1, ..Extension::default() }
}

fn after(header: Extension, version: u64) -> Extension {
    Extension { sequence: version, request_id: header.request_id + 1, ..header }
}

#[test]
fn each_kind_of_write_is_applied_once_even_across_a_failover() {
    let mut cluster = Cluster::steady(3);
    let (leader, status) = cluster.wait_leader();
    let mut client = RawClient::connect(&cluster.nodes[leader]);
    let mut header = open(&mut client, 600);
    let (plain, reading, large) =
        (txn(&[("t", 0)], &[("t", 0)], &[]), txn(&[("u", 0)], &[("u", 0)], &["u"]), vec![4; 5 << 20]);
    let writes: [(Command, &[u8], &[u8]); 8] = [
        (Command::Set, b"k", &large),
        (Command::Update, b"k", &large),
        (Command::Del, b"k", b""),
        (Command::Cas, b"k", &[0; 9]),
        (Command::Txn, b"", &plain),
        (Command::Txn, b"", &reading),
        (Command::Update, b"n", INCREMENT),
        (Command::Update, b"n", INCREMENT),
    ];
    let mut last = header;
    for (command, key, value) in writes {
        let version = client.call_with(header, command as u8, key, &[value]).numbers(OK)[0];
        assert_eq!(client.call_with(header, command as u8, key, &[value]).numbers(REPEATED), [version], "{command:?}");
        (last, header) = (header, after(header, version));
    }
    cluster.nodes[leader].kill();
    cluster.wait_new_leader(&[(leader + 1) % 3, (leader + 2) % 3], &status);
    let mut client = RawClient::connect(&cluster.nodes[cluster.wait_leader().0]);
    // The write renews the session's TTL, for which a new leader is not ready at once.
    let attempt =
        || Some(client.call_with(last, UPDATE, b"n", &[INCREMENT])).filter(|response| response.0 != Status::Busy as u8);
    assert_eq!(wait_for("the new leader takes the write", TIMEOUT, attempt).numbers(REPEATED), [header.sequence]);
    assert_eq!(
        client.call_with(last, SESSION, b"", &[&[SESSION_QUERY]]).numbers(OK),
        [header.sequence, last.request_id, 2]
    );
    assert_eq!(client.call_with(header, Command::Get as u8, b"n", &[]).text(), "2");
}

#[test]
fn a_refused_write_keeps_the_session_and_a_fence_ends_its_attempts() {
    let cluster = Cluster::steady(1);
    let mut client = RawClient::connect(&cluster.nodes[0]);
    client.call(Command::Set as u8, b"text", &[b"no number"]).numbers(OK);
    let header = open(&mut client, 600);
    assert_eq!(client.call_with(header, Command::Del as u8, b"absent", &[]).0, Status::NotFound as u8);
    assert_eq!(client.call_with(header, UPDATE, b"text", &[INCREMENT]).0, Status::Error as u8);
    let conflict = client.call_with(header, Command::Txn as u8, b"", &[&txn(&[("text", 0)], &[("k", 0)], &[])]);
    assert_eq!((conflict.0, &conflict.1[8..]), (Status::Conflict as u8, &[0, 0][..]), "the first condition fails");

    let fence = Extension { request_id: 9, ..header };
    let version = client.call_with(fence, SESSION, b"", &[&[SESSION_FENCE]]).numbers(OK)[0];
    assert_eq!(client.call_with(header, Command::Set as u8, b"k", &[]).numbers(REPEATED), [version]);
    assert_eq!(client.call_with(header, SESSION, b"", &[&[SESSION_QUERY]]).numbers(OK), [version, 9]);
    assert_eq!(client.call(Command::Get as u8, b"k", &[]).0, Status::NotFound as u8);
}

#[test]
fn concurrent_attempts_of_increments_count_once_each() {
    const ROUNDS: u64 = 30;
    let cluster = Cluster::steady(1);
    let mut clients: Vec<RawClient> = (0..12).map(|_| RawClient::connect(&cluster.nodes[0])).collect();
    let mut headers: Vec<Extension> = (0..4).map(|_| open(&mut clients[0], 600)).collect();
    let mut sums = Vec::new();
    for _ in 0..ROUNDS {
        // Three connections send each increment twice, so that attempts meet in one batch and in one group.
        for (client, header) in clients.iter_mut().zip(headers.iter().flat_map(|header| [header; 3])) {
            (0..2).for_each(|_| client.send(*header, UPDATE, b"counter", &[INCREMENT]));
        }
        for (attempts, header) in clients.chunks_mut(3).zip(&mut headers) {
            let mut responses: Vec<_> =
                attempts.iter_mut().flat_map(|client| [client.receive(), client.receive()]).collect();
            responses.sort_by_key(|response| response.0);
            let applied = responses[0].numbers(OK);
            responses[1..].iter().for_each(|response| assert_eq!(response.numbers(REPEATED), [applied[0]]));
            sums.push(applied[1]);
            *header = after(*header, applied[0]);
        }
    }
    sums.sort_unstable();
    assert_eq!(sums, (1..=4 * ROUNDS).collect::<Vec<_>>());
}

#[test]
fn an_expired_session_takes_no_write_and_cannot_be_created_by_one() {
    let cluster = Cluster::steady(1);
    let mut client = RawClient::connect(&cluster.nodes[0]);
    let header = open(&mut client, 1);
    let query = |client: &mut RawClient| client.call_with(header, SESSION, b"", &[&[SESSION_QUERY]]);
    assert_eq!(
        wait_for("the session expires", TIMEOUT, || Some(query(&mut client)).filter(|it| it.0 != OK)).numbers(REPEATED),
        [0]
    );
    for (command, value) in [(Command::Set as u8, &b""[..]), (UPDATE, INCREMENT)] {
        assert_eq!(client.call_with(header, command, b"k", &[value]).numbers(REPEATED), [0]);
        assert_eq!(
            client.call_with(Extension { sequence: 0, ..header }, command, b"k", &[value]).0,
            Status::BadRequest as u8
        );
    }
    for value in [&[SESSION_OPEN, 0, 0][..], &[SESSION_OPEN], &[SESSION_FENCE], &[SESSION_QUERY], &[]] {
        assert_eq!(client.call(SESSION, b"", &[value]).0, Status::BadRequest as u8, "{value:?}");
    }
    assert_eq!(client.call(Command::Get as u8, b"k", &[]).0, Status::NotFound as u8);
}

#[test]
fn a_full_index_takes_deletes_in_a_session_and_renewals_but_no_new_session() {
    let cluster = Cluster::for_redis(1, &["--max-index-bytes", "1MiB"]);
    let mut client = RawClient::connect(&cluster.nodes[0]);
    let (header, mut library) = (open(&mut client, 600), cluster.client(TIMEOUT));
    let lease = client.call(LEASE, b"", &[&[LEASE_GRANT], &600_000_u64.to_le_bytes()]).numbers(OK)[0];
    client.call(Command::Set as u8, b"small", &[]).numbers(OK);
    client.call(Command::Set as u8, b"tiny", &[]).numbers(OK);
    let mut keys = (0..).map(|number| format!("{number:060000}"));
    while client.call(Command::Set as u8, keys.next().expect("endless").as_bytes(), &[]).0 == OK {}

    let refusal = client.call(SESSION, b"", &[&[SESSION_OPEN, 1, 1]]);
    assert!(refusal.0 == Status::Error as u8 && refusal.text().contains("--max-index-bytes"), "{}", refusal.text());
    assert_eq!(client.call(LEASE, b"", &[&[LEASE_RENEW], &lease.to_le_bytes()]).0, OK);
    assert_eq!(client.call_with(header, Command::Set as u8, b"more", &[]).0, Status::Busy as u8);
    assert_eq!(client.call_with(header, Command::Del as u8, b"small", &[]).0, OK);
    assert!(library.delete(b"tiny").expect("the client writes without a session").is_some());
}
