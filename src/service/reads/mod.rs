//! What read commands need besides the keys: patterns, the counts of HyperLogLogs, and
//! the last polls of stream consumers.

pub(crate) mod estimates;
pub(crate) mod glob;
pub(crate) mod polls;
