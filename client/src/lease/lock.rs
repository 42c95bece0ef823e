//! Locks, semaphores and elections, which are one recipe: join the queue with a leased key, and wait until few enough
//! keys precede it.
//!
//! A waiter for a single slot watches only the key before its own, so a release wakes one client. Every decision to
//! hold is made on a state of the whole queue, which also shows that the waiter's own key is still there.

use super::keeper::{Kept, Lease, Worker};
use super::monitor::LeaseMonitor;
use super::queue::{self, Place};
use super::tenure::Loss;
use crate::attempt::Effect;
use crate::builder::TIMEOUT_MAX;
use crate::cancel::{CHECK_INTERVAL, Cancel};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::coordination::{WATCH_EXACT, WATCH_KEYS_ONLY};
use crate::route::PAUSE_MIN;
use crate::scan::Pair;
use crate::transaction::{Transacted, Transaction};
use crate::watch::{STATE_ONCE, Stream, WatchMessage};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

/// Which lock to acquire, and how long to wait for it.
#[derive(Clone, Debug)]
#[must_use]
pub struct LockOptions {
    name: Vec<u8>,
    slots: usize,
    value: Vec<u8>,
    timeout: Duration,
    cancel: Option<Cancel>,
}

impl LockOptions {
    /// An exclusive lock, without a limit on the wait. Its keys start with `name` and a slash, and the user needs to
    /// read and write them.
    pub fn new(name: &[u8]) -> LockOptions {
        LockOptions { name: name.to_vec(), slots: 1, value: Vec::new(), timeout: TIMEOUT_MAX, cancel: None }
    }

    /// Makes it a semaphore with this many holders. All its clients must use the same number.
    pub fn slots(mut self, slots: usize) -> LockOptions {
        self.slots = slots;
        self
    }

    /// Sets the value that [`Client::leader`] returns while this client holds the lock.
    pub fn value(mut self, value: &[u8]) -> LockOptions {
        self.value = value.to_vec();
        self
    }

    /// Gives up with [`Error::NotAcquired`] after this time. With zero, the lock is acquired only if it is free.
    pub fn timeout(mut self, timeout: Duration) -> LockOptions {
        self.timeout = timeout.min(TIMEOUT_MAX);
        self
    }

    /// Lets `cancel` end the wait.
    pub fn cancel(mut self, cancel: &Cancel) -> LockOptions {
        self.cancel = Some(cancel.clone());
        self
    }
}

/// A lock, a slot of a semaphore, or a won election. It keeps its lease alive, and is released when it is dropped.
///
/// A holder can be paused at any moment and lose the lock unawares. Only the [condition](Lock::condition) and the
/// [token](Lock::token) protect data from that.
///
/// ```no_run
/// use apexkv_client::{Client, Transacted};
/// use std::time::Duration;
///
/// let mut client = Client::builder().endpoints(["localhost:9001"]).build()?;
/// let lock = client.lock(b"locks/report", Duration::from_secs(10))?;
/// if let Transacted::Refused { .. } = client.transact(&lock.condition().set(b"report", b"done"))? {
///     println!("The lock was lost, and nothing was written");
/// }
/// lock.release()?;
/// # Ok::<(), apexkv_client::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "dropping a lock releases it"]
pub struct Lock {
    lease: Arc<Kept>,
    key: Vec<u8>,
    /// 0 until the key is created.
    token: u64,
    is_released: bool,
}

impl Client {
    /// Waits for an exclusive lock, under a new [lease](Client::lease) with this TTL.
    pub fn lock(&self, name: &[u8], ttl: Duration) -> Result<Lock, Error> {
        self.lease(ttl)?.lock(name)
    }

    /// Returns the winner of an election, or the first holder of a lock: its key, its value, and its token as the
    /// version. Linearizable.
    pub fn leader(&mut self, name: &[u8]) -> Result<Option<Pair>, Error> {
        check_name(name)?;
        let prefix = queue::prefix(name);
        let (_, items) = self.read_state(&prefix)?;
        let first = queue::in_order(&prefix, items).into_iter().next();
        Ok(first.map(|item| Pair { key: item.key, version: item.version, value: item.value.unwrap_or_default() }))
    }
}

