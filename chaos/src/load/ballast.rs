//! Large values that fill a share of the disks. Rewriting them advances the log, while the live data keeps its size.

use super::session::{LoadSettings, client};
use apexkv_client::{Client, Error};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

const VALUE_BYTES: usize = 64 << 10;
/// Limits the rewrites during the faults to 4 MiB a second.
const REWRITE_PAUSE: Duration = Duration::from_millis(16);
const TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Ballast {
    client: Client,
    prefix: String,
    writes: BallastWrites,
    /// The keys before this one have been read back.
    read: u64,
    /// The keys that were missing or wrong when they were read back.
    pub(crate) lost: Vec<String>,
}

/// The outcomes of the writes. The keys are written in turn, so a write has the number `round * keys + key`.
struct BallastWrites {
    keys: u64,
    /// All writes before this number are acknowledged. A failed write is repeated.
    acknowledged: u64,
    /// The writes with an attempt whose outcome is unknown. Such an attempt may take effect after later rounds.
    unknown: BTreeSet<u64>,
}

impl BallastWrites {
    /// Returns whether `found` is from the key's last acknowledged round, or from a round with an unknown outcome.
    fn allows(&self, key: u64, found: &[u8]) -> bool {
        let latest = self.acknowledged.saturating_sub(self.keys)..self.acknowledged;
        latest.chain(self.unknown.iter().copied()).any(|write| write % self.keys == key && value(write) == found)
    }
}

impl Ballast {
    pub(crate) fn new(settings: &LoadSettings, bytes: u64) -> Ballast {
        Ballast {
            client: client(&settings.endpoints, TIMEOUT).build().expect("a scratch cluster has valid endpoints"),
            prefix: format!("{}-ballast_", settings.prefix),
            writes: BallastWrites { keys: bytes / VALUE_BYTES as u64, acknowledged: 0, unknown: BTreeSet::new() },
            read: 0,
            lost: Vec::new(),
        }
    }

    /// Writes the keys that have never been written. Another call continues after a failure.
    pub(crate) fn fill(&mut self) -> Result<(), String> {
        self.write(self.writes.keys.saturating_sub(self.writes.acknowledged))
    }

    /// Writes the next `count` keys.
    pub(crate) fn write(&mut self, count: u64) -> Result<(), String> {
        for _ in 0..count {
            let write = self.writes.acknowledged;
            let key = self.key(write % self.writes.keys);
            if let Err(error) = self.client.set(key.as_bytes(), &value(write)) {
                if matches!(error, Error::Unknown { .. }) {
                    self.writes.unknown.insert(write);
                }
                return Err(error.to_string());
            }
            self.writes.acknowledged += 1;
        }
        Ok(())
    }

    /// Rewrites keys until `work` returns.
    pub(crate) fn rewrite_during<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    // Ignore errors: faults cause them, and the next write repeats this one.
                    let _ = self.write(1);
                    thread::sleep(REWRITE_PAUSE);
                }
            });
            let result = work();
            is_done.store(true, SeqCst);
            result
        })
    }

    /// Checks all keys. Another call continues after a failure.
    pub(crate) fn read_back(&mut self) -> Result<(), String> {
        while self.read < self.writes.keys {
            let key = self.key(self.read);
            let found = self.client.get(key.as_bytes()).map_err(|error| error.to_string())?;
            if !found.is_some_and(|found| self.writes.allows(self.read, &found)) {
                self.lost.push(key);
            }
            self.read += 1;
        }
        Ok(())
    }

    fn key(&self, number: u64) -> String {
        format!("{}{number}", self.prefix)
    }
}

/// Returns the value of the write with this number. Values differ by key and by round.
fn value(write: u64) -> Vec<u8> {
    (write + 1).to_le_bytes().repeat(VALUE_BYTES / size_of::<u64>())
}

#[cfg(test)]
mod tests;
