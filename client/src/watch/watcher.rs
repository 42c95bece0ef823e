//! The public side of watches and snapshots: where they start, and waiting for their changes.

use super::mirror::{Changes, Mirror, Snapshot};
use super::stream::Stream;
use super::wire::{STATE_ONCE, WatchItem, WatchMessage};
use crate::builder::TIMEOUT_MAX;
use crate::cancel::{CHECK_INTERVAL, Cancel};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::LARGEST_KEY;
use crate::protocol::coordination::{WATCH_EXACT, WATCH_KEYS_ONLY, WATCH_WITH_STATE};
use crate::transaction::{Transacted, Transaction};
use std::time::{Duration, Instant};

/// What to watch, and from when. By default a watch reports every write that begins after [`Client::watch`] has
/// returned.
#[derive(Clone, Debug)]
#[must_use]
pub struct WatchOptions {
    key: Vec<u8>,
    flags: u8,
    after: Option<u64>,
    cancel: Option<Cancel>,
}

impl WatchOptions {
    /// Watches all keys that start with `prefix`.
    pub fn prefix(prefix: &[u8]) -> WatchOptions {
        WatchOptions { key: prefix.to_vec(), flags: 0, after: None, cancel: None }
    }

    /// Watches one key.
    pub fn key(key: &[u8]) -> WatchOptions {
        WatchOptions { flags: WATCH_EXACT, ..WatchOptions::prefix(key) }
    }

    /// Starts with the changes after this revision, such as that of a [`Snapshot`] or of an earlier watch. With 0,
    /// starts with the state.
    ///
    /// If the revision is from before a restore, use the state of the first update: a key that the restore has rolled
    /// back causes no event.
    pub fn after(mut self, revision: u64) -> WatchOptions {
        self.after = (revision > 0).then_some(revision);
        if revision == 0 { self.with_state() } else { self }
    }

    /// Starts with the current state: the first [`Changes`] has a put for each key. It reflects every write that
    /// completed before [`Client::watch`] was called, or, with [`WatchOptions::after`], everything up to that revision.
    pub fn with_state(mut self) -> WatchOptions {
        self.flags |= WATCH_WITH_STATE;
        self
    }

    /// Leaves out the values.
    pub fn keys_only(mut self) -> WatchOptions {
        self.flags |= WATCH_KEYS_ONLY;
        self
    }

    /// Lets `cancel` end the watch's waits.
    pub fn cancel(mut self, cancel: &Cancel) -> WatchOptions {
        self.cancel = Some(cancel.clone());
        self
    }
}

/// The changes of a key or prefix, in order, each once and without gaps. If its node fails, the watch resumes at
/// another. It has its own connection and no thread, and keeps the names of the keys that it has reported.
///
/// ```no_run
/// use apexkv_client::{Client, WatchOptions};
///
/// let mut client = Client::builder().endpoints(["localhost:9001"]).build()?;
/// let mut watch = client.watch(&WatchOptions::prefix(b"config/").with_state())?;
/// loop {
///     for event in watch.wait()?.events {
///         println!("{:?} is now {:?}", event.key, event.value);
///     }
/// }
/// # Ok::<(), apexkv_client::Error>(())
/// ```
#[derive(Debug)]
pub struct Watch {
    stream: Stream,
    mirror: Mirror,
    cancel: Option<Cancel>,
}

impl Watch {
    /// Waits for the next changes.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no node has served the watch for the client's timeout, [`Error::Refused`] without the
    /// permission or if no node supports watches, and [`Error::Cancelled`]. The watch stays valid: the next wait
    /// continues without a gap.
    pub fn wait(&mut self) -> Result<Changes, Error> {
        loop {
            if let Some(changes) = self.wait_timeout(TIMEOUT_MAX)? {
                return Ok(changes);
            }
        }
    }

    /// Like [`Watch::wait`], but returns `None` after `timeout`. An attempt to connect to a node is completed first.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Result<Option<Changes>, Error> {
        let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
        loop {
            Cancel::check(self.cancel.as_ref())?;
            let until = if self.cancel.is_some() { deadline.min(Instant::now() + CHECK_INTERVAL) } else { deadline };
            if let Some(message) = self.stream.poll(until)? {
                let changes = self.mirror.apply(message, self.stream.seen());
                if changes.is_some() {
                    return Ok(changes);
                }
            } else if Instant::now() >= deadline {
                return Ok(None);
            }
        }
    }

    /// Returns the revision up to which all changes have been returned. During a wait, it also advances without
    /// changes.
    pub fn revision(&self) -> u64 {
        self.stream.seen()
    }

    /// Whether any node has served the watch yet.
    pub fn is_established(&self) -> bool {
        self.stream.is_established()
    }

    /// Returns the node that serves the watch; `None` between two nodes.
    pub fn endpoint(&self) -> Option<&str> {
        self.stream.endpoint()
    }
}

impl Client {
    /// Starts a watch. Any node can serve it; the configured endpoints are tried in order. Unless it starts
    /// [after](WatchOptions::after) a revision, it first asks the leader for the current one.
    pub fn watch(&mut self, options: &WatchOptions) -> Result<Watch, Error> {
        let WatchOptions { key, flags, after, cancel } = options;
        if key.is_empty() && flags & WATCH_EXACT != 0 {
            return Err(Error::Usage("the key is empty; to watch all keys, watch the empty prefix".to_owned()));
        }
        check_length(key)?;
        let seen = match after {
            Some(revision) => *revision,
            None => self.current_revision(key)?,
        };
        let mut stream = Stream::at_any_node(self.settings(), self.transport.route.target());
        stream.start(key, *flags, seen);
        stream.open()?;
        Ok(Watch { stream, mirror: Mirror::new(flags & WATCH_WITH_STATE != 0 || seen == 0), cancel: cancel.clone() })
    }

    /// Reads all keys that start with `prefix` at one revision. Linearizable: the result reflects every write that
    /// completed before the call. Unlike a scan, it holds all pairs in memory, and uses a connection of its own.
    pub fn snapshot(&mut self, prefix: &[u8]) -> Result<Snapshot, Error> {
        self.read_state(prefix).map(|(revision, items)| Snapshot::new(revision, items))
    }

    /// Returns the revision and the items of a snapshot.
    pub(crate) fn read_state(&mut self, prefix: &[u8]) -> Result<(u64, Vec<WatchItem>), Error> {
        check_length(prefix)?;
        let seen = self.current_revision(prefix)?;
        let mut stream = Stream::at_leader(self.settings(), self.transport.route.target());
        stream.start(prefix, STATE_ONCE, seen);
        loop {
            if let Some(WatchMessage::State { items, .. }) = stream.poll(Instant::now() + TIMEOUT_MAX)? {
                self.observe_version(stream.seen());
                return Ok((stream.seen(), items));
            }
        }
    }

    /// Returns a revision that includes every completed write. Reads a key that anyone who may watch `prefix` may read.
    fn current_revision(&mut self, prefix: &[u8]) -> Result<u64, Error> {
        let key = if prefix.is_empty() { b"\0" } else { prefix };
        match self.transact(&Transaction::new().look(key))? {
            Transacted::Done { version, .. } | Transacted::Refused { current: version, .. } => Ok(version),
        }
    }
}

fn check_length(key: &[u8]) -> Result<(), Error> {
    if key.len() > LARGEST_KEY {
        return Err(Error::Usage(format!(
            "the key or prefix has {} bytes, the maximum is {LARGEST_KEY}; use a shorter one",
            key.len()
        )));
    }
    Ok(())
}
