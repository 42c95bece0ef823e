//! A key that exists while its process runs. Unlike a lock, it excludes nobody, so it is simply put back after it was
//! lost.

use super::requests::checked_ttl;
use crate::attempt::Effect;
use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::lease_id::LeaseId;
use crate::transaction::{Transacted, Transaction};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A leased key that a thread keeps in place, for service discovery. It is deleted when the registration is dropped, or
/// one TTL after the process dies or loses contact with the cluster.
///
/// If the key expires during an outage or is deleted, the thread puts it back. If another client overwrites it, the
/// thread waits until that value is gone.
#[derive(Debug)]
#[must_use = "dropping a registration deletes its key"]
pub struct Registration {
    status: Arc<Mutex<Status>>,
    running: Option<Running>,
}

#[derive(Debug)]
struct Running {
    /// Dropping it ends the thread.
    stop: Sender<()>,
    thread: JoinHandle<Result<(), Error>>,
}

#[derive(Debug, Default)]
struct Status {
    /// Until when the key cannot expire, by [`clock::now`].
    registered_until: Duration,
    refusal: Option<Error>,
}

struct Registrar {
    client: Client,
    key: Vec<u8>,
    value: Vec<u8>,
    ttl: Duration,
    lease: LeaseId,
    status: Arc<Mutex<Status>>,
}

impl Client {
    /// Stores a value under a new lease with this TTL (at least 100 ms), replacing any other, and starts a thread that
    /// keeps it there.
    pub fn register(&self, key: &[u8], value: &[u8], ttl: Duration) -> Result<Registration, Error> {
        let ttl = checked_ttl(ttl)?;
        let mut client = Client::over(self.transport.fork());
        let lease = client.grant_lease(ttl)?;
        let status = Arc::new(Mutex::new(Status { registered_until: client.transport.last_sent + ttl, refusal: None }));
        if let Err(error) = client.set_leased(key, value, lease) {
            // The write may have been applied even if it fails. If the revocation fails too, the key expires.
            let _ = client.revoke_lease(lease);
            return Err(error);
        }
        let registrar = Registrar {
            client: client.for_renewals(ttl),
            key: key.to_vec(),
            value: value.to_vec(),
            ttl,
            lease,
            status: status.clone(),
        };
        let (stop, stopped) = mpsc::channel();
        let work = move || {
            let last_lease = registrar.run(&stopped);
            client.revoke_lease(last_lease)
        };
        match thread::Builder::new().name("apexkv-register".to_owned()).spawn(work) {
            Ok(thread) => Ok(Registration { status, running: Some(Running { stop, thread }) }),
            Err(error) => {
                Err(Error::LeaseLost { lease, reason: format!("cannot start the thread that renews it: {error}") })
            }
        }
    }
}

impl Registration {
    /// Whether the key had this value at the last renewal, and cannot have expired since.
    pub fn is_registered(&self) -> bool {
        clock::now() < lock(&self.status).registered_until
    }

    /// Fails once the thread has given up for good, because a node refused its requests: for example, the user has lost
    /// the permission.
    pub fn check(&self) -> Result<(), Error> {
        match &lock(&self.status).refusal {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Deletes the key, unless another client has overwritten it. After an error, it expires.
    pub fn deregister(mut self) -> Result<(), Error> {
        self.stop()
    }

    fn stop(&mut self) -> Result<(), Error> {
        let Some(Running { stop, thread }) = self.running.take() else { return Ok(()) };
        drop(stop);
        // Only the caller's observer can make the thread panic. The key then expires.
        thread.join().unwrap_or_else(|_| Err(Error::Usage("the client's observer has panicked".to_owned())))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}

impl Registrar {
    /// Keeps the key in place until it is stopped or refused. Returns the last lease.
    fn run(mut self, stopped: &Receiver<()>) -> LeaseId {
        let mut pause = lock(&self.status).registered_until.saturating_sub(clock::now() + self.ttl * 2 / 3);
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let began = clock::now();
            pause = match self.refresh() {
                Ok(()) => (began + self.ttl / 3).saturating_sub(clock::now()),
                // `ERROR` can pass, like a full disk.
                Err(error @ Error::Refused { status, .. }) if status != crate::protocol::Status::Error => {
                    *lock(&self.status) = Status { registered_until: Duration::ZERO, refusal: Some(error) };
                    break;
                }
                Err(_) => self.ttl / 20,
            };
        }
        self.lease
    }

    fn refresh(&mut self) -> Result<(), Error> {
        match self.client.renew_lease(self.lease) {
            Ok(_) => {}
            Err(Error::LeaseLost { .. }) => {
                lock(&self.status).registered_until = Duration::ZERO;
                self.lease = self.client.grant_lease(self.ttl)?;
            }
            Err(error) => return Err(error),
        }
        let until = self.client.transport.last_sent + self.ttl;
        let state = self.client.state(&self.key)?;
        let is_registered = if state.version == 0 {
            lock(&self.status).registered_until = Duration::ZERO;
            let create = Transaction::new().check(&self.key, 0).set_leased(&self.key, &self.value, self.lease);
            let created = self.client.transact_as(Effect::Idempotent, &create)?;
            matches!(created, Transacted::Done { .. })
        } else {
            state.value.as_ref() == Some(&self.value)
        };
        lock(&self.status).registered_until = if is_registered { until } else { Duration::ZERO };
        Ok(())
    }
}

fn lock(status: &Mutex<Status>) -> MutexGuard<'_, Status> {
    status.lock().unwrap_or_else(PoisonError::into_inner)
}
