//! Checks whether local ports are free, and finds free ones. A port is checked by binding it briefly.

use super::members::NodeConfig;
use crate::arguments::{ADMIN_PORT_OFFSET, CLIENT_PORT_OFFSET, ETCD_PORT_OFFSET};
use crate::error::Error;
use rand::RngExt;
use std::io;
use std::net::{TcpListener, ToSocketAddrs};

/// Range of peer ports for scratch clusters. The ports derived from them stay below the ephemeral port range.
const SCRATCH_PORTS: std::ops::Range<u16> = 20_000..28_000;
const TRIES_MAX: u32 = 1_000;

/// Returns the error from binding `port`, or `None` if it is free on every address of `host`.
fn bind_error(host: &str, port: u16) -> Result<Option<io::Error>, Error> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let addresses = (bare, port).to_socket_addrs().map_err(|error| Error::local(format!("resolve {host}"), error))?;
    for address in addresses {
        match TcpListener::bind(address) {
            Ok(_) => {}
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

/// Finds peer ports on 127.0.0.1 whose derived ports are also free. Another process may still take one before the nodes
/// start.
pub(crate) fn find_free(count: usize) -> Result<Vec<u16>, Error> {
    let mut rng = rand::rng();
    let mut ports = Vec::new();
    // Keep the ports bound until all are found, so that no two nodes get the same one.
    let mut held = Vec::new();
    for _ in 0..TRIES_MAX {
        if ports.len() == count {
            break;
        }
        let port = rng.random_range(SCRATCH_PORTS);
        let all = [port, port + CLIENT_PORT_OFFSET, port + ADMIN_PORT_OFFSET, port + ETCD_PORT_OFFSET];
        let bound: io::Result<Vec<TcpListener>> =
            all.iter().map(|port| TcpListener::bind(("127.0.0.1", *port))).collect();
        if let Ok(listeners) = bound {
            held.extend(listeners);
            ports.push(port);
        }
    }
    if ports.len() < count {
        let range = format!("{} to {}", SCRATCH_PORTS.start, SCRATCH_PORTS.end + ETCD_PORT_OFFSET);
        return Err(Error::Usage(format!(
            "there are not enough free ports from {range} on 127.0.0.1: stop processes that listen there"
        )));
    }
    Ok(ports)
}

#[cfg(test)]
mod tests;
