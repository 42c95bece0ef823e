//! Commands on the bits of a string. Bit 0 is the highest bit of the first byte, and a string reads as zeros beyond its end.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::commands::strings::{TOO_LONG, value_and_expiry};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{POINT, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, check_key};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::BITOP_BYTES_MAX;
use crate::service::reply::Reply;
use apexkv_client::protocol::Command as Metric;
use apexkv_client::user::Need;
use std::ops::{Range, RangeInclusive};

pub(super) static TABLE: &[Command] = &[
    Command::new("getbit", 3, KeySpec::First, POINT, getbit),
    Command::new("setbit", 4, KeySpec::First, WRITE, setbit),
    Command::new("bitcount", -2, KeySpec::First, READ, bitcount).counted_as(Metric::Get),
    Command::new("bitpos", -3, KeySpec::First, READ, bitpos).counted_as(Metric::Get),
    Command::new("bitop", -4, KeySpec::Custom(|args, visit| args.from(2).for_each(visit)), WRITE, bitop),
    Command::new("bitfield", -2, KeySpec::First, WRITE, |txn, args| bitfield(txn, args, true)),
    Command::new("bitfield_ro", -2, KeySpec::First, READ, |txn, args| bitfield(txn, args, false)).counted_as(Metric::Get),
];

/// A source of BITOP counts as this many accesses to elements. Reading even a short value may verify a record of several MiB.
const READ_WORK: usize = 16;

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
            _ => return Err("Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.".into()),
        };
        let offset = offset.strip_prefix(b"#").map_or_else(|| bit_offset(offset, 1), |index| bit_offset(index, bits))?;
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
        if self.is_signed { -1 << (self.bits - 1)..=(1 << (self.bits - 1)) - 1 } else { 0..=(1 << self.bits) - 1 }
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
        let window = self.window(string) & !mask | i128::from(number) << self.shift() & mask;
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

/// Runs `change` on the value of a key, after padding it with zeros to `length` bytes. `change` returns whether it has changed anything.
fn update(txn: &mut Txn<'_>, key: &[u8], length: usize, change: impl FnOnce(&mut [u8]) -> bool) -> Result<(), Stop> {
    txn.require(Need::Write(key))?;
    let (mut value, expires_at) = value_and_expiry(txn, key)?.unwrap_or_default();
    if length > txn.value_bytes_max(key) {
        return Err(TOO_LONG.into());
    }
    let grows = length > value.len();
    value.resize(length.max(value.len()), 0);
    if change(&mut value) || grows { txn.put(key, value, expires_at) } else { Ok(()) }
}

/// Returns these bytes of a key's value, as far as it has them.
fn read(txn: &mut Txn<'_>, key: &[u8], bytes: Range<usize>) -> Result<Vec<u8>, Stop> {
    txn.get(key)?.map_or(Ok(Vec::new()), |entry| txn.value_part(key, &entry, bytes))
}

fn getbit<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let field = Field::bit(&args[2])?;
    Ok(Reply::Int(Field { offset: field.offset % 8, ..field }.get(&read(txn, &args[1], field.bytes())?)))
}

fn setbit<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (field, mut old) = (Field::bit(&args[2])?, 0);
    let new = parse_integer(&args[3]).filter(|bit| matches!(bit, 0 | 1)).ok_or("bit is not an integer or out of range")?;
    update(txn, &args[1], field.bytes().end, |value| {
        old = field.get(value);
        field.set(value, new);
        old != new
    })?;
    Ok(Reply::Int(old))
}

/// Parses the optional `BYTE` or `BIT` at the end of a command into the bits of that unit.
fn unit(args: &Args<'_>, at: usize) -> Result<i64, Fault> {
    match () {
        () if args.len() <= at || args.is(at, "BYTE") => Ok(8),
        () if args.is(at, "BIT") => Ok(1),
        () => Err(SYNTAX.into()),
    }
}

/// Converts inclusive positions, in units of `unit` bits, to a range of bits. Negative positions count from the end.
fn bit_range(entry: &KeyEntry, first: i64, last: i64, unit: i64) -> Range<usize> {
    let length = entry.len() as i64 * 8 / unit;
    let index = |position: i64| if position < 0 { (length + position).max(0) } else { position };
    let (start, end) = (index(first), index(last).min(length - 1) + 1);
    if start < end { (start * unit) as usize..(end * unit) as usize } else { 0..0 }
}

/// Returns the bytes that a range of bits touches, XORed with `flip`, and with the bits outside the range cleared.
fn masked(txn: &mut Txn<'_>, (key, entry): (&[u8], &KeyEntry), bits: &Range<usize>, flip: u8) -> Result<Vec<u8>, Stop> {
    let mut value = txn.value_part(key, entry, bits.start / 8..bits.end.div_ceil(8))?;
    value.iter_mut().for_each(|byte| *byte ^= flip);
    if let Some(last) = value.len().checked_sub(1) {
        value[0] &= 0xff >> (bits.start % 8);
        value[last] &= 0xff << (bits.end.next_multiple_of(8) - bits.end);
    }
    Ok(value)
}

