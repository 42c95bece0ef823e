//! Bans on requests that have crashed another node. Without a ban, a resend or a retry would crash the next node too,
//! and cost the quorum.
//!
//! A request is known by its *fingerprint*, a hash of its user, database, command and arguments. Nodes of all releases
//! must compute the same fingerprint.
//!
//! The ban has limits:
//!
//! * A crash of the native parser bans the request for all users.
//! * `PING` and etcd's lease renewals are never banned. A crash of an etcd watch stream bans the stream's latest
//!   message.
//! * A crash while a node reads a frame, encodes a reply or applies an entry names no request.
//! * A node forgets its bans when it restarts, so the request can crash the first node again.
//! * A node that is killed, as by the kernel for lack of memory, names no request.

use crate::raft::NodeId;
use crate::replica::permissions::Permissions;
use crate::runtime::crash;
use crate::service::fault::Fault;
use crate::storage::files::reserved::USERS;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use twox_hash::XxHash3_64;

/// A ban ends once the crashed node has been ready for this long, so that the cluster can afford another crash.
const READY_TIME: Duration = Duration::from_secs(60);
/// A damaged heap may blame an innocent request, so no ban lasts longer.
const BAN_TIME_MAX: Duration = Duration::from_secs(3_600);

const BANNED: &str = "the same request has crashed a node, so it is refused until that node has been ready for a \
                      minute; do not send it again, and report the bug with that node's log";

/// Who sends which command.
#[derive(Clone, Copy)]
pub(crate) struct RequestLabel<'a> {
    pub(crate) permissions: &'a Permissions,
    pub(crate) command: &'a str,
}

impl RequestLabel<'_> {
    /// Returns the fingerprint of the request with these arguments. Neither allocates nor locks.
    pub(crate) fn fingerprint<'a>(self, database: u8, arguments: impl IntoIterator<Item = &'a [u8]>) -> u64 {
        let label = [self.user(), self.command.as_bytes()];
        let seed = label.into_iter().fold(database.into(), XxHash3_64::oneshot_with_seed);
        arguments.into_iter().fold(seed, XxHash3_64::oneshot_with_seed)
    }

    fn user(&self) -> &[u8] {
        match self.permissions {
            Permissions::User(record) => record.key.strip_prefix(USERS).unwrap_or_default(),
            Permissions::Root => b"root",
            Permissions::Open | Permissions::Stranger => b"",
        }
    }
}

struct Ban {
    crashed: NodeId,
    began: Instant,
    /// The last time at which the crashed node was not ready.
    unready_at: Instant,
    is_logged: bool,
}

#[derive(Default)]
pub(crate) struct Bans {
    /// Spares requests the lock and the hash while nothing is banned.
    has_any: AtomicBool,
    by_fingerprint: Mutex<BTreeMap<u64, Ban>>,
}

impl Bans {
    pub(crate) fn add(&self, fingerprint: u64, crashed: NodeId, now: Instant) {
        let mut bans = self.by_fingerprint.lock();
        bans.insert(fingerprint, Ban { crashed, began: now, unready_at: now, is_logged: false });
        self.has_any.store(true, Relaxed);
    }

    /// Ends the bans whose time is over. Must be called about once a second.
    pub(crate) fn expire(&self, now: Instant, is_ready: impl Fn(NodeId) -> bool) {
        let mut bans = self.by_fingerprint.lock();
        for ban in bans.values_mut().filter(|ban| !is_ready(ban.crashed)) {
            ban.unready_at = now;
        }
        bans.retain(|_, ban| now < ban.unready_at + READY_TIME && now < ban.began + BAN_TIME_MAX);
        self.has_any.store(!bans.is_empty(), Relaxed);
    }

    /// Returns the node whose crash has caused the latest ban.
    pub(crate) fn last_crashed(&self) -> Option<NodeId> {
        self.by_fingerprint.lock().values().max_by_key(|ban| ban.began).map(|ban| ban.crashed)
    }

    /// Whether any request is banned.
    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Relaxed)
    }

    /// Fails if the request is banned. Logs the first refusal, without the arguments, which may be secret.
    #[cold]
    pub(crate) fn check(&self, label: RequestLabel<'_>, fingerprint: u64) -> Result<(), Fault> {
        if !self.has_any() {
            return Ok(());
        }
        let mut bans = self.by_fingerprint.lock();
        let Some(ban) = bans.get_mut(&fingerprint) else { return Ok(()) };
        if !ban.is_logged {
            ban.is_logged = true;
            log::error!(
                target: "request_refused",
                "refusing a request that has crashed member {}: command {}, user \"{}\"",
                ban.crashed.0,
                label.command,
                label.user().escape_ascii()
            );
        }
        Err(Fault::failed(BANNED))
    }

    /// Does `work` for a request, unless the request is banned. If `work` crashes, the other nodes ban the request.
    #[inline]
    pub(crate) fn guard<T>(
        &self,
        label: RequestLabel<'_>,
        fingerprint: &dyn Fn() -> u64,
        work: impl FnOnce() -> T,
    ) -> Result<T, Fault> {
        if self.has_any() {
            self.check(label, fingerprint())?;
        }
        Ok(crash::blaming(fingerprint, work))
    }
}

#[cfg(test)]
mod tests;
