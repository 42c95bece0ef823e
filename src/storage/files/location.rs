//! The location of a record, and the range of entries in a file.

/// The location of a record on disk. It is fixed when the record is appended, and never reused for another record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Location {
    /// Number of the segment.
    pub segment: u32,
    /// Where in the segment the record's header starts.
    pub offset: u32,
    /// Length of the whole record, header included. For the value of a typed put, the index holds the operation's
    /// offset in the record.
    pub bytes: u32,
}

/// The range of entries in a file, and the end of its valid data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::storage) struct Extent {
    /// Index of the first entry; of a data file, the lowest one.
    pub(in crate::storage) first: u64,
    /// Index of the last entry; of a data file, the highest one.
    pub(in crate::storage) last: u64,
    /// Offset at which the valid data ends. Later bytes are ignored.
    pub(in crate::storage) end: u64,
}
