//! What the admin port reports while nodes fail and recover.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv_client::Error;
use apexkv_client::archive::Fetched;
use apexkv_client::backup::Header;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Files for Prometheus and Grafana.
const DEPLOYED: [(&str, &str); 2] = [
    ("alerts.yaml", include_str!("../../../src/deploy/alerts.yaml")),
    ("grafana.json", include_str!("../../../src/deploy/grafana.json")),
];

#[test]
fn the_dashboard_shows_one_cluster_as_it_is_now() {
    let dashboard: Value = serde_json::from_str(DEPLOYED[1].1).expect("JSON");
    let cluster = &dashboard["templating"]["list"][1];
    assert!(
        cluster["name"] == "cluster" && cluster["includeAll"] == false && cluster["multi"] == false,
        "panels would mix clusters"
    );
    for panel in dashboard["panels"].as_array().expect("a list") {
        for target in panel["targets"].as_array().expect("a list") {
            let query = target["expr"].as_str().expect("a text");
            assert!(
                query.split('{').skip(1).all(|labels| labels.starts_with("cluster=~\"$cluster\""))
                    && query.contains('{'),
                "{query}"
            );
            assert!(
                panel["type"] != "stat" || target["instant"] == true,
                "{query} would show the last value of a dead cluster"
            );
        }
    }
}

#[test]
fn a_node_without_a_majority_is_not_ready_and_needs_no_restart() {
    let mut cluster = Cluster::started(3);
    cluster.nodes.iter().for_each(|node| node.wait_ready());
    let (leader, _) = cluster.wait_leader();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    others.iter().for_each(|other| cluster.nodes[*other].kill());
    let node = &cluster.nodes[leader];
    wait_for("it knows no leader", TIMEOUT, || node.http_get("/readyz").1.contains("[-] leader: ").then_some(()));
    assert_eq!((node.http_get("/livez").0, node.http_get("/readyz").0, node.http_get("/metrics").0), (200, 503, 200));
    cluster.nodes[others[0]].start();
    cluster.nodes[leader].wait_ready();
    cluster.nodes[others[0]].wait_ready();
}

/// Each node is restarted as soon as the previous one is ready. A client that retries notices nothing.
#[test]
fn a_rolling_restart_needs_only_readyz() {
    let mut cluster = Cluster::started(3);
    let (mut client, done) = (cluster.client(TIMEOUT), AtomicBool::new(false));
    let (leader, _) = cluster.wait_leader();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            let mut written = 0;
            while !done.load(SeqCst) {
                match client.set(b"key", b"value") {
                    Ok(_) | Err(Error::Unknown { .. }) => written += 1,
                    Err(error) => panic!("after {written} writes: {error}"),
                }
            }
            written
        });
        for node in [(leader + 1) % 3, (leader + 2) % 3, leader] {
            cluster.nodes[node].stop();
            cluster.nodes[node].start();
            cluster.nodes[node].wait_ready();
        }
        done.store(true, SeqCst);
        assert!(writer.join().expect("no write failed") > 0);
    });
}

