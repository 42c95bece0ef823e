//! Data directories, backups, archives and undo files that releases wrote at their highest feature level, opened by
//! real processes. Every later release must pass these tests.

use super::fixtures;
use super::unpacked::unpacked;
use crate::clients::outages::restart_with_clocks;
use crate::comparison::client::{expect, output_of};
use crate::etcd::resumes;
use crate::harness::node::TIMEOUT;
use crate::harness::raw::{OK, RawClient};
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::{run, tool};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};
use apexkv_chaos::etcd;
use apexkv_client::protocol::coordination::{SESSION, SESSION_QUERY};
use apexkv_client::protocol::{Extension, Status};
use apexkv_client::{Client, Error, LeaseId};
use apexkv_kit::ports;
use apexkv_kit::resp::encode;
use serde_json::{Value, json};
use std::assert_matches;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

/// The leader pushes a popped item back after two of these timeouts.
const TIMEOUTS: [&str; 2] = ["--request-timeout", "5s"];

struct Release {
    version: &'static str,
    level: u64,
}

const LEVEL_2: Release = Release { version: "0.2.0", level: 2 };
const LEVEL_3: Release = Release { version: "0.3.0", level: 3 };
const LEVEL_4: Release = Release { version: "0.4.0", level: 4 };
const WITH_PROXY: Release = Release { version: "0.5.0", level: 4 };
const WITH_CONFINEMENT: Release = Release { version: "0.6.0", level: 4 };

impl Release {
    fn text(&self, name: &str) -> String {
        std::fs::read_to_string(fixtures::path(self.version).join(name)).expect("the fixture is kept")
    }

    fn expected(&self) -> Value {
        serde_json::from_str(&self.text("expected.json")).expect("the fixture is JSON")
    }

    fn unpack(&self, name: &str, folder: &Path) {
        std::fs::create_dir_all(folder).expect("the scratch directory is writable");
        for (file, content) in fixtures::directory(&format!("{}/{name}", self.version)) {
            std::fs::write(folder.join(file), content).expect("the scratch directory is writable");
        }
    }
}

fn gateway(cluster: &Cluster, node: usize) -> etcd::Client {
    etcd::Client::new(&format!("127.0.0.1:{}", cluster.spare_port(node)), TIMEOUT)
}

/// In `redis.jsonl`, a character stands for a byte.
fn bytes(text: &Value) -> Vec<u8> {
    text.as_str().expect("a string").chars().map(|character| u8::try_from(character).expect("a byte")).collect()
}

/// Sends the recorded commands, and expects Redis's replies byte for byte.
fn assert_redis_replies(release: &Release, address: &str) {
    let mut redis = Redis::connect(address).expect("the node listens");
    let recorded = release.text("redis.jsonl");
    assert!(recorded.lines().count() > 100);
    for line in recorded.lines() {
        let (words, expected): (Vec<Value>, Value) = serde_json::from_str(line).expect("a command and its reply");
        let args: Vec<Vec<u8>> = words.iter().map(bytes).collect();
        redis.send_bytes(&encode(&args)).expect("the connection is open");
        let reply = redis.receive_bytes().expect("a reply");
        assert!(
            reply == bytes(&expected),
            "{} {}: {}",
            words[0],
            words.get(1).unwrap_or(&Value::Null),
            reply.escape_ascii()
        );
    }
}

