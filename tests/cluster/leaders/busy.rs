//! Nodes that run late. The simulator shows that they keep their leader.

use crate::harness::node::TIMEOUT;
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::time::Duration;

#[test]
fn a_node_that_runs_late_says_that_it_has_stretched_its_election_timeout() {
    let mut cluster = Cluster::with_default_timeouts(1);
    cluster.start_all();
    let node = &cluster.nodes[0];
    wait_for("the timeout is stretched", TIMEOUT, || {
        node.signal(Signal::STOP);
        std::thread::sleep(Duration::from_millis(300));
        node.signal(Signal::CONT);
        node.client(TIMEOUT).set(b"key", b"value").expect("it still leads");
        let (_, metrics) = node.http_get("/metrics");
        let seconds = metrics.lines().find_map(|line| line.strip_prefix("apexkv_election_delay_seconds "))?;
        (seconds.parse() == Ok(1.7)).then_some(())
    });
    node.wait_logged("the election timeout is stretched to");
}
