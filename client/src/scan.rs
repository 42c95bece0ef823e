//! Prefix scans: one page, and an iterator over all pages. Every page is validated, so a bad response cannot make the
//! caller loop forever.

use crate::attempt::decode_u64;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{Command, SCAN_COUNT, SCAN_KEYS_ONLY, SCAN_MAX_LIMIT, Status};
use std::collections::VecDeque;
use std::time::Duration;

/// The options of a scan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScanOptions {
    /// The maximum number of pairs in a page; 0 is the server's default. The server may send fewer.
    pub page_limit: u32,
    /// Whether to leave out the values.
    pub keys_only: bool,
    /// If set, this is a stale read: any node may serve it, even without a leader, with data at most this old. See
    /// [`Client::get_recent`].
    pub max_age: Option<Duration>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The key.
    pub key: Vec<u8>,
    /// The version of the value.
    pub version: u64,
    /// The value; empty in a scan of keys only.
    pub value: Vec<u8>,
}

/// One page of a scan. All its pairs come from the same snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// The pairs in byte order of their keys.
    pub pairs: Vec<Pair>,
    /// Whether there are further keys. The next page starts after the last key of this one.
    pub more: bool,
}

/// An iterator over all pairs of a scan. Ends after the first error.
#[derive(Debug)]
pub struct Scan<'a> {
    client: &'a mut Client,
    prefix: Vec<u8>,
    options: ScanOptions,
    page: VecDeque<Pair>,
    after: Vec<u8>,
    more: bool,
}

impl Client {
    /// Returns one page of the keys that start with `prefix`, in byte order, after the key `after` (empty: from the
    /// start). Each page is a consistent snapshot, but different pages may come from different snapshots.
    pub fn scan_page(&mut self, prefix: &[u8], options: ScanOptions, after: &[u8]) -> Result<ScanPage, Error> {
        let flags = if options.keys_only { SCAN_KEYS_ONLY } else { 0 };
        let value = [&options.page_limit.to_le_bytes(), &[flags][..], after].concat();
        let decode = |_, payload: &[u8]| decode_page(payload, prefix, after);
        let page = match options.max_age {
            Some(max_age) => self.peek(prefix, max_age, &value, decode)?,
            None => self.perform(Command::Scan, prefix, &[&value], decode)?,
        };
        self.observe_version(page.pairs.iter().map(|pair| pair.version).max().unwrap_or(0));
        Ok(page)
    }

    /// Iterates over all keys that start with `prefix`. Pages are fetched on demand, and the timeout applies to each
    /// page separately.
    ///
    /// ```
    /// # let node = apexkv_client::testing::MemoryNode::start()?;
    /// # let mut client = apexkv_client::Client::builder().endpoints([node.endpoint()]).build()?;
    /// use apexkv_client::ScanOptions;
    ///
    /// for name in ["user/ada", "user/grace", "visits"] {
    ///     client.set(name.as_bytes(), b"1")?;
    /// }
    /// let pairs = client.scan(b"user/", ScanOptions::default()).collect::<Result<Vec<_>, _>>()?;
    /// assert_eq!(pairs.len(), 2);
    /// assert_eq!(pairs[0].key, b"user/ada");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn scan(&mut self, prefix: &[u8], options: ScanOptions) -> Scan<'_> {
        Scan { client: self, prefix: prefix.to_vec(), options, page: VecDeque::new(), after: Vec::new(), more: true }
    }

    /// Returns the number of keys that start with `prefix`, from one snapshot, in a time that hardly depends on that
    /// number. A node of release 0.1.0 cannot count, so there the client scans the keys.
    pub fn count(&mut self, prefix: &[u8]) -> Result<u64, Error> {
        let decode = |_, payload: &[u8]| {
            decode_u64(payload).ok_or_else(|| format!("a count of {} bytes instead of 8", payload.len()))
        };
        match self.perform(Command::Scan, prefix, &[&[0; 4], &[SCAN_COUNT]], decode) {
            // If the node has rejected the prefix rather than the flag, the scan fails for the same reason.
            Err(Error::Refused { status: Status::BadRequest, .. }) => {
                let options = ScanOptions { page_limit: SCAN_MAX_LIMIT, keys_only: true, max_age: None };
                let mut count = 0;
                for pair in self.scan(prefix, options) {
                    pair?;
                    count += 1;
                }
                Ok(count)
            }
            result => result,
        }
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Result<Pair, Error>> {
        if self.page.is_empty() && self.more {
            let page = match self.client.scan_page(&self.prefix, self.options, &self.after) {
                Ok(page) => page,
                Err(error) => {
                    self.more = false;
                    return Some(Err(error));
                }
            };
            self.more = page.more;
            self.page = page.pairs.into();
            if let Some(last) = self.page.back() {
                self.after.clone_from(&last.key);
            }
        }
        self.page.pop_front().map(Ok)
    }
}

/// Decodes a page. Rejects keys without `prefix`, keys that are not strictly ascending from `after`, and an empty page
/// with `more` set.
#[doc(hidden)]
pub fn decode_page(payload: &[u8], prefix: &[u8], after: &[u8]) -> Result<ScanPage, String> {
    let (more, mut rest) = match payload.split_first() {
        Some((0, rest)) => (false, rest),
        Some((1, rest)) => (true, rest),
        _ => return Err("a SCAN page without a valid first byte".to_owned()),
    };
    let mut pairs: Vec<Pair> = Vec::new();
    while !rest.is_empty() {
        let (pair, tail) = split_pair(rest).ok_or_else(|| format!("a SCAN page truncated in pair {}", pairs.len()))?;
        let before = pairs.last().map_or(after, |pair| pair.key.as_slice());
        if !pair.key.starts_with(prefix) || pair.key.as_slice() <= before {
            return Err(format!("a SCAN page with pair {} out of order or without the prefix", pairs.len()));
        }
        pairs.push(pair);
        rest = tail;
    }
    if more && pairs.is_empty() {
        return Err("an empty SCAN page that announces more".to_owned());
    }
    Ok(ScanPage { pairs, more })
}

fn split_pair(bytes: &[u8]) -> Option<(Pair, &[u8])> {
    let (key_length, rest) = bytes.split_first_chunk()?;
    let (value_length, rest) = rest.split_first_chunk()?;
    let (version, rest) = rest.split_first_chunk()?;
    let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_length) as usize)?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_length) as usize)?;
    Some((Pair { key: key.to_vec(), version: u64::from_le_bytes(*version), value: value.to_vec() }, rest))
}

#[cfg(test)]
mod tests;
