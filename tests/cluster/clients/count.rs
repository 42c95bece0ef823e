//! Counting the keys with a prefix.

use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_client::Pipeline;
use apexkv_client::protocol::{Command as Request, SCAN_COUNT};
use std::time::{Duration, Instant};

#[test]
fn a_count_has_the_keys_of_a_scan_and_none_of_the_system() {
    let cluster = Cluster::started(1);
    let mut client = cluster.client(TIMEOUT);
    let keys: [&[u8]; 9] =
        [b"a", b"a\xff", b"a\xff\xff", b"b", b"\xff", b"\xffapexkv", b"\xffapexkv\x01", b"\xff\xff", b"\xff\xff\0"];
    for key in keys {
        client.set(key, b"").expect("the cluster works");
    }
    client.record_backup(Duration::ZERO).expect("the cluster works");
    for prefix in keys.into_iter().chain([&b""[..], b"c", b"\xffa"]) {
        let expected = keys.iter().filter(|key| key.starts_with(prefix)).count();
        // Not `Client::count`, which would scan the keys if the node refused to count.
        let mut pipeline = Pipeline::new(cluster.nodes[0].connect());
        pipeline.push(Request::Scan, prefix, &[&[0, 0, 0, 0, SCAN_COUNT]]);
        pipeline.flush(Instant::now() + TIMEOUT).expect("the node reads");
        let response = pipeline.receive(Instant::now() + TIMEOUT).expect("the node responds");
        assert_eq!(response.payload, (expected as u64).to_le_bytes(), "{}", prefix.escape_ascii());
    }
}