/// Parses the Prometheus text format into sample names by family. Panics if the text violates the format.
fn families(text: &str) -> BTreeMap<&str, Vec<&str>> {
    assert!(text.ends_with('\n') && !text.contains("\n\n"), "each line ends with a line feed");
    let (mut families, mut lines) = (BTreeMap::new(), text.lines().peekable());
    while let Some(line) = lines.next() {
        let (name, help) = line
            .strip_prefix("# HELP ")
            .and_then(|rest| rest.split_once(' '))
            .expect("a family begins with its help text");
        let kind =
            lines.next().and_then(|line| line.strip_prefix(&format!("# TYPE {name} "))).expect("the type follows");
        assert!(!help.is_empty() && (name.starts_with("apexkv_") || name.starts_with("process_")), "{line}");
        assert_eq!(kind == "counter", name.ends_with("_total"), "{name} is a {kind}");
        let (mut samples, mut bucket) = (Vec::new(), (0.0, 0.0));
        while let Some(line) = lines.next_if(|line| !line.starts_with('#')) {
            let (sample, value) = line.rsplit_once(' ').expect("a sample has a value");
            let value: f64 = value.parse().expect("a number");
            let (metric, labels) = sample.split_once('{').unwrap_or((sample, ""));
            if metric == format!("{name}_bucket") {
                let bound = labels.rsplit_once("le=\"").expect("a bucket has a bound").1.trim_end_matches("\"}");
                let bound = if bound == "+Inf" { f64::INFINITY } else { bound.parse().expect("a number") };
                // A new label set starts after the previous one's `+Inf` bucket.
                assert!(
                    bucket.0 == f64::INFINITY || (bound > bucket.0 && value >= bucket.1),
                    "{line} after {bucket:?}"
                );
                bucket = (bound, value);
            } else if metric == format!("{name}_count") {
                assert_eq!(bucket, (f64::INFINITY, value), "{line}");
            } else {
                assert!(metric == name || metric == format!("{name}_sum"), "{line} is no sample of {name}");
            }
            samples.push(sample);
        }
        assert!(!samples.is_empty() && families.insert(name, samples).is_none(), "{name} is contiguous");
    }
    let samples: Vec<&&str> = families.values().flatten().collect();
    assert_eq!(samples.iter().collect::<BTreeSet<_>>().len(), samples.len(), "no sample appears twice");
    families
}

#[test]
fn metrics_follow_the_format_and_count_what_clients_do() {
    let mut cluster = Cluster::new(3).with_flags(&crate::harness::STEADY);
    for number in 0..3 {
        let etcd = format!("127.0.0.1:{}", cluster.spare_port(number));
        cluster.nodes[number].flags.extend(["--listen-etcd".to_owned(), etcd]);
    }
    cluster.start_all();
    let (mut client, (leader, _)) = (cluster.client(TIMEOUT), cluster.wait_leader());
    (0..20).for_each(|_| assert!(client.set(b"key", b"value").is_ok()));
    (0..30).for_each(|_| assert!(client.get(b"key").is_ok()));
    client.get(b"no key").expect("the cluster works");
    let text = cluster.nodes[leader].http_get("/metrics").1;
    let families = families(&text);
    assert!(families.len() > 50, "{}", families.len());
    let value = |sample: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' '));
        line.unwrap_or_else(|| panic!("there is no {sample}: {text}")).parse::<f64>().expect("a number")
    };
    let at_least = [
        ("apexkv_requests_total{command=\"set\"}", 20.0),
        ("apexkv_request_duration_seconds_count{kind=\"write\"}", 20.0),
        ("apexkv_request_duration_seconds_count{kind=\"read\"}", 31.0),
        ("apexkv_responses_total{status=\"OK\"}", 50.0),
        ("apexkv_responses_total{status=\"NOT_FOUND\"}", 1.0),
        ("apexkv_commit_duration_seconds_count", 20.0),
        ("apexkv_commit_duration_seconds_sum", 0.000001),
        ("apexkv_log_sync_duration_seconds_count", 1.0),
        ("apexkv_raft_is_leader", 1.0),
        ("apexkv_keys", 1.0),
        ("process_resident_memory_bytes", 1e6),
    ];
    at_least.iter().for_each(|(sample, minimum)| assert!(value(sample) >= *minimum, "{sample} {}", value(sample)));
    assert_eq!(value("apexkv_request_duration_seconds_count{kind=\"write\"}"), 20.0);
    assert_eq!(families["apexkv_raft_peer_up"].len(), 2);

    // Only an archive has metrics of archives.
    let start = Header { cluster: 0, term: 0, index: 0 };
    let Ok(Fetched::OtherCluster(id)) = client.changes_after(&start, &mut Vec::new()) else { panic!("no id is 0") };
    client.report_archive(1, &Header { cluster: id, ..start }, None, 0).expect("the cluster works");
    client.report_copy(id, std::time::Duration::ZERO).expect("the cluster works");
    let text = cluster.nodes[leader].http_get("/metrics").1;
    let families = self::families(&text);
    for (file, text) in DEPLOYED {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let names: BTreeSet<&str> =
            words.filter(|word| word.starts_with("apexkv_") || word.starts_with("process_")).collect();
        assert!(names.len() > 10, "{file}: {names:?}");
        for name in names {
            let family =
                ["_bucket", "_sum", "_count"].iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name);
            assert!(families.contains_key(family), "{file} asks for {name}, which no node has");
        }
    }
}

