//! Builds the benchmark's requests. Each frame is encoded once; only the key numbers are patched before each use.

use super::keys::Rng;
use super::options::{BenchOptions, Workload};
use apexkv_client::protocol::{Command, LARGEST_KEY, LARGEST_VALUE, TXN_BYTES_MAX, encode_request};
use apexkv_client::{Error, Transaction};

const PREFIX: &[u8] = b"bench:";
/// The key that all connections increment.
const COUNTER: &[u8] = b"bench:counter";

/// Whether a request writes or reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// Any write of the workload.
    Set,
    Get,
}

/// An encoded request.
#[derive(Clone, Debug)]
struct FrameTemplate {
    bytes: Vec<u8>,
    /// The byte range of each key number. The keys of one request have consecutive numbers.
    digits: Vec<std::ops::Range<usize>>,
}

/// The request templates of a workload. Each thread has its own copy.
#[derive(Clone, Debug)]
pub(crate) struct RequestGenerator {
    workload: Workload,
    /// Percentage of GETs in a mixed load.
    reads: u64,
    keys: u64,
    set: FrameTemplate,
    get: FrameTemplate,
}

impl RequestGenerator {
    pub(crate) fn new(options: &BenchOptions) -> Result<RequestGenerator, Error> {
        let digits = (options.keys - 1).checked_ilog10().unwrap_or(0) as usize + 1;
        let key_min = PREFIX.len() + digits;
        let BenchOptions { key_size, value_size, .. } = *options;
        if key_size < key_min as u64 || key_size > LARGEST_KEY as u64 {
            let reason = format!(
                "--key-size {key_size} does not fit; {} keys need {key_min} to {LARGEST_KEY} bytes each",
                options.keys
            );
            return Err(Error::Usage(reason));
        }
        if value_size > LARGEST_VALUE as u64 {
            return Err(Error::Usage(format!(
                "--value-size {value_size} is too large; a value has at most {LARGEST_VALUE} bytes"
            )));
        }
        let mut key = vec![b'0'; key_size as usize];
        key[..PREFIX.len()].copy_from_slice(PREFIX);
        // Random bytes, which no layer can compress.
        let mut rng = Rng::new(0);
        let value: Vec<u8> = (0..value_size).map(|_| rng.next() as u8).collect();
        let set = match options.workload {
            Workload::Incr => FrameTemplate::new(Command::Update, COUNTER, &[1, 1, 0, 0, 0, 0, 0, 0, 0], &key),
            workload if workload == Workload::Txn || options.ttl.is_some() => {
                FrameTemplate::new(Command::Txn, b"", &transaction(options, &key, &value)?, &key)
            }
            _ => FrameTemplate::new(Command::Set, &key, &value, &key),
        };
        let get = FrameTemplate::new(Command::Get, &key, &[], &key);
        Ok(RequestGenerator { workload: options.workload, reads: options.reads(), keys: options.keys, set, get })
    }

    /// Picks the kind of the next request.
    pub(crate) fn next(&self, rng: &mut Rng) -> RequestKind {
        match self.workload {
            Workload::Set | Workload::Incr | Workload::Txn => RequestKind::Set,
            Workload::Get => RequestKind::Get,
            Workload::Mixed if rng.next() % 100 < self.reads => RequestKind::Get,
            Workload::Mixed => RequestKind::Set,
        }
    }

    /// Returns the request for key `number`. A transaction also uses the following keys.
    pub(crate) fn frame(&mut self, operation: RequestKind, number: u64) -> &[u8] {
        let frame = match operation {
            RequestKind::Set => &mut self.set,
            RequestKind::Get => &mut self.get,
        };
        for (digits, number) in frame.digits.iter().zip(number..) {
            let mut rest = number % self.keys;
            for digit in frame.bytes[digits.clone()].iter_mut().rev() {
                *digit = b'0' + (rest % 10) as u8;
                rest /= 10;
            }
        }
        &frame.bytes
    }
}

impl FrameTemplate {
    /// Encodes a request, and records every occurrence of `numbered` in it as a key whose number is patched.
    fn new(command: Command, key: &[u8], value: &[u8], numbered: &[u8]) -> FrameTemplate {
        let mut bytes = Vec::new();
        encode_request(&mut bytes, command, key, &[value]);
        let matches = bytes.windows(numbered.len()).enumerate().filter(|(_, window)| *window == numbered);
        let digits = matches.map(|(at, _)| at + PREFIX.len()..at + numbered.len()).collect();
        FrameTemplate { bytes, digits }
    }
}

/// Encodes a TXN that sets `--keys-per-txn` keys.
fn transaction(options: &BenchOptions, key: &[u8], value: &[u8]) -> Result<Vec<u8>, Error> {
    let count = options.keys_per_txn();
    let bytes = 17 + key.len() + value.len();
    if count as u64 > options.keys || (count > 1 && count * bytes > TXN_BYTES_MAX) {
        let reason = format!("a transaction cannot write {count} of {} keys with {bytes} bytes for each", options.keys);
        return Err(Error::Usage(format!("{reason}; lower --keys-per-txn or --value-size, or raise --keys")));
    }
    let mut transaction = Transaction::new();
    for _ in 0..count {
        transaction = match options.ttl {
            Some(ttl) => transaction.set_for(key, value, ttl),
            None => transaction.set(key, value),
        };
    }
    Ok(transaction.encode())
}

#[cfg(test)]
mod tests;
