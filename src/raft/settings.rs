//! Timeouts, windows and limits of the core. The host checks that the timeouts are consistent.

/// At startup, a node accepts terms up to this far above its own. With a failed election every 5 s, a cluster needs 2.6
/// years for that many terms.
pub const TERM_LEAP_MAX: u64 = 1 << 24;
/// Maximum number of terms that correct nodes start per second: each node waits at least 10 ms after losing an
/// election.
const TERMS_PER_SECOND: u64 = 1000;

/// Returns the highest term that correct nodes can have reached, for a node that started in the durable term `at_start`
/// and has run for `seconds`.
///
/// The host closes a connection with a higher term. The core would adopt that term, and a few such jumps would leave no
/// higher term for an election. The limit depends on the term at startup, not on the current one. So many small jumps
/// get no further than a single one, and no peer can push a node to a term that the others reject.
pub fn highest_term(at_start: u64, seconds: u64) -> u64 {
    at_start.saturating_add(TERM_LEAP_MAX).saturating_add(TERMS_PER_SECOND.saturating_mul(seconds))
}

/// The usual timeouts cover an append or a write of this size.
const USUAL_BYTES_MAX: u64 = 4 << 20;
/// A link or a disk that takes fewer bytes per tick counts as stalled.
const SLOWEST_BYTES_PER_TICK: u64 = 10_000;

/// Returns how much longer than usual it may take to send, check or sync `bytes` in one piece. Nothing shows the
/// progress of that work, and a resend or a new leader would only begin it again.
pub(crate) fn allowance_ticks(bytes: u64) -> u32 {
    u32::try_from(bytes.saturating_sub(USUAL_BYTES_MAX) / SLOWEST_BYTES_PER_TICK).unwrap_or(u32::MAX)
}

/// Timeouts and windows. The host decides how long a tick is; the server uses one millisecond.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// Minimum election timeout. Each timeout is chosen at random between this and twice this.
    pub election_ticks: u32,
    /// A leader sends heartbeats at least this often.
    pub heartbeat_ticks: u32,
    /// Maximum random delay before the pre-vote that follows a broken link to the leader.
    pub suspicion_ticks: u32,
    /// The timeout doubles after each failed election, up to this.
    pub election_ticks_max: u32,
    /// Appends that the follower has not verified for this long are resent.
    pub resend_ticks: u32,
    /// A leader that cannot commit for this long transfers leadership.
    pub stall_ticks: u32,
    /// A leader that stepped down because it could not make progress does not campaign for this long.
    pub ban_ticks: u32,
    /// Maximum bytes of records in one append, unless a single record is larger. They must fit into a follower's
    /// smallest regular segment.
    pub append_bytes: u64,
    /// Maximum bytes in flight to one follower.
    pub window_bytes: u64,
}

impl Default for Settings {
    /// The server's defaults. A tick is a millisecond.
    fn default() -> Settings {
        Settings {
            election_ticks: 150,
            heartbeat_ticks: 50,
            suspicion_ticks: 8,
            election_ticks_max: 5_000,
            resend_ticks: 600,
            stall_ticks: 3_000,
            ban_ticks: 10_000,
            append_bytes: 960 << 10,
            window_bytes: 16 << 20,
        }
    }
}

#[cfg(test)]
impl Settings {
    /// Timeouts so short that a test can count the ticks.
    pub(crate) fn few_ticks() -> Settings {
        Settings {
            election_ticks: 10,
            heartbeat_ticks: 3,
            suspicion_ticks: 2,
            election_ticks_max: 40,
            resend_ticks: 20,
            stall_ticks: 50,
            ban_ticks: 50,
            append_bytes: 1 << 20,
            window_bytes: 1 << 20,
        }
    }
}
