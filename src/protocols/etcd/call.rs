//! What the transport and the services know of each other. Everything here runs on the connection's thread, which
//! serves all calls of the connection, so nothing here may block.

use super::status::Status;
use crate::runtime::promise::Waker;
use crate::service::cluster::standing::Standing;
use crate::service::replies::chunks::ReplyChunks;
use apexkv_client::protocol::LARGEST_KEY;
use std::sync::LazyLock;
use std::time::Instant;

/// The methods that are served. Each needs a row in [`SERVED`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
    Compact,
    Watch,
    LeaseGrant,
    LeaseRevoke,
    LeaseKeepAlive,
    LeaseTimeToLive,
    LeaseLeases,
    MemberList,
    Status,
    Alarm,
    Authenticate,
    MoveLeader,
    HashKV,
    Defragment,
    Lock,
    Unlock,
    Campaign,
    Proclaim,
    Leader,
    Observe,
    Resign,
    Snapshot,
}

/// Each method with its gRPC path and its paths in the gateway, after its prefix.
pub(super) const SERVED: &[(Method, &str, &[&str])] = &[
    (Method::Range, "/etcdserverpb.KV/Range", &["kv/range"]),
    (Method::Put, "/etcdserverpb.KV/Put", &["kv/put"]),
    (Method::Txn, "/etcdserverpb.KV/Txn", &["kv/txn"]),
    (Method::DeleteRange, "/etcdserverpb.KV/DeleteRange", &["kv/deleterange"]),
    (Method::Compact, "/etcdserverpb.KV/Compact", &["kv/compaction"]),
    (Method::Watch, "/etcdserverpb.Watch/Watch", &["watch"]),
    (Method::LeaseGrant, "/etcdserverpb.Lease/LeaseGrant", &["lease/grant"]),
    (Method::LeaseRevoke, "/etcdserverpb.Lease/LeaseRevoke", &["lease/revoke", "kv/lease/revoke"]),
    (Method::LeaseKeepAlive, "/etcdserverpb.Lease/LeaseKeepAlive", &["lease/keepalive"]),
    (Method::LeaseTimeToLive, "/etcdserverpb.Lease/LeaseTimeToLive", &["lease/timetolive", "kv/lease/timetolive"]),
    (Method::LeaseLeases, "/etcdserverpb.Lease/LeaseLeases", &["lease/leases", "kv/lease/leases"]),
    (Method::MemberList, "/etcdserverpb.Cluster/MemberList", &["cluster/member/list"]),
    (Method::Status, "/etcdserverpb.Maintenance/Status", &["maintenance/status"]),
    (Method::Alarm, "/etcdserverpb.Maintenance/Alarm", &["maintenance/alarm"]),
    (Method::Authenticate, "/etcdserverpb.Auth/Authenticate", &["auth/authenticate"]),
    (Method::MoveLeader, "/etcdserverpb.Maintenance/MoveLeader", &["maintenance/transfer-leadership"]),
    (Method::HashKV, "/etcdserverpb.Maintenance/HashKV", &["maintenance/hashkv"]),
    (Method::Defragment, "/etcdserverpb.Maintenance/Defragment", &["maintenance/defragment"]),
    (Method::Snapshot, "/etcdserverpb.Maintenance/Snapshot", &["maintenance/snapshot"]),
    (Method::Lock, "/v3lockpb.Lock/Lock", &["lock/lock"]),
    (Method::Unlock, "/v3lockpb.Lock/Unlock", &["lock/unlock"]),
    (Method::Campaign, "/v3electionpb.Election/Campaign", &["election/campaign"]),
    (Method::Proclaim, "/v3electionpb.Election/Proclaim", &["election/proclaim"]),
    (Method::Leader, "/v3electionpb.Election/Leader", &["election/leader"]),
    (Method::Observe, "/v3electionpb.Election/Observe", &["election/observe"]),
    (Method::Resign, "/v3electionpb.Election/Resign", &["election/resign"]),
];

impl Method {
    /// In the order of their declaration.
    pub(crate) const ALL: [Method; SERVED.len()] = {
        let mut all = [Method::Range; SERVED.len()];
        let mut row = 0;
        while row < SERVED.len() {
            let (method, ..) = SERVED[row];
            all[method as usize] = method;
            row += 1;
        }
        all
    };

