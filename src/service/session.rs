//! A client's session, and the state that commands share besides the keys.

use crate::service::clock::PublishedTime;
use crate::service::cursors::Cursors;
use crate::service::etcd_urls::EtcdUrls;
use crate::service::export_slots::ExportSlots;
use crate::service::limits::Limits;
use crate::service::lookups::LookupCounts;
use crate::service::pubsub::Channels;
use crate::service::reply_queue::ReplyQueue;
use crate::service::script_cache::ScriptCache;
use crate::service::standing::PublishedStanding;
use crate::service::users::caller::Caller;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The default Redis timeout covers an election that begins this much later. It grows only beyond that, because above a
/// second some libraries resend a write.
const COVERED_DELAY: Duration = Duration::from_millis(300);

/// The two ends of a client's connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketAddresses {
    pub(crate) client: SocketAddr,
    pub(crate) server: SocketAddr,
}

/// The protocol-independent state of a connected client.
#[derive(Clone)]
pub(crate) struct ClientSession {
    pub(crate) caller: Arc<Caller>,
    pub(crate) replies: Arc<ReplyQueue>,
    /// `None` if the client had already disconnected when the session began.
    pub(crate) addresses: Option<SocketAddresses>,
}

/// The state of a node that commands use and that is not in the log.
#[derive(Default)]
pub(crate) struct SharedState {
    pub(crate) limits: Limits,
    pub(crate) time: Arc<PublishedTime>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) scripts: Arc<ScriptCache>,
    pub(crate) cursors: Cursors,
    pub(crate) standing: PublishedStanding,
    pub(crate) exports: Arc<ExportSlots>,
    pub(crate) lookups: LookupCounts,
    pub(crate) collection_ids: CollectionIds,
    pub(crate) etcd_urls: EtcdUrls,
    /// The number of clients that wait in a blocking command, like BLPOP.
    pub(crate) blocked_clients: AtomicUsize,
}

impl SharedState {
    /// Returns the timeout of a Redis command. The default grows on a busy machine, where both a write and an election
    /// take longer.
    pub(crate) fn redis_timeout(&self) -> Duration {
        if !self.limits.is_redis_timeout_default {
            return self.limits.redis_timeout;
        }
        self.limits.redis_timeout + self.time.election_delay().saturating_sub(COVERED_DELAY)
    }
}

/// Ids for large collections. They count up from a random number, so the ids of entries that earlier leaders have left
/// in the log do not come up again.
#[derive(Debug)]
pub(crate) struct CollectionIds(pub(crate) AtomicU64);

impl Default for CollectionIds {
    fn default() -> CollectionIds {
        CollectionIds(rand::random::<u64>().into())
    }
}

impl CollectionIds {
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Relaxed)
    }
}

#[cfg(test)]
mod tests;
