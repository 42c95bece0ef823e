//! The listening sockets. systemd keeps those for applications while the proxy restarts, so a library that reconnects
//! waits in the backlog. If its connection were refused, RQ would exit, and lose the job that it had just taken.

use crate::error::{Error, Result};
use crate::net::{accept, raw_sockets};
use crate::runtime::notify;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};

/// The listeners that the service manager has passed to this process.
#[derive(Default)]
pub(super) struct Inherited(Vec<TcpListener>);

impl Inherited {
    pub(super) fn take() -> Inherited {
        // If this start fails, or uses other addresses, connections must be refused instead of waiting for ever.
        notify::remove_listeners();
        Inherited(raw_sockets::take_passed_listeners())
    }

    fn listen(&mut self, address: SocketAddr) -> Result<TcpListener> {
        let has_address = |listener: &TcpListener| listener.local_addr().is_ok_and(|own| own == address);
        if let Some(index) = self.0.iter().position(has_address) {
            return Ok(self.0.remove(index));
        }
        // An earlier address may overlap with the new one.
        self.0.retain(|listener| listener.local_addr().is_ok_and(|own| own.is_ipv4() != address.is_ipv4()));
        accept::listen(address)
    }

    /// Some libraries try only the first address of `localhost`, which may be either, whatever this process resolves.
    fn listen_on_loopback(&mut self, port: u16) -> Result<Vec<TcpListener>> {
        let first = self.listen((Ipv4Addr::LOCALHOST, port).into())?;
        let port = first.local_addr().map_err(Error::io("read the listening address"))?.port();
        match self.listen((Ipv6Addr::LOCALHOST, port).into()) {
            Ok(second) => return Ok(vec![first, second]),
            Err(Error::Io { source, .. }) if accept::is_foreign(&source) => {}
            Err(error) => log::warn!(target: "settings", "{error}; applications must connect to 127.0.0.1"),
        }
        Ok(vec![first])
    }
}

/// Returns at least one listener for the address `name`, which is the value of `flag`.
pub(super) fn listen(
    flag: &str,
    name: &str,
    may_be_public: bool,
    mut inherited: Inherited,
) -> Result<Vec<TcpListener>> {
    let refusal = |problem: &str| Error::Config(format!("{flag} {name}: {problem}"));
    if let Some(port) = name.strip_prefix("localhost:").and_then(|port| port.parse().ok()) {
        return inherited.listen_on_loopback(port).map_err(|error| refusal(&format!("{error}; choose another port")));
    }
    let resolved = name.to_socket_addrs().map_err(|error| refusal(&format!("{error}; write HOST:PORT")))?;
    let mut listeners = Vec::new();
    for address in accept::all_families(resolved.collect::<BTreeSet<SocketAddr>>()) {
        if !address.ip().is_loopback() && !may_be_public {
            return Err(refusal(
                "secrets would cross the network unencrypted; use 127.0.0.1, or add --insecure on a private network",
            ));
        }
        match inherited.listen(address) {
            Ok(listener) => listeners.push(listener),
            Err(Error::Io { source, .. }) if accept::is_foreign(&source) => {}
            Err(error) => return Err(refusal(&format!("{error}; choose another port"))),
        }
    }
    if listeners.is_empty() { Err(refusal("this machine does not have that address")) } else { Ok(listeners) }
}
