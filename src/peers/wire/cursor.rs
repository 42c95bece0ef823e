//! The frame that announces a SCAN cursor, on the bulk link. Only peers that have set `TAKES_CURSORS` in the handshake
//! get it. A key may not fit into a head, so the key takes the place of the frame's records.
//!
//! ```text
//! size field
//!    1 kind            41
//!  4×8 numbers         cursor, previous cursor, rank, fewest keys left
//!    1 spent           0 or 1
//! ```

use crate::error::{Error, Result};
use crate::peers::wire::frame::{self, Frame};
use crate::storage::files::fields::{Fields, Put};
use crate::storage::files::record::MAX_KEY;
use std::sync::Arc;

const CURSOR: u8 = 41;
/// The length of a frame without its key.
pub(crate) const FRAME_BYTES: usize = frame::PREFIX_BYTES + 34;

/// Where a scan continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScanPosition {
    /// The last key that the scan has visited.
    pub(crate) after: Arc<[u8]>,
    /// The lowest number of keys that the scan has had left to visit. The next page makes up for any growth beyond
    /// this number, so the scan ends even if new keys keep appearing ahead of it.
    pub(crate) fewest_left: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CursorState {
    pub(crate) cursor: u64,
    /// The cursor whose page has returned this cursor; 0 after the first page.
    pub(crate) previous: u64,
    /// A Lamport timestamp, so that all nodes take the same cursors for the oldest.
    pub(crate) rank: u64,
    /// The scan has ended, or has used the next cursor.
    pub(crate) is_spent: bool,
    pub(crate) position: ScanPosition,
}

/// Appends a frame to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, state: &CursorState) -> Result<()> {
    let put_head = |head: &mut Vec<u8>| {
        head.push(CURSOR);
        for number in [state.cursor, state.previous, state.rank, state.position.fewest_left] {
            head.put_u64(number);
        }
        head.push(u8::from(state.is_spent));
    };
    frame::write(out, put_head, |key| {
        key.extend_from_slice(&state.position.after);
        Ok(())
    })
}

/// Returns `None` if the frame is of another kind.
pub(crate) fn decode(frame: &Frame) -> Result<Option<CursorState>> {
    let Some(rest) = frame.head.strip_prefix(&[CURSOR]) else { return Ok(None) };
    if frame.records.len() > MAX_KEY {
        return Err(Error::Protocol(format!("a cursor with a key of more than {MAX_KEY} bytes")));
    }
    let mut fields = Fields::new(rest);
    let state = CursorState {
        cursor: fields.u64()?,
        previous: fields.u64()?,
        rank: fields.number()?,
        position: ScanPosition { after: frame.records.as_slice().into(), fewest_left: fields.u64()? },
        is_spent: fields.flag()?,
    };
    fields.end()?;
    Ok(Some(state))
}