    pub(crate) fn name(self) -> &'static str {
        static NAMES: LazyLock<[String; Method::ALL.len()]> =
            LazyLock::new(|| Method::ALL.map(|method| format!("{method:?}")));
        &NAMES[self as usize]
    }

    /// Whether it has any number of requests and replies. All other methods are unary: they have one of each.
    pub(crate) fn is_streaming(self) -> bool {
        matches!(self, Method::Watch | Method::LeaseKeepAlive | Method::Observe | Method::Snapshot)
    }

    /// Whether it waits for what other clients do, which may take any time.
    pub(crate) fn waits(self) -> bool {
        matches!(self, Method::Watch | Method::Observe | Method::Lock | Method::Campaign)
    }

    /// Whether a call need not ever end.
    pub(crate) fn is_open_ended(self) -> bool {
        self.is_streaming() || self.waits()
    }

    /// Whether it belongs to the Lock or the Election service.
    pub(crate) fn is_recipe(self) -> bool {
        use Method::*;
        matches!(self, Lock | Unlock | Campaign | Proclaim | Leader | Observe | Resign)
    }

    /// Returns the memory with which a recipe builds one KV call from a request of `length` bytes. It copies the value
    /// a few times, and the name for each of its keys and ranges.
    pub(crate) fn recipe_bytes(self, length: usize) -> usize {
        let value_bytes = if matches!(self, Method::Campaign | Method::Proclaim) { length } else { 0 };
        if self.is_recipe() { 4 * value_bytes + 12 * length.min(LARGEST_KEY) } else { 0 }
    }
}

/// The kind of a client, which decides how it can be sent to another node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Library {
    /// gRPC for Go, on which etcd's own client is built.
    Go,
    /// Another library of the gRPC project. It repeats a call whose stream is refused, but only once.
    Grpc,
    #[default]
    Other,
}

/// What a call starts with.
pub(crate) struct Head {
    pub(crate) method: Method,
    /// From `grpc-timeout`.
    pub(crate) deadline: Option<Instant>,
    /// From `token` or `authorization`. It is as sensitive as a secret.
    pub(crate) token: Option<Vec<u8>>,
    /// From `hasleader`: the client prefers an error to waiting for a leader.
    pub(crate) requires_leader: bool,
    /// From this standing of the node on, the call does not wait for a leader.
    pub(crate) leaves_at: Standing,
    pub(crate) is_grpc: bool,
    /// Makes the connection's thread poll this call, and none of its others.
    pub(crate) wake: Waker,
}

/// Answers the calls of one connection.
pub(crate) trait Service {
    /// Starts a call. Its requests follow.
    fn open(&mut self, head: Head) -> Result<Box<dyn Call>, Status>;

    /// Whether the connection must be closed once its calls are answered.
    fn must_close(&self) -> bool;

    /// Whether a reply, for any client of this node, waits for output memory.
    fn lacks_memory(&self) -> bool;

    /// The body of `GET /version`.
    fn version(&self) -> String;

    /// Whether `GET /health` succeeds, or why not. If `is_serializable`, the other nodes do not matter.
    fn health(&self, is_serializable: bool) -> Result<(), String>;

    fn standing(&self) -> Standing;

    /// Makes [`Service::is_shunned`] true for a moment, for all connections from this client's address.
    fn shun(&self);

    /// Whether a new connection should fail, so that its client tries the next node.
    fn is_shunned(&self) -> bool;

    /// Counts a call that has failed for lack of a login or a permission.
    fn count_denial(&self);
}

/// One call, unary or streaming. Dropping it abandons the replies.
pub(crate) trait Call {
    /// Whether a stream can take another request. If not, the client gets no window.
    fn wants_request(&self) -> bool;

    /// Takes a request, as protobuf.
    fn receive(&mut self, message: Vec<u8>);

    /// The client has sent its last request.
    fn end_requests(&mut self);

    /// Returns what to send next. It is called only while the stream has no unsent reply, after requests and after each
    /// wake-up, until it returns something other than a message. A unary call is polled only once it has its request,
    /// and ends with its message.
    fn poll(&mut self, now: Instant) -> Step;

    /// The client has gone. Returns whether work for this call is still under way: then the call counts against the
    /// connection's limit, and is asked again after each wake-up.
    fn cancel(&mut self) -> bool;

    /// The connection is about to be closed. Returns whether the call will end by itself in a moment.
    fn wind_down(&mut self) -> bool {
        false
    }

    /// Whether the stream must be reset, because others need the memory of its unsent reply. Asked after each wake-up
    /// while it has one.
    fn is_evicted(&self) -> bool {
        false
    }
}

/// The result of [`Call::poll`].
pub(crate) enum Step {
    /// Nothing to send. Poll again after a wake-up or a request, and at this time at the latest.
    Pending(Option<Instant>),
    Message(ReplyMessage),
    /// The call is over.
    End(Status),
}

/// A reply, as protobuf.
pub(crate) struct ReplyMessage {
    pub(crate) bytes: Vec<u8>,
    /// What follows `bytes` in the large reply to a unary gRPC call.
    pub(crate) rest: Option<Box<dyn ReplyChunks>>,
    /// Its share of a memory budget. The transport drops it once the bytes are sent.
    pub(crate) reservation: Option<Box<dyn Send>>,
}
