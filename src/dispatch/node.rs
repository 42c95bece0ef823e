//! What all clients of a node share.

use crate::executor::inbox::{Message, RaftInbox};
use crate::executor::reserved_keys::ReservedKeys;
use crate::net::tls::Tls;
use crate::runtime::mailbox::Sender;
use crate::service::budgets::backup_slots::BackupSlots;
use crate::service::pubsub::MessagePath;
use crate::service::replies::reply_queue::Outlet;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::storage::compaction::snapshot::SnapshotMaker;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

pub(crate) struct NodeContext {
    pub(crate) shared: Arc<SharedState>,
    pub(crate) outlet: Arc<Outlet>,
    pub(crate) users: Arc<Users>,
    /// `None` if the client port has no TLS.
    pub(crate) tls: Option<Arc<Tls>>,
    /// Empty until the log has been recovered.
    pub(crate) attached: OnceLock<Attached>,
    pub(crate) backups: Backups,
    pub(crate) is_stopping: AtomicBool,
}

/// The parts of a node that are available once its log has been recovered.
pub(crate) struct Attached {
    pub(crate) raft: RaftInbox,
    pub(crate) executor: Sender<Message>,
    pub(crate) solo_executor: Sender<Message>,
    pub(crate) reserved: Arc<ReservedKeys>,
    pub(crate) values: Values,
    /// Another program runs the Raft thread, and embeds only the client port.
    pub(crate) is_embedded: bool,
}

/// The backups of all clients.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    pub(crate) of_states: Arc<BackupSlots>,
    /// Archivers have slots of their own, so that they never wait for slow backups.
    pub(crate) of_changes: Arc<BackupSlots>,
    pub(crate) last_id: AtomicU64,
    /// Reads the files; empty until the log has been recovered.
    pub(crate) maker: OnceLock<SnapshotMaker>,
}

impl NodeContext {
    /// Returns the cluster's feature level as far as this node knows it.
    pub(crate) fn level(&self) -> u32 {
        self.attached.get().map_or(1, |attached| attached.raft.read_index.level())
    }

    /// Returns the path of pub/sub messages as far as this node knows it.
    pub(crate) fn message_path(&self) -> MessagePath {
        let Some(attached) = self.attached.get() else { return MessagePath::default() };
        MessagePath::at_level(&attached.values, self.level())
    }

    /// Returns the term in which this node leads and serves clients, or 0.
    pub(crate) fn serving(&self) -> u64 {
        self.attached.get().map_or(0, |attached| attached.raft.read_index.serving())
    }
}

#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz targets use only a part of it"))]
pub(crate) mod fixture;
