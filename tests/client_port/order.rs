//! Pipelining: responses in the order of requests, and reads that see exactly the writes before them.

use super::harness::*;
use apexkv::replica::outcome::Outcome;
use apexkv_client::protocol::Command::{Del, Get, Ping, Scan, Set};
use apexkv_client::protocol::{Command, Status};
use apexkv_kit::wait_until;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::io::Write;

/// Each GET must answer the value of the SET right before it, and no other.
fn five_hundred_pairs(server: &TestServer, bytes_at_a_time: usize) {
    let mut client = server.connect();
    let mut frames = Vec::new();
    for round in 0..500 {
        apexkv_client::protocol::encode_request(&mut frames, Set, b"one key", &[format!("value {round}").as_bytes()]);
        apexkv_client::protocol::encode_request(&mut frames, Get, b"one key", &[]);
    }
    for part in frames.chunks(bytes_at_a_time) {
        client.queue_bytes(part).flush();
    }
    let mut last = 0;
    for round in 0..500 {
        let written = version(&client.receive());
        assert!(written > last, "version {written} after {last}");
        last = written;
        assert_eq!(client.receive(), ok(format!("value {round}").as_bytes()), "round {round}");
    }
}

#[test]
fn five_hundred_pipelined_pairs_on_one_key_in_one_go() {
    five_hundred_pairs(&TestServer::start(), usize::MAX);
}

#[test]
fn five_hundred_pipelined_pairs_on_one_key_in_odd_chunks() {
    five_hundred_pairs(&TestServer::start(), 37);
}

#[test]
fn outcomes_may_come_in_any_order() {
    for seed in 0..20 {
        eprintln!("seed {seed}");
        let server = TestServer::start();
        server.mode(RaftMode::Shuffled(seed));
        five_hundred_pairs(&server, 211);
    }
}

#[test]
fn random_pipelines_answer_like_a_map() {
    for seed in 0..20 {
        eprintln!("seed {seed}");
        let server = TestServer::start();
        if seed >= 10 {
            server.serve_early();
        }
        server.mode(if seed % 2 == 0 { RaftMode::Prompt } else { RaftMode::Shuffled(seed) });
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let (mut client, mut model) = (server.connect(), BTreeMap::<u8, Vec<u8>>::new());
        for round in 0..30 {
            let mut expected = Vec::new();
            for step in 0..random.random_range(1..40) {
                let key: u8 = random.random_range(0..4);
                match random.random_range(0..5) {
                    0 | 1 => {
                        let value = vec![step as u8; random.random_range(0..300)];
                        client.queue(Set, &[key], &value);
                        model.insert(key, value);
                        expected.push((Status::Ok, None));
                    }
                    2 => {
                        client.queue(Del, &[key], b"");
                        let existed = model.remove(&key).is_some();
                        expected.push((if existed { Status::Ok } else { Status::NotFound }, None));
                    }
                    3 => {
                        client.queue(Ping, b"", &[key; 9]);
                        expected.push((Status::Ok, Some(vec![key; 9])));
                    }
                    _ => {
                        client.queue(Get, &[key], b"");
                        let value = model.get(&key).cloned();
                        expected.push((
                            if value.is_some() { Status::Ok } else { Status::NotFound },
                            Some(value.unwrap_or_default()),
                        ));
                    }
                }
            }
            client.flush();
            // Separate reads, right after the others.
            for key in 0..random.random_range(0..4) {
                client.queue(Get, &[key], b"").flush();
                let value = model.get(&key).cloned();
                expected.push((
                    if value.is_some() { Status::Ok } else { Status::NotFound },
                    Some(value.unwrap_or_default()),
                ));
            }
            for (at, (status, payload)) in expected.into_iter().enumerate() {
                let response = client.receive();
                assert_eq!(response.0, status, "seed {seed}, round {round}, response {at}");
                assert!(
                    payload.is_none_or(|payload| payload == response.1),
                    "seed {seed}, round {round}, response {at}"
                );
            }
        }
    }
}

#[test]
fn a_scan_shows_nothing_of_the_writes_after_it() {
    let server = TestServer::start();
    let mut client = server.connect();
    for round in 0..50u8 {
        client
            .queue(Set, b"s/before", &[round])
            .queue(Scan, b"s/", &[0; 5])
            .queue(Set, b"s/before", b"after")
            .queue(Set, b"s/z", b"")
            .queue(Del, b"s/z", b"");
    }
    client.flush();
    for round in 0..50u8 {
        version(&client.receive());
        let (status, page) = client.receive();
        assert_eq!(
            (status, page.len(), page.last()),
            (Status::Ok, 1 + 16 + 8 + 1, Some(&round)),
            "one pair, written right before"
        );
        for _ in 0..3 {
            version(&client.receive());
        }
    }
}

#[test]
fn a_read_waits_for_every_earlier_write_of_its_connection() {
    let server = TestServer::start();
    let mut client = server.connect();
    server.mode(RaftMode::HoldWrites);
    client.queue(Set, b"k", b"new").flush();
    server.next_batch();
    client.queue(Get, b"k", b"").flush();
    wait_until("the read has arrived", || server.metrics.requests_get.get() == 1);
    // Enough time for a wrong answer: a thread that did not wait would find no such key.
    let mut other = server.connect();
    (0..50).for_each(|_| assert_eq!(other.call(Ping, b"", b""), ok(b"")));
    server.mode(RaftMode::Prompt);
    version(&client.receive());
    assert_eq!(client.receive(), ok(b"new"));
}