/// Checks a version, a session, an etcd key, and that both leases still own their keys.
fn assert_coordination(cluster: &Cluster, leader: usize, place: &str, expected: &Value) {
    let (mut client, key) = (cluster.client(TIMEOUT), |name: &str| format!("{place}{name}").into_bytes());
    let (version, _) = client.get_versioned(&key("string")).expect("the cluster serves").expect("the key is there");
    assert_eq!(version, expected["version"], "{place}");

    let [session, sequence, version]: [u64; 3] =
        serde_json::from_value(expected["session"].clone()).expect("three numbers");
    let header = Extension { session, sequence, request_id: 1, ..Extension::default() };
    let mut raw = RawClient::connect(&cluster.nodes[leader]);
    let query = || {
        Some(raw.call_with(header, SESSION, b"", &[&[SESSION_QUERY]]))
            .filter(|response| response.0 != Status::Busy as u8)
    };
    assert_eq!(wait_for("the leader knows the session", TIMEOUT, query).numbers(OK), [version, 1, 41], "{place}");

    let mut gateway = gateway(cluster, leader);
    let range = gateway.call("kv/range", &json!({"key": etcd::encode(key("etcd"))})).expect("the cluster serves");
    assert_eq!(range["kvs"], expected["etcd"], "{place}");

    assert_eq!(client.get(&key("leased")), Ok(Some(b"value".to_vec())), "{place}");
    let lease =
        expected["lease"].as_str().and_then(|id| LeaseId::new(u64::from_str_radix(id, 16).ok()?)).expect("a lease");
    client.revoke_lease(lease).expect("the cluster serves");
    gateway.call("lease/revoke", &json!({"ID": expected["etcd"][0]["lease"]})).expect("the lease is there");
    assert_eq!((client.get(&key("leased")), client.get(&key("etcd"))), (Ok(None), Ok(None)), "{place}");
}

/// Checks an encrypted token, a user who may only back up, and a setting.
fn assert_level_3(cluster: &Cluster, leader: usize, expected: &Value) {
    let mut shop = gateway(cluster, leader).with_header("Authorization", expected["token"].as_str().expect("a token"));
    let mut range = |key: &str| shop.call("kv/range", &json!({"key": etcd::encode(key)}));
    assert_eq!(range("merged:counter").expect("the token is valid")["kvs"][0]["value"], etcd::encode("41"));
    assert!(range("hinted:counter").is_err());

    let node = &cluster.nodes[leader];
    let settings = node.settings(Client::builder()).endpoints([&node.client_address]).timeout(TIMEOUT);
    let mut archiver = settings.login("archive", &bytes(&expected["secret"])).build().expect("valid settings");
    archiver.backup().expect("the user may back up");
    assert_matches!(archiver.set(b"key", b""), Err(Error::Refused { status: Status::Denied, .. }));
    assert_eq!(node.redis().run("CONFIG GET flush-requires-admin"), Reply::texts(&["flush-requires-admin", "yes"]));
}

/// Checks settings, and the timers of field TTLs. The recorded replies cover the rest of this level.
fn assert_level_4(redis: &mut Redis) {
    for (name, value) in
        [("maxmemory-policy", "volatile-ttl"), ("evict-prefixes", "15/"), ("keyspace-event-names", "redis")]
    {
        assert_eq!(redis.run(&format!("CONFIG GET {name}")), Reply::texts(&[name, value]));
    }
    let keyspace = redis.wire("INFO keyspace");
    assert!(keyspace.contains("subexpiry=6"), "{keyspace}");
}

/// Starts the nodes, and checks all that the fixture holds.
fn assert_serves(release: &Release, mut cluster: Cluster) -> Cluster {
    for number in 0..cluster.nodes.len() {
        let flag = format!("--listen-etcd=127.0.0.1:{}", cluster.spare_port(number));
        cluster.nodes[number].flags.extend([flag, "--auth-token-ttl=100y".to_owned(), "--ttl-outage-max=0".to_owned()]);
    }
    cluster.start_all();
    let (leader, status) = cluster.wait_leader();
    assert_eq!(status.number("feature_level"), release.level);
    cluster.wait_caught_up(leader);
    assert_redis_replies(release, &cluster.nodes[leader].client_address);
    let expected = release.expected();
    if release.level >= 3 {
        assert_level_3(&cluster, leader, &expected);
    }
    if release.level >= 4 {
        assert_level_4(&mut cluster.nodes[leader].redis());
    }
    for place in ["merged:", "hinted:", "logged:"] {
        assert_coordination(&cluster, leader, place, &expected["places"][place]);
    }

    let settings = cluster.nodes[leader]
        .settings(Client::builder())
        .endpoints([&cluster.nodes[leader].client_address])
        .timeout(TIMEOUT);
    let mut shop = settings.login("shop", &bytes(&expected["secret"])).build().expect("valid settings");
    assert_eq!(shop.get(b"merged:counter"), Ok(Some(b"41".to_vec())));
    assert_matches!(shop.get(b"hinted:counter"), Err(Error::Refused { status: Status::Denied, .. }));

    let mut redis = cluster.nodes[leader].redis();
    assert_eq!(redis.run("CONFIG GET pop-redelivery"), Reply::texts(&["pop-redelivery", "yes"]));
    cluster.nodes[leader].wait_status("read leases are on", |status| status.0["read_leases"]["promise_ms"] == 2000);
    wait_for("the popped item is back", TIMEOUT, || (redis.run("LLEN popped") == Reply::Number(1)).then_some(()));
    assert_eq!(
        redis.call(&["EVAL", "return #redis.call('lindex', KEYS[1], 0)", "1", "popped"]).ok(),
        Some(Reply::Number(5 << 20))
    );
    cluster
}

