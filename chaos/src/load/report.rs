//! The text report at the end of a run: statistics, outages and the verdict. It fits 80 columns unless a violation
//! needs more. [`crate::timeline`] draws the timeline.

use super::bank::BankLedger;
use super::coordination::findings::{CoordinationFindings, Violations};
use super::etcd::findings::EtcdFindings;
use super::proxied::ProxyFindings;
use super::record::MixedCounts;
use super::redis;
use super::redis::queues::findings::{JobCounts, QueueFindings};
use super::session::LoadSettings;
use super::survivors::SurvivorFindings;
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
    /// A node did not catch up, or fewer voters could fail than STATUS said.
    HealingViolated { what: &'static str },
    /// A job was lost, invented, repeated or reordered, or collections were inconsistent or left something behind.
    QueuesViolated,
    /// A call or a watch of the etcd API broke one of etcd's guarantees.
    EtcdViolated,
    /// A surviving node answered UNKNOWN or closed a subscriber, and no exception applies.
    SurvivorViolated,
    /// A client of the proxy noticed a fault, and no exception applies.
    ProxyViolated,
    /// This many keys could not be read; all others match.
    Unproved { unread: u64 },
    /// The linearizability check of a shared key's history hit its limit.
    Undecided,
    /// A workload never succeeded, or no fault was injected.
    Idle { what: &'static str },
}

impl RunVerdict {
    /// Computes the verdict of a run whose keys have been read back.
    pub(crate) fn of(
        settings: &LoadSettings,
        evidence: &Evidence,
        read_back: &ReadBack,
        mixed: &linearizability::Verdict,
    ) -> RunVerdict {
        let wrong: BTreeSet<u64> = evidence.findings.violations.iter().map(|(key, _)| *key).collect();
        if !wrong.is_empty() {
            return RunVerdict::Violated { keys: wrong.len() };
        }
        if let Some(what) = evidence.coordination.as_ref().and_then(CoordinationFindings::violated) {
            return RunVerdict::CoordinationViolated { what };
        }
        if matches!(mixed, linearizability::Verdict::Violation { .. }) {
            return RunVerdict::NotLinearizable;
        }
        if !evidence.ledger.violations.is_empty() {
            return RunVerdict::BankViolated;
        }
        if evidence.redis.as_ref().is_some_and(|redis| !redis.violations.is_empty()) {
            return RunVerdict::RedisViolated;
        }
        // Before the queues, because a stuck node also keeps its receipts and orphaned elements.
        if let Some(violation) = evidence.healing.as_ref().and_then(|healing| healing.violations.first()) {
            return RunVerdict::HealingViolated { what: violation.what };
        }
        if evidence.queues.as_ref().is_some_and(|queues| !queues.violations.list().is_empty()) {
            return RunVerdict::QueuesViolated;
        }
        if evidence.etcd.as_ref().is_some_and(|etcd| !etcd.violations.list().is_empty()) {
            return RunVerdict::EtcdViolated;
        }
        if evidence.survivors.as_ref().is_some_and(|survivors| !survivors.violations.is_empty()) {
            return RunVerdict::SurvivorViolated;
        }
        if evidence.proxy.as_ref().is_some_and(|proxy| !proxy.violations.is_empty()) {
            return RunVerdict::ProxyViolated;
        }
        if read_back.unread > 0 {
            return RunVerdict::Unproved { unread: read_back.unread };
        }
        let is_redis_undecided = evidence.redis.as_ref().is_some_and(|redis| redis.undecided > 0);
        if is_redis_undecided || matches!(mixed, linearizability::Verdict::Undecided { .. }) {
            return RunVerdict::Undecided;
        }
        match idle(settings, evidence) {
            Some(what) => RunVerdict::Idle { what },
            None => RunVerdict::Passed,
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
            | RunVerdict::SurvivorViolated
            | RunVerdict::ProxyViolated
            | RunVerdict::HealingViolated { .. }
            | RunVerdict::CoordinationViolated { .. } => EXIT_VIOLATION,
            RunVerdict::Unproved { .. } | RunVerdict::Undecided | RunVerdict::Idle { .. } => EXIT_UNREACHABLE,
        }
    }
}

/// Describes something that the run should have done but never did. A client that got no response proves nothing.
fn idle(settings: &LoadSettings, evidence: &Evidence) -> Option<&'static str> {
    let ledger = &evidence.ledger;
    let mixed = settings.mixed > 0;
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
    let idle = idle.or_else(|| evidence.healing.as_ref()?.unproved);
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
    let rows = rows(settings, evidence, read_back, &mixed);
    let violations = evidence.findings.violations.iter().take(LISTED_MAX);
    let mut details: Vec<String> =
        violations.map(|(key, violation)| format!("{}: {violation}", settings.key(*key))).collect();
    for violation in evidence.healing.iter().flat_map(|healing| &healing.violations) {
        details.extend(violation.details.iter().take(LISTED_MAX).cloned());
    }
    if let Some(reason) = last_failure(evidence, read_back) {
        details.push(format!("last failure: {reason}"));
    }
    RunReport { verdict, headline: headline(verdict), details, rows }
}

