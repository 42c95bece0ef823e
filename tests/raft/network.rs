//! The packets in flight between members. Each ordered pair has two queues, control and bulk. The network delivers
//! nothing by itself: a test takes packets out one by one, in any order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use apexkv::raft::NodeId;

use super::host::Packet;

/// One direction of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The bulk link carries entries; the control link carries all other messages.
    pub(crate) bulk: bool,
}

/// The packets in flight, and the links that are partitioned.
#[derive(Clone, Debug, Default)]
pub(crate) struct Network {
    queues: BTreeMap<Link, VecDeque<Packet>>,
    partitioned: BTreeSet<Link>,
}

impl Network {
    /// Queues a packet, or drops it if its link is partitioned. Returns whether it was queued.
    pub(crate) fn send(&mut self, packet: Packet) -> bool {
        let (from, to) = (packet.envelope.from, packet.envelope.to);
        let link = Link { from, to, bulk: packet.envelope.message.is_bulk() };
        let open = !self.partitioned.contains(&link);
        if open {
            self.queues.entry(link).or_default().push_back(packet);
        }
        open
    }

    /// Returns the links with packets in flight.
    pub(crate) fn busy(&self) -> Vec<Link> {
        self.queues.iter().filter(|(_, queue)| !queue.is_empty()).map(|(link, _)| *link).collect()
    }

    /// Returns the packets in flight on a link, oldest first.
    pub(crate) fn queue(&self, link: Link) -> impl Iterator<Item = &Packet> {
        self.queues.get(&link).into_iter().flatten()
    }

    /// Takes the packet at `position` of a link.
    pub(crate) fn take(&mut self, link: Link, position: usize) -> Option<Packet> {
        self.queues.get_mut(&link)?.remove(position)
    }

    /// Drops all packets in flight on a link.
    pub(crate) fn clear(&mut self, link: Link) {
        self.queues.remove(&link);
    }

    /// Drops all current and future packets on a link, until it is healed.
    pub(crate) fn partition(&mut self, link: Link) {
        self.partitioned.insert(link);
        self.clear(link);
    }

    /// Makes the link carry packets again.
    pub(crate) fn heal(&mut self, link: Link) {
        self.partitioned.remove(&link);
    }

    /// Returns whether the link drops all packets.
    pub(crate) fn is_partitioned(&self, link: Link) -> bool {
        self.partitioned.contains(&link)
    }

    /// Makes every link carry packets again.
    pub(crate) fn heal_all(&mut self) {
        self.partitioned.clear();
    }
}

/// Returns the four links between two members.
pub(crate) fn links_between(a: NodeId, b: NodeId) -> [Link; 4] {
    [(a, b, false), (a, b, true), (b, a, false), (b, a, true)].map(|(from, to, bulk)| Link { from, to, bulk })
}
