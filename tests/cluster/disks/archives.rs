//! `backup --follow`, and the tools that read its directory.

use crate::comparison::client::{client, expect, import, key_lines, output_of};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::{ToolResult, run, tool};
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::Status;
use apexkv_client::user::{Grant, Hash, User};
use apexkv_client::{Client, Error};
use apexkv_kit::redis::Reply;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::Value;
use std::assert_matches;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, SystemTime};

/// Dropping it kills it.
pub(super) struct Archiver {
    child: Child,
    dir: PathBuf,
}

impl Archiver {
    pub(super) fn start(cluster: &Cluster, flags: &[&str]) -> Archiver {
        let dir = cluster.scratch().join("archive");
        let log = File::create(dir.with_extension("log")).expect("the scratch directory is writable");
        let command = client(cluster, &[&["backup", "--follow", "archive", "--file-every", "500ms"], flags].concat());
        // Without the signal, a limit on the size of files acts like a full disk.
        let mut shell = Command::new("sh");
        shell.args(["-c", "trap '' XFSZ; exec \"$@\"", "sh"]).arg(command.get_program()).args(command.get_args());
        let child = shell.current_dir(cluster.scratch()).stderr(log).spawn().expect("the client can be started");
        Archiver { child, dir }
    }

    fn wait_logged(&self, text: &str) {
        wait_for(text, TIMEOUT, || {
            fs::read_to_string(self.dir.with_extension("log")).ok()?.contains(text).then_some(())
        });
    }

    /// Waits until it can restore a write that is made now. Returns its revision, and the timeline of its cluster.
    pub(super) fn catch_up(&self, cluster: &Cluster) -> (u64, Value) {
        let revision = cluster.client(TIMEOUT).set(b"mark", b"").expect("the cluster serves");
        wait_for("the archiver", TIMEOUT, || {
            let timeline: Value = tool(&["timeline", "-o", "json"], &self.dir).out.lines().last()?.parse().ok()?;
            let newest = timeline["restorable"].as_array()?.last()?["last"].as_u64()?;
            (newest >= revision).then_some((revision, timeline))
        })
    }

    fn limit_files_to(&self, bytes: Option<u64>) {
        let limit = Rlimit { current: bytes, maximum: None };
        prlimit(Some(Pid::from_child(&self.child)), Resource::Fsize, limit).expect("it is our child");
    }
}

impl Drop for Archiver {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("it is our child");
    }
}

fn apexkv(cluster: &Cluster, arguments: &[&str]) -> ToolResult {
    run(Command::new(env!("CARGO_BIN_EXE_apexkv")).current_dir(cluster.scratch()).args(arguments))
}

pub(super) fn restore(cluster: &Cluster, node: &Node, arguments: &[&str]) -> ToolResult {
    let mut command = Command::new(&node.binary);
    output_of(command.env_clear().current_dir(cluster.scratch()).arg("restore").args(arguments).args(node.arguments()))
}

fn wipe(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.kill();
        fs::remove_dir_all(&node.data).expect("it has run");
    }
}

fn live_keys(cluster: &Cluster) -> Vec<Value> {
    key_lines(&expect(output_of(&mut client(cluster, &["export"])), 0, "exported"))
}

pub(super) fn in_minutes(minutes: u64) -> String {
    humantime::format_rfc3339_millis(SystemTime::now() + Duration::from_secs(60 * minutes)).to_string()
}

/// Waits until the metrics show archives with these numbers of gaps.
fn wait_for_gaps(node: &Node, gaps: &[&str]) {
    wait_for(&format!("the gaps {gaps:?}"), TIMEOUT, || {
        let (_, metrics) = node.http_get("/metrics");
        let lines = metrics.lines().filter(|line| line.starts_with("apexkv_archive_gaps{user=\"default\""));
        lines.filter_map(|line| line.rsplit(' ').next()).eq(gaps.iter().copied()).then_some(())
    });
}

