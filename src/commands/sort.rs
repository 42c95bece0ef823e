//! SORT and SORT_RO of a list, a set or a sorted set.

use crate::commands::arguments::End;
use crate::commands::errors::SYNTAX;
use crate::commands::lists::List;
use crate::commands::members::{Member, Members};
use crate::commands::numbers::{integer, parse_double};
use crate::commands::sets;
use crate::commands::sorted_sets::SortedSet;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, check_key};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;
use std::ops::Range;

/// Items are read this many at a time, so that a LIMIT bounds the memory.
const PAGE: u64 = 1_024;
/// The memory of an item that is being sorted, besides its bytes.
const ITEM_OVERHEAD: usize = 80;

pub(super) static TABLE: &[Command] = &[
    Command::new("sort", -2, KeySpec::Movable(visit_keys), WRITE, |txn, args| sort(txn, args, true)),
    Command::new("sort_ro", -2, KeySpec::First, READ, |txn, args| sort(txn, args, false)),
];

fn visit_keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    visit(&args[1]);
    if let Ok(options) = Options::parse(args, true)
        && let Some(destination) = options.destination
    {
        visit(destination);
    }
}

struct Options<'a> {
    from: End,
    is_alphabetic: bool,
    keeps_order: bool,
    /// The patterns of BY and GET.
    by: Option<&'a [u8]>,
    gets: Vec<&'a [u8]>,
    /// The part of the result that LIMIT selects.
    offsets: Range<u64>,
    destination: Option<&'a [u8]>,
}

impl<'a> Options<'a> {
    fn parse(args: &'a Args<'_>, may_store: bool) -> Result<Options<'a>, Fault> {
        let mut options = Options {
            from: End::First,
            is_alphabetic: false,
            keeps_order: false,
            by: None,
            gets: Vec::new(),
            offsets: 0..u64::MAX,
            destination: None,
        };
        let mut rest = OptionReader::new(args, 2);
        while let Some(option) = rest.option() {
            match &*option {
                "ASC" => options.from = End::First,
                "DESC" => options.from = End::Last,
                "ALPHA" => options.is_alphabetic = true,
                "LIMIT" if rest.remaining() >= 2 => {
                    let offset = integer(rest.value()?)?.max(0).unsigned_abs();
                    let count = integer(rest.value()?)?;
                    let end = u64::try_from(count).map_or(u64::MAX, |count| offset + count);
                    options.offsets = offset..end;
                }
                "STORE" if may_store => options.destination = Some(rest.value()?),
                "BY" => {
                    let pattern = rest.value()?;
                    options.keeps_order |= !pattern.contains(&b'*');
                    options.by = (!options.keeps_order).then_some(pattern);
                }
                "GET" => options.gets.push(rest.value()?),
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(options)
    }
}

fn sort(txn: &mut Txn<'_>, args: &Args<'_>, may_store: bool) -> CommandResult<'static> {
    let key = &args[1];
    let mut options = Options::parse(args, may_store)?;
    if options.by.is_some() || !options.gets.is_empty() {
        // Only there do all lookups see one state.
        txn.require_executor()?;
    }
    let value_type = txn.type_of(key)?;
    if value_type == Some(ValueType::Set) && options.keeps_order {
        // A set has no order to keep or to reverse. Redis gives it one for STORE and in scripts.
        if options.destination.is_some() || txn.is_in_script {
            options.keeps_order = false;
            options.is_alphabetic = true;
        } else {
            options.from = End::First;
        }
    }
    let source = Source::open(txn, key, value_type)?;
    let items = if options.keeps_order { source.unsorted(txn, &options)? } else { source.sorted(txn, &options)? };
    let items = fetch(txn, items, &options.gets)?;
    txn.charge_items(0, items.len() * size_of::<Reply<'_>>())?;
    match options.destination {
        Some(key) => {
            let items = items.into_iter().map(Option::unwrap_or_default);
            let len = txn.store_result(key, "sortstore", |txn| {
                List(txn.create(key, ValueType::List)?).push(txn, End::Last, items)
            })?;
            Ok(Reply::Int(len as i64))
        }
        None => Ok(Reply::Array(
            items.into_iter().map(|item| item.map_or(Reply::Nil, |item| Reply::Bytes(item.into()))).collect(),
        )),
    }
}

/// Replaces each item by what the patterns of GET name, if there are any.
fn fetch(txn: &mut Txn<'_>, items: Vec<Vec<u8>>, patterns: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, Stop> {
    if patterns.is_empty() {
        return Ok(items.into_iter().map(Some).collect());
    }
    let mut values = Vec::new();
    for item in &items {
        for pattern in patterns {
            let value = txn.briefly(|txn| look_up(txn, pattern, item))?;
            txn.charge(1, ITEM_OVERHEAD + value.as_ref().map_or(0, Vec::len))?;
            values.push(value);
        }
    }
    Ok(values)
}

/// Returns what a pattern names for an item: with `#` the item, with `a*b` a string, with `a*b->field` a field of a hash.
fn look_up(txn: &mut Txn<'_>, pattern: &[u8], item: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
    txn.charge(1, pattern.len() + item.len())?;
    if pattern == b"#" {
        return Ok(Some(item.to_vec()));
    }
    let Some(star) = memchr::memchr(b'*', pattern) else { return Ok(None) };
    let rest = &pattern[star + 1..];
    let arrow = memchr::memmem::find(rest, b"->").filter(|at| at + 2 < rest.len());
    let key = [&pattern[..star], item, &rest[..arrow.unwrap_or(rest.len())]].concat();
    if check_key(&key, &txn.shared.limits).is_err() {
        return Ok(None);
    }
    match (txn.get_any(&key)?, arrow) {
        (Some(entry), None) if !entry.kind.is_collection() => txn.value(&key, &entry).map(Some),
        (Some(entry), Some(at)) if entry.kind.value_type == ValueType::Hash => {
            let field = Members::open(txn, &key, ValueType::Hash)?.find(txn, &rest[at + 2..])?;
            field.map(|field| field.payload(txn)).transpose()
        }
        _ => Ok(None),
    }
}

/// An item, after what it is sorted by.
struct WeightedItem {
    number: f64,
    /// The value that BY names, with ALPHA.
    text: Option<Vec<u8>>,
    item: Vec<u8>,
}

impl WeightedItem {
    fn new(txn: &mut Txn<'_>, item: Vec<u8>, options: &Options<'_>) -> Result<WeightedItem, Stop> {
        let Some(pattern) = options.by else {
            return Ok(WeightedItem { number: number(&item, options.is_alphabetic)?, text: None, item });
        };
        let weight = txn.briefly(|txn| look_up(txn, pattern, &item))?;
        let number = number(weight.as_deref().unwrap_or_default(), options.is_alphabetic)?;
        Ok(WeightedItem { number, text: weight.filter(|_| options.is_alphabetic), item })
    }

