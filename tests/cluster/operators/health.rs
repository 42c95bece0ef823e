//! What `/readyz?failure-tolerance`, INFO, the Sentinel port and the service manager report while nodes crash, freeze
//! and recover.

use crate::harness::node::{Node, STALL_VARIABLE, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv_kit::redis::{Redis, Reply};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::os::unix::net::UnixDatagram;

const ONE_MAY_FAIL: &str = "/readyz?failure-tolerance=1";

fn wait_until_one_may_fail(node: &Node) {
    let (code, text) = node.http_get("/readyz?failure-tolerance=1&wait=20s&verbose&exclude=log");
    let expected = "[+] leader\n[+] member\n[+] applied\n[+] forward\n[+] running\n\
                    [+] failure-tolerance: 3 of 3 voters are healthy, 3 needed\n";
    assert_eq!((code, text.as_str()), (200, expected), "{}", node.id);
}

/// Queries the nodes concurrently, once each, and asserts that all of them blame `culprit`.
fn assert_none_may_fail(nodes: [&Node; 2], culprit: &str) {
    std::thread::scope(|threads| {
        for node in nodes {
            threads.spawn(move || {
                let (code, text) = node.http_get(ONE_MAY_FAIL);
                assert!(
                    code == 503 && text.contains("[-] failure-tolerance: ") && text.contains(culprit),
                    "{}: {code} {text}",
                    node.id
                );
            });
        }
    });
}

#[test]
fn no_node_may_fail_from_the_moment_that_one_is_dead_or_frozen() {
    let mut cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    let (follower, victim) = ((leader + 1) % 3, (leader + 2) % 3);
    let id = cluster.nodes[victim].id.clone();
    cluster.nodes.iter().for_each(wait_until_one_may_fail);
    let (code, text) = cluster.nodes[leader].http_get("/readyz?failure-tolerance=2");
    assert!(
        code == 503 && text.ends_with("[-] failure-tolerance: with 3 voters at most 1 may fail, not 2\n"),
        "{text}"
    );

    // A frozen node's links stay open, and its last stats look healthy.
    cluster.nodes[victim].signal(Signal::STOP);
    assert_none_may_fail([&cluster.nodes[leader], &cluster.nodes[follower]], &id);
    cluster.nodes[victim].signal(Signal::CONT);
    wait_until_one_may_fail(&cluster.nodes[follower]);

    cluster.nodes[victim].kill();
    assert_none_may_fail([&cluster.nodes[leader], &cluster.nodes[follower]], &id);
    for node in [leader, follower] {
        assert_eq!(cluster.nodes[node].http_get("/readyz").0, 200, "clients may still use it");
        assert_eq!(cluster.nodes[node].http_get("/readyz?failure-tolerance=0&wait=20s").0, 200);
    }
    cluster.nodes[victim].start();
    wait_until_one_may_fail(&cluster.nodes[leader]);
}

#[test]
fn a_voter_that_runs_but_cannot_catch_up_does_not_count() {
    let mut cluster = Cluster::new(3).with_flags(&crate::harness::STEADY);
    let stall = cluster.scratch().to_owned();
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        node.environment.push((STALL_VARIABLE.to_owned(), stall.join(format!("stall-{number}")).into()));
    }
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let [follower, slow] = [1, 2].map(|step| &cluster.nodes[(leader + step) % 3]);
    wait_until_one_may_fail(follower);
    slow.stall_syncs(true);
    cluster.client(TIMEOUT).set(b"key", b"value").expect("two nodes are enough");
    slow.wait_status("notices that its disk hangs", |status| status.text("trouble").contains("has not responded"));
    assert_none_may_fail([&cluster.nodes[leader], follower], &slow.id);
    slow.stall_syncs(false);
    wait_until_one_may_fail(follower);
}

/// A Redis connection that converts replies to JSON, and errors to strings that start with `-`.
struct JsonRedis(Redis);

impl JsonRedis {
    fn connect(address: &str) -> JsonRedis {
        JsonRedis(wait_for("the node listens", TIMEOUT, || Redis::connect(address).ok()))
    }

    fn call(&mut self, command: &str) -> Value {
        self.0.send_bytes(format!("{command}\r\n").as_bytes()).expect("the connection is open");
        self.read()
    }

