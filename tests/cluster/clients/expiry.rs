//! A key whose TTL has passed is absent for every command, also while many other keys wait for their removal.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};
use std::time::{Duration, Instant};

/// The other keys are written during this period, and all expire at its end.
const LOADING: Duration = Duration::from_millis(1_500);
const OTHER_KEYS_MAX: usize = 50_000;
const HOUR_MS: u128 = 3_600_000;

#[test]
fn an_expired_key_is_absent_while_many_others_expire() {
    let cluster = Cluster::for_redis(1, &["--segment-bytes", "8MiB"]);
    let (mut redis, mut native) = (cluster.nodes[0].redis(), cluster.client(TIMEOUT));
    let started = Instant::now();
    let left_ms = || LOADING.saturating_sub(started.elapsed()).as_millis() + 1;
    for first in (0..OTHER_KEYS_MAX).step_by(1_000).take_while(|_| started.elapsed() < LOADING * 3 / 4) {
        let sets: Vec<String> =
            (first..first + 1_000).map(|number| format!("SET other:{number} v PX {}", left_ms())).collect();
        assert_eq!(redis.pipeline(&sets).into_iter().find(|reply| *reply != Reply::ok()), None);
    }
    // Each command is the first to touch its key.
    let cases = [
        ("GET a", Reply::Nil),
        ("MGET b c", Reply::List(vec![Reply::Nil, Reply::Nil])),
        ("EXISTS d", Reply::Number(0)),
        ("TTL e", Reply::Number(-2)),
        ("SET f new NX", Reply::ok()),
        ("SET g new XX", Reply::Nil),
        ("DEL h", Reply::Number(0)),
        ("INCR i", Reply::Number(1)),
        ("PERSIST j", Reply::Number(0)),
        ("EVAL return(redis.call('EXISTS',KEYS[1])) 1 k", Reply::Number(0)),
        ("GET f", Reply::text("new")),
    ];
    let ttl = left_ms() + 50;
    let sets: Vec<String> = ('a'..='m').map(|key| format!("SET {key} 7 PX {ttl}")).collect();
    assert_eq!(redis.pipeline(&sets).into_iter().find(|reply| *reply != Reply::ok()), None);
    // This key shows the node's own clock, so the test does not depend on the speed of the machine.
    assert_eq!(redis.run(&format!("SET clock v PX {}", ttl + HOUR_MS)), Reply::ok());
    let has_passed =
        |reply| matches!(reply, Reply::Number(left) if u128::try_from(left).is_ok_and(|left| left + 10 < HOUR_MS));
    wait_for("the TTL has passed", TIMEOUT, || has_passed(redis.run("PTTL clock")).then_some(()));
    // The Raft thread reads the clock when it handles a write.
    assert_eq!(redis.run("SET later v"), Reply::ok());

    let (commands, expected): (Vec<&str>, Vec<Reply>) = cases.into_iter().unzip();
    assert_eq!(native.get(b"l").expect("the node serves"), None, "native GET");
    native.compare_and_set(b"m", 0, b"new").expect("the key is absent for a native CAS");
    assert_eq!(redis.pipeline(&commands), expected, "{commands:?}");
}
