//! Reports the node's status to the service manager like sd_notify(3): one datagram to the socket in `NOTIFY_SOCKET`.
//! Without that variable nothing happens. No call blocks.
//!
//! Startup is reported as complete as soon as the node serves or waits for something external: DNS, other nodes or a
//! leader. Such a wait is unbounded, and systemd would block `systemctl start` and the machine's boot for just as long.

use crate::runtime::log_output::escaped;
use parking_lot::Mutex;
use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

static LATEST: Mutex<String> = Mutex::new(String::new());

/// Reports that the node is serving.
pub fn ready() {
    send("READY=1\nSTATUS=serves");
}

/// Reports what the node is waiting for before it can serve, as one line for `systemctl status`. [`latest`] returns it.
pub fn status(text: &str) {
    text.clone_into(&mut LATEST.lock());
    update(text);
}

/// Replaces the line in `systemctl status`, and reports startup as complete.
pub(crate) fn update(text: &str) {
    send(&format!("READY=1\nSTATUS={}", escaped(text)));
}

/// Returns the text of the last call to [`status`].
pub fn latest() -> String {
    LATEST.lock().clone()
}

fn send(state: &str) {
    if let Some(name) = std::env::var_os("NOTIFY_SOCKET") {
        // Ignore errors: nothing depends on the notification.
        let _ = send_to(&name, state);
    }
}

fn send_to(name: &OsStr, state: &str) -> std::io::Result<()> {
    // A leading `@` denotes the abstract namespace.
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}

#[cfg(test)]
mod tests;
