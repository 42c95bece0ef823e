//! Read-modify-write commands (UPDATE), and stale reads (PEEK).

use super::harness::*;
use apexkv::clients::limits::machine_time;
use apexkv::replica::age::{LEADS, UNKNOWN_AGE};
use apexkv_client::protocol::Command::{Get, Getv, Peek, Ping, Set, Txn, Update};
use apexkv_client::protocol::{SCAN_KEYS_ONLY, Status};
use apexkv_client::{Transacted, Transaction, decode_transacted};
use std::time::{Duration, Instant};

fn add(by: i64) -> Vec<u8> {
    [&[1][..], &by.to_le_bytes()].concat()
}

/// Returns the version and the result of an UPDATE.
fn computed(response: &Response) -> (u64, i64) {
    assert_eq!((response.0, response.1.len()), (Status::Ok, 16), "{:?}", String::from_utf8_lossy(&response.1));
    let number = |at: usize| i64::from_le_bytes(response.1[at..at + 8].try_into().expect("8 bytes"));
    (number(0) as u64, number(8))
}

#[test]
fn every_addition_of_many_clients_counts_once() {
    let server = TestServer::start();
    let mut results: Vec<(u64, i64)> = std::thread::scope(|scope| {
        let clients = (0..8).map(|_| {
            scope.spawn(|| {
                let mut client = server.connect();
                (0..100).map(|_| computed(&client.call(Update, b"n", &add(1)))).collect::<Vec<_>>()
            })
        });
        let clients: Vec<_> = clients.collect();
        clients.into_iter().flat_map(|client| client.join().expect("it ends")).collect()
    });
    results.sort_unstable_by_key(|(_, sum)| *sum);
    assert!(results.iter().map(|(_, sum)| *sum).eq(1..=800), "{results:?}");
    assert!(results.is_sorted_by_key(|(version, _)| *version), "sums and versions grow together");
    assert_eq!(server.connect().call(Get, b"n", b""), ok(b"800"));
}

#[test]
fn updates_keep_their_order_among_the_requests_of_a_connection() {
    let server = TestServer::start();
    let mut client = server.connect();
    for round in 0..20 {
        client
            .queue(Set, b"n", b"5")
            .queue(Update, b"n", &add(1))
            .queue(Update, b"other", &[2, b'x'])
            .queue(Ping, b"", b"p");
        client
            .queue(Update, b"n", &add(-10))
            .queue(Get, b"n", b"")
            .queue(Update, b"n", &[4, b'7'])
            .queue(Getv, b"n", b"");
        client.flush();
        client.receive();
        assert_eq!(computed(&client.receive()).1, 6);
        assert_eq!(computed(&client.receive()).1, round + 1);
        assert_eq!(client.receive(), ok(b"p"));
        assert_eq!(computed(&client.receive()).1, -4);
        assert_eq!(client.receive(), ok(b"-4"));
        let last = version(&client.receive());
        assert_eq!(client.receive(), ok(&[&last.to_le_bytes()[..], b"7"].concat()));
    }
}

#[test]
fn an_update_that_is_not_possible_changes_nothing_and_says_why() {
    let server = TestServer::start();
    server.time.publish(1, 1_000, Instant::now());
    let mut client = server.connect();
    let first = version(&client.call(Set, b"text", b"one"));
    let (status, text) = client.call(Update, b"text", &add(1));
    assert!(status == Status::Error && String::from_utf8_lossy(&text).contains("number"), "{status:?}");
    let expire = |ttl: u64, when: u8| [&[3][..], &ttl.to_le_bytes(), &[when]].concat();
    assert_eq!(client.call(Update, b"gone", &expire(1_000, 0)).0, Status::NotFound);
    assert_eq!(client.call(Update, b"text", &expire(1_000, 2)), (Status::Conflict, first.to_le_bytes().to_vec()));
    assert_eq!(client.call(Get, b"text", b""), ok(b"one"));
    version(&client.call(Update, b"text", &expire(3_600_000, 1)));
    computed(&client.call(Update, b"text", b"\x02 two"));
    let (status, payload) = client.call(Txn, b"", &Transaction::new().read(b"text").encode());
    let Ok(Transacted::Done { keys, .. }) = decode_transacted(status, &payload) else { panic!("{status:?}") };
    assert_eq!(keys[0].value.as_deref(), Some(&b"one two"[..]));
    assert!(keys[0].life.is_some_and(|ttl| ttl > Duration::from_secs(3_000)), "appending keeps the TTL: {keys:?}");
    for wrong in [&b""[..], b"\x01\x01", b"\x05", &expire(1, 5), &expire(1 << 63, 0), &expire(1, 0)[..9]] {
        assert_eq!(client.call(Update, b"text", wrong).0, Status::BadRequest, "{wrong:?}");
    }
    server.mode(RaftMode::Refuse(apexkv::replica::outcome::Outcome::NotLeader { leader: None }));
    assert_eq!(client.call(Update, b"text", &add(1)).0, Status::NotLeader);
}

#[test]
fn a_peek_tells_the_age_of_its_data_and_refuses_older_data_than_wanted() {
    let server = TestServer::start();
    let mut client = server.connect();
    let newest = version(&client.call(Set, b"k1", b"one"));
    let peek = |age_max: u32, index_min: u64| [&age_max.to_le_bytes()[..], &index_min.to_le_bytes()].concat();
    assert_eq!(client.call(Peek, b"k1", &peek(u32::MAX, 0)).0, Status::Busy, "there is no state to be read");
    server.time.publish_fresh(UNKNOWN_AGE);
    assert_eq!(client.call(Peek, b"k1", &peek(1_000, 0)).0, Status::Busy, "the age is not known");
    let front = |age: u32| [&newest.to_le_bytes()[..], &age.to_le_bytes()].concat();
    let found = |age| [&front(age)[..], &newest.to_le_bytes(), b"one"].concat();
    assert_eq!(client.call(Peek, b"k1", &peek(u32::MAX, 0)), ok(&found(u32::MAX)));
    server.time.publish_fresh(LEADS | (machine_time() + 60_000));
    assert_eq!(client.call(Peek, b"k1", &peek(0, newest)), ok(&found(0)));
    assert_eq!(client.call(Peek, b"k1", &peek(0, newest + 1)).0, Status::Busy, "an entry that is not applied");
    assert_eq!(client.call(Peek, b"k2", &peek(0, 0)), (Status::NotFound, front(0)));
    let page = [&front(0)[..], &[0], &[2, 0, 0, 0, 0, 0, 0, 0], &newest.to_le_bytes(), b"k1"].concat();
    assert_eq!(client.call(Peek, b"", &[&peek(0, 0)[..], &[0, 0, 0, 0, SCAN_KEYS_ONLY]].concat()), ok(&page));
    server.time.publish_fresh(2);
    assert_eq!(client.call(Peek, b"k1", &peek(1, 0)).0, Status::Busy, "the data is as old as the machine");
    for wrong in [(&b"k1"[..], peek(0, 0)[..11].to_vec()), (b"", peek(0, 0))] {
        assert_eq!(client.call(Peek, wrong.0, &wrong.1).0, Status::BadRequest);
    }
}
