//! Client limits, and the cluster information that appears in replies.

use crate::replica::admission::AdmissionControl;
use crate::service::budgets::input_budget::InputBudget;
use crate::service::budgets::memory::{ClientMemory, Share};
use crate::service::limits::Limits;
use crate::service::pubsub::Channels;
use crate::service::scripts::script_cache::ScriptCache;
use crate::service::session::SharedState;
use crate::service::users::Users;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

pub use crate::service::cluster::clock::{PublishedTime, machine_clock, machine_time};
pub use crate::service::cluster::node_view::{NodeInfo, NodeView, SentinelPort};

/// The limit of [`ClientLimits::queued`].
const SESSION_BYTES_MAX: usize = 512 << 20;

/// The limits that a client can hit. The last fields are not limits, but state that all connections share.
#[derive(Clone)]
pub struct ClientLimits {
    /// Longest key in bytes (`--max-key-bytes`).
    pub key_bytes_max: u32,
    /// Longest value in bytes (`--max-value-bytes`).
    pub value_bytes_max: u32,
    /// Connections served at a time (`--max-connections`).
    pub connections_max: usize,
    /// A client that has been idle for less time is not evicted at the connection limit.
    pub idle_time: Duration,
    /// The default timeout of native requests (`--request-timeout`).
    pub request_timeout: Duration,
    /// Timeout of a command of the Redis protocol (`--redis-timeout`). Some libraries give up after a second, and send
    /// a write again.
    pub redis_timeout: Duration,
    /// How long a frame may take from its first byte to its last.
    pub frame_time: Duration,
    /// `frame_time` is extended by one second for this many bytes received.
    pub frame_bytes_per_second: usize,
    /// How long to wait for the request id of an oversized frame. The error reply needs it.
    pub doomed_time: Duration,
    /// A client that reads none of its replies for this long is closed.
    pub stall_time: Duration,
    /// After a protocol error, input is discarded for this long before the connection is closed.
    pub drain_time: Duration,
    /// The maximum bytes that are discarded from a connection over the connection limit.
    pub drain_bytes: usize,
    /// The memory for all receive buffers above 64 KiB. When it is used up, only the oldest frame may grow.
    pub receive_bytes_total: usize,
    /// While a connection has this many bytes of unsent replies, its requests are neither received nor served. Large
    /// replies are built in chunks, so they exceed the limit by at most one chunk.
    pub unsent_bytes: usize,
    /// While all connections together have more unsent bytes than this, reads wait, and the slowest client is evicted.
    pub unsent_bytes_total: usize,
    /// While this many requests of a connection are open, no more are received.
    pub unanswered_requests: usize,
    /// While this many bytes of a connection's requests wait for the Raft thread, no more are received.
    pub unanswered_bytes: usize,
    /// The maximum bytes of all requests that wait for the Raft thread, including a fixed overhead for each. Further
    /// requests wait until their timeout. A request of any size is admitted while none is in flight.
    pub in_flight_bytes: usize,
    /// How long the port waits for open requests when it stops.
    pub stop_time: Duration,
    /// The Sentinel port, if there is one.
    pub sentinel: Option<SentinelPort>,
    /// Addresses of the cluster's members, which may take more than half of the connection slots.
    pub members: Arc<Mutex<Vec<IpAddr>>>,
    /// The leader time, by which keys expire.
    pub time: Arc<PublishedTime>,
    /// The subscriptions of Redis clients.
    pub channels: Arc<Channels>,
    /// The scripts that Redis clients may call by their SHA-1.
    pub scripts: Arc<ScriptCache>,
    /// Bytes that connections hold for MULTI, WATCH and subscriptions.
    pub queued: Arc<AtomicUsize>,
    /// Users and their permissions.
    pub users: Arc<Users>,
}

impl ClientLimits {
    pub(super) fn shared(&self) -> SharedState {
        let limits = Limits {
            key_bytes_max: self.key_bytes_max,
            value_bytes_max: self.value_bytes_max,
            // An application cannot set these, so its endless scripts end as soon as they always did.
            command_time: Duration::from_millis(500),
            command_memory: Limits::default().command_memory,
            piece_bytes: Limits::default().piece_bytes,
            txn_ops_max: Limits::default().txn_ops_max,
            token_ttl: Limits::default().token_ttl,
            connections_max: self.connections_max.into(),
            idle_time: self.idle_time,
            request_timeout: self.request_timeout,
            redis_timeout: self.redis_timeout,
            is_redis_timeout_default: false,
            frame_time: self.frame_time,
            frame_bytes_per_second: self.frame_bytes_per_second,
            oversized_time: self.doomed_time,
            stall_time: self.stall_time,
            pause_time: Duration::ZERO,
            linger_time: self.drain_time,
            linger_bytes: self.drain_bytes,
            unsent_bytes: self.unsent_bytes,
            unanswered_requests: self.unanswered_requests,
            unanswered_bytes: self.unanswered_bytes,
            stop_time: self.stop_time,
        };
        SharedState {
            limits,
            time: Arc::clone(&self.time),
            channels: Arc::clone(&self.channels),
            scripts: Arc::clone(&self.scripts),
            ..SharedState::default()
        }
    }

    pub(super) fn memory(&self) -> ClientMemory {
        ClientMemory {
            input: Arc::new(InputBudget::new(self.receive_bytes_total)),
            in_flight: Arc::new(AdmissionControl::new(self.in_flight_bytes)),
            output: Share::new(self.unsent_bytes_total, Arc::default()),
            session: Share::new(SESSION_BYTES_MAX, Arc::clone(&self.queued)),
            // An embedded port serves no watches.
            watch: Share::new(0, Arc::default()),
            message: Share::new(self.unsent_bytes_total / 2, Arc::default()),
            recovered: Share::new(self.unsent_bytes_total / 2, Arc::default()),
            message_holders: Arc::default(),
        }
    }
}

impl Default for ClientLimits {
    fn default() -> ClientLimits {
        let limits = Limits::default();
        ClientLimits {
            key_bytes_max: limits.key_bytes_max,
            value_bytes_max: limits.value_bytes_max,
            connections_max: limits.connections_max.get(),
            idle_time: limits.idle_time,
            request_timeout: limits.request_timeout,
            redis_timeout: limits.redis_timeout,
            frame_time: limits.frame_time,
            frame_bytes_per_second: limits.frame_bytes_per_second,
            doomed_time: limits.oversized_time,
            stall_time: limits.stall_time,
            drain_time: limits.linger_time,
            drain_bytes: limits.linger_bytes,
            unsent_bytes: limits.unsent_bytes,
            unanswered_requests: limits.unanswered_requests,
            unanswered_bytes: limits.unanswered_bytes,
            stop_time: limits.stop_time,
            receive_bytes_total: 512 << 20,
            unsent_bytes_total: 512 << 20,
            in_flight_bytes: 256 << 20,
            sentinel: None,
            members: Arc::default(),
            time: Arc::default(),
            channels: Arc::default(),
            scripts: Arc::default(),
            queued: Arc::default(),
            users: Arc::default(),
        }
    }
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::NodeInfo as Facts;
