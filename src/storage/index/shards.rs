//! A large hash table split into many small ones. A growing table rehashes all its entries while the Raft thread waits. With one large
//! table, or with small ones that all grow at the same time, a leader with millions of keys would stall for too long.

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

/// The number of the table for a hash. Uses hash bits that the tables themselves use last. The first table gets twice as many entries as
/// the last, with a smooth gradient between them, so as the number of entries doubles the tables grow one after the other.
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

    /// Reserves capacity for about this many entries.
    pub(super) fn reserve(&mut self, entries: usize, hash_of: impl Fn(&T) -> u64) {
        for (number, table) in self.0.iter_mut().enumerate() {
            table.reserve((entries as f64 * share_of(number)) as usize, &hash_of);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_entries_move_at_a_time() {
        const ENTRIES: u64 = 4 << 20;
        let mut shards = Shards::default();
        let (mut moved, mut max_moved) = (Vec::new(), 0);
        for number in 0..ENTRIES {
            // Numbers that are spread evenly over all hashes.
            let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17).wrapping_mul(0xd6e8_feb8_6659_fd93);
            let table = shards.of_mut(hash);
            let full = table.len() == table.capacity();
            moved.push(if full { table.len() } else { 0 });
            table.insert_unique(hash, hash, |hash| *hash);
        }
        for turn in moved.chunks(8192) {
            max_moved = max_moved.max(turn.iter().sum::<usize>());
        }
        assert!(max_moved < ENTRIES as usize / 32, "{max_moved} entries moved while 8,192 were added");
        let (first, last) = (shards.0[0].len() as f64, shards.0[TABLES - 1].len() as f64);
        assert!((1.6..2.6).contains(&(first / last)), "{first} and {last} entries");
        let shares: f64 = (0..TABLES).map(share_of).sum();
        assert!((0.99..1.01).contains(&shares), "{shares}");
    }
}
