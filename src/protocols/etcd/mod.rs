//! The etcd v3 API, as gRPC and as the JSON gateway.
//!
//! The transport turns a connection into calls, whose messages are protobuf whichever way they arrived. The services answer them. The two
//! meet in [`call`].

#![allow(dead_code)]

mod call;
mod kv;
mod messages;
mod metrics;
mod status;
mod transport;
pub(crate) mod unserved;

pub(crate) use metrics::EtcdMetrics;
pub(crate) use transport::{refusal, serve};
