//! The calls on sockets that neither socket2 nor rustix offers.

#![allow(unsafe_code)]

use std::io;
use std::net::TcpListener;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// `SO_BUF_LOCK`, which needs Linux 5.15.
const BUFFER_LOCKS: i32 = 72;
/// `SOCK_RCVBUF_LOCK`.
const RECEIVE_BUFFER_LOCK: i32 = 2;
const FIRST_PASSED_DESCRIPTOR: RawFd = 3;

fn set_option(socket: &impl AsFd, level: i32, name: i32, value: i32) -> io::Result<()> {
    let length = size_of_val(&value) as libc::socklen_t;
    // SAFETY: the call reads `length` bytes of `value`.
    let result =
        unsafe { libc::setsockopt(socket.as_fd().as_raw_fd(), level, name, (&raw const value).cast(), length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Lets the kernel tune the sizes of the socket's buffers again, after one was set.
pub(super) fn unlock_buffers(socket: &impl AsFd) -> io::Result<()> {
    set_option(socket, libc::SOL_SOCKET, BUFFER_LOCKS, 0)
}

/// Keeps the kernel from tuning the size of the socket's receive buffer.
pub(super) fn lock_receive_buffer(socket: &impl AsFd) -> io::Result<()> {
    set_option(socket, libc::SOL_SOCKET, BUFFER_LOCKS, RECEIVE_BUFFER_LOCK)
}

/// Sets the largest window that TCP offers. A larger receive buffer alone does not raise that bound.
pub(super) fn clamp_window(socket: &impl AsFd, bytes: usize) -> io::Result<()> {
    set_option(socket, libc::IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, bytes.try_into().unwrap_or(i32::MAX))
}

/// Takes the listeners that a service manager has passed to this process, as in sd_listen_fds(3).
pub(crate) fn take_passed_listeners() -> Vec<TcpListener> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    let number = |name: &str| std::env::var(name).ok()?.parse::<u32>().ok();
    if number("LISTEN_PID") != Some(std::process::id()) || IS_TAKEN.swap(true, SeqCst) {
        return Vec::new();
    }
    let passed = (FIRST_PASSED_DESCRIPTOR..).take(number("LISTEN_FDS").unwrap_or(0) as usize);
    // This process opens all its own descriptors with the flag FD_CLOEXEC, which no passed descriptor has.
    // SAFETY: the call takes only numbers.
    let inherited = passed.take_while(|descriptor| unsafe { libc::fcntl(*descriptor, libc::F_GETFD) } == 0);
    // SAFETY: each descriptor is open, and nothing else owns it.
    inherited.map(|descriptor| unsafe { OwnedFd::from_raw_fd(descriptor) }.into()).collect()
}
