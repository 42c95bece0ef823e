//! The position of one watch: encodes the request that resumes it, and advances it by the responses. Does no I/O. A
//! response that would repeat or reorder events is rejected, and a state counts only once its last page has arrived.

use crate::protocol::coordination::{
    STATE_FIRST, STATE_LAST, WATCH, WATCH_EVENTS, WATCH_STATE, WATCH_STATE_ONLY, WATCH_WITH_STATE,
};
use crate::protocol::{Extension, encode_raw_request};
use byteorder::{LE, ReadBytesExt};

/// The flags of a watch that sends the state and ends.
pub(crate) const STATE_ONCE: u8 = WATCH_WITH_STATE | WATCH_STATE_ONLY;

/// A key of a state, or a change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WatchItem {
    pub(crate) key: Vec<u8>,
    /// `None` for a deletion.
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) version: u64,
    /// The revision that orders the waiters of a lock.
    pub(crate) created: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WatchMessage {
    /// The next changes; possibly none.
    Events(Vec<WatchItem>),
    /// The whole range. The client already had all changes up to the revision `after`, which is 0 if they were another
    /// cluster's.
    State { items: Vec<WatchItem>, after: u64 },
}

#[derive(Debug, Default)]
pub(crate) struct Position {
    key: Vec<u8>,
    flags: u8,
    /// 0 until a node has told it.
    pub(crate) cluster: u128,
    /// All changes up to this revision have been returned.
    pub(crate) seen: u64,
    /// The revision and the items of an incomplete state.
    pages: Option<(u64, Vec<WatchItem>)>,
}

impl Position {
    pub(crate) fn new(key: &[u8], flags: u8, seen: u64) -> Position {
        Position { key: key.to_vec(), flags, seen, ..Position::default() }
    }

    pub(crate) fn ends_after_state(&self) -> bool {
        self.flags & WATCH_STATE_ONLY != 0
    }

    /// Appends the request that starts the watch here.
    pub(crate) fn request(&mut self, frame: &mut Vec<u8>, request_id: u64) {
        self.pages = None;
        let value: [&[u8]; 3] = [&[self.flags], &self.cluster.to_le_bytes(), &self.seen.to_le_bytes()];
        encode_raw_request(frame, WATCH, &self.key, &value, Extension { request_id, ..Extension::default() });
    }

    /// Takes the payload of an `OK`. Returns `None` for a page that is not the last. After an error, the position is
    /// unchanged.
    pub(crate) fn advance(&mut self, mut payload: &[u8]) -> Result<Option<WatchMessage>, String> {
        let length = payload.len();
        let malformed = || format!("a malformed WATCH response of {length} bytes");
        let (kind, cluster, revision) = header(&mut payload).ok_or_else(malformed)?;
        let is_same_cluster = self.cluster == 0 || self.cluster == cluster;
        match kind {
            WATCH_EVENTS => {
                let items = items(payload).ok_or_else(malformed)?;
                if !is_same_cluster || self.pages.is_some() || self.flags & WATCH_WITH_STATE != 0 {
                    return Err("events instead of a state".to_owned());
                }
                let is_new = |item: &WatchItem| self.seen < item.version && item.version <= revision;
                if !items.iter().all(is_new) || !items.is_sorted_by_key(|item| item.version) {
                    return Err(format!(
                        "events that are not in order between the revisions {} and {revision}",
                        self.seen
                    ));
                }
                self.cluster = cluster;
                self.seen = self.seen.max(revision);
                Ok(Some(WatchMessage::Events(items)))
            }
            WATCH_STATE => {
                let flags = payload.read_u8().map_err(|_| malformed())?;
                let page = items(payload).ok_or_else(malformed)?;
                let after = if is_same_cluster { self.seen } else { 0 };
                let earlier = if flags & STATE_FIRST != 0 { Some((revision, Vec::new())) } else { self.pages.take() };
                let Some((_, mut items)) = earlier.filter(|(at, _)| *at == revision && revision >= after) else {
                    return Err(format!("a page at revision {revision} that is too old, or belongs to no state"));
                };
                items.extend(page);
                if flags & STATE_LAST == 0 {
                    self.pages = Some((revision, items));
                    return Ok(None);
                }
                self.cluster = cluster;
                self.seen = revision;
                self.pages = None;
                self.flags &= !WATCH_WITH_STATE;
                Ok(Some(WatchMessage::State { items, after }))
            }
            _ => Err(format!("an unexpected WATCH response of kind {kind}")),
        }
    }
}

/// Reads kind, cluster id and revision.
fn header(bytes: &mut &[u8]) -> Option<(u8, u128, u64)> {
    let kind = bytes.read_u8().ok()?;
    let cluster = bytes.read_u128::<LE>().ok()?;
    let revision = bytes.read_u64::<LE>().ok()?;
    Some((kind, cluster, revision))
}

fn items(mut bytes: &[u8]) -> Option<Vec<WatchItem>> {
    let mut items = Vec::new();
    for _ in 0..bytes.read_u32::<LE>().ok()? {
        let is_deleted = bytes.read_u8().ok()? != 0;
        let key_length = bytes.read_u32::<LE>().ok()?;
        let value_length = bytes.read_u32::<LE>().ok()?;
        let version = bytes.read_u64::<LE>().ok()?;
        let created = bytes.read_u64::<LE>().ok()?;
        let key = bytes.split_off(..key_length as usize)?;
        let value = bytes.split_off(..value_length as usize)?;
        items.push(WatchItem { key: key.to_vec(), value: (!is_deleted).then(|| value.to_vec()), version, created });
    }
    bytes.is_empty().then_some(items)
}

#[cfg(test)]
mod tests;
