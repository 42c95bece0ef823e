//! FLUSHDB and FLUSHALL. A flush of few keys is one transaction. A larger one takes *steps* in the order of the keys,
//! and so removes each key at most once. It ends at the key that was the last when the steps reached its database.

use crate::commands::errors::SYNTAX;
use crate::commands::receipts;
use crate::commands::settings::FLUSH_REQUIRES_ADMIN;
use crate::keyspace::args::Args;
use crate::keyspace::txn::{CommandResult, StepPosition, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::READ_KEYS_MAX;
use crate::service::replies::reply::Reply;
use crate::service::users::audit::Act;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::DATABASE_COUNT;
use apexkv_client::user::Need;
use std::ops::Range;

/// So many keys are listed at a time.
const PAGE_KEYS: usize = 1_024;
/// A transaction holds up all other transactions and scripts, and the writes to its database.
const ATOMIC: Removals = Removals { keys: 20_000, bytes: 4 << 20 };
const STEP: Removals = Removals { keys: 4_096, bytes: 512 << 10 };
/// Such an entry fits on a full disk, at every feature level.
const SMALL_STEP: Removals = Removals { keys: STEP.keys, bytes: 16 << 10 };
/// Generous estimates of what the removal of one key takes.
const MICROSECONDS_PER_KEY: u128 = 100;
const MEMORY_PER_KEY: usize = 512;

/// The size of an entry that removes keys.
#[derive(Clone, Copy, Default)]
struct Removals {
    keys: usize,
    bytes: usize,
}

impl Removals {
    /// Counts a key. Returns whether the entry stays within `limit`, which its first key always does.
    fn add(&mut self, stored_key: &[u8], limit: Removals) -> bool {
        self.keys += 1;
        self.bytes += Operation::End { key: stored_key, version: 0 }.bytes();
        self.keys == 1 || (self.keys <= limit.keys && self.bytes <= limit.bytes)
    }

    /// Whether the run may make such an entry. If the entry is refused for lack of space, the next runs may not.
    fn are_affordable(self, txn: &mut Txn<'_>) -> Result<bool, Stop> {
        if self.bytes <= SMALL_STEP.bytes && self.keys <= PAGE_KEYS {
            return Ok(txn.begin_optional_write());
        }
        let has_time = self.keys as u128 * MICROSECONDS_PER_KEY <= txn.shared.limits.command_time.as_micros();
        Ok(has_time
            && txn.has_feature(Feature::LargeEntries)?
            && !txn.shared.space.may_refuse(self.bytes)
            && txn.meter()?.can_afford(self.keys * MEMORY_PER_KEY + 2 * self.bytes)
            && txn.begin_optional_write())
    }
}

pub(super) fn flushdb<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    flush(txn, args, Act::FlushDb, txn.database..txn.database + 1)
}

pub(super) fn flushall<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if txn.is_confined() {
        return flushdb(txn, args);
    }
    let database_count = if txn.has_feature(Feature::Collections)? { DATABASE_COUNT } else { 1 };
    flush(txn, args, Act::FlushAll, 0..database_count)
}

fn flush(txn: &mut Txn<'_>, args: &Args<'_>, act: Act, databases: Range<u8>) -> CommandResult<'static> {
    let is_valid = match args.len() {
        1 => true,
        2 => args.is(1, "SYNC") || args.is(1, "ASYNC"),
        _ => false,
    };
    if !is_valid {
        return Err(SYNTAX.into());
    }
    if !txn.permissions.include(Need::Admin)
        && txn.has_feature(Feature::Settings)?
        && FLUSH_REQUIRES_ADMIN.read(txn)? == b"yes"
    {
        return Err(Stop::Abort(Fault::coded("NOPERM only admins may flush, because flush-requires-admin is set")));
    }
    txn.require_own_database()?;
    if txn.step_position().is_none() {
        txn.audit(
            act,
            if act == Act::FlushAll { "all databases".to_owned() } else { format!("database {}", databases.start) },
        );
    }
    if txn.is_nested || (txn.step_position().is_none() && fits_one_transaction(txn, databases.clone())?) {
        remove_all(&mut txn.nested(), databases)?;
    } else {
        take_step(txn, databases)?;
    }
    Ok(Reply::OK)
}

/// Calls `visit` with the names after `after`, until it returns false. Returns whether it has got all names.
fn visit_names(
    txn: &mut Txn<'_>,
    after: &[u8],
    mut visit: impl FnMut(&mut Txn<'_>, &[u8]) -> Result<bool, Stop>,
) -> Result<bool, Stop> {
    let mut after = Box::from(after);
    loop {
        let (mut names, has_more) = txn.names(&[], &after, PAGE_KEYS)?;
        for name in &names {
            if !visit(txn, name)? {
                return Ok(false);
            }
        }
        if !has_more {
            return Ok(true);
        }
        after = names.pop().unwrap_or(after);
    }
}

fn fits_one_transaction(txn: &mut Txn<'_>, databases: Range<u8>) -> Result<bool, Stop> {
    let mut size = Removals::default();
    for database in databases {
        let txn = &mut txn.in_database(database);
        let receipts = receipts::keys(txn)?;
        let receipts_fit = receipts.len() < READ_KEYS_MAX && receipts.iter().all(|key| size.add(key, ATOMIC));
        if !receipts_fit || !visit_names(txn, &[], |txn, name| Ok(size.add(&txn.stored_key(name)?, ATOMIC)))? {
            return Ok(false);
        }
    }
    size.are_affordable(txn)
}

fn remove_all(txn: &mut Txn<'_>, databases: Range<u8>) -> Result<(), Stop> {
    for database in databases {
        let txn = &mut txn.in_database(database);
        for key in receipts::keys(txn)? {
            receipts::cancel(txn, &key)?;
        }
        visit_names(txn, &[], |txn, name| txn.remove(name).map(|()| true))?;
    }
    Ok(())
}

fn take_step(txn: &mut Txn<'_>, databases: Range<u8>) -> Result<(), Stop> {
    let limit = if STEP.are_affordable(txn)? { STEP } else { SMALL_STEP };
    let mut size = Removals::default();
    let mut resumed = txn.step_position().cloned();
    let first = resumed.as_ref().map_or(databases.start, |position| position.database);
    for database in first..databases.end {
        let txn = &mut txn.in_database(database);
        let mut position = match resumed.take() {
            Some(position) => position,
            None => StepPosition { database, after: Box::default(), last: txn.last_name()? },
        };
        let is_done = remove_some(txn, &mut position, &mut size, limit)?;
        if !is_done {
            return txn.run_again_from(position);
        }
    }
    Ok(())
}

/// Advances `position` in its database. Returns whether no key is left up to the last.
fn remove_some(
    txn: &mut Txn<'_>,
    position: &mut StepPosition,
    size: &mut Removals,
    limit: Removals,
) -> Result<bool, Stop> {
    // Receipts go first, or an item could return to a list that was already removed.
    for key in receipts::keys(txn)? {
        if !size.add(&key, limit) {
            return Ok(false);
        }
        receipts::cancel(txn, &key)?;
    }
    let mut has_room = true;
    visit_names(txn, &position.after.clone(), |txn, name| {
        if *name > *position.last {
            return Ok(false);
        }
        has_room = size.add(&txn.stored_key(name)?, limit);
        if has_room {
            txn.remove(name)?;
            position.after = name.into();
        }
        Ok(has_room)
    })?;
    Ok(has_room)
}
