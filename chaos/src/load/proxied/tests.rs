use super::*;

const GAP: &str = "closed a connection: the leader's log lacks the entries that the connection has missed";
const CRASHES: &str = "closed a connection: three leaders in a row have died during one request";
const TERMS: [&str; 3] =
    ["the leader of term 2 is at a:1", "the leader of term 3 is at b:1", "the leader of term 4 is at a:1"];

/// Judges an incident of a client that has waited from 40 s to 50 s. All times are seconds.
fn judge(kind: IncidentKind, lines: &[(u64, &str)], outage: Range<u64>) -> ProxyFindings {
    let started = Instant::now();
    let at = |seconds| started + Duration::from_secs(seconds);
    let lines: Vec<String> =
        lines.iter().map(|(second, text)| format!("[1970-01-01T00:00:{second:02}.000Z WARN ] {text}")).collect();
    let text = lines.join("\n");
    let log = ProxyLog::parse(&text, started, SystemTime::UNIX_EPOCH);
    let incident = Incident { kind, commands: "INCR".to_owned(), during: at(40)..at(50) };
    let outage = at(outage.start)..at(outage.end);
    check(&[incident], &log, &[outage])
}

fn is_excused(lines: &[(u64, &str)], outage: Range<u64>) -> bool {
    let findings = judge(IncidentKind::Closed, lines, outage);
    assert_eq!(findings.closed.len() + findings.violations.len(), 1, "{findings:?}");
    findings.violations.is_empty()
}

#[test]
fn nothing_excuses_silence_or_an_error_that_reveals_a_failover() {
    let errors = ["UNKNOWN", "NOLEADER retry", "NOMAJORITY retry"].map(|text| IncidentKind::Error(text.to_owned()));
    for kind in errors.into_iter().chain([IncidentKind::Silence]) {
        let findings = judge(kind, &[(49, TERMS[0]), (50, GAP)], 0..59);
        assert!(findings.violations.concat().starts_with("from 40.0 s to 50.0 s: INCR got"), "{findings:?}");
    }
}

#[test]
fn other_refusals_are_counted() {
    let findings = judge(IncidentKind::Error("OVERLOAD retry".to_owned()), &[], 0..1);
    assert!(findings.violations.is_empty());
    assert_eq!(findings.refused["OVERLOAD retry"], 1);
}

#[test]
fn a_close_needs_a_listed_reason_at_its_time() {
    let leader = (45, TERMS[0]);
    assert!(is_excused(&[leader, (49, GAP)], 0..59));
    assert!(!is_excused(&[leader], 0..59));
    assert!(!is_excused(&[leader, (46, GAP), (54, GAP)], 0..59));
    assert!(!is_excused(&[leader, (50, "closed a connection: the connection has lost its login")], 0..59));
}

#[test]
fn the_writers_must_confirm_that_there_was_no_leader() {
    for reason in ["no leader is reachable", "no leader has resumed it in time"] {
        let line = format!("closed a connection: {reason}; check the nodes");
        let excused = [20..55, 0..46, 30..90, 0..40].map(|outage| is_excused(&[(50, &line)], outage));
        assert_eq!(excused, [true, true, false, false], "{reason}");
    }
}

#[test]
fn leaders_must_have_changed_while_the_client_waited() {
    let [first, second, third] = TERMS;
    assert!(is_excused(&[(42, first), (45, second), (50, third), (50, CRASHES)], 0..1));
    assert!(!is_excused(&[(30, first), (42, first), (45, second), (50, third), (50, CRASHES)], 0..1));
    assert!(!is_excused(&[(30, first), (50, GAP)], 0..1));
}
