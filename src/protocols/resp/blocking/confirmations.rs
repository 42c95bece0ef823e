//! Lets a *poll*, a pop with a short timeout, answer nil without a request of its own to the leader.
//!
//! Nil is correct if the keys were empty at any moment of the wait. A *confirmation* proves that this node has applied
//! all writes that were acknowledged when the confirmation began. So it suffices that a poll finds its keys absent after
//! a confirmation that began after the poll's arrival. All polls of a node share the confirmations.

use crate::connection::client::Host;
use crate::dispatch::nonblocking;
use crate::forward::forwarder::Route;
use crate::runtime::promise::Promise;
use crate::service::fault::Fault;
use crate::storage::index::store::Store;
use parking_lot::Mutex;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// While polls arrive, one of them asks for a confirmation this often.
const INTERVAL: Duration = Duration::from_millis(100);
/// The timeouts of polls. Shorter waits would seldom share a confirmation, and the probes of longer waits cost little.
pub(super) const POLL_TIMEOUTS: RangeInclusive<Duration> = INTERVAL..=Duration::from_secs(10);
/// A confirmation that takes longer has failed.
const TIMEOUT: Duration = Duration::from_millis(250);
/// After a failure, no confirmation is tried for this long, and new polls probe.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(super) struct Confirmation {
    began: Instant,
    ended: Instant,
    /// A state with this applied index has all writes that were acknowledged before `began`.
    index: u64,
}

/// A poll whose arguments and permissions this node checks, in place of the leader.
#[derive(Clone, Copy)]
pub(super) struct Poll {
    pub(super) arrived: Instant,
    /// The version of the users before that check.
    pub(super) users_version: u64,
}

impl Poll {
    pub(super) fn precedes(self, confirmation: Confirmation) -> bool {
        self.arrived < confirmation.began
    }

    /// Whether nil is a correct reply, given a confirmation that the poll precedes.
    pub(super) fn finds_nothing(
        self,
        confirmation: Confirmation,
        store: &Store,
        keys: &[&[u8]],
        users_version: impl FnOnce() -> u64,
    ) -> bool {
        // With several lookups, an item that moves between the keys could be missed.
        let (applied, found) = store.lookup_all(keys);
        // The users are read last, because the state may be newer than a revocation.
        applied >= confirmation.index && found.iter().all(Option::is_none) && users_version() == self.users_version
    }
}

/// The confirmations of a node. The lock is held while one is in flight, so other polls wait for its result.
#[derive(Default)]
pub(crate) struct Confirmations(Mutex<Results>);

#[derive(Default)]
struct Results {
    confirmed: Option<Confirmation>,
    failed_at: Option<Instant>,
}

impl Results {
    fn renew(&mut self, ask: impl FnOnce() -> Option<u64>) -> Option<Confirmation> {
        if self.failed_at.is_some_and(|time| time.elapsed() < PAUSE) {
            return None;
        }
        let began = Instant::now();
        let Some(index) = ask() else {
            self.failed_at = Some(Instant::now());
            return None;
        };
        self.confirmed = Some(Confirmation { began, ended: Instant::now(), index });
        self.confirmed
    }
}

impl Confirmations {
    /// Returns a confirmation from about the time of the poll's arrival, as a sign that this node keeps up.
    pub(super) fn around(&self, poll: Poll, ask: impl FnOnce() -> Option<u64>) -> Option<Confirmation> {
        let mut results = self.0.lock();
        results.confirmed.filter(|last| poll.arrived < last.ended + INTERVAL).or_else(|| results.renew(ask))
    }

    /// Returns a confirmation that began after the poll's arrival.
    pub(super) fn after(&self, poll: Poll, ask: impl FnOnce() -> Option<u64>) -> Option<Confirmation> {
        let mut results = self.0.lock();
        results.confirmed.filter(|last| poll.precedes(*last)).or_else(|| results.renew(ask))
    }
}

/// Waits until this node has applied all writes that are acknowledged now, and returns an index that includes them.
pub(super) fn ask_leader(host: &Host) -> Option<u64> {
    let deadline = Instant::now() + TIMEOUT;
    match host.route() {
        Route::Link(link, _) => link.read_points.join()?.wait(|| Instant::now() < deadline).map(|point| point.index),
        Route::Local(term) => {
            let attached = host.node.attached.get()?;
            let (sender, receiver) = crossbeam_channel::bounded(1);
            let promise = Promise::with_callback(move |round: Result<(), Fault>| {
                // Ignore errors: the confirmation has timed out.
                let _ = sender.try_send(round.is_ok());
            });
            nonblocking::confirm(&host.node, attached, term, deadline, promise);
            let is_confirmed = receiver.recv_deadline(deadline) == Ok(true);
            is_confirmed.then(|| attached.values.store.applied())
        }
        Route::Relay | Route::None => None,
    }
}

#[cfg(test)]
mod tests;
