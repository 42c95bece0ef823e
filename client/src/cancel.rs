//! A flag with which one thread ends the waits of others.

use crate::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How often a wait checks whether it should end.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Ends the wait for a lock or for a watch's changes with [`Error::Cancelled`]. Clones share the flag.
#[derive(Clone, Debug, Default)]
pub struct Cancel(Arc<AtomicBool>);

impl Cancel {
    /// Returns a flag that is not set.
    pub fn new() -> Cancel {
        Cancel::default()
    }

    /// Ends all current and future waits that were given this flag. They notice within 50 ms, or after the request that
    /// is in flight.
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Whether [`Cancel::cancel`] was called.
    pub fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn check(cancel: Option<&Cancel>) -> Result<(), Error> {
        if cancel.is_some_and(Cancel::is_cancelled) { Err(Error::Cancelled) } else { Ok(()) }
    }
}
