//! The frames with which the two ends of a snapshot connection agree on the disk space.
//!
//! | kind | frame | sent by | fields |
//! |---|---|---|---|
//! | 55 | `Offer` | sender | bytes of records (8), bytes of hints (8), whether it is checked (1) |
//! | 56 | `CheckFirst` | receiver | none |
//!
//! `Offer` precedes `Begin` if the welcome has the feature bit `TAKES_SNAPSHOT_OFFERS`. A receiver that would have to drop
//! its files answers an unchecked offer with `CheckFirst`, which ends the connection. The sender then reads the whole
//! snapshot, and dials again. The receiver sends `Ack` as a keepalive until it restarts without its files.

use crate::error::{Error, Result};
use crate::peers::wire::frame::{self, Frame};
use crate::storage::compaction::snapshot::SnapshotSize;
use crate::storage::files::fields::{Fields, Put};

const OFFER: u8 = 55;
const CHECK_FIRST: u8 = 56;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offer {
    pub(crate) size: SnapshotSize,
    /// The sender has read all records of the snapshot, and found them intact.
    pub(crate) is_checked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OfferFrame {
    Offer(Offer),
    CheckFirst,
}

/// Appends a frame to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, message: &OfferFrame) -> Result<()> {
    let put_head = |head: &mut Vec<u8>| match message {
        OfferFrame::Offer(Offer { size, is_checked }) => {
            head.push(OFFER);
            head.put_u64(size.record_bytes);
            head.put_u64(size.hint_bytes);
            head.push(u8::from(*is_checked));
        }
        OfferFrame::CheckFirst => head.push(CHECK_FIRST),
    };
    frame::write(out, put_head, |_| Ok(()))
}

/// Returns `None` for a frame of another kind.
pub(crate) fn decode(frame: &Frame) -> Result<Option<OfferFrame>> {
    let mut fields = Fields::new(&frame.head);
    let message = match fields.u8()? {
        OFFER => {
            let size = SnapshotSize { record_bytes: fields.u64()?, hint_bytes: fields.u64()? };
            OfferFrame::Offer(Offer { size, is_checked: fields.flag()? })
        }
        CHECK_FIRST => OfferFrame::CheckFirst,
        _ => return Ok(None),
    };
    fields.end()?;
    if !frame.records.is_empty() {
        return Err(Error::Protocol(format!("{message:?} with {} bytes of records", frame.records.len())));
    }
    Ok(Some(message))
}

#[cfg(test)]
mod tests;
