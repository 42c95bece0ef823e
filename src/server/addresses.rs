//! Resolves the node's listen addresses and the members' addresses. A name that does not resolve yet is retried rather than fatal, because
//! in containers DNS entries often appear only after the first start.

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

/// Listens on every address that `name` resolves to. Addresses that this machine lacks (say, with IPv6 disabled) are skipped if another one
/// works. If none works, the flag is wrong, unless the node `has_run` before: then it waits, because addresses may appear late after a
/// boot.
pub(super) fn listen(name: &str, purpose: &str, flag: &str, has_run: bool, stop: &AtomicBool) -> Result<Vec<TcpListener>> {
    wait_for_names(stop, || {
        let failed = |reason: String| format!("cannot listen for {purpose} on {name}: {reason}");
        let addresses = match name.to_socket_addrs() {
            Ok(addresses) => BTreeSet::from_iter(addresses),
            Err(error) => return Ok(Err(failed(format!("{error}; {flag} names another address of this machine")))),
        };
        let (mut listeners, mut failure) = (Vec::new(), "the name resolves to no address".to_string());
        for address in accept::all_families(addresses) {
            match accept::listen(address) {
                Ok(listener) => listeners.push(listener),
                Err(Error::Io { source, .. }) if accept::is_foreign(&source) => {
                    failure = format!("{address} is not an address of this machine; name a local one with {flag}");
                }
                Err(Error::Io { source, .. }) if source.kind() == ErrorKind::AddrInUse => {
                    let remedy = format!("stop the process that uses it (ss -ltnp shows it), or name another address with {flag}");
                    return Err(Error::Config(failed(format!("{address} is in use; {remedy}"))));
                }
                Err(error) => return Err(Error::Config(failed(error.to_string()))),
            }
        }
        match listeners.is_empty() {
            false => Ok(Ok(listeners)),
            true if has_run => Ok(Err(failed(failure))),
            true => Err(Error::Config(failed(failure))),
        }
    })
}

/// Retries `attempt` until names resolve. Its inner error says which names do not.
fn wait_for_names<T>(stop: &AtomicBool, attempt: impl Fn() -> Result<std::result::Result<T, String>>) -> Result<T> {
    retry_until_ok(stop, attempt, |missing| log::warn!(target: "name_waits", "{missing}; retrying every second"))
}

/// Retries `attempt` until it succeeds. Its inner error says what the node is waiting for, and is logged the first time. Returns
/// [`Error::Closed`] if the node is stopped first.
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

/// Starts a thread that resolves the members' addresses periodically until the process exits, and returns the shared result. Some names
/// resolve only once their nodes have started, and in a cloud addresses change. `listeners` are the peer listeners.
pub(super) fn track_member_addresses(
    config: &Config,
    listeners: &[TcpListener],
    position: &Arc<PublishedPosition>,
) -> Result<Arc<Mutex<Vec<IpAddr>>>> {
    let addresses = Arc::new(Mutex::new(Vec::new()));
    let published = Arc::clone(&addresses);
    let (id, named, position) = (config.id.clone(), config.members.clone(), Arc::clone(position));
    // Do not warn if the operator chose the listen address explicitly.
    let own = listeners.iter().filter(|_| config.listen_peer == id).filter_map(|listener| listener.local_addr().ok());
    let mut own: Vec<IpAddr> = own.map(|address| address.ip()).collect();
    spawn("member-addresses", move || {
        loop {
            let members: Vec<String> = position.latest().members().iter().map(|member| member.address.clone()).collect();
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
mod tests {
    use super::*;
    use crate::config::Flags;
    use crate::replica::position::Position;
    use crate::storage::files::identity::{BootstrapRecord, InitialMember};
    use crate::storage::files::membership::MembershipEntry;
    use clap::Parser;
    use std::time::Instant;

    #[test]
    fn members_that_only_the_log_names_are_known_soon_after_the_start() {
        let flags = Flags::try_parse_from(["apexkv", "--id", "127.0.0.1:8001"]).expect("valid");
        let position = Arc::<PublishedPosition>::default();
        let addresses = track_member_addresses(&Config::new(flags).expect("valid"), &[], &position).expect("a thread is left");
        let members = vec![InitialMember { id: "127.0.0.7:8001".to_owned(), uuid: 7 }];
        let members = Some(MembershipEntry::founded(&BootstrapRecord { cluster: 1, members }));
        position.publish(Arc::new(Position { members, ..Position::default() }));
        let until = Instant::now() + MEMBERS_INTERVAL / 2;
        while !addresses.lock().contains(&IpAddr::from([127, 0, 0, 7])) {
            assert!(Instant::now() < until, "only {:?} are known", addresses.lock());
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    #[test]
    fn a_node_that_has_run_waits_for_its_address() {
        // Reserved for documentation, so no machine has it.
        let listen = |has_run, stop: &AtomicBool| listen("192.0.2.1:1", "clients", "--listen-client", has_run, stop);
        let stop = Arc::new(AtomicBool::new(false));
        let refused = listen(false, &stop).expect_err("a wrong flag").to_string();
        assert!(refused.contains("192.0.2.1:1 is not an address of this machine"), "{refused}");
        let stopped = Arc::clone(&stop);
        std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(100));
            stopped.store(true, Ordering::SeqCst);
        });
        assert!(matches!(listen(true, &stop), Err(Error::Closed)), "it waits until the node is stopped");
    }
}
