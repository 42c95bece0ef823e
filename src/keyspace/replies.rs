//! Makes a reply outlast its command: its stored values are either copied, or verified and pinned.

use crate::keyspace::txn::{CommandResult, Reason, Stop, Txn};
use crate::service::limits::{RECORDED_REPLY_BYTES_MAX, REPLY_LENGTH_MAX, has_room_for_value};
use crate::service::replies::fields::split_fields;
use crate::service::replies::format::{pin_fields, reply_too_long, unreadable};
use crate::service::replies::reply::{PackedList, Reply, StoredShape, StoredValue};
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::streamed::PINNED_BYTES_MIN;

impl Txn<'_> {
    /// Copies the borrowed bytes and stored values of a reply, so that it depends on neither the request nor the store.
    pub(crate) fn detach(&mut self, reply: Reply<'_>) -> CommandResult<'static> {
        self.briefly(|txn| {
            txn.charge_items(0, reply.stored_bytes())?;
            read_values(reply, |stored, shape| txn.copy(stored, shape))
        })
    }

    /// Prepares the final reply of a run. Its values stay in the store if they are too many for an entry to record.
    /// They are verified now, so that a write whose reply cannot be sent has no effect.
    pub(crate) fn keep(&mut self, reply: Reply<'_>) -> CommandResult<'static> {
        let reply = if !self.may_record(reply.stored_bytes()) {
            check_length(&reply)?;
            read_values(reply, |stored, shape| self.pin(stored, shape))?
        } else {
            self.detach(reply)?
        };
        check_length(&reply)?;
        Ok(reply)
    }

    fn may_record(&mut self, bytes: usize) -> bool {
        if bytes <= RECORDED_REPLY_BYTES_MAX {
            return true;
        }
        let is_needed = self.is_proxied && self.view.has_effects();
        // A copy takes memory until it is sent. Twice the size leaves room for the reply's own structure.
        let may_wait = |client: &ReplyQueue| self.shared.excess_memory(client.output_share()).check(2 * bytes).is_ok();
        is_needed
            && has_room_for_value(bytes)
            && self.client.is_some_and(may_wait)
            && self.meter().is_ok_and(|meter| meter.can_afford(bytes))
    }

    fn copy(&mut self, stored: &StoredValue<'_>, shape: StoredShape) -> CommandResult<'static> {
        let value = self.view.load(stored)?;
        match shape {
            StoredShape::Bytes => Ok(Reply::Bytes(value.into())),
            StoredShape::Fields => self.fields_reply(&value),
        }
    }

    /// Converts a list into a reply. Scripts take no packed lists.
    pub(crate) fn list_reply(&self, list: PackedList) -> Reply<'static> {
        if self.is_in_script { list.unpack() } else { Reply::Packed(list) }
    }

    /// Returns the array of the fields in a value.
    pub(crate) fn fields_reply(&mut self, value: &[u8]) -> CommandResult<'static> {
        let fields = split_fields(value).map_err(Stop::Abort)?;
        self.charge(fields.len(), fields.len() * size_of::<Reply<'_>>())?;
        Ok(Reply::Array(fields.into_iter().map(Reply::bytes).collect()))
    }

    fn pin(&mut self, stored: &StoredValue<'_>, shape: StoredShape) -> CommandResult<'static> {
        // Verifying a KiB takes about as long as a visit.
        self.meter()?.charge(1 + (stored.located.verified_bytes() >> 10), 0)?;
        let pinned = match (self.view.values(), shape) {
            (Some(values), StoredShape::Fields) => {
                self.view.admit_read(stored)?;
                pin_fields(values, stored).map(|(fields, _)| Reply::PinnedFields(fields))
            }
            (Some(values), StoredShape::Bytes) if stored.range.len() >= PINNED_BYTES_MIN => {
                self.view.admit_read(stored)?;
                let checked = values.check(&stored.key, &stored.located, stored.range.clone());
                checked.map(Reply::Pinned).map_err(|error| unreadable(&error))
            }
            _ => return self.copy(stored, shape),
        };
        if let Ok(Reply::Pinned(value)) = &pinned {
            self.charge_items(0, value.heap_bytes())?;
        }
        pinned.map_err(Stop::Abort)
    }
}

/// Replaces each stored value of a reply. It continues after a cold value, so that all cold values are loaded together.
fn read_values(
    reply: Reply<'_>,
    mut read: impl FnMut(&StoredValue<'_>, StoredShape) -> CommandResult<'static>,
) -> CommandResult<'static> {
    let mut cold = None;
    let reply = reply.into_owned(&mut |stored, shape| match read(&stored, shape) {
        Err(stop @ Stop::Rerun(Reason::ColdValue)) => {
            cold = Some(stop);
            Ok(Reply::Nil)
        }
        other => other,
    });
    cold.map_or(reply, Err)
}

/// Apart from stored values, no encoding is longer than the reply in memory.
fn check_length(reply: &Reply<'_>) -> Result<(), Stop> {
    if reply.memory() + reply.stored_bytes() > REPLY_LENGTH_MAX { Err(Stop::Abort(reply_too_long())) } else { Ok(()) }
}
