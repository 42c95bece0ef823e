//! Tells a connection's thread which of its calls other threads have woken, so that a reply costs the same beside a
//! thousand quiet watches.

use crate::runtime::promise::Waker;
use crate::runtime::wake::Wake;
use parking_lot::Mutex;
use std::sync::Arc;

/// Names an exchange within its connection: the stream in HTTP/2.
pub(super) type ExchangeId = i32;

pub(super) struct Wakeups {
    pub(super) wake: Wake,
    woken: Mutex<Vec<ExchangeId>>,
}

impl Wakeups {
    pub(super) fn new(wake: Wake) -> Arc<Wakeups> {
        Arc::new(Wakeups { wake, woken: Mutex::default() })
    }

    pub(super) fn waker(self: &Arc<Self>, id: ExchangeId) -> Waker {
        let wakeups = Arc::clone(self);
        Arc::new(move || {
            wakeups.woken.lock().push(id);
            wakeups.wake.signal();
        })
    }

    /// Returns the exchanges that were woken since the last time. They may have ended, or appear twice.
    pub(super) fn take(&self) -> Vec<ExchangeId> {
        // Cleared first, so that a later wake-up is either in the result or signals again.
        self.wake.clear();
        let mut woken = self.woken.lock();
        let next = Vec::with_capacity(woken.len());
        std::mem::replace(&mut woken, next)
    }
}
