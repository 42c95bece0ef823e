//! The messages of etcd's `rpc.proto` that `import` and `move` need, with only the fields that they use. Optional
//! fields stand for the alternatives of a `oneof`, and `()` for a message without fields.

use prost::Message;

#[derive(Message)]
pub(crate) struct ResponseHeader {
    #[prost(uint64, tag = 1)]
    pub(crate) cluster_id: u64,
    #[prost(uint64, tag = 2)]
    pub(crate) member_id: u64,
    #[prost(int64, tag = 3)]
    pub(crate) revision: i64,
}

#[derive(Message)]
pub(crate) struct RangeRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) range_end: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub(crate) limit: i64,
    #[prost(int64, tag = 4)]
    pub(crate) revision: i64,
    #[prost(bool, tag = 8)]
    pub(crate) keys_only: bool,
    #[prost(bool, tag = 9)]
    pub(crate) count_only: bool,
}

#[derive(Message)]
pub(crate) struct RangeResponse {
    #[prost(message, optional, tag = 1)]
    pub(crate) header: Option<ResponseHeader>,
    #[prost(message, repeated, tag = 2)]
    pub(crate) kvs: Vec<KeyValue>,
    #[prost(bool, tag = 3)]
    pub(crate) more: bool,
    #[prost(int64, tag = 4)]
    pub(crate) count: i64,
}

#[derive(Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) key: Vec<u8>,
    #[prost(int64, tag = 2)]
    pub(crate) create_revision: i64,
    #[prost(int64, tag = 3)]
    pub(crate) mod_revision: i64,
    #[prost(bytes = "vec", tag = 5)]
    pub(crate) value: Vec<u8>,
    #[prost(int64, tag = 6)]
    pub(crate) lease: i64,
}

#[derive(Message)]
pub(crate) struct PutRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) value: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub(crate) lease: i64,
}

#[derive(Message)]
pub(crate) struct DeleteRangeRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) key: Vec<u8>,
}

/// A test for equality.
#[derive(Message)]
pub(crate) struct Compare {
    /// 0 compares the version, 2 the `mod_revision`, and 3 the value.
    #[prost(int32, tag = 2)]
    pub(crate) target: i32,
    #[prost(bytes = "vec", tag = 3)]
    pub(crate) key: Vec<u8>,
    #[prost(int64, optional, tag = 4)]
    pub(crate) version: Option<i64>,
    #[prost(int64, optional, tag = 6)]
    pub(crate) mod_revision: Option<i64>,
    #[prost(bytes = "vec", optional, tag = 7)]
    pub(crate) value: Option<Vec<u8>>,
}

#[derive(Message)]
pub(crate) struct RequestOp {
    #[prost(message, optional, tag = 1)]
    pub(crate) range: Option<RangeRequest>,
    #[prost(message, optional, tag = 2)]
    pub(crate) put: Option<PutRequest>,
    #[prost(message, optional, tag = 3)]
    pub(crate) delete: Option<DeleteRangeRequest>,
}

#[derive(Message)]
pub(crate) struct ResponseOp {
    #[prost(message, optional, tag = 1)]
    pub(crate) range: Option<RangeResponse>,
}

#[derive(Message)]
pub(crate) struct TxnRequest {
    #[prost(message, repeated, tag = 1)]
    pub(crate) compare: Vec<Compare>,
    #[prost(message, repeated, tag = 2)]
    pub(crate) success: Vec<RequestOp>,
    #[prost(message, repeated, tag = 3)]
    pub(crate) failure: Vec<RequestOp>,
}

#[derive(Message)]
pub(crate) struct TxnResponse {
    #[prost(message, optional, tag = 1)]
    pub(crate) header: Option<ResponseHeader>,
    #[prost(bool, tag = 2)]
    pub(crate) succeeded: bool,
    #[prost(message, repeated, tag = 3)]
    pub(crate) responses: Vec<ResponseOp>,
}

