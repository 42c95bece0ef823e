//! HyperLogLog, in the string format of Redis and with its hash function and estimator, so that values can be copied
//! between the two and counts are equal. A small one has the sparse form, and a large one the dense form.
//!
//! Each change writes the whole value, which has 12 KiB from about 1,700 items on.

use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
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

/// A string whose header is that of a HyperLogLog.
struct Encoded {
    header: [u8; HEADER_BYTES],
    body: Vec<u8>,
}

impl Encoded {
    fn load(txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<Encoded, Stop> {
        // One more byte is enough to find a longer string invalid.
        let value = txn.value_part(key, entry, 0..HEADER_BYTES + SPARSE_BYTES_MAX + 1)?;
        let invalid = || Fault::coded("WRONGTYPE Key is not a valid HyperLogLog string value.");
        let (header, body) = value.split_first_chunk::<HEADER_BYTES>().ok_or_else(invalid)?;
        let has_known_form = match header[FORM_AT] {
            DENSE => body.len() == DENSE_BYTES,
            SPARSE => true,
            _ => false,
        };
        if !header.starts_with(MAGIC) || !has_known_form {
            return Err(invalid().into());
        }
        Ok(Encoded { header: *header, body: body.to_vec() })
    }

    /// Returns the count that Redis has left in the header, unless its highest bit marks it as stale.
    fn cached_count(&self) -> Option<i64> {
        self.header.last_chunk().map(|count| i64::from_le_bytes(*count)).filter(|count| *count >= 0)
    }

    fn decode(&self) -> Result<Sketch, Fault> {
        let registers = if self.header[FORM_AT] == DENSE {
            Some(dense_registers(&self.body))
        } else {
            sparse_registers(&self.body)
        };
        Ok(Sketch { registers: registers.ok_or_else(|| Fault::coded("INVALIDOBJ Corrupted HLL object detected"))? })
    }
}

/// Three bytes hold four registers, from the lowest bit on.
fn dense_registers(body: &[u8]) -> Vec<u8> {
    let mut registers = vec![0; REGISTERS];
    for (four, &[low, middle, high]) in registers.as_chunks_mut().0.iter_mut().zip(body.as_chunks().0) {
        *four = [low & 63, (low >> 6 | middle << 2) & 63, (middle >> 4 | high << 4) & 63, high >> 2];
    }
    registers
}

/// The sparse form is a sequence of runs, which must cover the registers exactly.
fn sparse_registers(mut body: &[u8]) -> Option<Vec<u8>> {
    let mut registers = Vec::with_capacity(REGISTERS);
    while let Some(&opcode) = body.split_off_first() {
        let (rank, length) = match opcode {
            // 00llllll: a short run of zeros.
            ..0x40 => (0, usize::from(opcode)),
            // 01llllll llllllll: a long one.
            0x40..0x80 => (0, usize::from(opcode & 63) << 8 | usize::from(*body.split_off_first()?)),
            // 1rrrrrll: a run of one rank.
            0x80.. => ((opcode >> 2 & 31) + 1, usize::from(opcode & 3)),
        };
        let total = registers.len() + length + 1;
        if total > REGISTERS {
            return None;
        }
        registers.resize(total, rank);
    }
    (registers.len() == REGISTERS).then_some(registers)
}

/// The registers, a byte each.
struct Sketch {
    registers: Vec<u8>,
}

impl Sketch {
    fn new() -> Sketch {
        Sketch { registers: vec![0; REGISTERS] }
    }

    /// Returns whether a register has changed.
    fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur_hash_64a(element);
        let rank = ((hash >> INDEX_BITS).trailing_zeros() + 1).min(RANK_MAX as u32) as u8;
        let register = &mut self.registers[hash as usize % REGISTERS];
        let has_changed = rank > *register;
        *register = rank.max(*register);
        has_changed
    }

    fn merge(&mut self, other: &Sketch) {
        for (register, other) in self.registers.iter_mut().zip(&other.registers) {
            *register = (*register).max(*other);
        }
    }

    /// The cached count is marked as stale, because PFCOUNT is a read here and cannot fill it in.
    fn encode(&self) -> Vec<u8> {
        let (form, body) = self.sparse_body().map_or_else(|| (DENSE, self.dense_body()), |body| (SPARSE, body));
        let mut header = [0; HEADER_BYTES];
        header[..FORM_AT].copy_from_slice(MAGIC);
        header[FORM_AT] = form;
        header[HEADER_BYTES - 1] = 0x80;
        [&header[..], &body].concat()
    }

    /// See [`sparse_registers`]. Returns `None` if the dense form is due.
    fn sparse_body(&self) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        for run in self.registers.chunk_by(|one, next| one == next) {
            let last = run.len() - 1;
            match run[0] {
                0 if last < 0x40 => body.push(last as u8),
                0 => body.extend([0x40 | (last >> 8) as u8, last as u8]),
                rank @ ..=SPARSE_RANK_MAX => {
                    body.extend(run.chunks(4).map(|part| 0x80 | (rank - 1) << 2 | (part.len() - 1) as u8))
                }
                _ => return None,
            }
            if HEADER_BYTES + body.len() > WRITTEN_SPARSE_BYTES_MAX {
                return None;
            }
        }
        Some(body)
    }

    fn dense_body(&self) -> Vec<u8> {
        let mut body = vec![0; DENSE_BYTES];
        let (threes, _) = body.as_chunks_mut();
        let (fours, _) = self.registers.as_chunks();
        for (three, &[first, second, third, fourth]) in threes.iter_mut().zip(fours) {
            *three = [first | second << 6, second >> 2 | third << 4, third >> 4 | fourth << 2];
        }
        body
    }

    /// The improved estimator from Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017),
    /// algorithm 6.
    fn estimate(&self) -> i64 {
        let mut histogram = [0_u32; 64];
        for rank in &self.registers {
            histogram[usize::from(*rank)] += 1;
        }
        let count = |rank: usize| f64::from(histogram[rank]);
        let m = REGISTERS as f64;
        let mut z = m * tau(1.0 - count(RANK_MAX) / m);
        for rank in (1..RANK_MAX).rev() {
            z = 0.5 * (z + count(rank));
        }
        z += m * sigma(count(0) / m);
        (0.5 / std::f64::consts::LN_2 * m * m / z).round() as i64
    }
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
        None => Sketch::new(),
    };
    let mut has_changed = entry.is_none();
    for element in args.from(2) {
        has_changed |= sketch.add(element);
    }
    if has_changed {
        txn.put(key, sketch.encode(), entry.map_or(0, |entry| entry.expires_at))?;
        txn.notify(EventClass::String, "pfadd", key);
    }
    Ok(Reply::Int(has_changed.into()))
}

/// Merges the keys of a command, and returns the expiry field of the first.
fn union(txn: &mut Txn<'_>, args: &Args<'_>) -> Result<(Sketch, u64), Stop> {
    let keys: Vec<&[u8]> = args.from(1).collect();
    let mut union = Sketch::new();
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
        return Ok(Reply::Int(union.estimate()));
    }
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Int(0)) };
    let encoded = Encoded::load(txn, &args[1], &entry)?;
    let count = match encoded.cached_count() {
        Some(count) => count,
        None => encoded.decode()?.estimate(),
    };
    Ok(Reply::Int(count))
}

fn pfmerge<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (union, expires_at) = union(txn, args)?;
    txn.put(&args[1], union.encode(), expires_at)?;
    txn.notify(EventClass::String, "pfadd", &args[1]);
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests;
