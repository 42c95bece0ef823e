//! Collections. Hashes, lists, sets, sorted sets and streams are all the same thing here: an ordered map from byte
//! strings to byte strings, with access by key and by *rank* (position in key order). The commands of each type choose
//! the keys.
//!
//! A collection has a *head* under its name. A small one is stored inline, in the head's value. A large one has an id,
//! and a reserved key for each element. Every change rewrites the head, so the head's version is the version of the
//! whole collection, and it is the only condition that an entry needs.
//!
//! `inline` has the format of a small collection, and [`elements`](crate::keyspace::elements) reads a large one.
//! `window` reads either outside a transaction. `events` sends keyspace events, and `field_ttls` expires the fields of
//! a hash. `visit` lends many elements in turn, and `list_reply` makes a reply of them.

mod events;
pub(crate) mod field_ttls;
mod inline;
mod list_reply;
mod visit;
pub(crate) mod window;

use crate::keyspace::blind::entry_too_large;
use crate::keyspace::collection::inline::Inline;
use crate::keyspace::command::check_key;
use crate::keyspace::entry::Form;
use crate::keyspace::txn::{Growth, KeyEntry, NewValue, Stop, Txn, WRONG_TYPE};
use crate::service::fault::Fault;
use crate::service::limits::{ELEMENT_KEY_BYTES_MAX, INLINE_COLLECTION_BYTES_MAX, entry_bytes_max};
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::PackedList;
use crate::storage::files::feature::Feature;
use crate::storage::files::value_type::{ValueKind, ValueType};
use apexkv_client::user::Need;
use std::borrow::Cow;
use std::ops::Range;

pub(crate) use crate::keyspace::collection::list_reply::ListReply;
pub(crate) use crate::keyspace::collection::visit::{Lent, Visit};
pub(crate) use crate::keyspace::elements::Element;

/// [`Collection::remove_ranges`] removes at least this many elements one by one before it considers copying the others.
const REMOVALS_BEFORE_COPYING: u64 = 4_096;
/// The least that the removal of an element takes in an entry, and a put without its value.
const REMOVAL_BYTES: u64 = 33;
const PUT_BYTES: u64 = 46;
/// [`Collection::range`] counts the memory of the keys after it has read this many.
const ELEMENTS_PER_CHARGE: usize = 16 << 10;

/// A handle to a collection, which need not exist: it exists while it has elements. All state is in the transaction, so
/// several handles to one collection see each other's changes.
///
/// The key of an element has at most [`ELEMENT_KEY_BYTES_MAX`] bytes, and does not begin with the byte 255.
#[derive(Clone, Debug)]
pub(crate) struct Collection<'a> {
    name: &'a [u8],
    stored_key: Cow<'a, [u8]>,
    value_type: ValueType,
    /// Kept here, so that a collection that is empty in the middle of a command keeps its TTL.
    expires_at: u64,
    has_field_ttls: bool,
}

impl Txn<'_> {
    /// Opens a collection. Fails with WRONGTYPE if the key holds another type.
    pub(crate) fn open<'a>(&mut self, name: &'a [u8], value_type: ValueType) -> Result<Collection<'a>, Stop> {
        let (stored_key, head) = self.head(name)?;
        self.count_lookup(head.is_some());
        if head.as_ref().is_some_and(|head| head.kind.value_type != value_type) {
            return Err(Fault::coded(WRONG_TYPE).into());
        }
        let has_field_ttls = self.has_field_ttls(head.as_ref())?;
        Ok(Collection {
            name,
            stored_key,
            value_type,
            expires_at: head.map_or(0, |head| head.expires_at),
            has_field_ttls,
        })
    }

    /// Removes whatever the key holds, and opens an empty collection without a TTL. This is a change, so read all
    /// inputs first.
    pub(crate) fn create<'a>(&mut self, name: &'a [u8], value_type: ValueType) -> Result<Collection<'a>, Stop> {
        self.require_feature(Feature::Collections)?;
        check_key(name, &self.shared.limits)?;
        self.remove(name)?;
        Ok(Collection { name, stored_key: self.stored_key(name)?, value_type, expires_at: 0, has_field_ttls: false })
    }

    /// Returns the type of a key, from the same state in which [`Txn::open`] finds collections.
    pub(crate) fn type_of(&mut self, name: &[u8]) -> Result<Option<ValueType>, Stop> {
        let (_, head) = self.head(name)?;
        Ok(head.map(|head| head.kind.value_type))
    }

    /// Like [`Txn::move_value`] for two different keys, but keeps the original. Heads never share an id, so elements
    /// are copied.
    pub(crate) fn copy_value(&mut self, from: &[u8], entry: &KeyEntry, to: &[u8]) -> Result<(), Stop> {
        let KeyEntry { kind, expires_at, .. } = *entry;
        if kind.collection == 0 || kind.is_pieced() {
            let kind = if kind.is_pieced() { ValueKind::default() } else { kind };
            let bytes = self.load(from, entry)?;
            self.put_value(to, NewValue { kind, ..NewValue::string(bytes, expires_at) })?;
            return self.arm_field_timer_of(to, kind.value_type);
        }
        let source = &mut self.in_database(entry.database);
        let original = source.open(from, kind.value_type)?;
        let len = original.len(source)?;
        check_fits(len * PUT_BYTES)?;
        let elements = original.range(source, 0..len)?;
        let copy = Collection { expires_at, ..self.create(to, kind.value_type)? };
        copy.put_all(self, &elements)?;
        self.arm_field_timer_of(to, kind.value_type)
    }

    fn head<'a>(&mut self, name: &'a [u8]) -> Result<(Cow<'a, [u8]>, Option<KeyEntry>), Stop> {
        self.require_feature(Feature::Collections)?;
        check_key(name, &self.shared.limits)?;
        self.require(Need::Read(name))?;
        let stored_key = self.stored_key(name)?;
        let head = self.view.head(&stored_key)?;
        Ok((stored_key, head))
    }
}

