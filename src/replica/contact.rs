//! When this node last heard from the others in its term, by the machine's clock. The core counts only the time in
//! which the node listened.

use crate::raft::{Node, NodeId, quorum};
use std::collections::BTreeMap;

/// A ReadIndex round with which a leader finds out whether it was replaced during a pause.
#[derive(Clone, Copy, Debug)]
struct Confirmation {
    round: u64,
    asked_at: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Contact {
    /// The host calls [`Contact::update`]. Otherwise it ticks in real time, and check-quorum vouches for a leader.
    is_updated: bool,
    term: u64,
    heard_at: BTreeMap<NodeId, u64>,
    /// When the leader was last heard, or at the leader a majority. 0 if that is unknown.
    last: u64,
    longest_silence: u64,
    /// This leader was paused, and has not asked for a confirmation since.
    was_paused: bool,
    confirmation: Option<Confirmation>,
    /// See [`Contact::led_at`].
    led_at: u64,
}

impl Contact {
    /// Forgets everything if the term is a new one.
    pub(crate) fn enter_term(&mut self, term: u64) {
        if term != self.term {
            *self = Contact { term, is_updated: self.is_updated, ..Contact::default() };
        }
    }

    /// Records a message of the current term, other than a request for votes.
    pub(crate) fn hear(&mut self, node: &Node, peer: NodeId, now: u64) {
        self.enter_term(node.term());
        let before = self.heard_at.insert(peer, now);
        if before != Some(now) {
            self.advance(node, now);
        }
    }

    /// Records a broken link. The silence that follows is no sign of a busy machine.
    pub(crate) fn lose(&mut self, peer: NodeId) {
        self.heard_at.remove(&peer);
    }

    /// Records that this leader was paused for long enough to be replaced. The replies that it reads next may have
    /// waited in their sockets all that time, so only a new ReadIndex round shows that it still leads.
    pub(crate) fn note_pause(&mut self) {
        self.was_paused = true;
    }

    /// On the leader: the last time at which a majority is known to have followed it.
    pub(crate) fn led_at(&self, now: u64) -> u64 {
        if self.is_updated { self.led_at } else { now }
    }

    /// Returns the longest silence that has ended since the last call. May start a ReadIndex round.
    pub(crate) fn update(&mut self, node: &mut Node, now: u64) -> u64 {
        self.is_updated = true;
        self.advance(node, now);
        if node.is_leader() {
            self.update_led_at(node, now);
        }
        std::mem::take(&mut self.longest_silence)
    }

    fn advance(&mut self, node: &Node, now: u64) {
        let Some(leader) = node.leader() else { return };
        let heard_at = |peer| if peer == node.id() { now } else { self.heard_at.get(&peer).copied().unwrap_or(0) };
        let last = if node.is_leader() { quorum::agreed(&node.config().voters, heard_at) } else { heard_at(leader) };
        if self.last > 0 {
            self.longest_silence = self.longest_silence.max(last.saturating_sub(self.last));
        }
        self.last = last;
    }

    fn update_led_at(&mut self, node: &mut Node, now: u64) {
        if let Some(confirmed) = self.confirmation.take_if(|asked| asked.round <= node.confirmed_round()) {
            self.led_at = confirmed.asked_at;
        }
        if self.confirmation.is_some() {
            return;
        }
        if self.was_paused && node.config().voters != [node.id()] {
            self.confirmation = node.read().map(|ticket| Confirmation { round: ticket.round, asked_at: now });
        } else {
            self.led_at = self.led_at.max(self.last);
        }
        self.was_paused = false;
    }
}
