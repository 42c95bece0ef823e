//! FLUSHDB and FLUSHALL beside writers.

use super::blocking::run_all;
use crate::harness::Cluster;
use crate::harness::redis::{Redis, Reply};
use std::thread;

fn fill(redis: &mut Redis, keys: usize) {
    for first in (0..keys).step_by(500) {
        let pairs: String = (first..first + 500).map(|number| format!(" m{number:05} v")).collect();
        run_all(redis, &format!("MSET{pairs}"));
    }
}

/// Runs a flush, and `beside` until one run of it has begun after the flush's reply.
fn during(flusher: &mut Redis, flush: &str, mut beside: impl FnMut()) {
    thread::scope(|scope| {
        let flushing = scope.spawn(|| run_all(flusher, flush));
        while !flushing.is_finished() {
            beside();
        }
    });
    beside();
}

#[test]
fn an_ordinary_flush_is_atomic_for_readers_and_writers() {
    let cluster = Cluster::single(&[]);
    let [mut flusher, mut other] = [(); 2].map(|()| cluster.nodes[0].redis());
    for flush in ["FLUSHDB", "FLUSHALL"] {
        fill(&mut flusher, 5_000);
        run_all(&mut flusher, "MSET a old z old");
        let mut has_written = false;
        during(&mut flusher, flush, || {
            if !has_written && other.run("GET a") == Reply::Nil {
                assert_eq!(other.run("GET z"), Reply::Nil);
                run_all(&mut other, "SET y new");
                has_written = true;
            }
        });
        assert_eq!(other.pipeline(&["GET y", "DBSIZE"]), [Reply::text("new"), Reply::Number(1)]);
    }
}

#[test]
fn a_flush_in_steps_frees_each_lock_once_and_ends_beside_a_producer() {
    // The short time leaves only steps.
    let cluster = Cluster::single(&["--command-time", "450ms"]);
    let [mut flusher, mut other] = [(); 2].map(|()| cluster.nodes[0].redis());
    for (database, flush) in [(0, "FLUSHDB"), (3, "FLUSHALL")] {
        for redis in [&mut flusher, &mut other] {
            run_all(redis, &format!("SELECT {database}"));
        }
        fill(&mut flusher, 10_000);
        let locks = ["a", "m05000-lock", "n"];
        run_all(&mut flusher, &locks.map(|lock| format!("SET {lock} held")).join("; "));
        let mut grants = [0; 3];
        let flush = &format!("HSET zzz f v; {flush}");
        let mut jobs = 0;
        during(&mut flusher, flush, || {
            for (lock, grants) in locks.iter().zip(&mut grants) {
                *grants += usize::from(other.run(&format!("SET {lock} next NX")) == Reply::ok());
            }
            jobs += 1;
            run_all(&mut other, &format!("SET zzz{jobs:09} job"));
        });
        assert_eq!(grants, [1; 3]);
        assert_eq!(other.run("KEYS m?????"), Reply::List(Vec::new()));
        assert_eq!(other.wire("EXISTS zzz"), ":0");
    }
}
