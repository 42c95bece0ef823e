use super::*;
use crate::arguments::Arguments;
use crate::load::history::Violation;
use crate::load::throughput::Throughput;
use crate::load::writer::WriterFindings;
use clap::Parser;
use std::time::Instant;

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
    (0..writes).for_each(|_| findings.record_latency(Duration::from_millis(1)));
    let violation = Violation::VersionNotGrown { acknowledged: 1, certain: 2 };
    findings.violations = wrong_keys.iter().map(|key| (*key, violation.clone())).collect();
    let history = linearizability::History::default();
    let now = Instant::now();
    let evidence = Evidence {
        findings,
        history,
        mixed: MixedCounts::default(),
        ledger,
        redis: None,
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
    let code =
        |evidence: &Evidence| RunVerdict::of(&settings(4), evidence, &read_back, &linearizability::Verdict::Linearizable).exit_code();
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
    let good = redis::findings::RedisFindings { answered: 1, watched: 1, scripted: 1, sums: 1, received: 1, ..Default::default() };
    let (mut idle, mut undecided, mut violated) = (good.clone(), good.clone(), good.clone());
    (idle.received, undecided.undecided) = (0, 1);
    violated.violation("message 3 arrived twice".to_owned());
    for (findings, code) in [(good, 0), (idle, 4), (undecided, 4), (violated, 1)] {
        evidence.redis = Some(findings);
        let report = compose(&settings(0), &evidence, &read_back);
        let is_shown = report.rows.iter().any(|row| row.is_bad && row.lines.iter().any(|line| line.contains("arrived twice")));
        assert_eq!((report.verdict.exit_code(), is_shown), (code, code == 1), "{report:?}");
    }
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
