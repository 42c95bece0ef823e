//! The port itself: real sockets, TLS, the connection limit and stopping. The unit tests of the transport cover the
//! protocols.

use super::{Etcd, call, named, pair, value};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::Error;
use apexkv_client::tls::client_config;
use apexkv_client::tls::files::CaBundle;
use rustix::process::Signal;
use rustls::{ClientConnection, StreamOwned};
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

/// The preface of HTTP/2, and empty SETTINGS.
const OPENING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const DATA: u8 = 0;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

fn connect(etcd: &Etcd) -> TcpStream {
    let socket = TcpStream::connect(&etcd.addresses[0]).expect("the port is open");
    socket.set_read_timeout(Some(TIMEOUT)).expect("an option");
    socket
}

/// Starts a connection with one gRPC call, whose path and message have fewer than 100 bytes.
fn send_grpc(stream: &mut impl Write, path: &str, message: &[u8]) {
    // From HPACK's static table: POST, http, and the names `:path` and `content-type`.
    let block = [&[0x83, 0x86, 0x04, path.len() as u8], path.as_bytes(), b"\x0f\x10\x10application/grpc"].concat();
    let data = [&[0, 0, 0, 0, message.len() as u8], message].concat();
    let frames = [
        OPENING,
        &[0, 0, block.len() as u8, 1, 4, 0, 0, 0, 1],
        &block,
        &[0, 0, data.len() as u8, DATA, 1, 0, 0, 0, 1],
        &data,
    ];
    stream.write_all(&frames.concat()).expect("the connection is open");
}

/// Returns the payload of the next frame of this type.
fn next_frame(stream: &mut impl Read, kind: u8) -> Vec<u8> {
    loop {
        let mut header = [0; 9];
        stream.read_exact(&mut header).expect("another frame");
        let mut payload = vec![0; usize::from(header[1]) << 8 | usize::from(header[2])];
        stream.read_exact(&mut payload).expect("a whole frame");
        if header[3] == kind {
            return payload;
        }
    }
}

/// Returns the texts with which a gRPC client and a JSON client are refused.
fn refusals(etcd: &Etcd) -> [String; 2] {
    let mut socket = connect(etcd);
    send_grpc(&mut socket, "/etcdserverpb.KV/Put", b"\x0a\x01k");
    let goaway = next_frame(&mut socket, GOAWAY);
    assert_eq!(goaway[..4], [0; 4], "no stream was processed");
    let Err(Error::Status { code: 14, message }) = etcd.gateway(0).call("kv/put", &named("k")) else {
        panic!("it is not refused")
    };
    [String::from_utf8_lossy(&goaway[8..]).into_owned(), message]
}

#[test]
fn grpc_and_json_share_the_port_and_a_stopping_node_tells_its_clients() {
    let mut etcd = Etcd::started(1);
    let (mut socket, mut gateway) = (connect(&etcd), etcd.gateway(0));
    send_grpc(&mut socket, "/etcdserverpb.KV/Put", b"\x0a\x01k\x12\x01v");
    next_frame(&mut socket, DATA);
    assert_eq!(value(&call(&mut gateway, "kv/range", &named("k"))), "v");
    let metrics = etcd.cluster.nodes[0].http_get("/metrics").1;
    for line in ["apexkv_etcd_connections 2", "apexkv_etcd_calls_total{method=\"Put\",code=\"OK\"} 1"] {
        assert!(metrics.lines().any(|found| found == line), "{line} is not in {metrics}");
    }

    let mut stream = connect(&etcd);
    let head = "POST /v3/lease/keepalive HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(format!("{head}8\r\n{{\"ID\":1}}\r\n").as_bytes()).expect("the connection is open");
    stream.read_exact(&mut [0]).expect("the first reply");
    etcd.cluster.nodes[0].stop();
    assert_eq!(next_frame(&mut socket, GOAWAY), [127, 255, 255, 255, 0, 0, 0, 0]);
    assert_eq!(next_frame(&mut socket, GOAWAY), [0, 0, 0, 1, 0, 0, 0, 0]);
    let mut rest = String::new();
    stream.read_to_string(&mut rest).expect("the connection is closed, not reset");
    assert!(rest.contains("\"grpc_code\":14") && rest.ends_with("\r\n0\r\n\r\n"), "{rest}");
    assert_eq!(etcd.cluster.nodes[0].count_logged("did not close in time"), 0);
}

