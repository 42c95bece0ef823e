//! Checks replies to clients: each must follow from the committed commands, at its position in their order.

use apexkv::replica::outcome::Outcome;
use apexkv::storage::index::applier::Effect;

use crate::simulation::oracles::Oracle;
use crate::simulation::world::operations::{ClientAction, ClientOperation, Learned, key_bytes, writer_of};

impl Oracle {
    /// Records that a client is about to send an operation, and returns its number.
    pub(crate) fn invoke(&mut self, key: u64, action: ClientAction, value_bytes: u64) -> usize {
        self.clock += 1;
        let operation = ClientOperation {
            invoked: self.clock,
            learned: None,
            key,
            action,
            value_bytes,
            min_index: self.high_water,
            entry: None,
            committed: false,
            refused: false,
        };
        self.operations.push(operation);
        self.operations.len() - 1
    }

    fn learned(&mut self, number: usize, learned: Learned) {
        self.clock += 1;
        let before = self.operations[number].learned.replace((self.clock, learned));
        assert!(before.is_none(), "{:?} is answered a second time", self.operations[number]);
    }

    /// Checks the reply to a write. Returns the version of the key that the client now knows.
    pub(crate) fn answered(&mut self, number: usize, outcome: &Outcome) -> Option<u64> {
        let operation = self.operations[number].clone();
        let effect = match outcome {
            Outcome::Written { version } => {
                assert!(
                    operation.entry.is_some_and(|entry| entry.index == *version),
                    "{operation:?} is answered with {version}"
                );
                Effect::Written
            }
            Outcome::Refused { operation, current } => Effect::Refused { operation: *operation, current: *current },
            Outcome::NotLeader { .. } | Outcome::Busy(_) => {
                assert!(!operation.committed, "{operation:?} is committed and is answered with {outcome:?}");
                assert!(operation.entry.is_none(), "{operation:?} is in a log and is answered with {outcome:?}");
                self.operations[number].refused = true;
                self.learned(number, Learned::Refused);
                return None;
            }
            Outcome::Unknown(_) => return None,
            _ => panic!("the write {operation:?} is answered with {outcome:?}"),
        };
        let entry = operation
            .entry
            .unwrap_or_else(|| panic!("{operation:?} never entered a log and is answered with {outcome:?}"));
        let committed = self.committed.get(entry.index as usize - 1);
        assert!(
            committed == Some(&entry.term),
            "{operation:?} is answered with {outcome:?} and {committed:?} is committed there"
        );
        let expected = self.model.effect(entry.index);
        assert!(expected == effect, "{operation:?} is answered with {outcome:?}, the model says {expected:?}");
        self.complete(number, entry.index);
        let (learned, known) = match outcome {
            Outcome::Written { version } if operation.action == ClientAction::Delete => (Learned::Deleted(*version), 0),
            Outcome::Written { version } if let ClientAction::Transaction(pair) = operation.action => {
                let other = self.model.version_at(&key_bytes(pair.other), version - 1) > 0;
                (Learned::Both { version: *version, other }, *version)
            }
            Outcome::Written { version } => (Learned::Written(*version), *version),
            Outcome::Refused { current, .. } if operation.action != ClientAction::Delete => {
                (Learned::Conflict(*current), *current)
            }
            _ => (Learned::Absent, 0),
        };
        self.learned(number, learned);
        Some(known)
    }

    /// Checks a read that saw the state after the entry at `position`.
    pub(crate) fn read(&mut self, number: usize, position: u64, version: u64) {
        let operation = &self.operations[number];
        assert!(
            position >= operation.min_index,
            "{operation:?} reads at {position}, although an earlier reply relied on {}",
            operation.min_index
        );
        assert!(position <= self.commit(), "{operation:?} reads at {position} with {} committed", self.commit());
        let expected = self.model.version_at(&key_bytes(operation.key), position);
        assert!(version == expected, "{operation:?} reads version {version} at {position}, the model says {expected}");
        self.high_water = self.high_water.max(position);
        self.learned(number, if version == 0 { Learned::Absent } else { Learned::Found { version, writer: None } });
    }

    fn complete(&mut self, number: usize, position: u64) {
        let operation = &self.operations[number];
        assert!(position > operation.min_index, "{operation:?} is at {position}, not after {}", operation.min_index);
        self.high_water = self.high_water.max(position);
        self.acknowledged = self.acknowledged.max(position);
    }

    /// Checks that a read returned exactly the bytes that were written.
    pub(crate) fn read_bytes(&mut self, read: usize, value: &[u8]) {
        let key = key_bytes(self.operations[read].key);
        let Some((_, Learned::Found { version, writer })) = &mut self.operations[read].learned else {
            panic!("{:?} has found nothing and gets {} bytes", self.operations[read], value.len());
        };
        *writer = Some(writer_of(value));
        let expected = self.model.value(&key, *version).0;
        assert!(value == expected, "version {version} reads {} bytes that were not written", value.len());
    }

    /// Records a read from a keys-only scan, which returns a version without its value.
    pub(crate) fn read_version(&mut self, read: usize) {
        let operation = &mut self.operations[read];
        if let Some((_, Learned::Found { version, writer })) = &mut operation.learned {
            *writer = Some(writer_of(self.model.value(&key_bytes(operation.key), *version).0));
        }
    }
}
