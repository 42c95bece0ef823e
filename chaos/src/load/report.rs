//! The text report at the end of a run: statistics, outages and the verdict. It fits 80 columns unless a violation needs more.
//! [`crate::timeline`] draws the timeline.

use super::bank::BankLedger;
use super::coordination::findings::{CoordinationFindings, Violations};
use super::etcd::findings::EtcdFindings;
use super::record::MixedCounts;
use super::redis;
use super::redis::queues::findings::{JobCounts, QueueFindings};
use super::session::LoadSettings;
use super::threads::Evidence;
use super::verify::ReadBack;
use crate::error::{EXIT_OK, EXIT_UNREACHABLE, EXIT_VIOLATION};
use crate::screen::{Colour, Screen, grouped, short_endpoint, short_time};
use apexkv_chaos::linearizability;
use std::collections::BTreeSet;
use std::time::Duration;

/// Maximum number of outages, and of violations, that are listed individually.
const LISTED_MAX: usize = 25;

/// The result of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunVerdict {
    /// Every key matches its history.
    Passed,
    /// This many keys contradict their history.
    Violated { keys: usize },
    /// The history of the mixed clients is not linearizable.
    NotLinearizable,
    /// The bank workload found a violation in a transaction, an increment or a TTL.
    BankViolated,
    /// A Redis client got a wrong reply, missed a message or lost its connection.
    RedisViolated,
    /// A watch, a lock, a lease or the exactly-once counter broke its guarantee.
    CoordinationViolated { what: &'static str },
    /// A job was lost, invented, repeated or reordered, or collections were inconsistent or left something behind.
    QueuesViolated,
    /// A call or a watch of the etcd API broke one of etcd's guarantees.
    EtcdViolated,
    /// This many keys could not be read; all others match.
    Unproved { unread: u64 },
    /// The linearizability check of a shared key's history hit its limit.
    Undecided,
    /// A workload never succeeded, or no fault was injected.
    Idle { what: &'static str },
}

impl RunVerdict {
    /// Computes the verdict of a run whose keys have been read back.
    pub(crate) fn of(settings: &LoadSettings, evidence: &Evidence, read_back: &ReadBack, mixed: &linearizability::Verdict) -> RunVerdict {
        let wrong: BTreeSet<u64> = evidence.findings.violations.iter().map(|(key, _)| *key).collect();
        let redis = evidence.redis.as_ref();
        if let Some(what) = evidence.coordination.as_ref().and_then(CoordinationFindings::violated).filter(|_| wrong.is_empty()) {
            return RunVerdict::CoordinationViolated { what };
        }
        match (wrong.len(), read_back.unread) {
            (0, _) if matches!(mixed, linearizability::Verdict::Violation { .. }) => RunVerdict::NotLinearizable,
            (0, _) if !evidence.ledger.violations.is_empty() => RunVerdict::BankViolated,
            (0, _) if redis.is_some_and(|redis| !redis.violations.is_empty()) => RunVerdict::RedisViolated,
            (0, _) if evidence.queues.as_ref().is_some_and(|queues| !queues.violations.list().is_empty()) => RunVerdict::QueuesViolated,
            (0, _) if evidence.etcd.as_ref().is_some_and(|etcd| !etcd.violations.list().is_empty()) => RunVerdict::EtcdViolated,
            (0, 0) if redis.is_some_and(|redis| redis.undecided > 0) => RunVerdict::Undecided,
            (0, 0) if matches!(mixed, linearizability::Verdict::Undecided { .. }) => RunVerdict::Undecided,
            (0, 0) => idle(settings, evidence).map_or(RunVerdict::Passed, |what| RunVerdict::Idle { what }),
            (0, unread) => RunVerdict::Unproved { unread },
            (keys, _) => RunVerdict::Violated { keys },
        }
    }

    /// Returns whether the run proved that nothing was lost.
    pub(crate) fn is_good(self) -> bool {
        self.exit_code() == EXIT_OK
    }

    /// Returns whether the run found a violation.
    pub(crate) fn is_violation(self) -> bool {
        self.exit_code() == EXIT_VIOLATION
    }

    /// Returns the exit code for this verdict.
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            RunVerdict::Passed => EXIT_OK,
            RunVerdict::Violated { .. }
            | RunVerdict::NotLinearizable
            | RunVerdict::BankViolated
            | RunVerdict::RedisViolated
            | RunVerdict::QueuesViolated
            | RunVerdict::EtcdViolated
            | RunVerdict::CoordinationViolated { .. } => EXIT_VIOLATION,
            RunVerdict::Unproved { .. } | RunVerdict::Undecided | RunVerdict::Idle { .. } => EXIT_UNREACHABLE,
        }
    }
}

