//! Members: the elements that are found by name. They are the fields of a hash, and the members of a set or a sorted
//! set.
//!
//! | | key | value |
//! |---|---|---|
//! | a name of up to 255 bytes | `m`, hash, name | payload |
//! | a longer name | `m`, hash, the first 224 bytes of the name, its SHA-256 | length of the name (4 bytes), name, payload |
//!
//! The *hash* is the first 6 bytes of the name's SHA-256, and the cursor of a scan. The *payload* is the value of a
//! field or the score of a member, and empty in a set. Keys are in memory and values are not, which is why long names
//! are shortened.

mod digests;
pub(super) mod random;
pub(super) mod scan;

use crate::commands::members::digests::{HASH_BYTES, hash_of_name};
use crate::keyspace::collection::field_ttls::{DEADLINE_TAG, FIELD_TAG};
use crate::keyspace::collection::{Collection, Element, Lent, Visit};
use crate::keyspace::elements::{ShortKey, join_key};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

pub(super) const TAG: u8 = FIELD_TAG;
/// A key keeps this much of a long name.
pub(super) const NAME_PREFIX_BYTES: usize = 224;
/// The length of a shortened name. Any name of this length or more is shortened, so the length tells which it is.
const SHORTENED_BYTES: usize = NAME_PREFIX_BYTES + 32;
/// A difference visits a collection that is this many times smaller than the first, instead of searching it.
const SMALL_SUBTRAHEND: u64 = 16;

/// The key of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberKey(ShortKey);

impl MemberKey {
    pub(super) fn new(name: &[u8]) -> MemberKey {
        if !is_long(name) {
            return MemberKey(join_key([&[TAG], &hash_of_name(name), name]));
        }
        let digest = Sha256::digest(name);
        MemberKey(join_key([&[TAG], &digest[..HASH_BYTES], &name[..NAME_PREFIX_BYTES], &digest[..]]))
    }

    /// The inverse of [`MemberKey::short_name`].
    pub(super) fn from_short_name(short_name: &[u8]) -> MemberKey {
        if !is_long(short_name) {
            return MemberKey::new(short_name);
        }
        MemberKey(join_key([&[TAG], &short_name[NAME_PREFIX_BYTES..][..HASH_BYTES], short_name]))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the name, shortened if it is long.
    pub(super) fn short_name(&self) -> &[u8] {
        &self.0[1 + HASH_BYTES..]
    }
}

/// Whether a name is shortened in keys. A shortened name is long too.
pub(super) fn is_long(name: &[u8]) -> bool {
    name.len() >= SHORTENED_BYTES
}

/// Returns the name in the key of a member, shortened if it is long.
pub(super) fn short_name_in(key: &[u8]) -> &[u8] {
    &key[1 + HASH_BYTES..]
}

fn member_value(name: &[u8], payload: &[u8]) -> Vec<u8> {
    if is_long(name) { [&(name.len() as u32).to_le_bytes(), name, payload].concat() } else { payload.to_vec() }
}

/// Returns the name and the payload in the key and the value of a member's element.
pub(super) fn split_member<'a>(key: &'a [u8], value: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let short_name = key.get(1 + HASH_BYTES..)?;
    if !is_long(short_name) {
        return Some((short_name, value));
    }
    let (length, rest) = value.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

/// The element of a member.
#[derive(Clone, Debug)]
pub(super) struct Member(pub(super) Element);

impl Member {
    /// Returns the key, which a member of this name has in every collection.
    pub(super) fn key(&self) -> &[u8] {
        self.0.key()
    }

    pub(super) fn short_name(&self) -> &[u8] {
        short_name_in(self.key())
    }

    /// Collects a visited member, and counts its memory.
    pub(super) fn keep(txn: &mut Txn<'_>, element: &Lent<'_>) -> Result<Member, Stop> {
        txn.charge(1, element.key.len())?;
        txn.charge_items(1, element.key.len())?;
        Ok(Member(element.to_element()))
    }

    /// Returns the name and the payload.
    pub(super) fn read(&self, txn: &mut Txn<'_>) -> Result<(Vec<u8>, Vec<u8>), Stop> {
        let value = self.0.value(txn)?;
        if !is_long(self.short_name()) {
            return Ok((self.short_name().to_vec(), value));
        }
        let (name, payload) = self.split(&value).ok_or_else(malformed)?;
        Ok((name.to_vec(), payload.to_vec()))
    }

    /// Returns the name and the payload, given the value of the element.
    pub(super) fn split<'a>(&'a self, value: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        split_member(self.key(), value)
    }

