//! The number that matches a reply to its request.

/// The sequence number of a request on its connection.
pub type Slot = u64;
