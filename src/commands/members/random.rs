//! Random members, for HRANDFIELD, SRANDMEMBER, ZRANDMEMBER and SPOP. Every member is equally likely.

use crate::commands::errors::SYNTAX;
use crate::commands::members::{Member, Members};
use crate::commands::numbers::integer;
use crate::keyspace::args::Args;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;

/// The option that adds the payloads to a reply, and the function that converts one.
pub(in crate::commands) type PayloadOption = (&'static str, fn(Member, &mut Txn<'_>) -> CommandResult<'static>);

/// Runs a command of the form `key [count [option]]`.
pub(in crate::commands) fn random_members(
    txn: &mut Txn<'_>,
    args: &Args<'_>,
    value_type: ValueType,
    option: Option<PayloadOption>,
) -> CommandResult<'static> {
    let Some(count) = args.get(2) else {
        let sample = Members::open(txn, &args[1], value_type)?.distinct_sample(txn, 1)?;
        let Some(member) = sample.first() else { return Ok(Reply::Nil) };
        return member.name_reply(txn);
    };
    if option.is_none() && args.len() > 3 {
        return Err(SYNTAX.into());
    }
    let count = integer(count)?;
    if count == i64::MIN {
        return Err(format!("value is out of range, value must between -{0} and {0}", i64::MAX).into());
    }
    let mut payload = None;
    if let Some((word, convert)) = option
        && args.len() > 3
    {
        if args.len() > 4 || !args.is(3, word) {
            return Err(SYNTAX.into());
        }
        if count.abs() > i64::MAX / 2 {
            return Err("value is out of range".into());
        }
        payload = Some(convert);
    }
    let members = Members::open(txn, &args[1], value_type)?;
    let sample = if count < 0 {
        members.sample(txn, count.unsigned_abs())?
    } else {
        members.distinct_sample(txn, count.unsigned_abs())?
    };
    let Some(payload) = payload else {
        let names = sample.into_iter().map(|member| member.name_reply(txn));
        return Ok(Reply::Array(names.collect::<Result<_, _>>()?));
    };
    txn.charge_items(sample.len(), 0)?;
    let mut pairs = Vec::with_capacity(sample.len());
    for member in sample {
        let name = member.name_reply(txn)?;
        pairs.push((name, payload(member, txn)?));
    }
    Ok(Reply::Pairs(pairs))
}

impl Members<'_> {
    /// Returns `count` different members, or all if there are no more.
    pub(in crate::commands) fn distinct_sample(&self, txn: &mut Txn<'_>, count: u64) -> Result<Vec<Member>, Stop> {
        let len = self.len(txn)?;
        if count >= len {
            return self.all(txn);
        }
        txn.charge(count as usize, 0)?;
        // Refuse a sample that cannot fit before it is drawn.
        txn.briefly(|txn| txn.charge_items(count as usize, 0))?;
        let mut sample = Vec::with_capacity(count as usize);
        for rank in rand::seq::index::sample(&mut rand::rng(), len as usize, count as usize) {
            if let Some(element) = self.collection.select(txn, rank as u64)? {
                sample.push(Member(element));
            }
        }
        Ok(sample)
    }

    /// Returns `count` members, each chosen independently, unless there are none.
    fn sample(&self, txn: &mut Txn<'_>, count: u64) -> Result<Vec<Member>, Stop> {
        let len = self.len(txn)?;
        if len == 0 {
            return Ok(Vec::new());
        }
        txn.charge(count as usize, 0)?;
        txn.charge_items(count as usize, 0)?;
        let all = if count >= len { self.all(txn)? } else { Vec::new() };
        let mut sample = Vec::new();
        for _ in 0..count {
            let rank = rand::random_range(0..len);
            let member = match all.get(rank as usize) {
                Some(member) => Some(member.clone()),
                None => txn.briefly(|txn| self.collection.select(txn, rank))?.map(Member),
            };
            // A reply may repeat a member, so the size of the collection does not bound it.
            txn.charge(0, member.as_ref().map_or(0, |member| member.key().len() + member.0.len()))?;
            sample.extend(member);
        }
        Ok(sample)
    }
}
