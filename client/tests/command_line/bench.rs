//! The `bench` command.

use crate::fake::{Act, FakeNode, response, version};
use crate::program::{code, objects, run};
use apexkv_client::protocol::Status;
use apexkv_client::testing::MemoryNode;
use apexkv_kit::wait_until;
use serde_json::json;
use std::collections::BTreeSet;
use std::process::Output;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Reruns the command while it exits with code 4: on a slow machine, a short measurement may end before the first
/// response.
fn measure(endpoint: &str, arguments: &[&str]) -> Output {
    let mut output = None;
    wait_until("a measurement with a response", || code(output.insert(run(endpoint, arguments))) != 4);
    output.expect("it has run")
}

#[test]
fn bench_reports_what_it_measured() {
    let node =
        FakeNode::start(|frame, _| Act::Send(if frame[0] == 1 { version(1) } else { response(Status::Ok, b"value") }));
    let short = ["--connections", "2", "--depth", "4", "--keys", "200", "--duration", "200ms", "--warmup", "0s"];
    for workload in ["set", "get", "mixed", "incr", "txn"] {
        let output = measure(&node.endpoint, &[&["bench", "-o", "json", "--workload", workload][..], &short].concat());
        let objects = objects(&output);
        assert_eq!((code(&output), objects.len()), (0, 1), "{workload}");
        assert!(objects[0]["operations"].as_u64().is_some_and(|count| count > 0), "{objects:?}");
        assert_eq!(objects[0]["errors"], json!({}), "{workload}");
    }
    let output = measure(&node.endpoint, &[&["bench"][..], &short].concat());
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.contains("ops/s") && text.contains("p99") && text.contains("errors: none"), "{text}");
}

#[test]
fn bench_runs_the_blocking_client_with_and_without_sessions() {
    let node = MemoryNode::start().expect("a free port");
    for client in ["blocking", "exactly-once"] {
        let flags = [
            "bench",
            "-o",
            "json",
            "--client",
            client,
            "--connections",
            "2",
            "--keys",
            "1",
            "--duration",
            "50ms",
            "--warmup",
            "0s",
        ];
        let result = &objects(&measure(&node.endpoint(), &flags))[0];
        assert_eq!((&result["client"], &result["errors"]), (&json!(client), &json!({})));
        assert_eq!(code(&run(&node.endpoint(), &["bench", "--client", client, "--depth", "2"])), 2);
    }
    assert_eq!(run(&node.endpoint(), &["get", "bench:0000000000"]).stdout.len(), 256);
}

#[test]
fn a_fixed_rate_is_kept_and_latencies_count_from_when_requests_were_due() {
    // Every response takes 10 ms, so one connection gets at most 100 per second.
    let node = FakeNode::start(|_, before| {
        std::thread::sleep(Duration::from_millis(if before == 0 { 0 } else { 10 }));
        Act::Send(version(1))
    });
    let flags = ["bench", "-o", "json", "--connections", "1", "--warmup", "0s", "--duration", "1s"];
    // If the machine pauses, the last requests are not sent.
    wait_until("a run in which the machine does not pause", || {
        let reached = &objects(&run(&node.endpoint, &[&flags[..], &["--rate", "20"]].concat()))[0];
        let done = reached["operations"].as_u64().unwrap_or(0);
        assert!(done <= 20 && done + reached["errors"]["unsent"].as_u64().unwrap_or(0) == 20, "{reached}");
        assert!(reached["p50_us"].as_f64().is_none_or(|p50| p50 >= 10_000.0), "{reached}");
        done >= 15
    });

    let missed = &objects(&run(&node.endpoint, &[&flags[..], &["--rate", "1k"]].concat()))[0];
    let done = missed["operations"].as_u64().unwrap_or(0);
    let unsent = missed["errors"]["unsent"].as_u64().unwrap_or(0);
    assert!(done + unsent == 1_000 && unsent >= 890, "{missed}");
    assert!(
        missed["max_us"].as_f64().is_some_and(|max| max > 500_000.0),
        "a latency includes the wait before sending: {missed}"
    );
}