#[test]
fn a_flush_is_found_and_undone_after_a_failover_and_a_crash_of_the_archiver() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[(leader + 1) % 3].redis();
    let jobs = Vec::from_iter((0..600).map(|number| format!("RPUSH shop:jobs {number:0100}")));
    redis.pipeline(&jobs);
    let archiver = Archiver::start(&cluster, &[]);
    archiver.catch_up(&cluster);
    expect(output_of(&mut client(&cluster, &["backup", "--follow", "archive"])), 7, "another process");
    redis.pipeline(&[
        "SET other 1",
        "HSET shop:user name ann",
        "XADD shop:log 1-1 a b",
        "SELECT 3",
        "SADD shop:tags x",
        "SELECT 0",
    ]);
    assert!(cluster.client(TIMEOUT).compare_and_set(b"other", 1, b"refused").is_err());
    cluster.nodes[leader].kill();
    archiver.catch_up(&cluster);
    drop(archiver);
    redis.pipeline(&jobs);
    let archiver = Archiver::start(&cluster, &[]);
    let before = live_keys(&cluster);
    archiver.catch_up(&cluster);
    let time = in_minutes(0);
    // In one pipeline, they could share a revision.
    redis.pipeline(&["FLUSHALL"]);
    redis.pipeline(&["SET later 1"]);

    let burst = wait_for("a burst", TIMEOUT, || archiver.catch_up(&cluster).1["bursts"][0]["revision_before"].as_u64());
    expect(apexkv(&cluster, &["timeline", "archive", "--since", "1h ago"]), 0, &format!("--until {burst}\n"));
    expect(apexkv(&cluster, &["check", "archive"]), 0, "files     1 of bases");
    let export = |until: &str, prefix| {
        expect(apexkv(&cluster, &["export", "archive", prefix, "--until", until]), 0, "is revision")
    };
    assert_eq!(key_lines(&export(&time, "")), before);
    assert_eq!(key_lines(&export(&(burst + 1).to_string(), "")), [] as [Value; 0]);
    expect(import(&cluster, export(&burst.to_string(), "shop:")), 0, "imported 4 keys");
    assert_eq!(live_keys(&cluster)[1..], Vec::from_iter(before.into_iter().filter(|line| line["key"] != "other")));
}

#[test]
fn a_crash_right_after_the_first_base_leaves_no_gap() {
    let cluster = Cluster::for_redis(1, &[]);
    Archiver::start(&cluster, &[]).wait_logged("is complete");
    let mut client = cluster.client(TIMEOUT);
    let revision = client.set(b"day", b"monday").expect("the cluster serves").to_string();
    let monday = live_keys(&cluster);
    client.set(b"day", b"tuesday").expect("the cluster serves");
    Archiver::start(&cluster, &[]).catch_up(&cluster);
    expect(apexkv(&cluster, &["check", "archive"]), 0, "files     1 of bases");
    assert_eq!(key_lines(&apexkv(&cluster, &["export", "archive", "--until", &revision]).out), monday);
}

