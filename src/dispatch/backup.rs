//! Backups in any protocol. The Raft thread only pins the state; the client's own thread reads the files.

use crate::dispatch::node::NodeContext;
use crate::error::{Error, OnCorruption};
use crate::raft::EntryId;
use crate::replica::control::{Control, PinRequest};
use crate::replica::event::send_control;
use crate::runtime::grants::step;
use crate::runtime::mailbox::bounded;
use crate::runtime::memory;
use crate::service::budgets::backup_slots::BackupSlot;
use crate::service::fault::Fault;
use crate::service::limits::{BACKUPS_MAX, MEMORY_PER_ARCHIVER};
use crate::storage::compaction::backup::{NoChanges, StateAt, StateReader};
use crate::storage::files::data_file::encode_record;
use crate::storage::files::membership::LEVEL;
use crate::storage::files::record::{self, Operation};
use crate::storage::files::reserved::BACKUP_TIME;
use apexkv_client::backup::{Header, level_record};
use apexkv_client::protocol::BACKUP_PART_BYTES;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A backup that the client does not read for this long is abandoned.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(60);
/// A backup may take this long, plus its size divided by [`RATE_MIN`]. Without a limit, a slow client could pin the
/// files forever.
pub(crate) const TIME_MIN: Duration = Duration::from_secs(3600);
/// The minimum transfer rate, in bytes per second.
pub(crate) const RATE_MIN: u64 = 1 << 20;

/// How long an archiver waits for its turn. Clients give a silent node up after 500 ms, but try again after BUSY.
const TURN_WAIT_MAX: Duration = Duration::from_millis(250);

/// Counts as an open backup until it is dropped.
pub(crate) struct BackupPermit {
    node: Arc<NodeContext>,
    slot: BackupSlot,
}

impl BackupPermit {
    pub(crate) fn take(node: &Arc<NodeContext>) -> Result<BackupPermit, Fault> {
        node.attached.get().ok_or(Fault::NO_LEADER)?;
        let Some(slot) =
            node.backups.maker.get().and_then(|_| node.backups.of_states.take(BACKUPS_MAX, Duration::ZERO))
        else {
            return Err(Fault::overload("this node has as many open backups as it serves at a time; try again later"));
        };
        Ok(BackupPermit { node: Arc::clone(node), slot })
    }
}

/// Pins this node's applied state, or only its next changes `after` an entry. The caller makes sure that it is current.
pub(crate) fn pin_applied(node: &NodeContext, after: Option<EntryId>) -> Result<Result<StateAt, NoChanges>, Fault> {
    let raft = &node.attached.get().ok_or(Fault::NO_LEADER)?.raft;
    let (answer, pinned) = bounded(1);
    send_control(&raft.reads, &raft.read_index, Control::Pin(PinRequest { after, answer }));
    let pinned = pinned.recv_timeout(node.shared.limits.request_timeout);
    pinned.map_err(|_| Fault::overload("this node cannot be backed up at the moment; try again"))
}

/// The records of a pinned state, in parts.
pub(crate) struct BackupStream {
    pub(crate) header: Header,
    /// An estimate of their size.
    pub(crate) bytes: u64,
    /// The level record and the time record, until they are read.
    preface: Vec<u8>,
    reader: StateReader,
    used: Instant,
    deadline: Instant,
    on_corruption: OnCorruption,
    _slot: Option<BackupSlot>,
}

impl BackupStream {
    pub(crate) fn of_state(permit: BackupPermit, state: StateAt) -> Result<BackupStream, Fault> {
        let mut preface = Vec::new();
        if state.level > LEVEL {
            preface = level_record(state.level);
            let unix_ms = permit.node.shared.time.backup_unix_ms();
            let times = [state.leader_ms, unix_ms].map(u64::to_le_bytes).concat();
            encode_record(&mut preface, state.last, Operation::Set { key: BACKUP_TIME, value: &times }.into());
        }
        let stream = BackupStream::new(&permit.node, Some(permit.slot), state)?;
        Ok(BackupStream { bytes: stream.bytes + preface.len() as u64, preface, ..stream })
    }

    /// Only changes that need large buffers take a slot.
    pub(crate) fn of_changes(node: &NodeContext, state: StateAt) -> Result<BackupStream, Fault> {
        if state.bytes() <= step::FREE_STEP_BYTES as u64 {
            return BackupStream::new(node, None, state);
        }
        step::pause();
        let limit = BACKUPS_MAX.max((memory::size() / MEMORY_PER_ARCHIVER) as usize);
        let Some(slot) = node.backups.of_changes.take(limit, TURN_WAIT_MAX) else {
            return Err(Fault::overload("this node serves as many archivers as its memory allows; try again"));
        };
        BackupStream::new(node, Some(slot), state)
    }

    fn new(node: &NodeContext, slot: Option<BackupSlot>, state: StateAt) -> Result<BackupStream, Fault> {
        let (attached, maker) = node.attached.get().zip(node.backups.maker.get()).ok_or(Fault::NO_LEADER)?;
        let bytes = state.bytes();
        Ok(BackupStream {
            header: Header { cluster: maker.cluster(), term: state.last.term, index: state.last.index },
            bytes,
            preface: Vec::new(),
            reader: maker.read_state(state),
            used: Instant::now(),
            deadline: Instant::now() + TIME_MIN + Duration::from_secs(bytes / RATE_MIN),
            on_corruption: Arc::clone(&attached.values.on_damage),
            _slot: slot,
        })
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.used.elapsed() > IDLE_MAX || Instant::now() > self.deadline
    }

    /// Appends the next records to `out`, and returns their number, or 0 at the end.
    pub(crate) fn read(&mut self, out: &mut Vec<u8>) -> Result<u32, Fault> {
        let prefaced = record::split(&self.preface).count() as u32;
        out.append(&mut self.preface);
        let count = self.reader.read(BACKUP_PART_BYTES, out).map_err(|error| self.report_failure(&error))?;
        self.used = Instant::now();
        Ok(prefaced + count)
    }

    /// Reports an error of the reader, and returns what the client is told.
    fn report_failure(&self, error: &Error) -> Fault {
        log::error!(target: "backup_failed", "a backup failed: {error}");
        let remedy = match error {
            Error::Corrupt { .. } => {
                (self.on_corruption)(error);
                "it transfers leadership if another node can lead, and repairs its corrupt log automatically; try again"
            }
            Error::Io { source, .. } if source.kind() == std::io::ErrorKind::OutOfMemory => {
                "try again when fewer keys change, or give the node more memory"
            }
            _ => "try again",
        };
        Fault::failed(format!("this node cannot be backed up: {error}; {remedy}"))
    }
}
