//! Proxies of the last release and of this version, before a cluster with nodes of both.

use crate::harness::proxy_process::ProxyProcess;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use crate::nodes::{new, old, restart};

const PIPELINE: usize = 50;

#[test]
fn a_connection_through_either_proxy_outlives_leaders_of_either_version() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    cluster.nodes[0].binary = old();
    cluster.start_all();
    cluster.wait_all_upgraded();
    let mut count = 0;
    for program in [old(), new()] {
        let proxy =
            ProxyProcess::start_program(&program, &cluster, &cluster.nodes[2].client_address, |command| command);
        let mut redis = proxy.redis();
        for leader in [0, 1] {
            redis.send(&["INCR n"; PIPELINE]).expect("the connection is open");
            cluster.transfer_to(leader);
            redis.send(&["INCR n"; PIPELINE]).expect("the connection is open");
            cluster.nodes[leader].kill();
            for _ in 0..2 * PIPELINE {
                count += 1;
                assert_eq!(redis.next_wire(), format!(":{count}"), "through {}", program.display());
            }
            restart(&mut cluster, leader);
        }
    }
}

#[test]
fn the_old_version_resumes_a_pipeline_with_select_and_ping() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    cluster.nodes[0].binary = old();
    cluster.nodes[1].binary = old();
    cluster.start_all();
    cluster.wait_all_upgraded();
    let proxy = ProxyProcess::start_program(&new(), &cluster, &cluster.nodes[0].client_address, |command| command);
    let mut redis = proxy.redis();
    let mut count = 0;
    for _ in 0..3 {
        cluster.transfer_to(2);
        assert_eq!(redis.wire("PING"), "+PONG");
        // The kill follows the first reply, so later commands are in flight.
        let pipeline = ["SELECT 0", "INCR n", "PING", "INCR n"].repeat(10 * PIPELINE);
        redis.send(&pipeline).expect("the connection is open");
        for (number, command) in pipeline.iter().enumerate() {
            count += usize::from(*command == "INCR n");
            let expected = match *command {
                "SELECT 0" => "+OK".to_owned(),
                "PING" => "+PONG".to_owned(),
                _ => format!(":{count}"),
            };
            assert_eq!(redis.next_wire(), expected);
            if number == 1 {
                cluster.nodes[2].kill();
            }
        }
        restart(&mut cluster, 2);
    }
}
