//! BACKUP. A backup belongs to one connection, whose thread reads the files and builds the parts.

use crate::connection::client::ConnectedClient;
use crate::dispatch::admin::pin_state;
use crate::dispatch::backup::{BackupPermit, BackupStream};
use crate::dispatch::node::NodeContext;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Txn};
use crate::protocols::native::commands::VALUE;
use crate::replica::PERMISSIONS_CHANGED;
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::Put;
use crate::storage::files::reserved::LAST_BACKUP;
use apexkv_client::protocol::Command as Metric;
use byteorder::{ByteOrder, LE};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

pub(super) static RECORD_BACKUP: Command =
    Command::new("BACKUP", 3, KeySpec::None, WRITE, record).counted_as(Metric::Backup);

pub(super) struct OpenBackup {
    id: u64,
    pub(super) stream: BackupStream,
    /// The position that the client must ask for next.
    next: u64,
}

impl OpenBackup {
    /// Gives the stream an id, and appends its description to `reply`.
    pub(super) fn announce(node: &NodeContext, stream: BackupStream, reply: &mut Vec<u8>) -> OpenBackup {
        let id = node.backups.last_id.fetch_add(1, SeqCst) + 1;
        reply.put_u64(id);
        reply.put_u128(stream.header.cluster);
        reply.put_u64(stream.header.term);
        reply.put_u64(stream.header.index);
        reply.put_u64(stream.bytes);
        OpenBackup { id, stream, next: 0 }
    }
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
    let Some(attached) = node.attached.get() else { return Ok(Err(Fault::NO_LEADER)) };
    let stream = match BackupPermit::take(&node) {
        Ok(permit) => {
            pin_state(&mut client.pipeline, timeout_ms)?.and_then(|state| BackupStream::of_state(permit, state))
        }
        Err(fault) => Err(fault),
    };
    let mut reply = Vec::new();
    *current = match stream {
        Ok(stream) if permissions.hold_in(&attached.values.store) => {
            Some(OpenBackup::announce(&node, stream, &mut reply))
        }
        Ok(_) => return Ok(Err(Fault::overload(PERMISSIONS_CHANGED))),
        Err(fault) => return Ok(Err(fault)),
    };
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
    let count = backup.stream.read(&mut reply)?;
    backup.next += 1;
    reply[0] = u8::from(count > 0);
    LE::write_u64(&mut reply[1..], backup.next);
    LE::write_u32(&mut reply[9..], count);
    *current = (count > 0).then_some(backup);
    Ok(Reply::Bytes(reply.into()))
}

/// Records that a backup is stored, which only its client can know. The request has an age, so that the client's clock
/// does not matter.
fn record<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let system = &mut if txn.permissions.may_back_up() { txn.as_system() } else { txn.as_admin()? };
    system.require_feature(Feature::LastBackup)?;
    let age_ms = LE::read_u64(&args[VALUE][1..]);
    let began_ms = system.shared.time.backup_unix_ms().saturating_sub(age_ms);
    system.put(LAST_BACKUP, began_ms.to_le_bytes().to_vec(), 0)?;
    Ok(Reply::bytes(""))
}
