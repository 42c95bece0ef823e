//! The id of a lease.

use crate::protocol::coordination::LEASED;
use std::fmt;

/// The id of a lease. It is displayed in hexadecimal, as in the keys of locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(u64);

impl LeaseId {
    /// Returns the id with this number; `None` unless it is from 1 to 2^63 - 1.
    pub fn new(id: u64) -> Option<LeaseId> {
        (1..LEASED).contains(&id).then_some(LeaseId(id))
    }

    /// Returns the number.
    pub fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}