    pub(super) fn name(&self, txn: &mut Txn<'_>) -> Result<Vec<u8>, Stop> {
        if is_long(self.short_name()) { Ok(self.read(txn)?.0) } else { Ok(self.short_name().to_vec()) }
    }

    pub(super) fn payload(&self, txn: &mut Txn<'_>) -> Result<Vec<u8>, Stop> {
        if is_long(self.short_name()) { Ok(self.read(txn)?.1) } else { self.0.value(txn) }
    }

    /// Returns the length of the payload, given the member's name.
    pub(super) fn payload_len(&self, name: &[u8]) -> usize {
        let name_bytes = if is_long(name) { size_of::<u32>() + name.len() } else { 0 };
        self.0.len().saturating_sub(name_bytes)
    }

    pub(super) fn name_reply(&self, txn: &mut Txn<'_>) -> CommandResult<'static> {
        Ok(Reply::Bytes(self.name(txn)?.into()))
    }

    /// Converts the name into a reply without reading it, given the length of the payload.
    pub(super) fn into_name_reply(self, txn: &mut Txn<'_>, payload_bytes: usize) -> CommandResult<'static> {
        if !is_long(self.short_name()) {
            return Ok(Reply::bytes(self.short_name()));
        }
        let start = size_of::<u32>();
        let length = self.0.len().checked_sub(start + payload_bytes).ok_or_else(malformed)?;
        let reply = self.0.reply_range(start..start + length);
        txn.charge(0, reply.memory())?;
        Ok(reply)
    }

    /// Converts the payload into a reply. It is read only if the name is long.
    pub(super) fn payload_reply(self, txn: &mut Txn<'_>) -> CommandResult<'static> {
        if is_long(self.short_name()) { Ok(Reply::Bytes(self.payload(txn)?.into())) } else { Ok(self.0.reply()) }
    }
}

/// The error for an element that no command can have written.
pub(super) fn malformed() -> Stop {
    Stop::Abort(Fault::failed("an element of the collection is malformed; remove the key, or restore a backup"))
}

/// The members of a hash, a set or a sorted set. They have the ranks from 0 on, in the order of their hashes.
#[derive(Clone, Debug)]
pub(super) struct Members<'a> {
    pub(super) collection: Collection<'a>,
    pub(super) value_type: ValueType,
}

impl<'a> Members<'a> {
    pub(super) fn open(txn: &mut Txn<'_>, key: &'a [u8], value_type: ValueType) -> Result<Members<'a>, Stop> {
        // A command may name a million collections.
        txn.charge_items(1, 0)?;
        let mut collection = txn.open(key, value_type)?;
        collection.expire_fields(txn)?;
        Ok(Members { collection, value_type })
    }

    pub(super) fn len(&self, txn: &mut Txn<'_>) -> Result<u64, Stop> {
        if self.collection.has_field_ttls() {
            return self.collection.rank(txn, &[DEADLINE_TAG]);
        }
        // A sorted set has a second element for each member, which sorts after all members.
        let elements_per_member = if self.value_type == ValueType::SortedSet { 2 } else { 1 };
        Ok(self.collection.len(txn)? / elements_per_member)
    }

    pub(super) fn get(&self, txn: &mut Txn<'_>, key: &[u8]) -> Result<Option<Member>, Stop> {
        Ok(self.collection.get(txn, key)?.map(Member))
    }

    pub(super) fn find(&self, txn: &mut Txn<'_>, name: &[u8]) -> Result<Option<Member>, Stop> {
        self.get(txn, MemberKey::new(name).bytes())
    }

    /// Returns a visit of all members. Those of an inline collection come in the order in which they were added.
    pub(super) fn every(&self, txn: &mut Txn<'_>) -> Result<Visit, Stop> {
        Ok(Visit::as_added(self.len(txn)?, TAG))
    }

    /// Returns all members, in the order of [`Members::every`].
    pub(super) fn all(&self, txn: &mut Txn<'_>) -> Result<Vec<Member>, Stop> {
        let every = self.every(txn)?;
        txn.charge(every.count(), 0)?;
        txn.charge_items(every.count(), 0)?;
        let mut members = Vec::with_capacity(every.count());
        self.collection.visit(txn, every, |txn, element| {
            txn.charge_items(0, element.key.len())?;
            members.push(Member(element.to_element()));
            Ok(true)
        })?;
        Ok(members)
    }

    /// Adds the member `name`, whose key is `key`, or replaces its payload and keeps its TTL. Returns whether it is new.
    pub(super) fn put(&self, txn: &mut Txn<'_>, key: &MemberKey, name: &[u8], payload: &[u8]) -> Result<bool, Stop> {
        self.collection.put(txn, key.bytes(), member_value(name, payload))
    }

    /// Removes a member of a hash or a set, and returns whether it existed.
    pub(super) fn remove(&self, txn: &mut Txn<'_>, key: &MemberKey) -> Result<bool, Stop> {
        self.persist(txn, key)?;
        self.collection.remove(txn, key.bytes())
    }

    /// Removes a TTL that a field had when its hash was opened. Returns whether it had one.
    pub(super) fn persist(&self, txn: &mut Txn<'_>, key: &MemberKey) -> Result<bool, Stop> {
        if self.collection.has_field_ttls() { self.collection.persist_field(txn, key.bytes()) } else { Ok(false) }
    }

    /// HDEL and SREM. Returns how many of the members existed.
    pub(super) fn remove_all<'n>(
        &self,
        txn: &mut Txn<'_>,
        names: impl Iterator<Item = &'n [u8]>,
    ) -> Result<usize, Stop> {
        let mut removed = 0;
        for name in names {
            let existed = self.remove(txn, &MemberKey::new(name))?;
            if existed {
                removed += 1;
            }
        }
        if removed > 0 {
            self.collection.notify_removal(txn, if self.value_type == ValueType::Hash { "hdel" } else { "srem" })?;
        }
        Ok(removed)
    }

