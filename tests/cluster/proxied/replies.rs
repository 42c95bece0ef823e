//! The size of a lost reply does not matter.

use super::tap::{CHECKPOINT, OUTPUT, Verdict, start, start_tapped};
use crate::clients::blocking::{run_all, shown};
use crate::comparison::faults::kill_leader;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Reply, assert_closed};
use crate::harness::{Cluster, rounds};

/// Commands that store a value for `@`, and writes whose replies have that value.
const WRITES: [(&str, &str); 16] = [
    ("SET k @", "GETDEL k"),
    ("SET k @", "GETSET k new"),
    ("SET k @", "SET k new GET"),
    ("SET k @", "GETEX k EX 999"),
    ("RPUSH k @ last", "LPOP k"),
    ("RPUSH k @ @ last", "LPOP k 2"),
    ("RPUSH k first @", "RPOPLPUSH k other"),
    ("RPUSH k @ last", "LMPOP 1 k LEFT"),
    ("RPUSH k @ last", "BLPOP k 0"),
    ("RPUSH k @ last", "BLMOVE k other LEFT LEFT 0"),
    ("HSET k f @", "HGETDEL k FIELDS 1 f"),
    ("HSET k f @", "HGETEX k EX 999 FIELDS 1 f"),
    ("XADD k 1-1 f @; XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >"),
    ("XADD k 1-1 f @; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >", "XCLAIM k g other 0 1-1"),
    ("RPUSH k @ last", "EVAL return(redis.call('LPOP',KEYS[1])) 1 k"),
    ("SET k @; MULTI; GET k; DEL k", "EXEC"),
];

#[test]
fn each_write_gets_its_whole_reply_after_a_break() {
    let (cluster, tap, proxy) = start(Cluster::new(1).with_flags(&["--retain-log-bytes", "256MiB"]));
    let (mut redis, mut direct) = (proxy.redis(), cluster.nodes[0].redis());
    for size in rounds(vec![1_100_000], vec![1_000, 1_100_000, 16 << 20]) {
        let value = "v".repeat(size);
        for (setup, write) in WRITES {
            let setup = format!("DEL k other; {}", setup.replace('@', &value));
            run_all(&mut direct, &setup);
            let expected = direct.run(write);
            assert!(shown(&expected).contains(&value), "{write}");
            run_all(&mut redis, &setup);
            let reply = tap.lose_reply(&mut redis, write).receive().expect("the connection is open");
            assert!(reply == expected, "{write} with {size} bytes: {:.200}", shown(&reply));
        }
    }
}

#[test]
fn a_pipeline_of_large_pops_survives_a_crash_and_a_handover_of_small_nodes() {
    const JOBS: usize = 40;
    let (mut cluster, tap, proxy) =
        start(Cluster::new(3).with_flags(&["--memory", "256MiB", "--retain-log-bytes", "128MiB"]));
    let mut redis = proxy.redis();
    let jobs: Vec<_> = (0..JOBS).map(|number| format!("{number}{}", "j".repeat(rounds(50_000, 500_000)))).collect();
    for is_crash in [true, false] {
        for job in &jobs {
            run_all(&mut redis, &format!("RPUSH q {job}"));
        }
        let trap = tap.trap(|frame| frame.kind == OUTPUT);
        redis.send(&["LPOP q"; JOBS]).expect("the proxy reads");
        let _lost_replies = trap.wait();
        if is_crash {
            kill_leader(&mut cluster);
        } else {
            cluster.transfer_to((cluster.wait_leader().0 + 1) % 3);
        }
        for job in &jobs {
            assert!(redis.receive().is_ok_and(|reply| reply == Reply::text(job)));
        }
        cluster.wait_caught_up(cluster.wait_leader().0);
    }
}

#[test]
fn long_output_waits_for_its_checkpoint_unless_memory_is_short() {
    let (cluster, tap) = start_tapped(Cluster::new(1));
    let value = "x".repeat(6 << 20);
    run_all(&mut cluster.nodes[0].redis(), &format!("SET k {value}"));
    for (memory, resumes) in [("64MiB", true), ("8MiB", false)] {
        let proxy = ProxyProcess::start(&cluster, cluster.nodes[0].advertised(), |all| all.args(["--memory", memory]));
        let mut redis = proxy.redis();
        run_all(&mut redis, "PING");
        let mut is_first = true;
        tap.set_rule(move |frame| {
            if frame.kind == CHECKPOINT && std::mem::take(&mut is_first) { Verdict::Cut } else { Verdict::Pass }
        });
        assert!(redis.run("GET k") == Reply::text(&value));
        if resumes {
            run_all(&mut redis, "PING");
        } else {
            assert_closed(redis);
            proxy.wait_closes("broken_reply", 1);
        }
    }
}
