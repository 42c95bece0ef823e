//! The view for blind writes, which read nothing. It encodes the record on the client's thread; conditions are checked
//! when the entry is applied.

use crate::keyspace::guards::encode_guarded;
use crate::keyspace::session::SessionWrite;
use crate::keyspace::txn::{AtomicWrite, CommandResult, KeyspaceView, Stop};
use crate::keyspace::typed_puts;
use crate::replica::event::TransactionReads;
use crate::replica::outcome::Transacted;
use crate::replica::time::ClockSample;
use crate::service::cluster::clock::PublishedTime;
use crate::service::limits::{
    BULK_BYTES_MAX, BULK_OPERATIONS_MAX, OPERATIONS_MAX, WRITE_BYTES_MAX, entry_bytes_max, has_room_for_value,
};
use crate::service::replies::reply::{Guards, WriteReply};
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Change, MAX_BODY, Op, Operation, encode_operations, encode_ops};

/// A write that was just encoded.
#[derive(Debug)]
pub(crate) struct BlindProposal {
    /// `None` if the reply needs values; the command then runs a second time to build it.
    pub(crate) reply: Option<WriteReply>,
    /// The keys that the Raft thread reads when it applies the entry.
    pub(crate) looks: Option<Box<TransactionReads>>,
    pub(crate) guards: Guards,
}

/// Collects the records of one batch of blind writes.
pub(crate) struct BlindView<'a> {
    time: &'a PublishedTime,
    /// The leader time for the whole batch, so that all its expiry times belong to one term.
    now: Option<ClockSample>,
    pub(crate) records: Vec<u8>,
    /// Set when a command has ended with [`Stop::Proposed`].
    pub(crate) proposal: Option<BlindProposal>,
    /// See [`ClientBatch::timed`](crate::replica::event::ClientBatch::timed).
    pub(crate) timed: u64,
    /// The feature level as far as this node knows it. It may lag, so only the executor refuses a command for it.
    pub(crate) level: u32,
}

impl<'a> BlindView<'a> {
    pub(crate) fn new(time: &'a PublishedTime) -> BlindView<'a> {
        BlindView { time, now: None, records: Vec::new(), proposal: None, timed: 0, level: 1 }
    }

    fn propose(
        &mut self,
        operations: &[Operation<'_>],
        session: Option<SessionWrite>,
        reply: Option<WriteReply>,
        looks: Option<Box<TransactionReads>>,
    ) -> Stop {
        if let Err(stop) = check(operations) {
            return stop;
        }
        let sets_ttl = || operations.iter().any(|operation| matches!(operation, Operation::SetWithLife { .. }));
        let guards = if session.is_some() || sets_ttl() {
            let now = self.now().leader;
            self.timed = now.timed();
            encode_guarded(&mut self.records, operations, session, now, self.level)
        } else {
            match typed_puts::convert(operations.iter().copied().map(Op::from), self.level) {
                Some(ops) => encode_ops(&mut self.records, &ops),
                None => encode_operations(&mut self.records, operations),
            }
            Guards::default()
        };
        self.proposal = Some(BlindProposal { reply, looks, guards });
        Stop::Proposed
    }
}

impl KeyspaceView for BlindView<'_> {
    fn now(&mut self) -> ClockSample {
        *self.now.get_or_insert_with(|| self.time.sample())
    }

    fn level_for(&self, feature: Feature) -> Result<u32, Stop> {
        // This level may lag, so only the executor can refuse a feature.
        if feature.is_available_at(self.level) { Ok(self.level) } else { Err(Stop::NeedsExecutor) }
    }

    fn write(
        &mut self,
        AtomicWrite { operations, session, counts, is_bulk, reply }: AtomicWrite<'_>,
    ) -> CommandResult<'static> {
        if is_bulk && check(operations).is_err() {
            return Err(Stop::NeedsExecutor);
        }
        let looks = counts.then(|| {
            let before = operations.iter().map(|operation| operation.key().into()).collect();
            Box::new(TransactionReads { before, ..TransactionReads::default() })
        });
        Err(self.propose(operations, session, Some(reply), looks))
    }

