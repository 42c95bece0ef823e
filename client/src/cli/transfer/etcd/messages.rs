//! The messages of etcd's `rpc.proto` that a copy needs, with only the fields that it uses.

use prost::Message;

#[derive(Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = 1)]
    pub(super) cluster_id: u64,
    #[prost(int64, tag = 3)]
    pub(super) revision: i64,
}

#[derive(Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(super) range_end: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub(super) limit: i64,
    #[prost(int64, tag = 4)]
    pub(super) revision: i64,
}

#[derive(Message)]
pub(super) struct RangeResponse {
    #[prost(message, optional, tag = 1)]
    pub(super) header: Option<ResponseHeader>,
    #[prost(message, repeated, tag = 2)]
    pub(super) kvs: Vec<KeyValue>,
    #[prost(bool, tag = 3)]
    pub(super) more: bool,
    #[prost(int64, tag = 4)]
    pub(super) count: i64,
}

#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "vec", tag = 1)]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = 5)]
    pub(super) value: Vec<u8>,
    #[prost(int64, tag = 6)]
    pub(super) lease: i64,
}

#[derive(Message)]
pub(super) struct LeaseTimeToLiveRequest {
    #[prost(int64, tag = 1)]
    pub(super) id: i64,
}

#[derive(Message)]
pub(super) struct LeaseTimeToLiveResponse {
    /// In seconds, rounded down; negative if the lease is gone.
    #[prost(int64, tag = 3)]
    pub(super) ttl: i64,
    #[prost(int64, tag = 4)]
    pub(super) granted_ttl: i64,
}

#[derive(Message)]
pub(super) struct AuthenticateRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub(super) name: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub(super) password: Vec<u8>,
}

#[derive(Message)]
pub(super) struct AuthenticateResponse {
    #[prost(string, tag = 2)]
    pub(super) token: String,
}