#[test]
fn restores_raise_the_revisions_and_let_ttls_age_and_the_archiver_follows_each_cluster() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let archiver = Archiver::start(&cluster, &[]);
    archiver.catch_up(&cluster);
    let lease = expect(output_of(&mut client(&cluster, &["lease", "grant", "10m"])), 0, "");
    expect(output_of(&mut client(&cluster, &["set", "leased", "", "--lease", lease.trim()])), 0, "");
    cluster.nodes[0].redis().pipeline(&["SET short 1 EX 600", "SET long 1 EX 6000", "SET day monday"]);
    expect(output_of(&mut client(&cluster, &["backup", "monday"])), 0, "");
    cluster.nodes[0].redis().run("SET day tuesday");
    let tuesday = archiver.catch_up(&cluster).0.to_string();
    cluster.nodes[0].redis().run("SET day wednesday");
    let mut revision = archiver.catch_up(&cluster).0;

    wipe(&mut cluster);
    let now = in_minutes(0);
    for (arguments, code, reason) in [
        (&["archive"][..], 2, "give each of them --now 20"),
        (&["monday", "--now", "1s ago"], 2, "date and zone"),
        (&["monday", "--now", "2021-01-01 00:00Z"], 2, "before the backup"),
        (&["monday", "--now", &in_minutes(70)], 2, "an hour ahead"),
        (&["monday", "--now", &now, "--again", "2"], 2, "--again"),
        (&["monday", "--until", "5"], 2, "only one state"),
        (&["archive", "--now", &now, "--until", "99999"], 7, "ends before it"),
    ] {
        expect(restore(&cluster, &cluster.nodes[0], arguments), code, reason);
        assert!(!cluster.nodes[0].data.exists());
    }
    for (source, minutes, day, keys) in [
        (&["archive", "--until", &tuesday][..], 20, "tuesday", 3),
        (&["monday"], 21, "monday", 3),
        (&["monday", "--pause-ttls"], 22, "monday", 5),
    ] {
        let now = in_minutes(minutes);
        for node in &cluster.nodes {
            let result = restore(&cluster, node, &[source, &["--now", &now]].concat());
            assert_eq!(result.err.contains("has run out since: 2;"), keys == 3, "{}", result.err);
            expect(result, 0, "restored 5 keys");
        }
        cluster.start_all();
        assert_eq!(live_keys(&cluster).len(), keys);
        assert_eq!(cluster.nodes[0].redis().run("GET day"), Reply::text(day));
        let (next, _) = archiver.catch_up(&cluster);
        assert!(next > revision + 1_000_000);
        revision = next;
        wipe(&mut cluster);
    }
    expect(apexkv(&cluster, &["export", "archive"]), 2, "several clusters");
    expect(restore(&cluster, &cluster.nodes[0], &["monday"]), 0, "warning: revisions may go back");
}

#[test]
fn a_full_directory_and_a_restart_leave_no_gap_and_one_after_forget_is_reported() {
    let mut cluster = Cluster::for_redis(1, &["--retain-log-bytes", "1MiB"]);
    let fill = |cluster: &Cluster| {
        let mut client = cluster.client(TIMEOUT);
        for _ in 0..40 {
            client.set(b"filler", &[b'x'; 200_000]).expect("the cluster serves");
        }
    };
    let archiver = Archiver::start(&cluster, &[]);
    archiver.catch_up(&cluster);
    wait_for_gaps(&cluster.nodes[0], &["0"]);
    archiver.limit_files_to(Some(100_000));
    for _ in 0..2 {
        cluster.stop_all();
        cluster.start_all();
        fill(&cluster);
    }
    archiver.wait_logged("cannot write the archive");
    archiver.limit_files_to(None);
    let (revision, _) = archiver.catch_up(&cluster);
    expect(apexkv(&cluster, &["check", "archive"]), 0, "files     1 of bases");

    drop(archiver);
    expect(output_of(&mut client(&cluster, &["backup", "--forget"])), 0, "archiver of default");
    fill(&cluster);
    // A last report may have been in flight.
    expect(output_of(&mut client(&cluster, &["backup", "--forget"])), 0, "");
    wait_for_gaps(&cluster.nodes[0], &[]);
    cluster.nodes[0].wait_status("a short log", |status| status.number("first_index") > revision + 20);
    let archiver = Archiver::start(&cluster, &[]);
    archiver.wait_logged("the archive has a gap");
    wait_for_gaps(&cluster.nodes[0], &["1"]);
    archiver.catch_up(&cluster);
    expect(apexkv(&cluster, &["check", "archive"]), 7, "was never fetched; that costs revisions");

    drop(archiver);
    let _archiver = Archiver::start(&cluster, &["--base-every", "1s", "--retain", "1s"]);
    wait_for_gaps(&cluster.nodes[0], &["0"]);
}

