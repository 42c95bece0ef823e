//! A sorted set as a collection. Each member has two elements:
//!
//! * The [member](crate::commands::members) itself, whose payload is the score as a little-endian double.
//! * Its *score key*, with an empty value: `s`, the score in a form that sorts as bytes, and the name, shortened as in
//!   the member's key.
//!
//! So with n members, the score keys have the ranks from n to 2n. The ranks in this file's interface count from the
//! first score key.

use crate::commands::arguments::End;
use crate::commands::members::{Member, MemberKey, Members, NAME_PREFIX_BYTES, is_long, malformed};
use crate::keyspace::collection::{Visit, is_copying_cheaper};
use crate::keyspace::elements::{ShortKey, join_key};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;
use std::cmp::Ordering;
use std::ops::Range;

pub(in crate::commands) const TAG: u8 = b's';
const NAME_OFFSET: usize = 1 + size_of::<u64>();
const SIGN: u64 = 1 << 63;
const AMBIGUOUS_BOUND: &str = "the bound lies among long members that share their first 224 bytes, and these are not \
                               in lexicographic order; use a bound of at most 224 bytes";

/// A member's name with its score.
#[derive(Clone, Debug)]
pub(in crate::commands) struct Scored {
    pub(in crate::commands) name: Vec<u8>,
    /// Never NaN.
    pub(in crate::commands) score: f64,
}

impl Scored {
    /// The order of a sorted set.
    pub(super) fn compare(&self, other: &Scored) -> Ordering {
        (sortable(self.score), &self.name).cmp(&(sortable(other.score), &other.name))
    }

    pub(super) fn replies(self) -> (Reply<'static>, Reply<'static>) {
        (Reply::Bytes(self.name.into()), Reply::Double(self.score))
    }
}

pub(super) fn members_reply(members: Vec<Scored>, has_scores: bool) -> Reply<'static> {
    if has_scores {
        Reply::Pairs(members.into_iter().map(Scored::replies).collect())
    } else {
        Reply::Array(members.into_iter().map(|member| Reply::Bytes(member.name.into())).collect())
    }
}

/// Maps a score to an integer with the same order. Adding 0 turns -0 into 0.
fn sortable(score: f64) -> u64 {
    let bits = (score + 0.0).to_bits();
    if bits & SIGN == 0 { bits | SIGN } else { !bits }
}

#[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
fn score_key(sortable: u64, short_name: &[u8]) -> ShortKey {
    join_key([&[TAG], &sortable.to_be_bytes(), short_name])
}

/// Returns the score and the shortened name in a score key.
#[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
pub(in crate::commands) fn split_score_key(key: &[u8]) -> Result<(f64, &[u8]), Stop> {
    let sortable = u64::from_be_bytes(*key[1..].first_chunk().ok_or_else(malformed)?);
    let bits = if sortable & SIGN == 0 { !sortable } else { sortable ^ SIGN };
    Ok((f64::from_bits(bits), &key[NAME_OFFSET..]))
}

pub(super) fn score_of(member: &Member, txn: &mut Txn<'_>) -> Result<f64, Stop> {
    txn.briefly(|txn| member.payload(txn))?.try_into().map(f64::from_le_bytes).map_err(|_| malformed())
}

pub(in crate::commands) struct SortedSet<'a>(pub(in crate::commands) Members<'a>);

impl<'a> SortedSet<'a> {
    pub(in crate::commands) fn open(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<SortedSet<'a>, Stop> {
        Members::open(txn, key, ValueType::SortedSet).map(SortedSet)
    }

    /// Replaces whatever the key holds by these members, which are all different.
    pub(in crate::commands) fn store(txn: &mut Txn<'_>, key: &'a [u8], members: &[Scored]) -> Result<(), Stop> {
        let value_type = ValueType::SortedSet;
        let set = SortedSet(Members { collection: txn.create(key, value_type)?, value_type });
        set.add_all(txn, members)
    }

    fn add_all(&self, txn: &mut Txn<'_>, members: &[Scored]) -> Result<(), Stop> {
        for Scored { name, score } in members {
            self.set(txn, &MemberKey::new(name), name, None, *score)?;
        }
        Ok(())
    }