#[test]
fn writes_are_pipelined_while_earlier_ones_wait() {
    let server = TestServer::start();
    let mut client = server.connect();
    server.mode(RaftMode::Hold);
    for round in 0..10u8 {
        client.queue(Set, &[round], b"v").flush();
        assert_eq!(server.next_batch().requests, 1, "submitted although no earlier write has been answered");
    }
    client.queue(Ping, b"", b"last").flush();
    server.mode(RaftMode::Prompt);
    for _ in 0..10 {
        version(&client.receive());
    }
    assert_eq!(client.receive(), ok(b"last"), "in order, after the writes");
}

#[test]
fn one_read_of_the_socket_becomes_one_batch() {
    let server = TestServer::start();
    let mut client = server.connect();
    client
        .queue(Set, b"a", b"")
        .queue(Get, b"a", b"")
        .queue(Set, b"b", b"")
        .queue(Get, b"b", b"")
        .queue(Get, b"a", b"")
        .flush();
    (0..5).for_each(|_| assert_eq!(client.receive().0, Status::Ok));
    let batch = server.next_batch();
    assert_eq!((batch.requests, batch.barrier), (3, false), "two writes and the read between them");
    assert_eq!((server.batches_received(), server.confirmed()), (1, 0), "their commit confirms the two last reads");
}

#[test]
fn only_the_commit_of_a_write_that_arrived_with_a_read_confirms_it() {
    let server = TestServer::start();
    let mut client = server.connect();
    server.mode(RaftMode::Hold);
    client.queue(Set, b"k", b"v").flush();
    server.next_batch();
    client.queue(Get, b"k", b"").flush();
    wait_until("the read has arrived", || server.metrics.requests_get.get() == 1);
    server.mode(RaftMode::Prompt);
    version(&client.receive());
    assert_eq!(client.receive(), ok(b"v"));
    assert!(server.next_batch().barrier, "the write may have committed before the read was sent");
    server.mode(RaftMode::Refuse(Outcome::NotLeader { leader: None }));
    client.queue(Set, b"k", b"w").queue(Get, b"k", b"").flush();
    assert_eq!([client.receive().0, client.receive().0], [Status::NotLeader; 2], "a write that fails confirms nothing");
}

#[test]
fn requests_that_arrive_byte_by_byte_are_answered() {
    let server = TestServer::start();
    let mut client = server.connect();
    let extension = apexkv_client::protocol::Extension { request_id: 77, ..Default::default() };
    client
        .queue(Set, b"slow", b"motion")
        .queue_extended(Get, b"slow", b"", extension)
        .queue(Ping, b"", b"!")
        .flush_slowly();
    version(&client.receive());
    assert_eq!(client.receive_extended(), (ok(b"motion"), 77));
    assert_eq!(client.receive(), ok(b"!"));
}

#[test]
fn a_half_closed_socket_still_gets_its_answers() {
    let server = TestServer::start();
    let mut client = server.connect();
    server.mode(RaftMode::Hold);
    client.queue(Set, b"k", b"v").queue(Ping, b"", b"x").flush();
    client.finish_sending();
    server.next_batch();
    server.mode(RaftMode::Prompt);
    version(&client.receive());
    assert_eq!(client.receive(), ok(b"x"));
    client.expect_end();
}

/// The Raft thread and the connection's thread update the reply queue concurrently. A lost reply would block all later
/// ones.
#[test]
fn no_answer_is_lost_when_two_threads_answer() {
    let server = TestServer::start();
    let mut client = server.connect();
    let mut sender = client.socket.try_clone().expect("a second handle");
    let rounds = 20_000;
    let writing = std::thread::spawn(move || {
        let mut frames = Vec::new();
        for round in 0..rounds {
            apexkv_client::protocol::encode_request(&mut frames, Set, b"k", &[]);
            apexkv_client::protocol::encode_request(&mut frames, Ping, b"", &[b"p"]);
            if round % 3 == 0 {
                sender.write_all(&frames).expect("send");
                frames.clear();
            }
        }
        sender.write_all(&frames).expect("send");
    });
    for _ in 0..rounds {
        version(&client.receive());
        assert_eq!(client.receive(), ok(b"p"));
    }
    writing.join().expect("the writer ends");
}

#[test]
fn many_connections_at_once() {
    let server = TestServer::start();
    std::thread::scope(|scope| {
        for number in 0..16u8 {
            let server = &server;
            scope.spawn(move || {
                let mut client = server.connect();
                for round in 0..200u16 {
                    let value = [&[number][..], &round.to_le_bytes()].concat();
                    client.queue(Command::Set, &[number], &value).queue(Command::Get, &[number], b"").flush();
                    version(&client.receive());
                    assert_eq!(client.receive(), ok(&value));
                }
            });
        }
    });
    assert_eq!(server.metrics.requests_set.get(), 16 * 200);
}

once_more_with_tls!(
    five_hundred_pipelined_pairs_on_one_key_in_one_go,
    five_hundred_pipelined_pairs_on_one_key_in_odd_chunks,
    random_pipelines_answer_like_a_map,
    writes_are_pipelined_while_earlier_ones_wait,
    requests_that_arrive_byte_by_byte_are_answered,
    a_half_closed_socket_still_gets_its_answers,
    many_connections_at_once,
);
