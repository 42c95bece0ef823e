//! Commands on the bits of a string. Bit 0 is the highest bit of the first byte, and a string reads as zeros beyond its
//! end.
//!
//! `OVERFLOW SAT` saturates values near -2^63 to the minimum, where Redis overflows.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::commands::strings::TOO_LONG;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{POINT, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::event_list::EventClass;
use apexkv_client::protocol::Command as Metric;
use apexkv_client::user::Need;
use std::ops::{Range, RangeInclusive};

pub(super) static TABLE: &[Command] = &[
    Command::new("getbit", 3, KeySpec::First, POINT, getbit),
    Command::new("setbit", 4, KeySpec::First, WRITE, setbit),
    Command::new("bitcount", -2, KeySpec::First, READ, bitcount).counted_as(Metric::Get),
    Command::new("bitpos", -3, KeySpec::First, READ, bitpos).counted_as(Metric::Get),
    Command::new("bitfield", -2, KeySpec::First, WRITE, |txn, args| bitfield(txn, args, true)),
    Command::new("bitfield_ro", -2, KeySpec::First, READ, |txn, args| bitfield(txn, args, false))
        .counted_as(Metric::Get),
];

/// An integer at some offset in a string.
#[derive(Clone, Copy)]
struct Field {
    offset: usize,
    bits: usize,
    is_signed: bool,
}

impl Field {
    /// Parses the offset of a single bit.
    fn bit(offset: &[u8]) -> Result<Field, Fault> {
        Ok(Field { offset: bit_offset(offset, 1)?, bits: 1, is_signed: false })
    }

    /// Parses a type such as `u8`, and an offset. After a `#`, that counts fields of this type.
    fn parse(encoding: &[u8], offset: &[u8]) -> Result<Field, Fault> {
        let (is_signed, bits) = match encoding.split_first().map(|(sign, bits)| (sign, parse_integer(bits))) {
            Some((b'i', Some(bits @ 1..=64))) => (true, bits),
            Some((b'u', Some(bits @ 1..=63))) => (false, bits),
            _ => {
                return Err(
                    "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
                        .into(),
                );
            }
        };
        let offset = match offset.strip_prefix(b"#") {
            Some(index) => bit_offset(index, bits)?,
            None => bit_offset(offset, 1)?,
        };
        Ok(Field { offset, bits: bits as usize, is_signed })
    }

    /// The bytes that the field touches.
    fn bytes(self) -> Range<usize> {
        self.offset / 8..(self.offset + self.bits).div_ceil(8)
    }

    /// The bits of its last byte that follow it.
    fn shift(self) -> usize {
        8 * self.bytes().end - self.offset - self.bits
    }

    fn values(self) -> RangeInclusive<i128> {
        if self.is_signed {
            let half = 1 << (self.bits - 1);
            -half..=half - 1
        } else {
            0..=(1 << self.bits) - 1
        }
    }

    /// Reduces a number to the values of the field, modulo their count.
    fn wrap(self, number: i128) -> i64 {
        let min = *self.values().start();
        ((number - min).rem_euclid(1 << self.bits) + min) as i64
    }

    /// Returns its bytes as one big-endian number.
    fn window(self, string: &[u8]) -> i128 {
        self.bytes().fold(0, |window, at| window << 8 | i128::from(string.get(at).copied().unwrap_or(0)))
    }

    fn get(self, string: &[u8]) -> i64 {
        self.wrap(self.window(string) >> self.shift())
    }

    /// The string must be long enough.
    fn set(self, string: &mut [u8], number: i64) {
        let mask = ((1 << self.bits) - 1) << self.shift();
        let around = self.window(string) & !mask;
        let inside = (i128::from(number) << self.shift()) & mask;
        let window = around | inside;
        for (place, byte) in string[self.bytes()].iter_mut().rev().enumerate() {
            *byte = (window >> (8 * place)) as u8;
        }
    }
}

/// Parses an offset in units of `unit` bits. As in Redis, it is below 2^32.
fn bit_offset(text: &[u8], unit: i64) -> Result<usize, Fault> {
    let offset = parse_integer(text).and_then(|index| u32::try_from(index.checked_mul(unit)?).ok());
    offset.map(|offset| offset as usize).ok_or_else(|| "bit offset is not an integer or out of range".into())
}

/// Checks that the client may change the first `length` bytes of a key.
fn check_change(txn: &mut Txn<'_>, key: &[u8], length: usize) -> Result<(), Stop> {
    txn.require(Need::Write(key))?;
    if length > txn.value_bytes_max(key) {
        // A wrong type is reported first.
        txn.get(key)?;
        return Err(TOO_LONG.into());
    }
    Ok(())
}

