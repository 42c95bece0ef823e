//! A large hash table split into many small ones. A growing table rehashes all its entries while the Raft thread waits.
//! With one large table, or with small ones that all grow at the same time, a leader with millions of keys would stall
//! for too long.

use hashbrown::HashTable;

const TABLES: usize = 4096;
/// Skews the distribution: the first table gets 65,536 / `FIRST` times an even share.
const FIRST: u64 = 43_024;

/// A sharded hash table.
#[derive(Debug)]
pub(super) struct Shards<T>(Vec<HashTable<T>>);

impl<T> Default for Shards<T> {
    fn default() -> Shards<T> {
        Shards((0..TABLES).map(|_| HashTable::new()).collect())
    }
}

/// The number of the table for a hash. Uses hash bits that the tables themselves use last. The first table gets twice
/// as many entries as the last, with a smooth gradient between them, so as the number of entries doubles the tables
/// grow one after the other.
fn table_of(hash: u64) -> usize {
    let part = hash >> 40 & 0xffff;
    (part * (FIRST + (65_536 - FIRST) * part / 65_536) / (1 << 20)) as usize
}

/// The fraction of all entries that a table gets.
fn share_of(table: usize) -> f64 {
    // The inverse of the slope of `table_of`.
    let first = FIRST as f64 / 65_536.0;
    1.0 / (TABLES as f64 * (first * first + 4.0 * (1.0 - first) * table as f64 / TABLES as f64).sqrt())
}

impl<T> Shards<T> {
    /// The table for this hash.
    pub(super) fn of(&self, hash: u64) -> &HashTable<T> {
        &self.0[table_of(hash)]
    }

    /// The table for this hash.
    pub(super) fn of_mut(&mut self, hash: u64) -> &mut HashTable<T> {
        &mut self.0[table_of(hash)]
    }

    /// All tables.
    pub(super) fn tables(&mut self) -> impl Iterator<Item = &mut HashTable<T>> {
        self.0.iter_mut()
    }

    /// Inserts many distinct entries. Each table gets its entries in batches, during which it stays in the CPU's cache.
    pub(super) fn fill(&mut self, entries: impl ExactSizeIterator<Item = T>, hash_of: impl Fn(&T) -> u64) {
        // All batches together take about a byte for each entry.
        let batch_length = (entries.len() / TABLES / size_of::<(u64, T)>()).max(1);
        let mut batches: Vec<Vec<(u64, T)>> = (0..TABLES).map(|_| Vec::new()).collect();
        let flush = |batch: &mut Vec<(u64, T)>, table: &mut HashTable<T>| {
            for (hash, entry) in batch.drain(..) {
                table.insert_unique(hash, entry, &hash_of);
            }
        };
        for entry in entries {
            let hash = hash_of(&entry);
            let batch = &mut batches[table_of(hash)];
            batch.reserve_exact(batch_length - batch.len());
            batch.push((hash, entry));
            if batch.len() == batch_length {
                flush(batch, self.of_mut(hash));
            }
        }
        for (batch, table) in batches.iter_mut().zip(&mut self.0) {
            flush(batch, table);
        }
    }

    /// Reserves capacity for about this many entries.
    pub(super) fn reserve(&mut self, entries: usize, hash_of: impl Fn(&T) -> u64) {
        for (number, table) in self.0.iter_mut().enumerate() {
            table.reserve((entries as f64 * share_of(number)) as usize, &hash_of);
        }
    }
}

#[cfg(test)]
mod tests;
