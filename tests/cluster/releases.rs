//! The server keeps the interface of all releases: command line, exit codes, routes, JSON keys, metrics, INFO fields
//! and log events.

#[path = "../compatibility/interface.rs"]
mod interface;

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::run;
use crate::harness::{Cluster, STEADY, wait_for};
use apexkv_client::user::User;
use interface::Facts;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

const BINARY: &str = env!("CARGO_BIN_EXE_apexkv");
const TOOLS: [&str; 13] = [
    "backup",
    "certs",
    "check",
    "completions",
    "deploy",
    "doctor",
    "dump",
    "export",
    "forget",
    "man",
    "proxy",
    "restore",
    "timeline",
];
const ROUTES: [&str; 11] = [
    "/",
    "/livez",
    "/readyz",
    "/readyz?verbose",
    "/readyz?wait=1s",
    "/readyz?exclude=leader,member,log,applied,running",
    "/health",
    "/metrics",
    "/cluster",
    "/status",
    "/slow",
];

fn list(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility/interface").join(name)
}

#[test]
fn the_released_command_line_is_kept() {
    interface::assert_kept(BINARY, &list("apexkv"), |program| {
        let tools = TOOLS.iter().flat_map(|tool| interface::command_line(program, &[tool]));
        tools.chain(interface::command_line(program, &[])).collect()
    });
}

#[test]
fn the_released_log_events_are_kept() {
    // `tests/tidy.rs` checks that each of these names is used by some log statement.
    let names: Vec<&str> = apexkv::runtime::events::EVENTS.iter().map(|(name, _)| *name).collect();
    let kept = std::fs::read_to_string(list("log-events-0.1.0.txt")).expect("the list is there");
    assert_eq!(names, kept.lines().collect::<Vec<_>>());
}

#[test]
fn the_released_routes_metrics_and_exit_codes_are_kept() {
    interface::assert_kept(BINARY, &list("node"), |program| {
        let mut cluster = with_tls(program);
        let (leader, _) = cluster.wait_leader();
        cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster serves");
        cluster.nodes.iter().for_each(Node::wait_ready);
        let mut facts = Facts::new();
        for (role, number) in [("leader", leader), ("follower", (leader + 1) % 3)] {
            facts.extend(of_node(&cluster.nodes[number]).iter().map(|fact| format!("{role}: {fact}")));
        }
        facts.extend(exit_codes(&mut cluster.nodes[leader]));
        facts.extend(of_proxy().iter().map(|fact| format!("proxy: {fact}")));
        facts
    });
}

fn of_proxy() -> Facts {
    let cluster = Cluster::single(&[]);
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    let mut facts: Facts = proxy.http_get("/metrics").expect("the proxy answers").lines().filter_map(metric).collect();
    let routes = ["/livez", "/readyz", "/metrics"].into_iter().filter(|route| proxy.passes(route));
    facts.extend(routes.map(|route| format!("GET {route} is 200")));
    facts
}

/// Some metrics exist only with TLS or the etcd API. Plain connections stay allowed, without a login.
fn with_tls(program: &Path) -> Cluster {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&["--tls-mode", "allow"]);
    for number in 0..3 {
        let etcd = format!("--listen-etcd=127.0.0.1:{}", cluster.spare_port(number));
        cluster.nodes[number].flags.push(etcd);
        cluster.nodes[number].binary = program.to_owned();
    }
    cluster.certify(program);
    cluster.start_all();
    cluster
        .client(TIMEOUT)
        .put_user("default", 0, &User { admin: true, ..User::default() })
        .expect("the cluster serves");
    cluster
}

fn of_node(node: &Node) -> Facts {
    // Round trips are known once the nodes have exchanged their statistics, and `default` once its record is applied
    // here.
    wait_for("both round trips", TIMEOUT, || {
        (node.http_get("/metrics").1.matches("peer_round_trip_seconds{").count() == 2).then_some(())
    });
    let mut facts: Facts = ROUTES.iter().map(|route| format!("GET {route} is {}", node.http_get(route).0)).collect();
    for route in ["/status", "/cluster"] {
        // `backup` is null until the node knows that its state is current.
        let answer = wait_for("the age of the backups", TIMEOUT, || {
            let answer: Value = serde_json::from_str(&node.http_get(route).1).expect("the answer is JSON");
            (answer.get("backup") != Some(&Value::Null)).then_some(answer)
        });
        keys(&format!("{route} has "), &answer, &mut facts);
    }
    facts.extend(node.http_get("/metrics").1.lines().filter_map(metric));
    let mut redis = Redis::connect(&node.client_address).expect("the node listens");
    let Ok(Reply::Text(info)) = redis.call(&["INFO"]) else { panic!("INFO is text") };
    facts.extend(info.lines().filter_map(|line| Some(format!("INFO has {}", line.split_once(':')?.0))));
    facts
}

/// Adds the path of each key in `value`.
fn keys(path: &str, value: &Value, facts: &mut Facts) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                let path = format!("{path}.{}", if key.contains(':') { "ID" } else { key });
                keys(&path, value, facts);
                facts.insert(path);
            }
        }
        Value::Array(values) => values.iter().for_each(|value| keys(&format!("{path}[]"), value, facts)),
        _ => {}
    }
}

/// The type of a metric, or a series without the label values that differ between runs.
fn metric(line: &str) -> Option<String> {
    if line.starts_with('#') {
        return line.strip_prefix("# TYPE ").map(|rest| format!("metric {rest}"));
    }
    let (name, labels) = line.rsplit_once(' ')?.0.strip_suffix('}')?.split_once('{')?;
    let label = |label: &str| match label.split_once('=') {
        Some((name @ ("le" | "peer" | "version" | "revision"), _)) => name.to_owned(),
        _ => label.to_owned(),
    };
    Some(format!("series {name} {}", labels.split(',').map(label).collect::<Vec<_>>().join(" ")))
}

/// Provokes each exit code, and stops the running `node`. Code 75 needs a failing `exec`; `storage::disk::mapping`
/// tests it.
fn exit_codes(node: &mut Node) -> Facts {
    let program = node.binary.clone();
    let code = |arguments: &[&str]| run(Command::new(&program).args(arguments)).code;
    let server = |id: &str, data: &Path| {
        let mut command = Command::new(&program);
        command
            .env_clear()
            .args(["--id", id, "--data-dir"])
            .arg(data)
            .output()
            .expect("the program starts")
            .status
            .code()
    };
    let doctor =
        Command::new(&program).env_clear().args(["doctor", "--id", &node.id, "--data-dir", "/dev/null/data"]).output();
    let data = node.data.display().to_string();
    let mut codes = vec![
        ("an unknown flag", code(&["--no-such-flag"])),
        ("a tool without its argument", code(&["check"])),
        ("doctor with a fault", doctor.expect("the program starts").status.code()),
        ("a port in use", server(&node.id, &node.data.with_extension("other"))),
        ("check of a directory in use", code(&["check", &data])),
    ];
    node.signal(rustix::process::Signal::TERM);
    codes.push(("SIGTERM", node.wait_exit().code()));
    codes.push(("check of an intact directory", code(&["check", &data])));
    std::fs::write(node.data.join("manifest"), "corrupt").expect("the scratch directory is writable");
    codes.push(("check of a corrupt directory", code(&["check", &data])));
    codes.push(("a start on a corrupt directory", node.start_expecting_exit().0));
    codes.into_iter().map(|(case, code)| format!("exit code {}: {case}", code.expect("no signal ended it"))).collect()
}
