//! Reads keys at a revision, within a budget of work and memory. It holds the index lock for one page at a time.

use super::context::{Context, Failure};
use crate::error::Error;
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::grants::run::RunMemory;
use crate::service::budgets::memory::Reservation;
use crate::service::limits::Limits;
use crate::service::replies::format::unreadable;
use crate::service::replies::values::Values;
use crate::storage::files::reserved::lease_in;
use crate::storage::files::value_type::Counters;
use crate::storage::index::history::Compacted;
use crate::storage::index::history_range::{KeyRange, RangeAt};
use crate::storage::index::state::Located;
use std::ops::ControlFlow;
use std::time::Instant;

/// The size of a page. The Raft thread waits while one is taken.
const PAGE_KEYS: usize = 512;
const PAGE_BYTES: usize = 256 << 10;
/// What a thread with other calls spends on one: about 100 µs.
const BRIEF_KEYS_MAX: usize = 256;
const BRIEF_BYTES_MAX: usize = 64 << 10;
/// Passing over this many bytes of the history costs about as much as one key. Revisions are no measure: one may have
/// 250,000 changes.
const HISTORY_BYTES_PER_KEY: usize = 512;
/// The deadline is checked whenever this many bytes of values have been read.
const CLOCK_BYTES: usize = 256 << 10;

/// Why reading has stopped.
#[derive(Debug)]
pub(super) enum Halt {
    Status(Status),
    OverBudget,
    OutOfTime,
    NoMemory,
    /// The state at the revision is no longer known.
    Overtaken,
}

impl From<Status> for Halt {
    fn from(status: Status) -> Halt {
        Halt::Status(status)
    }
}

impl From<Compacted> for Halt {
    fn from(_: Compacted) -> Halt {
        Halt::Overtaken
    }
}

impl From<Halt> for Failure {
    fn from(halt: Halt) -> Failure {
        match halt {
            Halt::Status(status) => Failure::Status(status),
            Halt::OverBudget => Failure::TooLong,
            Halt::OutOfTime => Failure::Status(Status::TIMED_OUT),
            Halt::NoMemory | Halt::Overtaken => Failure::Later,
        }
    }
}

/// Returns the id of a key's lease, or 0.
pub(super) fn lease_of(found: &Located) -> i64 {
    lease_in(found.life).unwrap_or(0) as i64
}

/// Returns the bytes whose CRC a read of the key verifies. Its counters are a part of its stored value.
pub(super) fn verified_bytes(found: &Located, keys_only: bool) -> usize {
    if keys_only && !found.has_counters() { 0 } else { found.verified_bytes() }
}

pub(super) fn data_loss(error: Error) -> Status {
    Status::new(Code::DataLoss, unreadable(&error).text)
}

/// The state that a read sees.
pub(super) struct Moment {
    pub(super) revision: u64,
    /// The keys that a Txn has written so far. They are read at the next revision, which is its own.
    pub(super) written: Vec<KeyRange>,
}

impl Moment {
    pub(super) fn at(revision: u64) -> Moment {
        Moment { revision, written: Vec::new() }
    }

    fn reader(&self) -> RangeAt {
        RangeAt::new(self.revision).with_ahead(self.written.clone())
    }

    /// Like [`Moment::reader`] for one key, without a copy of all that a long Txn has written.
    fn reader_of(&self, key: &[u8]) -> RangeAt {
        let written = self.written.iter().find(|range| range.contains(key));
        RangeAt::new(self.revision).with_ahead(Vec::from_iter(written.cloned()))
    }
}

