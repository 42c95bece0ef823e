//! A short sorted list of numbers whose keys are stored elsewhere.
//!
//! Each number is stored with an *abbreviated key*: the bytes of its key that follow the prefix common to the whole
//! run. A search therefore seldom has to fetch a full key, which with a million keys costs one or two cache misses.

use std::cmp::Ordering;

/// A number and its abbreviated key: the `N` bytes after the common prefix of its run, padded with zeros. Of two keys,
/// the lesser never has the greater abbreviation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Element<const N: usize> {
    pub(super) abbrev: [u8; N],
    pub(super) number: u32,
}

/// Numbers in the order of their keys.
#[derive(Debug, Default)]
pub(super) struct SortedRun<const N: usize> {
    /// Length of a prefix that all keys share; not necessarily the longest one.
    pub(super) prefix_len: usize,
    pub(super) elements: Vec<Element<N>>,
}

/// The length of the common prefix of `first` and `key`.
fn common_prefix_len(first: &[u8], key: &[u8]) -> usize {
    if key.starts_with(first) {
        return first.len();
    }
    first.iter().zip(key).take_while(|(first, key)| first == key).count()
}

pub(super) fn abbreviate<const N: usize>(key: &[u8], prefix_len: usize) -> [u8; N] {
    let rest = &key[prefix_len..];
    rest.first_chunk().copied().unwrap_or_else(|| {
        let mut abbrev = [0; N];
        abbrev[..rest.len()].copy_from_slice(rest);
        abbrev
    })
}

/// Compares two abbreviations as numbers, without a branch.
#[allow(clippy::big_endian_bytes, reason = "such numbers sort like their bytes")]
fn is_less<const N: usize>(one: &[u8; N], other: &[u8; N]) -> bool {
    let halves = |abbrev: &[u8; N]| {
        let mut padded = [[0; 16]; 2];
        padded.as_flattened_mut()[..N].copy_from_slice(abbrev);
        padded.map(u128::from_be_bytes)
    };
    let [one_high, one_low] = halves(one);
    let [other_high, other_low] = halves(other);
    (one_high < other_high) | ((one_high == other_high) & (one_low < other_low))
}

/// Counts the elements with a lesser abbreviation. A binary search would wait for one cache miss after the other. Each
/// step of this search looks at several elements, whose misses overlap.
fn count_less<const N: usize>(elements: &[Element<N>], abbrev: &[u8; N]) -> usize {
    const PARTS: usize = 8;
    let mut start = 0;
    let mut length = elements.len();
    while length >= PARTS {
        let step = length / PARTS;
        let passed = (1..PARTS).filter(|part| is_less(&elements[start + part * step - 1].abbrev, abbrev)).count();
        start += passed * step;
        length -= (PARTS - 1) * step;
    }
    start + elements[start..start + length].iter().filter(|element| is_less(&element.abbrev, abbrev)).count()
}

impl<const N: usize> SortedRun<N> {
    /// Builds a run of these numbers, with the given capacity.
    pub(super) fn of<'a>(
        numbers: impl Iterator<Item = u32>,
        capacity: usize,
        key_of: &impl Fn(u32) -> &'a [u8],
    ) -> Self {
        let mut elements = Vec::with_capacity(capacity);
        elements.extend(numbers.map(|number| Element { abbrev: [0; N], number }));
        let mut run = Self { prefix_len: 0, elements };
        run.recompute_prefix(key_of);
        run
    }

    pub(super) fn first(&self) -> u32 {
        self.elements[0].number
    }

    /// Recomputes the common prefix and all abbreviated keys.
    pub(super) fn recompute_prefix<'a>(&mut self, key_of: &impl Fn(u32) -> &'a [u8]) {
        let ends = self.elements.first().zip(self.elements.last());
        let prefix_len = ends.map_or(0, |(first, last)| common_prefix_len(key_of(first.number), key_of(last.number)));
        self.set_prefix_len(prefix_len, key_of);
    }

    /// Sets the length of the common prefix and recomputes all abbreviated keys.
    fn set_prefix_len<'a>(&mut self, prefix_len: usize, key_of: &impl Fn(u32) -> &'a [u8]) {
        self.prefix_len = prefix_len;
        for element in &mut self.elements {
            element.abbrev = abbreviate(key_of(element.number), prefix_len);
        }
    }

    /// Prepares the run for a new key, shortening the common prefix if necessary. Returns the element for the new key.
    fn admit<'a>(&mut self, number: u32, key_of: &impl Fn(u32) -> &'a [u8]) -> Element<N> {
        let key = key_of(number);
        let prefix_len = match self.elements.first() {
            Some(first) => common_prefix_len(&key_of(first.number)[..self.prefix_len], key),
            None => key.len(),
        };
        if prefix_len != self.prefix_len {
            self.set_prefix_len(prefix_len, key_of);
        }
        Element { abbrev: abbreviate(key, prefix_len), number }
    }

    /// Number of keys that are less than `key`.
    pub(super) fn position<'a>(&self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]) -> usize {
        let Some(first) = self.elements.first() else { return 0 };
        let begin = &key[..key.len().min(self.prefix_len)];
        match begin.cmp(&key_of(first.number)[..self.prefix_len]) {
            Ordering::Less => return 0,
            Ordering::Greater => return self.elements.len(),
            Ordering::Equal => {}
        }
        let abbrev = abbreviate(key, self.prefix_len);
        let from = count_less(&self.elements, &abbrev);
        // Usually none or one is alike, and a search of all elements would only miss the CPU's cache.
        let is_alike = |element: &Element<N>| element.abbrev == abbrev;
        let until = if self.elements.get(from + 1).is_some_and(is_alike) { usize::MAX } else { from + 1 };
        let alike = self.elements[from..until.min(self.elements.len())].partition_point(is_alike);
        from + self.elements[from..from + alike].partition_point(|element| key_of(element.number) < key)
    }

    /// The position of the last key that is not greater than `key`, or 0.
    pub(super) fn floor<'a>(&self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]) -> usize {
        let less = self.position(key, key_of);
        let is_alike = |element: &Element<N>| element.abbrev == abbreviate(key, self.prefix_len.min(key.len()));
        match self.elements.get(less) {
            Some(element) if is_alike(element) && key_of(element.number) == key => less,
            _ => less.saturating_sub(1),
        }
    }

    /// Inserts a number at `position`, where its key belongs.
    pub(super) fn insert<'a>(&mut self, position: usize, number: u32, key_of: &impl Fn(u32) -> &'a [u8]) {
        let element = self.admit(number, key_of);
        self.elements.insert(position, element);
    }

    /// Replaces the number at `position` by one whose key belongs there.
    pub(super) fn replace<'a>(&mut self, position: usize, number: u32, key_of: &impl Fn(u32) -> &'a [u8]) {
        self.elements[position] = self.admit(number, key_of);
    }

    pub(super) fn remove(&mut self, position: usize) {
        self.elements.remove(position);
    }
}
