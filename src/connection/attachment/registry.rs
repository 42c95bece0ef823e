//! The attachments of a node. A connection has one at a time, so an earlier attachment submits nothing after the fence
//! of a later one. The executor therefore needs no fence, and the Raft thread only for the batches that it holds.

use crate::connection::attachment::framing::Framing;
use crate::service::replies::reply_queue::{Closed, ReplyQueue};
use crate::storage::files::origin::RequestId;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct Attachments {
    by_source: Mutex<BTreeMap<u64, OpenAttachment>>,
    ended: Condvar,
}

#[derive(Clone)]
pub(crate) struct OpenAttachment {
    pub(crate) first_id: RequestId,
    pub(crate) framing: Arc<Framing>,
    pub(crate) replies: Arc<ReplyQueue>,
}

impl OpenAttachment {
    fn close(&self) {
        self.framing.detach();
        self.replies.close();
    }
}

impl Attachments {
    /// Closes the connection's earlier attachment, and waits until that has left. Fails at the deadline, or if a later
    /// attachment is open.
    pub(crate) fn enter(&self, own: &OpenAttachment, deadline: Instant) -> Result<(), Closed> {
        let mut by_source = self.by_source.lock();
        while let Some(other) = by_source.get(&own.first_id.source) {
            if other.first_id.number >= own.first_id.number || Instant::now() >= deadline {
                return Err(Closed);
            }
            other.close();
            self.ended.wait_until(&mut by_source, deadline);
        }
        by_source.insert(own.first_id.source, own.clone());
        Ok(())
    }

    /// Removes an attachment once none of its requests is in any queue, or it no longer `leads`.
    pub(crate) fn leave(&self, own: &OpenAttachment, leads: impl Fn() -> bool) {
        while leads() && own.replies.with(|slots| slots.cost() > 0) {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.by_source.lock().remove(&own.first_id.source);
        self.ended.notify_all();
    }
}