#[test]
fn a_stopping_node_completes_a_reply_that_waits_for_its_window() {
    let mut etcd = Etcd::started(1);
    call(&mut etcd.gateway(0), "kv/put", &pair("k", &"v".repeat(100_000)));
    let mut socket = connect(&etcd);
    send_grpc(&mut socket, "/etcdserverpb.KV/Range", b"\x0a\x01k");
    let mut received = 0;
    while received < 65_535 {
        received += next_frame(&mut socket, DATA).len();
    }
    etcd.cluster.nodes[0].signal(Signal::TERM);
    next_frame(&mut socket, GOAWAY);
    // 1 MiB more for the connection, and for the stream.
    let updates = [0, 1].map(|stream| [0, 0, 4, WINDOW_UPDATE, 0, 0, 0, 0, stream, 0, 0x10, 0, 0]);
    socket.write_all(updates.as_flattened()).expect("the connection is open");
    while received < 100_000 {
        received += next_frame(&mut socket, DATA).len();
    }
    drop(socket);
    assert!(etcd.cluster.nodes[0].wait_exit().success());
}

#[test]
fn a_reply_that_is_larger_than_the_sockets_buffers_arrives_whole() {
    let (etcd, large) = (Etcd::started(1), "v".repeat(6 << 20));
    let mut gateway = etcd.gateway(0);
    call(&mut gateway, "kv/put", &pair("k", &large));
    assert!(value(&call(&mut gateway, "kv/range", &named("k"))) == large);
}

#[test]
fn the_connection_limit_covers_both_ports() {
    let mut etcd = Etcd::new(1);
    etcd.cluster.nodes[0].flags.extend(["--max-connections", "4"].map(str::to_owned));
    let etcd = etcd.start();
    let mut others: Vec<_> = (0..4).map(|_| etcd.gateway(0)).collect();
    // The connections that waited for the node may still be closing.
    others
        .iter_mut()
        .for_each(|other| wait_for("a slot", TIMEOUT, || other.call("maintenance/status", &json!({})).ok().map(drop)));
    assert!(refusals(&etcd).iter().all(|text| text.contains("--max-connections")));
    assert!(etcd.cluster.nodes[0].status().is_none(), "the client port is full too");
    others.pop();
    wait_for("the slot is free", TIMEOUT, || etcd.cluster.nodes[0].status());
}

#[test]
fn tls_offers_both_versions_of_http_and_plain_clients_learn_why_they_are_refused() {
    let mut etcd = Etcd::new(1);
    etcd.cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    let etcd = etcd.start();
    assert!(refusals(&etcd).iter().all(|text| text.contains("TLS only")));
    let handshake = |offered: &[&[u8]]| {
        let mut config = client_config(&CaBundle::read(&etcd.cluster.scratch().join("certs")).expect("the CA"), None)
            .expect("valid");
        config.alpn_protocols = offered.iter().map(|name| name.to_vec()).collect();
        let session =
            ClientConnection::new(Arc::new(config), "localhost".try_into().expect("a host name")).expect("valid");
        let mut stream = StreamOwned::new(session, connect(&etcd));
        stream.conn.complete_io(&mut stream.sock).expect("a handshake");
        stream
    };
    assert_eq!(handshake(&[b"http/1.1"]).conn.alpn_protocol(), Some(&b"http/1.1"[..]));
    let mut stream = handshake(&[b"http/1.1", b"h2"]);
    assert_eq!(stream.conn.alpn_protocol(), Some(&b"h2"[..]));
    send_grpc(&mut stream, "/grpc.health.v1.Health/Check", b"");
    assert_eq!(next_frame(&mut stream, DATA)[..6], [0, 0, 0, 0, 2, 8]);
}