fn assert_directories_open(release: &Release) -> Cluster {
    let name = format!("{}/node", release.version);
    let files = fixtures::directory(&format!("{name}.1"));
    for (ending, version) in [(".log", 1), (".log", 2), (".hint", 3), (".hint", 4), (".data", 1)] {
        assert!(
            files.iter().any(|(name, content)| name.ends_with(ending) && content[8] == version),
            "{ending}, version {version}"
        );
    }
    let cluster =
        unpacked(&name, 3, |number| format!("127.0.0.1:{}", 8700 + number)).with_flags(&STEADY).with_flags(&TIMEOUTS);
    for node in &cluster.nodes {
        let checked = tool(&["check"], &node.data);
        assert_eq!(checked.code, Some(0), "{}", checked.output());
    }
    let cluster = assert_serves(release, cluster);
    assert!(cluster.nodes[2].count_logged("receiving a snapshot") > 0, "{}", cluster.nodes[2].output());
    cluster
}

fn restore(cluster: &Cluster, source: &Path, flags: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
    let restored = run(command.arg("restore").arg(source).args(flags).args(cluster.nodes[0].arguments()));
    assert_eq!(restored.code, Some(0), "{}", restored.output());
}

fn assert_backup_is_restored(release: &Release) {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    release.unpack("backup", cluster.scratch());
    restore(&cluster, &cluster.scratch().join("backup"), &[]);
    assert_serves(release, cluster);
}

fn unpack_archive(release: &Release, cluster: &Cluster) -> PathBuf {
    let archive = cluster.scratch().join("archive");
    release.unpack("archive", &archive.join(release.expected()["series"].as_str().expect("a name")));
    archive
}

/// The revision at which the etcd key of this place had the value `first`.
fn first_revision(release: &Release, place: &str) -> i64 {
    etcd::number(&release.expected()["places"][place]["etcd"][0]["create_revision"])
}

/// Whether the watch of an unchanged key resumes at a compacted revision. Only a watch floor prevents that.
fn resumes_compacted_watch(release: &Release, cluster: &Cluster) -> bool {
    resumes(&gateway(cluster, cluster.wait_leader().0), "merged:counter", first_revision(release, "hinted:"))
}

#[test]
fn the_directories_of_0_2_0_open_whole() {
    assert_directories_open(&LEVEL_2);
}

#[test]
fn the_backup_of_0_2_0_is_restored_whole() {
    assert_backup_is_restored(&LEVEL_2);
}

#[test]
fn level_2_still_pops_most_of_a_set_whose_rest_would_not_fit_into_an_entry() {
    let mut cluster = Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS);
    LEVEL_2.unpack("backup", cluster.scratch());
    restore(&cluster, &cluster.scratch().join("backup"), &[]);
    cluster.start_all();
    let mut redis = cluster.nodes[0].redis();
    let members: Vec<_> = (0..9_000).map(|number| format!("{number:04000}")).collect();
    for part in members.chunks(1_000) {
        assert_eq!(redis.run(&format!("SADD set {}", part.join(" "))), Reply::Number(1_000));
    }
    assert_matches!(redis.run("SPOP set 4600"), Reply::List(members) if members.len() == 4_600);
}

