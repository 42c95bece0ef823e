//! Planned handovers and shutdown. In a handover the leader closes admission, waits until no request is in flight (it
//! *quiesces*), and then starts a leadership transfer. So no request fails: each one either completes on this leader, or
//! has not started and goes to the next.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::admission::AdmissionState;
use crate::replica::handover::HandoverPhase;

/// A leader quiesces for at most so many milliseconds, plus two round trips. No request is admitted meanwhile, so a
/// longer run is left to the next leader.
const QUIESCE_MS: u64 = 600;
/// A leader quiesces up to this much longer for a large entry, without which no follower could take over.
const LARGE_ENTRY_MS: u64 = 3_000;
/// How long a stopping leader waits for its leadership transfer, and then to learn who the next leader is.
const STOP_WAIT_MS: u64 = 1_000;
/// A leaving node tries to hand over this often. Each attempt that fails stalls the writes for an election timeout.
const LEAVING_RETRY_MS: u64 = 3_000;

impl<C: Clone> Replica<C> {
    /// The state that the host must publish, after the result of [`Replica::serving`].
    pub(crate) fn admission(&self) -> AdmissionState {
        if self.is_handing_over() {
            AdmissionState::Closed
        } else if self.held.blocker().is_some() {
            AdmissionState::WritesPaused
        } else {
            AdmissionState::Open
        }
    }

    /// Whether this leader quiesces, or transfers leadership afterwards.
    pub(crate) fn is_handing_over(&self) -> bool {
        matches!(self.handover.phase, HandoverPhase::Quiescing { .. } | HandoverPhase::Transferring { .. })
    }

    /// Whether the replica waits for [`Replica::note_in_flight`].
    pub(crate) fn is_quiescing(&self) -> bool {
        matches!(self.handover.phase, HandoverPhase::Quiescing { .. })
    }

    /// Reports the bytes in flight, as read *after* [`AdmissionState::Closed`] was published. Returns true if the
    /// leader has now quiesced, so that a flush is due.
    pub(crate) fn note_in_flight(&mut self, bytes: usize) -> bool {
        let HandoverPhase::Quiescing { to, .. } = self.handover.phase else { return false };
        let has_quiesced = bytes == 0;
        if has_quiesced {
            self.begin_transfer(to, true);
        }
        has_quiesced
    }

    /// Returns, once, the term in which this node has just stepped down with no request in flight.
    pub(crate) fn take_handover(&mut self) -> Option<u64> {
        self.handover.completed.take()
    }

    /// Starts a handover to `to`, or else to the best voter. A handover that is already in progress continues
    /// unchanged.
    pub(crate) fn begin_handover(&mut self, to: Option<NodeId>) {
        self.handover.is_optional = false;
        if !self.admission_control {
            self.node.transfer(to);
        } else if self.node.is_leader() && !self.is_handing_over() {
            let until = self.now + QUIESCE_MS + 2 * u64::from(self.node.quorum_round_trip());
            self.handover.phase = HandoverPhase::Quiescing { to, until };
        }
    }

    /// Reports whether the node drains, which means that it sends its clients away.
    /// It then hands over whenever it leads and has a successor.
    pub(crate) fn set_leaving(&mut self, is_leaving: bool) {
        self.node.set_leaving(is_leaving);
        if !is_leaving {
            self.handover.leaving_due = None;
            return;
        }
        let due = *self.handover.leaving_due.get_or_insert(self.now);
        if self.now >= due && self.serving() > 0 && self.node.best_transfer_target().is_some() {
            self.handover.leaving_due = Some(self.now + LEAVING_RETRY_MS);
            self.begin_handover(None);
        }
    }

    pub(crate) fn on_shutdown(&mut self) {
        self.handover.stopping = true;
        if !self.admission_control {
            self.save_clock();
        }
        self.begin_handover(None);
    }

    fn begin_transfer(&mut self, to: Option<NodeId>, has_quiesced: bool) {
        if self.handover.stopping || self.handover.leaving_due.is_some() {
            self.save_clock();
        }
        self.node.transfer(to);
        self.handover.phase = HandoverPhase::Transferring { has_quiesced };
    }

    /// Advances the handover when a phase has finished or timed out.
    pub(crate) fn tick_handover(&mut self) {
        match self.handover.phase {
            HandoverPhase::Quiescing { until, .. } if self.handover.is_optional && self.now >= until => {
                self.handover.phase = HandoverPhase::Idle
            }
            HandoverPhase::Quiescing { until, .. }
                if self.applier.has_large_pending() && self.now < until + LARGE_ENTRY_MS => {}
            HandoverPhase::Quiescing { to, until } if self.now >= until => self.begin_transfer(to, false),
            // A stopping node does not reopen admission: it could not complete the requests.
            HandoverPhase::Transferring { .. } if self.handover.stopping => {
                let until = self.end_of_stop_wait();
                self.handover.give_up_at.get_or_insert(until);
                if self.node.accepts_proposals() {
                    self.node.transfer(None);
                }
            }
            // The core rejects proposals during a leadership transfer.
            HandoverPhase::Transferring { .. } if self.node.accepts_proposals() => {
                self.handover.phase = HandoverPhase::Idle
            }
            HandoverPhase::AwaitingSuccessor { until } if self.now >= until || self.node.leader().is_some() => {
                self.handover.phase = HandoverPhase::Idle
            }
            _ => {}
        }
    }

    fn end_of_stop_wait(&self) -> u64 {
        let stretch = self.node.patience() - self.configured_timeout();
        self.now + STOP_WAIT_MS + stretch
    }

    /// Called when this node is no longer the leader of `term`.
    pub(crate) fn end_handover(&mut self, term: u64) {
        let HandoverPhase::Transferring { has_quiesced } = std::mem::take(&mut self.handover.phase) else { return };
        self.handover.completed = has_quiesced.then_some(term);
        // If the term is unchanged, the node stepped down for lack of a majority, and there is no next leader to wait
        // for.
        if self.node.term() > term {
            self.handover.phase = HandoverPhase::AwaitingSuccessor { until: self.end_of_stop_wait() };
        }
    }

    /// Whether the process was asked to stop, and has nothing left to wait for. After a handover it waits until it
    /// knows the next leader: its clients' requests are forwarded there.
    pub(crate) fn has_stopped(&self) -> bool {
        if !self.handover.stopping {
            return false;
        }
        match self.handover.phase {
            HandoverPhase::Idle => true,
            HandoverPhase::Quiescing { .. } => false,
            HandoverPhase::Transferring { .. } => {
                let is_alone = self.node.config().voters.len() < 2;
                let has_given_up = self.handover.give_up_at.is_some_and(|at| self.now >= at);
                (is_alone && self.is_clock_saved()) || has_given_up
            }
            HandoverPhase::AwaitingSuccessor { .. } => self.node.leader().is_some(),
        }
    }
}
