//! Handles to the outbound links: a control and a bulk link for each peer, and its forwarding links.

use crate::error::Result;
use crate::net::stream::SocketInUse;
use crate::peers::direct_send::{DirectSend, SendOutcome};
use crate::peers::forward_link::ForwardLinks;
use crate::peers::registry::Severable;
use crate::peers::wire::messages;
use crate::raft::NodeId;
use crate::replica::actions::Outgoing;
use crate::replica::event::ReplicaMessage;
use crate::replica::read_lease::shared::ReadLeaseMessage;
use crate::runtime::mailbox::Sender;
use crate::storage::files::membership::MembershipEntry;
use crate::storage::log::LogSlice;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

/// Maximum bytes of records in a direct send. Larger messages go through the worker.
const DIRECT_BYTES: u64 = 32 << 10;

/// An item in a worker's queue.
#[derive(Debug)]
pub(crate) enum LinkWork {
    Send(Outgoing),
    Note(ReplicaMessage),
    ReadLease(ReadLeaseMessage),
    /// Send this node's newest stats.
    Stats,
    /// Send the next batch of SCAN cursors.
    Cursors,
    Members(MembershipEntry),
    /// Send the tail of a partially written message.
    Finish,
    /// The connection with this attempt number has closed.
    Ended(u64),
}

impl LinkWork {
    /// Whether later messages must be queued after this item instead of being sent directly.
    pub(crate) fn blocks_direct_sends(&self) -> bool {
        !matches!(self, LinkWork::Ended(_))
    }
}

/// The handle through which other threads send on an outbound link.
#[derive(Clone)]
pub(crate) struct LinkHandle {
    pub(crate) queue: Sender<LinkWork>,
    /// Serializes writes to the connection.
    pub(crate) direct: Arc<DirectSend>,
    /// Whether there is a connection. Only a hint: the worker drops messages that were queued after the connection
    /// closed.
    pub(crate) connected: Arc<AtomicBool>,
    /// Whether the process at the other end of the connection understands crash reports.
    pub(crate) takes_crash_reports: Arc<AtomicBool>,
    /// Whether the worker waits for [`LinkWork::Cursors`]. The queue holds at most one such item.
    pub(crate) awaits_cursors: Arc<AtomicBool>,
    /// The queue was too full for [`LinkWork::Cursors`].
    pub(crate) has_missed_cursors: Arc<AtomicBool>,
    /// The socket in use.
    pub(crate) socket: SocketInUse,
    /// The link is closed permanently, because the peer has left the cluster or this node is stopping.
    pub(crate) ended: Arc<AtomicBool>,
}

impl LinkHandle {
    pub(crate) fn new(queue: Sender<LinkWork>) -> LinkHandle {
        LinkHandle {
            queue,
            direct: Arc::default(),
            connected: Arc::default(),
            takes_crash_reports: Arc::default(),
            awaits_cursors: Arc::default(),
            has_missed_cursors: Arc::default(),
            socket: Arc::default(),
            ended: Arc::default(),
        }
    }

    /// Closes the link permanently and makes its worker exit.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::SeqCst);
        if let Some(socket) = &*self.socket.lock() {
            socket.sever();
        }
        let _ = self.queue.try_send(LinkWork::Ended(0));
    }

    /// Sends a message directly or queues it for the worker. Returns false if there is no connection or the queue is
    /// full.
    pub(crate) fn send(&self, outgoing: Outgoing) -> bool {
        if !self.connected.load(Ordering::SeqCst) {
            return false;
        }
        let small = outgoing.records.iter().all(LogSlice::is_staged)
            && outgoing.records.iter().map(LogSlice::bytes).sum::<u64>() <= DIRECT_BYTES;
        let outcome =
            if small { self.direct.try_send(|out| encode(&outgoing, out).is_ok()) } else { SendOutcome::Nothing };
        match outcome {
            SendOutcome::Complete => true,
            SendOutcome::Partial => self.queue.try_send(LinkWork::Finish).is_ok(),
            SendOutcome::Nothing => self.enqueue(LinkWork::Send(outgoing)),
        }
    }

    /// Makes the worker look for cursors. If the queue is full, the worker retries after its next write.
    pub(crate) fn send_cursors(&self) {
        if self.awaits_cursors.swap(false, Ordering::SeqCst) && !self.enqueue(LinkWork::Cursors) {
            self.awaits_cursors.store(true, Ordering::SeqCst);
            self.has_missed_cursors.store(true, Ordering::SeqCst);
        }
    }

    /// Queues an item for the worker. Returns false if the queue is full.
    pub(crate) fn enqueue(&self, work: LinkWork) -> bool {
        self.direct.add_queued();
        let queued = self.queue.try_send(work).is_ok();
        if !queued {
            self.direct.remove_queued(1);
        }
        queued
    }
}

/// Appends a message and its records to `buffer`.
pub(crate) fn encode(outgoing: &Outgoing, buffer: &mut Vec<u8>) -> Result<()> {
    messages::encode(buffer, &outgoing.envelope, |out| {
        for slice in &outgoing.records {
            slice.write_to(out)?;
        }
        Ok(())
    })
}

pub(crate) struct PeerLinks {
    /// For votes, heartbeats, ReadIndex rounds and all replies.
    pub(crate) control: LinkHandle,
    pub(crate) bulk: LinkHandle,
    pub(crate) forward: Arc<ForwardLinks>,
    /// Wake the two workers from their backoff.
    pub(crate) kicks: [Sender<()>; 2],
    pub(crate) threads: Mutex<Vec<JoinHandle<()>>>,
}

impl PeerLinks {
    /// Makes the workers redial immediately.
    fn kick(&self) {
        for kick in &self.kicks {
            // A full channel already holds a wake-up.
            let _ = kick.try_send(());
        }
    }

    /// Closes all links to this peer permanently. Their threads exit soon.
    pub(crate) fn end(&self) {
        self.control.end();
        self.bulk.end();
        self.forward.end();
        self.kick();
    }
}

/// All outbound links. The lock is held only while the table is read or changed.
#[derive(Default)]
pub(crate) struct OutboundLinks(pub(crate) RwLock<BTreeMap<NodeId, Arc<PeerLinks>>>);

impl OutboundLinks {
    pub(crate) fn of(&self, peer: NodeId) -> Option<Arc<PeerLinks>> {
        self.0.read().get(&peer).cloned()
    }

    pub(crate) fn all(&self) -> Vec<(NodeId, Arc<PeerLinks>)> {
        self.0.read().iter().map(|(peer, links)| (*peer, Arc::clone(links))).collect()
    }

    /// Queues this node's stats for the chosen peers, if they are connected.
    pub(crate) fn send_stats(&self, is_chosen: impl Fn(NodeId) -> bool) {
        for (peer, links) in self.all() {
            if is_chosen(peer) && links.control.connected.load(Ordering::SeqCst) {
                links.control.enqueue(LinkWork::Stats);
            }
        }
    }

    pub(crate) fn send_cursors(&self) {
        for links in self.0.read().values() {
            links.bulk.send_cursors();
        }
    }

    /// Makes the workers redial this peer immediately.
    pub(crate) fn kick(&self, peer: NodeId) {
        if let Some(links) = self.of(peer) {
            links.kick();
        }
    }

    /// Closes all links and joins their threads.
    pub(crate) fn stop(&self) {
        let all = std::mem::take(&mut *self.0.write());
        for links in all.values() {
            links.end();
        }
        for links in all.values() {
            let threads = std::mem::take(&mut *links.threads.lock());
            for thread in threads {
                let _ = thread.join();
            }
        }
    }
}
