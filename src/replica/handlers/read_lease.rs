//! Maintains the read lease.

use crate::replica::Replica;
use crate::replica::read_lease::shared::ENDLESS;

impl<C: Clone> Replica<C> {
    /// Returns when the read lease ends, or 0 if there is none. The host publishes it after each flush, before it sends any message.
    pub(crate) fn read_lease_end(&self) -> u64 {
        if self.node.config().voters == [self.node.id()] && self.serving() > 0 { ENDLESS } else { 0 }
    }
}
