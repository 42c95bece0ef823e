//! The script that the executor is running, so that other threads can stop it.
//!
//! A request without a reply is resent to the next leader. So **SCRIPT KILL succeeds only once the script's error is
//! final:** confirmed like any result, and for a numbered request also in the log.

use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::scripts::long_work::LONG_WORK;
use crate::service::users::access::Access;
use crate::service::users::caller::Principal;
use apexkv_client::user::Need;
use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const NOT_BUSY: &str = "NOTBUSY No scripts in execution right now.";
const NOT_OWNER: &str = "NOPERM the script belongs to another user; only that user or an admin may kill it";
const KILLED: &str = "Script killed by user with SCRIPT KILL; nothing was written";
const REVOKED: &str = "NOPERM the script was stopped, because its user has lost permissions; nothing was written";
const UNCONFIRMED: &str =
    "the script was stopped, but the cluster has not confirmed that, so it may start again; repeat SCRIPT KILL";

/// The clients that have killed a script. If this is dropped, they are told that it may start again.
#[derive(Debug, Default)]
pub(crate) struct Killers(Vec<Sender<()>>);

impl Killers {
    /// Tells them that the script will never run again.
    pub(crate) fn confirm(self) {
        for killer in self.0 {
            // Ignore errors: it has timed out.
            let _ = killer.send(());
        }
    }
}

/// A SCRIPT KILL that has asked the script to stop.
#[derive(Debug)]
pub(crate) struct PendingKill(Receiver<()>);

impl PendingKill {
    pub(crate) fn wait(self, timeout: Duration) -> Result<(), Fault> {
        self.0.recv_timeout(timeout).map_err(|_| UNCONFIRMED.into())
    }
}

#[derive(Debug, Default)]
pub(crate) struct RunningScript {
    state: Mutex<ScriptState>,
    /// The script polls it. It changes only under the lock.
    must_stop: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct ScriptState {
    began: Option<Instant>,
    /// The client, and its access when the run began.
    principal: Option<Arc<Principal>>,
    owner: Access,
    is_revoked: bool,
    /// Set once it is killed.
    killers: Option<Killers>,
    is_closed: bool,
}

impl ScriptState {
    /// A short script is left alone. It is not the one that was meant, and ends soon enough.
    fn is_long(&self, now: Instant) -> bool {
        self.began.is_some_and(|began| now >= began + LONG_WORK)
    }
}

impl RunningScript {
    /// Returns the flag that asks the new script to stop.
    pub(crate) fn begin(&self, principal: Option<&Arc<Principal>>, owner: Access, now: Instant) -> &Arc<AtomicBool> {
        let mut state = self.state.lock();
        state.began = Some(now);
        state.principal = principal.cloned();
        state.owner = owner;
        state.is_revoked = false;
        state.killers = None;
        self.must_stop.store(state.is_closed, Relaxed);
        &self.must_stop
    }

    /// Fails if the script was asked to stop. It must then have no effect, even if it has run to its end.
    pub(crate) fn end(&self) -> Result<(), Fault> {
        let mut state = self.state.lock();
        state.began = None;
        if state.killers.is_some() {
            return Err(if state.is_revoked { Fault::coded(REVOKED) } else { KILLED.into() });
        }
        if self.must_stop.load(Relaxed) { Err(Fault::NO_LEADER) } else { Ok(()) }
    }

    /// Returns, once, who has killed the last script.
    pub(crate) fn take_killers(&self) -> Option<Killers> {
        self.state.lock().killers.take()
    }

    /// SCRIPT KILL.
    pub(crate) fn kill(&self, caller: &Permissions, now: Instant) -> Result<PendingKill, Fault> {
        let mut state = self.state.lock();
        if !state.is_long(now) {
            return Err(Fault::coded(NOT_BUSY));
        }
        let is_owner = match (caller, &*state.owner) {
            (Permissions::User(caller), Permissions::User(owner)) => caller.key == owner.key,
            _ => false,
        };
        if !is_owner && !caller.include(Need::Admin) {
            return Err(Fault::coded(NOT_OWNER));
        }
        let (killer, confirmation) = crossbeam_channel::bounded(1);
        state.killers.get_or_insert_default().0.push(killer);
        self.must_stop.store(true, Relaxed);
        Ok(PendingKill(confirmation))
    }

    /// Kills the script if it belongs to this client, and the client has lost any right since its run began.
    pub(crate) fn end_if_revoked(&self, principal: &Arc<Principal>) {
        // The Raft thread takes the lock, so the record is read first. It must not be older than the run's own.
        let began = self.state.lock().began;
        let access = principal.access();
        let mut state = self.state.lock();
        let is_same_script = began.is_some() && state.began == began;
        let is_own = state.principal.as_ref().is_some_and(|own| Arc::ptr_eq(own, principal));
        if is_same_script && is_own && access.is_less_than(&state.owner) {
            state.is_revoked = true;
            state.killers.get_or_insert_default();
            self.must_stop.store(true, Relaxed);
        }
    }

    /// Stops the script because this node no longer leads. The next leader may run it.
    pub(crate) fn interrupt(&self, now: Instant) {
        let state = self.state.lock();
        if state.is_long(now) {
            self.must_stop.store(true, Relaxed);
        }
    }

    /// Stops the script and all later ones, because the node stops.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.must_stop.store(true, Relaxed);
    }
}

#[cfg(test)]
mod tests;
