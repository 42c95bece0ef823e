//! The frames of read leases, on the control link. Only peers that support feature level 2 get them.
//!
//! ```text
//! size field
//!    1 kind            38 ask, 39 grant; a grant repeats the fields of its ask
//!    8 term
//!    8 stamp           the leader's clock in ms
//!    4 promise time    in ms
//! ```

use crate::error::{Error, Result};
use crate::peers::wire::frame::{self, Frame};
use crate::replica::read_lease::shared::{Ask, ReadLeaseMessage};
use crate::storage::files::fields::{Fields, Put};

const ASK: u8 = 38;
const GRANT: u8 = 39;

/// Appends a message to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, message: &ReadLeaseMessage) -> Result<()> {
    let (kind, ask) = match message {
        ReadLeaseMessage::Ask(ask) => (ASK, ask),
        ReadLeaseMessage::Grant(ask) => (GRANT, ask),
    };
    let put_head = |head: &mut Vec<u8>| {
        head.push(kind);
        head.put_u64(ask.term);
        head.put_u64(ask.stamp);
        head.put_u32(ask.promise_ms);
    };
    frame::write(out, put_head, |_| Ok(()))
}

/// Decodes a frame. Returns `None` if it is of another kind.
pub(crate) fn decode(frame: &Frame) -> Result<Option<ReadLeaseMessage>> {
    let Some((&kind @ (ASK | GRANT), rest)) = frame.head.split_first() else { return Ok(None) };
    if !frame.records.is_empty() {
        return Err(Error::Protocol(format!("a frame of kind {kind} with records, which belong to appends only")));
    }
    let mut fields = Fields::new(rest);
    let ask = Ask { term: fields.number()?, stamp: fields.number()?, promise_ms: fields.u32()? };
    fields.end()?;
    Ok(Some(if kind == ASK { ReadLeaseMessage::Ask(ask) } else { ReadLeaseMessage::Grant(ask) }))
}

#[cfg(test)]
mod tests;