fn bitcount<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    // As in Redis 7.0, the arguments are not checked if the key is missing.
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Int(0)) };
    let (first, last) = match args.len() {
        2 => (0, -1),
        4 | 5 => (integer(&args[2])?, integer(&args[3])?),
        _ => return Err(SYNTAX.into()),
    };
    let bits = if last < first && first < 0 { 0..0 } else { bit_range(&entry, first, last, unit(args, 4)?) };
    let bytes = masked(txn, (&args[1], &entry), &bits, 0)?;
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
    let (first, unit, last) = (args.get(3).map(integer).transpose()?, unit(args, 5)?, args.get(4).map(integer).transpose()?);
    let bits = bit_range(&entry, first.unwrap_or(0), last.unwrap_or(-1), unit);
    let bytes = masked(txn, (&args[1], &entry), &bits, if seeks_zero { 0xff } else { 0 })?;
    Ok(match bytes.iter().position(|byte| *byte != 0) {
        Some(at) => Reply::count(8 * (bits.start / 8 + at) + bytes[at].leading_zeros() as usize),
        // Without a last position, the zeros after the string count.
        None if seeks_zero && last.is_none() && !bits.is_empty() => Reply::count(bits.end),
        None => Reply::Int(-1),
    })
}

fn bitop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    args.from(2).try_for_each(|key| check_key(key, &txn.shared.limits))?;
    // Each takes the result so far and a source, which may be shorter.
    let combine: fn(&mut [u8], &[u8]) = match &*args.option(1) {
        "AND" => |result, source| {
            result.iter_mut().zip(source).for_each(|(byte, other)| *byte &= other);
            result[source.len()..].fill(0);
        },
        "OR" => |result, source| result.iter_mut().zip(source).for_each(|(byte, other)| *byte |= other),
        "NOT" if args.len() > 4 => return Err("BITOP NOT must be called with a single source key.".into()),
        "XOR" | "NOT" => |result, source| result.iter_mut().zip(source).for_each(|(byte, other)| *byte ^= other),
        _ => return Err(SYNTAX.into()),
    };
    let sources = args.from(3).map(|key| Ok((key, txn.get(key)?))).collect::<Result<Vec<_>, Stop>>()?;
    let length = sources.iter().filter_map(|(_, entry)| entry.as_ref().map(KeyEntry::len)).max().unwrap_or(0);
    if length * sources.len() > BITOP_BYTES_MAX {
        let count = sources.len();
        return Err(format!("BITOP combines at most {BITOP_BYTES_MAX} bytes, not {count} keys of up to {length}; use several steps").into());
    }
    let mut result = vec![if args.is(1, "AND") || args.is(1, "NOT") { 0xff } else { 0 }; length];
    for (key, entry) in sources {
        txn.charge(if entry.is_some() { READ_WORK } else { 0 }, 0)?;
        combine(&mut result, &entry.map(|entry| txn.value(key, &entry)).transpose()?.unwrap_or_default());
    }
    if length == 0 { txn.remove(&args[2]) } else { txn.put(&args[2], result, 0) }?;
    Ok(Reply::count(length))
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
    let (mut actions, mut overflow, mut at) = (Vec::new(), Overflow::Wrap, 2);
    while at < args.len() {
        let field = || Field::parse(&args[at + 1], &args[at + 2]);
        let (action, count) = match (&*args.option(at), args.len() - at) {
            ("GET", 3..) => (Some((field()?, Action::Get)), 3),
            ("SET", 4..) => (Some((field()?, Action::Set(integer(&args[at + 3])?, overflow))), 4),
            ("INCRBY", 4..) => (Some((field()?, Action::Increment(integer(&args[at + 3])?, overflow))), 4),
            ("OVERFLOW", 2..) => {
                overflow = match &*args.option(at + 1) {
                    "WRAP" => Overflow::Wrap,
                    "SAT" => Overflow::Saturate,
                    "FAIL" => Overflow::Fail,
                    _ => return Err("Invalid OVERFLOW type specified".into()),
                };
                (None, 2)
            }
            _ => return Err(SYNTAX.into()),
        };
        actions.extend(action);
        at += count;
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
    let (actions, mut replies) = (parse_actions(args)?, Vec::new());
    let mut perform_all = |value: &mut [u8]| {
        let mut has_changed = false;
        for (field, action) in &actions {
            let before = field.window(value);
            replies.push(perform(value, *field, *action));
            has_changed |= field.window(value) != before;
        }
        has_changed
    };
    // As in Redis, the string grows even for a change that fails.
    match actions.iter().filter(|(_, action)| !matches!(action, Action::Get)).map(|(field, _)| field.bytes().end).max() {
        Some(_) if !may_write => return Err("BITFIELD_RO only supports the GET subcommand".into()),
        Some(length) => update(txn, &args[1], length, perform_all)?,
        None => _ = perform_all(&mut read(txn, &args[1], 0..usize::MAX)?),
    }
    Ok(Reply::Array(replies))
}
