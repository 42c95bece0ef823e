//! The main thread while the node serves: it drains the node before a planned stop, and before its removal.

use crate::executor::inbox::ReplyTo;
use crate::frontend::Frontend;
use crate::peers::Peers;
use crate::replica::event::Event;
use crate::replica::position::PublishedPosition;
use crate::runtime::mailbox::{Sender, Waker};
use crate::service::cluster::drain::DrainPhase;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// How often the thread looks for a leader's request. A signal and the end of the Raft thread unpark it.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// With a longer delay, the leader would not wait for the end of the drain.
const REMOVAL_DELAY_MAX: Duration = Duration::from_secs(8);
/// A leader repeats its request every second, in its node stats.
const REQUEST_TTL: Duration = Duration::from_secs(3);
/// A drained node serves again after this long without a request. A new leader needs some seconds to take a removal up.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

pub(super) struct RunningNode<'a> {
    pub(super) frontend: &'a mut Frontend,
    pub(super) peers: &'a Peers,
    pub(super) position: &'a PublishedPosition,
    pub(super) inbox: &'a Sender<Event<ReplyTo>>,
    pub(super) raft_waker: Waker,
    /// Set by SIGTERM and SIGINT.
    pub(super) stop: &'a AtomicBool,
    /// `--drain-delay`.
    pub(super) delay: Duration,
}

impl RunningNode<'_> {
    /// Returns when the Raft thread `has_ended`, or has been told to.
    pub(super) fn supervise(mut self, has_ended: &dyn Fn() -> bool) {
        // Set while the node is drained for its removal.
        let mut reopen_at = None;
        while !has_ended() {
            if self.stop.load(SeqCst) {
                if reopen_at.is_none() {
                    self.drain(self.delay, has_ended);
                }
                // Ignore errors: the Raft thread has ended already.
                let _ = self.inbox.send(Event::Shutdown);
                return;
            }
            if self.is_asked_to_leave() {
                if reopen_at.is_none() {
                    log::info!(target: "draining", "this node is about to be removed, and sends its clients away");
                    self.drain(self.delay.min(REMOVAL_DELAY_MAX), has_ended);
                    self.frontend.complete_drain();
                }
                reopen_at = Some(Instant::now() + REOPEN_AFTER);
            } else if reopen_at.is_some_and(|at| at <= Instant::now()) {
                reopen_at = self.reopen();
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }

    fn is_asked_to_leave(&self) -> bool {
        let heard = self.position.latest().leader.and_then(|leader| self.peers.stats_of(leader));
        heard
            .is_some_and(|heard| heard.at.elapsed() < REQUEST_TTL && heard.extras.departing.contains(&self.peers.own()))
    }

    fn drain(&mut self, delay: Duration, has_ended: &dyn Fn() -> bool) {
        self.frontend.node().shared.drain.publish(DrainPhase::Announced);
        // A leader hands over at once.
        self.raft_waker.wake();
        self.frontend.drain(delay, has_ended);
    }

    /// After a failure, returns when to try again.
    fn reopen(&mut self) -> Option<Instant> {
        if let Err(error) = self.frontend.reopen() {
            log::error!(target: "accept_failed", "{error}; this node serves no clients, and tries again");
            return Some(Instant::now() + REOPEN_AFTER);
        }
        log::info!(target: "serving_again", "this node was not removed, and serves clients again");
        None
    }
}
