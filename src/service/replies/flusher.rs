//! The flusher thread sends the replies that did not fit into a client's socket. It polls the sockets of all blocked
//! connections, writes to those that become writable, and closes clients that read nothing for too long. It never
//! blocks on a single client.

use crate::error::Result;
use crate::runtime::memory::{self, allowance};
use crate::runtime::wake::Wake;
use crate::service::budgets::memory::Share;
use crossbeam_channel::{Receiver, Sender};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::cmp::Reverse;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// So often in a round, the flusher looks whether a stalled client keeps the output share exhausted.
const CHECKS_PER_ROUND: u32 = 8;

/// How long clients may leave their replies unread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StallLimits {
    pub(crate) stall_time: Duration,
    /// The additional time of a client that may pause.
    pub(crate) pause_time: Duration,
    /// Disk space is short, so no reply may pin files through a pause.
    pub(crate) must_unpin_files: bool,
}

/// A connection with unsent replies.
pub(crate) trait BlockedClient: Send + Sync {
    /// Returns the socket to poll, if there is one.
    fn descriptor(&self) -> Option<BorrowedFd<'_>>;

    /// Sends more, and returns whether anything is left. Closes the connection if the client has read nothing for
    /// too long.
    fn flush(self: Arc<Self>, limits: StallLimits) -> bool;

    /// Whether the client has read nothing for `time`.
    fn has_stalled(self: Arc<Self>, time: Duration) -> bool;

    /// Returns the number of unsent bytes in the output share.
    fn unsent(self: Arc<Self>) -> usize;

    /// Whether authentication is required and the client has not logged in.
    fn is_unauthenticated(&self) -> bool;

    /// Whether its replies may hold popped items. Such clients are evicted last.
    fn is_worker(&self) -> bool;

    /// Closes the connection because the output memory of the node is exhausted.
    fn evict_for_memory(self: Arc<Self>);
}

/// The queue through which blocked connections reach the flusher thread.
pub(crate) struct Flusher {
    sender: Sender<Arc<dyn BlockedClient>>,
    arrivals: Receiver<Arc<dyn BlockedClient>>,
    wake: Wake,
    stopping: AtomicBool,
}

impl Flusher {
    pub(crate) fn new() -> Result<Flusher> {
        let (sender, arrivals) = crossbeam_channel::unbounded();
        Ok(Flusher { sender, arrivals, wake: Wake::new()?, stopping: AtomicBool::new(false) })
    }

    /// Hands over a connection with unsent bytes. Never blocks. A connection must not be handed over again while it is
    /// being watched.
    pub(crate) fn watch(&self, connection: Arc<dyn BlockedClient>) {
        self.sender.send(connection).expect("the flusher holds both ends of its queue");
        self.wake.signal();
    }

    pub(crate) fn stop(&self) {
        self.stopping.store(true, SeqCst);
        self.wake.signal();
    }

    /// Runs the flusher thread.
    ///
    /// All reads wait while the output share is exhausted. So each time that has lasted for a full round, the client
    /// with the most unsent bytes is evicted, and so are further clients that read nothing.
    pub(crate) fn run(&self, current_limits: impl Fn() -> StallLimits, output: &Share) {
        let is_exhausted = || output.is_exhausted();
        let used_bytes = || output.used().min(output.limit());
        // Each round tries every blocked socket, even those that poll did not report. Poll reports a socket as writable
        // only when much of its buffer is free, but a slow client that reads any byte is making progress and must not
        // be closed.
        let round = (current_limits().stall_time / 8).clamp(Duration::from_millis(5), Duration::from_secs(1));
        let mut watched: Vec<Arc<dyn BlockedClient>> = Vec::new();
        // So many of the first have been blocked since the last round. A crowd that reads in turn is not among them.
        let mut lasting = 0;
        let mut last_round = Instant::now();
        let mut was_exhausted = false;
        let check_interval = round / CHECKS_PER_ROUND;
        let mut last_relief = Instant::now();
        while !self.stopping.load(SeqCst) {
            let ready = self.poll(&watched, check_interval);
            let try_all = last_round.elapsed() >= round;
            if try_all {
                last_round = Instant::now();
            }
            let limits = current_limits();
            let mut ready = ready.into_iter();
            let mut position = 0;
            watched.retain(|connection| {
                // `ready` has an item for each connection that has a socket.
                let is_ready = match connection.descriptor() {
                    Some(_) => ready.next().unwrap_or(true),
                    None => false,
                };
                let is_blocked = if is_ready || try_all { Arc::clone(connection).flush(limits) } else { true };
                if is_blocked {
                    position += 1;
                } else if position < lasting {
                    lasting -= 1;
                }
                is_blocked
            });
            if try_all {
                let is_exhausted_now = is_exhausted();
                if was_exhausted && is_exhausted_now {
                    evict_for_memory(&watched[..lasting], spares_workers(&watched, used_bytes()), round, is_exhausted);
                }
                lasting = watched.len();
                was_exhausted = is_exhausted_now;
            }
            if !is_exhausted() {
                last_relief = Instant::now();
            } else if last_relief.elapsed() >= check_interval {
                evict_largest_if_stalled(&watched, spares_workers(&watched, used_bytes()), round);
                last_relief = Instant::now();
            }
            while let Ok(connection) = self.arrivals.try_recv() {
                watched.push(connection);
            }
        }
        // A connection left in the queue would form a reference cycle: connection, port, queue.
        while self.arrivals.try_recv().is_ok() {}
    }

