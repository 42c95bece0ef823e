//! `apexkv-client move` in the Redis protocol. A second cluster stands in for Redis; `make move-test` has the real one.

use super::running_move::{RunningMove, expect_move};
use crate::clients::blocking::{run_all, shown};
use crate::clients::redelivery::pop_without_reading;
use crate::comparison::client::{client, expect, hold_back, output_of};
use crate::comparison::faults::kill_leader;
use crate::harness::Cluster;
use crate::harness::proxy::Proxy;
use apexkv_kit::redis::{Redis, Reply};
use apexkv_kit::wait_until;
use serde_json::Value;
use std::assert_matches;
use std::io::Write;
use std::process::Command;
use std::thread::{self, JoinHandle};

const ALL_TYPES: &str = "SET text a; SET session a EX 9000; RPUSH list a b; SADD set a b; ZADD ranks 0.1 a; \
    HSET hash a 1 b 2; HEXPIRE hash 9000 FIELDS 1 a; XADD stream 1-1 a 1; XADD stream 2-1 a 2; \
    XGROUP CREATE stream workers 0; XREADGROUP GROUP workers ann COUNT 1 STREAMS stream >; SELECT 3; SET text b; SELECT 0";
const LIBRARY: &str = "#!lua name=shop\nredis.register_function('price', function() return 7 end)";

/// Starts the other server with these commands done, and returns it with its URL and a connection.
fn other_server(commands: &str) -> (Cluster, String, Redis) {
    let server = Cluster::single(&["--request-timeout", "600s"]);
    let url = format!("redis://{}", server.nodes[0].client_address);
    let mut redis = server.nodes[0].redis();
    run_all(&mut redis, commands);
    (server, url, redis)
}

fn replies(cluster: &Cluster, commands: &[&str]) -> String {
    let (leader, _) = cluster.wait_leader();
    shown(&Reply::List(cluster.nodes[leader].redis().pipeline(commands)))
}

/// Increments a counter until the fence refuses that. Returns the last acknowledged value.
fn count_until_fenced(mut redis: Redis) -> JoinHandle<i64> {
    let mut increment = move || match redis.run("INCR counter") {
        Reply::Number(count) => Some(count),
        reply if reply.is_error("READONLY") => None,
        reply => panic!("{reply:?}"),
    };
    let first = increment().expect("the server is not fenced yet");
    thread::spawn(move || std::iter::from_fn(increment).last().unwrap_or(first))
}

#[test]
fn no_acknowledged_write_is_lost_in_either_direction_although_the_leader_dies() {
    let (other, url, mut redis) = other_server(ALL_TYPES);
    let mut cluster = Cluster::for_redis(3, &[]);
    let counting = count_until_fenced(other.nodes[0].redis());
    let running = RunningMove::start(&cluster, &format!("--from {url} --max-pause 10m"));
    kill_leader(&mut cluster);
    run_all(&mut redis, "DEL set; SELECT 5; SET late a");
    assert_eq!(redis.call(&["FUNCTION", "LOAD", LIBRARY]).ok(), Some(Reply::text("shop")));
    running.cut_over();
    let count = counting.join().expect("only the fence refuses");
    let reads = ["GET counter", "EXISTS set", "FCALL price 0", "DBSIZE", "SELECT 5", "GET late"];
    assert_eq!(replies(&cluster, &reads), format!("[{count} 0 7 7 OK a]"));
    expect_move(&cluster, &format!("verify --from {url}"), 0, "the same 9 keys");

    assert_eq!(replies(&cluster, &["DEL list", "HPERSIST hash FIELDS 2 a b"]), "[1 [1 -1]]");
    let mut running = RunningMove::start(&cluster, &format!("--to {url} --replace --max-pause 10m"));
    let (leader, _) = cluster.wait_leader();
    let counting = count_until_fenced(cluster.nodes[(leader + 1) % 3].redis());
    kill_leader(&mut cluster);
    running.wait_said("following:", 2);
    running.cut_over();
    let count = counting.join().expect("only the fence refuses");
    expect_move(&cluster, &format!("verify --to {url}"), 0, "the same 8 keys");
    assert_eq!(replies(&other, &["INCR counter", "EXISTS list"]), format!("[{} 0]", count + 1));
}

