//! What takes the keys that are read from a Redis: an import or a move stores them, and a check measures them.

use super::record::Record;
use super::stop::Stop;

pub(super) trait Sink {
    /// Takes a key, or the next part of a collection.
    fn store(&mut self, record: Record) -> Result<(), Stop>;

    /// Drops the parts of a collection whose last part will not come.
    fn remove(&mut self, database: u8, key: &[u8]) -> Result<(), Stop>;

    /// Notes that a key cannot be read. `quoted` comes from [`quote`](super::record::quote).
    fn skip(&mut self, key: &[u8], quoted: &str, reason: &str) -> Result<(), Stop>;

    /// Notes that the TTLs of hash fields cannot be read.
    fn skip_field_ttls(&mut self, refusal: Stop) -> Result<(), Stop> {
        Err(refusal)
    }

    /// Offers a key that keeps changing while it is read. Returns whether the sink will ask for the key again.
    fn postpone(&mut self, _key: &[u8]) -> bool {
        false
    }

    fn warn(&self, text: &str);
}
