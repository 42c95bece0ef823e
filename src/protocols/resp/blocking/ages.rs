//! The ages of the receipts. Every node counts them, in any role, so that a new leader does not start over. Time counts
//! only while there is a leader, because no receipt can be removed without one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Default)]
struct ReceiptAge {
    age: Duration,
    /// Whether the time before this process first saw the receipt has been looked up.
    is_complete: bool,
}

/// By the key of the receipt.
#[derive(Default)]
pub(super) struct ReceiptAges(BTreeMap<Box<[u8]>, ReceiptAge>);

impl ReceiptAges {
    /// Notes which receipts exist, `elapsed` after the last call.
    pub(super) fn advance(&mut self, present: BTreeSet<Box<[u8]>>, elapsed: Duration) {
        self.0.retain(|key, _| present.contains(key));
        for receipt in self.0.values_mut() {
            receipt.age += elapsed;
        }
        for key in present {
            self.0.entry(key).or_default();
        }
    }

    /// Returns the receipts that are older than `limit`. `stored_age` reads the age from a receipt, which matters if it
    /// is older than this process. Nearly all receipts are gone before that is called.
    pub(super) fn overdue(
        &mut self,
        limit: Duration,
        stored_age: impl Fn(&[u8]) -> Option<Duration>,
    ) -> Vec<Box<[u8]>> {
        let mut overdue = Vec::new();
        for (key, receipt) in &mut self.0 {
            if !receipt.is_complete && !receipt.age.is_zero() {
                receipt.is_complete = true;
                receipt.age = receipt.age.max(stored_age(key).unwrap_or_default());
            }
            if receipt.age > limit {
                overdue.push(key.clone());
            }
        }
        overdue
    }

    /// Lets a receipt wait once more, because its item could not be pushed back.
    pub(super) fn postpone(&mut self, key: &[u8]) {
        if let Some(receipt) = self.0.get_mut(key) {
            receipt.age = Duration::ZERO;
        }
    }
}

#[cfg(test)]
mod tests;