#[derive(Message)]
pub(crate) struct CompactionRequest {
    #[prost(int64, tag = 1)]
    pub(crate) revision: i64,
    /// Only ApexKV has this field. Without it, the watch of a single key resumes if the key looks unchanged.
    #[prost(bool, tag = 1000)]
    pub(crate) raises_watch_floor: bool,
}

#[derive(Message)]
pub(crate) struct WatchRequest {
    #[prost(message, optional, tag = 1)]
    pub(crate) create: Option<WatchCreateRequest>,
    #[prost(message, optional, tag = 3)]
    pub(crate) progress: Option<()>,
}

#[derive(Message)]
pub(crate) struct WatchCreateRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) range_end: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub(crate) start_revision: i64,
}

#[derive(Message)]
pub(crate) struct WatchResponse {
    #[prost(message, optional, tag = 1)]
    pub(crate) header: Option<ResponseHeader>,
    #[prost(bool, tag = 4)]
    pub(crate) canceled: bool,
    #[prost(string, tag = 6)]
    pub(crate) cancel_reason: String,
    #[prost(message, repeated, tag = 11)]
    pub(crate) events: Vec<Event>,
}

#[derive(Message)]
pub(crate) struct Event {
    #[prost(message, optional, tag = 2)]
    pub(crate) kv: Option<KeyValue>,
}

/// The request to renew or revoke a lease, and an item of the list of leases.
#[derive(Message)]
pub(crate) struct LeaseId {
    #[prost(int64, tag = 1)]
    pub(crate) id: i64,
}

#[derive(Message)]
pub(crate) struct LeaseGrantRequest {
    #[prost(int64, tag = 1)]
    pub(crate) ttl: i64,
    #[prost(int64, tag = 2)]
    pub(crate) id: i64,
    /// Only ApexKV has this field, and owners of leases.
    #[prost(bool, tag = 1000)]
    pub(crate) without_owner: bool,
}

#[derive(Message)]
pub(crate) struct LeaseKeepAliveResponse {
    /// In seconds, or 0 if the lease is gone.
    #[prost(int64, tag = 3)]
    pub(crate) ttl: i64,
}

#[derive(Message)]
pub(crate) struct LeaseLeasesResponse {
    #[prost(message, repeated, tag = 2)]
    pub(crate) leases: Vec<LeaseId>,
}

#[derive(Message)]
pub(crate) struct LeaseTimeToLiveRequest {
    #[prost(int64, tag = 1)]
    pub(crate) id: i64,
    #[prost(bool, tag = 2)]
    pub(crate) keys: bool,
}

#[derive(Message)]
pub(crate) struct LeaseTimeToLiveResponse {
    /// In seconds, rounded down. Negative if the lease is gone.
    #[prost(int64, tag = 3)]
    pub(crate) ttl: i64,
    #[prost(int64, tag = 4)]
    pub(crate) granted_ttl: i64,
    #[prost(bytes = "vec", repeated, tag = 5)]
    pub(crate) keys: Vec<Vec<u8>>,
}

#[derive(Message)]
pub(crate) struct AlarmRequest {
    #[prost(int32, tag = 1)]
    pub(crate) action: i32,
    #[prost(uint64, tag = 2)]
    pub(crate) member_id: u64,
    #[prost(int32, tag = 3)]
    pub(crate) alarm: i32,
}

#[derive(Message)]
pub(crate) struct AlarmResponse {
    #[prost(message, repeated, tag = 2)]
    pub(crate) alarms: Vec<AlarmMember>,
}

#[derive(Message)]
pub(crate) struct AlarmMember {
    #[prost(uint64, tag = 1)]
    pub(crate) member_id: u64,
    #[prost(int32, tag = 2)]
    pub(crate) alarm: i32,
}

#[derive(Message)]
pub(crate) struct StatusResponse {
    #[prost(string, tag = 2)]
    pub(crate) version: String,
}

#[derive(Message)]
pub(crate) struct AuthenticateRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(crate) name: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) password: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct AuthenticateResponse {
    #[prost(string, tag = 2)]
    pub(crate) token: String,
}