/// Performs an action on a field of a key, and returns its reply and whether the key has changed. As in Redis, the
/// string grows even for a change that fails.
fn perform_on_key(txn: &mut Txn<'_>, key: &[u8], field: Field, action: Action) -> Result<(Reply<'static>, bool), Stop> {
    let before = read(txn, key, field.bytes())?;
    let mut bytes = before.clone();
    bytes.resize(field.bytes().len(), 0);
    let reply = perform(&mut bytes, Field { offset: field.offset % 8, ..field }, action);
    let is_changed = bytes != before && !matches!(action, Action::Get);
    if is_changed {
        txn.write_at(key, field.bytes().start, &bytes)?;
    }
    Ok((reply, is_changed))
}

/// Returns these bytes of a key's value, as far as it has them.
fn read(txn: &mut Txn<'_>, key: &[u8], bytes: Range<usize>) -> Result<Vec<u8>, Stop> {
    let Some(entry) = txn.get(key)? else { return Ok(Vec::new()) };
    txn.value_part(key, &entry, bytes)
}

fn getbit<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (reply, _) = perform_on_key(txn, &args[1], Field::bit(&args[2])?, Action::Get)?;
    Ok(reply)
}

fn setbit<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let field = Field::bit(&args[2])?;
    let new =
        parse_integer(&args[3]).filter(|bit| matches!(bit, 0 | 1)).ok_or("bit is not an integer or out of range")?;
    check_change(txn, &args[1], field.bytes().end)?;
    let (reply, is_changed) = perform_on_key(txn, &args[1], field, Action::Set(new, Overflow::Wrap))?;
    if is_changed {
        txn.notify(EventClass::String, "setbit", &args[1]);
    }
    Ok(reply)
}

/// Parses the optional `BYTE` or `BIT` at the end of a command into the bits of that unit.
fn unit(args: &Args<'_>, at: usize) -> Result<i64, Fault> {
    match OptionReader::new(args, at).option().as_deref() {
        None | Some("BYTE") => Ok(8),
        Some("BIT") => Ok(1),
        Some(_) => Err(SYNTAX.into()),
    }
}

/// Converts inclusive positions, in units of `unit` bits, to a range of bits. Negative positions count from the end.
fn bit_range(entry: &KeyEntry, first: i64, last: i64, unit: i64) -> Range<usize> {
    let length = entry.len() as i64 * 8 / unit;
    let index = |position: i64| if position < 0 { (length + position).max(0) } else { position };
    let start = index(first);
    let end = index(last).min(length - 1) + 1;
    if start < end { (start * unit) as usize..(end * unit) as usize } else { 0..0 }
}

/// Returns the bytes that a range of bits touches, XORed with `flip`, and with the bits outside the range cleared.
fn masked(txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry, bits: &Range<usize>, flip: u8) -> Result<Vec<u8>, Stop> {
    let mut value = txn.value_part(key, entry, bits.start / 8..bits.end.div_ceil(8))?;
    for byte in &mut value {
        *byte ^= flip;
    }
    if let Some(last) = value.len().checked_sub(1) {
        value[0] &= 0xff >> (bits.start % 8);
        value[last] &= 0xff << (bits.end.next_multiple_of(8) - bits.end);
    }
    Ok(value)
}

fn bitcount<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    // As in Redis 7.2, the arguments are not checked if the key is missing.
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Int(0)) };
    let (first, last) = match args.len() {
        2 => (0, -1),
        4 | 5 => (integer(&args[2])?, integer(&args[3])?),
        _ => return Err(SYNTAX.into()),
    };
    let bits = if last < first && first < 0 { 0..0 } else { bit_range(&entry, first, last, unit(args, 4)?) };
    let bytes = masked(txn, &args[1], &entry, &bits, 0)?;
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_le_bytes(*word)).chain(rest.iter().map(|byte| u64::from(*byte)));
    Ok(Reply::Int(words.map(|word| i64::from(word.count_ones())).sum()))
}

fn bitpos<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let seeks_zero = match integer(&args[2])? {
        bit @ (0 | 1) => bit == 0,
        _ => return Err("The bit argument must be 1 or 0.".into()),
    };
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Int(if seeks_zero { 0 } else { -1 })) };
    if args.len() > 6 {
        return Err(SYNTAX.into());
    }
    // As in Redis, a wrong unit is reported before a wrong last position.
    let first = args.get(3).map(integer).transpose()?;
    let unit = unit(args, 5)?;
    let last = args.get(4).map(integer).transpose()?;
    let bits = bit_range(&entry, first.unwrap_or(0), last.unwrap_or(-1), unit);
    let flip = if seeks_zero { 0xff } else { 0 };
    let bytes = masked(txn, &args[1], &entry, &bits, flip)?;
    Ok(match bytes.iter().position(|byte| *byte != 0) {
        Some(at) => Reply::count(8 * (bits.start / 8 + at) + bytes[at].leading_zeros() as usize),
        // Without a last position, the zeros after the string count.
        None if seeks_zero && last.is_none() && !bits.is_empty() => Reply::count(bits.end),
        None => Reply::Int(-1),
    })
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy)]
enum Action {
    Get,
    Set(i64, Overflow),
    Increment(i64, Overflow),
}