    pub(in crate::commands) fn score(&self, txn: &mut Txn<'_>, key: &MemberKey) -> Result<Option<f64>, Stop> {
        self.0.get(txn, key.bytes())?.map(|member| score_of(&member, txn)).transpose()
    }

    /// Changes the score of the member `name`, whose key is `key`, from `before` to `score`.
    pub(super) fn set(
        &self,
        txn: &mut Txn<'_>,
        key: &MemberKey,
        name: &[u8],
        before: Option<f64>,
        score: f64,
    ) -> Result<(), Stop> {
        if let Some(before) = before {
            self.0.collection.remove(txn, &score_key(sortable(before), key.short_name()))?;
        }
        self.0.put(txn, key, name, &(score + 0.0).to_le_bytes())?;
        self.0.collection.put(txn, &score_key(sortable(score), key.short_name()), Vec::new())?;
        Ok(())
    }

    /// Removes a member that has this score.
    pub(super) fn remove(&self, txn: &mut Txn<'_>, key: &MemberKey, score: f64) -> Result<(), Stop> {
        self.0.collection.remove(txn, key.bytes())?;
        self.0.collection.remove(txn, &score_key(sortable(score), key.short_name()))?;
        Ok(())
    }

    /// Returns access by rank, which is valid until the next change.
    pub(in crate::commands) fn ranked(&self, txn: &mut Txn<'_>) -> Result<Ranked<'_>, Stop> {
        Ok(Ranked { set: self, len: self.0.len(txn)? })
    }
}

/// A sorted set with its length.
pub(in crate::commands) struct Ranked<'a> {
    set: &'a SortedSet<'a>,
    pub(in crate::commands) len: u64,
}

