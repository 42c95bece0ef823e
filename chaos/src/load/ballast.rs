//! Large values that fill a share of the disks. Rewriting them advances the log, while the live data keeps its size.

use super::session::{LoadSettings, client};
use apexkv_client::Client;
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
    keys: u64,
    /// The acknowledged writes. The keys are written in turn.
    written: u64,
    /// The keys before this one have been read back.
    read: u64,
    /// The keys that were missing or wrong when they were read back.
    pub(crate) lost: Vec<String>,
}

impl Ballast {
    pub(crate) fn new(settings: &LoadSettings, bytes: u64) -> Ballast {
        Ballast {
            client: client(&settings.endpoints, TIMEOUT).build().expect("a scratch cluster has valid endpoints"),
            prefix: format!("{}-ballast_", settings.prefix),
            keys: bytes / VALUE_BYTES as u64,
            written: 0,
            read: 0,
            lost: Vec::new(),
        }
    }

    /// Writes the keys that have never been written. Another call continues after a failure.
    pub(crate) fn fill(&mut self) -> Result<(), String> {
        self.write(self.keys.saturating_sub(self.written))
    }

    /// Writes the next `count` keys.
    pub(crate) fn write(&mut self, count: u64) -> Result<(), String> {
        for _ in 0..count {
            let number = self.written % self.keys;
            let key = self.key(number);
            self.client.set(key.as_bytes(), &value(number)).map_err(|error| error.to_string())?;
            self.written += 1;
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
        while self.read < self.keys {
            let key = self.key(self.read);
            let found = self.client.get(key.as_bytes()).map_err(|error| error.to_string())?;
            if found != Some(value(self.read)) {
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

/// A key keeps its value, so a write with an unknown outcome may take effect at any time.
fn value(number: u64) -> Vec<u8> {
    (number + 1).to_le_bytes().repeat(VALUE_BYTES / size_of::<u64>())
}