#[test]
fn the_directories_of_0_3_0_open_whole_and_with_their_history() {
    let cluster = assert_directories_open(&LEVEL_3);
    let mut gateway = gateway(&cluster, cluster.wait_leader().0);
    let mut first_value = |place: &str| {
        let request = json!({"key": etcd::encode(format!("{place}etcd")), "revision": first_revision(&LEVEL_3, place)});
        gateway.call("kv/range", &request).map(|range| etcd::decode(&range["kvs"][0]["value"]))
    };
    assert_eq!(first_value("logged:").expect("the revision is kept"), b"first");
    assert!(first_value("hinted:").is_err_and(|error| error.to_string().contains("compacted")));
    assert!(resumes_compacted_watch(&LEVEL_3, &cluster));
}

#[test]
fn the_backup_of_0_3_0_is_restored_whole() {
    assert_backup_is_restored(&LEVEL_3);
}

/// Keeps the keys that would have expired since the fixture was made.
const PAUSED: [&str; 2] = ["--now", "--pause-ttls"];

#[test]
fn the_archive_of_0_3_0_is_restored_whole() {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    restore(&cluster, &unpack_archive(&LEVEL_3, &cluster), &PAUSED);
    assert_serves(&LEVEL_3, cluster);
}

#[test]
fn the_archive_of_0_3_0_is_restored_to_a_revision() {
    let mut cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    let until = format!("--until={}", first_revision(&LEVEL_3, "logged:"));
    restore(&cluster, &unpack_archive(&LEVEL_3, &cluster), &[&PAUSED[..], &[&until]].concat());
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    assert_eq!(client.get(b"merged:etcd"), Ok(Some(b"third".to_vec())));
    assert_eq!(client.get(b"logged:etcd"), Ok(Some(b"first".to_vec())));
    assert_eq!(client.get(b"the last change"), Ok(None));
}

#[test]
fn the_directories_of_0_4_0_open_whole_and_with_their_watch_floor() {
    let cluster = assert_directories_open(&LEVEL_4);
    assert!(!resumes_compacted_watch(&LEVEL_4, &cluster));
}

#[test]
fn the_ttls_of_0_4_0_count_the_outage() {
    const DAY: i64 = 86_400;
    let mut cluster = unpacked("0.4.0/node", 3, |number| format!("127.0.0.1:{}", 8700 + number));
    let made_at = LEVEL_4.expected()["made_at"].as_i64().expect("a time");
    let now = UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs() as i64;
    let hours_ahead = (made_at + 2 * DAY + DAY / 2 - now) / 3_600;
    restart_with_clocks(&mut cluster, &[hours_ahead; 2]);
    let mut redis = cluster.nodes[cluster.wait_leader().0].redis();
    for place in ["merged:", "hinted:", "logged:"] {
        let Reply::Number(seconds) = redis.run(&format!("TTL {place}expiring")) else { panic!("{place}") };
        assert_eq!(seconds / DAY, 362, "{place}");
    }
}

#[test]
fn the_backup_of_0_4_0_is_restored_whole() {
    assert_backup_is_restored(&LEVEL_4);
}

#[test]
fn the_archive_of_0_4_0_is_restored_whole() {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    restore(&cluster, &unpack_archive(&LEVEL_4, &cluster), &PAUSED);
    assert_serves(&LEVEL_4, cluster);
}

#[test]
fn the_directories_of_0_5_0_open_whole_and_with_their_watch_floor() {
    let cluster = assert_directories_open(&WITH_PROXY);
    assert!(!resumes_compacted_watch(&WITH_PROXY, &cluster));
}

#[test]
fn the_backup_of_0_5_0_is_restored_whole() {
    assert_backup_is_restored(&WITH_PROXY);
}

#[test]
fn the_archive_of_0_5_0_is_restored_whole() {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    restore(&cluster, &unpack_archive(&WITH_PROXY, &cluster), &PAUSED);
    assert_serves(&WITH_PROXY, cluster);
}

fn assert_tenant_is_confined(cluster: &Cluster) {
    let mut redis = cluster.nodes[cluster.wait_leader().0].redis();
    let secret = WITH_CONFINEMENT.expected()["secret"].as_str().expect("a secret").to_owned();
    assert_eq!(redis.call(&["AUTH", "tenant", secret.as_str()]).expect("a reply"), Reply::ok());
    assert!(redis.wire("GET merged:counter").starts_with("-NOPERM"));
    assert_eq!(redis.run("SELECT 15"), Reply::ok());
    assert_eq!(redis.run("LRANGE merged:list 0 -1"), Reply::texts(&["a"]));
}

