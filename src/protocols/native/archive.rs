//! The actions of BACKUP for archivers; see [`apexkv_client::protocol::archive`].

use crate::connection::client::ConnectedClient;
use crate::dispatch::archiver;
use crate::dispatch::backup::{BackupStream, pin_applied};
use crate::dispatch::blocking::{Blocking, Failure};
use crate::dispatch::node::NodeContext;
use crate::protocols::native::backup::OpenBackup;
use crate::raft::EntryId;
use crate::service::cluster::archivers::ArchivePosition;
use crate::service::cluster::clock::unix_ms;
use crate::service::fault::Fault;
use crate::storage::compaction::backup::NoChanges;
use apexkv_client::protocol::archive::{
    ARCHIVE_CHANGES, ARCHIVE_COPY, ARCHIVE_FORGET, ARCHIVE_REPORT, CHANGES_DIVERGED, CHANGES_GAP, CHANGES_OPEN,
    CHANGES_OTHER_CLUSTER,
};
use byteorder::{ByteOrder, LE};
use std::sync::Arc;

#[derive(Debug)]
pub(super) enum ArchiveRequest {
    Changes { cluster: u128, after: EntryId },
    Report(ArchivePosition),
    Copy { cluster: u128, unix_ms: u64 },
    Forget,
}

impl ArchiveRequest {
    pub(super) fn parse(value: &[u8]) -> Option<ArchiveRequest> {
        let (action, fields) = value.split_first()?;
        let number = |at: usize| LE::read_u64(&fields[at..]);
        Some(match (*action, fields.len()) {
            (ARCHIVE_CHANGES, 32) => ArchiveRequest::Changes {
                cluster: LE::read_u128(fields),
                after: EntryId { term: number(16), index: number(24) },
            },
            (ARCHIVE_REPORT, 48) => ArchiveRequest::Report(ArchivePosition {
                cluster: LE::read_u128(fields),
                index: number(16),
                unix_ms: unix_ms().saturating_sub(number(24)),
                gaps: number(32),
                id: number(40),
            }),
            (ARCHIVE_COPY, 24) => {
                ArchiveRequest::Copy { cluster: LE::read_u128(fields), unix_ms: unix_ms().saturating_sub(number(16)) }
            }
            (ARCHIVE_FORGET, 0) => ArchiveRequest::Forget,
            _ => return None,
        })
    }

    /// Returns the payload of the reply. Changes replace the connection's `current` backup.
    pub(super) fn run(
        self,
        current: &mut Option<OpenBackup>,
        client: &mut ConnectedClient,
        timeout_ms: u32,
    ) -> Result<Vec<u8>, Failure> {
        let node = Arc::clone(&client.host.node);
        let principal = client.session.caller.principal();
        let request = &mut Blocking::begin(&mut client.pipeline, &node, &principal, timeout_ms)?;
        match self {
            ArchiveRequest::Changes { cluster, after } => {
                *current = None;
                let (own_cluster, _) = archiver::confirm(request)?;
                if cluster != own_cluster {
                    return Ok([&[CHANGES_OTHER_CLUSTER][..], &own_cluster.to_le_bytes()].concat());
                }
                Ok(open_changes(current, &node, after)?)
            }
            ArchiveRequest::Report(position) => archiver::report(request, position).map(|()| Vec::new()),
            ArchiveRequest::Copy { cluster, unix_ms } => {
                archiver::report_copy(request, cluster, unix_ms).map(|()| Vec::new())
            }
            ArchiveRequest::Forget => Ok(archiver::forget(request)?.join("\n").into_bytes()),
        }
    }
}

fn open_changes(current: &mut Option<OpenBackup>, node: &NodeContext, after: EntryId) -> Result<Vec<u8>, Fault> {
    let changes = match pin_applied(node, Some(after))? {
        Ok(changes) => changes,
        Err(NoChanges::Gap) => return Ok(vec![CHANGES_GAP]),
        Err(NoChanges::Diverged) => return Ok(vec![CHANGES_DIVERGED]),
    };
    let has_entries = changes.last != after;
    let details =
        [&changes.leader_ms.to_le_bytes()[..], &changes.level.to_le_bytes(), &[changes.is_newest.into()]].concat();
    let hashes = changes.hashes.map(u32::to_le_bytes);
    let mut reply = vec![CHANGES_OPEN];
    let open = OpenBackup::announce(node, BackupStream::of_changes(node, changes)?, &mut reply);
    *current = has_entries.then_some(open);
    reply.extend(details);
    reply.extend(hashes.as_flattened());
    Ok(reply)
}
