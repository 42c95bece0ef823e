//! Checks what a subscriber received from a publisher of numbered messages. No I/O.
//!
//! * No message arrives twice, and none arrives that was refused or never sent.
//! * Messages arrive in order. Only one with an unknown outcome may be late.
//! * An acknowledged message that was sent after the reply to SUBSCRIBE must arrive, or else the connection must close
//!   before a later message arrives.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PublishFailure {
    Refused,
    Unknown,
}

/// The messages of one publisher, numbered from 0.
#[derive(Debug, Default)]
pub(super) struct Published {
    /// The number of the next message.
    pub(super) count: u64,
    /// The messages that were not acknowledged.
    pub(super) failed: BTreeMap<u64, PublishFailure>,
}

impl Published {
    pub(super) fn last_acknowledged(&self) -> Option<u64> {
        (0..self.count).rev().find(|number| !self.failed.contains_key(number))
    }
}

/// What one subscription has received from one publisher.
#[derive(Debug)]
pub(super) struct Received {
    /// The first message that was sent after the reply to SUBSCRIBE.
    first_due: u64,
    /// The message numbers in arrival order, as ranges of consecutive numbers.
    runs: Vec<Range<u64>>,
}

impl Received {
    pub(super) fn new(first_due: u64) -> Received {
        Received { first_due, runs: Vec::new() }
    }

    pub(super) fn push(&mut self, number: u64) {
        match self.runs.last_mut() {
            Some(run) if run.end == number => run.end = number.saturating_add(1),
            _ => self.runs.push(number..number.saturating_add(1)),
        }
    }

    /// Returns whether the last acknowledged message has arrived, or was sent before the subscription started.
    pub(super) fn is_complete(&self, published: &Published) -> bool {
        published
            .last_acknowledged()
            .is_none_or(|last| last < self.first_due || self.runs.iter().any(|run| run.end > last))
    }

    /// Fails with the first violation. `ended` means that the subscriber saw its connection close.
    pub(super) fn check(&self, published: &Published, ended: bool) -> Result<(), String> {
        let mut arrived = HashSet::new();
        let mut end = 0;
        for number in self.runs.iter().cloned().flatten() {
            if number >= published.count {
                return Err(format!("message {number} arrived, but was never sent"));
            }
            let is_first_arrival = arrived.insert(number);
            if !is_first_arrival {
                return Err(format!("message {number} arrived twice"));
            }
            match published.failed.get(&number) {
                Some(PublishFailure::Refused) => {
                    return Err(format!("message {number} arrived, although PUBLISH was refused"));
                }
                None if number < end => return Err(format!("message {number} arrived after message {}", end - 1)),
                None | Some(PublishFailure::Unknown) => end = end.max(number + 1),
            }
        }
        let due_end = if ended { end } else { published.count };
        match (self.first_due..due_end)
            .find(|number| !arrived.contains(number) && !published.failed.contains_key(number))
        {
            Some(missed) => {
                Err(format!("message {missed} was acknowledged and never arrived, but the connection stayed open"))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
