//! The requests of a client that this node has *returned*: it lost its leadership, and they had no effect. Their errors
//! and all later replies are withheld, so that the client's thread can send the requests to the next leader instead.

use crate::replica::event::Slot as SlotId;
use crate::service::replies::format::Encoded;
use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU64;

#[derive(Debug, Default)]
pub(crate) struct ReturnedRequests {
    slots: BTreeMap<SlotId, ReturnedSlot>,
    /// The replies of the slots from the first returned one on, in order.
    withheld: VecDeque<(SlotId, Encoded)>,
    /// The last slot whose request may have had an effect. No earlier one can be resent without breaking the order.
    last_effect: Option<SlotId>,
    /// The last slot whose entry was applied. That confirms the reads before it.
    last_applied: Option<SlotId>,
}

#[derive(Debug)]
struct ReturnedSlot {
    /// The number of its first request.
    number: NonZeroU64,
    /// What its reads have found.
    unconfirmed: Option<Encoded>,
}

impl ReturnedRequests {
    /// Must be called before the slot gets its error.
    pub(crate) fn add(&mut self, slot: SlotId, number: NonZeroU64, unconfirmed: Option<Encoded>) {
        self.slots.insert(slot, ReturnedSlot { number, unconfirmed });
    }

    pub(super) fn note_effect(&mut self, slot: SlotId, is_applied: bool) {
        self.last_effect = self.last_effect.max(Some(slot));
        if is_applied {
            self.last_applied = self.last_applied.max(Some(slot));
        }
    }

    pub(crate) fn first(&self) -> Option<SlotId> {
        self.slots.first_key_value().map(|(slot, _)| *slot)
    }

    pub(super) fn withholds(&self, slot: SlotId) -> bool {
        self.first().is_some_and(|first| first <= slot)
    }

    pub(super) fn withhold(&mut self, slot: SlotId, replies: Encoded) {
        self.withheld.push_back((slot, replies));
    }

    /// Appends the withheld replies that have become final to `out`, where they count against the client's limits.
    pub(super) fn release(&mut self, out: &mut Encoded) {
        let is_resent = |slots: &BTreeMap<_, _>, slot| Some(slot) > self.last_effect && slots.contains_key(&slot);
        while let Some((slot, replies)) = self.withheld.pop_front_if(|(slot, _)| !is_resent(&self.slots, *slot)) {
            let unconfirmed = self.slots.remove(&slot).and_then(|returned| returned.unconfirmed);
            let confirmed = unconfirmed.filter(|_| Some(slot) < self.last_applied);
            out.append(confirmed.unwrap_or(replies));
        }
    }

    /// Drops the withheld replies, and returns the number of the first request to resend. All slots must be
    /// answered, and the final replies released.
    pub(crate) fn take(&mut self) -> Option<NonZeroU64> {
        let returned = std::mem::take(self);
        returned.slots.first_key_value().map(|(_, first)| first.number)
    }
}

#[cfg(test)]
mod tests;
