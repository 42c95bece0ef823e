//! **The empty key is a key that is always absent.** With it, every command does what it does with any absent key, or
//! it is refused and changes nothing. Only a command that would create the key may be refused.

use crate::harness::Cluster;
use crate::harness::programs::{FIXTURES, Form, Sender, Step, program, words};
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply};
use apexkv_kit::resp::Value;
use apexkv_kit::{rounds, seed};
use rand::SeedableRng;
use rand::rngs::StdRng;

const ABSENT: &[u8] = b"absent";
/// Their replies or effects depend on chance or on the clock, or they repeat the key.
const UNPREDICTABLE: &str = "spop srandmember hrandfield zrandmember keyversion xreadgroup xinfo xclaim xautoclaim";
/// These store only under a condition, and are refused even if it fails.
const CONDITIONAL: &str = "set msetnx msetex smove";

fn contents(redis: &mut Redis) -> Vec<Value> {
    let names = redis.value(words("KEYS *"));
    let dumps: Vec<_> = names.items().iter().map(|name| vec!["DUMP".into(), name.bytes()]).collect();
    [redis.values(&dumps), vec![names]].concat()
}

/// Runs a step on fresh fixtures, with `key` as its argument at `position`. Returns the reply, and all keys before and
/// after.
fn run(redis: &mut Redis, step: &Step, position: usize, key: &[u8]) -> (Value, Vec<Value>, Vec<Value>) {
    let fixtures = FIXTURES.split("; ").filter(|fixture| fixture.contains(step.group));
    redis.pipeline(&["FLUSHALL"].into_iter().chain(fixtures).collect::<Vec<_>>());
    let before = contents(redis);
    let mut args = step.args.clone();
    args[position] = key.to_vec();
    let commands = match step.form {
        Form::Plain => vec![args],
        Form::Multi => vec![words("MULTI"), args, words("EXEC")],
        Form::Script => {
            vec![[vec!["EVAL".into(), "return redis.pcall(unpack(ARGV))".into(), "0".into()], args].concat()]
        }
    };
    let reply = redis.values(&commands).pop().expect("it has a reply");
    (reply, before, contents(redis))
}

fn check(redis: &mut Redis, step: &Step, position: usize) {
    let call = format!("argument {position} of {} ({:?})", step.args.join(&b' ').escape_ascii(), step.form);
    let is_among = |names: &str| names.split(' ').any(|name| step.name.split(' ').next() == Some(name));
    let (expected_reply, _, expected_keys) = run(redis, step, position, ABSENT);
    let creates = redis.run("EXISTS absent") == Reply::Number(1);
    let (reply, before, after) = run(redis, step, position, b"");
    let is_refusal = |leaf: &Value| matches!(leaf, Value::Line(line) if line.starts_with("-ERR a key has 0 bytes"));
    if reply.leaves().iter().any(is_refusal) {
        assert!(creates || is_among(CONDITIONAL), "{call} is refused");
        assert!(before == after, "{call} is refused, but has changed a key");
        return;
    }
    assert!(!creates, "{call} is not refused: {reply:?}");
    if is_among(UNPREDICTABLE) {
        return;
    }
    // An error may quote the key.
    let fails = |reply: &Value| reply.leaves().iter().any(Value::is_error);
    if !(fails(&reply) && fails(&expected_reply)) {
        assert_eq!(reply, expected_reply, "{call}");
    }
    assert!(after == expected_keys, "{call} has another effect");
}

fn check_all_commands(redis: &mut Redis, database: u8) {
    assert_eq!(redis.run(&format!("SELECT {database}")), Reply::ok());
    let sender = Sender { owner: "owner", home: database, neighbour: "other", neighbours_home: 7 };
    let first_seed = seed();
    for seed in first_seed..first_seed + rounds(1, 20) {
        eprintln!("seed {seed}");
        let mut checked = 0;
        for step in program(&mut StdRng::seed_from_u64(seed), sender) {
            // A copy in another database is out of sight, and WATCH would change the connection.
            if step.args.iter().any(|arg| arg == b"DB") || step.name == "watch" {
                continue;
            }
            let is_key = |position: &usize| step.args[*position].starts_with(step.group.as_bytes());
            for position in (1..step.args.len()).filter(is_key) {
                check(redis, &step, position);
                checked += 1;
            }
        }
        assert!(checked > 150, "only {checked} arguments are keys");
    }
    assert_eq!(redis.pipeline(&["SELECT 1", "FLUSHDB", "DBSIZE"])[2], Reply::Number(0));
    assert_eq!(redis.values(&[words("WATCH "), words("MULTI"), words("GET "), words("EXEC")])[3].items().len(), 1);
}

#[test]
fn the_empty_key_is_absent_in_database_0() {
    let cluster = Cluster::for_redis(1, &[]);
    check_all_commands(&mut cluster.nodes[0].redis(), 0);
}

#[test]
fn the_empty_key_is_absent_in_another_database_through_the_proxy() {
    let cluster = Cluster::for_redis(1, &[]);
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    check_all_commands(&mut proxy.redis(), 3);
}