    /// Calls `visit` for each member of the first collection that is in all others, until it returns false. The work
    /// depends only on the size of the first collection.
    pub(super) fn intersect(
        txn: &mut Txn<'_>,
        all: &[&Members<'_>],
        mut visit: impl FnMut(&mut Txn<'_>, Lent<'_>) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        let [first, others @ ..] = all else { return Ok(()) };
        let len = first.len(txn)?;
        first.collection.visit(txn, Visit::search(0..len), |txn, member| {
            for other in others {
                if !other.collection.contains(txn, member.key)? {
                    return Ok(true);
                }
            }
            visit(txn, member)
        })
    }

    /// Counts the members that are in all collections, up to `limit` unless that is 0. The first collection should be
    /// the smallest.
    pub(super) fn count_common(txn: &mut Txn<'_>, all: &[&Members<'_>], limit: u64) -> Result<u64, Stop> {
        let mut count = 0;
        Members::intersect(txn, all, |_, _| {
            count += 1;
            Ok(count != limit)
        })?;
        Ok(count)
    }

    /// Returns the members of the first collection that are in none of the others.
    pub(super) fn difference(txn: &mut Txn<'_>, all: &[&Members<'_>]) -> Result<Vec<Member>, Stop> {
        let [first, others @ ..] = all else { return Ok(Vec::new()) };
        let len = first.len(txn)?;
        // A search of thousands of small collections for each member would be quadratic.
        let mut excluded = BTreeSet::new();
        let mut searched = Vec::new();
        for other in others {
            txn.charge(1, 0)?;
            if other.len(txn)? > len / SMALL_SUBTRAHEND {
                searched.push(other);
                continue;
            }
            let every = other.every(txn)?;
            other.collection.visit(txn, every, |txn, member| {
                if first.collection.contains(txn, member.key)? && excluded.insert(member.key.to_vec()) {
                    txn.charge(1, 0)?;
                    txn.charge_items(1, 2 * member.key.len())?;
                }
                Ok(true)
            })?;
        }
        let mut kept = Vec::new();
        let every = first.every(txn)?;
        first.collection.visit(txn, every, |txn, member| {
            if excluded.contains(member.key) {
                return Ok(true);
            }
            for other in &searched {
                if other.collection.contains(txn, member.key)? {
                    return Ok(true);
                }
            }
            kept.push(Member::keep(txn, &member)?);
            Ok(true)
        })?;
        Ok(kept)
    }
}

/// Sorts items by the sizes of their collections, smallest first. Items of equal size keep their order.
pub(super) fn smallest_first<'a, T>(
    txn: &mut Txn<'_>,
    items: Vec<T>,
    members: impl Fn(&T) -> &Members<'a>,
) -> Result<Vec<T>, Stop> {
    let mut sized = Vec::with_capacity(items.len());
    for item in items {
        // The length of an inline collection takes a pass over it, and a command may repeat a key a million times.
        txn.charge(1, 0)?;
        sized.push((members(&item).len(txn)?, item));
    }
    sized.sort_by_key(|(len, _)| *len);
    Ok(sized.into_iter().map(|(_, item)| item).collect())
}

#[cfg(test)]
mod tests;