impl Ranked<'_> {
    fn rank_of_key(&self, txn: &mut Txn<'_>, score_key: &[u8]) -> Result<u64, Stop> {
        Ok(self.set.0.collection.rank(txn, score_key)?.saturating_sub(self.len))
    }

    /// Returns the scores and shortened names of the members with these ranks.
    fn keys(&self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<Vec<Scored>, Stop> {
        let elements = self.set.0.collection.range(txn, self.len + ranks.start..self.len + ranks.end)?;
        let mut keys = Vec::with_capacity(elements.len());
        for element in &elements {
            let (score, name) = split_score_key(element.key())?;
            keys.push(Scored { name: name.to_vec(), score });
        }
        Ok(keys)
    }

    fn key(&self, txn: &mut Txn<'_>, rank: u64) -> Result<Scored, Stop> {
        self.keys(txn, rank..rank + 1)?.pop().ok_or_else(malformed)
    }

    /// Returns the members with these ranks.
    pub(in crate::commands) fn range(&self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<Vec<Scored>, Stop> {
        let mut members = self.keys(txn, ranks)?;
        for Scored { name, .. } in members.iter_mut().filter(|member| is_long(&member.name)) {
            let key = MemberKey::from_short_name(name);
            let member = self.set.0.get(txn, key.bytes())?.ok_or_else(malformed)?;
            *name = member.name(txn)?;
        }
        Ok(members)
    }

    fn score_keys(&self, ranks: Range<u64>) -> Visit {
        Visit::all(self.len + ranks.start..self.len + ranks.end)
    }

    /// Returns the members with these ranks from one end on, without reading long names.
    pub(super) fn reply(
        &self,
        txn: &mut Txn<'_>,
        ranks: Range<u64>,
        from: End,
        has_scores: bool,
    ) -> CommandResult<'static> {
        let visit = self.score_keys(ranks).reversed_if(from == End::Last);
        let shape = if has_scores { ListShape::Pairs } else { ListShape::Array };
        let members = self.set.0.collection.list(txn, visit, shape, |list, txn, element| {
            let (score, name) = split_score_key(element.key)?;
            if is_long(name) {
                let member = self.set.0.get(txn, MemberKey::from_short_name(name).bytes())?.ok_or_else(malformed)?;
                let name = member.into_name_reply(txn, size_of::<f64>())?;
                list.push_reply(txn, name)?;
            } else {
                list.items.push(name);
            }
            if has_scores {
                list.items.push_double(score);
            }
            Ok(())
        })?;
        Ok(txn.list_reply(members))
    }

    /// Returns the rank of a member that has this score.
    pub(super) fn rank(&self, txn: &mut Txn<'_>, key: &MemberKey, score: f64) -> Result<u64, Stop> {
        self.rank_of_key(txn, &score_key(sortable(score), key.short_name()))
    }

    /// Counts the members with scores below `score`, or up to it if `is_inclusive`.
    pub(in crate::commands) fn count_below_score(
        &self,
        txn: &mut Txn<'_>,
        score: f64,
        is_inclusive: bool,
    ) -> Result<u64, Stop> {
        self.rank_of_key(txn, &score_key(sortable(score) + u64::from(is_inclusive), &[]))
    }

    /// Counts the members with names below `name`, or up to it if `is_inclusive`. The names must ascend, as they do
    /// with equal scores.
    pub(super) fn count_below_name(&self, txn: &mut Txn<'_>, name: &[u8], is_inclusive: bool) -> Result<u64, Stop> {
        // The name that directly follows another has a zero byte more.
        let bound = [name, if is_inclusive { &[0] } else { &[] }].concat();
        if name.len() <= NAME_PREFIX_BYTES {
            return self.count_below_short_name(txn, &bound);
        }
        // Keys do not tell the order of the members that share the prefix, so their whole names decide.
        let prefix = &name[..NAME_PREFIX_BYTES];
        let start = self.count_below_short_name(txn, prefix)?;
        let end = self.count_below_short_name(txn, &[prefix, &[u8::MAX; 33]].concat())?;
        let members = self.range(txn, start..end)?;
        let below = members.iter().take_while(|member| member.name < bound).count();
        if members[below..].iter().any(|member| member.name < bound) {
            return Err(AMBIGUOUS_BOUND.into());
        }
        Ok(start + below as u64)
    }

    fn count_below_short_name(&self, txn: &mut Txn<'_>, bound: &[u8]) -> Result<u64, Stop> {
        if self.len == 0 {
            return Ok(0);
        }
        let score = self.key(txn, 0)?.score;
        if score == self.key(txn, self.len - 1)?.score {
            return self.rank_of_key(txn, &score_key(sortable(score), bound));
        }
        // Redis promises nothing for different scores, but its search works if the names ascend with them. So does this
        // one.
        let mut low = 0;
        let mut high = self.len;
        while low < high {
            let middle = low.midpoint(high);
            if *self.key(txn, middle)?.name < *bound {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Returns the bytes of the values of the members with these ranks.
    fn value_bytes(&self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<u64, Stop> {
        let mut bytes = 0;
        self.set.0.collection.visit(txn, self.score_keys(ranks), |txn, element| {
            let (_, name) = split_score_key(element.key)?;
            bytes += if is_long(name) {
                self.set.0.get(txn, MemberKey::from_short_name(name).bytes())?.ok_or_else(malformed)?.0.len()
            } else {
                size_of::<f64>()
            };
            Ok(true)
        })?;
        Ok(bytes as u64)
    }

    /// Removes the members with these ranks. It copies the others to a new set instead if that is cheaper.
    pub(super) fn remove(self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<(), Stop> {
        let removed = ranks.end - ranks.start;
        let kept_bytes = |txn: &mut Txn<'_>| {
            Ok(self.value_bytes(txn, 0..ranks.start)? + self.value_bytes(txn, ranks.end..self.len)?)
        };
        if is_copying_cheaper(txn, 2 * removed, 2 * (self.len - removed), kept_bytes)? {
            let mut kept = self.range(txn, 0..ranks.start)?;
            kept.extend(self.range(txn, ranks.end..self.len)?);
            self.set.0.collection.clear(txn)?;
            return self.set.add_all(txn, &kept);
        }
        for Scored { name, score } in self.keys(txn, ranks)? {
            self.set.remove(txn, &MemberKey::from_short_name(&name), score)?;
        }
        Ok(())
    }

    /// Removes up to `count` members at one end, and returns them from that end on.
    pub(super) fn pop(self, txn: &mut Txn<'_>, end: End, count: u64) -> Result<Vec<Scored>, Stop> {
        let ranks = end.slice(0..self.len, 0..count);
        let members = self.range(txn, ranks.clone())?;
        match &members[..] {
            [Scored { name, score }] => self.set.remove(txn, &MemberKey::new(name), *score)?,
            _ => self.remove(txn, ranks)?,
        }
        Ok(end.order(members))
    }
}

#[cfg(test)]
mod tests;
