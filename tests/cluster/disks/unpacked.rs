//! Clusters on the data directories of a fixture.

use super::fixtures;
use crate::harness::Cluster;
use std::os::unix::fs::DirBuilderExt;

/// The nodes of a fixture, not started. They keep their ids, and listen on the ports of the test.
pub(crate) fn unpacked(name: &str, count: usize, id: fn(usize) -> String) -> Cluster {
    let mut cluster = Cluster::new(count);
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    for (number, node) in (1..).zip(&mut cluster.nodes) {
        std::fs::DirBuilder::new().mode(0o700).create(&node.data).expect("the scratch directory is writable");
        for (file, content) in fixtures::directory(&format!("{name}.{number}")) {
            std::fs::write(node.data.join(file), content).expect("the scratch directory is writable");
        }
        let port: u16 = node.id.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("a port");
        node.flags.extend([
            format!("--listen-peer={}", node.id),
            format!("--listen-client={}", node.client_address),
            format!("--advertise-client={}", node.client_address),
            format!("--listen-admin=127.0.0.1:{}", port + 2000),
        ]);
        let others = (1..=count).filter(|other| *other != number);
        node.flags.extend(others.clone().map(|other| format!("--dial={}={}", id(other), addresses[other - 1])));
        (node.id, node.peers) = (id(number), others.map(id).collect());
    }
    cluster
}