/// Node stats are exchanged once per second, so each node knows all others and soon notices when one is down.
#[test]
fn every_node_shows_the_whole_cluster() {
    let mut cluster = Cluster::started(3);
    let wait_view = |node: &Node, what: &str, wanted: &dyn Fn(&Value) -> bool| {
        let view = || serde_json::from_str::<Value>(&node.http_get("/cluster").1).ok().filter(|view| wanted(view));
        wait_for(&format!("{} shows {what}", node.id), TIMEOUT, view)
    };
    let count = |view: &Value, field: &str| {
        view["nodes"].as_array().map_or(0, |nodes| nodes.iter().filter(|node| node[field] == true).count())
    };
    for node in &cluster.nodes {
        let view = wait_view(node, "three nodes", &|view| {
            ["up", "live"].iter().all(|field| count(view, field) == 3) && count(view, "leads") == 1
        });
        assert!(view["needed"] == 2 && view["id"] == node.id.as_str(), "{view}");
    }
    let served = |row: &Value| row[1].as_u64() > Some(0) && row[3].as_u64() > Some(0);
    let has_served = |view: &Value| {
        // The history samples rates: a single write may fall between two samples, or fail during an election.
        let _ = cluster.client(TIMEOUT).set(b"key", b"value");
        view["history"].as_array().is_some_and(|rows| rows.iter().any(served))
    };
    cluster.nodes.iter().for_each(|node| drop(wait_view(node, "writes", &has_served)));
    cluster.nodes[0].kill();
    let view = wait_view(&cluster.nodes[1], "that a node is away", &|view| count(view, "up") == 2);
    assert!(view["nodes"][0]["away_ms"].as_u64() >= Some(3000) && view["nodes"][0]["up"] == false, "{view}");
    assert!(
        view["nodes"][0]["live"] == false && view["nodes"][0]["ready"] == false,
        "its last stats must be ignored: {view}"
    );
    let metrics = wait_for("no further node may fail", TIMEOUT, || {
        Some(cluster.nodes[2].http_get("/metrics").1).filter(|text| text.contains("\napexkv_cluster_quorum_margin 0\n"))
    });
    let round_trip = metrics
        .lines()
        .find(|line| line.starts_with("apexkv_peer_round_trip_seconds{"))
        .and_then(|line| line.rsplit(' ').next());
    let seconds: f64 = round_trip.expect("a round trip was measured").parse().expect("a number");
    assert!(seconds > 0.0 && seconds < 1.0, "{seconds}");
}

#[test]
fn the_program_and_the_package_have_the_alert_rules_and_the_dashboard() {
    let of_proxy = ("proxy-alerts.yaml", include_str!("../../../src/deploy/proxy-alerts.yaml"));
    for (name, (file, text)) in [("alerts", DEPLOYED[0]), ("grafana", DEPLOYED[1]), ("proxy-alerts", of_proxy)] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_apexkv"));
        let output = command.env_clear().args(["deploy", name]).output().expect("it starts");
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim_end(), text.trim_end());
        let asset = format!(r#"["src/deploy/{file}", "usr/share/apexkv/""#);
        assert!(include_str!("../../../Cargo.toml").contains(&asset), "the package lacks {file}");
    }
}
