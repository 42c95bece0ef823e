//! A reply of the executor may fit `--command-memory`, and still exceed the output share. It would then stop all
//! reads until its client is evicted. So that share is charged with only a part of it. The *excess* of all unsent
//! replies is held to `--command-memory` instead.

use crate::runtime::memory::limit::Ceiling;
use crate::service::budgets::memory::{Reservation, Share};
use crate::service::fault::Fault;

/// One reply takes at most this part of the output share.
const OUTPUT_PART: usize = 8;
/// A client's commands do not run while it has this many bytes of unsent replies. A reply with an excess counts at
/// least that much.
pub(crate) const UNSENT_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Debug)]
pub(crate) struct ExcessMemory {
    share: Share,
    output_limit: Ceiling,
}

impl ExcessMemory {
    pub(in crate::service) fn new(share: Share, output: &Share) -> ExcessMemory {
        ExcessMemory { share, output_limit: output.limit }
    }

    /// Returns the bytes of a reply that are no excess.
    pub(in crate::service) fn charged_max(&self) -> usize {
        UNSENT_BYTES_MAX.max(self.output_limit.get() / OUTPUT_PART)
    }

    /// Fails unless a reply of `bytes` fits beside the unsent ones.
    pub(crate) fn check(&self, bytes: usize) -> Result<(), Fault> {
        if bytes.saturating_sub(self.charged_max()) <= self.share.left() {
            return Ok(());
        }
        Err(Fault::overload(
            "the reply does not fit beside other large ones that are still being read; nothing was done; try again, \
             or raise --command-memory",
        ))
    }

    /// Reserves the excess of a reply of `bytes`.
    pub(in crate::service) fn hold(&self, bytes: usize) -> Reservation {
        let mut reservation = self.share.reservation();
        reservation.resize(bytes.saturating_sub(self.charged_max()));
        reservation
    }

    pub(in crate::service) fn is_short(&self) -> bool {
        self.share.is_above(2)
    }
}