#[test]
fn a_cluster_that_was_restored_twice_is_not_appended_to_and_a_lost_directory_stays_registered() {
    let mut cluster = Cluster::for_redis(1, &[]);
    expect(output_of(&mut client(&cluster, &["backup", "file"])), 0, "");
    let archiver = Archiver::start(&cluster, &[]);
    for writes in [1_000, 0] {
        wipe(&mut cluster);
        expect(restore(&cluster, &cluster.nodes[0], &["file"]), 0, "");
        cluster.start_all();
        cluster.nodes[0].redis().pipeline(&vec!["SET first 1"; writes]);
        archiver.catch_up(&cluster);
    }
    archiver.wait_logged("restored twice");
    let revision = archiver.catch_up(&cluster).0.to_string();
    assert_eq!(key_lines(&apexkv(&cluster, &["export", "archive", "--until", &revision]).out), live_keys(&cluster));
    expect(output_of(&mut client(&cluster, &["backup", "--forget"])), 0, "");
    wait_for_gaps(&cluster.nodes[0], &["0"]);
    drop(archiver);
    fs::remove_dir_all(cluster.scratch().join("archive")).expect("it is ours");
    let _archiver = Archiver::start(&cluster, &[]);
    wait_for_gaps(&cluster.nodes[0], &["0", "0"]);
}

#[test]
fn a_second_history_is_not_appended_to_the_first_once_it_has_overtaken_that() {
    let mut cluster = Cluster::for_redis(1, &[]);
    expect(output_of(&mut client(&cluster, &["backup", "file"])), 0, "");
    for (key, writes) in [("first", 1), ("second", 1_000)] {
        wipe(&mut cluster);
        expect(restore(&cluster, &cluster.nodes[0], &["file"]), 0, "");
        cluster.start_all();
        cluster.nodes[0].redis().pipeline(&vec![format!("SET {key} 1").as_str(); writes]);
        let archiver = Archiver::start(&cluster, &[]);
        // The first write may be in the base.
        archiver.catch_up(&cluster);
        let revision = archiver.catch_up(&cluster).0.to_string();
        assert_eq!(key_lines(&apexkv(&cluster, &["export", "archive", "--until", &revision]).out), live_keys(&cluster));
    }
}

#[test]
fn a_second_history_is_not_added_to_a_later_base_of_the_first() {
    let mut cluster = Cluster::for_redis(1, &[]);
    expect(output_of(&mut client(&cluster, &["backup", "file"])), 0, "");
    let start_again = |cluster: &mut Cluster| {
        wipe(cluster);
        expect(restore(cluster, &cluster.nodes[0], &["file"]), 0, "");
        cluster.start_all();
    };
    start_again(&mut cluster);
    cluster.nodes[0].redis().pipeline(&["SET first 1"; 1_000]);
    Archiver::start(&cluster, &[]).wait_logged("is complete");
    let series = cluster.scratch().join("archive").join(cluster.wait_leader().1.text("cluster_id"));
    for file in fs::read_dir(series).expect("it has a base").flatten() {
        if file.path().extension().is_none_or(|extension| extension != "backup") {
            fs::remove_file(file.path()).expect("it is ours");
        }
    }
    start_again(&mut cluster);
    Archiver::start(&cluster, &[]).wait_logged("restored twice");
}

#[test]
fn an_open_file_of_a_newer_release_is_left_as_it_is() {
    let cluster = Cluster::for_redis(1, &[]);
    let series = cluster.scratch().join("archive").join(cluster.wait_leader().1.text("cluster_id"));
    fs::create_dir_all(&series).expect("the scratch directory is writable");
    let mut header = [&b"ApexKVch"[..], &99_u32.to_le_bytes(), &[0; 16]].concat();
    header.extend(crc32fast::hash(&header).to_le_bytes());
    fs::write(series.join("open.tmp"), &header).expect("the scratch directory is writable");
    Archiver::start(&cluster, &[]).wait_logged("move it away");
    assert_eq!(fs::read(series.join("open.tmp")).ok(), Some(header));
}