/// Describes something that the run should have done but never did. A client that got no response proves nothing.
fn idle(settings: &LoadSettings, evidence: &Evidence) -> Option<&'static str> {
    let (ledger, mixed) = (&evidence.ledger, settings.mixed > 0);
    let idle = [
        (evidence.findings.latencies.is_empty(), "no write was acknowledged"),
        (mixed && evidence.mixed.answered == 0, "no mixed operation was answered"),
        (mixed && ledger.transfers == 0, "no transfer of the bank was acknowledged"),
        (settings.has_bank() && ledger.added == 0, "no increment of the bank's counter was acknowledged"),
        (evidence.faults == Some(0), "no fault was injected"),
        (mixed && evidence.lease_reads == Some(0), "no read was served under a read lease"),
    ];
    let idle = idle.into_iter().find(|(is_idle, _)| *is_idle).map(|(_, what)| what);
    let idle = idle.or_else(|| evidence.redis.as_ref()?.idle()).or_else(|| evidence.coordination.as_ref()?.idle());
    idle.or_else(|| evidence.queues.as_ref()?.idle()).or_else(|| evidence.etcd.as_ref()?.idle())
}

/// A labelled row of the report.
#[derive(Clone, Debug)]
pub(crate) struct ReportRow {
    /// At most nine characters.
    pub(crate) label: &'static str,
    /// The text and the lines below it.
    pub(crate) lines: Vec<String>,
    /// Whether the row reports a violation.
    pub(crate) is_bad: bool,
}

/// The report as text.
#[derive(Clone, Debug)]
pub(crate) struct RunReport {
    pub(crate) verdict: RunVerdict,
    /// The verdict as one line.
    pub(crate) headline: String,
    /// The violations, or the reason why there is no proof.
    pub(crate) details: Vec<String>,
    pub(crate) rows: Vec<ReportRow>,
}