    /// Sleeps until a socket is ready, the thread is woken, or `timeout` ends. Returns, for each socket, whether it is
    /// writable or has failed.
    fn poll(&self, watched: &[Arc<dyn BlockedClient>], timeout: Duration) -> Vec<bool> {
        let bell = self.wake.descriptor();
        let mut descriptors = vec![PollFd::new(&bell, PollFlags::IN)];
        let sockets = watched.iter().filter_map(|connection| connection.descriptor());
        descriptors.extend(sockets.map(|socket| PollFd::from_borrowed_fd(socket, PollFlags::OUT)));
        memory::set_full_sockets(descriptors.len() - 1, allowance::buffer_in_crowd());
        let limit = (!watched.is_empty()).then(|| timespec(timeout));
        if poll(&mut descriptors, limit.as_ref()).is_err() {
            // Interrupted by a signal, or out of memory. The next round tries all sockets.
            return vec![false; watched.len()];
        }
        if !descriptors[0].revents().is_empty() {
            self.wake.clear();
        }
        descriptors[1..].iter().map(|descriptor| !descriptor.revents().is_empty()).collect()
    }
}

/// An evicted worker loses its jobs. So workers stay while they have less than half of the share's `used_bytes`.
fn spares_workers(watched: &[Arc<dyn BlockedClient>], used_bytes: usize) -> bool {
    let workers = watched.iter().filter(|client| client.is_worker());
    let worker_bytes: usize = workers.map(|worker| Arc::clone(worker).unsent()).sum();
    2 * worker_bytes < used_bytes
}

/// Evicts all unauthenticated clients, since there may be thousands. While the share `is_exhausted`, also evicts the
/// client with the most unsent bytes, and then those that have read nothing for a `round`, the largest first.
fn evict_for_memory(
    watched: &[Arc<dyn BlockedClient>],
    spares_workers: bool,
    round: Duration,
    is_exhausted: impl Fn() -> bool,
) {
    let mut holders = Vec::new();
    for client in watched {
        if client.is_unauthenticated() {
            Arc::clone(client).evict_for_memory();
        } else if !(spares_workers && client.is_worker()) {
            holders.push((Arc::clone(client).unsent(), client));
        }
    }
    // Watchers have no bytes in the output share.
    holders.retain(|(unsent, _)| *unsent > 0);
    let largest = holders.iter().max_by_key(|(unsent, _)| *unsent).map(|(_, client)| *client);
    // A client may become a worker meanwhile, and a sort panics if the order changes.
    holders.sort_by_cached_key(|(unsent, client)| (client.is_worker(), Reverse(*unsent)));
    for (_, client) in holders {
        let is_largest = largest.is_some_and(|largest| Arc::ptr_eq(largest, client));
        if is_exhausted() && (is_largest || Arc::clone(client).has_stalled(round)) {
            Arc::clone(client).evict_for_memory();
        }
    }
}

/// The commands of stalled clients refill the share after each eviction, so others cannot wait a round for each.
fn evict_largest_if_stalled(watched: &[Arc<dyn BlockedClient>], spares_workers: bool, round: Duration) {
    let holders = watched.iter().map(|client| (Arc::clone(client).unsent(), client));
    let goes_first = |client: &Arc<dyn BlockedClient>| !client.is_worker() && Arc::clone(client).has_stalled(round);
    let spares_workers = spares_workers || holders.clone().any(|(unsent, client)| unsent > 0 && goes_first(client));
    let candidates = holders.filter(|(_, client)| !(spares_workers && client.is_worker()));
    if let Some((1.., largest)) = candidates.max_by_key(|(unsent, _)| *unsent)
        && Arc::clone(largest).has_stalled(round)
    {
        Arc::clone(largest).evict_for_memory();
    }
}

/// Converts a duration to a timeout for poll(2).
pub(crate) fn timespec(duration: Duration) -> Timespec {
    Timespec {
        tv_sec: i64::try_from(duration.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: i64::from(duration.subsec_nanos()),
    }
}

#[cfg(test)]
mod tests;
