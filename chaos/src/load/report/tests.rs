use super::*;
use crate::arguments::Arguments;
use crate::load::coordination::findings::{CounterFindings, LeaseFindings, LockFindings, WatchFindings};
use crate::load::healing::{HealingFindings, HealingViolation};
use crate::load::history::Violation;
use crate::load::proxied::{Incident, IncidentKind};
use crate::load::redis::queues::findings::{Anomaly, MirrorCounts};
use crate::load::throughput::Throughput;
use crate::load::writer::WriterFindings;
use clap::Parser;
use std::time::{Instant, SystemTime};

fn verdict(writes: u64, unread: u64, wrong_keys: &[u64]) -> RunVerdict {
    verdict_with(BankLedger::default(), writes, unread, wrong_keys)
}

fn verdict_with(ledger: BankLedger, writes: u64, unread: u64, wrong_keys: &[u64]) -> RunVerdict {
    let (evidence, read_back) = evidence(ledger, writes, unread, wrong_keys);
    RunVerdict::of(&settings(0), &evidence, &read_back, &linearizability::Verdict::Linearizable)
}

fn settings(mixed: u16) -> LoadSettings {
    let mixed = mixed.to_string();
    let arguments = Arguments::try_parse_from(["apexkv-chaos", "--mixed", &mixed]).expect("good flags");
    arguments.attach.load.settings(Vec::new(), 1)
}

fn evidence(ledger: BankLedger, writes: u64, unread: u64, wrong_keys: &[u64]) -> (Evidence, ReadBack) {
    let mut findings = WriterFindings::new();
    for _ in 0..writes {
        findings.record_latency(Duration::from_millis(1));
    }
    let violation = Violation::VersionNotGrown { acknowledged: 1, certain: 2 };
    findings.violations = wrong_keys.iter().map(|key| (*key, violation.clone())).collect();
    let history = linearizability::History::default();
    let now = Instant::now();
    let evidence = Evidence {
        lease_reads: None,
        findings,
        history,
        mixed: MixedCounts::default(),
        ledger,
        redis: None,
        coordination: None,
        queues: None,
        etcd: None,
        disruptions: Vec::new(),
        survivors: None,
        incidents: Vec::new(),
        proxy: None,
        healing: None,
        faults: None,
        outages: Vec::new(),
        failovers: 0,
        leaders: Vec::new(),
        throughput: Throughput::default(),
        down_for: None,
        started: now,
        ended: now,
    };
    (evidence, ReadBack { read: 1, unread, took: Duration::ZERO, last_failure: None })
}

#[test]
fn a_run_with_an_idle_workload_or_without_faults_proves_nothing() {
    let ledger = BankLedger { transfers: 1, added: 1, ..BankLedger::default() };
    let (mut evidence, read_back) = evidence(ledger.clone(), 5, 0, &[]);
    let code = |evidence: &Evidence| {
        RunVerdict::of(&settings(4), evidence, &read_back, &linearizability::Verdict::Linearizable).exit_code()
    };
    assert_eq!(code(&evidence), 4, "no mixed operation was answered");
    evidence.mixed.answered = 1;
    assert_eq!(code(&evidence), 0);
    for idle in [BankLedger { transfers: 0, ..ledger.clone() }, BankLedger { added: 0, ..ledger.clone() }] {
        evidence.ledger = idle;
        assert_eq!(code(&evidence), 4, "{:?}", evidence.ledger);
    }
    evidence.ledger = ledger;
    for (faults, expected) in [(Some(0), 4), (Some(1), 0)] {
        evidence.faults = faults;
        assert_eq!(code(&evidence), expected, "{faults:?}");
    }
}

#[test]
fn the_findings_of_redis_clients_decide_the_exit_code() {
    let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
    let good = redis::findings::RedisFindings {
        answered: 1,
        watched: 1,
        scripted: 1,
        sums: 1,
        listings: 1,
        received: 1,
        ..Default::default()
    };
    let idle = redis::findings::RedisFindings { received: 0, ..good.clone() };
    let undecided = redis::findings::RedisFindings { undecided: 1, ..good.clone() };
    let mut violated = good.clone();
    violated.violation("message 3 arrived twice".to_owned());
    for (findings, code) in [(good, 0), (idle, 4), (undecided, 4), (violated, 1)] {
        evidence.redis = Some(findings);
        let report = compose(&settings(0), &evidence, &read_back);
        let is_shown =
            report.rows.iter().any(|row| row.is_bad && row.lines.iter().any(|line| line.contains("arrived twice")));
        assert_eq!((report.verdict.exit_code(), is_shown), (code, code == 1), "{report:?}");
    }
}

