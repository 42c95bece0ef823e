//! The clients that compete for one lock. A holder makes one write that is conditional on the lock, and keeps reporting
//! to the checker while it believes that it holds the lock. Some hold it across renewals. Some never renew or release
//! it, as if they had crashed.

use super::findings::LockFindings;
use super::lock_checker::{Holder, LockChecker, check_fenced_write};
use crate::load::session::{LoadSession, LoadSettings};
use apexkv_client::{Client, Error, Lease, LockOptions, Transacted, Transaction};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::time::{Duration, Instant};

pub(super) const CLIENTS: usize = 3;
/// Shorter than many faults, so that holders lose their leases.
const TTL: Duration = Duration::from_secs(1);
/// The TTL of a holder that does not renew.
const ABANDONED_TTL: Duration = Duration::from_millis(300);
/// How long a client waits for the lock before it leaves the queue.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The maximum time for which most holders keep the lock.
const HOLD_MAX: Duration = Duration::from_millis(10);
/// Time between two reports of a holder.
const REPORT_INTERVAL: Duration = Duration::from_millis(2);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Shared by the clients.
#[derive(Default)]
pub(super) struct LockState {
    checker: LockChecker,
    pub(super) findings: LockFindings,
}

/// Returns the key that holders write their tokens to.
pub(super) fn guarded_key(settings: &LoadSettings) -> Vec<u8> {
    format!("{}-guarded", settings.prefix).into_bytes()
}

/// Competes for the lock until the session ends.
pub(super) fn compete(session: &LoadSession, state: &Mutex<LockState>, number: usize, rng: ChaCha8Rng) {
    let name = format!("{}-lock", session.settings.prefix);
    let mut contender = Contender { session, state, number, client: session.client(true), rng, name };
    let mut lease = None;
    loop {
        let abandons = contender.rng.random_ratio(1, 60);
        let result = if abandons { contender.abandon() } else { contender.lock_once(&mut lease) };
        if result.is_err() {
            // Dropping the lease also removes a key that may be left in the queue.
            lease = None;
            std::thread::sleep(RETRY_PAUSE);
        }
        if !session.is_writing() {
            return;
        }
    }
}

struct Contender<'a> {
    session: &'a LoadSession,
    state: &'a Mutex<LockState>,
    number: usize,
    client: Client,
    rng: ChaCha8Rng,
    name: String,
}

impl Contender<'_> {
    /// Acquires, holds and releases the lock, through the library.
    fn lock_once(&mut self, lease: &mut Option<Lease>) -> Result<(), Error> {
        let lease = match lease {
            Some(lease) => lease,
            None => lease.insert(self.client.lease(TTL)?),
        };
        let lock = lease.acquire(&LockOptions::new(self.name.as_bytes()).timeout(WAIT_MAX))?;
        let longest = if self.rng.random_ratio(1, 60) { TTL * 3 / 2 } else { HOLD_MAX };
        let time = self.rng.random_range(Duration::ZERO..longest);
        let kept = self.hold(lock.key(), lock.token(), time, || lock.check().is_ok());
        if !kept {
            self.state.lock().findings.lost += 1;
        }
        lock.release()
    }

    /// Acquires the lock by the library's recipe, but with a lease that nobody renews, and holds it until the lease may
    /// expire.
    fn abandon(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + ABANDONED_TTL * 9 / 10;
        let lease = self.client.grant_lease(ABANDONED_TTL)?;
        let queue = format!("{}/", self.name);
        let key = format!("{queue}{lease}").into_bytes();
        let token = self.client.set_leased(&key, b"", lease)?;
        while Instant::now() < deadline {
            let waiting = self.client.snapshot(queue.as_bytes())?.pairs;
            let first_token = waiting.iter().map(|pair| pair.version).min();
            if first_token == Some(token) {
                self.hold(&key, token, ABANDONED_TTL, || Instant::now() < deadline);
                self.state.lock().findings.abandoned += 1;
                break;
            }
            std::thread::sleep(RETRY_PAUSE);
        }
        Ok(())
    }

    /// Holds the lock for `time`. Returns false as soon as `is_held` does.
    fn hold(&mut self, key: &[u8], token: u64, time: Duration, is_held: impl Fn() -> bool) -> bool {
        let holder = Holder { client: self.number, token };
        let until = Instant::now() + time;
        let state = self.state;
        // `is_held` runs under the mutex, so that a holder that was suspended cannot report what is no longer true.
        let report = |check: &dyn Fn(&mut LockState) -> Result<(), String>| {
            let mut state = state.lock();
            let held = is_held();
            if held {
                let checked = check(&mut state);
                state.findings.violations.record(checked);
            }
            held
        };
        let is_acquired = report(&|state| {
            state.findings.held += 1;
            state.checker.acquired(holder)
        });
        // Even a holder that has lost the lock writes: the condition alone must keep the tokens in order.
        let write = Transaction::new()
            .check(key, token)
            .replace(&guarded_key(&self.session.settings), token.to_string().as_bytes());
        match self.client.transact(&write) {
            Ok(Transacted::Done { keys, .. }) => {
                let findings = &mut state.lock().findings;
                findings.fenced_writes += 1;
                findings
                    .violations
                    .record(check_fenced_write(token, keys.first().and_then(|previous| previous.value.as_deref())));
            }
            Ok(Transacted::Refused { .. }) => {
                report(&|_| {
                    Err(format!("the key of token {token} vanished while client {} held the lock", holder.client))
                });
            }
            Err(_) => {}
        }
        while is_acquired && report(&|state| state.checker.still_holds(holder)) {
            if Instant::now() >= until || !self.session.is_writing() {
                return true;
            }
            std::thread::sleep(REPORT_INTERVAL);
        }
        false
    }
}
