//! Builds the reply of a visit. Names and the first values are copied into one buffer. Further values stay in the
//! store, so a large reply holds only their locations.

use crate::keyspace::collection::visit::Lent;
use crate::keyspace::txn::{Reason, Stop, Txn};
use crate::service::replies::fields::count_fields;
use crate::service::replies::format::is_worth_copying;
use crate::service::replies::packed::{ITEM_BYTES, ListShape};
use crate::service::replies::reply::{PackedList, Reply};
use crate::service::replies::streamed::Gap;
use std::borrow::Cow;

/// The memory of a list is charged in steps of this size.
const UNCHARGED_BYTES_MAX: usize = 16 << 10;
/// The first buffer has this much room for each element, up to one such step.
const USUAL_ELEMENT_BYTES: usize = 64;

pub(crate) struct ListReply {
    pub(crate) items: PackedList,
    /// The memory of the run before this list. It includes the earlier replies of a transaction.
    earlier_bytes: usize,
    elements: usize,
    charged_bytes: usize,
    /// The run will be repeated. Its remaining values stay in the store, so that all are loaded together.
    has_cold_value: bool,
}

impl ListReply {
    /// Fails at once if the run has no room for `count` elements.
    pub(super) fn new(txn: &mut Txn<'_>, shape: ListShape, count: usize) -> Result<ListReply, Stop> {
        let earlier_bytes = txn.view.kept_bytes();
        txn.view.count_visits(count)?;
        txn.charge(0, count * ITEM_BYTES)?;
        // An element may need a reply of its own.
        txn.charge_items(0, count * size_of::<Reply<'_>>())?;
        let items = PackedList::new(shape, UNCHARGED_BYTES_MAX.min(count * USUAL_ELEMENT_BYTES));
        Ok(ListReply {
            items,
            earlier_bytes,
            elements: count,
            charged_bytes: count * ITEM_BYTES,
            has_cold_value: false,
        })
    }

    /// Adds the value of an element.
    #[inline]
    pub(crate) fn push_value(&mut self, txn: &mut Txn<'_>, mut element: Lent<'_>) -> Result<(), Stop> {
        match self.value_to_copy(txn, &mut element)? {
            Some(value) => self.items.push(&value),
            None => self.push_reply(txn, element.to_element().reply())?,
        }
        Ok(())
    }

    /// Adds the fields in the value of an element, unless they should stay in the store. Returns whether it has.
    pub(crate) fn try_push_fields(&mut self, txn: &mut Txn<'_>, element: &mut Lent<'_>) -> Result<bool, Stop> {
        let Some(value) = self.value_to_copy(txn, element)? else { return Ok(false) };
        let count = count_fields(&value).map_err(Stop::Abort)?;
        if txn.is_in_script {
            txn.charge_items(1, count * size_of::<Reply<'_>>())?;
        }
        self.items.push_fields(&value, count);
        Ok(true)
    }

    /// Adds an item that is not packed. The caller counts the memory of any value that it has copied.
    pub(crate) fn push_reply(&mut self, txn: &mut Txn<'_>, reply: Reply<'static>) -> Result<(), Stop> {
        txn.charge(1, 0)?;
        if let Reply::Stored(stored) | Reply::StoredFields(stored) = &reply {
            txn.charge_items(0, size_of::<Gap>() + stored.key.len())?;
        }
        self.items.push_other(reply);
        Ok(())
    }

    #[inline]
    fn value_to_copy<'e>(
        &mut self,
        txn: &mut Txn<'_>,
        element: &'e mut Lent<'_>,
    ) -> Result<Option<Cow<'e, [u8]>>, Stop> {
        if self.has_cold_value || !is_worth_copying(self.earlier_bytes + self.items.bytes(), element.len()) {
            return Ok(None);
        }
        match element.value(txn) {
            Err(Stop::Rerun(Reason::ColdValue)) => {
                self.has_cold_value = true;
                Ok(None)
            }
            value => value.map(Some),
        }
    }

    #[inline]
    pub(super) fn charge_if_due(&mut self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        if self.items.bytes() > self.charged_bytes + UNCHARGED_BYTES_MAX { self.charge(txn) } else { Ok(()) }
    }

    fn charge(&mut self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        let bytes = self.items.bytes().saturating_sub(self.charged_bytes);
        self.charged_bytes += bytes;
        txn.charge(0, bytes)
    }

    pub(super) fn finish(mut self, txn: &mut Txn<'_>) -> Result<PackedList, Stop> {
        self.charge(txn)?;
        if txn.is_in_script {
            // The list is unpacked while its buffer exists.
            let further_replies = self.items.count().saturating_sub(self.elements);
            txn.charge_items(0, further_replies * size_of::<Reply<'_>>() + self.items.buffer_bytes())?;
        }
        // The executor keeps a reply until its commit.
        if txn.meter().is_ok() || self.earlier_bytes > UNCHARGED_BYTES_MAX {
            self.items.shrink();
        }
        Ok(self.items)
    }
}
