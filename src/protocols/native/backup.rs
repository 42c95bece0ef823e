//! BACKUP. A backup belongs to one connection, whose thread reads the files and builds the parts. The Raft thread only
//! pins the state.

use crate::connection::client::ConnectedClient;
use crate::dispatch::admin::pin_state;
use crate::dispatch::node::NodeContext;
use crate::error::{Error, OnCorruption};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Txn};
use crate::protocols::native::commands::VALUE;
use crate::replica::PERMISSIONS_CHANGED;
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::limits::BACKUPS_MAX;
use crate::service::reply::Reply;
use crate::service::reply_queue::Closed;
use crate::storage::compaction::backup::StateReader;
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::Put;
use crate::storage::files::membership::LEVEL;
use crate::storage::files::reserved::LAST_BACKUP;
use apexkv_client::backup::level_record;
use apexkv_client::protocol::{BACKUP_PART_BYTES, Command as Metric};
use byteorder::{ByteOrder, LE};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A backup that the client does not read for this long is abandoned.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);
/// A backup may take this long, plus its size divided by [`RATE_MIN`]. Without a limit, a slow client could pin the
/// files forever.
pub(super) const TIME_MIN: Duration = Duration::from_secs(3600);
/// The minimum transfer rate, in bytes per second.
pub(super) const RATE_MIN: u64 = 1 << 20;

pub(super) static RECORD_BACKUP: Command =
    Command::new("BACKUP", 3, KeySpec::None, WRITE, record).counted_as(Metric::Backup);

/// Counts as an open backup until it is dropped.
struct BackupPermit(Arc<NodeContext>);

impl Drop for BackupPermit {
    fn drop(&mut self) {
        self.0.backups.open.fetch_sub(1, SeqCst);
    }
}

pub(super) struct OpenBackup {
    id: u64,
    /// The level record, until it is sent; empty at level 1.
    level_record: Vec<u8>,
    reader: StateReader,
    /// The position that the client must ask for next.
    next: u64,
    used: Instant,
    deadline: Instant,
    on_corruption: OnCorruption,
    _permit: BackupPermit,
}

impl OpenBackup {
    pub(super) fn is_abandoned(&self) -> bool {
        self.used.elapsed() > IDLE_MAX || Instant::now() > self.deadline
    }
}

/// Reports an error of the backup's reader, and returns what its client is told.
fn report_failure(backup: &OpenBackup, error: &Error) -> Fault {
    log::error!(target: "backup_failed", "a backup failed: {error}");
    if let Error::Corrupt { .. } = error {
        (backup.on_corruption)(error);
    }
    let remedy =
        "it transfers leadership if another node can lead, and repairs its corrupt log automatically; try again";
    Fault::failed(format!("this node cannot be backed up: {error}; {remedy}"))
}

/// Opens a backup, replacing the connection's `current` one.
pub(super) fn open(
    current: &mut Option<OpenBackup>,
    client: &mut ConnectedClient,
    permissions: &Permissions,
    timeout_ms: u32,
) -> Result<Result<Reply<'static>, Fault>, Closed> {
    *current = None;
    let node = Arc::clone(&client.host.node);
    let others = node.backups.open.fetch_add(1, SeqCst);
    let permit = BackupPermit(Arc::clone(&node));
    let Some(attached) = node.attached.get() else { return Ok(Err(Fault::NO_LEADER)) };
    let maker = match node.backups.maker.get() {
        Some(maker) if others < BACKUPS_MAX => maker,
        _ => {
            return Ok(Err(Fault::overload(
                "this node has as many open backups as it serves at a time; try again later",
            )));
        }
    };
    let state = match pin_state(&mut client.pipeline, timeout_ms)? {
        Ok(state) if permissions.hold_in(&attached.values.store) => state,
        Ok(_) => return Ok(Err(Fault::overload(PERMISSIONS_CHANGED))),
        Err(fault) => return Ok(Err(fault)),
    };
    let id = node.backups.last_id.fetch_add(1, SeqCst) + 1;
    let level_record = if state.level > LEVEL { level_record(state.level) } else { Vec::new() };
    let mut reply = Vec::new();
    reply.put_u64(id);
    reply.put_u128(maker.cluster());
    reply.put_u64(state.last.term);
    reply.put_u64(state.last.index);
    reply.put_u64(state.bytes() + level_record.len() as u64);
    let used = Instant::now();
    let deadline = used + TIME_MIN + Duration::from_secs(state.bytes() / RATE_MIN);
    *current = Some(OpenBackup {
        id,
        level_record,
        reader: maker.read_state(state),
        next: 0,
        used,
        deadline,
        on_corruption: Arc::clone(&attached.values.on_damage),
        _permit: permit,
    });
    Ok(Ok(Reply::Bytes(reply.into())))
}

/// Returns the next part of the connection's backup. The backup is closed after the last part, or on an error.
pub(super) fn part(current: &mut Option<OpenBackup>, id: u64, position: u64) -> Result<Reply<'static>, Fault> {
    let Some(mut backup) = current.take_if(|backup| backup.id == id && backup.next == position) else {
        return Err(match current {
            Some(OpenBackup { id, next, .. }) => {
                format!("backup {id} is open on this connection and continues at position {next}").into()
            }
            None => {
                "no backup is open on this connection: it was read to the end, or not read for too long; open another"
                    .into()
            }
        });
    };
    // Whether more follow (1 byte), the next position (8), and the number of keys (4).
    let mut reply = vec![0; 13];
    let mut count = u32::from(!backup.level_record.is_empty());
    reply.append(&mut backup.level_record);
    match backup.reader.read(BACKUP_PART_BYTES, &mut reply) {
        Ok(keys) => count += keys,
        Err(error) => return Err(report_failure(&backup, &error)),
    }
    backup.next += 1;
    backup.used = Instant::now();
    reply[0] = u8::from(count > 0);
    LE::write_u64(&mut reply[1..], backup.next);
    LE::write_u32(&mut reply[9..], count);
    *current = (count > 0).then_some(backup);
    Ok(Reply::Bytes(reply.into()))
}

/// Records that a backup is stored, which only its client can know. The request has an age, so that the client's clock
/// does not matter.
fn record<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let admin = &mut txn.as_admin()?;
    admin.require_feature(Feature::LastBackup)?;
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    let age_ms = LE::read_u64(&args[VALUE][1..]);
    admin.put(LAST_BACKUP, now_ms.saturating_sub(age_ms).to_le_bytes().to_vec(), 0)?;
    Ok(Reply::bytes(""))
}
