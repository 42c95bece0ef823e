//! The scripts of SCRIPT LOAD as reserved keys, so that they survive restarts and changes of leader.
//!
//! Each script's source is stored under its SHA-1. A queue holds the SHA-1s in the order of loading, for eviction and
//! for SCRIPT FLUSH. Every change reads and writes the queue's header, so concurrent loads cannot exceed the limits.
//!
//! The keys are accessed through the view, because grants and `--max-value-bytes` do not apply to them.
//!
//! A script is not stored if it came with `EVAL`, if the user may write no key, or if the disk or the index is full.
//! Only the client's node and the leader then cache the script, so `EVALSHA` may return `NOSCRIPT` after a restart or a
//! change of leader.

use crate::keyspace::txn::{Growth, KeyEntry, NewValue, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::{STORED_SCRIPTS_BYTES_MAX, STORED_SCRIPTS_MAX};
use crate::service::scripts::script_cache::Script;
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::reserved::{SCRIPT_QUEUE, script_key, script_queue_key};

const SHA_DIGITS: usize = 40;
/// One entry of SCRIPT FLUSH removes this many scripts. A longer record would not fit on a full disk.
const FLUSH_SCRIPTS: u64 = 128;

/// The header of the queue. An empty queue has no keys.
#[derive(Default)]
struct Queue {
    /// The position of the oldest script.
    first: u64,
    count: u64,
    /// The total length of the sources.
    bytes: u64,
}

impl Queue {
    fn read(txn: &mut Txn<'_>) -> Result<Queue, Stop> {
        let Some(value) = read_value(txn, SCRIPT_QUEUE)? else { return Ok(Queue::default()) };
        let unknown = |_| Fault::failed("the stored scripts have an unknown format; upgrade all nodes");
        Ok(Queue::decode(Fields::new(&value)).map_err(unknown)?)
    }

    fn decode(mut fields: Fields<'_>) -> Result<Queue, Malformed> {
        Ok(Queue { first: fields.u64()?, count: fields.u64()?, bytes: fields.u64()? })
    }

    fn write(&self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        if self.count == 0 {
            return txn.view.put(SCRIPT_QUEUE, None);
        }
        let mut value = Vec::new();
        value.put_u64(self.first);
        value.put_u64(self.count);
        value.put_u64(self.bytes);
        // A full disk must admit the header together with removals.
        txn.view.put(SCRIPT_QUEUE, Some(NewValue { growth: Growth::Unchanged, ..NewValue::string(value, 0) }))
    }

    fn push(&mut self, txn: &mut Txn<'_>, script: &Script) -> Result<(), Stop> {
        let sha = script.sha.as_bytes();
        txn.view.put(&script_key(sha), Some(NewValue::string(script.text.clone(), 0)))?;
        txn.view.put(&script_queue_key(self.first + self.count), Some(NewValue::string(sha.to_vec(), 0)))?;
        self.count += 1;
        self.bytes += script.text.len() as u64;
        Ok(())
    }

    /// Tolerates keys that contradict the header: such a run has torn reads, and is retried.
    fn remove_oldest(&mut self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        let queue_key = script_queue_key(self.first);
        let sha = read_value(txn, &queue_key)?.unwrap_or_default();
        let bytes = find(txn, &sha)?.map_or(0, |entry| entry.len());
        txn.view.put(&script_key(&sha), None)?;
        txn.view.put(&queue_key, None)?;
        self.first += 1;
        self.count -= 1;
        self.bytes = self.bytes.saturating_sub(bytes as u64);
        Ok(())
    }

    fn has_room_for(&self, script: &Script) -> bool {
        self.count < STORED_SCRIPTS_MAX && self.bytes + script.text.len() as u64 <= STORED_SCRIPTS_BYTES_MAX
    }
}

fn read_value(txn: &mut Txn<'_>, key: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
    let Some(entry) = txn.view.get(key)? else { return Ok(None) };
    txn.load(key, &entry).map(Some)
}

fn find(txn: &mut Txn<'_>, sha: &[u8]) -> Result<Option<KeyEntry>, Stop> {
    if sha.len() != SHA_DIGITS || !txn.has_feature(Feature::StoredScripts)? {
        return Ok(None);
    }
    txn.view.get(&script_key(sha))
}

/// SCRIPT needs no grant, but a user who may write nothing must not change the cluster's state.
fn may_change(txn: &Txn<'_>) -> Result<bool, Stop> {
    Ok(txn.has_feature(Feature::StoredScripts)? && txn.access().at_home().may_write_some_key())
}

pub(crate) fn contains(txn: &mut Txn<'_>, sha: &[u8]) -> Result<bool, Stop> {
    Ok(find(txn, sha)?.is_some())
}

pub(crate) fn get(txn: &mut Txn<'_>, sha: &[u8]) -> Result<Option<Script>, Stop> {
    let Some(entry) = find(txn, sha)? else { return Ok(None) };
    let text = txn.load(&script_key(sha), &entry)?;
    Ok(Some(Script::new(&text)))
}

/// Stores a script, and evicts the oldest scripts to make room. Does nothing if the feature level, the client's
/// permissions or a lack of space forbid the write.
pub(crate) fn add(txn: &mut Txn<'_>, script: &Script) -> Result<(), Stop> {
    if !may_change(txn)? || contains(txn, script.sha.as_bytes())? {
        return Ok(());
    }
    let may_write = txn.view.begin_optional_write();
    if !may_write {
        return Ok(());
    }
    let mut queue = Queue::read(txn)?;
    while queue.count > 0 && !queue.has_room_for(script) {
        queue.remove_oldest(txn)?;
    }
    queue.push(txn, script)?;
    queue.write(txn)
}

/// Removes all scripts, if the client may. Outside a transaction, the command runs again until no script is left.
pub(crate) fn flush(txn: &mut Txn<'_>) -> Result<(), Stop> {
    if !may_change(txn)? {
        return Ok(());
    }
    let mut queue = Queue::read(txn)?;
    let removals = if txn.is_nested { queue.count } else { queue.count.min(FLUSH_SCRIPTS) };
    for _ in 0..removals {
        queue.remove_oldest(txn)?;
    }
    if queue.count > 0 {
        txn.run_again()?;
    }
    queue.write(txn)
}