    fn memory(&self) -> usize {
        ITEM_OVERHEAD + self.text.as_ref().map_or(0, Vec::len) + self.item.len()
    }
}

enum Source<'a> {
    Set(Members<'a>),
    SortedSet(SortedSet<'a>),
    List(List<'a>),
}

impl<'a> Source<'a> {
    fn open(txn: &mut Txn<'_>, key: &'a [u8], value_type: Option<ValueType>) -> Result<Source<'a>, Stop> {
        match value_type {
            Some(ValueType::Set) => Members::open(txn, key, ValueType::Set).map(Source::Set),
            Some(ValueType::SortedSet) => SortedSet::open(txn, key).map(Source::SortedSet),
            _ => List::open(txn, key).map(Source::List),
        }
    }

    fn len(&self, txn: &mut Txn<'_>) -> Result<u64, Stop> {
        match self {
            Source::Set(members) | Source::SortedSet(SortedSet(members)) => members.len(txn),
            Source::List(List(list)) => list.len(txn),
        }
    }

    fn range(&self, txn: &mut Txn<'_>, ranks: Range<u64>) -> Result<Vec<Vec<u8>>, Stop> {
        match self {
            Source::Set(set) => {
                set.collection.range(txn, ranks)?.into_iter().map(|element| Member(element).name(txn)).collect()
            }
            Source::SortedSet(set) => {
                Ok(set.ranked(txn)?.range(txn, ranks)?.into_iter().map(|member| member.name).collect())
            }
            Source::List(List(list)) => list.range(txn, ranks)?.iter().map(|item| item.value(txn)).collect(),
        }
    }

    /// Returns the selected items in the order of the collection, or in reverse.
    fn unsorted(&self, txn: &mut Txn<'_>, options: &Options<'_>) -> Result<Vec<Vec<u8>>, Stop> {
        let len = self.len(txn)?;
        let ranks = options.from.slice(0..len, options.offsets.clone());
        let items = match self {
            // SMEMBERS does not return a small set by rank.
            Source::Set(set) if len <= PAGE => {
                let members = set.all(txn)?;
                sets::names(txn, &members)?.drain(ranks.start as usize..ranks.end as usize).collect()
            }
            _ => self.range(txn, ranks)?,
        };
        Ok(options.from.order(items))
    }

    /// Returns the selected items, sorted by weight and then by bytes.
    fn sorted(&self, txn: &mut Txn<'_>, options: &Options<'_>) -> Result<Vec<Vec<u8>>, Stop> {
        let len = self.len(txn)?;
        let needed = options.offsets.end.min(len) as usize;
        let compare = |one: &WeightedItem, other: &WeightedItem| {
            let order = one
                .number
                .total_cmp(&other.number)
                .then_with(|| (&one.text, &one.item).cmp(&(&other.text, &other.item)));
            if options.from == End::First { order } else { order.reverse() }
        };
        let mut kept = Vec::new();
        let mut memory = 0;
        let mut charged = 0;
        for start in (0..len).step_by(PAGE as usize) {
            for item in txn.briefly(|txn| self.range(txn, start..len.min(start + PAGE)))? {
                let item = WeightedItem::new(txn, item, options)?;
                memory += item.memory();
                kept.push(item);
                txn.charge_items(0, memory.saturating_sub(charged))?;
                charged = charged.max(memory);
            }
            if kept.len() > 2 * needed {
                kept.select_nth_unstable_by(needed, compare);
                for item in kept.drain(needed..) {
                    memory -= item.memory();
                }
            }
        }
        kept.sort_unstable_by(compare);
        Ok(kept.into_iter().take(needed).skip(options.offsets.start as usize).map(|weighted| weighted.item).collect())
    }
}

/// Returns the number by which an item is sorted.
fn number(item: &[u8], is_alphabetic: bool) -> Result<f64, Fault> {
    if is_alphabetic || item.is_empty() {
        return Ok(0.0);
    }
    let number = parse_double(item.trim_ascii_start()).ok_or("One or more scores can't be converted into double")?;
    // Adding 0 turns -0 into 0.
    Ok(number + 0.0)
}
