//! Checks whether local ports are free, and finds free ones. A port is checked by binding it briefly.

use super::members::NodeConfig;
use crate::arguments::{ADMIN_PORT_OFFSET, CLIENT_PORT_OFFSET, ETCD_PORT_OFFSET};
use crate::error::Error;
use rand::RngExt;
use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};

/// Range of peer ports for scratch clusters. The ports derived from them stay below the ephemeral port range.
const SCRATCH_PORTS: std::ops::Range<u16> = 20_000..28_000;
const TRIES_MAX: u32 = 1_000;

/// Binds without listening. A child process that another thread is starting would keep a listener open for a moment.
fn try_address(address: SocketAddr) -> io::Result<()> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket(family, SocketType::STREAM, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    Ok(bind(&socket, &address)?)
}

/// Returns the error from binding `port`, or `None` if it is free on every address of `host`.
fn bind_error(host: &str, port: u16) -> Result<Option<io::Error>, Error> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let addresses = (bare, port).to_socket_addrs().map_err(|error| Error::local(format!("resolve {host}"), error))?;
    for address in addresses {
        match try_address(address) {
            Ok(()) => {}
            // Ignore an address family that the host does not support, as the server does.
            Err(error) if matches!(error.kind(), io::ErrorKind::AddrNotAvailable | io::ErrorKind::Unsupported) => {}
            Err(error) => return Ok(Some(error)),
        }
    }
    Ok(None)
}

/// Fails if a port of the cluster is in use, naming the first one. `remedy` tells the user how to choose other ports.
pub(crate) fn check_free(members: &[NodeConfig], remedy: &str) -> Result<(), Error> {
    for member in members {
        for (port, purpose) in member.ports() {
            let Some(error) = bind_error(&member.host, port)? else { continue };
            let whose = format!("port {port}, the {purpose} port of node {}", member.id());
            return Err(Error::Usage(match error.kind() {
                io::ErrorKind::AddrInUse => format!(
                    "{whose}, is in use: stop the process that listens there (`ss -ltnp 'sport = :{port}'` names it; \
                     perhaps another cluster is still running), or {remedy}"
                ),
                _ => format!("{whose}, cannot be used: {error}; {remedy}"),
            }));
        }
    }
    Ok(())
}

/// Keeps other scratch clusters off a TCP port, even while its node is down, by holding the UDP port with that number.
pub(crate) struct PortClaim {
    _socket: UdpSocket,
}

fn claim(port: u16) -> io::Result<PortClaim> {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let claim = PortClaim { _socket: UdpSocket::bind(address)? };
    try_address(address)?;
    Ok(claim)
}

/// Finds peer ports on 127.0.0.1 whose derived ports are also free, and claims all of them.
pub(crate) fn find_free(count: usize) -> Result<(Vec<u16>, Vec<PortClaim>), Error> {
    let mut rng = rand::rng();
    let mut ports = Vec::new();
    let mut held = Vec::new();
    for _ in 0..TRIES_MAX {
        if ports.len() == count {
            break;
        }
        let port = rng.random_range(SCRATCH_PORTS);
        let all = [port, port + CLIENT_PORT_OFFSET, port + ADMIN_PORT_OFFSET, port + ETCD_PORT_OFFSET];
        let claims: io::Result<Vec<PortClaim>> = all.into_iter().map(claim).collect();
        if let Ok(claims) = claims {
            held.extend(claims);
            ports.push(port);
        }
    }
    if ports.len() < count {
        let range = format!("{} to {}", SCRATCH_PORTS.start, SCRATCH_PORTS.end + ETCD_PORT_OFFSET);
        return Err(Error::Usage(format!(
            "there are not enough free ports from {range} on 127.0.0.1: stop processes that listen there"
        )));
    }
    Ok((ports, held))
}

#[cfg(test)]
mod tests;
