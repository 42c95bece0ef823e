//! The position of a proxied connection. The proxy keeps it for the next leader, and never looks into it.

use crate::connection::attachment::frames::CURSOR_BYTES_MAX;
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::origin::COMMANDS_MAX;

/// The format of the cursor and the preamble. A new one needs a new feature level, since any member may lead next.
const FORMAT: u8 = 1;
const FIXED_BYTES: usize = 38;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The number of the first command in the proxy's input. The preamble has the state before that command.
    pub(crate) first: u64,
    /// The number of the first command without a reply. A new leader only decodes the commands before that one.
    pub(crate) answered: u64,
    /// For a subscriber: the index through which it has all messages.
    pub(crate) delivered: u64,
    /// When the blocked command times out, in leader time; 0 for none.
    pub(crate) deadline: u64,
    /// The ids that the blocked command's `$` stand for, separated by spaces.
    pub(crate) last_ids: String,
    /// Whether the client has logged in, or needs no login. Otherwise no write runs.
    pub(crate) is_user: bool,
    /// Whether the open transaction has refused an answered command.
    pub(crate) is_aborted: bool,
    /// Whether the connection has state that no other attachment can rebuild.
    pub(crate) is_tied_to_node: bool,
}

impl Cursor {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let ids_fit = FIXED_BYTES + self.last_ids.len() <= CURSOR_BYTES_MAX;
        let mut out = Vec::with_capacity(FIXED_BYTES);
        out.push(FORMAT);
        for number in [self.first, self.answered, self.delivered, self.deadline] {
            out.put_u64(number);
        }
        out.put_blob(if ids_fit { self.last_ids.as_bytes() } else { &[] });
        out.extend([self.is_user, self.is_aborted, self.is_tied_to_node || !ids_fit].map(u8::from));
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Cursor, Malformed> {
        let mut fields = match bytes {
            [] => return Ok(Cursor::default()),
            [FORMAT, rest @ ..] => Fields::new(rest),
            _ => return Err(Malformed("a cursor of an unknown format".to_owned())),
        };
        let cursor = Cursor {
            first: fields.number()?,
            answered: fields.number()?,
            delivered: fields.number()?,
            deadline: fields.u64()?,
            last_ids: fields.text(CURSOR_BYTES_MAX - FIXED_BYTES)?,
            is_user: fields.flag()?,
            is_aborted: fields.flag()?,
            is_tied_to_node: fields.flag()?,
        };
        fields.end()?;
        if !(cursor.first..=COMMANDS_MAX).contains(&cursor.answered) {
            return Err(Malformed("a cursor with impossible numbers".to_owned()));
        }
        Ok(cursor)
    }
}

#[cfg(test)]
mod tests;
