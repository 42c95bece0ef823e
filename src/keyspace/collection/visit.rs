//! Visits the elements of a collection a page at a time. Keys and values are lent, so an element costs no allocation.

use crate::keyspace::collection::inline::Inline;
use crate::keyspace::elements::{Element, PagePart};
use crate::keyspace::entry::Form;
use crate::keyspace::txn::{EntryValue, Stop, Txn};
use crate::service::replies::format::unreadable;
use crate::service::replies::reply::StoredValue;
use crate::storage::files::reserved::{IdKey, element_prefix};
use crate::storage::index::element_page::{ElementPage, SpanReader};
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// A search first takes this many elements, and then doubles the number up to the maximum.
const FIRST_PAGE: u64 = 16;
const PAGE_MAX: u64 = 512;
/// Reading this many bytes takes about as long as a visit.
const BYTES_PER_VISIT: usize = 256;

/// Which elements are visited, and in which order.
#[derive(Clone, Debug)]
pub(crate) struct Visit {
    ranks: Range<u64>,
    is_reversed: bool,
    first_page: u64,
    /// If set, an inline collection shows all elements with this first byte, in the order in which they were added.
    inline_tag: Option<u8>,
}

impl Visit {
    /// The elements with these ranks, as far as they exist.
    pub(crate) fn all(ranks: Range<u64>) -> Visit {
        Visit { ranks, is_reversed: false, first_page: PAGE_MAX, inline_tag: None }
    }

    /// Like [`Visit::all`], for a visit that often ends early.
    pub(crate) fn search(ranks: Range<u64>) -> Visit {
        Visit { first_page: FIRST_PAGE, ..Visit::all(ranks) }
    }

    /// The first `count` elements, which must be those whose keys begin with `tag`. An inline collection shows them in
    /// the order in which they were added.
    pub(crate) fn as_added(count: u64, tag: u8) -> Visit {
        Visit { inline_tag: Some(tag), ..Visit::all(0..count) }
    }

    pub(crate) fn reversed_if(self, is_reversed: bool) -> Visit {
        Visit { is_reversed, ..self }
    }

    pub(crate) fn count(&self) -> usize {
        self.ranks.end.saturating_sub(self.ranks.start) as usize
    }

    fn next<T>(&self, items: &mut impl DoubleEndedIterator<Item = T>) -> Option<T> {
        if self.is_reversed { items.next_back() } else { items.next() }
    }

    pub(super) fn run(
        self,
        txn: &mut Txn<'_>,
        form: Form,
        visitor: impl FnMut(&mut Txn<'_>, Lent<'_>) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        match form {
            Form::Inline(bytes) => self.run_inline(txn, Inline(&bytes), visitor),
            Form::Large(id) => self.run_large(txn, id, visitor),
        }
    }

    fn run_inline(
        self,
        txn: &mut Txn<'_>,
        inline: Inline<'_>,
        mut visitor: impl FnMut(&mut Txn<'_>, Lent<'_>) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        let mut all = inline.pairs();
        txn.view.count_visits(all.len())?;
        match self.inline_tag {
            Some(tag) => all.retain(|(key, _)| key[0] == tag),
            None => all.sort_unstable_by_key(|(key, _)| *key),
        }
        let mut pairs = all.iter().skip(self.ranks.start as usize).take(self.count());
        while let Some(&(key, value)) = self.next(&mut pairs) {
            if !visitor(txn, Lent { key, source: Source::Inline(value) })? {
                break;
            }
        }
        Ok(())
    }

