//! Mixed clients: each sends SET, GET, DEL and CAS on a few shared keys, one operation at a time, and records every
//! call and response. The history is checked for linearizability at the end of the run; in a long run, older parts are
//! checked earlier.
//!
//! Half of the clients follow the leader, as applications do; every second one of them repeats writes exactly once. The
//! other half send to random nodes. Half of those only read, so that a hanging write cannot make them miss the
//! responses of a deposed leader.
//!
//! All clients periodically move to a new set of keys, which keeps each key's history short enough to check quickly.

use super::direct::DirectClient;
use super::record::KEYS;
use super::session::{LoadSession, LoadSettings, microseconds};
use super::survivors::DisruptionKind;
use crate::error::Error as ProgramError;
use apexkv_chaos::linearizability::{self, Answer, Call, History, Operation, Returned, Verdict};
use apexkv_client::{Client, Error};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Operations per set of keys, summed over all clients.
const OPERATIONS_PER_KEY_SET: u64 = 8_000;
/// Maximum pause of a client between two operations.
const PAUSE_MAX: Duration = Duration::from_millis(3);
/// Maximum pause of a read-only client. It must read often to catch the short window in which a deposed leader still
/// responds.
const READER_PAUSE_MAX: Duration = Duration::from_micros(300);
/// Pause after an operation that no node accepted.
const REFUSAL_PAUSE: Duration = Duration::from_millis(20);

/// Reads back and checks the history of an old key set. Keeps it for the report unless it is linearizable.
fn check_old_set(session: &LoadSession, client: &mut Client, mut history: History) {
    for key in keys(&history) {
        // If the read fails, the history is checked without it.
        let _ = final_read(&mut history, client, &key, session.started);
    }
    if linearizability::check(&history) != Verdict::Linearizable {
        session.record.lock().suspicious.append(history);
    }
}

/// Sends operations until the session ends.
pub(crate) fn run_client(session: &Arc<LoadSession>, number: usize) {
    let settings = &session.settings;
    let client = session.client(number.is_multiple_of(4));
    let seed = settings.seed.wrapping_add(0x6d69_7865_6400 + number as u64);
    let rng = ChaCha8Rng::seed_from_u64(seed);
    let direct = (number % 2 == 1).then(|| DirectClient::new(&settings.endpoints));
    let mut mixed_client = MixedClient { session, client, direct, number, rng, seen: [0; KEYS as usize], key_set: 0 };
    while session.is_writing() {
        mixed_client.call_once(session.next_mixed());
    }
}

struct MixedClient<'a> {
    session: &'a LoadSession,
    client: Client,
    /// Set if this client sends to random nodes.
    direct: Option<DirectClient>,
    number: usize,
    rng: ChaCha8Rng,
    /// The newest version that this client has seen of each current key. The next CAS expects it.
    seen: [u64; KEYS as usize],
    /// The number of the current key set.
    key_set: u64,
}

impl MixedClient<'_> {
    fn call_once(&mut self, operation: u64) {
        let key_set = operation / OPERATIONS_PER_KEY_SET;
        if key_set != self.key_set {
            self.key_set = key_set;
            self.seen = [0; KEYS as usize];
            let oldest = self.session.record.lock().take_oldest();
            if let Some(history) = oldest {
                check_old_set(self.session, &mut self.client, history);
            }
        }
        let index = self.rng.random_range(0..KEYS);
        let key = name(&self.session.settings, key_set * KEYS + index);
        let value = || format!("mixed_{operation}").into_bytes();
        let node = self.rng.random_range(0..self.session.settings.endpoints.len() as u64) as usize;
        let is_reader = self.number % 4 == 1;
        let only_reads = is_reader || self.direct.as_ref().is_some_and(|direct| !direct.is_responsive(node));
        let call = match self.rng.random_range(0..10u32) {
            _ if only_reads => Call::Get,
            0..3 => Call::Put { value: value() },
            3..6 => Call::CompareAndSet { expected: self.seen[index as usize], value: value() },
            6 => Call::Delete,
            _ => Call::Get,
        };
        let invoked = self.session.microseconds();
        let answer = self.perform(node, &key, &call);
        let at = self.session.microseconds();
        match &answer {
            Some(
                Answer::Written { version }
                | Answer::Found { version: Some(version), .. }
                | Answer::Conflict { current: version },
            ) => {
                self.seen[index as usize] = *version;
            }
            Some(Answer::Absent | Answer::Deleted { .. }) => self.seen[index as usize] = 0,
            _ => {}
        }
        let refused = answer == Some(Answer::Refused);
        if answer.is_some() && !refused {
            self.session.count_response();
        }
        let returned = answer.map(|answer| Returned { at, answer });
        self.session
            .record
            .lock()
            .push(key_set, Operation { process: self.number as u32, key, invoked, call, returned });
        let longest = if is_reader { READER_PAUSE_MAX } else { PAUSE_MAX };
        let pause = Duration::from_micros(self.rng.random_range(0..longest.as_micros() as u64));
        // A refusal by a randomly chosen node needs no pause: the next node may lead.
        std::thread::sleep(if refused && self.direct.is_none() { REFUSAL_PAUSE } else { pause });
    }

    /// Performs one operation, at `node` if this client sends to random nodes. Returns `None` if the outcome is
    /// unknown.
    fn perform(&mut self, node: usize, key: &[u8], call: &Call) -> Option<Answer> {
        if let Some(direct) = &mut self.direct {
            let answer = direct.perform(node, key, call);
            if let Some(during) = direct.unknown.take() {
                self.session.note_disruption(DisruptionKind::NativeUnknown, node, during);
            }
            return answer;
        }
        let result = match call {
            Call::Put { value } => self.client.set(key, value).map(|version| Answer::Written { version }),
            Call::Get => self.client.get_versioned(key).map(found),
            Call::Delete => self
                .client
                .delete(key)
                .map(|version| version.map_or(Answer::Absent, |version| Answer::Deleted { version })),
            Call::CompareAndSet { expected, value } => {
                self.client.compare_and_set(key, *expected, value).map(|version| Answer::Written { version })
            }
        };
        match result {
            Ok(answer) => Some(answer),
            Err(Error::Conflict { current }) => Some(Answer::Conflict { current }),
            Err(Error::Unknown { .. }) => None,
            Err(_) => Some(Answer::Refused),
        }
    }
}

