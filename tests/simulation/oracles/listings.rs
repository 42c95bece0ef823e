//! Invariants of transactions that list keys. Each stores or reports what it has seen of a database of their own.

use apexkv::storage::files::reserved::database_key;

use crate::simulation::oracles::Oracle;

pub(crate) const DATABASE: u8 = 4;
/// The first byte of a value whose second byte is the number of keys that its transaction has seen.
pub(crate) const COUNTED: u8 = b'#';
/// A value that was set after a flush in the same transaction.
pub(crate) const FLUSHED: &[u8] = b"flushed";

impl Oracle {
    /// Checks that a committed transaction has seen the state right before its entry.
    pub(super) fn check_listings(&self, index: u64) {
        let prefix = database_key(DATABASE, b"");
        for (key, _) in self.model.changes(index).filter(|(key, version)| key.starts_with(&prefix) && *version > 0) {
            match self.model.value(key, index).0 {
                FLUSHED => assert_eq!(self.listed_keys(index), 1, "keys outlast the flush in entry {index}"),
                &[COUNTED, seen] => {
                    assert_eq!(self.listed_keys(index - 1), usize::from(seen), "entry {index} has listed other keys");
                }
                _ => {}
            }
        }
    }

    /// Checks a number of keys that a client was told. It had asked when the entries up to `floor` were known.
    pub(crate) fn check_key_count(&self, floor: u64, count: usize) {
        let has_existed = (floor..=self.commit()).any(|index| self.listed_keys(index) == count);
        assert!(has_existed, "a transaction has listed {count} keys, which no state from {floor} on has");
    }

    fn listed_keys(&self, index: u64) -> usize {
        self.model.state(&database_key(DATABASE, b""), index).count()
    }
}