    fn text(&mut self, command: &str) -> String {
        self.call(command).as_str().expect("a text").to_owned()
    }

    fn read(&mut self) -> Value {
        to_json(self.0.receive().expect("a reply"))
    }

    /// What `SENTINEL REPLICAS` says of a node.
    fn replica(&mut self, address: &str) -> Value {
        let replicas = self.call("SENTINEL REPLICAS apexkv");
        replicas
            .as_array()
            .into_iter()
            .flatten()
            .map(fields)
            .find(|replica| replica["name"] == address)
            .unwrap_or_default()
    }
}

fn to_json(reply: Reply) -> Value {
    match reply {
        Reply::Nil => Value::Null,
        Reply::Text(text) => json!(text),
        Reply::Error(text) => json!(format!("-{text}")),
        Reply::Number(number) => json!(number),
        Reply::List(items) => items.into_iter().map(to_json).collect(),
    }
}

/// A list of names and values as an object.
fn fields(list: &Value) -> Value {
    let pairs = list.as_array().expect("a list").chunks(2);
    pairs.map(|pair| (pair[0].as_str().expect("a name").to_owned(), pair[1].clone())).collect()
}

#[test]
fn redis_clients_learn_which_replicas_are_down() {
    let mut cluster = Cluster::new(3).with_flags(&crate::harness::STEADY);
    let sentinels = [0, 1, 2].map(|number| format!("127.0.0.1:{}", cluster.spare_port(number)));
    for (node, sentinel) in cluster.nodes.iter_mut().zip(&sentinels) {
        node.flags.extend(["--listen-sentinel".to_owned(), sentinel.clone()]);
    }
    cluster.start_all();
    let (leader, status) = cluster.wait_leader();
    let (follower, victim) = ((leader + 1) % 3, (leader + 2) % 3);
    let [master, address] = [leader, victim].map(|node| cluster.nodes[node].client_address.clone());
    let (mut data, mut asked) =
        (JsonRedis::connect(&master), [leader, follower].map(|node| JsonRedis::connect(&sentinels[node])));
    let mut expect = |flags: &str, link: &str, online: usize| {
        for sentinel in &mut asked {
            wait_for(&format!("the replica is {flags}"), TIMEOUT, || {
                let replica = sentinel.replica(&address);
                (replica["flags"] == flags && replica["master-link-status"] == link).then_some(())
            });
            let verdict = format!("OK {} usable Sentinels. ", online + 1);
            wait_for(&verdict, TIMEOUT, || {
                sentinel.text("SENTINEL CKQUORUM apexkv").starts_with(&verdict).then_some(())
            });
        }
        wait_for("INFO and ROLE list the replicas that are online", TIMEOUT, || {
            let (info, role) = (data.text("INFO replication"), data.call("ROLE"));
            let counted = info.contains(&format!("connected_slaves:{online}\r\n"))
                && info.matches("state=online").count() == online;
            (counted && role[2].as_array().map(Vec::len) == Some(online)).then_some(())
        });
    };
    expect("slave", "ok", 2);
    let mut events = JsonRedis::connect(&sentinels[follower]);
    events.call("PSUBSCRIBE [-+]sdown");
    let event = format!("slave {address} {} @ apexkv {}", address.replace(':', " "), master.replace(':', " "));

    cluster.nodes[victim].signal(Signal::STOP);
    assert_eq!(events.read(), json!(["pmessage", "[-+]sdown", "+sdown", event]));
    let frozen = JsonRedis::connect(&sentinels[follower]).replica(&address);
    let silence: u64 = frozen["last-ok-ping-reply"].as_str().and_then(|text| text.parse().ok()).expect("milliseconds");
    assert!(
        silence >= 3000 && frozen["flags"].as_str().is_some_and(|flags| flags.starts_with("s_down,slave")),
        "{frozen}"
    );
    let info = JsonRedis::connect(&master).text("INFO replication");
    assert!(info.contains("connected_slaves:1\r\n"), "{info}");

    cluster.nodes[victim].kill();
    expect("s_down,slave,disconnected", "err", 1);
    cluster.nodes[victim].start();
    expect("slave", "ok", 2);
    assert_eq!(events.read(), json!(["pmessage", "[-+]sdown", "-sdown", event]));

    let described = fields(&asked[0].call("SENTINEL MASTER apexkv"));
    assert_eq!([&described["flags"], &described["config-epoch"]], ["master", &status.number("term").to_string()]);
    assert!(data.text("INFO server").contains(&format!("run_id:{}\r\n", described["runid"].as_str().expect("a text"))));

    [leader, victim].into_iter().for_each(|node| cluster.nodes[node].kill());
    wait_for("no quorum", TIMEOUT, || {
        asked[1].text("SENTINEL CKQUORUM apexkv").starts_with("-NOQUORUM 1 usable").then_some(())
    });
    let mut alone = JsonRedis::connect(&cluster.nodes[follower].client_address);
    wait_for("the link is down", TIMEOUT, || alone.text("INFO").contains("master_link_status:down\r\n").then_some(()));
}

