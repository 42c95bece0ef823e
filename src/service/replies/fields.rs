//! A stored value that is a list of byte strings, each after its length (4 bytes): the fields of a stream's entry.

use crate::service::fault::Fault;
use crate::storage::index::store::Checked;

pub(crate) fn split_fields(mut value: &[u8]) -> Result<Vec<&[u8]>, Fault> {
    let malformed = || Fault::failed("an element of the stream is malformed; remove the key, or restore a backup");
    let mut fields = Vec::new();
    while !value.is_empty() {
        let (length, rest) = value.split_first_chunk().ok_or_else(malformed)?;
        let (field, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or_else(malformed)?;
        fields.push(field);
        value = rest;
    }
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