/// The store, and what one call may still spend on it.
pub(super) struct Scanner<'a> {
    pub(super) values: &'a Values,
    keys_left: usize,
    bytes_left: usize,
    is_brief: bool,
    deadline: Option<Instant>,
    /// The bytes of values that were read since the deadline was checked for them.
    unclocked: usize,
    /// The executor has none: it runs one call at a time.
    reservation: Option<Reservation>,
    memory_max: usize,
    run: RunMemory,
    /// The bytes in use. The reservation may be larger.
    held: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn for_reply(context: &Context<'a>) -> Scanner<'a> {
        let (keys_left, bytes_left) =
            if context.is_brief { (BRIEF_KEYS_MAX, BRIEF_BYTES_MAX) } else { (usize::MAX, usize::MAX) };
        let deadline = (!context.is_brief).then_some(context.deadline);
        Scanner {
            values: context.values,
            keys_left,
            bytes_left,
            is_brief: context.is_brief,
            deadline,
            unclocked: 0,
            reservation: Some(context.output.reservation()),
            memory_max: context.output.limit(),
            run: RunMemory::begin(),
            held: 0,
        }
    }

    pub(super) fn for_executor(values: &'a Values, limits: &Limits) -> Scanner<'a> {
        Scanner {
            values,
            keys_left: usize::MAX,
            bytes_left: usize::MAX,
            is_brief: false,
            deadline: Some(Instant::now() + limits.command_time),
            unclocked: 0,
            reservation: None,
            memory_max: limits.command_memory.get(),
            run: RunMemory::begin(),
            held: 0,
        }
    }

    /// Counts work against the budget.
    pub(super) fn spend(&mut self, keys: usize, bytes: usize) -> Result<(), Halt> {
        if keys > self.keys_left || bytes > self.bytes_left {
            return Err(Halt::OverBudget);
        }
        self.keys_left -= keys;
        self.bytes_left -= bytes;
        Ok(())
    }

    fn check_deadline(&self) -> Result<(), Halt> {
        if self.deadline.is_some_and(|deadline| Instant::now() > deadline) { Err(Halt::OutOfTime) } else { Ok(()) }
    }

    /// Announces that `bytes` of a value are about to be verified, and fails if the call has run out of time.
    pub(super) fn pace(&mut self, bytes: usize) -> Result<(), Halt> {
        self.unclocked += bytes;
        if self.unclocked < CLOCK_BYTES {
            return Ok(());
        }
        self.unclocked = 0;
        self.check_deadline()
    }

    /// Reserves memory that is about to be used.
    pub(super) fn hold(&mut self, bytes: usize) -> Result<(), Halt> {
        self.held += bytes;
        let fits = self.held <= self.memory_max;
        let Some(reservation) = &mut self.reservation else {
            if !fits {
                return Err(Halt::NoMemory);
            }
            // The encoded reply is a second copy.
            return Ok(self.run.cover(self.held, self.held).map_err(|_| Status::NO_MEMORY)?);
        };
        if !fits {
            return Err(Status::reply_exceeds(self.memory_max).into());
        }
        let missing = self.held.saturating_sub(reservation.bytes());
        if missing == 0 {
            return Ok(());
        }
        // Growing by more than is missing spares most keys an update of the shared counter.
        let has_grown = reservation.try_grow(missing.max(reservation.bytes() / 8)) || reservation.try_grow(missing);
        if has_grown { Ok(()) } else { Err(Halt::NoMemory) }
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.held -= bytes;
    }

    /// Returns the reservation, cut to `bytes`.
    pub(super) fn into_reservation(self, bytes: usize) -> Option<Reservation> {
        let mut reservation = self.reservation?;
        reservation.resize(bytes);
        Some(reservation)
    }

    pub(super) fn counters(&mut self, key: &[u8], found: &Located) -> Result<Counters, Halt> {
        let bytes = verified_bytes(found, true);
        self.spend(0, bytes)?;
        self.pace(bytes)?;
        Ok(self.values.counters(key, found).map_err(data_loss)?)
    }

    /// Returns a copy of a value. The caller releases its bytes.
    pub(super) fn value(&mut self, key: &[u8], found: &Located) -> Result<Vec<u8>, Halt> {
        self.spend(0, found.verified_bytes())?;
        self.pace(found.verified_bytes())?;
        self.hold(found.value_bytes as usize)?;
        let mut value = Vec::new();
        self.values.read(key, found, 0..found.value_bytes, &mut value).map_err(data_loss)?;
        Ok(value)
    }

    /// Counts a pass over the history since `moment`. The executor decides at the applied revision, so its passes are
    /// short.
    fn spend_on_history(&mut self, moment: &Moment) -> Result<(), Halt> {
        let store = &self.values.store;
        if !self.is_brief || store.applied() == moment.revision {
            return self.check_deadline();
        }
        let passed = store.history().bytes_from(moment.revision + 1, BRIEF_KEYS_MAX * HISTORY_BYTES_PER_KEY);
        // Each pass copies the ranges that were written.
        self.spend(passed.div_ceil(HISTORY_BYTES_PER_KEY), moment.written.iter().map(KeyRange::bytes).sum())
    }

    /// Returns the number of keys from `start` up to `end`.
    pub(super) fn count(&mut self, start: &[u8], end: Option<&[u8]>, moment: &Moment) -> Result<u64, Halt> {
        self.spend_on_history(moment)?;
        Ok(moment.reader().count(&self.values.store, start, end)?)
    }

    pub(super) fn get(&mut self, key: &[u8], moment: &Moment) -> Result<Option<Located>, Halt> {
        self.spend(1, key.len())?;
        let store = &self.values.store;
        match store.lookup(key) {
            Some(found) if found.version <= moment.revision => Ok(Some(found)),
            None if store.applied() == moment.revision => Ok(None),
            _ => {
                self.spend_on_history(moment)?;
                let (mut page, _) =
                    moment.reader_of(key).peek(store, &KeyRange::Key(key.into()), 1, PAGE_BYTES, true)?;
                Ok(page.entries.pop().map(|(_, found)| found))
            }
        }
    }

    /// Visits the keys of a range in order, until `visit` breaks, which it must at the `wanted`th key at the latest.
    /// Returns whether it did.
    pub(super) fn scan(
        &mut self,
        range: &KeyRange,
        moment: &Moment,
        wanted: usize,
        mut visit: impl FnMut(&mut Self, Box<[u8]>, Located) -> Result<ControlFlow<()>, Halt>,
    ) -> Result<ControlFlow<()>, Halt> {
        if let KeyRange::Key(key) = range {
            let Some(found) = self.get(key, moment)? else { return Ok(ControlFlow::Continue(())) };
            return visit(self, key.clone(), found);
        }
        self.spend_on_history(moment)?;
        let mut reader = moment.reader().with_limit(wanted);
        let mut page_keys = wanted;
        loop {
            self.check_deadline()?;
            page_keys = page_keys.min(PAGE_KEYS).min(self.keys_left).max(1);
            let page_bytes = if self.is_brief { BRIEF_BYTES_MAX } else { PAGE_BYTES };
            self.hold(range.bytes())?;
            let (page, end) = reader.peek(&self.values.store, range, page_keys, page_bytes, true)?;
            let keys = if page.more { page_keys } else { page.entries.len() };
            let undo_bytes = reader.bytes();
            self.spend(keys, page.entries.iter().map(|(key, _)| key.len()).sum())?;
            self.hold(undo_bytes)?;
            let mut flow = ControlFlow::Continue(());
            for (key, found) in page.entries {
                flow = visit(self, key, found)?;
                if flow.is_break() {
                    break;
                }
            }
            self.release(range.bytes() + undo_bytes);
            if flow.is_break() || !page.more {
                return Ok(flow);
            }
            reader.advance(end);
            // Keys that were created after the revision take up space in a page, but are not visited.
            page_keys *= 2;
        }
    }
}
