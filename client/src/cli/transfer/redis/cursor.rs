//! The position of SCAN and its relatives, and the size of their pages.

use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::role::Role;
use crate::cli::transfer::stop::Stop;

pub(super) const FIRST_COUNT: usize = 2;
pub(super) const COUNT_MAX: usize = 1_000;
/// Redis itself may repeat a name, each time that its table shrinks.
const REPEATS_MAX: u32 = 8;

/// Returns how many elements to ask for, after `count` of them had `bytes`. A scan returns them in the order of their
/// hashes, so each page is a random sample, and one that is twice as long holds few surprises.
pub(in crate::cli::transfer) fn next_count(count: usize, bytes: usize, piece_bytes: usize) -> usize {
    (count * piece_bytes / bytes.max(1)).clamp(1, COUNT_MAX.min(2 * count))
}

/// Converts the reply of a scan into the next cursor and the strings.
pub(in crate::cli::transfer) fn scan_page(reply: Reply) -> Option<(Bytes, Vec<Bytes>)> {
    let [cursor, strings] = reply.array()?.try_into().ok()?;
    let cursor = match cursor {
        Reply::Int(number) => number.to_string().into_bytes(),
        other => other.bytes()?,
    };
    Some((cursor, strings.strings()?))
}

/// Notices a scan that runs in a circle, with Brent's algorithm. It compares names, because a server that has forgotten
/// a cursor may start again with new ones.
pub(in crate::cli::transfer) struct Cursor {
    pub(in crate::cli::transfer) text: Bytes,
    pages: u64,
    /// A name on an earlier page, or the cursor of an empty one.
    landmark: Bytes,
    repeats: u32,
}

impl Cursor {
    pub(in crate::cli::transfer) fn new() -> Cursor {
        Cursor { text: b"0".to_vec(), pages: 0, landmark: Vec::new(), repeats: 0 }
    }

    /// Moves past a page with these keys, fields or members. Returns whether another follows.
    pub(in crate::cli::transfer) fn advance<'a>(
        &mut self,
        role: Role,
        next: Bytes,
        names: impl Iterator<Item = &'a Bytes>,
    ) -> Result<bool, Stop> {
        if next == b"0" {
            return Ok(false);
        }
        let mut names: Vec<&Bytes> = names.collect();
        if names.is_empty() {
            names.push(&next);
        }
        if names.contains(&&self.landmark) {
            self.repeats += 1;
        }
        if self.repeats == REPEATS_MAX {
            return Err(Stop::failed(format!(
                "a scan of {role} does not end, but repeats itself: name one server, and not a load balancer"
            )));
        }
        self.pages += 1;
        if self.pages.is_power_of_two() {
            self.landmark.clone_from(names[0]);
            self.repeats = 0;
        }
        self.text = next;
        Ok(true)
    }
}
