//! Runs the coordination workloads that the cluster supports, each client in its own thread, and collects their
//! findings.

use super::features::{self, Features};
use super::findings::CoordinationFindings;
use super::locks::LockState;
use super::watched::WatchState;
use super::{counter, leases, locks, watched, watchers};
use crate::load::session::{LoadSession, LoadSettings};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::thread;

/// The work of one client thread.
type ClientTask<'a> = Box<dyn FnOnce(ChaCha8Rng) + Send + 'a>;

/// Runs the workloads until the session ends and the watchers have caught up.
pub(crate) fn run(session: &LoadSession) -> CoordinationFindings {
    let features = match features::probe(session) {
        Ok(features) => features,
        Err(error) => {
            return CoordinationFindings { start_failure: Some(error.to_string()), ..CoordinationFindings::default() };
        }
    };
    let Features { revision, .. } = features;
    let has_watches = features.watches.is_ok();
    let has_leases = features.leases.is_ok();
    let watchers = session.settings.endpoints.len() + 1;
    let watch_state = has_watches.then(|| Mutex::new(WatchState::new(watchers, revision)));
    let lock_state = (has_watches && has_leases).then(Mutex::<LockState>::default);
    let lease_findings = has_leases.then(Mutex::default);
    let counter_findings = has_leases.then(Mutex::default);

    let mut clients: Vec<ClientTask<'_>> = Vec::new();
    if let Some(state) = &watch_state {
        clients.push(Box::new(move |rng| watched::write(session, state, has_leases, rng)));
        for number in 0..watchers {
            clients.push(Box::new(move |rng| watchers::watch(session, state, number, revision, rng)));
        }
    }
    if let Some(state) = &lock_state {
        for number in 0..locks::CLIENTS {
            clients.push(Box::new(move |rng| locks::compete(session, state, number, rng)));
        }
    }
    if let Some(findings) = &lease_findings {
        for number in 0..leases::CLIENTS {
            clients.push(Box::new(move |rng| leases::run(session, findings, number == 0, rng)));
        }
    }
    if let Some(findings) = &counter_findings {
        for _ in 0..counter::CLIENTS {
            clients.push(Box::new(move |rng| counter::count(session, findings, rng)));
        }
    }
    let start_failure = run_in_threads(clients, session.settings.seed).err();

    let mut skipped = Vec::new();
    if let Err(reason) = features.watches {
        let workloads = if has_leases { "watches and locks" } else { "watches" };
        skipped.push(format!("{workloads}: {reason}"));
    }
    if let Err(reason) = features.leases {
        skipped.push(format!("locks, leases and the counter: {reason}"));
    }
    CoordinationFindings {
        watches: watch_state.map(|state| state.into_inner().findings),
        locks: lock_state.map(|state| state.into_inner().findings),
        leases: lease_findings.map(Mutex::into_inner),
        counter: counter_findings.map(Mutex::into_inner),
        skipped,
        start_failure,
    }
}

/// Runs each client in a thread of its own, and waits for all that could be started.
fn run_in_threads(clients: Vec<ClientTask<'_>>, seed: u64) -> Result<(), String> {
    thread::scope(|scope| {
        for (number, client) in clients.into_iter().enumerate() {
            let rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(0x636f_6f72_0000 + number as u64));
            let builder = thread::Builder::new().name(format!("coordination-{number}"));
            builder
                .spawn_scoped(scope, || client(rng))
                .map_err(|error| format!("cannot start a client thread: {error}"))?;
        }
        Ok(())
    })
}

/// Returns the keys that the workloads may have left, except those with a lease.
pub(crate) fn keys(settings: &LoadSettings) -> impl Iterator<Item = Vec<u8>> {
    watched::keys(settings).chain([watched::neighbour(settings), locks::guarded_key(settings), counter::key(settings)])
}
