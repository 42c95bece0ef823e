//! The names that a feed has announced, and that no round has taken yet.

use crate::cli::transfer::record::Bytes;
use std::collections::BTreeSet;

const BYTES_MAX: usize = 64 << 20;
/// The memory of a name, besides its bytes.
const NAME_OVERHEAD: usize = 64;

#[derive(Default)]
pub(super) struct Changes {
    names: BTreeSet<Bytes>,
    bytes: usize,
}

impl Changes {
    /// Fails, with the reason for a new pass, if the names take too much memory.
    pub(super) fn add(&mut self, name: Bytes) -> Result<(), String> {
        let bytes = NAME_OVERHEAD + name.len();
        if !super::marker::is_marker(&name) && self.names.insert(name) {
            self.bytes += bytes;
        }
        if self.bytes > BYTES_MAX {
            return Err(format!("the names of the changed keys take more than {} MiB", BYTES_MAX >> 20));
        }
        Ok(())
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn take(&mut self) -> BTreeSet<Bytes> {
        std::mem::take(self).names
    }
}
