//! Scripts that take long or much memory, and the commands that arrive meanwhile.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::Reply;
use apexkv_kit::{TIMEOUT, wait_until};
use std::time::Duration;

#[test]
fn plain_commands_go_on_until_an_endless_script_is_killed() {
    let node = MemoryNode::with(Limits { command_time: Duration::from_secs(3_600), ..Limits::default() });
    let mut runner = node.redis();
    let script = "redis.call('get', 'hot') redis.call('set', 'k', 'v') while true do redis.call('dbsize') end";
    let running = std::thread::spawn(move || runner.call(&["EVAL", script, "0"]).expect("it is answered"));
    let mut redis = node.redis();
    wait_until("the script is killed", || {
        assert_eq!(redis.run("SET hot 1"), Reply::ok());
        assert_eq!(redis.run("GET hot"), Reply::text("1"));
        redis.run("SCRIPT KILL") == Reply::ok()
    });
    let reply = running.join().expect("it ends");
    assert!(format!("{reply:?}").contains("Script killed"), "{reply:?}");
    assert_eq!(redis.run("TYPE k"), Reply::text("none"));
    assert!(redis.run("SCRIPT KILL").is_error("NOTBUSY"));
}

#[test]
fn a_script_shares_its_memory_with_its_changes() {
    let node =
        MemoryNode::with(Limits { command_memory: (16 << 20).into(), command_time: TIMEOUT, ..Limits::default() });
    let mut redis = node.redis();
    let mut eval = |steps: &[&str]| {
        let script = format!("local s, t = ('x'):rep(2^18), {{}} {} return 'done'", steps.join(" "));
        redis.call(&["EVAL", &script, "0"]).expect("it is answered")
    };
    let keep = "for i = 1, 40 do t[i] = s .. i end";
    let write = "for i = 1, 30 do redis.call('set', i, s) end";
    for steps in [[keep, write], [write, keep]] {
        let reply = eval(&steps);
        assert!(format!("{reply:?}").contains("--command-memory"), "{reply:?}");
    }
    let is_unwritten = "assert(redis.call('dbsize') == 0)";
    let read = "for i = 1, 100 do redis.call('get', 1) end";
    for step in [is_unwritten, keep, write, read] {
        assert_eq!(eval(&[step]), Reply::text("done"), "{step}");
    }
}
