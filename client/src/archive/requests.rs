//! The requests of an archiver; see [`crate::protocol::archive`].

use super::frames::Frame;
use crate::attempt::{DecodeResponse, Effect, Kind};
use crate::backup::{Backup, Header, OpenedBackup, decode_opened};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::archive::{
    ARCHIVE_CHANGES, ARCHIVE_COPY, ARCHIVE_FORGET, ARCHIVE_REPORT, CHANGES_DIVERGED, CHANGES_GAP, CHANGES_OPEN,
    CHANGES_OTHER_CLUSTER,
};
use crate::protocol::{Command, Status};
use crate::transport::Request;
use byteorder::{ByteOrder, LE};
use std::time::{Duration, SystemTime};

/// A slower reply may show a state that is long past, so its frame does not count as caught up.
const FRESH_WITHIN: Duration = Duration::from_secs(1);

/// The result of [`Client::changes_after`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Fetched {
    /// The next entries, of which there may be none.
    Frame(Frame),
    /// The leader no longer has the next entries, so a new base is needed.
    Gap,
    /// The cluster has this other id.
    OtherCluster(u128),
    /// The cluster has that id, but another history.
    Diverged,
}

pub(crate) fn decode(status: Status, payload: &[u8]) -> Result<(Fetched, Option<OpenedBackup>), String> {
    match payload {
        [CHANGES_OPEN, fields @ ..] if fields.len() >= 69 => {
            let opened = decode_opened(status, &fields[..48])?;
            let frame = Frame {
                last: opened.header.index,
                term: opened.header.term,
                leader_ms: LE::read_u64(&fields[48..]),
                level: LE::read_u32(&fields[56..]),
                is_caught_up: fields[60] == 1,
                previous_hash: LE::read_u32(&fields[61..]),
                hash: LE::read_u32(&fields[65..]),
                ..Frame::default()
            };
            Ok((Fetched::Frame(frame), Some(opened)))
        }
        [CHANGES_GAP] => Ok((Fetched::Gap, None)),
        [CHANGES_OTHER_CLUSTER, id @ ..] if id.len() == 16 => Ok((Fetched::OtherCluster(LE::read_u128(id)), None)),
        [CHANGES_DIVERGED] => Ok((Fetched::Diverged, None)),
        _ => Err(format!("{} bytes that describe no changes", payload.len())),
    }
}

impl Client {
    /// Fetches the effects of the next few MiB of entries after the one that `after` names, into `records`.
    /// Check with [`Frame::continues`] that they belong to the history that you have.
    pub fn changes_after(&mut self, after: &Header, records: &mut Vec<u8>) -> Result<Fetched, Error> {
        records.clear();
        let asked = SystemTime::now();
        let value: [&[u8]; 4] =
            [&[ARCHIVE_CHANGES], &after.cluster.to_le_bytes(), &after.term.to_le_bytes(), &after.index.to_le_bytes()];
        let (mut frame, opened) = match self.perform(Command::Backup, &[], &value, decode)? {
            (Fetched::Frame(frame), Some(opened)) => (frame, opened),
            (other, _) => return Ok(other),
        };
        frame.previous = after.index;
        // Rounded up, so that no entry is newer.
        frame.unix_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64 + 1;
        frame.is_caught_up &= asked.elapsed().is_ok_and(|time| time <= FRESH_WITHIN);
        if frame.last > frame.previous {
            let connection = self.transport.connection.take().expect("a successful operation keeps its connection");
            let mut backup = Backup::new(connection, opened, self.transport.settings.timeout);
            while let Some((_, bytes)) = backup.next_records()? {
                records.extend_from_slice(bytes);
            }
            self.transport.connection = Some(backup.connection);
        }
        Ok(Fetched::Frame(frame))
    }

    /// Tells the cluster that the archive `id` is durable up to `synced`, so that the nodes keep only later entries for
    /// it. For monitoring, `age` is that of the newest state that it can restore, if known, and `gaps` their number.
    pub fn report_archive(&mut self, id: u64, synced: &Header, age: Option<Duration>, gaps: u64) -> Result<(), Error> {
        let age_ms = age.map_or(u64::MAX, |age| age.as_millis() as u64);
        let numbers = [synced.index, age_ms, gaps, id].map(u64::to_le_bytes).concat();
        self.repeatable(&[&[ARCHIVE_REPORT], &synced.cluster.to_le_bytes(), &numbers], |_, _: &[u8]| Ok(()))
    }

    /// Tells the cluster, for monitoring, that a copy of its archive in another site can restore a state of this `age`.
    pub fn report_copy(&mut self, cluster: u128, age: Duration) -> Result<(), Error> {
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        self.repeatable(&[&[ARCHIVE_COPY], &cluster.to_le_bytes(), &age_ms.to_le_bytes()], |_, _: &[u8]| Ok(()))
    }

    /// Makes the cluster forget this user's archivers and copy, or those of all if it is an admin. Returns their users.
    pub fn forget_archivers(&mut self) -> Result<Vec<String>, Error> {
        let decode = |_, names: &[u8]| Ok(String::from_utf8_lossy(names).lines().map(str::to_owned).collect());
        self.repeatable(&[&[ARCHIVE_FORGET]], decode)
    }

    fn repeatable<T>(&mut self, value: &[&[u8]], decode: impl DecodeResponse<T>) -> Result<T, Error> {
        let kind = Kind { effect: Effect::Idempotent, ..Kind::read(Command::Backup) };
        self.transport.perform(&Request { kind, key: &[], value }, decode)
    }
}
