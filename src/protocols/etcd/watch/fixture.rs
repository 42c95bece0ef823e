//! A stream on any store, without threads, for fuzzing. It checks that a watch never goes back, and sends no event
//! twice.

use super::stream::{Next, Viewer, WatchStream};
use crate::protocols::etcd::messages::{ResponseHeader, WatchResponse};
use crate::protocols::etcd::status::Status;
use crate::service::budgets::memory::Share;
use crate::service::replies::values::Values;
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::store::Store;
use crate::watch::node::{WatchLimits, Watches};
use crate::watch::registry::Watcher;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The time between two turns, so that a few of them reach every timer.
const TURN_MS: u64 = 2_000;

struct Admin(Arc<Store>);

impl Viewer for Admin {
    fn revision(&self) -> u64 {
        self.0.applied()
    }

    fn header(&self, revision: u64) -> ResponseHeader {
        ResponseHeader { revision: revision.cast_signed(), ..ResponseHeader::default() }
    }

    fn check(&self, _: &KeyRange) -> Result<(), Status> {
        Ok(())
    }
}

/// Each turn polls the stream anyway.
impl Watcher for Admin {
    fn wake(&self) {}
}

pub(crate) struct CheckedStream {
    watches: Arc<Watches>,
    /// `None` once it has ended.
    stream: Option<WatchStream<Admin>>,
    now: u64,
    /// For each watch, the revision up to which it has claimed to be complete.
    complete: BTreeMap<i64, i64>,
}

impl CheckedStream {
    pub(crate) fn new(values: &Values) -> CheckedStream {
        let watches =
            Arc::new(Watches::new(values.clone(), 1, Share::new(1 << 20, Arc::default()), WatchLimits::default()));
        let admin = || Admin(Arc::clone(&values.store));
        let stream = Some(WatchStream::new(Arc::clone(&watches), Arc::new(admin()), admin(), false));
        CheckedStream { watches, stream, now: 0, complete: BTreeMap::new() }
    }

    /// Passes a request to the stream, if there is one, and returns the replies that are due.
    pub(crate) fn turn(&mut self, request: Option<&[u8]>) -> Vec<Vec<u8>> {
        self.now += TURN_MS;
        self.watches.note_age(self.now, Some(0));
        while self.watches.has_unread() {
            self.watches.notify();
        }
        if let Some(stream) = &mut self.stream
            && let Some(request) = request
        {
            stream.receive(request, self.now);
        }
        let mut replies = Vec::new();
        while let Some(stream) = &mut self.stream {
            match stream.next(self.now) {
                Next::Send(bytes, _) => replies.push(bytes),
                Next::Wait(Some(until)) if until <= self.now => {}
                Next::Wait(_) => break,
                Next::End(_) => self.stream = None,
            }
        }
        for reply in &replies {
            self.check(&WatchResponse::decode(&reply[..]).expect("the reply is valid protobuf"));
        }
        replies
    }

    fn check(&mut self, reply: &WatchResponse) {
        if reply.created || reply.canceled {
            self.complete.remove(&reply.watch_id);
            return;
        }
        let revision = reply.header.as_ref().expect("a reply has a header").revision;
        let before = self.complete.get(&reply.watch_id).copied().unwrap_or(0);
        let mut revisions = reply.events.iter().flat_map(|event| &event.kv).map(|kv| kv.mod_revision);
        assert!(
            revision >= before && revisions.all(|event| before < event && event <= revision),
            "{reply:?} after {before}"
        );
        if !reply.fragment {
            self.complete.insert(reply.watch_id, revision);
        }
    }
}
