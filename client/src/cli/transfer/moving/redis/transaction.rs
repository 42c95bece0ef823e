//! One MULTI at the target. It is sent after an answered WATCH and a reading of the marker and of its keys.

use super::stamps;
use crate::cli::transfer::batch::Batch;
use crate::cli::transfer::moving::ledger::{Expiry, Intent, Ledger};
use crate::cli::transfer::moving::marker::{BatchState, Marker};
use crate::cli::transfer::record::{Bytes, Kind, quote};
use crate::cli::transfer::redis::server::{Server, refused};
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::stop::Stop;

/// What a key is after a change.
#[derive(Clone, Copy)]
pub(super) enum Outcome {
    Absent,
    /// With its digest.
    String(u32),
    /// A string with this digest, unless the key existed before. The change needs no WATCH.
    CacheEntry(u32),
    /// The last command of the change returns its length.
    Collection(Kind),
}

/// The commands for one key.
pub(super) struct Change {
    pub(super) key: Bytes,
    pub(super) commands: Batch,
    /// `None` for a marker or a library, which the ledger does not cover.
    pub(super) outcome: Option<Outcome>,
    pub(super) expiry: Expiry,
}

impl Change {
    pub(super) fn new(key: &[u8], expiry: Expiry) -> Change {
        Change { key: key.to_vec(), commands: Batch::for_one_transaction(), outcome: None, expiry }
    }

    pub(super) fn command_count(&self) -> usize {
        self.commands.writes.iter().map(|write| write.commands).sum()
    }
}

/// How a transaction has ended.
pub(super) enum Attempt {
    /// With the results of the commands, unless they were lost with a connection.
    Applied(Option<Vec<Reply>>),
    /// A watched key has changed or expired, so nothing was written.
    Aborted,
    /// The ledger has dropped all changes.
    Needless,
}

pub(super) struct Transaction<'a> {
    /// Loses the deletions that the ledger drops.
    pub(super) changes: &'a mut Vec<Change>,
    pub(super) ledger: &'a mut Ledger,
    pub(super) is_apexkv: bool,
    pub(super) database: u32,
    pub(super) marker: &'a Marker,
    pub(super) marker_database: u32,
    pub(super) next: Option<&'a [u8]>,
    /// Whether an attempt has got no reply, and may still take effect until the marker changes.
    pub(super) is_in_doubt: bool,
}

impl Transaction<'_> {
    pub(super) fn run(&mut self, server: &mut Server<'_>) -> Result<Attempt, Stop> {
        loop {
            match self.attempt(server) {
                Ok(Attempt::Aborted) if self.is_in_doubt => {}
                result => {
                    self.is_in_doubt |= result.is_err();
                    return result;
                }
            }
        }
    }

    fn needs_watch(&self, change: &Change) -> bool {
        let may_change = self.ledger.expiry(self.database, &change.key) == Expiry::Fields;
        !may_change && !matches!(change.outcome, Some(Outcome::CacheEntry(_)))
    }

    fn attempt(&mut self, server: &mut Server<'_>) -> Result<Attempt, Stop> {
        let checked = self.changes.iter().filter(|change| change.outcome.is_some());
        let keys = Vec::from_iter(checked.clone().map(|change| &change.key[..]));
        let mut watch: Vec<&[u8]> = vec![b"WATCH"];
        watch.extend(checked.filter(|change| self.needs_watch(change)).map(|change| &change.key[..]));
        server.select(self.database)?;
        if watch.len() > 1 {
            server.require(&watch)?;
        }
        let stamps = stamps::read(server, &keys, self.is_apexkv)?;
        // The marker comes second, so that the writes of an earlier attempt are not taken for a conflict.
        server.select(self.marker_database)?;
        server.require(&[b"WATCH", &self.marker.key])?;
        let found = server.require(&[b"GET", &self.marker.key])?.bytes();
        if self.marker.judge(found.as_deref(), self.next)? == BatchState::Applied {
            server.require(&[b"UNWATCH"])?;
            return Ok(Attempt::Applied(None));
        }
        let had_changes = !self.changes.is_empty();
        for change in std::mem::take(self.changes) {
            let intent = if let Some(Outcome::Absent) = change.outcome { Intent::Delete } else { Intent::Store };
            let stamp = stamps.get(&change.key).copied();
            if change.outcome.is_none() || self.ledger.admit(self.database, &change.key, stamp, intent)? {
                self.changes.push(change);
            }
        }
        if had_changes && self.changes.is_empty() && !self.is_in_doubt {
            server.require(&[b"UNWATCH"])?;
            return Ok(Attempt::Needless);
        }
        // These two are not pipelined: if one failed, the writes would run elsewhere, or without the condition.
        server.select(self.database)?;
        server.require(&[b"MULTI"])?;
        match self.execute(server)? {
            Some(results) => Ok(Attempt::Applied(Some(results))),
            None => Ok(Attempt::Aborted),
        }
    }

    /// Returns `None` if a watched key has changed.
    fn execute(&self, server: &mut Server<'_>) -> Result<Option<Vec<Reply>>, Stop> {
        let marker_database = self.marker_database.to_string();
        let database = self.database.to_string();
        let mut closing: Vec<Vec<&[u8]>> = match self.next {
            Some(value) => vec![vec![b"SET", &self.marker.key, value]],
            None => vec![vec![b"DEL", &self.marker.key]],
        };
        if self.database != self.marker_database {
            closing.insert(0, vec![b"SELECT", marker_database.as_bytes()]);
            closing.push(vec![b"SELECT", database.as_bytes()]);
        }
        let mut request = Vec::new();
        for change in &*self.changes {
            request.extend_from_slice(&change.commands.bytes);
        }
        for command in &closing {
            encode(&mut request, command);
        }
        encode(&mut request, &[b"EXEC"]);
        server.send(&request)?;
        let keys = self.changes.iter().flat_map(|change| std::iter::repeat_n(&change.key[..], change.command_count()));
        for key in keys.chain(std::iter::repeat_n(&b""[..], closing.len())) {
            if let Reply::Error(error) = server.receive()? {
                let subject =
                    if key.is_empty() { "a write".to_owned() } else { format!("the {}", quote(self.database, key)) };
                return Err(refused(server.role(), subject.as_bytes(), &error));
            }
        }
        let results = match server.receive()? {
            Reply::Array(results) => results,
            Reply::Error(error) => return Err(refused(server.role(), b"a batch of writes", &error)),
            _ => return Ok(None),
        };
        match results.iter().rev().take(closing.len()).find_map(Reply::error) {
            Some(error) => Err(refused(server.role(), b"the marker of the move", error)),
            None => Ok(Some(results)),
        }
    }
}