/// Computes the verdict and builds the report.
pub(crate) fn compose(settings: &LoadSettings, evidence: &Evidence, read_back: &ReadBack) -> RunReport {
    let mixed = linearizability::check(&evidence.history);
    let verdict = RunVerdict::of(settings, evidence, read_back, &mixed);
    let mut rows = numbers(evidence);
    rows.extend(evidence.faults.map(|faults| ReportRow::new("Faults", format!("{faults} injected"))));
    rows.push(outages(evidence));
    let late: u64 = evidence.findings.histories.iter().map(|(_, history)| history.late()).sum();
    let late = if late > 0 { format!("; {late} unknown writes took effect late") } else { String::new() };
    rows.push(ReportRow::new("Read back", format!("{} keys in {}{late}", grouped(read_back.read), short_time(read_back.took))));
    rows.extend(mixed_row(settings, &evidence.mixed, &mixed));
    rows.extend(
        evidence.lease_reads.map(|reads| ReportRow::new("Reads", format!("at least {} served under a read lease", grouped(reads)))),
    );
    if settings.has_bank() {
        rows.push(bank_row(&evidence.ledger));
    }
    rows.extend(evidence.redis.as_ref().map(redis_row));
    rows.extend(evidence.coordination.iter().flat_map(coordination_rows));
    rows.extend(evidence.queues.as_ref().and_then(queues_row));
    rows.extend(evidence.etcd.as_ref().map(etcd_row));
    rows.extend(Some(evidence.skipped()).filter(|lines| !lines.is_empty()).map(|lines| ReportRow {
        label: "Skipped",
        lines,
        is_bad: false,
    }));
    let headline = match verdict {
        RunVerdict::Passed => "lost = 0: every acknowledged write is there".to_owned(),
        RunVerdict::Violated { keys } => format!("VIOLATED: lost = {keys} (keys that contradict their history)"),
        RunVerdict::Unproved { unread } => format!("UNPROVED: {} keys could not be read", grouped(unread)),
        RunVerdict::NotLinearizable => "VIOLATED: the responses on a shared key contradict each other".to_owned(),
        RunVerdict::BankViolated => "VIOLATED: a transaction, an increment or a TTL went wrong: see Bank".to_owned(),
        RunVerdict::RedisViolated => "VIOLATED: a Redis client got a wrong result: see Redis".to_owned(),
        RunVerdict::QueuesViolated => "VIOLATED: a job or a collection went wrong: see Queues".to_owned(),
        RunVerdict::EtcdViolated => "VIOLATED: an etcd client got a wrong result: see etcd".to_owned(),
        RunVerdict::CoordinationViolated { what } => format!("VIOLATED: {what}"),
        RunVerdict::Undecided => "UNPROVED: a shared key's history could not be decided".to_owned(),
        RunVerdict::Idle { what } => format!("UNPROVED: {what}"),
    };
    let violations = evidence.findings.violations.iter().take(LISTED_MAX);
    let mut details: Vec<String> = violations.map(|(key, violation)| format!("{}: {violation}", settings.key(*key))).collect();
    let reason = read_back.last_failure.as_ref().filter(|_| read_back.unread > 0);
    let refusal = evidence.findings.last_refusal.as_ref().filter(|_| evidence.findings.latencies.is_empty());
    let start_failure = evidence.coordination.as_ref().and_then(|findings| findings.start_failure.as_ref());
    let queue_failure = evidence.queues.as_ref().and_then(|findings| findings.failure.as_ref());
    let etcd_failure = evidence.etcd.as_ref().and_then(|findings| findings.failure.as_ref());
    details.extend(reason.or(refusal).or(start_failure).or(queue_failure).or(etcd_failure).map(|reason| format!("last failure: {reason}")));
    RunReport { verdict, headline, details, rows }
}

/// Prints the report.
pub(crate) fn print(screen: &Screen, report: &RunReport) {
    print_rows(screen, &report.rows);
    let colour = if report.verdict.is_good() {
        Colour::Green
    } else if report.verdict.is_violation() {
        Colour::Red
    } else {
        Colour::Yellow
    };
    screen.line(screen.paint(colour, format_args!("VERDICT   {}", report.headline)));
    report.details.iter().for_each(|line| screen.line(format_args!("          {line}")));
}

/// Prints rows.
pub(crate) fn print_rows(screen: &Screen, rows: &[ReportRow]) {
    for row in rows {
        for (number, line) in row.lines.iter().enumerate() {
            let text = format!("{:<10}{line}", if number == 0 { row.label } else { "" });
            screen.line(if row.is_bad { screen.paint(Colour::Red, text) } else { text });
        }
    }
}

impl ReportRow {
    /// Creates a single-line row that reports no violation.
    pub(crate) fn new(label: &'static str, text: String) -> ReportRow {
        ReportRow { label, lines: vec![text], is_bad: false }
    }
}

/// Builds the row for the mixed clients. Operation times are in microseconds.
fn mixed_row(settings: &LoadSettings, counts: &MixedCounts, verdict: &linearizability::Verdict) -> Option<ReportRow> {
    if settings.mixed == 0 {
        return None;
    }
    let (count, unknown, keys) = (grouped(counts.operations), grouped(counts.unknown), grouped(counts.keys));
    let text = match verdict {
        linearizability::Verdict::Linearizable => "linearizable".to_owned(),
        linearizability::Verdict::Violation { .. } => "NOT LINEARIZABLE".to_owned(),
        linearizability::Verdict::Undecided { steps, .. } => format!("undecided after {} steps", grouped(*steps)),
    };
    let text = format!("{count} operations by {} clients on {keys} keys, {unknown} unknown: {text}", settings.mixed);
    let mut row = ReportRow::new("Mixed", text);
    if let linearizability::Verdict::Violation { key, piece: counterexample } = verdict {
        row.is_bad = true;
        row.lines.push(format!("key {}; these cannot all be true (times in microseconds):", key.escape_ascii()));
        row.lines.extend(counterexample.iter().map(ToString::to_string));
    }
    Some(row)
}

