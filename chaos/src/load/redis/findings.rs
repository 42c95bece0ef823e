//! What the Redis clients have counted, and the violations that they have found.

/// Maximum number of violations kept. One bug often causes thousands.
const VIOLATIONS_MAX: usize = 25;

#[derive(Clone, Debug, Default)]
pub(crate) struct RedisFindings {
    /// Commands on the shared keys that were answered and not refused.
    pub(crate) answered: u64,
    /// Writes on the shared keys with an unknown outcome.
    pub(crate) unknown: u64,
    /// Rounds that were started; each has keys of its own.
    pub(crate) rounds: u64,
    /// Rounds that the search could not decide.
    pub(crate) undecided: u64,
    /// Acknowledged transfers under WATCH.
    pub(crate) watched: u64,
    /// Acknowledged transfers with EVALSHA inside MULTI.
    pub(crate) scripted: u64,
    /// Snapshots of all accounts.
    pub(crate) sums: u64,
    /// Acknowledged scripts that list keys.
    pub(crate) listings: u64,
    /// Acknowledged messages.
    pub(crate) published: u64,
    pub(crate) received: u64,
    pub(crate) subscriptions: u64,
    /// Subscriptions whose connection failed or was closed by the node.
    pub(crate) disconnected: u64,
    pub(crate) violations: Vec<String>,
}

impl RedisFindings {
    pub(crate) fn violation(&mut self, text: String) {
        if self.violations.len() < VIOLATIONS_MAX && !self.violations.contains(&text) {
            self.violations.push(text);
        }
    }

    /// Describes a workload that never succeeded and therefore proves nothing, if there is one.
    pub(crate) fn idle(&self) -> Option<&'static str> {
        let counts = [
            (self.answered, "no Redis command on a shared key was answered"),
            (self.watched, "no transfer under WATCH was acknowledged"),
            (self.scripted, "no transfer with EVALSHA was acknowledged"),
            (self.sums, "the accounts of the Redis clients were never read"),
            (self.listings, "no script that lists keys was acknowledged"),
            (self.received, "no subscriber received a message"),
        ];
        counts.into_iter().find(|(count, _)| *count == 0).map(|(_, what)| what)
    }
}
