//! The TTLs of the fields of a hash. A field with a TTL has two more elements, which sort after all fields. The *id* is
//! the key of the field's element without its tag, and a deadline is a real time.
//!
//! | key | value |
//! |---|---|
//! | `t`, id | the deadline, little-endian |
//! | `x`, the deadline in big-endian, id | empty |
//!
//! A command removes the due fields before it uses a hash. So absence is reported only once it is committed, and no
//! command filters.
//!
//! The leader finds the hashes that nobody uses by their *timers*. **A hash with TTLs has a timer under its name, whose
//! deadline is not after any of theirs.** Only the leader's sweep postpones or removes a timer.

use crate::keyspace::collection::{Collection, Element, Visit, inline_pairs};
use crate::keyspace::txn::{EntryValue, Growth, KeyEntry, NewValue, Stop, Txn};
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::storage::files::expiry_field::REAL;
use crate::storage::files::record::MAX_KEY;
use crate::storage::files::reserved::field_timer_key;
use crate::storage::files::value_type::ValueType;

pub(crate) const FIELD_TAG: u8 = b'm';
pub(crate) const DEADLINE_TAG: u8 = b't';
const ORDER_TAG: u8 = b'x';

/// About the bytes of removals that one run makes. A full disk takes only short records.
const STEP_BYTES: usize = 256 << 10;
const STEP_BYTES_WHILE_SHORT: usize = 8 << 10;
/// What the removal of an element takes in an entry, besides its key.
const REMOVAL_OVERHEAD: usize = 26;

/// Returns the key of the element with a field's deadline.
pub(crate) fn deadline_key(field_key: &[u8]) -> Vec<u8> {
    [&[DEADLINE_TAG], &field_key[1..]].concat()
}

#[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
fn order_key(deadline: u64, field_key: &[u8]) -> Vec<u8> {
    [&[ORDER_TAG], &deadline.to_be_bytes()[..], &field_key[1..]].concat()
}

/// Returns the deadline and the key of the field.
#[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
fn split_order_key(element: &Element) -> Result<(u64, Vec<u8>), Stop> {
    let (deadline, id) = element.key()[1..].split_first_chunk().ok_or_else(malformed)?;
    Ok((u64::from_be_bytes(*deadline), [&[FIELD_TAG], id].concat()))
}

fn step_bytes(txn: &Txn<'_>) -> usize {
    if txn.shared.space.rules().needs_accounting { STEP_BYTES_WHILE_SHORT } else { STEP_BYTES }
}

fn malformed() -> Stop {
    Stop::Abort(Fault::failed("the TTL of a field is malformed; remove the key, or restore a backup"))
}

impl Txn<'_> {
    /// Whether a loaded head is that of a hash with field TTLs.
    pub(super) fn has_field_ttls(&self, head: Option<&KeyEntry>) -> Result<bool, Stop> {
        let Some(head) = head.filter(|head| head.kind.value_type == ValueType::Hash) else { return Ok(false) };
        match (&head.value, head.kind.collection) {
            (EntryValue::InMemory(bytes), 0) => Ok(inline_pairs(bytes).any(|(key, _)| key.starts_with(&[ORDER_TAG]))),
            (_, id) if self.view.has_field_timers() => {
                let elements = self.view.elements(id)?;
                Ok(elements.rank(&[ORDER_TAG])? < elements.len()?)
            }
            _ => Ok(false),
        }
    }

    /// Opens a hash with field TTLs, whatever the client's permissions and this node's limits are.
    fn open_expiring<'a>(&mut self, name: &'a [u8]) -> Result<Option<Collection<'a>>, Stop> {
        let stored_key = self.stored_key(name)?;
        let head = self.view.head(&stored_key)?;
        let has_field_ttls = self.has_field_ttls(head.as_ref())?;
        let expires_at = head.map_or(0, |head| head.expires_at);
        Ok(has_field_ttls.then_some(Collection {
            name,
            stored_key,
            value_type: ValueType::Hash,
            expires_at,
            has_field_ttls,
        }))
    }

    fn first_field_deadline(&mut self, name: &[u8]) -> Result<Option<u64>, Stop> {
        let Some(hash) = self.open_expiring(name)? else { return Ok(None) };
        hash.first_deadline(self)
    }

    /// Must follow when a value of this type has got a new name.
    pub(in crate::keyspace) fn arm_field_timer_of(&mut self, name: &[u8], value_type: ValueType) -> Result<(), Stop> {
        if value_type == ValueType::Hash
            && let Some(deadline) = self.first_field_deadline(name)?
        {
            self.arm_field_timer(name, deadline)?;
        }
        Ok(())
    }

    /// Has the sweep visit a hash by this deadline.
    fn arm_field_timer(&mut self, name: &[u8], deadline: u64) -> Result<(), Stop> {
        let key = field_timer_key(self.database, name);
        if key.len() > MAX_KEY {
            return Err(Stop::beyond_limit("the key is too long for a hash with field TTLs; use a shorter one"));
        }
        if self.view.get(&key)?.is_none_or(|timer| timer.expires_at > REAL + deadline) {
            self.view.put(&key, Some(NewValue::string(Vec::new(), REAL + deadline)))?;
        }
        Ok(())
    }

    /// Does `work` as the system. Its changes are not those of the client's command.
    fn as_expiry(&mut self, mut work: impl FnMut(&mut Txn<'_>) -> Result<(), Stop>) -> Result<(), Stop> {
        let Txn { shared, database, .. } = *self;
        self.view.expire(&mut |view| work(&mut Txn::new(view, &Permissions::Root, shared).in_database(database)))
    }

    /// Removes some due fields of a hash, and sets its timer to the next deadline. Returns whether anything changed.
    pub(crate) fn sweep_fields(&mut self, name: &[u8]) -> Result<bool, Stop> {
        let now = self.view.field_expiry_time(&self.stored_key(name)?)?;
        if now == 0 {
            return Ok(false);
        }
        let mut has_changed = false;
        self.as_expiry(|txn| {
            if let Some(hash) = txn.open_expiring(name)?
                && hash.has_due_field(txn, now)?
            {
                hash.remove_due_fields(txn, now)?;
                has_changed = true;
            }
            let key = field_timer_key(txn.database, name);
            let next = txn.first_field_deadline(name)?.map(|deadline| REAL + deadline);
            if txn.view.get(&key)?.map(|timer| timer.expires_at) != next {
                // A full disk must accept the timer, or the sweep would not get past this hash.
                let timer = next.map(|next| NewValue { growth: Growth::Shrinks, ..NewValue::string(Vec::new(), next) });
                txn.view.put(&key, timer)?;
                has_changed = true;
            }
            Ok(())
        })?;
        Ok(has_changed)
    }
}

