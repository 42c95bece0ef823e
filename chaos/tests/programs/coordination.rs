//! Tests of the workloads for watches, locks, leases and the counter, against the client library's in-memory node.

use crate::program::ChaosProcess;
use apexkv_client::Client;
use apexkv_client::testing::MemoryNode;
use apexkv_kit::wait_until;
use serde_json::Value;

/// A running load, and a client that can interfere with it.
struct Run {
    node: MemoryNode,
    client: Client,
    program: ChaosProcess,
    prefix: String,
    folder: tempfile::TempDir,
}

impl Run {
    fn start() -> Run {
        let node = MemoryNode::start().expect("a free port");
        let folder = tempfile::tempdir().expect("a scratch folder");
        let endpoint = node.endpoint();
        let json = folder.path().join("report.json").display().to_string();
        let flags =
            ["--endpoints", &endpoint, "--coordination", "--rate", "20", "--attempt-timeout", "30s", "--json", &json];
        let mut program = ChaosProcess::start(&flags);
        let line = program.wait_for("Writing ");
        let prefix =
            line.split_once("Writing ").and_then(|(_, rest)| rest.split_once("-user_")).expect("the keys").0.to_owned();
        let client =
            Client::builder().endpoints([endpoint]).timeout(crate::program::DEADLINE).build().expect("good settings");
        Run { node, client, program, prefix, folder }
    }

    fn key(&self, name: &str) -> Vec<u8> {
        format!("{}-{name}", self.prefix).into_bytes()
    }

    /// Waits until the key has been written five more times.
    fn wait_for_writes(&mut self, name: &str) {
        let key = self.key(name);
        let mut versions = std::collections::BTreeSet::new();
        wait_until(name, || {
            versions.extend(self.client.get_versioned(&key).expect("a response").map(|(version, _)| version));
            versions.len() > 5
        });
    }

    /// Stops the load. Returns the report as text and as JSON.
    fn finish(self, code: i32) -> (String, Value) {
        self.program.signal("INT");
        let output = self.program.wait().expect_code(code);
        (
            output,
            serde_json::from_slice(&std::fs::read(self.folder.path().join("report.json")).expect("it was written"))
                .expect("JSON"),
        )
    }
}

#[test]
fn a_correct_node_passes_although_it_loses_its_history_and_its_connections() {
    let mut run = Run::start();
    run.wait_for_writes("watched/head");
    run.node.pause_watches(true);
    run.wait_for_writes("watched/head");
    run.node.drop_history();
    run.node.pause_watches(false);
    run.node.disconnect();
    for name in ["guarded", "exact_counter", "watched/head"] {
        run.wait_for_writes(name);
    }
    let (output, json) = run.finish(0);
    assert!(
        ["\nWatches ", "\nLocks ", "\nLeases ", "\nCounter "].iter().all(|label| output.contains(label)),
        "{output}"
    );
    assert!(output.lines().all(|line| line.chars().count() <= 80) && !output.contains("Skipped"), "{output}");
    assert_ne!(json["watches"]["resynchronizations"], 0, "{json}");
    assert_eq!(
        (&json["counter"]["value"], &json["counter"]["unknown"]),
        (&json["counter"]["acknowledged"], &0.into()),
        "{json}"
    );
}

#[test]
fn writes_that_no_client_made_are_violations() {
    let mut run = Run::start();
    run.wait_for_writes("watched/head");
    run.client.set(&run.key("watched/foreign"), b"1").expect("written");
    run.client.set(&run.key("guarded"), u64::MAX.to_string().as_bytes()).expect("written");
    run.client.add(&run.key("exact_counter"), 1_000).expect("written");
    for name in ["guarded", "watched/head"] {
        run.wait_for_writes(name);
    }
    let (output, json) = run.finish(1);
    for (workload, expected) in
        [("watches", "put foreign = 1"), ("locks", "took effect after one with token"), ("counter", "applied twice")]
    {
        assert!(
            output.contains(expected) && json[workload]["violations"].to_string().contains(expected),
            "{expected:?}:\n{output}"
        );
    }
}