impl Collection<'_> {
    fn form(&self, txn: &mut Txn<'_>) -> Result<Form, Stop> {
        txn.view.form(&self.stored_key, self.value_type)
    }

    /// Returns the number of elements.
    pub(crate) fn len(&self, txn: &mut Txn<'_>) -> Result<u64, Stop> {
        match self.form(txn)? {
            Form::Inline(bytes) => Ok(Inline(&bytes).iter().count() as u64),
            Form::Large(id) => txn.view.elements(id)?.len(),
        }
    }

    pub(crate) fn exists(&self, txn: &mut Txn<'_>) -> Result<bool, Stop> {
        match self.form(txn)? {
            Form::Inline(bytes) => Ok(!bytes.is_empty()),
            Form::Large(_) => Ok(true),
        }
    }

    pub(crate) fn get(&self, txn: &mut Txn<'_>, key: &[u8]) -> Result<Option<Element>, Stop> {
        txn.charge(1, 0)?;
        match self.form(txn)? {
            Form::Inline(bytes) => Ok(Inline(&bytes).get(key).map(|value| Element::inline((key, value)))),
            Form::Large(id) => txn.view.elements(id)?.get(key),
        }
    }

    pub(crate) fn contains(&self, txn: &mut Txn<'_>, key: &[u8]) -> Result<bool, Stop> {
        txn.view.count_visits(1)?;
        match self.form(txn)? {
            Form::Inline(bytes) => Ok(Inline(&bytes).get(key).is_some()),
            Form::Large(id) => txn.view.elements(id)?.contains(key),
        }
    }

    /// Returns the number of elements whose keys are less than `key`.
    pub(crate) fn rank(&self, txn: &mut Txn<'_>, key: &[u8]) -> Result<u64, Stop> {
        txn.charge(1, 0)?;
        match self.form(txn)? {
            Form::Inline(bytes) => Ok(Inline(&bytes).iter().filter(|(found, _)| *found < key).count() as u64),
            Form::Large(id) => txn.view.elements(id)?.rank(key),
        }
    }

    /// Returns the ranks of the elements whose keys start with `prefix`.
    pub(crate) fn ranks(&self, txn: &mut Txn<'_>, prefix: &[u8]) -> Result<Range<u64>, Stop> {
        let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
            Some(last) => self.rank(txn, &[&prefix[..last], &[prefix[last] + 1]].concat())?,
            None => self.len(txn)?,
        };
        Ok(self.rank(txn, prefix)?..end)
    }

    /// Returns the element with this rank.
    pub(crate) fn select(&self, txn: &mut Txn<'_>, rank: u64) -> Result<Option<Element>, Stop> {
        Ok(self.range(txn, rank..rank.saturating_add(1))?.pop())
    }

    /// Returns the elements with these ranks, as far as they exist. Unless the command keeps them, use
    /// [`Collection::visit`].
    pub(crate) fn range(&self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<Vec<Element>, Stop> {
        let count = |len: u64| ranks.end.min(len).saturating_sub(ranks.start) as usize;
        match self.form(txn)? {
            Form::Inline(bytes) => {
                let mut all = Inline(&bytes).pairs();
                all.sort_unstable_by_key(|(key, _)| *key);
                let count = count(all.len() as u64);
                txn.charge(count, 0)?;
                txn.charge_items(count, 0)?;
                Ok(all.into_iter().skip(ranks.start as usize).take(count).map(Element::inline).collect())
            }
            Form::Large(id) => {
                let count = count(txn.view.elements(id)?.len()?);
                txn.charge(count, 0)?;
                txn.charge_items(count, 0)?;
                let mut elements = Vec::new();
                while elements.len() < count {
                    let size = ELEMENTS_PER_CHARGE.min(count - elements.len());
                    let mut page = txn.view.elements(id)?.range(ranks.start + elements.len() as u64, size)?;
                    txn.charge_items(0, page.iter().map(|element| element.stored_key.len()).sum())?;
                    if size == count {
                        return Ok(page);
                    }
                    elements.append(&mut page);
                }
                Ok(elements)
            }
        }
    }

    /// Lends elements to `visitor`, until it returns false. The collection must not change meanwhile. The visitor counts
    /// the memory of all that it keeps, with [`Txn::charge`].
    pub(crate) fn visit(
        &self,
        txn: &mut Txn<'_>,
        visit: Visit,
        visitor: impl FnMut(&mut Txn<'_>, Lent<'_>) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        let form = self.form(txn)?;
        visit.run(txn, form, visitor)
    }

    /// Builds a reply, to which `add` adds the items for each element. The elements must exist.
    pub(crate) fn list(
        &self,
        txn: &mut Txn<'_>,
        visit: Visit,
        shape: ListShape,
        mut add: impl FnMut(&mut ListReply, &mut Txn<'_>, Lent<'_>) -> Result<(), Stop>,
    ) -> Result<PackedList, Stop> {
        let mut list = ListReply::new(txn, shape, visit.count())?;
        self.visit(txn, visit, |txn, element| {
            add(&mut list, txn, element)?;
            list.charge_if_due(txn)?;
            Ok(true)
        })?;
        list.finish(txn)
    }

    pub(crate) fn is_inline(&self, txn: &mut Txn<'_>) -> Result<bool, Stop> {
        Ok(matches!(self.form(txn)?, Form::Inline(_)))
    }

    /// Adds an element or replaces its value. Returns whether it is new.
    pub(crate) fn put(&self, txn: &mut Txn<'_>, key: &[u8], value: Vec<u8>) -> Result<bool, Stop> {
        assert!(
            key.len() <= ELEMENT_KEY_BYTES_MAX && key.first() < Some(&u8::MAX),
            "commands choose valid keys for elements"
        );
        txn.require_storable(self.name)?;
        txn.check_length(self.name, value.len())?;
        let existed = self.change(txn, key, Some(value))?;
        Ok(!existed)
    }

    /// Removes an element, and returns whether it existed.
    pub(crate) fn remove(&self, txn: &mut Txn<'_>, key: &[u8]) -> Result<bool, Stop> {
        self.change(txn, key, None)
    }

    /// Removes all elements, in constant time. If the command adds some again, the TTL is kept.
    pub(crate) fn clear(&self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        txn.require_write(self.name)?;
        if self.name.is_empty() {
            return Ok(());
        }
        txn.view.put(&self.stored_key, None)
    }

    /// Removes the elements with ranks in these disjoint, ascending ranges. It copies the others to a new collection
    /// instead if that is cheaper.
    pub(crate) fn remove_ranges(&self, txn: &mut Txn<'_>, ranges: &[Range<u64>]) -> Result<(), Stop> {
        let len = self.len(txn)?;
        let removed: u64 = ranges.iter().map(|ranks| ranks.end.min(len).saturating_sub(ranks.start)).sum();
        if is_copying_cheaper(txn, removed, len - removed, |txn| self.value_bytes(txn, gaps(ranges, len)))? {
            let mut kept = Vec::new();
            for ranks in gaps(ranges, len) {
                kept.extend(self.range(txn, ranks)?);
            }
            self.clear(txn)?;
            return self.put_all(txn, &kept);
        }
        // Each removal shifts the ranks, so all elements are found first.
        let mut elements = Vec::new();
        for ranks in ranges {
            elements.extend(self.range(txn, ranks.clone())?);
        }
        for element in &elements {
            self.remove(txn, element.key())?;
        }
        Ok(())
    }

    /// Returns the bytes of the values with ranks in these ranges.
    fn value_bytes(&self, txn: &mut Txn<'_>, ranges: Vec<Range<u64>>) -> Result<u64, Stop> {
        let mut bytes = 0;
        for ranks in ranges {
            self.visit(txn, Visit::all(ranks), |_, element| {
                bytes += element.len() as u64;
                Ok(true)
            })?;
        }
        Ok(bytes)
    }

    /// Adds copies of these elements.
    pub(crate) fn put_all(&self, txn: &mut Txn<'_>, elements: &[Element]) -> Result<(), Stop> {
        for element in elements {
            let value = txn.briefly(|txn| element.value(txn))?;
            self.put(txn, element.key(), value)?;
        }
        Ok(())
    }

    /// Sets or removes an element, and returns whether it existed.
    fn change(&self, txn: &mut Txn<'_>, key: &[u8], value: Option<Vec<u8>>) -> Result<bool, Stop> {
        txn.require_write(self.name)?;
        txn.charge(1, 0)?;
        let after = value.as_ref().map(Vec::len);
        // The new head has the id of a large collection, or the bytes of an inline one.
        let mut id = 0;
        let mut bytes = Vec::new();
        let before = match self.form(txn)? {
            Form::Large(large) => {
                id = large;
                txn.view.put_element(id, key, value)?
            }
            Form::Inline(old_bytes) => {
                let inline = Inline(&old_bytes);
                let value = value.as_deref();
                match inline.with(key, value, INLINE_COLLECTION_BYTES_MAX) {
                    Some(new_bytes) => bytes = new_bytes,
                    None => id = self.enlarge(txn, inline, key, value)?,
                }
                inline.get(key).map(<[u8]>::len)
            }
        };
        if before.is_none() && after.is_none() {
            return Ok(false);
        }
        let growth = if after.is_none() {
            Growth::Shrinks
        } else if after > before {
            Growth::Grows
        } else {
            Growth::Unchanged
        };
        let is_empty = match after {
            Some(_) => false,
            None if id == 0 => bytes.is_empty(),
            None => txn.view.elements(id)?.len()? == 0,
        };
        let head = NewValue { bytes, expires_at: self.expires_at, kind: ValueKind::new(self.value_type, id), growth };
        txn.view.put(&self.stored_key, (!is_empty).then_some(head))?;
        Ok(before.is_some())
    }

    /// Writes the elements of an inline collection, with one change, under a new id. Returns that id.
    fn enlarge(&self, txn: &mut Txn<'_>, inline: Inline<'_>, key: &[u8], value: Option<&[u8]>) -> Result<u64, Stop> {
        let id = txn.view.create_elements(&self.stored_key, &txn.shared.collection_ids)?;
        for (key, value) in inline.iter() {
            txn.view.put_element(id, key, Some(value.to_vec()))?;
        }
        txn.view.put_element(id, key, value.map(<[u8]>::to_vec))?;
        Ok(id)
    }
}

