//! Reports the staleness of this node's applied state.

use crate::replica::Replica;
use crate::replica::age::{LEADS, NO_STATE, UNKNOWN_AGE};

impl<C: Clone> Replica<C> {
    /// Sets this machine's clock, in milliseconds since boot. The clock must keep running while the machine is
    /// suspended.
    pub fn set_clock(&mut self, now: u64) {
        self.set_clocks(now, now);
    }

    /// Like [`Replica::set_clock`], with one clock for the age of the state and another for read leases.
    pub(crate) fn set_clocks(&mut self, age_ms: u64, lease_ms: u64) {
        self.age.now = age_ms;
        self.set_lease_clock(lease_ms);
    }

    /// Returns the time, by the clock of [`Replica::set_clock`], at which the applied state was up to date: it contains
    /// everything that was committed then. The special results are [`NO_STATE`], [`UNKNOWN_AGE`], and [`LEADS`] with a
    /// time; [`age_at`](crate::replica::age::age_at) decodes all of them.
    pub fn fresh_at(&mut self) -> u64 {
        // Keys are missing while a quarantined log is being fetched again.
        if self.is_without_state() || self.node.floor().term > 0 {
            return NO_STATE;
        }
        // The state of a forked node is no earlier state of the cluster.
        if self.node.fork().is_some() {
            return NO_STATE;
        }
        if self.waits_for_other_cluster() {
            return NO_STATE;
        }
        if self.serving() > 0 {
            // This value is used once the node can no longer tell that it leads: another leader may have committed
            // entries since.
            let led_at = self.contact.led_at(self.age.now).min(self.age.now.saturating_sub(self.configured_timeout()));
            // As on a follower, the time counts only once the entries that were committed by then are applied.
            self.age.record_echo(self.node.commit(), self.age.fresh_at.max(led_at));
            self.age.fresh_at(self.applier.applied());
            if self.age.now < self.unrivalled_until() {
                return LEADS | self.unrivalled_until();
            }
        }
        // An unapplied entry may create the first user. Until it is applied, unauthenticated clients could read
        // everything.
        let applied = self.applier.applied();
        let is_behind = self.to_apply.is_some_and(|goal| applied < goal);
        if self.applier.store().users() == 0 && (self.applier.users() > 0 || is_behind) {
            return NO_STATE;
        }
        self.age.fresh_at(applied).max(UNKNOWN_AGE)
    }

    /// On the leader: until when it takes its state to be up to date. The timeout is not stretched, because the other
    /// nodes may be calm.
    pub(crate) fn unrivalled_until(&self) -> u64 {
        self.contact.led_at(self.age.now) + self.configured_timeout()
    }
}