#[test]
fn info_has_the_average_ttl_of_the_keys_that_expire() {
    let cluster = Cluster::started(1);
    let mut client = JsonRedis::connect(&cluster.nodes[0].client_address);
    let steps = [
        ("SET forever v", 0),
        ("SET a v EX 1000", 1000),
        ("SET b v EX 3000", 2000),
        ("EXPIRE a 5000", 4000),
        ("DEL b", 5000),
        ("SET a v", 0),
    ];
    for (command, seconds) in steps {
        client.call(command);
        let info = client.text("INFO keyspace");
        let ttl: u64 = info.split_once("avg_ttl=").and_then(|(_, ttl)| ttl.trim().parse().ok()).expect("milliseconds");
        assert_eq!((ttl + 500_000) / 1_000_000 * 1000, seconds, "{command}: {info}");
    }
}

/// A learner never campaigns, so nothing in Raft makes it forget its leader.
#[test]
fn a_learner_does_not_name_a_leader_that_has_stepped_down_or_died() {
    let mut cluster = Cluster::started(2);
    let learner = cluster.add_node();
    let sentinel = format!("127.0.0.1:{}", cluster.spare_port(0));
    cluster.nodes[learner].flags.extend(["--join=learner", "--listen-sentinel", &sentinel].map(str::to_owned));
    cluster.nodes[learner].start();
    for kills_leader in [false, true] {
        cluster.nodes.iter().for_each(Node::wait_ready);
        let (leader, _) = cluster.wait_leader();
        let victim = if kills_leader { leader } else { 1 - leader };
        cluster.nodes[victim].kill();
        let node = &cluster.nodes[learner];
        node.wait_status("knows no leader", |status| status.0["leader"].is_null());
        let (code, text) = node.http_get("/readyz");
        assert!(code == 503 && text.contains("[-] leader: "), "{text}");
        assert!(node.http_get("/metrics").1.contains("\napexkv_raft_has_leader 0\n"));
        assert!(JsonRedis::connect(&node.client_address).text("INFO").contains("master_link_status:down\r\n"));
        assert_eq!(JsonRedis::connect(&sentinel).call("SENTINEL MASTERS"), json!([]));
        cluster.nodes[victim].start();
    }
}

#[test]
fn a_node_without_a_majority_completes_its_start_and_says_that_it_does_not_serve() {
    let mut cluster = Cluster::new(2);
    // The path of a socket is short.
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("notify");
    let manager = UnixDatagram::bind(&path).expect("a new path");
    manager.set_read_timeout(Some(TIMEOUT)).expect("an option");
    let next = || {
        let mut buffer = [0; 4096];
        let length = manager.recv(&mut buffer).expect("the node notifies its service manager");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    let wait_status = |text: &str| while next() != format!("READY=1\nSTATUS={text}") {};
    cluster.nodes[0].environment.push(("NOTIFY_SOCKET".to_owned(), path.into()));
    cluster.nodes[0].start();
    let first = next();
    assert!(first.starts_with("READY=1\nSTATUS=") && first.contains(&cluster.nodes[1].id), "{first}");
    let mut client = JsonRedis::connect(&cluster.nodes[0].client_address);
    assert!(client.text("INFO persistence").contains("loading:1\r\n"));

    cluster.nodes[1].start();
    wait_status("serves");
    assert!(client.text("INFO persistence").contains("loading:0\r\n"));
    // The second message is the periodic one, which is sent only when the state changes.
    wait_status("serves");
    cluster.nodes[1].kill();
    wait_status("waits for a leader");
}
