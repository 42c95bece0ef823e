//! Reports the node's status to the service manager like sd_notify(3): one datagram to the socket in `NOTIFY_SOCKET`.
//! Without that variable nothing happens. No call blocks.
//!
//! Startup is reported as complete as soon as the node serves or waits for something external: DNS, other nodes or a
//! leader. Such a wait is unbounded, and systemd would block `systemctl start` and the machine's boot for just as long.

use crate::runtime::log_output::escaped;
use parking_lot::Mutex;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use std::ffi::OsStr;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::net::TcpListener;
use std::os::fd::{AsFd, BorrowedFd};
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

/// Asks the service manager to keep a listener open, and to pass it to the next process of the service.
pub(crate) fn store_listener(listener: &TcpListener) {
    send_with("FDSTORE=1\nFDNAME=listener", &[listener.as_fd()]);
}

/// Undoes [`store_listener`], also that of an earlier process.
pub(crate) fn remove_listeners() {
    send("FDSTOREREMOVE=1\nFDNAME=listener");
}

fn send(state: &str) {
    send_with(state, &[]);
}

fn send_with(state: &str, descriptors: &[BorrowedFd<'_>]) {
    if let Some(name) = std::env::var_os("NOTIFY_SOCKET") {
        // Ignore errors: nothing depends on the notification.
        let _ = send_to(&name, state, descriptors);
    }
}

/// Passes at most one descriptor.
fn send_to(name: &OsStr, state: &str, descriptors: &[BorrowedFd<'_>]) -> std::io::Result<()> {
    // A leading `@` denotes the abstract namespace.
    let address = match name.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.connect_addr(&address)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        control.push(SendAncillaryMessage::ScmRights(descriptors));
    }
    sendmsg(&socket, &[IoSlice::new(state.as_bytes())], &mut control, SendFlags::empty())?;
    Ok(())
}

#[cfg(test)]
mod tests;
