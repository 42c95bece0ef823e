//! The fates of forwarded requests, as this node's log shows them. No threads, sockets or clocks are used.
//!
//! **A request runs only in the term that this node named, and its entry names the request.** So once this node has
//! applied an entry of a later term, or a fence, it has seen every entry that will ever hold the request. What was not
//! among them has had no effect, and can be resent under a new number. To hear of a later term is not enough: the new
//! leader may still commit the entry.
//!
//! A reply from the log is never ahead of a read at the leader, which announces no commit that it has not applied.

use crate::service::replies::reply::WriteResult;
use crate::storage::files::origin::{OriginValue, RequestId};
use crate::storage::index::own_origins::{AppliedOrigin, EntryEffect, OriginReport};
use std::collections::BTreeMap;
use std::ops::Range;

/// Applied origins are read once they have this many bytes, or when somebody asks. By then the link has answered nearly
/// all their requests, whose replies thus need not be copied.
const UNREAD_BYTES_MAX: usize = 64 << 10;

/// The outcome of a request, as far as the log shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The request may have had an effect, or may still have one.
    Open,
    /// The request has had no effect, and never will.
    NotExecuted,
    /// The request was a direct write, with this result.
    Applied(WriteResult),
    /// The request has run, and the entry `index` has the reply.
    Replied { index: u64, status: u8, bytes: Vec<u8> },
    /// The request has run, and the reply was too long for the log.
    ReplyOmitted,
}

#[derive(Debug)]
struct OpenBatch {
    term: u64,
    /// The numbers of the requests that the link has not answered.
    unanswered: Range<u64>,
    logged: BTreeMap<u64, Fate>,
    is_fenced: bool,
}

impl OpenBatch {
    fn fate_without_entry(&self, applied_term: u64) -> &'static Fate {
        if self.is_fenced || self.term < applied_term { &Fate::NotExecuted } else { &Fate::Open }
    }
}

/// The numbered batches in flight of one process.
#[derive(Debug)]
pub(crate) struct Outcomes {
    source: u64,
    next_number: u64,
    applied_term: u64,
    /// By their first number.
    batches: BTreeMap<u64, OpenBatch>,
    unread: Vec<AppliedOrigin>,
    unread_bytes: usize,
}

impl Outcomes {
    /// No other process, and no earlier start of this node, may have had this `source`.
    pub(crate) fn new(source: u64) -> Outcomes {
        Outcomes {
            source,
            next_number: 1,
            applied_term: 0,
            batches: BTreeMap::new(),
            unread: Vec::new(),
            unread_bytes: 0,
        }
    }

    /// For a process that starts. The log may still commit the requests of the previous process.
    pub(crate) fn with_random_source() -> Outcomes {
        Outcomes::new(rand::random())
    }

    pub(crate) fn source(&self) -> u64 {
        self.source
    }

    /// Returns the id that the next request gets. As a fence, it excludes all requests so far.
    pub(crate) fn next_id(&self) -> RequestId {
        RequestId { source: self.source, number: self.next_number }
    }

    /// Numbers `count` requests, at least one, before they are sent to the leader of `term`. Returns the first id.
    pub(crate) fn open(&mut self, term: u64, count: u64) -> RequestId {
        let first = self.next_id();
        self.next_number += count;
        let unanswered = first.number..self.next_number;
        self.batches.insert(first.number, OpenBatch { term, unanswered, logged: BTreeMap::new(), is_fenced: false });
        first
    }

    pub(crate) fn close(&mut self, first: RequestId) {
        self.batches.remove(&first.number);
    }

    /// Frees the replies to the first `count` requests of a batch, which the link has answered.
    pub(crate) fn note_answered(&mut self, first: RequestId, count: u64) {
        if let Some(batch) = self.batches.get_mut(&first.number) {
            batch.unanswered.start = first.number + count;
            batch.logged = batch.logged.split_off(&batch.unanswered.start);
        }
    }

    /// Takes the origins of the entries that this node has applied.
    pub(crate) fn learn(&mut self, report: OriginReport) {
        self.applied_term = report.term;
        if self.batches.is_empty() {
            return;
        }
        for origin in report.origins {
            self.unread_bytes += size_of::<AppliedOrigin>() + origin.value.len();
            self.unread.push(origin);
        }
        if self.unread_bytes >= UNREAD_BYTES_MAX {
            self.read_origins();
        }
    }

    fn read_origins(&mut self) {
        self.unread_bytes = 0;
        for origin in std::mem::take(&mut self.unread) {
            self.learn_origin(&origin);
        }
    }

    fn learn_origin(&mut self, origin: &AppliedOrigin) {
        let index = origin.entry.index;
        let value = OriginValue::parse(origin.number, &origin.value).expect("a record is checked before it is staged");
        match (value, origin.effect) {
            (OriginValue::Direct, EntryEffect::Written { existed }) => {
                self.note(origin.number, || Fate::Applied(WriteResult::Written { version: index, existed }));
            }
            (OriginValue::Direct, EntryEffect::Refused { operation, current }) => {
                self.note(origin.number, || Fate::Applied(WriteResult::Refused { operation, current }));
            }
            (OriginValue::Replies(replies), EntryEffect::Written { .. }) => {
                for reply in replies {
                    let replied = |bytes: &[u8]| Fate::Replied { index, status: reply.status, bytes: bytes.to_vec() };
                    self.note(reply.number, || reply.bytes.map_or(Fate::ReplyOmitted, replied));
                }
            }
            // The leader runs these requests again, so a later entry may hold them.
            (OriginValue::Replies(_), EntryEffect::Refused { .. }) => {}
            (OriginValue::Fence, _) => {
                for (_, batch) in self.batches.range_mut(..origin.number) {
                    batch.is_fenced |= batch.term == origin.entry.term;
                }
            }
        }
    }

    fn note(&mut self, number: u64, fate: impl FnOnce() -> Fate) {
        if let Some((_, batch)) = self.batches.range_mut(..=number).next_back()
            && batch.unanswered.contains(&number)
        {
            batch.logged.insert(number, fate());
        }
    }

    /// Returns the fates of a batch's requests that the link has not answered, in order.
    pub(crate) fn fates(&mut self, first: RequestId) -> impl Iterator<Item = &Fate> {
        self.read_origins();
        let batch = &self.batches[&first.number];
        let absent = batch.fate_without_entry(self.applied_term);
        batch.unanswered.clone().map(move |number| batch.logged.get(&number).unwrap_or(absent))
    }

    /// Closes a batch, and returns its [`Outcomes::fates`] without copying the replies.
    pub(crate) fn take_fates(&mut self, first: RequestId) -> Vec<Fate> {
        self.read_origins();
        let mut batch = self.batches.remove(&first.number).expect("the batch is open");
        let absent = batch.fate_without_entry(self.applied_term);
        batch.unanswered.map(|number| batch.logged.remove(&number).unwrap_or_else(|| absent.clone())).collect()
    }
}

#[cfg(test)]
mod tests;
