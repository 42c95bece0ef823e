//! The script that the executor is running, so that other threads can stop it.

use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::long_work::LONG_WORK;
use apexkv_client::user::Need;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

const NOT_BUSY: &str = "NOTBUSY No scripts in execution right now.";
const NOT_OWNER: &str = "NOPERM the script belongs to another user; only that user or an admin may kill it";
const KILLED: &str = "Script killed by user with SCRIPT KILL; nothing was written";

#[derive(Debug, Default)]
pub(crate) struct RunningScript {
    state: Mutex<ScriptState>,
    /// The script polls it. It changes only under the lock.
    must_stop: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct ScriptState {
    began: Option<Instant>,
    owner: Permissions,
    is_killed: bool,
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
    pub(crate) fn begin(&self, owner: &Permissions, now: Instant) -> &Arc<AtomicBool> {
        let mut state = self.state.lock();
        state.began = Some(now);
        state.owner = owner.clone();
        state.is_killed = false;
        self.must_stop.store(state.is_closed, Relaxed);
        &self.must_stop
    }

    /// Fails if the script was asked to stop. It must then have no effect, even if it has run to its end.
    pub(crate) fn end(&self) -> Result<(), Fault> {
        let mut state = self.state.lock();
        state.began = None;
        if state.is_killed {
            return Err(KILLED.into());
        }
        if self.must_stop.load(Relaxed) { Err(Fault::NO_LEADER) } else { Ok(()) }
    }

    /// Returns, once, whether the last script was killed.
    pub(crate) fn take_killed(&self) -> bool {
        std::mem::take(&mut self.state.lock().is_killed)
    }

    /// SCRIPT KILL.
    pub(crate) fn kill(&self, caller: &Permissions, now: Instant) -> Result<(), Fault> {
        let mut state = self.state.lock();
        if !state.is_long(now) {
            return Err(Fault::coded(NOT_BUSY));
        }
        let is_owner = match (caller, &state.owner) {
            (Permissions::User(caller), Permissions::User(owner)) => caller.key == owner.key,
            _ => false,
        };
        if !is_owner && !caller.include(Need::Admin) {
            return Err(Fault::coded(NOT_OWNER));
        }
        state.is_killed = true;
        self.must_stop.store(true, Relaxed);
        Ok(())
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
