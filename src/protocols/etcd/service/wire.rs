//! The encoding of unary calls on the forwarding link.
//!
//! The context of a call is its method, and its request is the client's protobuf. The reply is the protobuf for the
//! client, or a gRPC code (1 byte) and a text. Its envelope has the leader's applied index. "No leader" means that the
//! call had no effect, and "request timed out" says nothing about that.

use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::replies::format::ReplySummary;
use apexkv_client::protocol::Status as Summary;

/// The methods that are forwarded. Their positions are their numbers on the link, so further ones go to the end.
const METHODS: [Method; 13] = [
    Method::Range,
    Method::Put,
    Method::DeleteRange,
    Method::Txn,
    Method::Compact,
    Method::LeaseGrant,
    Method::LeaseRevoke,
    Method::LeaseKeepAlive,
    Method::LeaseTimeToLive,
    Method::LeaseLeases,
    Method::MemberList,
    Method::Authenticate,
    Method::MoveLeader,
];

const UNKNOWN_METHOD: Status =
    Status::constant(Code::Unimplemented, "the leader does not know this method; upgrade all nodes");

pub(super) fn context_of(method: Method) -> u64 {
    METHODS.iter().position(|listed| *listed == method).unwrap_or(METHODS.len()) as u64
}

pub(super) fn method_of(context: u64) -> Result<Method, Status> {
    METHODS.get(context as usize).copied().ok_or(UNKNOWN_METHOD)
}

/// Encodes the result of a call. `index` is the leader's applied index.
pub(super) fn write_reply(result: Result<ReplyMessage, Status>, index: u64) -> (ReplySummary, Vec<u8>) {
    match result {
        Ok(message) => (ReplySummary { status: Summary::Ok, index }, message.bytes),
        Err(Status { code, message }) => {
            (ReplySummary { status: Summary::Error, index }, [&[code as u8], message.as_bytes()].concat())
        }
    }
}

/// Returns the error in the leader's reply, if it is one.
pub(super) fn read_error(summary: ReplySummary, bytes: &[u8]) -> Option<Status> {
    use Code::{
        Cancelled, DataLoss, DeadlineExceeded, FailedPrecondition, Internal, InvalidArgument, NotFound, OutOfRange,
        PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable, Unimplemented, Unknown,
    };
    if summary.status == Summary::Ok {
        return None;
    }
    let (number, text) = bytes.split_first()?;
    let codes = [
        Cancelled,
        InvalidArgument,
        DeadlineExceeded,
        NotFound,
        PermissionDenied,
        ResourceExhausted,
        FailedPrecondition,
        OutOfRange,
        Unimplemented,
        Internal,
        Unavailable,
        DataLoss,
        Unauthenticated,
    ];
    let code = codes.into_iter().find(|code| *code as u8 == *number).unwrap_or(Unknown);
    Some(Status::new(code, String::from_utf8_lossy(text).into_owned()))
}
