//! The report of a run as one JSON object, for scripts.

use super::redis::queues::findings::{JobCounts, QueueFindings};
use super::report::RunReport;
use super::threads::Evidence;
use serde_json::{Value, json};

/// Returns the verdict, the rows of the text report, and the counts of the writers and the other workloads.
pub(crate) fn render(report: &RunReport, evidence: &Evidence) -> Value {
    let verdict = if report.verdict.is_good() {
        "passed"
    } else if report.verdict.is_violation() {
        "violated"
    } else {
        "unproved"
    };
    let rows: Vec<Value> = report
        .rows
        .iter()
        .map(|row| json!({ "label": row.label, "lines": row.lines, "violated": row.is_bad }))
        .collect();
    let writers = &evidence.findings;
    let coordination = evidence.coordination.as_ref();
    json!({
        "verdict": verdict,
        "headline": report.headline,
        "details": report.details,
        "rows": rows,
        "faults": evidence.faults,
        "reads_by_lease": evidence.lease_reads,
        "failovers": evidence.failovers,
        "writes": { "acknowledged": writers.latencies.len(), "unknown": writers.unknown, "refused": writers.refused },
        "watches": coordination.and_then(|all| all.watches.as_ref()).map(|found| json!({
            "writes": found.writes,
            "events": found.events,
            "nodes": found.nodes,
            "states": found.states,
            "resynchronizations": found.resynchronizations,
            "reads": found.reads,
            "behind": found.behind,
            "violations": found.violations.list(),
        })),
        "locks": coordination.and_then(|all| all.locks.as_ref()).map(|found| json!({
            "held": found.held,
            "lost": found.lost,
            "abandoned": found.abandoned,
            "fenced_writes": found.fenced_writes,
            "violations": found.violations.list(),
        })),
        "leases": coordination.and_then(|all| all.leases.as_ref()).map(|found| json!({
            "revoked": found.revoked,
            "expired": found.expired,
            "renewals": found.renewals,
            "violations": found.violations.list(),
        })),
        "counter": coordination.and_then(|all| all.counter.as_ref()).map(|found| json!({
            "value": found.value,
            "acknowledged": found.sums.len(),
            "repeated": found.repeated,
            "unknown": found.unknown,
            "violations": found.violations.list(),
        })),
        "queues": evidence.queues.as_ref().and_then(queues),
        "etcd": evidence.etcd.as_ref().map(|found| json!({
            "writes": found.writes,
            "unknown": found.unknown,
            "reads": found.reads,
            "events": found.events,
            "nodes": found.nodes.len(),
            "bookmarks": found.bookmarks,
            "streams": found.streams,
            "compactions": found.compactions,
            "behind": found.behind,
            "violations": found.violations.list(),
        })),
        "survivors": evidence.survivors.as_ref().map(|found| json!({
            "unknown_excused": found.unknown.values().sum::<u64>(),
            "closed_excused": found.closed.values().sum::<u64>(),
            "violations": found.violations,
        })),
        "proxy": evidence.proxy.as_ref().map(|found| json!({
            "leaders": found.leaders,
            "refused": found.refused,
            "closed_excused": found.closed.values().sum::<u64>(),
            "violations": found.violations,
        })),
        "healing": evidence.healing.as_ref().map(|found| json!({
            "violations": found.violations.iter().map(|violation| violation.what).collect::<Value>(),
        })),
        "skipped": evidence.skipped(),
    })
}

fn queues(found: &QueueFindings) -> Option<Value> {
    let jobs = |counts: JobCounts| {
        json!({
            "acknowledged": counts.acknowledged,
            "unknown": counts.unknown,
            "delivered": counts.delivered,
            "repeated": counts.repeated,
            "lost": counts.lost,
            "timeouts": counts.timeouts,
            "late": counts.late,
            "longest": counts.longest,
        })
    };
    let mirror = found.mirror?;
    Some(json!({
        "blmove": found.blmove.map(jobs),
        "brpop": found.brpop.map(jobs),
        "excused_losses": found.excused_losses,
        "collections": {
            "updates": mirror.updates,
            "replaced": mirror.replacements,
            "deleted": mirror.deletions,
            "reads": mirror.reads,
        },
        "at_rest": found.leftovers.map(|left| json!({
            "orphaned_elements": left.orphaned_elements,
            "receipts": left.receipts,
        })),
        "violations": found.violations.list(),
    }))
}
