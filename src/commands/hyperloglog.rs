//! HyperLogLog, in the string format of Redis and with its hash function and estimator, so that values can be copied
//! between the two and counts are equal. A small one has the sparse form, and a large one the dense form.
//!
//! Each change writes the whole value, which has 12 KiB from about 1,700 items on.

use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, EntryValue, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::event_list::EventClass;
use apexkv_client::user::Need;

pub(super) static TABLE: &[Command] = &[
    Command::new("pfadd", -2, KeySpec::First, WRITE, pfadd),
    Command::new("pfcount", -2, KeySpec::All, READ, pfcount),
    Command::new("pfmerge", -2, KeySpec::All, WRITE, pfmerge),
];

/// The low bits of a hash choose the register.
const INDEX_BITS: u32 = 14;
const REGISTERS: usize = 1 << INDEX_BITS;
/// A register holds the largest rank seen: the position of the lowest set bit in the rest of a hash, from 1.
const RANK_MAX: usize = 64 - INDEX_BITS as usize + 1;
/// The header is the magic, the form, 3 unused bytes, and a cached count of 8 bytes.
const HEADER_BYTES: usize = 16;
const MAGIC: &[u8; 4] = b"HYLL";
const FORM_AT: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
/// The dense form has 6 bits for each register.
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// The sparse form has at most 2 bytes for each register.
const SPARSE_BYTES_MAX: usize = REGISTERS * 2;
/// The sparse form is written up to this length with its header, which is the default of Redis, and up to this rank.
const WRITTEN_SPARSE_BYTES_MAX: usize = 3_000;
const SPARSE_RANK_MAX: u8 = 32;
/// Merging a key takes about as long as this many accesses to elements.
const MERGE_WORK: usize = 64;

/// The number of registers with each rank.
type Histogram = [u32; 64];
/// The number of a register, and its rank.
type Register = (u16, u8);

/// A string whose header is that of a HyperLogLog.
struct Encoded(Vec<u8>);

impl Encoded {
    fn load(txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<Encoded, Stop> {
        // One more byte is enough to find a longer string invalid.
        let value = txn.value_part(key, entry, 0..HEADER_BYTES + SPARSE_BYTES_MAX + 1)?;
        let has_known_form = match value.get(FORM_AT) {
            Some(&DENSE) => value.len() == HEADER_BYTES + DENSE_BYTES,
            Some(&SPARSE) => value.len() >= HEADER_BYTES,
            _ => false,
        };
        if !value.starts_with(MAGIC) || !has_known_form {
            return Err(Fault::coded("WRONGTYPE Key is not a valid HyperLogLog string value.").into());
        }
        Ok(Encoded(value))
    }

    /// Returns the count that Redis has left in the header, unless its highest bit marks it as stale.
    fn cached_count(&self) -> Option<i64> {
        self.0[..HEADER_BYTES].last_chunk().map(|count| i64::from_le_bytes(*count)).filter(|count| *count >= 0)
    }

    fn decode(self) -> Result<Sketch, Fault> {
        if self.0[FORM_AT] == DENSE {
            return Ok(Sketch::Dense(self.0));
        }
        let registers = sparse_registers(&self.0[HEADER_BYTES..]);
        registers.map(Sketch::Sparse).ok_or_else(|| Fault::coded("INVALIDOBJ Corrupted HLL object detected"))
    }
}

/// The cached count is marked as stale, because PFCOUNT is a read here and cannot fill it in.
fn header(form: u8) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..FORM_AT].copy_from_slice(MAGIC);
    header[FORM_AT] = form;
    header[HEADER_BYTES - 1] = 0x80;
    header
}

/// In the dense form, three bytes hold four registers, from the lowest bit on.
fn unpack([low, middle, high]: [u8; 3]) -> [u8; 4] {
    [low & 63, (low >> 6 | middle << 2) & 63, (middle >> 4 | high << 4) & 63, high >> 2]
}

fn pack([first, second, third, fourth]: [u8; 4]) -> [u8; 3] {
    [first | second << 6, second >> 2 | third << 4, third >> 4 | fourth << 2]
}

/// The sparse form is a sequence of runs, which must cover the registers exactly.
fn sparse_registers(mut body: &[u8]) -> Option<Vec<Register>> {
    let mut registers = Vec::with_capacity(body.len());
    let mut start = 0;
    while let Some(&opcode) = body.split_off_first() {
        let (rank, length) = match opcode {
            // 00llllll: a short run of zeros.
            ..0x40 => (0, u16::from(opcode)),
            // 01llllll llllllll: a long one.
            0x40..0x80 => (0, u16::from(opcode & 63) << 8 | u16::from(*body.split_off_first()?)),
            // 1rrrrrll: a run of one rank.
            0x80.. => ((opcode >> 2 & 31) + 1, u16::from(opcode & 3)),
        };
        let end = start + length + 1;
        if usize::from(end) > REGISTERS {
            return None;
        }
        if rank > 0 {
            registers.extend((start..end).map(|number| (number, rank)));
        }
        start = end;
    }
    (usize::from(start) == REGISTERS).then_some(registers)
}

