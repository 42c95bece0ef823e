//! Checks of `apexkv-client import --from`. `tests/differential/imports.rs` says what each source contains.
//!
//! A source is recorded as the bytes of one connection: lines with `>` are from the client, and those with `<` from the
//! server.

use super::client::{client, client_of, expect, hold_back, import, key_lines, output_of};
use super::replay::{Round, path_of};
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_chaos::etcd::encode;
use apexkv_kit::redis::Reply;
use apexkv_kit::wait_for;
use serde_json::json;
use std::io::Write;

/// Stands for the address of the source, which is in the headers of gRPC. It has the same length.
pub(crate) const SOURCE_ADDRESS: &str = "127.0.0.1:00000";
pub(crate) const ALL_TYPES_CONTENTS: &str = "import/all_types_contents.txt";

pub(crate) fn copy_all_types(cluster: &Cluster, source: &str) {
    let node = &cluster.nodes[0];
    let contents = Round::read_all(&path_of(ALL_TYPES_CONTENTS)).remove(0);
    node.redis().pipeline(&["SET list replaced EX 100", "RPUSH hash replaced"]);
    expect(output_of(&mut client(cluster, &["import", "--from", &format!("redis://{source}")])), 0, "imported 14 keys");
    contents.replay(&node.client_address, &node.client_address);

    let export = expect(output_of(&mut client(cluster, &["export"])), 0, "exported 14 keys");
    assert!(
        export.contains("{\"key\":\"list\",\"type\":\"list\",\"value\":[\"b\",\"a\",\"b\"]}\n"),
        "the format is frozen"
    );
    assert!(
        export.contains("{\"key_base64\":\"/wAK\",\"type\":\"string\",\"value_base64\":\"/wAK\"}\n"),
        "the format is frozen"
    );
    assert_eq!(node.redis().run("FLUSHALL"), Reply::ok());
    let in_list = export
        .find("\"part\":2,\"value\":[\"0\",")
        .and_then(|at| export[..at].rfind('\n'))
        .expect("the list has two parts");
    expect(import(cluster, &export[..=in_list]), 1, "is truncated");
    expect(import(cluster, &export), 0, "imported 14 keys");
    contents.replay(&node.client_address, &node.client_address);
}

pub(crate) fn copy_without_the_password(cluster: &Cluster, source: &str) {
    expect(output_of(&mut client(cluster, &["import", "--from", &format!("redis://{source}")])), 5, "needs a password");
}

pub(crate) fn copy_with_the_password(cluster: &Cluster, source: &str) {
    let mut command = client(cluster, &["import", "--from", &format!("redis://{source}/0")]);
    expect(output_of(command.env("APEXKV_FROM_PASSWORD", "s3cret")), 1, "1 key could not be copied; imported 8 keys");
}

/// The stream seems to vanish, so the client removes its copy and makes another. That removal reaches the node only
/// after the import.
pub(crate) fn copy_a_vanishing_stream(cluster: &Cluster, source: &str) {
    let node = &cluster.nodes[0];
    let (proxy, held) = hold_back(node, b"DEL\r\n$1\r\ns\r\n*1\r\n$4\r\nEXEC");
    expect(
        output_of(&mut client_of(cluster, &proxy, &["import", "--from", &format!("redis://{source}")])),
        0,
        "imported 1 key",
    );
    let (request, mut upstream) = held.try_recv().expect("the removal of the first copy was held back");
    upstream.write_all(&[&request[..], b"SET arrived yes\r\n"].concat()).expect("the node reads");
    wait_for("the late removal has run", TIMEOUT, || {
        (node.redis().run("DEL arrived") == Reply::Number(1)).then_some(())
    });
    assert_eq!(node.redis().run("XLEN s"), Reply::Number(1_001));
}

pub(crate) fn copy_etcd(cluster: &Cluster, source: &str) {
    let url = format!("etcd://{source}");
    expect(
        output_of(&mut client(cluster, &["import", "--from", &url, "--prefix", "/a/"])),
        0,
        "imported 100 keys from revision 3",
    );
    let lines = key_lines(&output_of(&mut client(cluster, &["export"])).out);
    assert_eq!(lines.len(), 100);
    for (number, line) in (0..).zip(lines) {
        assert_eq!((&line["key"], &line["value_base64"]), (&json!(format!("/a/{number:03}")), &encode([0xff, number])));
        assert_eq!(
            line["ttl_ms"].as_u64().map(|ttl_ms| ttl_ms <= 600_001),
            (number % 2 == 1).then_some(true),
            "{line}"
        );
    }
}
