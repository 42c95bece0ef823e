//! A unary call, decoded and checked as far as any node can.

use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::kv;
use crate::protocols::etcd::messages::{
    AlarmAction, AlarmRequest, HashKvRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberListRequest, MoveLeaderRequest, StatusRequest, decode,
};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_LEASE_TTL_MAX, ETCD_LEASE_TTL_MIN, Limits};

const NO_ALARMS: Status = Status::constant(
    Code::Unimplemented,
    "ApexKV has no alarms to raise: a node with a full disk resumes by itself, and `apexkv-client status` shows any \
     trouble",
);
const NEGATIVE_ID: Status = Status::constant(
    Code::InvalidArgument,
    "ApexKV has no negative lease ids; name a positive one, or 0 to let the server choose",
);

pub(super) enum Operation {
    Read(kv::Read),
    Write(kv::Write),
    Lease(LeaseOperation),
    /// Checks the identity of the call. The secret stays on the client's node.
    Authenticate,
    MemberList {
        is_linearizable: bool,
    },
    Status,
    Alarm,
    /// To the member with this id.
    MoveLeader(u64),
    /// At this revision.
    HashKv(i64),
    Defragment,
}

/// Where an operation runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// On the client's node, which it describes.
    Local,
    /// On the client's node if its state is good enough, otherwise at the leader.
    Anywhere,
    Leader,
}

impl Operation {
    /// Decodes a request. For a keep-alive stream, that is one of its requests.
    pub(super) fn decode(method: Method, message: &[u8], limits: &Limits) -> Result<Operation, Status> {
        Ok(match method {
            Method::Range | Method::Put | Method::DeleteRange | Method::Txn | Method::Compact => {
                match kv::plan(method, message, limits)? {
                    kv::Plan::Read(read) => Operation::Read(read),
                    kv::Plan::Write(write) => Operation::Write(write),
                }
            }
            Method::LeaseGrant => Operation::Lease(LeaseOperation::grant(decode(message)?)?),
            Method::LeaseRevoke => Operation::Lease(LeaseOperation::Revoke(decode(message)?)),
            Method::LeaseKeepAlive => Operation::Lease(LeaseOperation::KeepAlive(decode(message)?)),
            Method::LeaseTimeToLive => Operation::Lease(LeaseOperation::TimeToLive(decode(message)?)),
            Method::LeaseLeases => Operation::Lease(LeaseOperation::List(decode(message)?)),
            Method::Authenticate => Operation::Authenticate,
            Method::MemberList => {
                Operation::MemberList { is_linearizable: decode::<MemberListRequest>(message)?.linearizable }
            }
            Method::Status => {
                decode::<StatusRequest>(message)?;
                Operation::Status
            }
            Method::Alarm if decode::<AlarmRequest>(message)?.action == AlarmAction::Activate as i32 => {
                return Err(NO_ALARMS);
            }
            Method::Alarm => Operation::Alarm,
            Method::MoveLeader => Operation::MoveLeader(decode::<MoveLeaderRequest>(message)?.target_id),
            Method::HashKV => Operation::HashKv(decode::<HashKvRequest>(message)?.revision),
            Method::Defragment => Operation::Defragment,
            other => return Err(Status::new(Code::Internal, format!("{other:?} is not a single operation"))),
        })
    }

    /// The memory of its lists, which is many times their length in the request.
    pub(super) fn list_bytes(&self) -> usize {
        match self {
            Operation::Read(read) => read.list_bytes(),
            Operation::Write(write) => write.list_bytes(),
            _ => 0,
        }
    }

    pub(super) fn placement(&self) -> Placement {
        match self {
            Operation::Status
            | Operation::Alarm
            | Operation::HashKv(_)
            | Operation::Defragment
            | Operation::MemberList { is_linearizable: false } => Placement::Local,
            Operation::Read(read) if read.is_serializable() => Placement::Anywhere,
            _ => Placement::Leader,
        }
    }

    /// Whether it must not run twice. A second keep-alive only makes a lease last as long as a later first one would.
    pub(super) fn writes(&self) -> bool {
        matches!(self, Operation::Write(_) | Operation::Lease(LeaseOperation::Grant { .. } | LeaseOperation::Revoke(_)))
    }
}

/// A request of the Lease service. A negative id names a lease that cannot exist.
#[derive(Clone)]
pub(super) enum LeaseOperation {
    /// The id is 0 if the server chooses it. The TTL is in seconds.
    Grant {
        id: u64,
        ttl: i64,
        without_owner: bool,
    },
    Revoke(LeaseRevokeRequest),
    KeepAlive(LeaseKeepAliveRequest),
    TimeToLive(LeaseTimeToLiveRequest),
    List(LeaseLeasesRequest),
}

impl LeaseOperation {
    fn grant(request: LeaseGrantRequest) -> Result<LeaseOperation, Status> {
        if request.ttl > ETCD_LEASE_TTL_MAX {
            return Err(Status::LEASE_TTL_TOO_LARGE);
        }
        Ok(LeaseOperation::Grant {
            id: u64::try_from(request.id).map_err(|_| NEGATIVE_ID)?,
            ttl: request.ttl.max(ETCD_LEASE_TTL_MIN),
            without_owner: request.without_owner,
        })
    }
}
