//! Entries with pub/sub messages or keyspace events. The applier only pins them, and another thread reads them.

use crate::error::Result;
use crate::storage::files::location::Location;
use crate::storage::files::record::{self, Op, command_in};
use crate::storage::files::segment::Segment;
use std::sync::Arc;

/// An entry that has taken effect and holds messages or events. It stays readable however the log changes.
#[derive(Clone, Debug)]
pub(crate) struct MessageEntry {
    pub(crate) index: u64,
    pub(super) segment: Arc<Segment>,
    pub(super) location: Location,
    pub(crate) has_messages: bool,
    pub(crate) has_events: bool,
}

impl MessageEntry {
    /// The size of its record.
    pub(crate) fn bytes(&self) -> usize {
        self.location.bytes as usize
    }

    /// Verifies the record, and returns its list of events. The rest may be long, and is not copied.
    pub(crate) fn event_list(&self) -> Result<Vec<u8>> {
        let offset = u64::from(self.location.offset);
        let mut list = Ok(Vec::new());
        let is_there = self.segment.with_bytes(offset, self.bytes(), &mut |bytes| {
            list = command_in(bytes, self.index).map(|command| event_list_in(command.payload).to_vec());
        });
        assert!(is_there, "{self:?} is neither staged nor written");
        list.map_err(|reason| crate::storage::corrupt(self.segment.name(), offset, reason))
    }

    /// Verifies the record, and calls `visit` with the channel and the payload of each message.
    pub(crate) fn read(&self, mut visit: impl FnMut(&[u8], &[u8])) -> Result<()> {
        let offset = u64::from(self.location.offset);
        let mut copy = Vec::new();
        let is_there = self.segment.with_bytes(offset, self.bytes(), &mut |bytes| copy.extend_from_slice(bytes));
        assert!(is_there, "{self:?} is neither staged nor written");
        let corrupt = |reason| crate::storage::corrupt(self.segment.name(), offset, reason);
        let command = command_in(&copy, self.index).map_err(corrupt)?;
        for op in record::ops(command.payload).flatten() {
            if let Op::Message { channel, payload } = op {
                visit(channel, payload);
            }
        }
        Ok(())
    }
}

fn event_list_in(payload: &[u8]) -> &[u8] {
    let list = record::ops(payload).flatten().find_map(|op| if let Op::Events(list) = op { Some(list) } else { None });
    list.unwrap_or_default()
}
