//! A node that has dropped its files has no users, and must not take its cluster for an open one.

use super::node::MemoryNode;
use crate::service::users::AWAITS_RECORDS;
use apexkv_client::protocol::coordination::WATCH;
use apexkv_client::protocol::{Command, EXTENDED_RESPONSE_HEADER, Extension, encode_raw_request};
use apexkv_kit::TIMEOUT;
use apexkv_kit::redis::Reply;
use byteorder::{ByteOrder, LE};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::Ordering::SeqCst;

/// An empty node must refuse a request if and only if its cluster has users.
fn assert_refused_with_users(what: &str, is_refused: impl Fn(&MemoryNode) -> bool) {
    let node = MemoryNode::start();
    node.users().has_lost_files.store(true, SeqCst);
    for has_users in [true, false] {
        node.users().is_login_required_elsewhere.store(has_users, SeqCst);
        assert_eq!(is_refused(&node), has_users, "{what}");
    }
}

/// Returns the payload of the first response.
fn call_native(node: &MemoryNode, command: u8, value: &[u8]) -> Vec<u8> {
    let mut request = Vec::new();
    encode_raw_request(&mut request, command, b"", &[value], Extension::default());
    let mut stream = TcpStream::connect(&node.address).expect("the client port is open");
    stream.set_read_timeout(Some(TIMEOUT)).expect("an option");
    stream.write_all(&request).expect("the connection is open");
    let mut header = [0; EXTENDED_RESPONSE_HEADER];
    stream.read_exact(&mut header).expect("a response");
    let mut payload = vec![0; LE::read_u32(&header[1..]) as usize];
    stream.read_exact(&mut payload).expect("a whole response");
    payload
}

#[test]
fn the_redis_commands_that_a_node_answers_itself_are_refused() {
    for command in ["INFO", "CLIENT LIST", "EVAL return(1) 0"] {
        assert_refused_with_users(
            command,
            |node| matches!(node.redis().run(command), Reply::Error(text) if text.contains(AWAITS_RECORDS)),
        );
    }
}

#[test]
fn a_follower_refuses_such_redis_commands_too() {
    assert_refused_with_users("INFO", |node| {
        node.step_down();
        matches!(node.redis().run("INFO"), Reply::Error(text) if text.contains(AWAITS_RECORDS))
    });
}

#[test]
fn the_status_is_that_for_strangers() {
    assert_refused_with_users("STATUS", |node| call_native(node, Command::Status as u8, b"") == b"{}");
}

#[test]
fn a_watch_is_refused() {
    assert_refused_with_users("WATCH", |node| call_native(node, WATCH, &[0; 25]).ends_with(AWAITS_RECORDS.as_bytes()));
}

#[test]
fn a_follower_keeps_a_transaction_together_for_the_leader() {
    let node = MemoryNode::start();
    node.users().has_lost_files.store(true, SeqCst);
    node.users().is_login_required_elsewhere.store(true, SeqCst);
    node.step_down();
    let mut redis = node.redis();
    for command in ["MULTI", "INCR counter", "DISCARD"] {
        assert!(!matches!(redis.run(command), Reply::Error(_)), "{command}");
    }
}
