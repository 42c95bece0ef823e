//! The fuzz target of forwarding links; see `tests/fuzz/internal.rs`.

use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Pipeline, Scope};
use crate::forward::batch::{BatchHistory, ForwardedBatch};
use crate::forward::call::{CallRequest, ForwardedCall};
use crate::forward::frames::HEADER_BYTES;
use crate::forward::inbound::{DecodeBatch, ForwardServer};
use crate::forward::outbound::Outbound;
use crate::forward::outcomes::Outcomes;
use crate::net::stream::Stream;
use crate::raft::NodeId;
use crate::service::budgets::memory::Share;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::fields::Put;
use parking_lot::Mutex;
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const PEER: NodeId = NodeId(1);
/// The bytes of a link must fit into the buffer of its socket.
const INPUT_BYTES_MAX: usize = 8 << 10;
const BATCH: &[u8] = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n";

fn node() -> Arc<NodeContext> {
    NodeContext::without_log(Arc::default(), 1 << 30)
}

/// Builds chunks with valid CRCs from a list of: kind, lane, length of the frame, length of the chunk (a byte each), and
/// the chunk. The rest of the list follows unchanged.
fn chunks(mut list: &[u8]) -> Vec<u8> {
    let mut wire = Vec::new();
    while let [kind, lane, frame_bytes, length, rest @ ..] = list
        && let Some((chunk, rest)) = rest.split_at_checked(usize::from(*length))
    {
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.push(*kind);
        header.put_u64(*lane as i8 as u64);
        header.put_u32(u32::from(*frame_bytes));
        header.put_u32(u32::from(*length));
        header.put_u32(crc32fast::hash(&[&header, chunk].concat()));
        wire.extend([&header, chunk].concat());
        list = rest;
    }
    [&wire, list].concat()
}

/// Runs the follower's side of a link, with a call in lane 1, a batch in lane 2 and a read that wait for their replies.
fn follow(stream: &Arc<Stream>, decode: DecodeBatch) -> io::Error {
    let node = node();
    let principal = Principal::new(&node.users, ClientIdentity::Anonymous, "a test".into());
    let link =
        Arc::new(Outbound::new(PEER, 0, Arc::clone(&node), Arc::default(), Arc::new(Mutex::new(Outcomes::new(1)))));
    let request = CallRequest { context: 0, bytes: b"", writes: false, collected_max: 64, client_time_left: None };
    let memory = Share::new(1 << 20, Arc::default()).reservation();
    let wake = Arc::new(|| ()) as _;
    let call = ForwardedCall::send(Arc::clone(&link), 1, request, &principal, Duration::from_secs(1), memory, &wake);
    let requests = decode(BATCH, 0, &node.shared);
    assert!(requests.len() == 2 && requests.iter().all(|request| request.done().is_none()), "the batch is valid");
    let mut pipeline = Pipeline::new(Arc::clone(&node), ReplyQueue::detached(&node.outlet), Scope::Forwardable);
    let history = BatchHistory::default();
    let _batch =
        ForwardedBatch::send(Arc::clone(&link), 1, &mut pipeline, &requests, &principal, history, &|_, _, _| ());
    let _read = link.read_points.join();
    let cause = link.run(1, stream);
    assert!(call.expect("the link was open").poll_end().is_some(), "a call outlasts its link");
    cause
}

/// The first byte chooses the leader's or the follower's side, which receives the [`chunks`] of the other bytes.
pub(crate) fn frames(input: &[u8], decode: DecodeBatch) -> bool {
    // Its workers outlive an input.
    static SERVER: OnceLock<ForwardServer> = OnceLock::new();
    let [side, list @ ..] = &input[..input.len().min(INPUT_BYTES_MAX)] else { return false };
    // Connections over TCP would use up the ports.
    let (ours, mut theirs) = UnixStream::pair().expect("descriptors are free");
    theirs.write_all(&chunks(list)).expect("the socket is open");
    theirs.shutdown(Shutdown::Write).expect("the socket is open");
    let stream = Arc::new(Stream::from(TcpStream::from(OwnedFd::from(ours))));
    let cause = if side % 2 == 0 {
        let server = SERVER.get_or_init(|| ForwardServer::new(node(), Arc::default(), decode, Box::new(Vec::clear)));
        server.serve(rand::random(), PEER, u64::MAX, &stream)
    } else {
        follow(&stream, decode)
    };
    cause.kind() == io::ErrorKind::UnexpectedEof
}