impl Lease {
    /// Waits for an exclusive lock; see [`Lease::acquire`].
    pub fn lock(&self, name: &[u8]) -> Result<Lock, Error> {
        self.acquire(&LockOptions::new(name))
    }

    /// Waits to win an election, after which [`Client::leader`] returns `value`. Release the lock to resign.
    pub fn campaign(&self, name: &[u8], value: &[u8]) -> Result<Lock, Error> {
        self.acquire(&LockOptions::new(name).value(value))
    }

    /// Waits for a lock. Clients get it in the order in which they asked. The wait continues through failovers for as
    /// long as the lease lives, and ends with more than half of the TTL remaining. A lease can hold many locks, but
    /// each only once.
    ///
    /// # Errors
    /// [`Error::LeaseLost`], [`Error::NotAcquired`], [`Error::Cancelled`], or [`Error::Refused`] without the
    /// permission. The client has then left the queue.
    pub fn acquire(&self, options: &LockOptions) -> Result<Lock, Error> {
        check_name(&options.name)?;
        if options.slots == 0 {
            return Err(Error::Usage("a semaphore has 0 slots; give at least 1".to_owned()));
        }
        let wait = Wait { monitor: &self.0.monitor, options, began: Instant::now() };
        wait.check()?;
        let key = queue::key(&options.name, self.id());
        let is_claimed = wait.monitor.state().tenure.claim(&key);
        if !is_claimed {
            let name = options.name.escape_ascii();
            return Err(Error::Usage(format!(
                "this lease already holds or waits for the lock {name}; use one lease for each holder"
            )));
        }
        // From here on, dropping the lock leaves the queue.
        let mut lock = Lock { lease: self.0.clone(), key, token: 0, is_released: false };
        self.0.with_worker(|Worker { client, stream }| {
            lock.token = wait.join(client, &lock.key)?;
            // A follower hears of a release later than the leader.
            if stream.as_ref().is_some_and(|stream| stream.endpoint() != client.endpoint()) {
                *stream = None;
            }
            let stream =
                stream.get_or_insert_with(|| Stream::at_leader(client.settings(), client.transport.route.target()));
            let waited = wait.until_first(stream, &lock.key, lock.token);
            if waited.is_err() {
                stream.stop();
            }
            waited
        })?;
        // Do not let work begin that would have to stop at once.
        while wait.monitor.remaining() <= wait.monitor.ttl() / 2 {
            wait.check()?;
            thread::sleep(PAUSE_MIN);
        }
        Ok(lock)
    }
}

impl Lock {
    /// Returns the fencing token. Each holder of an exclusive lock has a higher one than those before it, so a resource
    /// outside the cluster should reject a token below the highest that it has seen.
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Returns the key that represents the holder. Its version is the token.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns a transaction that takes effect only while the lock is held. Add the writes to it.
    pub fn condition(&self) -> Transaction {
        Transaction::new().check(&self.key, self.token)
    }

    /// Fails with [`Error::LeaseLost`] once the lock is lost. Does no I/O.
    pub fn check(&self) -> Result<(), Error> {
        self.lease.monitor.check()
    }

    /// Returns a handle that tells when the lock's lease is lost.
    pub fn monitor(&self) -> LeaseMonitor {
        self.lease.monitor.clone()
    }

    /// Releases the lock. Fails with [`Error::LeaseLost`] if it had been lost. After any other error the whole lease is
    /// given up, so that its expiry frees the lock.
    pub fn release(mut self) -> Result<(), Error> {
        self.leave()
    }

    fn leave(&mut self) -> Result<(), Error> {
        self.is_released = true;
        let monitor = &self.lease.monitor;
        let held = self.check();
        monitor.state().tenure.expect(&self.key, None);
        let deleted =
            if self.token == 0 { Ok(()) } else { self.lease.with_worker(|worker| self.delete(&mut worker.client)) };
        monitor.state().tenure.unclaim(&self.key);
        held.and(deleted)
    }

