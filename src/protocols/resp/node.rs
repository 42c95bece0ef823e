//! What the Redis connections of a node share: the list of them, and the state of the commands for tools.

use crate::connection::attachment::registry::Attachments;
use crate::forward::log_search::LogSearch;
use crate::protocols::resp::blocking::confirmations::Confirmations;
use crate::protocols::resp::blocking::removals::PendingRemovals;
use crate::protocols::resp::blocking::sleep::Unblocker;
use crate::service::session::ClientSession;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

#[derive(Default)]
pub(super) struct RespNode {
    /// The open connections, by id.
    clients: Mutex<BTreeMap<u64, Arc<ClientRecord>>>,
    /// The encoding settings that were changed.
    pub(super) encodings: Mutex<BTreeMap<&'static str, i64>>,
    /// The counters of INFO at the last CONFIG RESETSTAT.
    pub(super) counters_at_reset: Mutex<BTreeMap<&'static str, u64>>,
    pub(super) command_rate: Mutex<CommandRate>,
    /// SLOWLOG shows the entries from this id on.
    pub(super) first_slow_id: AtomicU64,
    pub(super) removals: Arc<PendingRemovals>,
    pub(super) confirmations: Confirmations,
    pub(super) attachments: Attachments,
    pub(super) log_search: LogSearch,
}

impl RespNode {
    pub(super) fn clients(&self) -> Vec<Arc<ClientRecord>> {
        self.clients.lock().values().cloned().collect()
    }

    pub(super) fn unlist(&self, client: &ClientRecord) {
        self.clients.lock().remove(&client.session.replies.id());
    }
}

impl fmt::Debug for RespNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RespNode").finish_non_exhaustive()
    }
}

/// The mean number of commands per second between two samples.
#[derive(Default)]
pub(super) struct CommandRate {
    uptime: Duration,
    commands: u64,
    per_second: u64,
}

impl CommandRate {
    /// Takes a sample, unless the last one is less than a second old, and returns the rate.
    pub(super) fn sample(&mut self, uptime: Duration, commands: u64) -> u64 {
        let elapsed = uptime.saturating_sub(self.uptime).as_secs_f64();
        if elapsed >= 1.0 {
            *self = CommandRate {
                uptime,
                commands,
                per_second: (commands.saturating_sub(self.commands) as f64 / elapsed) as u64,
            };
        }
        self.per_second
    }
}

/// A connection, as the others see it.
pub(super) struct ClientRecord {
    pub(super) session: ClientSession,
    pub(super) opened: Instant,
    /// A copy of the connection's state. Only its own thread changes it.
    pub(super) details: Mutex<ClientDetails>,
    pub(super) unblocker: Arc<Unblocker>,
}

#[derive(Clone, Default)]
pub(super) struct ClientDetails {
    pub(super) name: String,
    pub(super) library_name: String,
    pub(super) library_version: String,
    /// The name of the client's proxy.
    pub(super) proxy: Option<String>,
    pub(super) version: u64,
    pub(super) database: u8,
    pub(super) channels: usize,
    pub(super) patterns: usize,
    pub(super) shard_channels: usize,
    /// While tracking is on: the connection that gets the invalidations, or 0.
    pub(super) tracking: Option<i64>,
    pub(super) is_blocked: bool,
    pub(super) is_monitor: bool,
    /// The number and the bytes of the commands after MULTI.
    pub(super) queued: Option<(usize, usize)>,
    pub(super) last_command: &'static str,
    pub(super) last_active: Option<Instant>,
}

impl ClientDetails {
    pub(super) fn is_subscriber(&self) -> bool {
        self.channels + self.patterns + self.shard_channels > 0
    }
}

/// Keeps a connection in the list until it is dropped.
pub(super) struct Registration {
    node: Arc<RespNode>,
    pub(super) record: Arc<ClientRecord>,
}

impl Registration {
    pub(super) fn new(node: &Arc<RespNode>, session: &ClientSession) -> Registration {
        let record = Arc::new(ClientRecord {
            session: session.clone(),
            opened: Instant::now(),
            details: Mutex::default(),
            unblocker: Arc::default(),
        });
        node.clients.lock().insert(session.replies.id(), Arc::clone(&record));
        Registration { node: Arc::clone(node), record }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.node.unlist(&self.record);
    }
}
