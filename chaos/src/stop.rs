//! Ctrl-C handling. The first Ctrl-C (or SIGTERM) requests a graceful stop. The second kills the nodes that this
//! process started and exits with code 130.

use crate::error::{EXIT_INTERRUPTED, Error};
use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::time::{Duration, Instant};

type AbortAction = Box<dyn FnOnce() + Send>;

/// The request to stop. Shared by all threads.
#[derive(Default)]
pub(crate) struct Stop {
    requested: Mutex<bool>,
    changed: Condvar,
    abort_action: Mutex<Option<AbortAction>>,
}

impl Stop {
    /// Installs the signal handler. May be called once per process.
    pub(crate) fn install() -> Result<Arc<Stop>, Error> {
        let stop = Arc::new(Stop::default());
        let handler = Arc::clone(&stop);
        let installed = ctrlc::set_handler(move || {
            if handler.is_requested() {
                handler.abort();
            }
            handler.request();
        });
        installed.map_err(|error| Error::local("handle Ctrl-C", std::io::Error::other(error)))?;
        Ok(stop)
    }

    /// Requests a graceful stop.
    pub(crate) fn request(&self) {
        *self.requested.lock() = true;
        self.changed.notify_all();
    }

    /// Returns whether a stop was requested.
    pub(crate) fn is_requested(&self) -> bool {
        *self.requested.lock()
    }

    /// Waits for `time`, or until a stop is requested. Returns whether a stop was requested.
    pub(crate) fn wait(&self, time: Duration) -> bool {
        self.wait_until(Instant::now() + time)
    }

    /// Waits until `deadline`, or until a stop is requested. Returns whether a stop was requested.
    pub(crate) fn wait_until(&self, deadline: Instant) -> bool {
        let mut requested = self.requested.lock();
        while !*requested {
            let wait = self.changed.wait_until(&mut requested, deadline);
            if wait.timed_out() {
                break;
            }
        }
        *requested
    }

    /// Sets the action that a second Ctrl-C runs before the process exits. Replaces any earlier action.
    pub(crate) fn at_abort(&self, abort_action: impl FnOnce() + Send + 'static) {
        *self.abort_action.lock() = Some(Box::new(abort_action));
    }

    fn abort(&self) -> ! {
        if let Some(abort_action) = self.abort_action.lock().take() {
            abort_action();
        }
        std::process::exit(i32::from(EXIT_INTERRUPTED));
    }
}
