//! Argument forms that several families of collections share: index ranges, counted keys, and the options of LMPOP and
//! ZMPOP.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{at_least, integer, parse_integer};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::KeySpec;
use crate::service::fault::Fault;
use std::ops::Range;

pub(super) const NO_NUMKEYS: &str = "numkeys should be greater than 0";
pub(super) const NEGATIVE_LIMIT: &str = "LIMIT can't be negative";

/// The key follows a subcommand. HELP has none.
pub(super) const KEY_AFTER_SUBCOMMAND: KeySpec = KeySpec::Custom(|args, visit| {
    if let Some(key) = args.get(2) {
        visit(key);
    }
});
/// The keys are followed by a timeout.
pub(super) const KEYS_BEFORE_TIMEOUT: KeySpec = KeySpec::Custom(|args, visit| {
    for key in args.from(1).take(args.len() - 2) {
        visit(key);
    }
});
/// The first argument is the number of keys.
pub(super) const COUNTED_KEYS: KeySpec = KeySpec::Movable(|args, visit| visit_counted(args, 1, visit));
pub(super) const TIMEOUT_AND_COUNTED_KEYS: KeySpec = KeySpec::Movable(|args, visit| visit_counted(args, 2, visit));
pub(super) const DESTINATION_AND_COUNTED_KEYS: KeySpec = KeySpec::Movable(|args, visit| {
    visit(&args[1]);
    visit_counted(args, 2, visit);
});

fn visit_counted(args: &Args<'_>, at: usize, visit: &mut dyn FnMut(&[u8])) {
    let count = args.get(at).and_then(parse_integer).and_then(|count| usize::try_from(count).ok());
    for key in args.from(at + 1).take(count.unwrap_or(0)) {
        visit(key);
    }
}

/// One end of a list or a sorted set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The left of a list, or the lowest score.
    First,
    Last,
}

impl End {
    /// Parses argument `at`, given the words for the first and the last end.
    pub(super) fn parse(args: &Args<'_>, at: usize, [first, last]: [&str; 2]) -> Result<End, Fault> {
        if args.is(at, first) {
            Ok(End::First)
        } else if args.is(at, last) {
            Ok(End::Last)
        } else {
            Err(SYNTAX.into())
        }
    }

    /// Returns the part of `ranks` that `offsets` covers, counted from this end.
    pub(super) fn slice(self, ranks: Range<u64>, offsets: Range<u64>) -> Range<u64> {
        let len = ranks.end - ranks.start;
        let near = offsets.start.min(len);
        let far = offsets.end.min(len);
        match self {
            End::First => ranks.start + near..ranks.start + far,
            End::Last => ranks.end - far..ranks.end - near,
        }
    }

    /// Puts ascending items into the order in which they are met from this end.
    pub(super) fn order<T>(self, mut items: Vec<T>) -> Vec<T> {
        if self == End::Last {
            items.reverse();
        }
        items
    }
}

/// The first and the last index of a range. A negative index counts from the end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Indexes {
    first: i64,
    last: i64,
}

impl Indexes {
    pub(super) fn parse(first: &[u8], last: &[u8]) -> Result<Indexes, Fault> {
        Ok(Indexes { first: integer(first)?, last: integer(last)? })
    }

    /// Returns the ranks that exist among `len` elements.
    pub(super) fn ranks(self, len: u64) -> Range<u64> {
        let len = len as i64;
        let from_start = |index: i64| if index < 0 { index + len } else { index };
        let start = from_start(self.first).clamp(0, len);
        let end = from_start(self.last).saturating_add(1).clamp(start, len);
        start as u64..end as u64
    }
}

/// The arguments `numkeys key... end [COUNT count]`.
pub(super) struct MultiPop {
    /// The positions of the keys among the arguments.
    pub(super) keys: Range<usize>,
    pub(super) end: End,
    pub(super) count: u64,
}

impl MultiPop {
    /// Parses from argument `at` on. `ends` are the words of [`End::parse`].
    pub(super) fn parse(args: &Args<'_>, at: usize, ends: [&str; 2]) -> Result<MultiPop, Fault> {
        let key_count = at_least(&args[at], 1, NO_NUMKEYS)? as usize;
        let keys = at + 1..at + 1 + key_count;
        let end = End::parse(args, keys.end, ends)?;
        let mut rest = OptionReader::new(args, keys.end + 1);
        let count = match rest.option().as_deref() {
            None => 1,
            Some("COUNT") => at_least(rest.value()?, 1, "count should be greater than 0")?,
            Some(_) => return Err(SYNTAX.into()),
        };
        if rest.remaining() > 0 {
            return Err(SYNTAX.into());
        }
        Ok(MultiPop { keys, end, count })
    }
}