    fn delete(&self, client: &mut Client) -> Result<(), Error> {
        let monitor = &self.lease.monitor;
        match client.transact_as(Effect::Idempotent, &self.condition().remove(&self.key)) {
            Ok(Transacted::Done { .. }) => Ok(()),
            Ok(Transacted::Refused { .. }) if client.transport.left_doubt => Ok(()),
            Ok(Transacted::Refused { .. }) => Err(monitor.lose(Loss::KeyChanged(self.key.clone()))),
            Err(error) => {
                monitor.lose(Loss::Other(format!("it was given up, because releasing a lock failed: {error}")));
                // Do not wait a second time for a cluster that is out of reach.
                if !matches!(error, Error::Refused { .. }) {
                    self.lease.needs_revoking.store(false, Ordering::Relaxed);
                }
                Err(error)
            }
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if !self.is_released {
            // After an error, the lease expires.
            let _ = self.leave();
        }
    }
}

/// One wait for a lock.
struct Wait<'a> {
    monitor: &'a LeaseMonitor,
    options: &'a LockOptions,
    began: Instant,
}

impl Wait<'_> {
    fn check(&self) -> Result<(), Error> {
        Cancel::check(self.options.cancel.as_ref())?;
        self.monitor.check()
    }

    fn check_timeout(&self) -> Result<(), Error> {
        let waited = self.began.elapsed();
        if waited >= self.options.timeout { Err(Error::NotAcquired { waited }) } else { Ok(()) }
    }

    /// Creates the key, and returns its version.
    fn join(&self, client: &mut Client, key: &[u8]) -> Result<u64, Error> {
        let create = Transaction::new().check(key, 0).set_leased(key, &self.options.value, self.monitor.id());
        loop {
            let created = client.transact_as(Effect::Idempotent, &create);
            if client.transport.left_doubt {
                self.monitor.state().tenure.doubt(key);
            }
            match created {
                // If the key exists, an earlier attempt has created it.
                Ok(Transacted::Done { version, .. } | Transacted::Refused { current: version, .. }) => {
                    self.monitor.state().tenure.expect(key, Some(version));
                    return Ok(version);
                }
                Err(error @ (Error::Unavailable { .. } | Error::Unknown { .. })) => {
                    self.check()?;
                    self.check_timeout().map_err(|_| error)?;
                }
                Err(error) => {
                    self.monitor.notice(&error);
                    return Err(error);
                }
            }
        }
    }

    /// Waits until the key is among the holders.
    fn until_first(&self, stream: &mut Stream, key: &[u8], token: u64) -> Result<(), Error> {
        let prefix = queue::prefix(&self.options.name);
        let slots = self.options.slots;
        let mut seen = token;
        loop {
            stream.start(&prefix, STATE_ONCE | WATCH_KEYS_ONLY, seen);
            let WatchMessage::State { items, .. } = self.next(stream, false)? else { continue };
            let mut ahead = match queue::place(queue::in_order(&prefix, items), key, token, slots) {
                Place::Holder => return Ok(()),
                Place::Gone => return Err(self.monitor.lose(Loss::KeyChanged(key.to_vec()))),
                Place::Behind(ahead) => ahead,
            };
            self.check_timeout()?;
            if slots == 1 {
                ahead.drain(..ahead.len() - 1);
                stream.start(&ahead[0], WATCH_EXACT | WATCH_KEYS_ONLY, stream.seen());
            } else {
                stream.start(&prefix, WATCH_KEYS_ONLY, stream.seen());
            }
            while ahead.len() >= slots {
                let WatchMessage::Events(items) = self.next(stream, true)? else { break };
                ahead.retain(|key| items.iter().all(|item| item.key != *key));
            }
            seen = stream.seen();
        }
    }

    /// Returns the stream's next message. Reading the queue is not cut short by the timeout, unless no node is
    /// available.
    fn next(&self, stream: &mut Stream, is_queued: bool) -> Result<WatchMessage, Error> {
        loop {
            self.check()?;
            let mut until = Instant::now() + CHECK_INTERVAL;
            if is_queued {
                self.check_timeout()?;
                until = until.min(self.began + self.options.timeout);
            }
            match stream.poll(until) {
                Ok(Some(message)) => return Ok(message),
                Ok(None) => {}
                Err(error @ Error::Unavailable { .. }) => self.check_timeout().map_err(|_| error)?,
                Err(error) => return Err(error),
            }
        }
    }
}

fn check_name(name: &[u8]) -> Result<(), Error> {
    if name.is_empty() {
        Err(Error::Usage("the name is empty; a lock's name has at least 1 byte".to_owned()))
    } else {
        Ok(())
    }
}