fn found(found: Option<(u64, Vec<u8>)>) -> Answer {
    found.map_or(Answer::Absent, |(version, value)| Answer::Found { version: Some(version), value })
}

/// Picks a current key for a read by a Redis client. Returns the number of its key set and its name.
pub(super) fn next_key(session: &LoadSession, rng: &mut ChaCha8Rng) -> (u64, Vec<u8>) {
    let set = session.next_mixed() / OPERATIONS_PER_KEY_SET;
    (set, name(&session.settings, set * KEYS + rng.random_range(0..KEYS)))
}

/// Returns the name of the key with this number.
pub(super) fn name(settings: &LoadSettings, number: u64) -> Vec<u8> {
    format!("{}-mixed_{number}", settings.prefix).into_bytes()
}

/// Returns the distinct keys of a history.
pub(crate) fn keys(history: &History) -> BTreeSet<Vec<u8>> {
    history.operations().iter().map(|operation| operation.key.clone()).collect()
}

/// Reads a key that the clients no longer use, and records the response.
pub(crate) fn final_read(
    history: &mut History,
    client: &mut Client,
    key: &[u8],
    started: Instant,
) -> Result<(), Error> {
    let invoked = microseconds(started);
    let answer = found(client.get_versioned(key)?);
    let returned = Some(Returned { at: microseconds(started), answer });
    history.push(Operation { process: u32::MAX, key: key.to_vec(), invoked, call: Call::Get, returned });
    Ok(())
}

/// Writes a history as one JSON object per line: `process`, `key`, `invoked` and `returned` (microseconds; null if the
/// outcome is unknown), `call` with its `parameters`, and `answer`.
pub(crate) fn write_history(history: &History, path: &Path) -> Result<(), ProgramError> {
    let write = || {
        let mut file = BufWriter::new(std::fs::File::create(path)?);
        for operation in history.operations() {
            writeln!(file, "{}", json(operation))?;
        }
        file.flush()
    };
    write().map_err(|error| ProgramError::local(format!("write the history to {}", path.display()), error))
}

fn json(operation: &Operation) -> Value {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut object = json!({ "process": operation.process, "key": text(&operation.key), "invoked": operation.invoked });
    object["returned"] = operation.returned.as_ref().map_or(Value::Null, |returned| returned.at.into());
    let (call, parameters) = match &operation.call {
        Call::Put { value } => ("SET", json!({ "value": text(value) })),
        Call::Get => ("GET", json!({})),
        Call::Delete => ("DEL", json!({})),
        Call::CompareAndSet { expected, value } => ("CAS", json!({ "expected": expected, "value": text(value) })),
    };
    object["call"] = call.into();
    object["parameters"] = parameters;
    object["answer"] = operation.returned.as_ref().map_or(Value::Null, |returned| match &returned.answer {
        Answer::Written { version } => json!({ "written": version }),
        Answer::Found { version, value } => json!({ "found": text(value), "version": version }),
        Answer::Absent => "absent".into(),
        Answer::Deleted { version } => json!({ "deleted": version }),
        Answer::Conflict { current } => json!({ "conflict": current }),
        Answer::Refused => "refused".into(),
    });
    object
}

#[cfg(test)]
mod tests;