#[test]
fn a_backup_user_may_only_back_up_and_a_reader_of_all_keys_may_not() {
    const SECRET: &str = "a secret of more than thirty-two bytes";
    let cluster = Cluster::for_redis(1, &[]);
    fs::write(cluster.scratch().join("secret"), SECRET).expect("the scratch directory is writable");
    let user = User { secrets: vec![Hash::of(SECRET.as_bytes())], ..User::default() };
    cluster.client(TIMEOUT).put_user("admin", 0, &User { admin: true, ..user.clone() }).expect("it is the first");
    let logged_in = |name: &str| -> Client {
        cluster.client(TIMEOUT).settings().login(name, SECRET.as_bytes()).build().expect("valid settings")
    };
    logged_in("admin")
        .put_user("reader", 0, &User { grants: Vec::from_iter(Grant::named("read", b"")), ..user })
        .expect("an admin");
    let run_as = |name, arguments: &[&str]| {
        output_of(&mut client(&cluster, &[&["--user", name, "--secret-file", "secret"], arguments].concat()))
    };
    for name in ["one", "other"] {
        expect(run_as("admin", &["user", "add", name, "--backup", "--secret-from", "secret"]), 0, "");
    }
    expect(run_as("admin", &["user", "list"]), 0, "one\tuser\tbackup\n");
    for arguments in
        [&["backup", "file"][..], &["backup", "--follow", "dir"], &["backup", "--forget"], &["backup", "--record"]]
    {
        expect(run_as("reader", arguments), 5, "");
    }
    for arguments in [&["get", "a"][..], &["set", "a", "b"], &["user", "list"], &["upgrade"], &["lease", "grant", "1m"]]
    {
        expect(run_as("one", arguments), 5, "");
    }
    let header = logged_in("one").backup().expect("it may").header();
    let report = logged_in("reader").report_archive(1, &header, None, 0);
    assert_matches!(report, Err(Error::Refused { status: Status::Denied, .. }));
    let mut archiver = Archiver::start(&cluster, &["--user", "one", "--secret-file", "secret"]);
    archiver.wait_logged("is complete");
    logged_in("one").report_archive(1, &header, None, 0).expect("it may");
    expect(run_as("other", &["backup", "--forget"]), 0, "no archiver");
    expect(run_as("admin", &["user", "revoke", "one", "backup"]), 0, "");
    assert_eq!(wait_for("its exit", TIMEOUT, || archiver.child.try_wait().ok()?).code(), Some(5));
    expect(run_as("admin", &["backup", "--forget"]), 0, "archiver of one");
}

#[test]
fn each_second_without_an_archiver_is_restored_with_its_ttls_and_pieces() {
    let cluster = Cluster::for_redis(1, &[]);
    let archiver = Archiver::start(&cluster, &[]);
    archiver.catch_up(&cluster);
    wait_for_gaps(&cluster.nodes[0], &["0"]);
    drop(archiver);
    let mut redis = cluster.nodes[0].redis();
    let mut value = "v".repeat(20_000);
    assert_eq!(redis.run(&format!("SET log {value} EX 3600")), Reply::ok());
    let now = || SystemTime::UNIX_EPOCH.elapsed().expect("1970 has passed");
    // The leader's Unix time may differ from the wall clock by a little.
    let margin = Duration::from_millis(100);
    let mut states = Vec::new();
    for step in ["1", "2", "3", "4"] {
        redis.run(&format!("APPEND log {step}"));
        value.push_str(step);
        let second = Duration::from_secs((now() + margin).as_secs() + 1);
        states.push((humantime::format_rfc3339(SystemTime::UNIX_EPOCH + second).to_string(), value.clone()));
        wait_for("the next second", TIMEOUT, || (now() > second + margin).then_some(()));
    }
    Archiver::start(&cluster, &[]).catch_up(&cluster);
    for (time, value) in states {
        let export = apexkv(&cluster, &["export", "archive", "log", "--until", &time]);
        let line: Value =
            export.out.lines().nth(1).and_then(|line| line.parse().ok()).expect("a key follows the header");
        assert!(line["value"] == value, "{time}");
        assert!(line["ttl_ms"].as_u64().is_some_and(|ms| (3_400_000..3_598_000).contains(&ms)), "{}", line["ttl_ms"]);
    }
}
