//! The fuzz targets of the etcd port. They need its internals, so they are here and not in `tests/fuzz/targets`; their
//! corpus is in `tests/fuzz`. Nothing may panic, and memory stays within the limit of
//! [`TARGETS`]. That does not count what nghttp2 allocates, which libFuzzer's own limits do.
//!
//! | target | input | also checks |
//! |---|---|---|
//! | `etcd_frames` | the frames of an HTTP/2 client | the contract of `call.rs`; the connection ends; all memory is released |
//! | `etcd_gateway` | the bytes of an HTTP/1.1 client | the same; the requests do not depend on how the bytes arrive |
//! | `etcd_messages` | protobuf or JSON; KV and Watch requests run | requests survive encoding; replies are JSON; watches are ordered |

use super::call::{Method, Step};
use super::kv::fixture::Node;
use super::messages::*;
use super::status::Status;
use super::transport::fixture::frames::{PREFACE, take_frame};
use super::transport::fixture::{MemoryConnection, is_released};
use super::watch::fixture::CheckedStream;
use crate::service::budgets::memory::ClientMemory;
use crate::storage::files::membership::LEVEL_MAX;
use crate::storage::fixture;
use std::sync::Arc;
use std::time::Duration;

/// A target's name, its entry point, and its memory limit: a fixed part, and a part for each byte of the input.
type Target = (&'static str, fn(&[u8]), usize, usize);

/// A frame of ten bytes opens a stream, and two bytes of protobuf or JSON decode to an operation. A range may return
/// every key again.
const TARGETS: [Target; 3] = [
    ("etcd_frames", frames, 256 << 10, 512),
    ("etcd_gateway", gateway, 256 << 10, 512),
    ("etcd_messages", messages, 8 << 20, 1 << 10),
];

/// Requests in one input of `etcd_messages`, whose entries must fit into one segment.
const REQUESTS_MAX: usize = 16;
/// Longer than any timeout of the transport.
const LONG_TIME: Duration = Duration::from_secs(60);

/// Runs the target `name`. `bounded` must run its second argument, and panic if that allocates more bytes than the
/// first.
pub(crate) fn run(name: &str, input: &[u8], bounded: fn(usize, &dyn Fn())) {
    let (_, target, fixed, per_byte) =
        TARGETS.into_iter().find(|(known, ..)| *known == name).expect("a target of this name");
    bounded(fixed + per_byte * input.len(), &|| target(input));
}

/// The first byte is the length of the pieces that arrive. Each bit of the second switches one behaviour of the service
/// or the client.
fn frames(input: &[u8]) {
    let [piece, switches, bytes @ ..] = input else { return };
    let is_on = |bit: u8| *switches & (1 << bit) != 0;
    let echoes = is_on(0);
    let refuses = is_on(1);
    let is_short = is_on(2);
    let is_full = is_on(3);
    let keeps_working = is_on(4);
    let reads = is_on(5);
    let waits = is_on(6);
    let memory = ClientMemory::new(if is_short { 0 } else { 1 << 30 });
    let mut connection = MemoryConnection::new(&memory, Arc::default());
    let mut output = Vec::new();
    connection.script().echoes = echoes;
    connection.script().refusal = refuses.then_some(Status::NO_LEADER);
    connection.send(PREFACE);
    for part in bytes.chunks(if *piece == 0 { usize::MAX } else { usize::from(*piece) }) {
        connection.send(part);
        if let Some(call) = connection.script().calls.last_mut() {
            call.is_full = is_full && call.head.method.is_streaming();
            call.is_working = keeps_working;
        }
        connection.pass(Duration::from_secs(u64::from(waits)));
        if reads {
            output.extend(connection.read());
        }
    }
    output.extend(finish(connection, &memory).0);
    let mut rest = &output[..];
    while take_frame(&mut rest).is_some() {}
    assert!(rest.is_empty(), "the output ends within a frame");
}

/// Ends the input, and answers all calls. Returns the remaining output, and the requests that have reached the service.
fn finish(mut connection: MemoryConnection, memory: &ClientMemory) -> (Vec<u8>, Vec<(Method, Vec<u8>)>) {
    let mut output = connection.read();
    connection.stop();
    for call in &mut connection.script().calls {
        call.reply("");
        call.steps.push_back(Step::End(Status::OK));
    }
    connection.wake();
    for _ in 0..2 {
        output.extend(connection.read());
        connection.pass(LONG_TIME);
    }
    output.extend(connection.read());
    assert!(connection.is_closed(), "the connection outlives its input and its calls");
    let requests = connection.requests();
    drop(connection);
    assert!(is_released(memory), "memory is still charged");
    (output, requests)
}

/// The first byte is the length of the pieces that arrive.
fn gateway(input: &[u8]) {
    let [piece, bytes @ ..] = input else { return };
    let requests_in_pieces_of = |piece: usize| {
        let memory = ClientMemory::new(1 << 30);
        let mut connection = MemoryConnection::new(&memory, Arc::default());
        connection.script().echoes = true;
        for part in bytes.chunks(piece) {
            connection.send(part);
            connection.read();
        }
        finish(connection, &memory).1
    };
    let whole = requests_in_pieces_of(usize::MAX);
    let in_pieces = requests_in_pieces_of(usize::from(*piece).max(1));
    // Whether a refusal closes the connection depends on whether the body that was announced with `Expect` has arrived.
    let may_differ = bytes.starts_with(b"PRI") || bytes.windows(6).any(|word| word.eq_ignore_ascii_case(b"expect"));
    assert!(may_differ || whole == in_pieces, "{whole:?} became {in_pieces:?}");
    for (method, request) in &whole {
        check_decoding(*method, request);
    }
}

/// Each request is a byte for its method, whose highest bit means JSON, its length in two bytes, and its bytes.
fn messages(input: &[u8]) {
    for level in [2, LEVEL_MAX] {
        messages_at_level(input, level);
    }
}

fn messages_at_level(mut input: &[u8], level: u32) {
    let mut node = Node::on(fixture::open_with(1 << 20));
    node.level = level;
    let mut stream = CheckedStream::new(&node.values);
    for _ in 0..REQUESTS_MAX {
        let [choice, low, high, rest @ ..] = input else { return };
        let method = Method::ALL[usize::from(choice & 0x7f) % Method::ALL.len()];
        let length = usize::from(u16::from_le_bytes([*low, *high])).min(rest.len());
        let bytes = &rest[..length];
        input = &rest[length..];
        let request = if choice & 0x80 == 0 { Ok(bytes.to_vec()) } else { request_from_json(method, bytes) };
        let Ok(request) = request else { continue };
        check_decoding(method, &request);
        let reply = node.execute(method, &request).ok().map(|reply| (method, reply));
        let watched = stream.turn((method == Method::Watch).then_some(&request[..]));
        for (method, reply) in reply.into_iter().chain(watched.into_iter().map(|reply| (Method::Watch, reply))) {
            let text: String = JsonReply::new(method, reply, ["", ""]).collect();
            serde_json::from_str::<serde_json::Value>(&text).expect("the reply is valid JSON");
        }
    }
}

/// If the request is accepted, it means the same when it is encoded again.
fn check_decoding(method: Method, request: &[u8]) {
    macro_rules! check {
        ($($method:ident: $request:ty),+) => {
            match method {
                $(Method::$method => if let Ok(decoded) = decode::<$request>(request) {
                    assert!(decode(&prost::Message::encode_to_vec(&decoded)) == Ok(decoded));
                })+
            }
        };
    }
    check!(
        Range: RangeRequest, Put: PutRequest, DeleteRange: DeleteRangeRequest, Txn: TxnRequest,
        Compact: CompactionRequest, Watch: WatchRequest, LeaseGrant: LeaseGrantRequest, LeaseRevoke: LeaseRevokeRequest,
        LeaseKeepAlive: LeaseKeepAliveRequest, LeaseTimeToLive: LeaseTimeToLiveRequest, LeaseLeases: LeaseLeasesRequest,
        MemberList: MemberListRequest, Status: StatusRequest, Alarm: AlarmRequest, Authenticate: AuthenticateRequest,
        MoveLeader: MoveLeaderRequest, HashKV: HashKvRequest, Defragment: DefragmentRequest, Lock: LockRequest,
        Unlock: UnlockRequest, Campaign: CampaignRequest, Proclaim: ProclaimRequest, Leader: LeaderRequest,
        Observe: LeaderRequest, Resign: ResignRequest, Snapshot: SnapshotRequest
    );
}

#[cfg(test)]
mod tests;