#[test]
fn a_cut_over_that_overruns_or_is_killed_leaves_the_source_in_charge() {
    let (other, url, mut redis) = other_server("CONFIG SET pop-redelivery yes; SET a 1");
    let cluster = Cluster::single(&[]);
    // The drain waits for the receipt of this pop.
    let mut worker = pop_without_reading(&other.nodes[0], "SELECT 0", ["LPUSH", "BLPOP"], "jobs", "PING");
    let mut running = RunningMove::start(&cluster, &format!("--from {url} --max-pause 1s"));
    running.create_file();
    running.wait_said("the source takes writes again", 1);
    wait_until("a write succeeds", || redis.run("SET a 2") == Reply::ok());
    drop(running);

    let running = RunningMove::start(&cluster, &format!("--from {url} --replace --max-pause 10m"));
    running.create_file();
    wait_until("the fence", || redis.run("DEL absent").is_error("READONLY"));
    drop(running);
    expect_move(&cluster, &format!("copy --from {url}"), 1, "is still in charge");
    expect_move(&cluster, &format!("copy --to {url} --replace"), 1, "the target of an unfinished move");
    assert!(redis.run("SET a 3").is_error("READONLY"));
    let running = RunningMove::start(&cluster, &format!("--from {url} --replace --max-pause 10m"));
    run_all(&mut redis, "SET a 4");
    worker.receive().expect("the item arrives");
    running.cut_over();
    assert_eq!(replies(&cluster, &["KEYS *", "GET a"]), "[[a] 4]");
}

#[test]
fn an_error_names_the_role_and_the_flags_of_its_server() {
    let (_other, url, _) = other_server("PING");
    let cluster = Cluster::single(&[]);
    for (flag, role) in [("--from", "the source"), ("--to", "the target")] {
        let remedy = format!("{role}'s user needs a password, in {flag}-password-file");
        expect_move(&cluster, &format!("verify {flag} {url} {flag}-user ann"), 2, &remedy);
        expect_move(&cluster, &format!("verify {flag} {url} {flag}-password-file a--from"), 2, "a--from: ");
        expect_move(&cluster, &format!("verify {flag} {url}/99 --into-db 0"), 1, &format!("{role} refused SELECT"));
    }
}

#[test]
fn a_resumed_move_keeps_a_fence_that_it_has_not_raised() {
    let (_other, url, mut redis) = other_server("SET a 1");
    let cluster = Cluster::single(&[]);
    drop(RunningMove::start(&cluster, &format!("--from {url}")));
    run_all(&mut redis, "CONFIG SET read-only yes");
    expect_move(&cluster, &format!("copy --from {url} --replace --cut-over-on now"), 1, "not by this move");
    expect_move(&cluster, &format!("copy --from {url} --replace"), 0, "done:");
    assert!(redis.run("SET a 2").is_error("READONLY"));
}

#[test]
fn a_finished_move_does_not_run_again() {
    let (_other, url, mut redis) = other_server("SET a old");
    let cluster = Cluster::single(&[]);
    RunningMove::start(&cluster, &format!("--from {url}")).cut_over();
    replies(&cluster, &["SET a new"]);
    let again = format!("copy --from {url} --replace");
    expect_move(&cluster, &again, 1, "is fenced");
    expect_move(&cluster, &format!("unfence --from {url}"), 0, "takes writes again");
    expect_move(&cluster, &format!("check --from {url}"), 0, "the cluster has 1 key where");
    expect_move(&cluster, &format!("copy --from {url}"), 1, "Otherwise add --replace");
    expect_move(&cluster, &format!("{again} --cut-over-on ."), 1, "exists");
    run_all(&mut redis, "FLUSHALL");
    expect_move(&cluster, &again, 1, "may be the only copy");
    let itself = &cluster.nodes[0].client_address;
    expect_move(&cluster, &format!("copy --from redis://{itself} --replace"), 1, "the cluster itself");
    expect_move(&cluster, &format!("copy --from redis://{itself}/0 --into-db 1"), 1, "the cluster itself");
    assert_eq!(replies(&cluster, &["KEYS *", "GET a", "SELECT 1", "DBSIZE"]), "[[a] new OK 0]");
}

