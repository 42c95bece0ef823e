//! Clients that increment one counter exactly once. Their timeout outlasts most faults, so the library repeats an
//! increment across a failover, and the counter must end at exactly the acknowledged sum. Each unknown outcome allows
//! one more.

use super::findings::CounterFindings;
use crate::load::session::{LoadSession, LoadSettings, client};
use apexkv_client::{Client, Error, Failure};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

pub(super) const CLIENTS: usize = 3;
/// Timeout of an increment, including its repetitions.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum pause between two increments. It is short, so that most faults find one in flight.
const PAUSE_MAX: Duration = Duration::from_millis(3);

pub(super) fn key(settings: &LoadSettings) -> Vec<u8> {
    format!("{}-exact_counter", settings.prefix).into_bytes()
}

/// Increments until the session ends.
pub(super) fn count(session: &LoadSession, findings: &Mutex<CounterFindings>, mut rng: ChaCha8Rng) {
    let unanswered = Arc::new(AtomicBool::new(false));
    let observed = Arc::clone(&unanswered);
    let builder = client(&session.settings.endpoints, TIMEOUT).exactly_once(true).observer(move |attempt| {
        if matches!(attempt.failure, Failure::NoAnswer(_)) {
            observed.store(true, Relaxed);
        }
    });
    let mut client = builder.build().expect("endpoints and timeouts were validated during argument parsing");
    let key = key(&session.settings);
    loop {
        let result = client.add(&key, 1);
        let was_repeated = unanswered.swap(false, Relaxed);
        match result {
            Ok(sum) => {
                let mut findings = findings.lock();
                findings.sums.push(sum);
                if was_repeated {
                    findings.repeated += 1;
                }
            }
            Err(Error::Unknown { .. }) => findings.lock().unknown += 1,
            Err(_) => {}
        }
        if !session.is_writing() {
            return;
        }
        std::thread::sleep(rng.random_range(Duration::ZERO..PAUSE_MAX));
    }
}

/// Reads the counter back and checks it, after the clients have stopped.
pub(crate) fn verify(
    findings: &mut CounterFindings,
    client: &mut Client,
    settings: &LoadSettings,
) -> Result<(), Error> {
    let stored = client.get(&key(settings))?;
    let checked = check(findings, &String::from_utf8_lossy(stored.as_deref().unwrap_or(b"0")));
    findings.violations.record(checked);
    Ok(())
}

fn check(findings: &mut CounterFindings, stored: &str) -> Result<(), String> {
    let value: i64 = stored.parse().map_err(|_| format!("the counter is {stored:?}, which is no number"))?;
    findings.value = Some(value);
    let acknowledged = findings.sums.len() as i64;
    let unknown = findings.unknown as i64;
    if !(acknowledged..=acknowledged + unknown).contains(&value) {
        let what = if value < acknowledged { "lost" } else { "applied twice, or despite a refusal" };
        return Err(format!(
            "{what}: the counter is {value} after {acknowledged} acknowledged increments and {unknown} unknown ones"
        ));
    }
    // A lost increment and a doubled one would cancel out in the sum.
    findings.sums.sort_unstable();
    if let Some(twice) = findings.sums.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("two increments both returned {}", twice[0]));
    }
    match findings.sums.iter().find(|sum| !(1..=value).contains(*sum)) {
        Some(sum) => Err(format!("an increment returned {sum}, but the counter went from 0 to {value}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
