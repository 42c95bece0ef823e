//! Resolves the node's listen addresses and the members' addresses. A name that does not resolve yet is retried rather
//! than fatal, because in containers DNS entries often appear only after the first start.

use crate::config::sources::Settings;
use crate::config::{Config, own_id};
use crate::error::{Error, Result};
use crate::net::accept;
use crate::replica::position::PublishedPosition;
use crate::runtime::notify;
use crate::runtime::threads::spawn;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How often the members' addresses are resolved again.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(60);
/// How often the node retries something that it cannot start without.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until this node's id can be determined, and returns its settings.
pub(super) fn own_settings(settings: &Settings, stop: &AtomicBool) -> Result<Config> {
    settings.check()?;
    let flags = settings.flags();
    settings.of(&wait_for_names(stop, || own_id::find(&flags))?)
}

/// Listens on every address that `name` resolves to. Addresses that this machine lacks (say, with IPv6 disabled) are
/// skipped if another one works. If none works, the flag is wrong, unless the node `has_run` before: then it waits,
/// because addresses may appear late after a boot.
pub(super) fn listen(
    name: &str,
    purpose: &str,
    flag: &str,
    has_run: bool,
    stop: &AtomicBool,
) -> Result<Vec<TcpListener>> {
    wait_for_names(stop, || {
        let failed = |reason: String| format!("cannot listen for {purpose} on {name}: {reason}");
        let addresses = match name.to_socket_addrs() {
            Ok(addresses) => BTreeSet::from_iter(addresses),
            Err(error) => return Ok(Err(failed(format!("{error}; {flag} names another address of this machine")))),
        };
        let mut listeners = Vec::new();
        let mut failure = "the name resolves to no address".to_string();
        for address in accept::all_families(addresses) {
            match accept::listen(address) {
                Ok(listener) => listeners.push(listener),
                Err(Error::Io { source, .. }) if accept::is_foreign(&source) => {
                    failure = format!("{address} is not an address of this machine; name a local one with {flag}");
                }
                Err(Error::Io { source, .. }) if source.kind() == ErrorKind::AddrInUse => {
                    let remedy = format!(
                        "stop the process that uses it (ss -ltnp shows it), or name another address with {flag}"
                    );
                    return Err(Error::Config(failed(format!("{address} is in use; {remedy}"))));
                }
                Err(error) => return Err(Error::Config(failed(error.to_string()))),
            }
        }
        if !listeners.is_empty() {
            Ok(Ok(listeners))
        } else if has_run {
            Ok(Err(failed(failure)))
        } else {
            Err(Error::Config(failed(failure)))
        }
    })
}

/// Retries `attempt` until names resolve. Its inner error says which names do not.
fn wait_for_names<T>(stop: &AtomicBool, attempt: impl Fn() -> Result<std::result::Result<T, String>>) -> Result<T> {
    retry_until_ok(stop, attempt, |missing| log::warn!(target: "name_waits", "{missing}; retrying every second"))
}

/// Retries `attempt` until it succeeds. Its inner error says what the node is waiting for, and is logged the first
/// time. Returns [`Error::Closed`] if the node is stopped first.
pub(super) fn retry_until_ok<T>(
    stop: &AtomicBool,
    attempt: impl Fn() -> Result<std::result::Result<T, String>>,
    log: impl Fn(&str),
) -> Result<T> {
    let mut logged = false;
    while !stop.load(Ordering::SeqCst) {
        match attempt()? {
            Ok(found) => return Ok(found),
            Err(missing) if !logged => {
                logged = true;
                notify::status(&missing);
                log(&missing);
            }
            Err(_) => {}
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
    Err(Error::Closed)
}

/// Starts a thread that resolves the members' addresses periodically until the process exits, and returns the shared
/// result. Some names resolve only once their nodes have started, and in a cloud addresses change. `listeners` are the
/// peer listeners.
pub(super) fn track_member_addresses(
    config: &Config,
    listeners: &[TcpListener],
    position: &Arc<PublishedPosition>,
) -> Result<Arc<Mutex<Vec<IpAddr>>>> {
    let addresses = Arc::new(Mutex::new(Vec::new()));
    let published = Arc::clone(&addresses);
    let id = config.id.clone();
    let named = config.members.clone();
    let position = Arc::clone(position);
    let mut own: Vec<IpAddr> = Vec::new();
    // Do not warn if the operator chose the listen address explicitly.
    if config.listen_peer == id {
        own = listeners.iter().filter_map(|listener| listener.local_addr().ok()).map(|address| address.ip()).collect();
    }
    spawn("member-addresses", move || {
        loop {
            let members: Vec<String> =
                position.latest().members().iter().map(|member| member.address.clone()).collect();
            let resolved = named.iter().chain(&members).filter_map(|address| address.to_socket_addrs().ok()).flatten();
            let found: Vec<IpAddr> = resolved.map(|address| address.ip()).collect();
            if let Some(warning) = own_id::unreachable(&id, &own, &found) {
                log::warn!(target: "address_local", "{warning}");
                own.clear();
            }
            *published.lock() = found;
            // Until the log is open, only `--peers` is known.
            std::thread::sleep(if members.is_empty() { RETRY_INTERVAL } else { MEMBERS_INTERVAL });
        }
    })?;
    Ok(addresses)
}

#[cfg(test)]
mod tests;