#[test]
fn a_broken_feed_begins_a_new_pass_and_a_restarted_source_ends_the_move() {
    let (mut other, _, mut redis) = other_server("MSET a 1 b 1");
    let proxy = Proxy::start(other.nodes[0].client_address.clone());
    let cluster = Cluster::single(&[]);
    let mut running = RunningMove::start(&cluster, &format!("--from redis://{}", proxy.address));
    proxy.set_partitioned(true);
    run_all(&mut redis, "DEL a; SET c 1");
    proxy.set_partitioned(false);
    running.wait_said("following:", 2);
    assert_eq!(replies(&cluster, &["MGET a b c"]), "[[nil 1 1]]");

    proxy.set_partitioned(true);
    run_all(&mut redis, "FLUSHALL");
    other.nodes[0].kill();
    other.start_all();
    proxy.set_partitioned(false);
    running.expect_end(1, "has restarted");
    expect_move(&cluster, &format!("copy --from redis://{} --replace", proxy.address), 1, "may be the only copy");
    assert_eq!(replies(&cluster, &["MGET a b c"]), "[[nil 1 1]]");
}

#[test]
fn a_key_that_both_sides_write_ends_the_move() {
    let (_other, url, mut redis) = other_server("PING");
    let cluster = Cluster::single(&[]);
    for (key, early, left) in [("a", "LPOP a", "[[]]"), ("b", "LSET b 0 taken", "[[taken]]")] {
        run_all(&mut redis, &format!("RPUSH {key} first"));
        let running = RunningMove::start(&cluster, &format!("--from {url} --prefix {key} --no-fence"));
        replies(&cluster, &[early]);
        run_all(&mut redis, &format!("RPUSH {key} second"));
        running.create_file();
        running.expect_end(1, &format!("too early: it has changed the key '{key}'"));
        assert_eq!(replies(&cluster, &[&format!("LRANGE {key} 0 -1")]), left);
    }
}

#[test]
fn a_move_keeps_the_keys_of_others_and_catches_up_with_a_resting_key() {
    let (_other, url, mut redis) = other_server("SETRANGE large 999999 a; SETRANGE deleted 999999 a");
    let cluster = Cluster::single(&[]);
    let running = RunningMove::start(&cluster, &format!("--from {url}"));
    replies(&cluster, &["SET order paid"]);
    // Once the deletion has arrived, the earlier change waits for the end of its key's rest.
    run_all(&mut redis, "SETRANGE large 0 c; DEL deleted");
    // These writes keep the source from being quiet.
    wait_until("the deletion", || {
        run_all(&mut redis, "INCR noise");
        replies(&cluster, &["EXISTS deleted"]) == "[0]"
    });
    run_all(&mut redis, "SELECT 1; SET order other");
    running.create_file();
    running.expect_end(0, "Kept 1 key");
    assert_eq!(replies(&cluster, &["GET order", "GETRANGE large 0 0"]), "[paid c]");
}

