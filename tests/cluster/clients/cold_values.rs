//! A command that meets a cold value runs again, and must still take effect once and in order.

use super::blocking::{leader_and_follower, next, run_all, shown};
use crate::harness::Cluster;
use rustix::fs::{Advice, fadvise};
use std::fs::File;

/// More than the loader reads in one turn.
const KEYS: usize = 80;

#[test]
fn scripts_transactions_and_pipelines_read_values_outside_the_page_cache() {
    // After a restart, another thread of the node may read the pages first.
    assert!((0..4).any(|_| check_cold_commands()), "no command has waited for the loader");
}

/// Returns false if the leader has read from the disk, but never through its loader.
fn check_cold_commands() -> bool {
    let mut cluster = Cluster::for_redis(3, &[]);
    let value = "v".repeat(9_000);
    let keys = |prefix: &str| (0..KEYS).map(|number| format!("{prefix}{number}")).collect::<Vec<_>>();
    let mut writer = cluster.nodes[0].redis();
    for key in [keys("script"), keys("multi"), keys("pipeline")].concat() {
        run_all(&mut writer, &format!("SET {key} {value}"));
    }
    drop(writer);
    // The kernel does not drop pages that a process has mapped.
    cluster.stop_all();
    cluster.start_all();
    let [leader, follower] = leader_and_follower(&cluster);
    for path in leader.segments() {
        if let Ok(file) = File::open(path) {
            fadvise(&file, 0, None, Advice::DontNeed).expect("the advice is valid");
        }
    }

    let bytes_from_disk = || {
        let io = std::fs::read_to_string(format!("/proc/{}/io", leader.pid().as_raw_pid())).unwrap_or_default();
        io.lines().find(|line| line.starts_with("read_bytes:")).map(str::to_owned)
    };
    let read_before = bytes_from_disk();
    let mut client = follower.redis();
    let script = "local runs = redis.call('INCR', 'runs'); local bytes = 0
        for _, key in ipairs(KEYS) do bytes = bytes + #select(2, pcall(redis.call, 'GET', key)) end
        return {runs, bytes}";
    let call = [vec!["EVAL".to_owned(), script.to_owned(), KEYS.to_string()], keys("script")].concat();
    let call: Vec<&str> = call.iter().map(String::as_str).collect();
    assert_eq!(shown(&client.call(&call).expect("the node replies")), format!("[1 {}]", KEYS * value.len()));

    run_all(&mut client, &format!("MULTI; INCR runs; MGET {}", keys("multi").join(" ")));
    assert_eq!(shown(&client.run("EXEC")), format!("[2 [{}]]", [value.as_str(); KEYS].join(" ")));

    for key in keys("pipeline") {
        client.send(&[&format!("APPEND {key} !"), "INCR runs"]).expect("the node reads");
    }
    for number in 0..KEYS {
        assert_eq!(shown(&next(&mut client)), "9001");
        assert_eq!(shown(&next(&mut client)), (3 + number).to_string());
    }
    // A file system in memory drops no pages.
    leader.metric("cold_loads_total") > 0 || bytes_from_disk() == read_before
}