    fn write_and_read(
        &mut self,
        operations: &[Operation<'_>],
        session: Option<SessionWrite>,
        looks: TransactionReads,
    ) -> Result<Transacted, Stop> {
        Err(self.propose(operations, session, None, Some(Box::new(looks))))
    }
}

fn check(operations: &[Operation<'_>]) -> Result<(), Stop> {
    let mut size = WriteSize::default();
    for operation in operations {
        let changed = match operation.change() {
            Some(Change::Stored { value, .. }) => Some(operation.key().len() + value.len()),
            Some(Change::Removed) => Some(operation.key().len()),
            None => None,
        };
        size.add(1, operation.bytes(), changed);
    }
    size.check()
}

/// The size of what one command, transaction or script puts into an entry.
#[derive(Debug, Default)]
pub(crate) struct WriteSize {
    operations: usize,
    record_bytes: usize,
    changed_keys: usize,
    changed_bytes: usize,
    longest_change: usize,
}

impl WriteSize {
    /// Adds the operations on one key. `changed` is the size of key and value if they change the key.
    pub(crate) fn add(&mut self, operations: usize, record_bytes: usize, changed: Option<usize>) {
        self.operations += operations;
        self.record_bytes += record_bytes;
        if let Some(bytes) = changed {
            self.changed_keys += 1;
            self.changed_bytes += bytes;
            self.longest_change = self.longest_change.max(bytes);
        }
    }

    pub(crate) fn check(&self) -> Result<(), Stop> {
        let WriteSize { operations, record_bytes, changed_keys, changed_bytes, .. } = *self;
        if operations > OPERATIONS_MAX {
            return Err(too_many_keys());
        }
        let is_too_long = (changed_keys > 1 && changed_bytes > WRITE_BYTES_MAX) || record_bytes > MAX_BODY;
        if is_too_long { Err(too_many_bytes(WRITE_BYTES_MAX)) } else { Ok(()) }
    }

    /// Checks a write of the executor.
    pub(crate) fn check_at_level(&self, level: u32) -> Result<(), Stop> {
        if Feature::LargeEntries.is_available_at(level) {
            if self.record_bytes <= entry_bytes_max() { Ok(()) } else { Err(entry_too_large()) }
        } else if !has_room_for_value(self.longest_change) {
            Err(entry_too_large())
        } else if Feature::BulkRecords.is_available_at(level) {
            self.check_bulk()
        } else {
            self.check_in_group()
        }
    }

    /// Checks a part of such a write, so that a run ends as soon as no entry can hold it.
    pub(crate) fn check_so_far(&self, level: u32) -> Result<(), Stop> {
        let is_small = self.operations <= BULK_OPERATIONS_MAX && self.record_bytes <= MAX_BODY;
        if is_small { Ok(()) } else { self.check_at_level(level) }
    }

    /// Checks a write that may share its entry with others. The size of its conditions is then limited too.
    fn check_in_group(&self) -> Result<(), Stop> {
        self.check()?;
        if self.record_bytes - self.changed_bytes > WRITE_BYTES_MAX {
            Err(too_many_bytes(WRITE_BYTES_MAX))
        } else {
            Ok(())
        }
    }

    /// Checks a write of the executor at feature level 2.
    fn check_bulk(&self) -> Result<(), Stop> {
        if self.operations > BULK_OPERATIONS_MAX {
            return Err(too_many_operations());
        }
        let is_too_long = self.record_bytes - self.longest_change > BULK_BYTES_MAX || self.record_bytes > MAX_BODY;
        if is_too_long { Err(too_many_bytes(BULK_BYTES_MAX)) } else { Ok(()) }
    }
}

pub(crate) fn entry_too_large() -> Stop {
    let limit = entry_bytes_max().div_ceil(1 << 20);
    let step_mb = limit / 2;
    let step_thousands = 250 * limit / 80;
    Stop::beyond_limit(format_args!(
        "too many bytes for one transaction: its changes may take {limit} MiB in the log; work in steps of at most \
         {step_thousands},000 keys or elements, or {step_mb} MB"
    ))
}

fn too_many_operations() -> Stop {
    Stop::beyond_limit(format_args!(
        "too many keys for one transaction: it may use {BULK_OPERATIONS_MAX} keys and elements, where a key that it \
         reads and then sets counts twice; split it, or raise the feature level with `apexkv-client upgrade`"
    ))
}

fn too_many_bytes(limit: usize) -> Stop {
    let limit = limit >> 20;
    Stop::beyond_limit(format_args!("too many bytes for one transaction: several keys may have {limit} MiB; split it"))
}

pub(crate) fn too_many_keys() -> Stop {
    let half = OPERATIONS_MAX / 2;
    Stop::beyond_limit(format_args!(
        "too many keys for one transaction: it may use {OPERATIONS_MAX}, or {half} that it reads and then sets with a \
         TTL; split it"
    ))
}
