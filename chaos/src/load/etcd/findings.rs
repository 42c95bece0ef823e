//! What the rounds have found.

use super::history::{History, Mode, Outcome};
use crate::load::coordination::findings::Violations;
use std::collections::BTreeSet;

/// The counts of the checked rounds, and the violations.
#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdFindings {
    /// Acknowledged writing transactions.
    pub(crate) writes: u64,
    /// Writing transactions without a definite reply.
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    /// Events received, summed over all watches.
    pub(crate) events: u64,
    /// The nodes that have delivered an event.
    pub(crate) nodes: BTreeSet<usize>,
    /// Replies with progress and no event.
    pub(crate) bookmarks: u64,
    pub(crate) streams: u64,
    /// How often a watch skipped revisions that no node had.
    pub(crate) compactions: u64,
    /// Watchers that did not reach the end of their round.
    pub(crate) behind: u64,
    /// Why a round could not be started or checked.
    pub(crate) failure: Option<String>,
    pub(crate) violations: Violations,
}

impl EtcdFindings {
    /// Describes why the workload proves nothing, if that is so.
    pub(crate) fn idle(&self) -> Option<&'static str> {
        let idle = [
            (self.failure.is_some(), "a round of the etcd clients could not be checked"),
            (self.writes == 0, "no etcd transaction was acknowledged"),
            (self.reads == 0, "no etcd read was answered"),
            (self.events == 0, "no etcd watch received an event"),
            (self.bookmarks == 0, "no etcd watch received progress"),
            (self.behind > 0, "an etcd watch did not catch up with the writes"),
        ];
        idle.into_iter().find(|(is_idle, _)| *is_idle).map(|(_, what)| what)
    }

    pub(super) fn count(&mut self, history: &History) {
        for call in &history.calls {
            match (&call.outcome, call.request.mode) {
                (Outcome::Replied(_), Mode::Write) => self.writes += 1,
                (Outcome::Unknown, Mode::Write) => self.unknown += 1,
                (Outcome::Replied(_), _) => self.reads += 1,
                _ => {}
            }
        }
        for delivery in &history.deliveries {
            self.events += delivery.events.len() as u64;
            if delivery.events.is_empty() {
                self.bookmarks += 1;
            } else {
                self.nodes.insert(delivery.node);
            }
        }
    }
}
