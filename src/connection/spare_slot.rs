//! A node without a free slot has a few *spare* ones, so that an admin can still stop whoever has taken the others. A
//! client keeps such a slot only if its certificate or its first request logs an admin in. Any other client gets the usual
//! error, also through TLS.

use crate::connection::handle::Connection;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{FirstRequest, Protocol};
use crate::service::users::caller::{Caller, LoginPath};
use apexkv_client::user::Need;
use rustix::io::Errno;
use std::time::{Duration, Instant};

pub(crate) const SPARE_SLOTS: usize = 16;
/// The time for the handshake and the login.
pub(crate) const SPARE_LOGIN_TIME: Duration = Duration::from_secs(2);
/// How long a refused client keeps its slot, so that its error arrives before any reset.
pub(super) const SPARE_LINGER_TIME: Duration = Duration::from_millis(50);

/// Receives until the input has any bytes more. Returns false at the `deadline`, at the end of the input, or when the
/// buffer is full.
pub(super) fn receive_more(connection: &Connection, input: &mut ReceiveBuffer, deadline: Instant) -> bool {
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        if connection.socket().set_receive_timeout(Some(left.max(Duration::from_millis(1)))).is_err() {
            return false;
        }
        match input.receive() {
            Err(Errno::INTR) => {}
            received => return matches!(received, Ok(1..)),
        }
    }
    false
}

/// Whether the client may keep its spare slot. It consumes no input.
pub(super) fn is_admin(
    connection: &Connection,
    protocol: &dyn Protocol,
    input: &mut ReceiveBuffer,
    deadline: Instant,
) -> bool {
    let caller = &connection.transport.caller;
    if !caller.must_log_in() {
        return false;
    }
    loop {
        match protocol.peek_first(input.bytes()) {
            FirstRequest::Login { name, secret } => return logs_admin_in(caller, &name, &secret),
            FirstRequest::Other => {
                return caller.principal().identity.name().is_some() && caller.permissions().include(Need::Admin);
            }
            FirstRequest::Incomplete if input.is_half_full() || !receive_more(connection, input, deadline) => {
                return false;
            }
            FirstRequest::Incomplete => {}
        }
    }
}

fn logs_admin_in(caller: &Caller, name: &str, secret: &[u8]) -> bool {
    let Ok(candidate) = caller.candidate(name, secret) else { return false };
    let permissions = candidate.permissions();
    if !permissions.include(Need::User) {
        candidate.report_failed_login(LoginPath::SpareSlot);
    }
    permissions.include(Need::Admin)
}
