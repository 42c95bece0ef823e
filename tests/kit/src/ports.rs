//! Ports that no other test takes, in this process or in another.
//!
//! The kernel may give a released port to the next listener. A client that expects a dead node there would then reach
//! the node of another test. So a test never releases a port that it still names.

use rustix::net::sockopt::set_socket_reuseaddr;
use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;

/// Number of peer ports per cluster.
const BLOCK: u16 = 10;
/// Ports 12000 to 17999: above those of `make cluster`, and below those that the chaos tool takes for its own clusters.
const REGIONS: std::ops::Range<u16> = 4..6;
/// A region holds 1,000 peer ports, then 1,000 client ports, then 1,000 admin ports, matching a node's port offsets.
const REGION: u16 = 3000;

/// Returns an address that refuses connections until this process ends.
pub fn dead_endpoint() -> String {
    reserve().to_string()
}

/// Listens on a free port. Once the listener is closed, its address is a [`dead_endpoint`].
pub fn listener() -> TcpListener {
    TcpListener::bind(reserve()).expect("the port is reserved")
}

/// Returns a free address. Until this process ends, only a listener that names the port can get it.
pub fn reserve() -> SocketAddr {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // Each reservation keeps a descriptor. Ignore errors: most test programs need few.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let reservation = bound_socket(0).expect("a port is free");
    let address = getsockname(&reservation).and_then(SocketAddr::try_from).expect("the socket is bound");
    std::mem::forget(reservation);
    address
}

/// Binds without listening. A listener would keep the port from a node even after being closed, for as long as a child
/// process that another thread is starting has a copy of the descriptor.
fn bound_socket(port: u16) -> io::Result<OwnedFd> {
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None)?;
    rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
    set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?;
    Ok(socket)
}

/// Ten peer ports, with their client and admin ports.
pub struct PortBlock {
    first: u16,
    /// Acts as a cross-process lock on the block, even while its nodes are down. Nothing else uses UDP ports with these
    /// numbers.
    _claim: UdpSocket,
}

impl PortBlock {
    /// Claims a block of free ports.
    pub fn claim() -> PortBlock {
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
    pub fn peer(&self, number: usize) -> u16 {
        assert!(number < usize::from(BLOCK), "a block has ports for {BLOCK} nodes");
        self.first + number as u16
    }

    fn is_free(&self, number: usize) -> bool {
        [0, 1000, 2000].into_iter().all(|offset| bound_socket(self.peer(number) + offset).is_ok())
    }
}

#[cfg(test)]
mod tests;