fn bank_row(ledger: &BankLedger) -> ReportRow {
    let (transfers, snapshots, added) = (grouped(ledger.transfers), grouped(ledger.snapshots), grouped(ledger.added));
    let mut row =
        ReportRow::new("Bank", format!("{transfers} transfers, {snapshots} sums, {added} increments, {} unknown", grouped(ledger.unknown)));
    row.lines.push(format!("{} keys expired after their TTL", grouped(ledger.expired)));
    row.is_bad = !ledger.violations.is_empty();
    row.lines.extend(ledger.violations.iter().take(LISTED_MAX).cloned());
    row
}

fn redis_row(findings: &redis::findings::RedisFindings) -> ReportRow {
    let [answered, unknown, watched, scripted, sums] =
        [findings.answered, findings.unknown, findings.watched, findings.scripted, findings.sums].map(grouped);
    let [published, received, subscriptions, disconnected] =
        [findings.published, findings.received, findings.subscriptions, findings.disconnected].map(grouped);
    let undecided = if findings.undecided > 0 { format!(", {} rounds undecided", findings.undecided) } else { String::new() };
    let mut lines = vec![
        format!("{answered} commands on shared keys, {unknown} unknown{undecided}"),
        format!("{watched} transfers under WATCH, {scripted} with EVALSHA, {sums} sums"),
        format!("{published} messages published, {received} received"),
        format!("{subscriptions} subscriptions, {disconnected} disconnected"),
    ];
    lines.extend(findings.violations.iter().flat_map(|text| text.lines()).map(str::to_owned));
    ReportRow { label: "Redis", lines, is_bad: !findings.violations.is_empty() }
}

fn coordination_rows(findings: &CoordinationFindings) -> Vec<ReportRow> {
    let row = |label, lines: &[String], violations: &Violations| ReportRow {
        label,
        lines: [lines, violations.list()].concat(),
        is_bad: !violations.list().is_empty(),
    };
    let mut rows = Vec::new();
    if let Some(found) = &findings.watches {
        let [events, writes, states, resynchronizations, reads] =
            [found.events, found.writes, found.states, found.resynchronizations, found.reads].map(grouped);
        let behind = if found.behind > 0 { format!(", {} watchers behind", found.behind) } else { String::new() };
        let lines = [
            format!("{events} events of {writes} writes, from {} nodes{behind}", found.nodes.len()),
            format!("{states} states, {resynchronizations} resynchronizations, {reads} reads after an event"),
        ];
        rows.push(row("Watches", &lines, &found.violations));
    }
    if let Some(found) = &findings.locks {
        let [held, lost, abandoned, writes] = [found.held, found.lost, found.abandoned, found.fenced_writes].map(grouped);
        rows.push(row(
            "Locks",
            &[format!("{held} holders, {lost} lost, {abandoned} abandoned, {writes} fenced writes")],
            &found.violations,
        ));
    }
    if let Some(found) = &findings.leases {
        let [revoked, expired, renewals] = [found.revoked, found.expired, found.renewals].map(grouped);
        rows.push(row("Leases", &[format!("{revoked} revoked, {expired} expired, {renewals} renewals")], &found.violations));
    }
    if let Some(found) = &findings.counter {
        let [acknowledged, repeated, unknown] = [found.sums.len() as u64, found.repeated, found.unknown].map(grouped);
        let value = found.value.map_or("unread".to_owned(), |value| u64::try_from(value).map_or(value.to_string(), grouped));
        let text = format!("{value} after {acknowledged} acknowledged ({repeated} repeated), {unknown} unknown");
        rows.push(row("Counter", &[text], &found.violations));
    }
    rows
}