/// Returns the keys and values of the elements in the value of an inline head, in the order in which they were added.
pub(crate) fn inline_pairs(head: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    Inline(head).iter()
}

/// Returns the ranks below `len` that lie in none of these disjoint, ascending ranges.
fn gaps(ranges: &[Range<u64>], len: u64) -> Vec<Range<u64>> {
    let mut gaps = Vec::new();
    let mut start = 0;
    for ranks in ranges {
        gaps.push(start..ranks.start.min(len));
        start = ranks.end.max(ranks.start);
    }
    gaps.push(start..len);
    gaps
}

/// Refuses a change of at least this many bytes before any work is spent on it.
fn check_fits(bytes: u64) -> Result<(), Stop> {
    if bytes > entry_bytes_max() as u64 { Err(entry_too_large()) } else { Ok(()) }
}

/// Whether copying the `kept` elements to a new collection makes a smaller entry than removing the others one by one.
/// `kept_bytes` adds up their values. Fails if neither can fit.
pub(crate) fn is_copying_cheaper(
    txn: &mut Txn<'_>,
    removed: u64,
    kept: u64,
    kept_bytes: impl FnOnce(&mut Txn<'_>) -> Result<u64, Stop>,
) -> Result<bool, Stop> {
    if kept == 0 || removed <= REMOVALS_BEFORE_COPYING {
        return Ok(kept == 0 && removed > 0);
    }
    if !txn.has_feature(Feature::LargeEntries)? {
        // An entry is then limited by the number of its operations.
        return Ok(removed > kept);
    }
    let removing = removed * REMOVAL_BYTES;
    let mut copying = kept * PUT_BYTES;
    if copying < removing {
        check_fits(copying)?;
        copying += kept_bytes(txn)?;
    }
    check_fits(copying.min(removing))?;
    Ok(copying < removing)
}

#[cfg(test)]
mod tests;
