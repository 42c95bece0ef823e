//! What read commands need besides the keys: patterns, and the last polls of stream consumers.

pub(crate) mod glob;
pub(crate) mod polls;
