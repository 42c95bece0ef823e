//! Determines the id of a node started without `--id`, so that all nodes of a cluster can share one configuration.

use crate::config::data_dir::owner;
use crate::config::{Flags, NO_ID};
use crate::error::{Error, Result};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};

/// Returns this node's id: `--id`, otherwise the id stored in `--data-dir`, otherwise the only entry of `--peers` that
/// is this machine. The inner error means "try again later": it lists the names that do not resolve yet.
pub fn find(flags: &Flags) -> Result<std::result::Result<String, String>> {
    if let Some(id) = &flags.id {
        return Ok(Ok(id.clone()));
    }
    if let Some(directory) = &flags.data_dir
        && let Some(id) = owner(directory)?
    {
        return Ok(Ok(id));
    }
    let mut own = Vec::new();
    let mut unknown = Vec::new();
    for peer in &flags.peers {
        match peer.to_socket_addrs().map(|mut addresses| addresses.any(is_local)) {
            Ok(true) => own.push(peer.as_str()),
            Ok(false) => {}
            Err(_) => unknown.push(peer.as_str()),
        }
    }
    let peers = flags.peers.join(", ");
    match own[..] {
        [id] => Ok(Ok(id.to_owned())),
        [] if !unknown.is_empty() => Ok(Err(format!(
            "cannot tell yet which node of --peers this is: {} does not resolve; specifying --id HOST:PORT avoids the \
             lookup",
            unknown.join(", ")
        ))),
        [] if peers.is_empty() => Err(Error::Config(NO_ID.to_owned())),
        [] => Err(Error::Config(format!(
            "cannot tell which node this is: no entry of --peers ({peers}) is an address of this machine; specify --id \
             HOST:PORT"
        ))),
        [first, ..] => Err(Error::Config(format!(
            "cannot tell which node this is: {} are all on this machine; specify --id, for instance --id {first}",
            own.join(", ")
        ))),
    }
}

/// Returns whether this machine has the address, by trying to bind a socket to it.
fn is_local(mut address: SocketAddr) -> bool {
    address.set_port(0);
    UdpSocket::bind(address).is_ok()
}

/// Returns a warning if the node `id` listens only on loopback while other members are on other machines. This is
/// common on Debian, which maps a machine's own name to 127.0.1.1. `own` holds this node's addresses, and `members`
/// those of all members.
pub fn unreachable(id: &str, own: &[IpAddr], members: &[IpAddr]) -> Option<String> {
    let first = own.first()?;
    let (host, _) = id.rsplit_once(':')?;
    let is_unreachable = own.iter().all(IpAddr::is_loopback) && members.iter().any(|member| !member.is_loopback());
    is_unreachable.then(|| {
        format!(
            "{host} resolves to {first} here, where no other node can connect: use --listen 0.0.0.0, or correct \
             /etc/hosts"
        )
    })
}

#[cfg(test)]
mod tests;
