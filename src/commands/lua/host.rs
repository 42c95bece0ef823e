//! The interface through which a running script gets its commands and its memory.

use crate::keyspace::args::Args;
use crate::keyspace::txn::Stop;
use crate::service::replies::reply::Reply;

/// The surroundings of one script run.
pub(crate) trait ScriptHost {
    /// Implements `redis.call`.
    fn command(&mut self, args: Args<'_>) -> Result<Reply<'static>, Stop>;

    /// Notes that the script now uses `used` bytes, and returns how many bytes the script may use in total. The limit
    /// may rise or fall from call to call, also below `used`.
    fn memory_limit(&mut self, used: usize) -> usize;

    /// Called every few hundred instructions. An error ends the script, and `pcall` cannot catch that error.
    fn poll(&mut self) -> Result<(), Stop> {
        Ok(())
    }
}

/// A host whose memory limit never changes.
pub(crate) struct FixedHost<F> {
    pub(crate) memory: usize,
    pub(crate) command: F,
}

impl<F: FnMut(Args<'_>) -> Result<Reply<'static>, Stop>> ScriptHost for FixedHost<F> {
    fn command(&mut self, args: Args<'_>) -> Result<Reply<'static>, Stop> {
        (self.command)(args)
    }

    fn memory_limit(&mut self, _used: usize) -> usize {
        self.memory
    }
}