impl Collection<'_> {
    /// Whether it was a hash with field TTLs when it was opened.
    pub(crate) fn has_field_ttls(&self) -> bool {
        self.has_field_ttls
    }

    pub(crate) fn field_deadline(&self, txn: &mut Txn<'_>, field_key: &[u8]) -> Result<Option<u64>, Stop> {
        let Some(element) = self.get(txn, &deadline_key(field_key))? else { return Ok(None) };
        let bytes = txn.briefly(|txn| element.value(txn))?.try_into().map_err(|_| malformed())?;
        Ok(Some(u64::from_le_bytes(bytes)))
    }

    /// The field must exist.
    pub(crate) fn set_field_deadline(&self, txn: &mut Txn<'_>, field_key: &[u8], deadline: u64) -> Result<(), Stop> {
        self.persist_field(txn, field_key)?;
        self.put(txn, &deadline_key(field_key), deadline.to_le_bytes().to_vec())?;
        self.put(txn, &order_key(deadline, field_key), Vec::new())?;
        txn.arm_field_timer(self.name, deadline)
    }

    /// Removes the TTL of a field, and returns whether it had one.
    pub(crate) fn persist_field(&self, txn: &mut Txn<'_>, field_key: &[u8]) -> Result<bool, Stop> {
        let Some(deadline) = self.field_deadline(txn, field_key)? else { return Ok(false) };
        self.remove(txn, &order_key(deadline, field_key))?;
        self.remove(txn, &deadline_key(field_key))
    }

    fn first_deadline(&self, txn: &mut Txn<'_>) -> Result<Option<u64>, Stop> {
        let rank = self.rank(txn, &[ORDER_TAG])?;
        let Some(element) = self.select(txn, rank)? else { return Ok(None) };
        split_order_key(&element).map(|(deadline, _)| Some(deadline))
    }

    fn has_due_field(&self, txn: &mut Txn<'_>, now: u64) -> Result<bool, Stop> {
        Ok(self.first_deadline(txn)?.is_some_and(|deadline| deadline <= now))
    }

    /// Removes the due fields before a command uses the hash. Very many end the run, and are removed before the next.
    pub(crate) fn expire_fields(&mut self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        if !self.has_field_ttls || txn.is_probe {
            return Ok(());
        }
        let now = txn.view.field_expiry_time(&self.stored_key)?;
        let bytes_max = step_bytes(txn);
        while self.has_due_field(txn, now)? {
            txn.as_expiry(|txn| {
                let bytes = self.remove_due_fields(txn, now)?;
                txn.view.count_expiry(&self.stored_key, bytes, bytes_max)
            })?;
        }
        if !self.exists(txn)? {
            self.expires_at = 0;
        }
        Ok(())
    }

    /// Takes one step, and returns about its bytes in the entry. At least one field must be due.
    fn remove_due_fields(&self, txn: &mut Txn<'_>, now: u64) -> Result<usize, Stop> {
        let due = self.rank(txn, &[ORDER_TAG])?..self.rank(txn, &order_key(now + 1, &[FIELD_TAG]))?;
        if due.end - due.start == self.rank(txn, &[DEADLINE_TAG])? {
            self.clear(txn)?;
            self.notify_removal(txn, "hexpired")?;
            return Ok(0);
        }
        let bytes_max = step_bytes(txn);
        let mut chosen = Vec::new();
        let mut bytes = 0;
        self.visit(txn, Visit::search(due), |_, element| {
            bytes += 3 * (REMOVAL_OVERHEAD + element.key.len());
            chosen.push(element.to_element());
            Ok(bytes < bytes_max)
        })?;
        for element in &chosen {
            let (_, field_key) = split_order_key(element)?;
            for key in [element.key(), &deadline_key(&field_key), &field_key] {
                self.remove(txn, key)?;
            }
        }
        self.notify_removal(txn, "hexpired")?;
        Ok(bytes)
    }
}
