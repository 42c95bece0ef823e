//! Judges the errors and closes that the clients of `apexkv proxy` have seen. No I/O.
//!
//! A close is excused only if the proxy has logged one of its known reasons, and the run confirms that
//! reason. The load cannot cause the other listed reasons, such as a revoked login.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

/// How long the proxy waits for a leader.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a client of the proxy waits for a reply or a close.
pub(super) const PROXY_TIMEOUT: Duration = PATIENCE.saturating_mul(2);
/// How much earlier than a client the proxy may see an event. The proxy logs each kind of close once a second.
const SLACK: Duration = Duration::from_secs(2);
/// A node's request timeout. A leader that serves for less may acknowledge a write, and yet not resume every connection.
const RESUMPTION_TIME: Duration = Duration::from_secs(5);
/// The error codes that reveal a failover.
const FAILOVER_ERRORS: [&str; 3] = ["UNKNOWN", "NOLEADER", "NOMAJORITY"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IncidentKind {
    /// UNKNOWN or a refusal, with the reply's text.
    Error(String),
    /// The connection has ended, or could not be opened.
    Closed,
    /// Nothing has arrived for [`PROXY_TIMEOUT`].
    Silence,
}

#[derive(Clone, Debug)]
pub(crate) struct Incident {
    pub(crate) kind: IncidentKind,
    /// The names of the commands that the client sent last.
    pub(crate) commands: String,
    /// From the sending of these commands to the incident.
    pub(crate) during: Range<Instant>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ProxyFindings {
    /// The terms in which the proxy has found a leader.
    pub(crate) leaders: usize,
    /// The refusals that one server could have sent too, by text.
    pub(crate) refused: BTreeMap<String, u64>,
    /// The excused closes, by reason.
    pub(crate) closed: BTreeMap<&'static str, u64>,
    pub(crate) violations: Vec<String>,
}

/// What must have happened for the reason of a close to be true.
enum Precondition {
    /// The writers, which use no proxy, have also failed for all but [`RESUMPTION_TIME`] of the last [`PATIENCE`].
    LongOutage,
    /// So many leaders have appeared while the client waited.
    NewLeaders(usize),
}

/// The reasons that faults can cause, by their first words in the proxy's log.
const REASONS: [(&str, Precondition); 4] = [
    ("no leader is reachable", Precondition::LongOutage),
    ("no leader has resumed it in time", Precondition::LongOutage),
    ("three leaders in a row have died", Precondition::NewLeaders(3)),
    ("the leader's log lacks the entries", Precondition::NewLeaders(1)),
];

/// The events in the proxy's log.
pub(crate) struct ProxyLog<'a> {
    started: Instant,
    /// When the proxy first found the leader of each term.
    leaders: BTreeMap<&'a str, Instant>,
    closes: Vec<(Instant, &'a str)>,
}

impl<'a> ProxyLog<'a> {
    /// `started` and `origin` are the start of the run on the two clocks.
    pub(crate) fn parse(text: &'a str, started: Instant, origin: SystemTime) -> ProxyLog<'a> {
        let mut log = ProxyLog { started, leaders: BTreeMap::new(), closes: Vec::new() };
        for (time, message) in text.lines().filter_map(parse_line) {
            let at = started + time.duration_since(origin).unwrap_or_default();
            if let Some(reason) = message.strip_prefix("closed a connection: ") {
                log.closes.push((at, reason));
            } else if let Some(rest) = message.strip_prefix("the leader of term ")
                && let Some((term, _)) = rest.split_once(' ')
            {
                log.leaders.entry(term).or_insert(at);
            }
        }
        log
    }

    /// Returns the reason that excuses a close, or describes the violation.
    fn excuse(&self, during: &Range<Instant>, outages: &[Range<Instant>]) -> Result<&'static str, String> {
        let is_near = |at: Instant, from: Instant| from <= at + SLACK && at <= during.end + SLACK;
        let logged: BTreeSet<&str> =
            self.closes.iter().filter(|(at, _)| is_near(*at, during.end)).map(|(_, reason)| *reason).collect();
        let new_leaders = self.leaders.values().filter(|at| is_near(**at, during.start)).count();
        let age = |at: Instant| during.end.saturating_duration_since(at).min(PATIENCE);
        let downtime: Duration = outages.iter().map(|outage| age(outage.start).saturating_sub(age(outage.end))).sum();
        for (reason, precondition) in REASONS {
            let is_possible = match precondition {
                Precondition::LongOutage => downtime + RESUMPTION_TIME >= PATIENCE,
                Precondition::NewLeaders(count) => new_leaders >= count,
            };
            if is_possible && logged.iter().any(|text| text.starts_with(reason)) {
                return Ok(reason);
            }
        }
        Err(match logged.first() {
            Some(reason) => format!("was closed for a reason that no fault explains: {reason}"),
            None => "was closed without a reason in the proxy's log".to_owned(),
        })
    }
}

fn parse_line(line: &str) -> Option<(SystemTime, &str)> {
    let (time, rest) = line.strip_prefix('[')?.split_once(' ')?;
    Some((humantime::parse_rfc3339(time).ok()?, rest.split_once("] ")?.1))
}

/// `outages` are the times in which the writers failed.
pub(crate) fn check(incidents: &[Incident], log: &ProxyLog<'_>, outages: &[Range<Instant>]) -> ProxyFindings {
    let mut findings = ProxyFindings { leaders: log.leaders.len(), ..ProxyFindings::default() };
    for Incident { kind, commands, during } in incidents {
        let [from, to] = [during.start, during.end].map(|at| (at - log.started).as_secs_f64());
        let mut report =
            |what: &str| findings.violations.push(format!("from {from:.1} s to {to:.1} s: {commands} {what}"));
        match kind {
            IncidentKind::Error(text) => match text.split(' ').next().unwrap_or_default() {
                code if FAILOVER_ERRORS.contains(&code) => report(&format!("got {text}")),
                _ => *findings.refused.entry(text.clone()).or_default() += 1,
            },
            IncidentKind::Closed => match log.excuse(during, outages) {
                Ok(reason) => *findings.closed.entry(reason).or_default() += 1,
                Err(violation) => report(&violation),
            },
            IncidentKind::Silence => report("got neither a reply nor a close"),
        }
    }
    findings
}

#[cfg(test)]
mod tests;