fn rows(
    settings: &LoadSettings,
    evidence: &Evidence,
    read_back: &ReadBack,
    mixed: &linearizability::Verdict,
) -> Vec<ReportRow> {
    let mut rows = numbers(evidence);
    if let Some(faults) = evidence.faults {
        rows.push(ReportRow::new("Faults", format!("{faults} injected")));
    }
    rows.push(outages(evidence));
    let late: u64 = evidence.findings.histories.iter().map(|(_, history)| history.late()).sum();
    let late = if late > 0 { format!("; {late} unknown writes took effect late") } else { String::new() };
    rows.push(ReportRow::new(
        "Read back",
        format!("{} keys in {}{late}", grouped(read_back.read), short_time(read_back.took)),
    ));
    rows.extend(mixed_row(settings, &evidence.mixed, mixed));
    if let Some(reads) = evidence.lease_reads {
        rows.push(ReportRow::new("Reads", format!("at least {} served under a read lease", grouped(reads))));
    }
    if settings.has_bank() {
        rows.push(bank_row(&evidence.ledger));
    }
    if let Some(findings) = &evidence.redis {
        rows.push(redis_row(findings));
    }
    if let Some(findings) = &evidence.coordination {
        rows.extend(coordination_rows(findings));
    }
    if let Some(findings) = &evidence.queues {
        rows.extend(queues_row(findings));
    }
    if let Some(findings) = &evidence.etcd {
        rows.push(etcd_row(findings));
    }
    if let Some(findings) = &evidence.proxy {
        rows.push(proxy_row(findings));
    }
    if let Some(findings) = &evidence.survivors {
        rows.push(survivors_row(findings));
    }
    if let Some(findings) = &evidence.healing
        && !findings.lines.is_empty()
    {
        rows.push(ReportRow {
            label: "Healing",
            lines: findings.lines.clone(),
            is_bad: !findings.violations.is_empty(),
        });
    }
    let skipped = evidence.skipped();
    if !skipped.is_empty() {
        rows.push(ReportRow { label: "Skipped", lines: skipped, is_bad: false });
    }
    rows
}

fn headline(verdict: RunVerdict) -> String {
    match verdict {
        RunVerdict::Passed => "lost = 0: every acknowledged write is there".to_owned(),
        RunVerdict::Violated { keys } => format!("VIOLATED: lost = {keys} (keys that contradict their history)"),
        RunVerdict::Unproved { unread } => format!("UNPROVED: {} keys could not be read", grouped(unread)),
        RunVerdict::NotLinearizable => "VIOLATED: the responses on a shared key contradict each other".to_owned(),
        RunVerdict::BankViolated => "VIOLATED: a transaction, an increment or a TTL went wrong: see Bank".to_owned(),
        RunVerdict::RedisViolated => "VIOLATED: a Redis client got a wrong result: see Redis".to_owned(),
        RunVerdict::QueuesViolated => "VIOLATED: a job or a collection went wrong: see Queues".to_owned(),
        RunVerdict::EtcdViolated => "VIOLATED: an etcd client got a wrong result: see etcd".to_owned(),
        RunVerdict::ProxyViolated => "VIOLATED: the proxy failed a client: see Proxy".to_owned(),
        RunVerdict::SurvivorViolated => {
            "VIOLATED: a surviving or draining node failed a client: see Survivors".to_owned()
        }
        RunVerdict::CoordinationViolated { what } | RunVerdict::HealingViolated { what } => format!("VIOLATED: {what}"),
        RunVerdict::Undecided => "UNPROVED: a shared key's history could not be decided".to_owned(),
        RunVerdict::Idle { what } => format!("UNPROVED: {what}"),
    }
}

