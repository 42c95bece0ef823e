//! Splits a byte stream into RESP replies, and determines the status of each.

use apexkv_client::protocol::Status;

/// The errors that have a status of their own. All others count as BAD_REQUEST.
/// The leader sends nothing but the text to go by.
const ERRORS: [(&str, Status); 10] = [
    ("-UNKNOWN ", Status::Unknown),
    ("-NOLEADER ", Status::NotLeader),
    ("-OVERLOAD ", Status::Busy),
    ("-OOM ", Status::Busy),
    ("-MISCONF ", Status::Busy),
    ("-NOMAJORITY ", Status::Busy),
    ("-WRONGPASS ", Status::Denied),
    ("-NOAUTH ", Status::Denied),
    ("-NOPERM ", Status::Denied),
    ("-ERR this node cannot read ", Status::Error),
];

/// The state of a scan over replies. The input may be split at any byte.
#[derive(Debug, Default)]
pub(super) struct ReplyScanner {
    /// Bytes of a string that are still to come.
    left: usize,
    /// How many elements of the current reply are still to come.
    nested: usize,
    begun: bool,
    /// The start of an incomplete line.
    line: Vec<u8>,
}

impl ReplyScanner {
    /// Scans up to the end of the current reply, and returns that offset if it is within `bytes`. Calls `count` with
    /// the reply's status once its first line is complete.
    pub(super) fn reply(&mut self, bytes: &[u8], count: &mut impl FnMut(Status)) -> Option<usize> {
        let mut at = 0;
        loop {
            let skipped = self.left.min(bytes.len() - at);
            self.left -= skipped;
            at += skipped;
            if self.left == 0 && self.nested == 0 && self.begun {
                self.begun = false;
                return Some(at);
            }
            let Some(end) = bytes[at..].iter().position(|byte| *byte == b'\n') else {
                self.line.extend_from_slice(&bytes[at..]);
                return None;
            };
            if self.line.is_empty() {
                self.element(&bytes[at..at + end], count);
            } else {
                self.line.extend_from_slice(&bytes[at..at + end]);
                let line = std::mem::take(&mut self.line);
                self.element(&line, count);
            }
            at += end + 1;
            self.begun = true;
        }
    }

    /// Handles the first line of an element.
    fn element(&mut self, line: &[u8], count: &mut impl FnMut(Status)) {
        let Some((kind, rest)) = line.trim_suffix(b"\r").split_first() else { return };
        let number = std::str::from_utf8(rest).ok().and_then(|text| text.parse::<usize>().ok());
        let (nested, absent) = match (kind, number) {
            (b'$' | b'=', Some(length)) => {
                self.left = length + 2;
                (0, false)
            }
            (b'*' | b'~' | b'>', Some(elements)) => (elements, false),
            (b'%', Some(pairs)) => (2 * pairs, false),
            _ => (0, matches!(kind, b'$' | b'*' | b'_')),
        };
        if self.nested == 0 {
            let status = if *kind == b'-' {
                let known = ERRORS.iter().find(|(code, _)| line.starts_with(code.as_bytes()));
                known.map_or(Status::BadRequest, |(_, status)| *status)
            } else if absent {
                Status::NotFound
            } else {
                Status::Ok
            };
            count(status);
        }
        self.nested = self.nested.saturating_sub(1) + nested;
    }
}

#[cfg(test)]
mod tests;
