//! The items of a long reply in one buffer, so that an item costs no allocation. Each is a kind (1 byte), a length
//! (4 bytes), and that many bytes.

/// What an item is counted as, besides its bytes. No protocol takes more to frame an item.
pub(crate) const ITEM_BYTES: usize = 16;
/// The longest text of a double.
const DOUBLE_BYTES: usize = 26;
const HEADER_BYTES: usize = 5;
/// A longer buffer grows by an eighth instead of doubling.
const DOUBLED_BYTES_MAX: usize = 256 << 10;

const BYTES: u8 = 0;
const DOUBLE: u8 = 1;
const FIELDS: u8 = 2;
const OTHER: u8 = 3;

/// The reply that the items make up. In the last three, names and values alternate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ListShape {
    #[default]
    Array,
    Set,
    Map,
    Pairs,
    /// An array of pairs in both versions of RESP, like the entries of a stream.
    Entries,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Item<'a> {
    Bytes(&'a [u8]),
    Double(f64),
    /// The array of the fields in this value; see `fields.rs`.
    Fields(&'a [u8]),
    /// The next of [`Packed::others`].
    Other,
}

#[derive(Clone, Debug)]
pub(crate) struct Packed<T> {
    pub(crate) shape: ListShape,
    buffer: Vec<u8>,
    count: usize,
    bytes: usize,
    /// The items that are not in the buffer.
    pub(crate) others: Vec<T>,
}

/// A place between two items.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mark(usize);

/// Returns the kind and the bytes of the first item.
#[inline]
fn first_item(buffer: &[u8]) -> Option<(u8, &[u8])> {
    let (&[kind, length @ ..], rest) = buffer.split_first_chunk::<HEADER_BYTES>()?;
    Some((kind, &rest[..u32::from_le_bytes(length) as usize]))
}

impl<T> Packed<T> {
    pub(crate) fn new(shape: ListShape, capacity: usize) -> Packed<T> {
        Packed { shape, buffer: Vec::with_capacity(capacity), count: 0, bytes: 0, others: Vec::new() }
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns an upper bound of the memory and of the encoding of the items, apart from [`Packed::others`].
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        self.buffer.len()
    }

    #[inline]
    fn append(&mut self, kind: u8, bytes: &[u8], text_bytes: usize) {
        let length = HEADER_BYTES + bytes.len();
        if self.buffer.len() > DOUBLED_BYTES_MAX && self.buffer.capacity() - self.buffer.len() < length {
            self.buffer.reserve_exact(length + self.buffer.len() / 8);
        }
        let mut header = [kind; HEADER_BYTES];
        header[1..].copy_from_slice(&(bytes.len() as u32).to_le_bytes());
        self.buffer.extend_from_slice(&header);
        self.buffer.extend_from_slice(bytes);
        self.count += 1;
        self.bytes += ITEM_BYTES + text_bytes;
    }

    #[inline]
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.append(BYTES, bytes, bytes.len());
    }

    pub(crate) fn push_double(&mut self, number: f64) {
        self.append(DOUBLE, &number.to_le_bytes(), DOUBLE_BYTES);
    }

    /// `value` must consist of `count` fields.
    pub(crate) fn push_fields(&mut self, value: &[u8], count: usize) {
        self.append(FIELDS, value, value.len() + count * ITEM_BYTES / 2);
    }

    pub(crate) fn push_other(&mut self, other: T) {
        self.append(OTHER, &[], 0);
        // The size of `other` covers its framing.
        self.bytes -= ITEM_BYTES - HEADER_BYTES;
        self.others.push(other);
    }

    pub(crate) fn shrink(&mut self) {
        self.buffer.shrink_to(self.bytes);
        self.others.shrink_to_fit();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Item<'_>> {
        let mut rest = &self.buffer[..];
        std::iter::from_fn(move || {
            let (kind, bytes) = first_item(rest)?;
            rest = &rest[HEADER_BYTES + bytes.len()..];
            Some(match kind {
                BYTES => Item::Bytes(bytes),
                DOUBLE => Item::Double(f64::from_le_bytes(*bytes.first_chunk()?)),
                FIELDS => Item::Fields(bytes),
                _ => Item::Other,
            })
        })
    }

    pub(crate) fn end(&self) -> Mark {
        Mark(self.buffer.len())
    }

    /// Removes the items after a mark that fail a test. They must all be byte strings.
    pub(crate) fn retain(&mut self, Mark(mut next): Mark, mut is_kept: impl FnMut(&[u8]) -> bool) {
        let mut end = next;
        while let Some((_, bytes)) = first_item(&self.buffer[next..]) {
            let length = HEADER_BYTES + bytes.len();
            if is_kept(bytes) {
                if end < next {
                    self.buffer.copy_within(next..next + length, end);
                }
                end += length;
            } else {
                self.count -= 1;
                self.bytes -= ITEM_BYTES + bytes.len();
            }
            next += length;
        }
        self.buffer.truncate(end);
    }
}