/// The reverse of [`sparse_registers`], with a header. Returns `None` if the dense form is due.
fn sparse_value(registers: &[Register]) -> Option<Vec<u8>> {
    let add_zeros = |value: &mut Vec<u8>, count: u16| match count.checked_sub(1) {
        None => {}
        Some(last @ ..0x40) => value.push(last as u8),
        Some(last) => value.extend([0x40 | (last >> 8) as u8, last as u8]),
    };
    let mut value = header(SPARSE).to_vec();
    let mut end = 0;
    for run in registers.chunk_by(|&(number, rank), next| *next == (number + 1, rank)) {
        let (start, rank) = run[0];
        if rank > SPARSE_RANK_MAX {
            return None;
        }
        add_zeros(&mut value, start - end);
        value.extend(run.chunks(4).map(|part| 0x80 | (rank - 1) << 2 | (part.len() - 1) as u8));
        end = start + run.len() as u16;
    }
    add_zeros(&mut value, REGISTERS as u16 - end);
    (value.len() <= WRITTEN_SPARSE_BYTES_MAX).then_some(value)
}

fn register_of(element: &[u8]) -> Register {
    let hash = murmur_hash_64a(element);
    let rank = ((hash >> INDEX_BITS).trailing_zeros() + 1).min(RANK_MAX as u32) as u8;
    ((hash % REGISTERS as u64) as u16, rank)
}

/// The registers of one key.
enum Sketch {
    /// The registers above 0, in order.
    Sparse(Vec<Register>),
    /// The whole value, with its header.
    Dense(Vec<u8>),
}

impl Sketch {
    fn dense(registers: &[Register]) -> Sketch {
        let mut sketch = Sketch::Dense(vec![0; HEADER_BYTES + DENSE_BYTES]);
        for register in registers {
            sketch.raise(*register);
        }
        sketch
    }

    /// Gives a register at least this rank. Returns whether that is a change.
    fn raise(&mut self, (number, rank): Register) -> bool {
        match self {
            Sketch::Dense(value) => {
                let three = &mut value[HEADER_BYTES..].as_chunks_mut().0[usize::from(number / 4)];
                let mut four = unpack(*three);
                if four[usize::from(number % 4)] >= rank {
                    return false;
                }
                four[usize::from(number % 4)] = rank;
                *three = pack(four);
            }
            Sketch::Sparse(registers) => {
                match registers.binary_search_by_key(&number, |(number, _)| *number) {
                    Ok(at) if registers[at].1 >= rank => return false,
                    Ok(at) => registers[at] = (number, rank),
                    Err(at) => registers.insert(at, (number, rank)),
                }
                if registers.len() > WRITTEN_SPARSE_BYTES_MAX {
                    *self = Sketch::dense(registers);
                }
            }
        }
        true
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Sketch::Sparse(registers) => sparse_value(&registers).unwrap_or_else(|| Sketch::dense(&registers).encode()),
            Sketch::Dense(mut value) => {
                value[..HEADER_BYTES].copy_from_slice(&header(DENSE));
                value
            }
        }
    }

    fn histogram(&self) -> Histogram {
        match self {
            Sketch::Dense(value) => count_ranks(value[HEADER_BYTES..].as_chunks().0.iter().copied().map(unpack)),
            Sketch::Sparse(registers) => {
                let mut histogram = [0; 64];
                histogram[0] = (REGISTERS - registers.len()) as u32;
                for (_, rank) in registers {
                    histogram[usize::from(*rank)] += 1;
                }
                histogram
            }
        }
    }
}

/// The registers of several keys, a byte each.
struct Union(Vec<[u8; 4]>);

impl Union {
    fn new() -> Union {
        Union(vec![[0; 4]; REGISTERS / 4])
    }

    fn merge(&mut self, sketch: &Sketch) {
        match sketch {
            Sketch::Dense(value) => {
                for (four, three) in self.0.iter_mut().zip(value[HEADER_BYTES..].as_chunks().0) {
                    for (own, rank) in four.iter_mut().zip(unpack(*three)) {
                        *own = rank.max(*own);
                    }
                }
            }
            Sketch::Sparse(registers) => {
                for &(number, rank) in registers {
                    let own = &mut self.0.as_flattened_mut()[usize::from(number)];
                    *own = rank.max(*own);
                }
            }
        }
    }

    fn sketch(&self) -> Sketch {
        let raised = (0..).zip(self.0.as_flattened().iter().copied()).filter(|(_, rank)| *rank > 0);
        let registers: Vec<Register> = raised.take(WRITTEN_SPARSE_BYTES_MAX + 1).collect();
        if registers.len() <= WRITTEN_SPARSE_BYTES_MAX {
            return Sketch::Sparse(registers);
        }
        let threes: Vec<_> = self.0.iter().copied().map(pack).collect();
        Sketch::Dense([&header(DENSE)[..], threes.as_flattened()].concat())
    }
}

