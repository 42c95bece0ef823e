//! Handles corruption found by any thread while the node runs. It is logged, counted, shown in STATUS and recorded in the manifest, so that
//! the next start repairs it from the other nodes. Until then the node keeps running and refuses reads of corrupt values. Once the other
//! nodes can help, it restarts itself (`replica/restart.rs`). Reporting never blocks.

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
        if reported.len() >= REPORTED_MAX || !reported.insert(text.clone()) {
            return;
        }
        drop(reported);
        let remedy = if position.latest().is_sole_voter() {
            "no other voter has the data, so reads of it fail: restore a backup, or promote a learner that has it and restart this node"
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
mod tests {
    use super::*;
    use crate::error::Error;
    use crate::runtime::mailbox::unbounded;

    #[test]
    fn each_corrupt_offset_is_reported_once() {
        let (writer, jobs) = unbounded();
        let (inbox, events) = unbounded::<Event<()>>();
        let metrics = Arc::new(Metrics::default());
        let report = reporter(writer, inbox, Arc::clone(&metrics), Arc::default());
        let error = |offset| Error::Corrupt { file: "00000007.log".to_owned(), offset, reason: "rotten".to_owned() };
        (0..100).for_each(|_| [5, 6].into_iter().for_each(|offset| report(&error(offset))));
        assert_eq!((jobs.len(), metrics.damage_found.get()), (2, 2));
        for offset in ["5", "6"] {
            let Ok(Event::Damaged(text)) = events.try_recv() else { panic!("no report for offset {offset}") };
            let parts = ["found at 20", "00000007.log is corrupt at offset ", offset, "restarts itself"];
            assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        }
        assert!(events.is_empty());
    }
}
