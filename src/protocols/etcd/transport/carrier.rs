//! What the two versions of HTTP have in common.

use super::calls::Calls;
use super::wakeups::ExchangeId;
use crate::runtime::memory::allowance;
use std::time::Instant;

/// Enough for one system call to carry hundreds of replies.
pub(super) const OUTPUT_BYTES: usize = 64 << 10;

/// Output is produced up to about so many unsent bytes.
pub(super) fn output_bytes() -> usize {
    allowance::buffer(OUTPUT_BYTES)
}

/// What a connection needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Input, a wake-up, or this time.
    Wait(Option<Instant>),
    /// The same, or space for more output.
    Full(Option<Instant>),
    /// To be closed, once the output is sent.
    Close,
}

/// Carries the exchanges of a connection. All methods append their output to `out`.
pub(super) trait Carrier {
    fn wants_input(&self) -> bool;

    /// Whether replies depend on input, which must therefore be received during a stop too.
    fn has_flow_control(&self) -> bool;

    fn receive(&mut self, bytes: &[u8], calls: &mut Calls, out: &mut Vec<u8>);

    /// Advances the exchanges that have input, that are `woken`, or whose time has come.
    fn advance(&mut self, calls: &mut Calls, woken: &[ExchangeId], now: Instant, out: &mut Vec<u8>) -> Turn;

    /// Whether it has no exchange.
    fn is_idle(&self) -> bool;

    /// Frees what can be recreated.
    fn shrink(&mut self);
}
