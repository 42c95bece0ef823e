//! SORT and SORT_RO of a list, a set or a sorted set, without the patterns that read other keys.

use crate::commands::arguments::End;
use crate::commands::errors::SYNTAX;
use crate::commands::lists::List;
use crate::commands::members::Members;
use crate::commands::numbers::{integer, parse_double};
use crate::commands::sets;
use crate::commands::sorted_sets::SortedSet;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::reply::Reply;
use crate::storage::files::value_type::ValueType;
use std::ops::Range;

const NO_PATTERNS: &str =
    "SORT supports neither GET nor a BY pattern with '*'; read the other keys with MGET, or in a script";

pub(super) static TABLE: &[Command] = &[
    Command::new("sort", -2, KeySpec::Custom(visit_keys), WRITE, |txn, args| sort(txn, args, true)),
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
                    if pattern.contains(&b'*') {
                        return Err(NO_PATTERNS.into());
                    }
                    options.keeps_order = true;
                }
                "GET" if rest.remaining() > 0 => return Err(NO_PATTERNS.into()),
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(options)
    }
}

fn sort(txn: &mut Txn<'_>, args: &Args<'_>, may_store: bool) -> CommandResult<'static> {
    let key = &args[1];
    let mut options = Options::parse(args, may_store)?;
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
    let selected = |len: u64| options.from.slice(0..len, options.offsets.clone());
    let needed = |len: u64| if options.keeps_order { selected(len) } else { 0..len };
    let mut items: Vec<Vec<u8>> = match value_type {
        Some(ValueType::Set) => {
            let members = Members::open(txn, key, ValueType::Set)?.all(txn)?;
            slice(sets::names(txn, &members)?, needed)
        }
        Some(ValueType::SortedSet) => {
            let set = SortedSet::open(txn, key)?;
            let set = set.ranked(txn)?;
            set.range(txn, needed(set.len))?.into_iter().map(|member| member.name).collect()
        }
        _ => {
            let List(list) = List::open(txn, key)?;
            let ranks = needed(list.len(txn)?);
            list.range(txn, ranks)?.iter().map(|item| item.value(txn)).collect::<Result<_, _>>()?
        }
    };
    if !options.keeps_order {
        items = slice(sorted(items, options.is_alphabetic)?, selected);
    }
    let items = options.from.order(items);
    match options.destination {
        Some(key) => {
            let list = List(txn.create(key, ValueType::List)?);
            let len = list.push(txn, End::Last, items)?;
            Ok(Reply::Int(len as i64))
        }
        None => Ok(Reply::Array(items.into_iter().map(|item| Reply::Bytes(item.into())).collect())),
    }
}

/// Returns the items with the ranks that `ranks` chooses for their number.
fn slice(mut items: Vec<Vec<u8>>, ranks: impl Fn(u64) -> Range<u64>) -> Vec<Vec<u8>> {
    let Range { start, end } = ranks(items.len() as u64);
    items.drain(start as usize..end as usize).collect()
}

/// Sorts by bytes, or by numerical value and then by bytes.
fn sorted(items: Vec<Vec<u8>>, is_alphabetic: bool) -> Result<Vec<Vec<u8>>, Stop> {
    let mut numbered: Vec<(f64, Vec<u8>)> = Vec::with_capacity(items.len());
    for item in items {
        let number = if is_alphabetic || item.is_empty() { Some(0.0) } else { parse_double(item.trim_ascii_start()) };
        let number = number.ok_or("One or more scores can't be converted into double")?;
        // Adding 0 turns -0 into 0.
        numbered.push((number + 0.0, item));
    }
    numbered.sort_unstable_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
    Ok(numbered.into_iter().map(|(_, item)| item).collect())
}