    fn run_large(
        self,
        txn: &mut Txn<'_>,
        id: u64,
        mut visitor: impl FnMut(&mut Txn<'_>, Lent<'_>) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        let mut left = self.ranks.start..self.ranks.end.min(txn.view.elements(id)?.len()?);
        let mut page = ElementPage::default();
        let mut reader = SpanReader::default();
        let mut page_size = self.first_page;
        while !left.is_empty() {
            let size = page_size.min(left.end - left.start);
            page_size = PAGE_MAX.min(2 * page_size);
            txn.view.count_visits(size as usize)?;
            let start = if self.is_reversed { left.end - size } else { left.start };
            left = if self.is_reversed { left.start..start } else { start + size..left.end };
            let mut parts = txn.view.elements(id)?.fill(start..start + size, &mut page)?.into_iter();
            while let Some(part) = self.next(&mut parts) {
                let mut positions = if let PagePart::Stored(positions) = &part { positions.clone() } else { 0..1 };
                while let Some(at) = self.next(&mut positions) {
                    let (stored_key, source) = match &part {
                        PagePart::Changed(key, value) => (&key[..], Source::Changed(value)),
                        PagePart::Stored(_) => (
                            page.key(at),
                            Source::Stored { page: &page, at, reader: &mut reader, is_reversed: self.is_reversed },
                        ),
                    };
                    if !visitor(txn, Lent { key: &stored_key[size_of::<IdKey>()..], source })? {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }
}

/// An element during its visit.
pub(crate) struct Lent<'a> {
    pub(crate) key: &'a [u8],
    source: Source<'a>,
}

/// Where the value of a visited element is.
enum Source<'a> {
    Inline(&'a [u8]),
    Changed(&'a Arc<Vec<u8>>),
    Stored { page: &'a ElementPage, at: usize, reader: &'a mut SpanReader, is_reversed: bool },
}

impl Lent<'_> {
    /// Returns the length of the value.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        match &self.source {
            Source::Inline(value) => value.len(),
            Source::Changed(value) => value.len(),
            Source::Stored { page, at, .. } => page.value_bytes(*at),
        }
    }

    /// Returns the verified value. The caller must drop it before it reads the next.
    #[inline]
    pub(crate) fn value(&mut self, txn: &mut Txn<'_>) -> Result<Cow<'_, [u8]>, Stop> {
        let (page, at, reader, is_reversed) = match &mut self.source {
            Source::Inline(value) => return Ok(Cow::Borrowed(*value)),
            Source::Changed(value) => {
                txn.view.count_visits(value.len() / BYTES_PER_VISIT)?;
                return Ok(Cow::Borrowed(&value[..]));
            }
            Source::Stored { page, at, reader, is_reversed } => (*page, *at, reader, *is_reversed),
        };
        if page.value_bytes(at) == 0 {
            return Ok(Cow::Borrowed(&[]));
        }
        if !reader.holds(page, at) {
            let Some(span) = page.span_from(at, is_reversed) else {
                return txn.briefly(|txn| Element::of_page(page, at).value(txn)).map(Cow::Owned);
            };
            txn.view.count_visits(span.length() / BYTES_PER_VISIT)?;
            txn.view.admit_pages(&|| page.pages_of(&span))?;
            reader.load(page, span);
        }
        reader.value(page, at).map(Cow::Borrowed).map_err(|error| {
            if let Some(values) = txn.view.values().or_else(|| txn.view.store().ok()) {
                (values.on_damage)(&error);
            }
            Stop::Abort(unreadable(&error))
        })
    }

    /// Returns an element that outlasts the visit. The caller counts its memory.
    pub(crate) fn to_element(&self) -> Element {
        match &self.source {
            Source::Inline(value) => Element::inline((self.key, value)),
            Source::Changed(value) => Element::in_memory(self.key, Arc::clone(value)),
            Source::Stored { page, at, .. } => Element::of_page(page, *at),
        }
    }
}

impl Element {
    fn of_page(page: &ElementPage, at: usize) -> Element {
        Element { stored_key: page.key(at).to_vec(), value: EntryValue::Stored(page.pin(at)) }
    }

    fn in_memory(key: &[u8], value: Arc<Vec<u8>>) -> Element {
        Element { stored_key: [&element_prefix(0), key].concat(), value: EntryValue::InMemory(value) }
    }

    pub(super) fn inline((key, value): (&[u8], &[u8])) -> Element {
        Element::in_memory(key, Arc::new(value.to_vec()))
    }

    /// Returns a copy of the value.
    pub(crate) fn value(&self, txn: &mut Txn<'_>) -> Result<Vec<u8>, Stop> {
        txn.charge(0, self.len())?;
        if self.len() == 0 {
            return Ok(Vec::new());
        }
        match &self.value {
            EntryValue::InMemory(bytes) => Ok(bytes.to_vec()),
            EntryValue::Stored(located) => txn.view.load(&StoredValue {
                key: self.stored_key[..].into(),
                located: located.clone(),
                range: 0..located.value_bytes,
            }),
        }
    }
}
