//! The etcd v3 API, as gRPC and as the JSON gateway.
//!
//! The transport turns a connection into calls, whose messages are protobuf whichever way they arrived. The services
//! answer them. The two meet in [`call`].

mod call;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod header;
mod kv;
mod messages;
mod metrics;
mod service;
mod status;
mod transport;
mod watch;

pub(crate) use header::Headers;
pub(crate) use kv::compact_revision;
#[cfg(test)]
pub(crate) use kv::fixture::put_procedure;
pub(crate) use metrics::EtcdMetrics;
pub(crate) use service::{ForwardedCalls, Services};
pub(crate) use transport::{refusal, serve};
