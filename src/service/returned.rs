//! The requests of a client that this node has *returned*: it lost its leadership, and they had no effect. Their errors
//! and all later replies are withheld, so that the client's thread can send the requests to the next leader instead.

use crate::replica::event::Slot as SlotId;
use crate::service::format::Encoded;
use std::collections::BTreeMap;
use std::num::NonZeroU64;

#[derive(Debug, Default)]
pub(crate) struct ReturnedRequests {
    slots: BTreeMap<SlotId, ReturnedSlot>,
    /// The replies of the slots from the first returned one on, in order.
    withheld: Vec<(SlotId, Encoded)>,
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

    pub(super) fn first(&self) -> Option<SlotId> {
        self.slots.first_key_value().map(|(slot, _)| *slot)
    }

    pub(super) fn withholds(&self, slot: SlotId) -> bool {
        self.first().is_some_and(|first| first <= slot)
    }

    pub(super) fn withhold(&mut self, slot: SlotId, replies: Encoded) {
        self.withheld.push((slot, replies));
    }

    /// Returns the number of the request from which all must be resent, and appends the replies before it to `out`. All
    /// slots must be answered.
    pub(super) fn resolve(&mut self, out: &mut Encoded) -> Option<NonZeroU64> {
        let ReturnedRequests { mut slots, withheld, last_effect, last_applied } = std::mem::take(self);
        for (slot, replies) in withheld {
            match slots.remove(&slot) {
                Some(returned) if Some(slot) > last_effect => return Some(returned.number),
                Some(ReturnedSlot { unconfirmed: Some(found), .. }) if Some(slot) < last_applied => out.append(found),
                _ => out.append(replies),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests;
