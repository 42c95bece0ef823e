//! A proxy before a cluster with nodes of 0.4.0, which cannot resume connections.

use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::assert_closed;
use crate::harness::{Cluster, STEADY};
use crate::nodes::{new, old, restart};
use apexkv_kit::wait_until;

#[test]
fn a_proxy_relays_plainly_only_while_an_old_node_leads() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY);
    for node in &mut cluster.nodes {
        node.binary = old();
    }
    cluster.start_all();
    crate::level::wait_for_level(&cluster.nodes[0], 4);
    let endpoints: Vec<_> = cluster.nodes.iter().map(|node| node.client_address.as_str()).collect();
    let proxy = ProxyProcess::start(&cluster, &endpoints.join(","), |command| command);
    let wait_for_mode = |is_plain: bool| {
        let has_mode = || proxy.metric("has_leader") == 1 && proxy.metric("relays_plainly") == u64::from(is_plain);
        wait_until("the proxy follows the leader", has_mode);
    };
    wait_for_mode(true);
    wait_until("the proxy warns", || proxy.log().contains("upgrade all nodes"));
    assert_eq!(proxy.redis().wire("INCR n"), ":1");

    for number in [0, 1] {
        cluster.nodes[number].stop();
        cluster.nodes[number].binary = new();
        restart(&mut cluster, number);
    }
    cluster.transfer_to(0);
    wait_for_mode(false);
    let mut redis = proxy.redis();
    assert_eq!(redis.wire("INCR n"), ":2");
    cluster.transfer_to(1);
    assert_eq!(redis.wire("INCR n"), ":3");

    cluster.transfer_to(2);
    assert_closed(redis);
    proxy.wait_closes("old_cluster", 1);
    wait_for_mode(true);
    let mut relayed = proxy.redis();
    assert_eq!(relayed.wire("INCR n"), ":4");

    cluster.nodes[2].kill();
    cluster.wait_leader();
    wait_for_mode(false);
    assert_eq!(relayed.wire("INCR n"), ":5");
    assert!(proxy.redis().wire("CLIENT LIST").contains(" proxy="));
}
