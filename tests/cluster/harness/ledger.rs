//! Records each writer's writes and their outcomes, and checks at the end that no acknowledged write is missing.

use super::node::TIMEOUT;
use super::{Cluster, wait_for};
use apexkv_client::{Client, Error};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Number of threads in a [`Load`].
pub(crate) const WRITERS: usize = 4;
const KEYS_PER_WRITER: u64 = 200;
/// One write in this many is a plain SET. The others are compare-and-set, because a SET would hide the loss of the
/// previous write.
const PLAIN_EVERY: u64 = 4;

/// One write of a key, in the order of sending.
#[derive(Debug)]
struct WriteAttempt {
    value: Vec<u8>,
    /// The version if the write was acknowledged, or `None` if its outcome is unknown.
    version: Option<u64>,
}

/// The writes of one writer. No two ledgers share a key.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    keys: BTreeMap<Vec<u8>, Vec<WriteAttempt>>,
    /// How many writes were acknowledged.
    pub(crate) acknowledged: u64,
    /// How many writes have an unknown outcome.
    pub(crate) unknown: u64,
}

impl Ledger {
    /// Sends one write, records its outcome, and returns whether it was acknowledged. A write that had no effect is not
    /// recorded. Most writes are conditional on the key's version, if that is known.
    pub(crate) fn set(&mut self, client: &mut Client, key: &[u8], value: Vec<u8>) -> bool {
        // An earlier ledger may have written a key that is new here.
        let outcome = match self.version(key) {
            known if known > 0 && !self.has_unknown_outcome(key) && !self.acknowledged.is_multiple_of(PLAIN_EVERY) => {
                client.compare_and_set(key, known, &value)
            }
            _ => client.set(key, &value),
        };
        match outcome {
            Ok(version) => {
                self.acknowledge(key, value, version);
                true
            }
            Err(Error::Unknown { .. }) => {
                self.keys.entry(key.to_vec()).or_default().push(WriteAttempt { value, version: None });
                self.unknown += 1;
                false
            }
            Err(Error::Unavailable { .. }) => false,
            Err(Error::Conflict { current }) => {
                panic!(
                    "{} has version {current}, after version {} was acknowledged",
                    key.escape_ascii(),
                    self.version(key)
                )
            }
            Err(error) => panic!("{}: a write ended with {error}", key.escape_ascii()),
        }
    }

    /// Records an acknowledged SET.
    pub(crate) fn acknowledge(&mut self, key: &[u8], value: Vec<u8>, version: u64) {
        let before = self.version(key);
        assert!(version > before, "{}: version {version} was acknowledged after {before}", key.escape_ascii());
        self.keys.entry(key.to_vec()).or_default().push(WriteAttempt { value, version: Some(version) });
        self.acknowledged += 1;
    }

    /// The last acknowledged version of a key; 0 if there is none.
    fn version(&self, key: &[u8]) -> u64 {
        self.keys.get(key).into_iter().flatten().filter_map(|attempt| attempt.version).max().unwrap_or(0)
    }

    /// Whether the outcome of a write to the key is unknown.
    pub(crate) fn has_unknown_outcome(&self, key: &[u8]) -> bool {
        self.keys.get(key).is_some_and(|attempts| attempts.iter().any(|attempt| attempt.version.is_none()))
    }

    /// Returns the state that the acknowledged writes up to `version` produce.
    pub(crate) fn state_at(&self, version: u64) -> impl Iterator<Item = (Vec<u8>, (u64, Vec<u8>))> {
        self.keys.iter().filter_map(move |(key, attempts)| {
            let mut written = attempts.iter().rev().filter_map(|attempt| Some((attempt.version?, &attempt.value)));
            let (found, value) = written.find(|(found, _)| *found <= version)?;
            Some((key.clone(), (found, value.clone())))
        })
    }

    /// Reads every key back. Each must hold the last acknowledged value at exactly its version, or the value of a later
    /// write with an unknown outcome at a higher version.
    pub(crate) fn verify(&self, client: &mut Client) {
        for (key, attempts) in &self.keys {
            let name = key.escape_ascii();
            let found = client.get_versioned(key).unwrap_or_else(|error| panic!("{name} cannot be read back: {error}"));
            let last = attempts.iter().rposition(|attempt| attempt.version.is_some());
            let acknowledged = last.and_then(|at| attempts[at].version).unwrap_or(0);
            let Some((version, value)) = found else {
                assert!(last.is_none(), "{name} was acknowledged at version {acknowledged} and is gone");
                continue;
            };
            let candidates = &attempts[last.unwrap_or(0)..];
            let explained = candidates.iter().any(|attempt| {
                attempt.value == value
                    && attempt.version.map_or(version > acknowledged, |acknowledged| acknowledged == version)
            });
            assert!(
                explained,
                "{name} holds '{}' at version {version}, which follows from none of the writes since the \
                 last acknowledged one: {candidates:?}",
                value.escape_ascii()
            );
        }
    }
}

/// Threads that write until they are told to stop.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    threads: Vec<thread::JoinHandle<Ledger>>,
}

impl Load {
    /// Threads that write to all nodes of a cluster.
    pub(crate) fn start(cluster: &Cluster) -> Load {
        Load::with_length(cluster, 8)
    }

    /// Like [`Load::start`], but each value repeats its text `length` times.
    pub(crate) fn with_length(cluster: &Cluster, length: usize) -> Load {
        let (stop, acknowledged) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let threads = (0..WRITERS).map(|writer| {
            let (stop, acknowledged, mut client) =
                (stop.clone(), acknowledged.clone(), cluster.client(Duration::from_secs(5)));
            thread::spawn(move || {
                let mut ledger = Ledger::default();
                for number in 0_u64.. {
                    if stop.load(Ordering::SeqCst) {
                        break;
                    }
                    let key = format!("writer {writer} key {}", number % KEYS_PER_WRITER);
                    let value = format!("writer {writer} write {number}").repeat(length).into_bytes();
                    let done = ledger.set(&mut client, key.as_bytes(), value);
                    acknowledged.fetch_add(u64::from(done), Ordering::SeqCst);
                }
                ledger
            })
        });
        Load { threads: threads.collect(), stop, acknowledged }
    }

    /// Waits until `count` further writes have been acknowledged.
    pub(crate) fn wait_progress(&self, count: u64) {
        let before = self.acknowledged.load(Ordering::SeqCst);
        wait_for("writes are acknowledged", TIMEOUT, || {
            (self.acknowledged.load(Ordering::SeqCst) >= before + count).then_some(())
        });
    }

    /// Tells each thread to exit after its current write.
    pub(crate) fn stop(&self) {
        self.stop.store(true, Ordering::SeqCst);
    }

    /// Stops the threads and returns their ledgers.
    pub(crate) fn finish(self) -> Vec<Ledger> {
        self.stop();
        self.threads.into_iter().map(|thread| thread.join().expect("no writer panicked")).collect()
    }
}

/// Reads everything back.
pub(crate) fn verify(cluster: &Cluster, ledgers: &[Ledger]) {
    let mut client = cluster.client(TIMEOUT);
    ledgers.iter().for_each(|ledger| ledger.verify(&mut client));
}

#[test]
#[should_panic(expected = "key has version 0, after version 1 was acknowledged")]
fn the_next_write_notices_that_the_one_before_was_lost() {
    let node = apexkv_client::testing::MemoryNode::start().expect("a free port");
    let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
    let mut ledger = Ledger::default();
    assert!(ledger.set(&mut client, b"key", b"1".to_vec()));
    client.delete(b"key").expect("an answer");
    ledger.set(&mut client, b"key", b"2".to_vec());
}