#[test]
fn the_printed_commands_bring_back_what_a_move_has_replaced() {
    let (_original, original_url, mut redis) = other_server(ALL_TYPES);
    // TTLs stand still in a file, so `verify` would depend on the speed of the test.
    run_all(&mut redis, "PERSIST session; HPERSIST hash FIELDS 1 a");
    // A key of over 1 MiB is saved in several parts.
    let item = format!(" {}", "x".repeat(500));
    run_all(&mut redis, &format!("RPUSH long{}; HSET \u{1} \u{2} \u{3}", item.repeat(2_500)));
    assert_matches!(redis.call(&["FUNCTION", "LOAD", LIBRARY]), Ok(Reply::Text(_)));
    let (other, other_url, _) = other_server("SET text other");
    let (cluster, url, _) = other_server("PING");
    expect_move(&cluster, &format!("copy --from {original_url}"), 0, "Copied 10 keys");
    for (caller, route) in [(&cluster, format!("--from {other_url}")), (&other, format!("--to {url}"))] {
        let printed = expect_move(caller, &format!("copy {route} --replace -o json"), 0, "and overwrites 1 key");
        assert_eq!(replies(&cluster, &["KEYS *", "FUNCTION LIST"]), "[[text] []]");
        let done: Value = serde_json::from_str(printed.lines().last().expect("it has ended")).expect("it is JSON");
        for command in done["undo_commands"].as_array().expect("it is a list") {
            let mut shell = Command::new("sh");
            shell.args(["-c", command.as_str().expect("it is text")]).env("APEXKV_TIMEOUT", "20s");
            shell.env("XDG_STATE_HOME", cluster.scratch()).env("TMPDIR", cluster.scratch());
            expect(output_of(&mut shell), 0, "");
        }
        expect_move(&cluster, &format!("verify --from {original_url}"), 0, "the same 10 keys");
    }
}

#[test]
fn neither_an_earlier_tool_nor_a_stuck_batch_writes_later() {
    let (other, url, mut redis) = other_server("PING");
    let cluster = Cluster::single(&[]);
    replies(&cluster, &["SET a outdated"]);
    let earlier = RunningMove::start(&cluster, &format!("--to {url}"));
    let (address, held) = hold_back(&other.nodes[0], b"outdated");
    expect_move(&cluster, &format!("copy --to redis://{address} --replace"), 0, "done:");
    earlier.expect_end(1, "which marks this move");
    assert_eq!(redis.run("SET a new GET"), Reply::text("outdated"));
    let (batch, mut connection) = held.try_recv().expect("a batch was held back");
    connection.write_all(&[&batch[..], b"EXEC\r\nSET arrived 1\r\n"].concat()).expect("the connection is open");
    wait_until("the batch has arrived", || redis.run("EXISTS arrived") == Reply::Number(1));
    assert_eq!(redis.run("GET a"), Reply::text("new"));
}

#[test]
fn keys_that_do_not_fit_are_obstacles_and_fail_the_move() {
    let (_other, url, mut redis) = other_server(&format!("SET large {}", "v".repeat(3_000)));
    redis.pipeline(&Vec::from_iter((0..10_000).map(|number| format!("SETEX cache:{number} 9000 v"))));
    let cluster = Cluster::single(&["--max-index-bytes", "1MiB", "--max-value-bytes", "2KiB"]);
    let report = expect_move(&cluster, &format!("check --from {url}"), 1, "obstacle: key 'large'");
    assert!(report.contains("raise --max-index-bytes"), "{report}");
    expect_move(&cluster, &format!("check --from {url} --prefix cache:999"), 0, "9990 keys outside this move");
    assert_eq!(replies(&cluster, &["DBSIZE", "CONFIG SET maxmemory-policy volatile-ttl"]), "[0 OK]");
    expect_move(&cluster, &format!("copy --from {url} --prefix l"), 1, "the key 'large' cannot be copied");
    expect_move(&cluster, &format!("copy --from {url} --prefix cache:"), 1, "has evicted keys");
}

