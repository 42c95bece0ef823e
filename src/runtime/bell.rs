//! Wakes any number of threads from poll(2). They share one descriptor, which each ring replaces.

use crate::error::Result;
use crate::runtime::wake::Wake;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Bell {
    /// The next ring signals this descriptor. `None` before the first ring, which therefore wakes nobody.
    next: Mutex<Option<Arc<Wake>>>,
}

impl Bell {
    /// Wakes all listeners. Fails without effect if the process has no free descriptor.
    pub(crate) fn ring(&self) -> Result<()> {
        let next = Arc::new(Wake::new()?);
        if let Some(current) = self.next.lock().replace(next) {
            current.signal();
        }
        Ok(())
    }
}

/// One thread's side of a [`Bell`].
#[derive(Default)]
pub(crate) struct BellListener(Option<Arc<Wake>>);

impl BellListener {
    /// Forgets the rings so far. To miss no news, call this before reading the state that the bell announces.
    pub(crate) fn listen(&mut self, bell: &Bell) {
        if self.0.as_ref().is_none_or(|wake| wake.is_signalled()) {
            self.0.clone_from(&bell.next.lock());
        }
    }

    pub(crate) fn has_rung(&self) -> bool {
        self.0.as_ref().is_some_and(|wake| wake.is_signalled())
    }

    /// Returns the entry for poll(2). Without a descriptor, it repeats the entry `other`.
    pub(crate) fn poll_entry<'a>(&'a self, other: &PollFd<'a>) -> PollFd<'a> {
        self.0.as_ref().map_or_else(|| other.clone(), |wake| PollFd::from_borrowed_fd(wake.descriptor(), PollFlags::IN))
    }
}
