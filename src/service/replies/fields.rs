//! A stored value that is a list of byte strings, each after its length (4 bytes): the fields of a stream's entry.

use crate::service::fault::Fault;
use crate::storage::index::store::Checked;

/// Returns the fields, up to the first that is malformed.
pub(crate) fn fields_in(mut value: &[u8]) -> impl Iterator<Item = &[u8]> + Clone {
    std::iter::from_fn(move || {
        let (length, rest) = value.split_first_chunk()?;
        let (field, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        value = rest;
        Some(field)
    })
}

pub(crate) fn count_fields(value: &[u8]) -> Result<usize, Fault> {
    let (count, bytes) = fields_in(value).fold((0, 0), |(count, bytes), field| (count + 1, bytes + field.len()));
    if count * size_of::<u32>() + bytes < value.len() {
        return Err(Fault::failed("an element of the stream is malformed; remove the key, or restore a backup"));
    }
    Ok(count)
}

pub(crate) fn split_fields(value: &[u8]) -> Result<Vec<&[u8]>, Fault> {
    let mut fields = Vec::with_capacity(count_fields(value)?);
    fields.extend(fields_in(value));
    Ok(fields)
}

/// Such a value, verified, with all that an encoder needs to announce its length.
#[derive(Clone, Debug)]
pub(crate) struct PinnedFields {
    pub(crate) value: Checked,
    pub(crate) count: usize,
    /// The bytes of all fields, and the decimal digits of their lengths.
    pub(crate) text_bytes: usize,
}

impl PinnedFields {
    pub(crate) fn new(value: Checked, fields: &[&[u8]]) -> PinnedFields {
        let text_bytes = fields.iter().map(|field| field.len() + field.len().max(1).ilog10() as usize + 1).sum();
        PinnedFields { value, count: fields.len(), text_bytes }
    }
}