/// Neighbours often have the same rank. With a histogram for each of the four, their additions overlap.
fn count_ranks(fours: impl Iterator<Item = [u8; 4]>) -> Histogram {
    let mut histograms = [[0_u32; 64]; 4];
    for four in fours {
        for (histogram, rank) in histograms.iter_mut().zip(four) {
            let count = &mut histogram[usize::from(rank)];
            *count = count.wrapping_add(1);
        }
    }
    std::array::from_fn(|rank| histograms.iter().map(|histogram| histogram[rank]).sum())
}

/// The improved estimator from Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017),
/// algorithm 6.
fn estimate(histogram: &Histogram) -> i64 {
    let count = |rank: usize| f64::from(histogram[rank]);
    let m = REGISTERS as f64;
    let mut z = m * tau(1.0 - count(RANK_MAX) / m);
    for rank in (1..RANK_MAX).rev() {
        z = 0.5 * (z + count(rank));
    }
    z += m * sigma(count(0) / m);
    (0.5 / std::f64::consts::LN_2 * m * m / z).round() as i64
}

/// The correction for registers that are still 0.
fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let mut weight = 1.0;
    let mut sum = x;
    loop {
        x *= x;
        let next = sum + x * weight;
        if next == sum {
            return sum;
        }
        weight *= 2.0;
        sum = next;
    }
}

/// The correction for registers that are saturated.
fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let mut weight = 0.5;
    let mut sum = 1.0 - x;
    loop {
        x = x.sqrt();
        let next = sum - (1.0 - x) * (1.0 - x) * weight;
        if next == sum {
            return sum / 3.0;
        }
        weight *= 0.5;
        sum = next;
    }
}

/// Austin Appleby's MurmurHash64A, with the seed of Redis.
fn murmur_hash_64a(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    let scale = |word: u64| word.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let fold = |word: u64| word ^ word >> 47;
    let (words, rest) = bytes.as_chunks();
    let mut hash = SEED ^ scale(bytes.len() as u64);
    for word in words {
        hash = scale(hash ^ scale(fold(scale(u64::from_le_bytes(*word)))));
    }
    if !rest.is_empty() {
        hash = scale(hash ^ rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    fold(scale(fold(hash)))
}

fn pfadd<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    txn.require(Need::Write(key))?;
    let entry = txn.get(key)?;
    let mut sketch = match &entry {
        Some(entry) => {
            let encoded = Encoded::load(txn, key, entry)?;
            if args.len() == 2 {
                return Ok(Reply::Int(0));
            }
            encoded.decode()?
        }
        None => Sketch::Sparse(Vec::new()),
    };
    let mut has_changed = entry.is_none();
    for element in args.from(2) {
        has_changed |= sketch.raise(register_of(element));
    }
    if has_changed {
        txn.put(key, sketch.encode(), entry.map_or(0, |entry| entry.expires_at))?;
        txn.notify(EventClass::String, "pfadd", key);
    }
    Ok(Reply::Int(has_changed.into()))
}

/// Merges the keys of a command, and returns the expiry field of the first.
fn union(txn: &mut Txn<'_>, args: &Args<'_>) -> Result<(Union, u64), Stop> {
    let keys: Vec<&[u8]> = args.from(1).collect();
    let mut union = Union::new();
    let (_, entries) = txn.get_all(&keys)?;
    let expires_at = entries[0].as_ref().map_or(0, |entry| entry.expires_at);
    for (key, entry) in keys.into_iter().zip(entries) {
        if let Some(entry) = entry {
            txn.charge(MERGE_WORK, 0)?;
            let encoded = txn.briefly(|txn| Encoded::load(txn, key, &entry.string()?))?;
            union.merge(&encoded.decode()?);
        }
    }
    Ok((union, expires_at))
}

fn pfcount<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.len() > 2 {
        let (union, _) = union(txn, args)?;
        return Ok(Reply::Int(estimate(&count_ranks(union.0.into_iter()))));
    }
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Int(0)) };
    let stored_key = txn.stored_key(&args[1])?;
    let is_applied = matches!(entry.value, EntryValue::Stored(_));
    if let Some(count) = txn.shared.estimates.get(&stored_key, entry.version) {
        return Ok(Reply::Int(count));
    }
    let encoded = Encoded::load(txn, &args[1], &entry)?;
    let count = match encoded.cached_count() {
        Some(count) => count,
        None => estimate(&encoded.decode()?.histogram()),
    };
    if is_applied {
        txn.shared.estimates.remember(&stored_key, entry.version, count);
    }
    Ok(Reply::Int(count))
}

fn pfmerge<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (union, expires_at) = union(txn, args)?;
    txn.put(&args[1], union.sketch().encode(), expires_at)?;
    txn.notify(EventClass::String, "pfadd", &args[1]);
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests;
