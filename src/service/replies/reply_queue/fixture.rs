//! A reply queue for unit tests.

use crate::raft::NodeId;
use crate::service::budgets::memory::ClientMemory;
use crate::service::cluster::node_view::NodeView;
use crate::service::replies::flusher::Flusher;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply_queue::{Outlet, ReplyQueue, ReplySink};
use apexkv_client::protocol::Status;
use parking_lot::Mutex;
use std::io::{self, Write};
use std::sync::Arc;

/// Writes replies as their debug text.
pub(crate) const FORMAT: ReplyFormat =
    ReplyFormat::new(|out, _, reply| write!(out.bytes, "{reply:?};").map_or(Status::Error, |()| Status::Ok), 0);

/// A sink that records what it accepts: everything, unless it is limited.
#[derive(Default)]
pub(crate) struct Collected {
    bytes: Mutex<Vec<u8>>,
    room: Mutex<Option<usize>>,
}

impl Collected {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes.lock()).into_owned()
    }

    /// Makes the sink block after this many more bytes.
    pub(crate) fn accept_only(&self, bytes: usize) {
        *self.room.lock() = Some(bytes);
    }
}

impl ReplySink for Collected {
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        let mut room = self.room.lock();
        let accepted = bytes.len().min(room.unwrap_or(usize::MAX));
        *room = room.map(|room| room - accepted);
        self.bytes.lock().extend_from_slice(&bytes[..accepted]);
        Ok((accepted, accepted > 0))
    }

    fn may_pause(&self) -> bool {
        true
    }

    fn close(&self) {}
}

pub(crate) struct NoCluster;

impl NodeView for NoCluster {
    fn client_address(&self, _: NodeId) -> Option<String> {
        None
    }

    fn status_json(&self) -> String {
        String::new()
    }
}

pub(crate) fn queue(id: u64) -> (Arc<ReplyQueue>, Arc<Collected>) {
    queue_in(id, &ClientMemory::new(1 << 30))
}

pub(crate) fn queue_in(id: u64, memory: &ClientMemory) -> (Arc<ReplyQueue>, Arc<Collected>) {
    let sink = Arc::new(Collected::default());
    (Arc::new(ReplyQueue::new(id, sink.clone(), outlet(memory.clone()))), sink)
}

pub(crate) fn outlet(memory: ClientMemory) -> Arc<Outlet> {
    let flusher = Flusher::new().expect("a descriptor");
    Arc::new(Outlet { metrics: Arc::default(), cluster: Arc::new(NoCluster), memory, flusher })
}
