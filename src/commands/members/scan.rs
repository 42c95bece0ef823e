//! The pages of HSCAN, SSCAN and ZSCAN.
//!
//! A cursor is the hash of the next member. It depends on no state, so it is valid at every node and after any change,
//! and a scan returns a member of a large collection at most once. A page never splits members with equal hashes. An
//! inline collection is one page.
//!
//! A page has at most 10,000 members.

use crate::commands::errors::SYNTAX;
use crate::commands::keys::{key_pattern, scan_count};
use crate::commands::members::digests::HASH_BYTES;
use crate::commands::members::{Member, Members, TAG};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::collection::Visit;
use crate::keyspace::txn::{Stop, Txn};
use crate::service::limits::READ_KEYS_MAX;
use crate::service::reads::glob::Glob;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;

/// Matching costs about as much as an access to an element when the lengths of the name and the pattern have this
/// product.
const MATCH_WORK_PER_ELEMENT: usize = 16 << 10;

#[derive(Default)]
pub(in crate::commands) struct Page {
    /// The cursor of the next page, or 0 after the last.
    pub(in crate::commands) next: u64,
    /// The matching members, with their names.
    pub(in crate::commands) members: Vec<(Vec<u8>, Member)>,
    /// NOVALUES.
    pub(in crate::commands) omits_values: bool,
}

pub(in crate::commands) fn page_reply(next: u64, items: Vec<Reply<'_>>) -> Reply<'_> {
    Reply::Array(vec![Reply::bytes(next.to_string()), Reply::Array(items)])
}

/// Reads the page for the arguments `key cursor [MATCH pattern] [COUNT count] [NOVALUES]`.
pub(in crate::commands) fn scan(txn: &mut Txn<'_>, args: &Args<'_>, value_type: ValueType) -> Result<Page, Stop> {
    let cursor = parse_cursor(&args.text(2)).ok_or("invalid cursor")?;
    let members = Members::open(txn, &args[1], value_type)?;
    if !members.collection.exists(txn)? {
        return Ok(Page::default());
    }
    let mut pattern = None;
    let mut count = 10;
    let mut omits_values = false;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "MATCH" => pattern = Some(key_pattern(rest.value()?)?),
            "COUNT" => count = scan_count(rest.value()?)?,
            "NOVALUES" if value_type == ValueType::Hash => omits_values = true,
            "NOVALUES" => return Err("NOVALUES option can only be used in HSCAN".into()),
            _ => return Err(SYNTAX.into()),
        }
    }
    let (next, found) = if members.collection.is_inline(txn)? {
        (0, members.all(txn)?)
    } else {
        members.page(txn, cursor, count.min(READ_KEYS_MAX))?
    };
    let glob = pattern.map(Glob::new);
    let mut page = Page { next, members: Vec::new(), omits_values };
    for member in found {
        let name = member.name(txn)?;
        txn.charge(name.len() * pattern.map_or(0, <[u8]>::len) / MATCH_WORK_PER_ELEMENT, 0)?;
        if glob.as_ref().is_none_or(|glob| glob.matches(&name)) {
            page.members.push((name, member));
        }
    }
    Ok(page)
}

/// Parses like C's `strtoul`, since clients with signed integers send negative cursors.
fn parse_cursor(text: &str) -> Option<u64> {
    if text.is_empty() {
        return Some(0);
    }
    match text.strip_prefix('-') {
        Some(digits) => digits.parse().ok().map(u64::wrapping_neg),
        None => text.parse().ok(),
    }
}

fn hash_of(key: &[u8]) -> u64 {
    key[1..=HASH_BYTES].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

impl Members<'_> {
    /// Returns the next cursor, and at least `count` members from `cursor` on if there are that many.
    #[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
    fn page(&self, txn: &mut Txn<'_>, cursor: u64, count: usize) -> Result<(u64, Vec<Member>), Stop> {
        let mut page: Vec<Member> = Vec::new();
        if cursor >> (8 * HASH_BYTES) > 0 {
            return Ok((0, page));
        }
        let hash = &cursor.to_be_bytes()[size_of::<u64>() - HASH_BYTES..];
        let start = self.collection.rank(txn, &[&[TAG], hash].concat())?;
        let len = self.len(txn)?;
        let mut next = 0;
        self.collection.visit(txn, Visit::search(start..len), |txn, member| {
            if page.len() >= count && page.last().is_some_and(|last| hash_of(last.key()) < hash_of(member.key)) {
                next = hash_of(member.key);
                return Ok(false);
            }
            page.push(Member::keep(txn, &member)?);
            Ok(true)
        })?;
        Ok((next, page))
    }
}