fn queues_row(findings: &QueueFindings) -> Option<ReportRow> {
    let jobs = |command: &str, counts: JobCounts| {
        let [acknowledged, lost, repeated, longest] = [counts.acknowledged, counts.lost, counts.repeated, counts.longest].map(grouped);
        format!("{command}: {acknowledged} jobs, {lost} lost, {repeated} repeated; up to {longest} queued")
    };
    let mirror = findings.mirror?;
    let [updates, replacements, deletions, reads] = [mirror.updates, mirror.replacements, mirror.deletions, mirror.reads].map(grouped);
    let lines = [
        findings.blmove.map(|counts| jobs("BLMOVE", counts)),
        findings.brpop.map(|counts| jobs("BRPOP", counts)),
        Some(format!("collections: {updates} updates, {replacements} replaced, {deletions} deleted, {reads} reads")),
        findings.leftovers.map(|left| format!("at rest: {} orphaned elements, {} receipts", left.orphaned_elements, left.receipts)),
    ];
    let violations = findings.violations.list();
    let lines = lines.into_iter().flatten().chain(violations.iter().cloned()).collect();
    Some(ReportRow { label: "Queues", lines, is_bad: !violations.is_empty() })
}

fn etcd_row(found: &EtcdFindings) -> ReportRow {
    let [writes, unknown, reads, events, bookmarks, streams, compactions] =
        [found.writes, found.unknown, found.reads, found.events, found.bookmarks, found.streams, found.compactions].map(grouped);
    let behind = if found.behind > 0 { format!(", {} watchers behind", found.behind) } else { String::new() };
    let lines = [
        format!("{writes} writing transactions, {unknown} unknown, {reads} reads"),
        format!("{events} events from {} nodes, {bookmarks} bookmarks", found.nodes.len()),
        format!("{streams} watch streams, {compactions} compacted{behind}"),
    ];
    let violations = found.violations.list();
    ReportRow { label: "etcd", lines: [&lines, violations].concat(), is_bad: !violations.is_empty() }
}

fn numbers(evidence: &Evidence) -> Vec<ReportRow> {
    let findings = &evidence.findings;
    let acknowledged = findings.latencies.len();
    let (unknown, refused) = (grouped(findings.unknown), grouped(findings.refused));
    let writes = format!("{} acknowledged, {unknown} unknown, {refused} refused and retried", grouped(acknowledged));
    let mut rows = vec![ReportRow::new("Writes", writes)];
    if acknowledged > 0 {
        let quantile = |quantile| short_time(Duration::from_micros(findings.latencies.value_at_quantile(quantile)));
        rows.push(ReportRow::new("Latency", format!("p50 {}, p99 {}, max {}", quantile(0.5), quantile(0.99), quantile(1.0))));
    }
    rows
}

fn outages(evidence: &Evidence) -> ReportRow {
    let longest = evidence.outages.iter().map(|outage| outage.length()).max();
    let longest = longest.map_or_else(|| "none".to_owned(), short_time);
    let mut row = ReportRow::new("Failovers", format!("{}, outages {}, longest {longest}", evidence.failovers, evidence.outages.len()));
    for outage in evidence.outages.iter().take(LISTED_MAX) {
        let at = outage.since.saturating_duration_since(evidence.started).as_secs_f64();
        let (old, new) = (short_endpoint(&outage.old_leader), short_endpoint(&outage.new_leader));
        row.lines.push(format!("at {at:.1} s for {}: {old} -> {new}", short_time(outage.length())));
    }
    if evidence.outages.len() > LISTED_MAX {
        row.lines.push(format!("and {} more", evidence.outages.len() - LISTED_MAX));
    }
    row.lines.extend(evidence.down_for.map(|down| format!("and still down, for {}", short_time(down))));
    row
}

#[cfg(test)]
mod tests;
