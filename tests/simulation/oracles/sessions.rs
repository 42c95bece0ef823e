//! Invariants of sessions: no write is applied twice, an acknowledged one is applied once, and a refused one never.
//!
//! All writes are on one key. Each stores or appends its own number, so the value shows which writes an entry has
//! applied, whatever the sessions say. Only a delete is identified by the request id in its session.

use apexkv::storage::files::reserved::SESSIONS;

use crate::simulation::oracles::Oracle;
use crate::simulation::world::operations::writer_of;

/// The key of all writes in sessions.
pub(crate) const KEY: &[u8] = b"s";

/// What a write does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteKind {
    Set,
    CompareAndSet { expected: u64 },
    Delete,
    Append,
}

/// A write, which may be sent many times. Its number is its request id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionOperation {
    kind: WriteKind,
    /// The index of the entry that applied it.
    applied: Option<u64>,
    /// Whether its client has reported that it had no effect.
    refused: bool,
}

impl Oracle {
    /// Records a new write, and returns its number, which is never 0.
    pub(crate) fn begins_write(&mut self, kind: WriteKind) -> u64 {
        self.session_writes.push(SessionOperation { kind, applied: None, refused: false });
        self.session_writes.len() as u64
    }

    fn session_write(&mut self, number: u64) -> &mut SessionOperation {
        &mut self.session_writes[number as usize - 1]
    }

    /// Checks a committed entry.
    pub(super) fn check_sessions(&mut self, index: u64) {
        let model = &self.model;
        let Some((_, version)) = model.changes(index).find(|(key, _)| *key == KEY) else { return };
        let numbers: Vec<u64> = if version == 0 {
            let sessions = model.changes(index).filter(|(key, _)| key.starts_with(SESSIONS));
            sessions.map(|(key, version)| writer_of(model.value(key, version).0)).collect()
        } else {
            let value = model.value(KEY, version).0;
            let appends =
                self.session_writes[writer_of(&value[value.len() - 8..]) as usize - 1].kind == WriteKind::Append;
            let kept = if appends { model.value_at(KEY, index - 1).unwrap_or_default() } else { &[] };
            let added = value
                .strip_prefix(kept)
                .unwrap_or_else(|| panic!("entry {index} appends to {kept:?}, and stores {value:?}"));
            added.chunks(8).map(writer_of).collect()
        };
        assert!(!numbers.is_empty(), "entry {index} changes the key of the sessions, and applies none of their writes");
        for number in numbers {
            let write = self.session_write(number);
            assert!(write.applied.is_none(), "entry {index} applies write {number} a second time: {write:?}");
            assert!(!write.refused, "entry {index} applies write {number}, which was reported as refused");
            write.applied = Some(index);
        }
    }

    /// Checks a write that its client reports as done. `length` is the result of an append.
    pub(crate) fn write_is_done(&mut self, number: u64, version: u64, length: Option<u64>) {
        let write = *self.session_write(number);
        assert!(write.applied == Some(version), "write {number} is reported as version {version}: {write:?}");
        assert!(
            length.is_some() == (write.kind == WriteKind::Append),
            "write {number} has the result {length:?}: {write:?}"
        );
        if let Some(length) = length {
            let value = self.model.value(KEY, version).0;
            let ends = value.get(..length as usize).is_some_and(|value| value.ends_with(&number.to_le_bytes()));
            assert!(ends, "write {number} is told to end at {length} in version {version}, which is {value:?}");
        }
        self.high_water = self.high_water.max(version);
    }

    /// Checks a write that its client reports as without effect.
    pub(crate) fn write_is_refused(&mut self, number: u64) {
        let write = self.session_write(number);
        assert!(write.applied.is_none(), "write {number} is reported as refused: {write:?}");
        write.refused = true;
    }
}
