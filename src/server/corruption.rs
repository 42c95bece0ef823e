//! Handles corruption found by any thread while the node runs. It is logged, counted, shown in STATUS and recorded in
//! the manifest, so that the next start repairs it from the other nodes. Until then the node keeps running and refuses
//! reads of corrupt values. Once the other nodes can help, it restarts itself (`replica/restart.rs`). Reporting never
//! blocks.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::runtime::mailbox::Sender;
use parking_lot::{Condvar, Mutex};

use crate::storage::log::jobs::Job;

use crate::error::OnCorruption;
use crate::replica::event::Event;
use crate::replica::position::PublishedPosition;
use crate::runtime::metrics::Metrics;

/// Tracks whether the manifest durably records that corruption was found.
#[derive(Debug, Default)]
pub(super) struct CorruptionFlag {
    is_durable: Mutex<bool>,
    changed: Condvar,
}

impl CorruptionFlag {
    /// Signals that the manifest update is durable.
    pub(super) fn set(&self) {
        *self.is_durable.lock() = true;
        self.changed.notify_all();
    }

    /// Blocks until the manifest update is durable or `timeout` elapses.
    pub(super) fn wait(&self, timeout: Duration) {
        let mut is_durable = self.is_durable.lock();
        self.changed.wait_while_for(&mut is_durable, |is_durable| !*is_durable, timeout);
    }
}

/// Maximum number of distinct reports. More would add nothing if a whole disk fails.
const REPORTED_MAX: usize = 1000;

/// Returns the callback through which all threads report corruption.
pub(super) fn reporter<C: Send + 'static>(
    writer: Sender<Job>,
    inbox: Sender<Event<C>>,
    metrics: Arc<Metrics>,
    position: Arc<PublishedPosition>,
) -> OnCorruption {
    let reported = Mutex::new(HashSet::new());
    Arc::new(move |error| {
        let text = error.to_string();
        let mut reported = reported.lock();
        if reported.len() >= REPORTED_MAX || reported.contains(&text) {
            return;
        }
        reported.insert(text.clone());
        drop(reported);
        let remedy = if position.latest().is_sole_voter() {
            "no other voter has the data, so reads of it fail: restore a backup, or promote a learner that has it and \
             restart this node"
        } else {
            "check the disk; this node restarts itself and repairs the data as soon as the other nodes can supply it"
        };
        metrics.damage_found.increment();
        log::error!(target: "damage", "{text}; {remedy}");
        // A closed queue means that the process is exiting.
        let _ = writer.send(Job::Distrust);
        let found = humantime::format_rfc3339_seconds(SystemTime::now());
        let _ = inbox.send(Event::Damaged(format!("found at {found}: {text}; {remedy}")));
    })
}

#[cfg(test)]
mod tests;