#[test]
fn the_directories_of_0_6_0_open_whole_and_with_the_record_of_their_copy() {
    let cluster = assert_directories_open(&WITH_CONFINEMENT);
    assert_tenant_is_confined(&cluster);
    cluster.nodes[0].wait_status("knows the copy", |status| status.0["backup"]["copy_age_ms"].is_u64());
}

#[test]
fn the_restored_directory_of_0_6_0_opens_whole() {
    let cluster = unpacked("0.6.0/restored", 1, |_| "127.0.0.1:8701".to_owned()).with_flags(&TIMEOUTS);
    let cluster = assert_serves(&WITH_CONFINEMENT, cluster);
    assert_eq!(cluster.client(TIMEOUT).get(b"after the restore"), Ok(Some(Vec::new())));
}

#[test]
fn the_backup_of_0_6_0_is_restored_whole() {
    assert_backup_is_restored(&WITH_CONFINEMENT);
}

#[test]
fn the_archive_of_0_6_0_is_restored_whole() {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    restore(&cluster, &unpack_archive(&WITH_CONFINEMENT, &cluster), &PAUSED);
    assert_tenant_is_confined(&assert_serves(&WITH_CONFINEMENT, cluster));
}

fn programs_folder() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_apexkv")).parent().expect("the server is in a folder")
}

/// Starts a node with the release's undo file in its scratch directory.
fn undo_target(release: &Release) -> Cluster {
    let cluster = Cluster::single(&[]);
    let file = cluster.scratch().join("undo.jsonl");
    std::fs::write(file, release.text("undo.jsonl")).expect("the scratch directory is writable");
    // A move replaces no Lua scripts, so an undo file has none.
    let mut redis = cluster.nodes[0].redis();
    for place in ["merged:", "hinted:", "logged:"] {
        let script = format!("return '{place}'");
        assert_matches!(redis.call(&["SCRIPT", "LOAD", script.as_str()]), Ok(Reply::Text(_)));
    }
    cluster
}

fn run_undo_command(cluster: &Cluster, command: &mut Command) {
    command.current_dir(cluster.scratch()).env("APEXKV_TIMEOUT", "20s");
    command.env("XDG_STATE_HOME", cluster.scratch()).env("TMPDIR", cluster.scratch());
    expect(output_of(command), 0, "");
}

#[test]
fn the_undo_files_of_0_5_0_and_0_6_0_are_restored_by_their_printed_commands() {
    [WITH_PROXY, WITH_CONFINEMENT].iter().for_each(assert_undo_file_is_restored);
}

#[test]
fn the_undo_scripts_of_0_5_0_and_0_6_0_run_with_the_programs_of_this_release() {
    [WITH_PROXY, WITH_CONFINEMENT].iter().for_each(assert_undo_script_runs);
}

fn assert_undo_file_is_restored(release: &Release) {
    let cluster = undo_target(release);
    let address = &cluster.nodes[0].client_address;
    let expected = release.expected();
    let mut command = Command::new(programs_folder().join("apexkv-client"));
    for argument in expected["undo_arguments"].as_array().expect("a list") {
        command.arg(argument.as_str().expect("a word").replace("ADDRESS", address).replace("FILE", "undo.jsonl"));
    }
    run_undo_command(&cluster, &mut command);
    assert_redis_replies(release, address);
}

/// The node stands in for a Redis.
fn assert_undo_script_runs(release: &Release) {
    let cluster = undo_target(release);
    let address = &cluster.nodes[0].client_address;
    let mut script = release.text("undo_script").replace("@PROGRAMS@", "$PROGRAMS");
    while script.contains("@ADDRESS@") {
        script = script.replacen("@ADDRESS@", &ports::reserve().to_string(), 1);
    }
    std::fs::write(cluster.scratch().join("undo.sh"), script).expect("the scratch directory is writable");
    for database in [0, 15] {
        let url = format!("redis://{address}/{database}");
        let mut shell = Command::new("sh");
        shell.args(["undo.sh", "--to", url.as_str(), "--replace"]).env("PROGRAMS", programs_folder());
        run_undo_command(&cluster, &mut shell);
    }
    assert_redis_replies(release, address);
}
