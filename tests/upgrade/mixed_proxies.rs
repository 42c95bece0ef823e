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