fn good_coordination() -> CoordinationFindings {
    CoordinationFindings {
        watches: Some(WatchFindings { events: 1, ..Default::default() }),
        locks: Some(LockFindings { held: 1, ..Default::default() }),
        leases: Some(LeaseFindings { revoked: 1, ..Default::default() }),
        counter: Some(CounterFindings { sums: vec![1], unknown: 2, value: Some(3), ..Default::default() }),
        ..Default::default()
    }
}

/// Returns the report, as text and as JSON, of a run that is good except for what `change` does.
fn coordination_report(change: impl FnOnce(&mut CoordinationFindings)) -> (RunReport, serde_json::Value) {
    let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
    change(evidence.coordination.insert(good_coordination()));
    let report = compose(&settings(0), &evidence, &read_back);
    let json = crate::load::json::render(&report, &evidence);
    (report, json)
}

fn ran<T>(workload: &mut Option<T>) -> &mut T {
    workload.as_mut().expect("all workloads ran")
}

#[test]
fn a_violation_of_each_coordination_workload_is_in_its_row_and_in_the_verdict() {
    for label in ["Watches", "Locks", "Leases", "Counter"] {
        let (report, json) = coordination_report(|findings| {
            let violations = match label {
                "Watches" => &mut ran(&mut findings.watches).violations,
                "Locks" => &mut ran(&mut findings.locks).violations,
                "Leases" => &mut ran(&mut findings.leases).violations,
                _ => &mut ran(&mut findings.counter).violations,
            };
            violations.record(Err("wrong".to_owned()));
        });
        let bad: Vec<_> =
            report.rows.iter().filter(|row| row.is_bad).map(|row| (row.label, row.lines.last().cloned())).collect();
        assert_eq!(bad, [(label, Some("wrong".to_owned()))]);
        assert!(report.verdict.is_violation() && report.headline.ends_with(label), "{report:?}");
        assert_eq!(
            (&json["verdict"], &json[label.to_lowercase()]["violations"][0]),
            (&"violated".into(), &"wrong".into()),
            "{json}"
        );
    }
}

#[test]
fn an_idle_coordination_workload_proves_nothing_but_a_skipped_one_passes() {
    let changes: [fn(&mut CoordinationFindings); 6] = [
        |findings| ran(&mut findings.watches).events = 0,
        |findings| ran(&mut findings.watches).behind = 1,
        |findings| ran(&mut findings.locks).held = 0,
        |findings| ran(&mut findings.leases).revoked = 0,
        |findings| ran(&mut findings.counter).sums.clear(),
        |findings| findings.start_failure = Some("no leader".to_owned()),
    ];
    assert_eq!(changes.map(|change| coordination_report(change).0.verdict.exit_code()), [4; 6]);
    let (report, json) = coordination_report(|findings| {
        findings.skipped.push("watches: too old".to_owned());
        findings.watches = None;
    });
    let lines = |label| report.rows.iter().find(|row| row.label == label).map(|row| row.lines.join("\n"));
    assert_eq!(
        (report.verdict, lines("Watches"), lines("Skipped").as_deref()),
        (RunVerdict::Passed, None, Some("watches: too old"))
    );
    assert_eq!(lines("Counter").as_deref(), Some("3 after 1 acknowledged (0 repeated), 2 unknown"));
    assert!(json["verdict"] == "passed" && json["watches"].is_null() && json["counter"]["unknown"] == 2, "{json}");
}

#[test]
fn the_findings_of_the_queues_decide_the_exit_code() {
    let outcome = |change: fn(&mut QueueFindings)| {
        let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
        let jobs = Some(JobCounts { delivered: 1, ..JobCounts::default() });
        let mirror = Some(MirrorCounts { updates: 1, reads: 1, ..MirrorCounts::default() });
        change(evidence.queues.insert(QueueFindings { blmove: jobs, brpop: jobs, mirror, ..QueueFindings::default() }));
        evidence.explain_anomalies(std::iter::empty());
        let report = compose(&settings(0), &evidence, &read_back);
        (report.verdict.exit_code(), crate::load::json::render(&report, &evidence))
    };
    assert_eq!(outcome(|_| ()).0, 0);
    assert_eq!(outcome(|found| found.brpop = Some(JobCounts::default())).0, 4);
    assert_eq!(outcome(|found| found.failure = Some("no leader".to_owned())).0, 4);
    let (code, json) = outcome(|found| {
        found.anomalies.push(Anomaly { text: "twice".to_owned(), during: Duration::ZERO..Duration::ZERO })
    });
    assert!(code == 1 && json["queues"]["violations"][0].to_string().contains("twice"), "{json}");
    let (code, json) = outcome(|found| {
        *found = QueueFindings { skipped: vec!["queues: too old".to_owned()], ..QueueFindings::default() }
    });
    assert!(code == 0 && json["queues"].is_null() && json["skipped"][0] == "queues: too old", "{json}");
}

