//! A result that one thread produces and another polls for. Neither waits for the other, so the Raft thread may be the
//! producer.

use parking_lot::Mutex;
use std::fmt;
use std::sync::{Arc, Weak};

/// Makes a thread poll again. It must not block.
pub(crate) type Waker = Arc<dyn Fn() + Send + Sync>;

/// The place for one result.
pub(crate) struct Promise<T> {
    value: Mutex<Option<T>>,
    wake: Waker,
}

impl<T> Promise<T> {
    pub(crate) fn new(wake: &Waker) -> Arc<Promise<T>> {
        Arc::new(Promise { value: Mutex::new(None), wake: Arc::clone(wake) })
    }

    /// Creates a promise that nobody polls. The producer passes the result to `callback`, which must not block.
    pub(crate) fn with_callback(callback: impl Fn(T) + Send + Sync + 'static) -> Arc<Promise<T>>
    where
        T: Send + 'static,
    {
        Arc::new_cyclic(|promise: &Weak<Promise<T>>| {
            let promise = promise.clone();
            let wake = move || {
                if let Some(value) = promise.upgrade().and_then(|promise| promise.take()) {
                    callback(value);
                }
            };
            Promise { value: Mutex::new(None), wake: Arc::new(wake) }
        })
    }

    /// Stores the result, and wakes the thread that polls.
    pub(crate) fn fulfil(&self, value: T) {
        *self.value.lock() = Some(value);
        (self.wake)();
    }

    /// Takes the result, if it has arrived.
    pub(crate) fn take(&self) -> Option<T> {
        self.value.lock().take()
    }

    pub(crate) fn is_fulfilled(&self) -> bool {
        self.value.lock().is_some()
    }
}

impl<T> fmt::Debug for Promise<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a promise")
    }
}
