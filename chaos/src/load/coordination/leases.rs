//! The lease clients. Each grants a lease, attaches keys to it and renews it a few times. It then revokes the lease or
//! lets it expire, and tries to use it afterwards. All the while it reads the keys.

use super::findings::LeaseFindings;
use super::lease_checker::{LeaseChecker, READ_INTERVAL};
use crate::load::session::LoadSession;
use apexkv_client::{Client, Error, LeaseId, Transacted, Transaction};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::ops::Range;
use std::time::{Duration, Instant};

pub(super) const CLIENTS: usize = 2;
/// The number of keys of a lease.
const KEYS: usize = 3;
const TTL: Range<Duration> = Duration::from_millis(200)..Duration::from_millis(1_500);

struct CheckedLease {
    id: LeaseId,
    checker: LeaseChecker,
}

/// Uses one lease after another until the session ends.
pub(super) fn run(session: &LoadSession, findings: &Mutex<LeaseFindings>, exactly_once: bool, rng: ChaCha8Rng) {
    let mut user = LeaseUser { session, findings, client: session.client(exactly_once), rng };
    let mut previous = None;
    loop {
        let lease = user.use_one_lease();
        // A write with an unknown outcome may have arrived since, and must not have brought a key back.
        if let Some(previous) = &mut previous {
            user.read(previous);
        }
        previous = lease;
        if !session.is_writing() {
            return;
        }
        std::thread::sleep(READ_INTERVAL);
    }
}

struct LeaseUser<'a> {
    session: &'a LoadSession,
    findings: &'a Mutex<LeaseFindings>,
    client: Client,
    rng: ChaCha8Rng,
}

impl LeaseUser<'_> {
    /// Returns the lease after its end, or `None` if the grant failed.
    fn use_one_lease(&mut self) -> Option<CheckedLease> {
        let ttl = Duration::from_millis(self.rng.random_range(TTL).as_millis() as u64);
        let sent = Instant::now();
        let id = self.client.grant_lease(ttl).ok()?;
        let mut lease = CheckedLease { id, checker: LeaseChecker::new(sent, ttl) };
        for number in 0..KEYS {
            self.attach(&mut lease, number);
        }
        for _ in 0..self.rng.random_range(0..3) {
            // Some renewals come too late, or race with the expiry.
            let until = Instant::now() + ttl.mul_f64(self.rng.random_range(0.0..1.1));
            self.read_until(&mut lease, Some(until));
            self.renew(&mut lease);
        }
        let had_keys = lease.checker.has_keys();
        if self.rng.random_bool(0.5) {
            self.read_until(&mut lease, None);
        }
        if had_keys && !lease.checker.has_keys() {
            self.findings.lock().expired += 1;
        } else {
            self.revoke(&mut lease);
        }
        self.read(&mut lease);
        self.renew(&mut lease);
        self.attach(&mut lease, 0);
        Some(lease)
    }

    fn key(&self, lease: &CheckedLease, number: usize) -> Vec<u8> {
        format!("{}-leased_{}_{number}", self.session.settings.prefix, lease.id).into_bytes()
    }

    fn record(&self, lease: &CheckedLease, checked: Result<(), String>) {
        self.findings.lock().violations.record(checked.map_err(|violation| format!("lease {}: {violation}", lease.id)));
    }

    fn attach(&mut self, lease: &mut CheckedLease, number: usize) {
        let checked = match self.client.set_leased(&self.key(lease, number), b"1", lease.id) {
            Ok(_) => lease.checker.attached(number),
            Err(Error::LeaseLost { .. }) => lease.checker.gone(Instant::now()),
            Err(_) => Ok(()),
        };
        self.record(lease, checked);
    }

    fn renew(&mut self, lease: &mut CheckedLease) {
        let sent = Instant::now();
        let checked = match self.client.renew_lease(lease.id) {
            Ok(_) => {
                self.findings.lock().renewals += 1;
                lease.checker.renewed(sent)
            }
            Err(Error::LeaseLost { .. }) => lease.checker.gone(Instant::now()),
            Err(_) => Ok(()),
        };
        self.record(lease, checked);
    }

    /// Repeats the revocation until it is acknowledged or the session ends.
    fn revoke(&mut self, lease: &mut CheckedLease) {
        lease.checker.revoking();
        while self.client.revoke_lease(lease.id).is_err() {
            if !self.session.is_writing() {
                return;
            }
            std::thread::sleep(READ_INTERVAL);
        }
        lease.checker.revoked();
        self.findings.lock().revoked += 1;
    }

    /// Reads the keys again and again until `until`, their end, or the end of the session.
    fn read_until(&mut self, lease: &mut CheckedLease, until: Option<Instant>) {
        while lease.checker.has_keys() && self.session.is_writing() && until.is_none_or(|until| Instant::now() < until)
        {
            std::thread::sleep(READ_INTERVAL);
            self.read(lease);
        }
    }

    fn read(&mut self, lease: &mut CheckedLease) {
        let read = (0..KEYS).fold(Transaction::new(), |read, number| read.look(&self.key(lease, number)));
        if let Ok(Transacted::Done { keys, .. }) = self.client.transact(&read) {
            let present: Vec<bool> = keys.iter().map(|key| key.version != 0).collect();
            let checked = lease.checker.read(&present, Instant::now());
            self.record(lease, checked);
        }
    }
}
