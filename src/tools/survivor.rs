//! The directory of a stopped node whose cluster has lost its majority: its state as a backup, and which writes that
//! may lack.

use super::backup_reader::{renamed, with_key};
use super::output::{inspect_directory, warn_renamed};
use super::streams::BackupPipe;
use crate::error::{Error, Result};
use crate::raft::{EntryId, quorum};
use crate::storage::files::data_file::encode_record;
use crate::storage::files::membership::{LEVEL, Member, Role};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{BACKUP_TIME, CLOCK, EPOCH, SKIPPED, split_element};
use crate::storage::inspect::Inspected;
use apexkv_client::backup::{Header, level_record};
use apexkv_client::backup_file::BackupSummary;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

#[derive(Clone, Debug)]
pub(super) struct Survivor {
    pub(super) cluster: u128,
    pub(super) last: EntryId,
    pub(super) commit: u64,
    uuid: u128,
    pub(super) voters: Vec<Member>,
    /// The last entry of a log that the node has lost, and has not fetched again.
    floor: Option<EntryId>,
    knows_newer_members: bool,
    are_members_committed: bool,
}

/// Checks a directory, and takes all its entries for committed.
pub(super) fn inspect(dir: &Path) -> Result<(Inspected, Survivor)> {
    let mut inspected = inspect_directory(dir)?;
    inspected.commit_all()?;
    let report = &inspected.report;
    let (Some(log), Some(bootstrap), Some((identity, _))) = (&report.log, &report.founding, &report.node) else {
        unreachable!("entries were committed, so there is a log");
    };
    if log.last.index == 0 {
        return Err(Error::Directory(format!("the log in {} is empty: there is nothing to back up", dir.display())));
    }
    let members = log.members.iter().flat_map(|entry| &entry.membership.members);
    let survivor = Survivor {
        cluster: bootstrap.cluster,
        last: log.last,
        commit: log.commit,
        uuid: identity.uuid,
        voters: members.filter(|member| member.role == Role::Voter).cloned().collect(),
        floor: log.floor,
        knows_newer_members: log.knows_newer,
        are_members_committed: log.members.as_ref().is_none_or(|entry| entry.id.index <= log.commit),
    };
    Ok((inspected, survivor))
}

pub(super) fn header(inspected: &Inspected) -> Header {
    let last = inspected.report.log.as_ref().map_or(EntryId::default(), |log| log.last);
    let cluster = inspected.report.founding.as_ref().map_or(0, |bootstrap| bootstrap.cluster);
    Header { cluster, term: last.term, index: last.index }
}

fn level_record_of(inspected: &Inspected) -> Option<Vec<u8>> {
    inspected.report.level().filter(|level| *level > LEVEL).map(level_record)
}

/// Returns the record that dates a backup, if the clock record has an epoch. TTLs can then count the time since.
fn time_record(inspected: &Inspected) -> Result<Option<Vec<u8>>> {
    let store = inspected.store()?;
    let [leader_ms, skipped, epoch] =
        [CLOCK, SKIPPED, EPOCH].map(|key| store.lookup(key).map_or(0, |clock| clock.life));
    if epoch == 0 {
        return Ok(None);
    }
    let Header { term, index, .. } = header(inspected);
    let times = [leader_ms, leader_ms + skipped + epoch].map(u64::to_le_bytes).concat();
    let mut record = Vec::new();
    encode_record(&mut record, EntryId { term, index }, Operation::Set { key: BACKUP_TIME, value: &times }.into());
    Ok(Some(record))
}

/// Passes the level record and the time record, if any, and then a record for each key to `add`.
pub(super) fn each_record(inspected: &Inspected, mut add: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
    if let Some(record) = level_record_of(inspected) {
        add(&record)?;
        if let Some(record) = time_record(inspected)? {
            add(&record)?;
        }
    }
    let mut bytes = Vec::new();
    let mut renamed_keys = 0;
    let orphans = if inspected.is_legacy { Vec::new() } else { inspected.store()?.orphaned_collections() };
    inspected.puts(|written, op| {
        if split_element(op.key()).is_some_and(|(id, _)| orphans.binary_search(&id).is_ok()) {
            return Ok(());
        }
        let name = renamed(op.key(), inspected.is_legacy)?;
        if name != op.key() {
            renamed_keys += 1;
        }
        bytes.clear();
        encode_record(&mut bytes, written, with_key(op, &name));
        add(&bytes)
    })?;
    warn_renamed(renamed_keys);
    Ok(())
}

