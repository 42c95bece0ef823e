//! Chains: several puts of one key in one batch, each in an entry of its own.
//!
//! A put stores counters that follow from the version that it checks. For all but the first put of a chain, that is
//! the index of the put before it, which only the leader's Raft thread knows. So the check names the put's position in
//! the chain instead, and that thread fills in the index. If a put fails or is left out, all later ones fail too:
//! **no key ever has a version that names a position.**

use crate::storage::files::record::{self, HEADER_BYTES, Op, Operation};
use crate::storage::files::reserved::is_reserved;
use crate::storage::files::summary;
use crate::storage::files::value_type::Counters;
use byteorder::{ByteOrder, LE};
use std::collections::BTreeMap;

/// Above any log index.
const POSITION_BASE: u64 = 1 << 63;
/// The version in a check follows its code and two lengths.
const VERSION_AT: usize = 9;

/// A put that a later put of its key in the same batch may follow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainLink {
    /// 0 for the first put of the key.
    pub(crate) position: u64,
    /// What it stores.
    pub(crate) counters: Counters,
}

/// Returns the version that the put at this position checks. The first put, at 0, checks a real one.
pub(crate) fn version_before(position: u64) -> u64 {
    POSITION_BASE + position
}

/// The chains of one batch. For each key: the position that comes next, and the index of the put before it.
#[derive(Debug, Default)]
pub(crate) struct PutChains(BTreeMap<Vec<u8>, (u64, u64)>);

impl PutChains {
    /// Takes the next unsealed record of the batch, which gets this index. Fills in its version if it follows a put.
    pub(crate) fn resolve(&mut self, record: &mut [u8], index: u64) {
        if !summary::is_chained(record) {
            return;
        }
        let Some((offset, key, version)) = own_check(record) else { return };
        let position = version.saturating_sub(POSITION_BASE);
        if position > 0 {
            let Some(&(_, before)) = self.0.get(&key).filter(|(next, _)| *next == position) else { return };
            LE::write_u64(&mut record[offset + VERSION_AT..], before);
            record::finish(record, 0);
        }
        self.0.insert(key, (position + 1, index));
    }
}

/// Returns the offset, the key and the version of the check of a put's own key. That of its user comes before it.
fn own_check(put: &[u8]) -> Option<(usize, Vec<u8>, u64)> {
    record::placed_ops(&put[HEADER_BYTES..]).find_map(|(offset, op)| match op? {
        Op::Plain(Operation::Check { key, version }) if !is_reserved(key) => {
            Some((offset as usize, key.to_vec(), version))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests;