#[test]
fn a_move_stays_within_its_scope() {
    let (other, url, _) = other_server("SET a:0 0; SELECT 2; MSET a:1 1 b 1");
    let cluster = Cluster::single(&[]);
    replies(&cluster, &["SET a:own 1", "SELECT 7", "MSET a:old 1 c 1"]);
    let scope = format!("{url}/2 --into-db 7 --prefix a: --replace");
    RunningMove::start(&cluster, &format!("--from {scope} --no-fence")).cut_over();
    assert_eq!(replies(&cluster, &["KEYS *", "SELECT 7", "KEYS *", "RENAME a:1 a:2"]), "[[a:own] OK [a:1 c] OK]");
    expect_move(&cluster, &format!("copy --to {scope}"), 0, "done:");
    assert_eq!(replies(&other, &["KEYS *", "SELECT 2", "KEYS *"]), "[[a:0] OK [a:2 b]]");
}

#[test]
fn moves_of_different_scopes_respect_the_markers_and_fences_of_each_other() {
    let (_other, url, mut redis) = other_server("SET a:1 1; SELECT 2; SET b 1; SELECT 3; SET c 1");
    let cluster = Cluster::single(&[]);
    let rehearsal = RunningMove::start(&cluster, &format!("--from {url}/0 --prefix a:"));
    expect_move(&cluster, &format!("copy --to {url} --replace"), 1, r#"type `del "a:\x00apexkv-move"`"#);
    expect_move(&cluster, &format!("copy --from {url} --prefix a:1 --replace"), 1, "these and other keys");
    expect_move(&cluster, &format!("copy --from {url}/2 --cut-over-on now"), 1, "the fence of the other");
    RunningMove::start(&cluster, &format!("--from {url}/0 --replace")).cut_over();
    rehearsal.expect_end(1, "which marks this move");
    expect_move(&cluster, &format!("copy --from {url}/0 --prefix a: --replace"), 1, "as after a finished move");

    expect_move(&cluster, &format!("copy --from {url}/2 --cut-over-on now"), 1, "leave out --cut-over-on");
    expect_move(&cluster, &format!("copy --from {url}/2"), 0, "done:");
    drop(RunningMove::start(&cluster, &format!("--from {url}/3 --no-fence")));
    expect_move(&cluster, &format!("copy --from {url}/3 --replace"), 0, "done:");
    assert!(redis.run("DEL c").is_error("READONLY"));
    expect_move(&cluster, &format!("verify --from {url}"), 0, "the same 3 keys");
}

#[test]
fn one_pass_waits_for_an_item_that_is_redelivered() {
    let (_other, url, mut redis) = other_server("PING");
    let cluster = Cluster::single(&["--request-timeout", "2s", "--redis-timeout", "2s"]);
    replies(&cluster, &["CONFIG SET pop-redelivery yes"]);
    pop_without_reading(&cluster.nodes[0], "SELECT 0", ["LPUSH", "BLPOP"], "jobs", "PING");
    expect_move(&cluster, &format!("copy --to {url}"), 0, "done:");
    assert_eq!(redis.run("LLEN jobs"), Reply::Number(1));
}

#[test]
fn without_consent_a_move_changes_only_the_libraries_that_it_has_loaded() {
    let (_other, url, mut redis) = other_server("PING");
    let cluster = Cluster::single(&[]);
    let load =
        |redis: &mut Redis, code: &str| assert_matches!(redis.call(&["FUNCTION", "LOAD", code]), Ok(Reply::Text(_)));
    load(&mut cluster.nodes[0].redis(), LIBRARY);
    load(&mut redis, &LIBRARY.replace("price", "cost"));
    expect_move(&cluster, &format!("copy --from {url}"), 1, "another library named 'shop'");
    let named = |name| LIBRARY.replace("price", "cost").replace("shop", name);
    run_all(&mut redis, "FUNCTION FLUSH");
    load(&mut redis, &named("old"));
    let running = RunningMove::start(&cluster, &format!("--from {url}"));
    run_all(&mut redis, "FUNCTION FLUSH");
    load(&mut redis, &named("new"));
    running.cut_over();
    let reads = ["FCALL price 0", "FCALL cost 0", "FUNCTION LIST LIBRARYNAME old"];
    assert_eq!(replies(&cluster, &reads), "[7 7 []]");
}

#[test]
fn the_last_round_copies_leased_keys_again() {
    let (_other, url, mut redis) = other_server("PING");
    let cluster = Cluster::single(&[]);
    let lease = expect(output_of(&mut client(&cluster, &["lease", "grant", "1h"])), 0, "");
    let script = String::from_iter((0..300).map(|number| format!("set {number} v --lease {lease}")));
    let file = cluster.scratch().join("script");
    std::fs::write(&file, script).expect("the scratch directory is writable");
    expect(output_of(client(&cluster, &["shell"]).stdin(std::fs::File::open(file).expect("it was written"))), 0, "");
    let running = RunningMove::start(&cluster, &format!("--to {url}"));
    // As if the copies had expired, while the lease was renewed.
    redis.pipeline(&Vec::from_iter((0..300).map(|number| format!("DEL {number}"))));
    running.cut_over();
    assert_eq!(redis.run("DBSIZE"), Reply::Number(300));
    assert_matches!(redis.run("TTL 299"), Reply::Number(1..=3_600));
}

#[test]
fn verify_names_each_kind_of_difference() {
    let (_other, url, _) = other_server(ALL_TYPES);
    let cluster = Cluster::single(&[]);
    expect_move(&cluster, &format!("copy --from {url}"), 0, "done:");
    let mut redis = cluster.nodes[0].redis();
    run_all(&mut redis, "SET brief a EX 5; HSETEX hash EX 5 FIELDS 1 brief a");
    expect_move(&cluster, &format!("verify --from {url}"), 0, "the same 8 keys");
    run_all(&mut redis, "HDEL hash brief; HEXPIRE hash 5000 FIELDS 1 a; LMOVE list list LEFT RIGHT; ZADD ranks 0.2 a");
    run_all(&mut redis, "PERSIST session; SET set a; XACK stream workers 1-1; DEL text; SELECT 9; SET added a");
    let report = expect_move(&cluster, &format!("verify --from {url} -o json"), 1, "");
    let report: Value = serde_json::from_str(&report).expect("it is JSON");
    let found = report["differences"].as_array().expect("it is a list").iter();
    let found = Vec::from_iter(found.map(|one| format!("{} {}", one["key"], one["difference"]).replace('"', "")));
    assert_eq!(
        found.join(", "),
        "hash ttl, list value, ranks value, session ttl, set type, stream groups, text missing, added extra"
    );
}

#[test]
fn getv_and_a_stale_get_print_a_collection() {
    let (cluster, _, mut redis) = other_server("HSET user name ann");
    let version = shown(&redis.run("KEYVERSION user"));
    let printed = |words: &[&str]| expect(output_of(&mut client(&cluster, words)), 0, "");
    assert_eq!(printed(&["getv", "user"]), format!("{version}\nname\tann\n"));
    assert_eq!(printed(&["getv", "user", "--ttl"]), format!("{version}\tnever\nname\tann\n"));
    assert_eq!(printed(&["get", "user", "--max-age", "1h"]), "name\tann\n");
}

#[test]
fn a_user_keeps_a_short_password_only_on_request() {
    let cluster = Cluster::single(&[]);
    std::fs::write(cluster.scratch().join("password"), "from-redis\n").expect("the scratch directory is writable");
    let mut add = client(&cluster, &["user", "add", "default", "--admin", "--secret-from", "password"]);
    expect(output_of(&mut add), 2, "add --allow-short");
    expect(output_of(add.arg("--allow-short")), 0, "plain SHA-256");
    expect(
        output_of(&mut client(&cluster, &["--user", "default", "--secret-file", "password", "set", "a", "1"])),
        0,
        "",
    );
    assert_eq!(cluster.nodes[0].redis().run("AUTH from-redis"), Reply::ok());
}
