//! Grants for the large buffers of replication, merges, snapshots and exports.

use crate::runtime::grants::account::{Grant, LASTING_SHORTAGE};
use crate::runtime::grants::step;
use crate::runtime::memory::{self, Claim};
use rustix::io::Errno;
use std::io;
use std::time::Duration;

/// A buffer of up to this size needs no grant. Only a few threads have such buffers outside a step.
pub(crate) const SMALL_BYTES: usize = 1 << 20;
/// The pause after the system has refused memory that was granted.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Makes room for `additional` bytes in a buffer. Waits at most for [`LASTING_SHORTAGE`].
pub(crate) fn reserve(buffer: &mut Vec<u8>, additional: usize) -> io::Result<()> {
    let length = buffer.len();
    if additional <= SMALL_BYTES || additional <= buffer.capacity() - length {
        return Ok(());
    }
    let wait = |_| {
        step::pause();
        Grant::take(Claim::Buffer, additional, LASTING_SHORTAGE)
    };
    let mut grant = Grant::try_take(Claim::Buffer, additional).or_else(wait).map_err(|_| Errno::NOMEM)?;
    let is_plentiful = grant.bytes() == 0;
    if is_plentiful {
        return Ok(buffer.try_reserve(additional).map_err(|_| Errno::NOMEM)?);
    }
    buffer.try_reserve_exact(additional).map_err(|_| Errno::NOMEM)?;
    // The next measurement sees only pages that were written to.
    buffer.resize(length + additional, 0);
    buffer.truncate(length);
    grant.spend(additional);
    Ok(())
}

/// Like [`reserve`], for work that has no way to fail. It waits until other buffers are freed.
pub(crate) fn reserve_or_wait(buffer: &mut Vec<u8>, additional: usize) {
    // During recovery and in tools, no other buffer will be freed.
    while reserve(buffer, additional).is_err() && memory::is_enforced() {
        std::thread::sleep(RETRY_PAUSE);
    }
    buffer.reserve(additional);
}