#[test]
fn the_findings_of_the_etcd_clients_decide_the_exit_code() {
    let outcome = |change: fn(&mut EtcdFindings)| {
        let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
        change(evidence.etcd.insert(EtcdFindings {
            writes: 1,
            reads: 1,
            events: 1,
            bookmarks: 1,
            ..EtcdFindings::default()
        }));
        compose(&settings(0), &evidence, &read_back).verdict.exit_code()
    };
    assert_eq!(outcome(|_| ()), 0);
    assert_eq!(outcome(|found| found.violations.record(Err("a gap".to_owned()))), 1);
    let idle = [outcome(|found| found.writes = 0), outcome(|found| found.reads = 0), outcome(|found| found.events = 0)];
    let incomplete = [
        outcome(|found| found.bookmarks = 0),
        outcome(|found| found.behind = 1),
        outcome(|found| found.failure = Some(String::new())),
    ];
    assert_eq!([idle, incomplete], [[4; 3]; 2]);
}

#[test]
fn the_verdict_is_good_only_if_every_key_was_read_and_matches() {
    assert_eq!(verdict(5, 0, &[]).exit_code(), 0);
    assert_eq!(verdict(5, 0, &[3, 3, 4]), RunVerdict::Violated { keys: 2 });
    assert_eq!(verdict(5, 7, &[3]).exit_code(), 1, "a violation outweighs unread keys");
    let ledger = BankLedger { violations: vec!["money has vanished".to_owned()], ..BankLedger::default() };
    assert_eq!(verdict_with(ledger, 5, 7, &[]), RunVerdict::BankViolated);
    assert_eq!(RunVerdict::BankViolated.exit_code(), 1);
    assert_eq!(verdict(5, 7, &[]), RunVerdict::Unproved { unread: 7 });
    assert_eq!(verdict(5, 7, &[]).exit_code(), 4);
    assert_eq!(verdict(0, 0, &[]).exit_code(), 4, "an empty run proves nothing");
}

#[test]
fn a_stuck_node_is_named_in_the_verdict_and_an_impossible_check_proves_nothing() {
    let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
    let mut findings = HealingFindings { unproved: Some("no write"), ..HealingFindings::default() };
    evidence.healing = Some(findings.clone());
    assert_eq!(compose(&settings(0), &evidence, &read_back).verdict.exit_code(), 4);
    findings.violations.push(HealingViolation { what: "stuck", details: vec!["node 2".to_owned()] });
    evidence.healing = Some(findings);
    let report = compose(&settings(0), &evidence, &read_back);
    assert_eq!((report.verdict.exit_code(), report.headline.as_str()), (1, "VIOLATED: stuck"));
    assert_eq!(report.details, ["node 2"]);
}

#[test]
fn a_skipped_check_of_healing_passes_and_is_listed_in_the_json() {
    let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
    let skipped = vec!["the margin: too old".to_owned()];
    evidence.healing = Some(HealingFindings { skipped, ..HealingFindings::default() });
    let report = compose(&settings(0), &evidence, &read_back);
    let json = crate::load::json::render(&report, &evidence);
    assert!(json["verdict"] == "passed" && json["skipped"][0] == "the margin: too old", "{json}");
}

#[test]
fn an_unexplained_close_by_the_proxy_fails_the_run() {
    let (mut evidence, read_back) = evidence(BankLedger::default(), 5, 0, &[]);
    let close =
        Incident { kind: IncidentKind::Closed, commands: "GET".to_owned(), during: evidence.started..evidence.ended };
    for (incidents, code) in [(Vec::new(), 0), (vec![close], 1)] {
        evidence.incidents = incidents;
        evidence.judge_proxy("", SystemTime::UNIX_EPOCH);
        let report = compose(&settings(0), &evidence, &read_back);
        let is_shown = report.rows.iter().any(|row| row.label == "Proxy" && row.is_bad);
        assert_eq!((report.verdict.exit_code(), is_shown), (code, code == 1), "{report:?}");
    }
}
