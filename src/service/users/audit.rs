//! The log event `audit`: who has done what, and from where.
//!
//! No line has a secret, a hash or the value of a key. Each pair of user and act has its own limit on lines, so a flood
//! hides no other act.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A pair gets so many lines at once, and then one for each interval.
const BURST_LINES: u32 = 100;
const LINE_INTERVAL: Duration = Duration::from_secs(10);
const DETAIL_BYTES_MAX: usize = 256;

/// The names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Act {
    FlushDb,
    FlushAll,
    ScriptFlush,
    Config,
    User,
    Function,
    Member,
    Upgrade,
    Backup,
    Archive,
    Export,
    Monitor,
    ScriptKill,
    ClientKill,
    FailedLogin,
}

impl Act {
    fn name(self) -> &'static str {
        match self {
            Act::FlushDb => "flushdb",
            Act::FlushAll => "flushall",
            Act::ScriptFlush => "script_flush",
            Act::Config => "config",
            Act::User => "user",
            Act::Function => "function",
            Act::Member => "member",
            Act::Upgrade => "upgrade",
            Act::Backup => "backup",
            Act::Archive => "archive",
            Act::Export => "export",
            Act::Monitor => "monitor",
            Act::ScriptKill => "script_kill",
            Act::ClientKill => "client_kill",
            Act::FailedLogin => "failed_login",
        }
    }
}

struct Budget {
    /// When the pair will have its whole burst again.
    full_at: Instant,
    left_out: u64,
}

#[derive(Default)]
pub(super) struct AuditLog {
    budgets: Mutex<BTreeMap<(String, Act), Budget>>,
}

impl AuditLog {
    /// Returns the line of an act, unless it is left out. `user` must have a record, or be a fixed name.
    pub(super) fn line(&self, act: Act, user: &str, from: &str, detail: &[u8], now: Instant) -> Option<String> {
        let mut budgets = self.budgets.lock();
        let budget = budgets.entry((user.to_owned(), act)).or_insert(Budget { full_at: now, left_out: 0 });
        if budget.full_at > now + (BURST_LINES - 1) * LINE_INTERVAL {
            budget.left_out += 1;
            return None;
        }
        budget.full_at = budget.full_at.max(now) + LINE_INTERVAL;
        let left_out = match std::mem::take(&mut budget.left_out) {
            0 => String::new(),
            count => format!(" left_out={count}"),
        };
        let detail = shorten(detail).escape_ascii();
        Some(format!("act={} user={user} from={from}{left_out} detail=\"{detail}\"", act.name()))
    }
}

pub(crate) fn shorten(detail: &[u8]) -> &[u8] {
    &detail[..detail.len().min(DETAIL_BYTES_MAX)]
}

#[cfg(test)]
mod tests;