#[test]
fn bench_counts_failures_by_kind_and_keeps_them_out_of_the_latencies() {
    let node = FakeNode::start(|frame, before| match before % 4 {
        _ if frame[0] == 2 => Act::Send(response(Status::NotFound, &[])),
        1 => Act::Send(response(Status::Busy, b"later")),
        2 => Act::Send(response(Status::Unknown, b"who knows")),
        3 => Act::Close,
        _ => Act::Send(version(1)),
    });
    let flags = ["bench", "-o", "json", "--connections", "1", "--warmup", "0s", "--duration", "300ms"];
    let counts =
        |result: &serde_json::Value, kind: &str| result["errors"][kind].as_u64().is_some_and(|count| count > 0);
    wait_until("a run that counts all three kinds", || {
        let result = &objects(&run(&node.endpoint, &flags))[0];
        ["BUSY", "UNKNOWN", "connection"].iter().all(|kind| counts(result, kind))
    });
    wait_until("a run that counts absent keys", || {
        let absent = run(&node.endpoint, &[&flags[..], &["--workload", "get", "--prefill", "no"]].concat());
        let result = &objects(&absent)[0];
        assert_eq!((code(&absent), &result["operations"], &result["max_us"]), (4, &json!(0), &json!(0.0)), "{result}");
        counts(result, "NOT_FOUND")
    });
}

/// The prefill meets `BUSY`, `UNKNOWN`, `NOT_LEADER` and a broken connection.
#[test]
fn all_keys_are_written_before_the_measurement_despite_failures() {
    const KEYS: usize = 300;
    let written = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = written.clone();
    let mut sets = 0;
    let node = FakeNode::start(move |frame, _| {
        if frame[0] != 1 {
            return Act::Send(response(Status::Ok, b"value"));
        }
        sets += 1;
        match sets {
            20 | 21 => return Act::Send(response(Status::Busy, b"later")),
            60 | 61 => return Act::Send(response(Status::Unknown, b"who knows")),
            100 => return Act::Send(response(Status::NotLeader, b"")),
            150 => return Act::Close,
            _ => {}
        }
        seen.lock().expect("no script panics").insert(frame.to_vec());
        Act::Send(version(1))
    });
    let flags = ["bench", "-o", "json", "--workload", "get", "--keys", "300", "--duration", "50ms", "--warmup", "0s"];
    let output = measure(&node.endpoint, &flags);
    assert_eq!(code(&output), 0, "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(written.lock().expect("no script panics").len(), KEYS);

    let full = FakeNode::start(|frame, _| {
        Act::Send(if frame[0] == 1 {
            response(Status::BadRequest, b"too large")
        } else {
            response(Status::Ok, b"value")
        })
    });
    let output = run(&full.endpoint, &flags);
    assert_ne!(code(&output), 0);
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(printed.contains("too large"), "a permanent refusal is not repeated: {printed}");
}

#[test]
fn bench_prints_csv_with_a_header() {
    let node = FakeNode::always(version(1));
    let flags = ["--csv", "--workload", "mixed", "--reads", "95", "--distribution", "zipfian", "--keys", "100"];
    let output = measure(
        &node.endpoint,
        &[&["bench", "--duration", "100ms", "--warmup", "0s", "--connections", "2"][..], &flags].concat(),
    );
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!((code(&output), lines.len(), lines[0].len()), (0, 2, lines[1].len()), "{text}");
    let field = |name: &str| lines[0].iter().position(|head| *head == name).map(|column| lines[1][column]);
    assert_eq!(
        (field("reads"), field("distribution"), field("theta"), field("rate")),
        (Some("95"), Some("zipfian"), Some("0.99"), Some(""))
    );
    assert!(output.stderr.is_empty(), "no progress line in a pipe");
}
