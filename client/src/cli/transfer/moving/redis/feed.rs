//! The names of changed keys, from `CLIENT TRACKING … BCAST`. The connection redirects them to itself and subscribes,
//! so Redis limits its buffer and never closes it as idle. A thread reads it, and keeps sending PINGs.

use crate::cli::transfer::moving::changes::Changes;
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::redis::server::Server;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

const PING_INTERVAL: Duration = Duration::from_millis(10);
/// The first PING may be older than the drain. Redis may answer the second before it announces the changes of the same
/// turn of its event loop.
const DRAIN_PINGS: u64 = 3;

#[derive(Default)]
struct FeedState {
    changes: Changes,
    /// The number of PINGs for whose replies a drain still waits.
    awaited_pings: u64,
    /// Why changes may be missing.
    failure: Option<String>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<FeedState>,
    changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, FeedState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Its thread ends soon after it is dropped.
pub(super) struct Feed {
    shared: Arc<Shared>,
    /// The run of the server or node that announces the changes.
    pub(super) run_id: Option<String>,
}

impl Feed {
    pub(super) fn open(source: &Source, prefix: &[u8]) -> Result<Feed, Stop> {
        let (mut server, info) = Server::connect(Cow::Owned(source.clone()))?;
        subscribe(&mut server, prefix).map_err(|stop| {
            let remedy = "following needs CLIENT TRACKING of Redis 6, and SUBSCRIBE; without them, stop the writers and \
                          leave out --cut-over-on";
            Stop { message: format!("{}; {remedy}", stop.message), ..stop }
        })?;
        let shared = Arc::new(Shared::default());
        let feed = Feed { shared: Arc::clone(&shared), run_id: info.field("run_id").map(str::to_owned) };
        let spawned = thread::Builder::new().name("feed".to_owned()).spawn(move || {
            let failure = listen(&mut server, &shared).err();
            *shared.lock() = FeedState { failure, ..FeedState::default() };
            shared.changed.notify_all();
        });
        spawned.map_err(|error| Stop::failed(format!("cannot start a thread: {error}")))?;
        Ok(feed)
    }

    fn intact_state(&self) -> Result<MutexGuard<'_, FeedState>, Setback> {
        let state = self.shared.lock();
        match &state.failure {
            Some(reason) => Err(Setback::NewPass(reason.clone())),
            None => Ok(state),
        }
    }

    /// Fails if changes may be missing.
    pub(super) fn check(&self) -> Result<(), Setback> {
        self.intact_state().map(drop)
    }

    /// The memory of the names that [`Feed::take`] would return.
    pub(super) fn bytes(&self) -> usize {
        self.shared.lock().changes.bytes()
    }

    pub(super) fn take(&self) -> Result<BTreeSet<Bytes>, Setback> {
        Ok(self.intact_state()?.changes.take())
    }

    /// Waits for the announcements of all changes that a Redis has made so far.
    pub(super) fn drain(&self) -> Result<(), Setback> {
        let mut state = self.intact_state()?;
        state.awaited_pings = DRAIN_PINGS;
        self.shared.changed.notify_all();
        drop(self.shared.changed.wait_while(state, |state| state.awaited_pings > 0));
        self.check()
    }
}

fn subscribe(server: &mut Server<'_>, prefix: &[u8]) -> Result<(), Stop> {
    let id = server.require(&[b"CLIENT", b"ID"])?.int().ok_or_else(|| server.malformed(b"CLIENT"))?.to_string();
    let mut tracking: Vec<&[u8]> = vec![b"CLIENT", b"TRACKING", b"ON", b"REDIRECT", id.as_bytes(), b"BCAST"];
    if !prefix.is_empty() {
        tracking.extend([b"PREFIX", prefix]);
    }
    server.require(&tracking)?;
    server.require(&[b"SUBSCRIBE", b"__redis__:invalidate"])?;
    Ok(())
}

/// Runs until the feed is dropped. Fails with the reason for a new pass.
fn listen(server: &mut Server<'_>, shared: &Arc<Shared>) -> Result<(), String> {
    while Arc::strong_count(shared) > 1 {
        let mut reply = server.call(&[b"PING"]);
        while let Some(names) = announced_names(reply.map_err(|stop| stop.message)?)? {
            let mut state = shared.lock();
            for name in names {
                state.changes.add(name)?;
            }
            drop(state);
            reply = server.receive();
        }
        let mut state = shared.lock();
        state.awaited_pings = state.awaited_pings.saturating_sub(1);
        shared.changed.notify_all();
        drop(shared.changed.wait_timeout_while(state, PING_INTERVAL, |state| state.awaited_pings == 0));
    }
    Ok(())
}

/// Returns `None` for the reply to a PING.
fn announced_names(reply: Reply) -> Result<Option<Vec<Bytes>>, String> {
    if let Some(error) = reply.error() {
        return Err(format!("the source refused PING: {error}"));
    }
    let mut parts = reply.array().unwrap_or_default();
    if parts.first().and_then(Reply::text) == Some("pong") {
        return Ok(None);
    }
    let names = parts.pop().and_then(Reply::strings);
    names.map(Some).ok_or_else(|| "the source was flushed, or has lost track of its changes".to_owned())
}
