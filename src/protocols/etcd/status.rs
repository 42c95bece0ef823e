//! The outcome of a call. Clients compare the texts, so those that etcd has are etcd's.

use crate::service::fault::Fault;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::feature::{Feature, NeedsUpgrade};
use crate::storage::files::membership::LEVEL;
use apexkv_client::user::Need;
use std::borrow::Cow;

/// A gRPC status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// A code with its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) code: Code,
    pub(crate) message: Cow<'static, str>,
}

impl Status {
    pub(crate) const REPLY_TOO_LONG: Status =
        Status::constant(Code::ResourceExhausted, "a reply has at most 2 GiB; work on the range in pages");
    pub(crate) const OK: Status = Status::constant(Code::Ok, "");
    pub(crate) const NO_REQUEST: Status = Status::constant(Code::Internal, "the call has ended without a request");
    pub(crate) const NO_LEADER: Status = Status::constant(Code::Unavailable, "etcdserver: no leader");
    /// The only error of a write that may have taken effect: clients take all others to mean that it has not.
    pub(crate) const TIMED_OUT: Status = Status::constant(Code::Unavailable, "etcdserver: request timed out");
    pub(crate) const STOPPED: Status = Status::constant(Code::Unavailable, "etcdserver: server stopped");
    pub(crate) const NO_SPACE: Status =
        Status::constant(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
    pub(crate) const NO_MEMORY: Status = Status::constant(
        Code::ResourceExhausted,
        "the call needs more memory than the node has free; use smaller ranges, or add memory",
    );
    pub(crate) const TOO_MANY_REQUESTS: Status =
        Status::constant(Code::ResourceExhausted, "etcdserver: too many requests");
    pub(crate) const COMPACTED: Status =
        Status::constant(Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted");
    pub(crate) const FUTURE_REVISION: Status =
        Status::constant(Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision");
    pub(crate) const LEASE_NOT_FOUND: Status =
        Status::constant(Code::NotFound, "etcdserver: requested lease not found");
    pub(crate) const LEASE_EXISTS: Status =
        Status::constant(Code::FailedPrecondition, "etcdserver: lease already exists");
    pub(crate) const LEASE_TTL_TOO_LARGE: Status =
        Status::constant(Code::OutOfRange, "etcdserver: too large lease TTL");
    pub(crate) const EMPTY_KEY: Status = Status::constant(Code::InvalidArgument, "etcdserver: key is not provided");
    pub(crate) const KEY_NOT_FOUND: Status = Status::constant(Code::InvalidArgument, "etcdserver: key not found");
    pub(crate) const VALUE_PROVIDED: Status = Status::constant(Code::InvalidArgument, "etcdserver: value is provided");
    pub(crate) const LEASE_PROVIDED: Status = Status::constant(Code::InvalidArgument, "etcdserver: lease is provided");
    pub(crate) const INVALID_SORT: Status = Status::constant(Code::InvalidArgument, "etcdserver: invalid sort option");
    pub(crate) const DUPLICATE_KEY: Status =
        Status::constant(Code::InvalidArgument, "etcdserver: duplicate key given in txn request");
    pub(crate) const TOO_MANY_OPERATIONS: Status =
        Status::constant(Code::InvalidArgument, "etcdserver: too many operations in txn request");
    pub(crate) const TOO_LARGE: Status = Status::constant(Code::InvalidArgument, "etcdserver: request is too large");
    pub(crate) const PERMISSION_DENIED: Status =
        Status::constant(Code::PermissionDenied, "etcdserver: permission denied");
    pub(crate) const USER_EMPTY: Status = Status::constant(Code::InvalidArgument, "etcdserver: user name is empty");
    pub(crate) const INVALID_TOKEN: Status = Status::constant(Code::Unauthenticated, "etcdserver: invalid auth token");
    pub(crate) const WRONG_SECRET: Status =
        Status::constant(Code::InvalidArgument, "etcdserver: authentication failed, invalid user ID or password");

    /// etcd gives two of its denials the code of a malformed request.
    pub(crate) fn is_denial(&self) -> bool {
        matches!(self.code, Code::PermissionDenied | Code::Unauthenticated)
            || *self == Status::USER_EMPTY
            || *self == Status::WRONG_SECRET
    }

    /// The leader runs release 0.1.0, so the cluster is at the first feature level.
    pub(crate) fn old_leader() -> Status {
        NeedsUpgrade { feature: Feature::Etcd, level: LEVEL }.into()
    }

    pub(crate) const fn constant(code: Code, message: &'static str) -> Status {
        Status { code, message: Cow::Borrowed(message) }
    }

    pub(crate) fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Status {
        Status { code, message: message.into() }
    }

    /// The error for a reply that needs more than all the `memory` for replies.
    pub(crate) fn reply_exceeds(memory: usize) -> Status {
        let text = format!(
            "the reply needs more than {} MiB of memory; set a limit, and read the range in pages",
            memory >> 20
        );
        Status::new(Code::ResourceExhausted, text)
    }

    /// The refusal of a call that has crashed another node. Clients do not retry after this code.
    pub(super) fn banned(fault: Fault) -> Status {
        Status::new(Code::FailedPrecondition, fault.text)
    }
}

/// Returns the error for a client that lacks a permission. Clients that have a secret log in again after the first two.
pub(crate) fn denial(principal: &Principal) -> Status {
    match principal.identity {
        ClientIdentity::Anonymous => Status::USER_EMPTY,
        ClientIdentity::LoggedIn { .. } if !principal.permissions().include(Need::User) => Status::INVALID_TOKEN,
        _ => Status::PERMISSION_DENIED,
    }
}

impl From<NeedsUpgrade> for Status {
    fn from(refusal: NeedsUpgrade) -> Status {
        Status::new(Code::FailedPrecondition, refusal.to_string())
    }
}
