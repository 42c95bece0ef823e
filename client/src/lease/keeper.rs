//! A lease that a thread keeps alive, and the connections that its locks reuse.

use super::monitor::LeaseMonitor;
use super::requests::checked_ttl;
use super::tenure::{Check, Loss};
use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::lease_id::LeaseId;
use crate::protocol::TXN_PARTS_MAX;
use crate::transaction::{Transacted, Transaction};
use crate::transport::Transport;
use crate::watch::Stream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// A lease that a thread renews three times per TTL. Its keys are deleted when it is revoked, or one TTL after the
/// process dies or loses contact with the cluster.
///
/// It is revoked when it and all its [`Lock`](crate::Lock)s are dropped. Reuse it for successive locks, which then need
/// no new connection. Once it is [lost](LeaseMonitor), take a new one.
#[derive(Debug)]
#[must_use = "dropping a lease revokes it"]
pub struct Lease(pub(super) Arc<Kept>);

/// What a lease and its locks share.
#[derive(Debug)]
pub(super) struct Kept {
    pub(super) monitor: LeaseMonitor,
    /// The pattern for new workers.
    transport: Transport,
    /// The idle workers. A thread that waits for a lock takes one, and does not hold up the others.
    workers: Mutex<Vec<Worker>>,
    /// Whether dropping the lease should still try to revoke it.
    pub(super) needs_revoking: AtomicBool,
}

/// The connections for one thread's requests.
#[derive(Debug)]
pub(super) struct Worker {
    pub(super) client: Client,
    pub(super) stream: Option<Stream>,
}

impl Client {
    /// Grants a lease with this TTL (at least 100 ms), and starts a thread that renews it. The lease has its own
    /// connections. Choose a TTL of several times the duration of a failover, such as 10 s.
    pub fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let ttl = checked_ttl(ttl)?;
        let mut client = Client::over(self.transport.fork());
        let id = client.grant_lease(ttl)?;
        let monitor = LeaseMonitor::new(id, ttl, client.transport.last_sent);
        let renewer = client.for_renewals(ttl);
        let transport = client.transport.fork();
        let workers = Mutex::new(vec![Worker { client, stream: None }]);
        let lease = Lease(Arc::new(Kept {
            monitor: monitor.clone(),
            transport,
            workers,
            needs_revoking: AtomicBool::new(true),
        }));
        match thread::Builder::new().name("apexkv-lease".to_owned()).spawn(move || keep_alive(renewer, &monitor)) {
            Ok(_) => Ok(lease),
            Err(error) => {
                Err(Error::LeaseLost { lease: id, reason: format!("cannot start the thread that renews it: {error}") })
            }
        }
    }
}

impl Lease {
    /// Returns the id, with which any client can [attach keys](Transaction::set_leased).
    pub fn id(&self) -> LeaseId {
        self.0.monitor.id()
    }

    /// Returns a handle that tells when the lease is lost.
    pub fn monitor(&self) -> LeaseMonitor {
        self.0.monitor.clone()
    }

    /// Stores a value that is deleted when the lease ends, and returns its version.
    pub fn set(&self, key: &[u8], value: &[u8]) -> Result<u64, Error> {
        self.0.monitor.check()?;
        let result = self.0.with_worker(|worker| worker.client.set_leased(key, value, self.id()));
        if let Err(error) = &result {
            self.0.monitor.notice(error);
        }
        result
    }

    /// Ends the lease, and returns once its keys are deleted. Its locks are lost, so stop their work first. After an
    /// error, it expires.
    pub fn revoke(self) -> Result<(), Error> {
        self.0.revoke()
    }
}

impl Kept {
    pub(super) fn with_worker<T>(&self, work: impl FnOnce(&mut Worker) -> T) -> T {
        let workers = || self.workers.lock().unwrap_or_else(PoisonError::into_inner);
        let idle = workers().pop();
        let mut worker = idle.unwrap_or_else(|| Worker { client: Client::over(self.transport.fork()), stream: None });
        let result = work(&mut worker);
        workers().push(worker);
        result
    }

    fn revoke(&self) -> Result<(), Error> {
        self.needs_revoking.store(false, Ordering::Relaxed);
        self.monitor.lose(Loss::Other("it was revoked".to_owned()));
        self.with_worker(|worker| worker.client.revoke_lease(self.monitor.id()))
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if *self.needs_revoking.get_mut() {
            // Without renewals, the lease expires.
            let _ = self.revoke();
        }
    }
}

/// Renews the lease until it is lost. Does not revoke it then: the holder may need the rest of the TTL to stop.
fn keep_alive(mut client: Client, monitor: &LeaseMonitor) {
    let mut pause = Duration::ZERO;
    loop {
        let due = monitor.state().tenure.renew_at().saturating_sub(clock::now());
        if monitor.wait_lost(due.max(pause)).is_some() {
            return;
        }
        let error = renew(&mut client, monitor).err();
        if let Some(error) = &error {
            monitor.notice(error);
        }
        // A refusal comes at once, and must not make the thread spin.
        pause =
            if matches!(error, None | Some(Error::Unavailable { .. })) { Duration::ZERO } else { monitor.ttl() / 20 };
        monitor.state().last_error = error;
    }
}

fn renew(client: &mut Client, monitor: &LeaseMonitor) -> Result<(), Error> {
    client.renew_lease(monitor.id())?;
    let sent = client.transport.last_sent;
    let checks = monitor.state().tenure.checks();
    let mut versions = Vec::new();
    for chunk in checks.chunks(TXN_PARTS_MAX) {
        let look = |transaction: Transaction, check: &Check| transaction.look(&check.key);
        match client.transact(&chunk.iter().fold(Transaction::new(), look))? {
            Transacted::Done { keys, .. } if keys.len() == chunk.len() => {
                versions.extend(keys.iter().map(|key| key.version))
            }
            other => {
                return Err(Error::Usage(format!(
                    "a read of {} keys returned {other:?}; update the client or the node",
                    chunk.len()
                )));
            }
        }
    }
    monitor.state().tenure.confirm(sent, &checks, &versions, clock::now());
    monitor.notify();
    Ok(())
}