/// Returns the error that kept the run from proving something, if there was one.
fn last_failure<'a>(evidence: &'a Evidence, read_back: &'a ReadBack) -> Option<&'a String> {
    if read_back.unread > 0
        && let Some(failure) = &read_back.last_failure
    {
        return Some(failure);
    }
    if evidence.findings.latencies.is_empty()
        && let Some(refusal) = &evidence.findings.last_refusal
    {
        return Some(refusal);
    }
    let start_failure = evidence.coordination.as_ref().and_then(|findings| findings.start_failure.as_ref());
    let queue_failure = evidence.queues.as_ref().and_then(|findings| findings.failure.as_ref());
    let etcd_failure = evidence.etcd.as_ref().and_then(|findings| findings.failure.as_ref());
    start_failure.or(queue_failure).or(etcd_failure)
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
    for line in &report.details {
        screen.line(format_args!("          {line}"));
    }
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
    let count = grouped(counts.operations);
    let unknown = grouped(counts.unknown);
    let keys = grouped(counts.keys);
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

fn proxy_row(findings: &ProxyFindings) -> ReportRow {
    let closed = grouped(findings.closed.values().sum());
    let mut lines = vec![format!("{} leaders, {closed} closes excused", findings.leaders)];
    lines.extend(findings.closed.iter().map(|(reason, count)| format!("  {}: {reason}", grouped(*count))));
    lines.extend(findings.refused.iter().map(|(text, count)| format!("{} refused: {text}", grouped(*count))));
    lines.extend(findings.violations.iter().take(LISTED_MAX).cloned());
    ReportRow { label: "Proxy", lines, is_bad: !findings.violations.is_empty() }
}

fn survivors_row(findings: &SurvivorFindings) -> ReportRow {
    let mut lines = Vec::new();
    for (what, excused) in [("unknown outcomes", &findings.unknown), ("closed subscribers", &findings.closed)] {
        lines.push(format!("{} {what} excused", grouped(excused.values().sum())));
        for (excuse, count) in excused {
            lines.push(format!("  {}: {}", grouped(*count), excuse.text()));
        }
    }
    lines.extend(findings.violations.iter().take(LISTED_MAX).cloned());
    ReportRow { label: "Survivors", lines, is_bad: !findings.violations.is_empty() }
}

fn bank_row(ledger: &BankLedger) -> ReportRow {
    let transfers = grouped(ledger.transfers);
    let snapshots = grouped(ledger.snapshots);
    let added = grouped(ledger.added);
    let unknown = grouped(ledger.unknown);
    let mut row = ReportRow::new(
        "Bank",
        format!("{transfers} transfers, {snapshots} sums, {added} increments, {unknown} unknown"),
    );
    row.lines.push(format!("{} keys expired after their TTL", grouped(ledger.expired)));
    row.is_bad = !ledger.violations.is_empty();
    row.lines.extend(ledger.violations.iter().take(LISTED_MAX).cloned());
    row
}

fn redis_row(findings: &redis::findings::RedisFindings) -> ReportRow {
    let answered = grouped(findings.answered);
    let unknown = grouped(findings.unknown);
    let watched = grouped(findings.watched);
    let scripted = grouped(findings.scripted);
    let undecided =
        if findings.undecided > 0 { format!(", {} rounds undecided", findings.undecided) } else { String::new() };
    let mut lines = vec![
        format!("{answered} commands on shared keys, {unknown} unknown{undecided}"),
        format!("{watched} transfers under WATCH, {scripted} with EVALSHA, {} sums", grouped(findings.sums)),
        format!("{} messages published, {} received", grouped(findings.published), grouped(findings.received)),
        format!("{} subscriptions, {} disconnected", grouped(findings.subscriptions), grouped(findings.disconnected)),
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
        let events = grouped(found.events);
        let writes = grouped(found.writes);
        let states = grouped(found.states);
        let resynchronizations = grouped(found.resynchronizations);
        let reads = grouped(found.reads);
        let behind = if found.behind > 0 { format!(", {} watchers behind", found.behind) } else { String::new() };
        let lines = [
            format!("{events} events of {writes} writes, from {} nodes{behind}", found.nodes.len()),
            format!("{states} states, {resynchronizations} resynchronizations, {reads} reads after an event"),
        ];
        rows.push(row("Watches", &lines, &found.violations));
    }
    if let Some(found) = &findings.locks {
        let held = grouped(found.held);
        let lost = grouped(found.lost);
        let abandoned = grouped(found.abandoned);
        let writes = grouped(found.fenced_writes);
        let text = format!("{held} holders, {lost} lost, {abandoned} abandoned, {writes} fenced writes");
        rows.push(row("Locks", &[text], &found.violations));
    }
    if let Some(found) = &findings.leases {
        let text = format!(
            "{} revoked, {} expired, {} renewals",
            grouped(found.revoked),
            grouped(found.expired),
            grouped(found.renewals)
        );
        rows.push(row("Leases", &[text], &found.violations));
    }
    if let Some(found) = &findings.counter {
        let acknowledged = grouped(found.sums.len() as u64);
        let repeated = grouped(found.repeated);
        let unknown = grouped(found.unknown);
        let value = match found.value {
            Some(value @ 0..) => grouped(value.unsigned_abs()),
            Some(negative) => negative.to_string(),
            None => "unread".to_owned(),
        };
        let text = format!("{value} after {acknowledged} acknowledged ({repeated} repeated), {unknown} unknown");
        rows.push(row("Counter", &[text], &found.violations));
    }
    rows
}

fn queues_row(findings: &QueueFindings) -> Option<ReportRow> {
    let jobs = |command: &str, counts: JobCounts| {
        let acknowledged = grouped(counts.acknowledged);
        let lost = grouped(counts.lost);
        let repeated = grouped(counts.repeated);
        let longest = grouped(counts.longest);
        format!("{command}: {acknowledged} jobs, {lost} lost, {repeated} repeated; up to {longest} queued")
    };
    let mirror = findings.mirror?;
    let mut lines = Vec::new();
    if let Some(counts) = findings.blmove {
        lines.push(jobs("BLMOVE", counts));
    }
    if let Some(counts) = findings.brpop {
        lines.push(jobs("BRPOP", counts));
        if counts.timeouts > 0 {
            lines.push(format!("  {} pops timed out, and {} of them got a job later", counts.timeouts, counts.late));
        }
    }
    let updates = grouped(mirror.updates);
    let replacements = grouped(mirror.replacements);
    let deletions = grouped(mirror.deletions);
    let reads = grouped(mirror.reads);
    lines.push(format!("collections: {updates} updates, {replacements} replaced, {deletions} deleted, {reads} reads"));
    if let Some(left) = findings.leftovers {
        lines.push(format!("at rest: {} orphaned elements, {} receipts", left.orphaned_elements, left.receipts));
    }
    let violations = findings.violations.list();
    let texts = findings.excused_losses.iter().take(LISTED_MAX).chain(violations);
    lines.extend(texts.flat_map(|text| text.lines()).map(str::to_owned));
    Some(ReportRow { label: "Queues", lines, is_bad: !violations.is_empty() })
}

fn etcd_row(found: &EtcdFindings) -> ReportRow {
    let behind = if found.behind > 0 { format!(", {} watchers behind", found.behind) } else { String::new() };
    let lines = [
        format!(
            "{} writing transactions, {} unknown, {} reads",
            grouped(found.writes),
            grouped(found.unknown),
            grouped(found.reads)
        ),
        format!(
            "{} events from {} nodes, {} bookmarks",
            grouped(found.events),
            found.nodes.len(),
            grouped(found.bookmarks)
        ),
        format!("{} watch streams, {} compacted{behind}", grouped(found.streams), grouped(found.compactions)),
    ];
    let violations = found.violations.list();
    ReportRow { label: "etcd", lines: [&lines, violations].concat(), is_bad: !violations.is_empty() }
}

fn numbers(evidence: &Evidence) -> Vec<ReportRow> {
    let findings = &evidence.findings;
    let acknowledged = findings.latencies.len();
    let unknown = grouped(findings.unknown);
    let refused = grouped(findings.refused);
    let writes = format!("{} acknowledged, {unknown} unknown, {refused} refused and retried", grouped(acknowledged));
    let mut rows = vec![ReportRow::new("Writes", writes)];
    if acknowledged > 0 {
        let quantile = |quantile| short_time(Duration::from_micros(findings.latencies.value_at_quantile(quantile)));
        rows.push(ReportRow::new(
            "Latency",
            format!("p50 {}, p99 {}, max {}", quantile(0.5), quantile(0.99), quantile(1.0)),
        ));
    }
    rows
}

fn outages(evidence: &Evidence) -> ReportRow {
    let longest = evidence.outages.iter().map(|outage| outage.length()).max();
    let longest = longest.map_or_else(|| "none".to_owned(), short_time);
    let mut row = ReportRow::new(
        "Failovers",
        format!("{}, outages {}, longest {longest}", evidence.failovers, evidence.outages.len()),
    );
    for outage in evidence.outages.iter().take(LISTED_MAX) {
        let at = outage.since.saturating_duration_since(evidence.started).as_secs_f64();
        let old = short_endpoint(&outage.old_leader);
        let new = short_endpoint(&outage.new_leader);
        row.lines.push(format!("at {at:.1} s for {}: {old} -> {new}", short_time(outage.length())));
    }
    if evidence.outages.len() > LISTED_MAX {
        row.lines.push(format!("and {} more", evidence.outages.len() - LISTED_MAX));
    }
    if let Some(down) = evidence.down_for {
        row.lines.push(format!("and still down, for {}", short_time(down)));
    }
    row
}

#[cfg(test)]
mod tests;
