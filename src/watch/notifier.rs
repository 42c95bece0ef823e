//! The notifier's thread. It runs [`Watches::notify`] after entries are applied, so that the Raft thread's work does
//! not depend on the number of watches.

use crate::error::Result;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::cluster::clock::machine_time;
use crate::watch::node::Watches;
use std::sync::Arc;
use std::time::Duration;

/// How often [`Watches::supervise`] runs, in milliseconds.
const SUPERVISE_MS: u64 = 100;
/// The pause after changes that nobody watches. Without it, idle watches would cost a context switch for each group of
/// writes.
const PAUSE: Duration = Duration::from_millis(1);

/// The running thread. Dropping it stops it.
pub(crate) struct Notifier {
    watches: Arc<Watches>,
    thread: StoppableThread,
}

impl Notifier {
    pub(crate) fn start(watches: Arc<Watches>) -> Result<Notifier> {
        let notified = Arc::clone(&watches);
        let thread = StoppableThread::spawn("notifier", move |stop| run(&notified, &stop))?;
        Ok(Notifier { watches, thread })
    }

    pub(crate) fn watches(&self) -> &Arc<Watches> {
        &self.watches
    }

    /// Wakes the thread if entries were applied while there are watches. Never blocks.
    pub(crate) fn wake_if_behind(&self) {
        if self.watches.has_unread() {
            self.thread.wake();
        }
    }
}

/// Tells `watches` the age of the node's state, and returns the current time.
pub(crate) fn refresh(watches: &Watches) -> u64 {
    // In this order, the state never seems fresher than it is.
    let now = machine_time();
    watches.note_age(now, watches.values.time.age());
    now
}

fn run(watches: &Watches, stop: &StopSignal) {
    let mut supervise_at = 0;
    while !stop.is_set() {
        let mut is_unwatched = false;
        if watches.has_unread() {
            is_unwatched = !watches.notify();
        }
        let now = machine_time();
        if now >= supervise_at {
            watches.supervise(refresh(watches));
            supervise_at = now + SUPERVISE_MS;
        }
        if watches.has_unread() {
            continue;
        }
        if is_unwatched {
            std::thread::sleep(PAUSE);
        }
        std::thread::park_timeout(Duration::from_millis(supervise_at - now));
    }
}
