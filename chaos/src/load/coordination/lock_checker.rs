//! Checks that the holders of one lock never overlap and that their fencing tokens rise. No I/O and no clock: a holder
//! reports again and again that it holds the lock, and the order of the reports is the order in time.

/// One acquisition of the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) client: usize,
    pub(super) token: u64,
}

#[derive(Default)]
pub(super) struct LockChecker {
    /// The holder that acquired the lock last.
    newest: Option<Holder>,
}

impl LockChecker {
    /// Checks a holder's first report.
    pub(super) fn acquired(&mut self, holder: Holder) -> Result<(), String> {
        match self.newest.replace(holder) {
            Some(earlier) if earlier.token >= holder.token => Err(format!(
                "client {} got the lock with token {} after client {} had it with token {}",
                holder.client, holder.token, earlier.client, earlier.token
            )),
            _ => Ok(()),
        }
    }

    /// Checks a later report.
    pub(super) fn still_holds(&self, holder: Holder) -> Result<(), String> {
        match self.newest {
            Some(newest) if newest != holder => Err(format!(
                "overlap: client {} still held the lock with token {} after client {} got it with token {}",
                holder.client, holder.token, newest.client, newest.token
            )),
            _ => Ok(()),
        }
    }
}

/// Checks a write under the lock that has stored `token` in a key, in place of `previous`.
pub(super) fn check_fenced_write(token: u64, previous: Option<&[u8]>) -> Result<(), String> {
    let Some(previous) = previous.map(String::from_utf8_lossy) else { return Ok(()) };
    if previous.parse().is_ok_and(|previous: u64| previous < token) {
        return Ok(());
    }
    Err(format!("a write with token {token} took effect after one with token {previous}"))
}

#[cfg(test)]
mod tests;
