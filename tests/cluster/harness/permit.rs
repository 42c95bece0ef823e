//! Allocates ports that collide neither with other tests in this process nor with other test processes. Also limits the
//! number of concurrent clusters, because a node starved of CPU looks like a dead one.

use parking_lot::{Condvar, Mutex};
use std::net::{TcpListener, UdpSocket};

/// Maximum number of concurrent clusters. Two cores suffice, because nodes are mostly idle.
const CLUSTERS_MAX: usize = 8;
/// Number of peer ports per cluster.
const BLOCK: u16 = 10;
/// Ports 12000 to 17999: above those of `make cluster`, and below those that the chaos tool takes for its own clusters.
const REGIONS: std::ops::Range<u16> = 4..6;
/// A region holds 1,000 peer ports, then 1,000 client ports, then 1,000 admin ports, matching a node's port offsets.
const REGION: u16 = 3000;

static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

/// Permission to run a cluster, released on drop.
pub(crate) struct ClusterPermit(());

impl ClusterPermit {
    /// Blocks until a permit is free.
    pub(crate) fn acquire() -> ClusterPermit {
        let mut running = RUNNING.lock();
        while *running >= CLUSTERS_MAX {
            ENDED.wait(&mut running);
        }
        *running += 1;
        ClusterPermit(())
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *RUNNING.lock() -= 1;
        ENDED.notify_one();
    }
}

/// Ten peer ports, with their client and admin ports.
pub(crate) struct PortBlock {
    first: u16,
    /// Acts as a cross-process lock on the block, even while its nodes are down. Nothing else uses UDP ports with these
    /// numbers.
    _claim: UdpSocket,
}

impl PortBlock {
    /// Claims a block of free ports.
    pub(crate) fn claim() -> PortBlock {
        for _ in 0..1000 {
            let first = rand::random_range(REGIONS) * REGION + rand::random_range(0..1000 / BLOCK) * BLOCK;
            let Ok(claim) = UdpSocket::bind(("127.0.0.1", first)) else { continue };
            let ports = PortBlock { first, _claim: claim };
            if (0..usize::from(BLOCK)).all(|number| ports.is_free(number)) {
                return ports;
            }
        }
        panic!("no free block of ports was found");
    }

    /// The peer port of a node of the block.
    pub(crate) fn peer(&self, number: usize) -> u16 {
        assert!(number < usize::from(BLOCK), "a block has ports for {BLOCK} nodes");
        self.first + number as u16
    }

    fn is_free(&self, number: usize) -> bool {
        [0, 1000, 2000].into_iter().all(|offset| TcpListener::bind(("127.0.0.1", self.peer(number) + offset)).is_ok())
    }
}