pub(super) fn write_stream(
    inspected: &Inspected,
    stream: &mut BackupPipe,
    failed: &dyn Fn(io::Error) -> Error,
) -> Result<BackupSummary> {
    let front = header(inspected).encode_before(level_record_of(inspected).as_deref().unwrap_or_default());
    let mut writer = stream.begin(front).map_err(failed)?;
    each_record(inspected, |record| writer.add(record).map_err(failed))?;
    writer.finish().map_err(failed)
}

impl Survivor {
    pub(super) fn is_complete(&self) -> bool {
        self.floor.is_none() && !self.knows_newer_members
    }

    fn is_among(&self, voters: &[Member]) -> bool {
        voters.iter().any(|voter| voter.uuid == self.uuid)
    }

    pub(super) fn is_sole_voter(&self) -> bool {
        self.voters.len() == 1 && self.is_among(&self.voters)
    }

    pub(super) fn voter_ids(&self) -> Vec<&str> {
        self.voters.iter().map(|voter| voter.id.as_str()).collect()
    }

    /// So many voters have every acknowledged write among them.
    pub(super) fn voters_needed(&self) -> usize {
        let majority = quorum::majority(self.voters.len());
        // The previous voters may have gone on without that change. A majority of these meets each of their quorums.
        if self.are_members_committed { self.voters.len() + 1 - majority } else { majority }
    }

    /// Explains which writes this directory may lack, and which of its writes may never have been acknowledged.
    pub(super) fn caveats(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let remedy = "Use another survivor if there is one";
        if let Some(floor) = self.floor {
            let lost = format!("its log, which ended at index {} of term {}", floor.index, floor.term);
            lines.push(format!("INCOMPLETE: this node lost {lost}, and had not yet fetched all of it again. {remedy}"));
        }
        if self.knows_newer_members {
            lines.push(format!("INCOMPLETE: this node knows a newer membership than the one in its log. {remedy}"));
        }
        if !self.is_among(&self.voters) {
            lines
                .push("this node was not a voter, so acknowledged writes may be missing: prefer a voter's data".into());
        }
        if self.last.index > self.commit && !self.is_sole_voter() {
            let uncommitted = self.last.index - self.commit;
            lines.push(format!(
                "the last {uncommitted} entries are included, although this node does not know whether they were \
                 acknowledged"
            ));
        }
        lines
    }

    pub(super) fn describe_voters(&self) -> String {
        let count = self.voters.len();
        let majority = quorum::majority(count);
        let ids = self.voter_ids().join(", ");
        format!("the voters were {ids}; an acknowledged write is on at least {majority} of these {count}")
    }
}

/// Explains which writes a restore may lack, given all directories among its sources, and the one that it takes.
pub(super) fn restore_caveats(survivors: &[Survivor], taken: Option<&Survivor>) -> Vec<String> {
    let Some(newest) = survivors.iter().max_by_key(|survivor| survivor.last) else { return Vec::new() };
    let mut lines = taken.map(Survivor::caveats).unwrap_or_default();
    let witnesses = survivors.iter().filter(|survivor| survivor.is_complete() && survivor.is_among(&newest.voters));
    let count = BTreeSet::from_iter(witnesses.map(|survivor| survivor.uuid)).len();
    let result = if count >= newest.voters_needed() && newest.is_complete() {
        "so the restore has every write that was acknowledged before these nodes stopped"
    } else {
        "so the latest writes may be missing"
    };
    lines.push(newest.describe_voters());
    lines.push(format!("the sources have the whole directories of {count} of them, {result}"));
    lines
}