fn parse_actions(args: &Args<'_>) -> Result<Vec<(Field, Action)>, Fault> {
    let mut actions = Vec::new();
    let mut overflow = Overflow::Wrap;
    let mut rest = OptionReader::new(args, 2);
    while let Some(option) = rest.option() {
        // A missing value is reported before a wrong one.
        match &*option {
            "GET" if rest.remaining() >= 2 => {
                let field = Field::parse(rest.value()?, rest.value()?)?;
                actions.push((field, Action::Get));
            }
            "SET" if rest.remaining() >= 3 => {
                let field = Field::parse(rest.value()?, rest.value()?)?;
                let number = integer(rest.value()?)?;
                actions.push((field, Action::Set(number, overflow)));
            }
            "INCRBY" if rest.remaining() >= 3 => {
                let field = Field::parse(rest.value()?, rest.value()?)?;
                let by = integer(rest.value()?)?;
                actions.push((field, Action::Increment(by, overflow)));
            }
            "OVERFLOW" => {
                overflow = match &*rest.option().ok_or(SYNTAX)? {
                    "WRAP" => Overflow::Wrap,
                    "SAT" => Overflow::Saturate,
                    "FAIL" => Overflow::Fail,
                    _ => return Err("Invalid OVERFLOW type specified".into()),
                };
            }
            _ => return Err(SYNTAX.into()),
        }
    }
    Ok(actions)
}

/// Performs an action, and returns its reply.
fn perform(value: &mut [u8], field: Field, action: Action) -> Reply<'static> {
    let old = field.get(value);
    let (wanted, overflow) = match action {
        Action::Get => return Reply::Int(old),
        Action::Set(number, overflow) if field.is_signed => (i128::from(number), overflow),
        // As in Redis, a negative number counts as a very large one.
        Action::Set(number, overflow) => (i128::from(number as u64), overflow),
        Action::Increment(by, overflow) => (i128::from(old) + i128::from(by), overflow),
    };
    let new = match overflow {
        Overflow::Saturate => wanted.clamp(*field.values().start(), *field.values().end()) as i64,
        Overflow::Fail if !field.values().contains(&wanted) => return Reply::Nil,
        Overflow::Wrap | Overflow::Fail => field.wrap(wanted),
    };
    field.set(value, new);
    Reply::Int(if let Action::Set(..) = action { old } else { new })
}

/// BITFIELD and BITFIELD_RO.
fn bitfield<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, may_write: bool) -> CommandResult<'a> {
    let actions = parse_actions(args)?;
    let mut replies = Vec::new();
    let changes = actions.iter().filter(|(_, action)| !matches!(action, Action::Get));
    let needed_length = changes.map(|(field, _)| field.bytes().end).max();
    match needed_length {
        Some(_) if !may_write => return Err("BITFIELD_RO only supports the GET subcommand".into()),
        Some(length) => {
            check_change(txn, &args[1], length)?;
            // As a transaction, it reads a long plain string only once.
            let txn = &mut txn.nested();
            let mut has_changed = false;
            let mut has_succeeded = false;
            for (field, action) in actions {
                txn.charge(1, 0)?;
                let (reply, is_changed) = perform_on_key(txn, &args[1], field, action)?;
                has_changed |= is_changed;
                has_succeeded |= !matches!(action, Action::Get) && !matches!(reply, Reply::Nil);
                replies.push(reply);
            }
            // As in Redis, growth alone sends no event if every change has overflowed.
            if has_changed && has_succeeded {
                txn.notify(EventClass::String, "setbit", &args[1]);
            }
        }
        None => {
            let fields = || actions.iter().map(|(field, _)| *field);
            let start = fields().map(|field| field.bytes().start).min().unwrap_or(0);
            let end = fields().map(|field| field.bytes().end).max().unwrap_or(0);
            let part = read(txn, &args[1], start..end)?;
            for field in fields() {
                let within_part = Field { offset: field.offset - 8 * start, ..field };
                replies.push(Reply::Int(within_part.get(&part)));
            }
        }
    }
    Ok(Reply::Array(replies))
}
