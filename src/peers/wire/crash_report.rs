//! The frame in which a crashing node names the request that it was running, on the control link. Only peers that
//! have set `TAKES_CRASH_REPORTS` in the handshake get it.
//!
//! ```text
//! size field
//!    1 kind            40
//!    8 fingerprint     of the request
//! ```

use crate::error::{Error, Result};
use crate::peers::wire::frame::{self, Frame};
use crate::storage::files::fields::{Fields, Put};

const CRASH_REPORT: u8 = 40;
pub(crate) const FRAME_BYTES: usize = frame::PREFIX_BYTES + 9;

/// Appends a report to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, fingerprint: u64) -> Result<()> {
    let put_head = |head: &mut Vec<u8>| {
        head.push(CRASH_REPORT);
        head.put_u64(fingerprint);
    };
    frame::write(out, put_head, |_| Ok(()))
}

/// Returns the fingerprint, or `None` if the frame is of another kind.
pub(crate) fn decode(frame: &Frame) -> Result<Option<u64>> {
    let Some(rest) = frame.head.strip_prefix(&[CRASH_REPORT]) else { return Ok(None) };
    if !frame.records.is_empty() {
        return Err(Error::Protocol("a crash report with records, which belong to appends only".to_owned()));
    }
    let mut fields = Fields::new(rest);
    let fingerprint = fields.u64()?;
    fields.end()?;
    Ok(Some(fingerprint))
}

#[cfg(test)]
mod tests;
