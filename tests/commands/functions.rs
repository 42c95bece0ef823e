//! What a comparison with Redis cannot show about functions: levels, limits, and stopping one.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::{Redis, Reply};
use apexkv_kit::wait_until;
use std::time::Duration;

fn start() -> MemoryNode {
    let command_time = Duration::from_secs(3_600);
    MemoryNode::with(Limits { command_time, command_memory: (24 << 20).into(), ..Limits::default() })
}

fn load(redis: &mut Redis, body: &str) -> Reply {
    redis.call(&["FUNCTION", "LOAD", "REPLACE", &format!("#!lua name=lib\n{body}")]).expect("a reply")
}

#[track_caller]
fn assert_refused(reply: Reply, cause: &str) {
    assert!(matches!(&reply, Reply::Error(text) if text.contains(cause)), "{reply:?}");
}

#[test]
fn level_3_has_no_libraries() {
    let node = MemoryNode::at_level(3, Limits::default());
    let redis = &mut node.redis();
    assert_refused(load(redis, "redis.register_function('f', function() end)"), "apexkv-client upgrade");
    assert_eq!(redis.transact(&["FUNCTION FLUSH", "FUNCTION LIST"]), Reply::List(vec![Reply::ok(), Reply::texts(&[])]));
    assert_refused(redis.run("FCALL f 0"), "Function not found");
}

#[test]
fn a_library_beyond_the_limits_leaves_the_stored_one() {
    let node = start();
    let redis = &mut node.redis();
    let large = "local function one() return 1 end
        for i = 1, 300 do redis.register_function(('n'):rep(250) .. i, one) end
        redis.register_function{function_name = 'f', callback = one, description = ('d'):rep(70000)}";
    assert_eq!(load(redis, large), Reply::text("lib"));
    for (body, cause) in [
        ("for i = 0, 10000 do redis.register_function(i, function() end) end", "at most 10000 functions"),
        ("redis.register_function(('f'):rep(256), function() end)", "at most 255 bytes"),
        ("local s = 'x' while true do s = s .. s end", "--command-memory"),
        (&" ".repeat(256 << 10), "the limit is"),
    ] {
        assert_refused(load(redis, body), cause);
        assert_eq!(redis.run("FCALL f 0"), Reply::Number(1));
    }
}

#[test]
fn an_endless_body_or_function_can_be_killed() {
    let node = start();
    let redis = &mut node.redis();
    load(redis, "redis.register_function('f', function() redis.call('set', 'k', 1) while true do end end)");
    for command in [["FCALL", "f", "0"], ["FUNCTION", "LOAD", "#!lua name=endless\nwhile true do end"]] {
        let mut runner = node.redis();
        let running = std::thread::spawn(move || runner.call(&command).expect("it is answered"));
        wait_until("the code is killed", || redis.run("FUNCTION KILL") == Reply::ok());
        assert_refused(running.join().expect("it ends"), "Script killed");
    }
    assert_eq!(redis.run("GET k"), Reply::Nil);
}

#[test]
fn a_library_that_hoards_memory_is_reset_and_leaves_room_for_scripts() {
    let node = start();
    let redis = &mut node.redis();
    let hoard = "for i = 1, args[1] do kept[#kept + 1] = ('x'):rep(1024):rep(1024) .. #kept end return #kept";
    load(redis, &format!("local kept = {{}} redis.register_function('f', function(_, args) {hoard} end)"));
    let replies = redis.pipeline(&["FCALL f 0 1"; 100]);
    assert_eq!(replies[9], Reply::Number(10));
    assert!(replies.iter().all(|reply| matches!(reply, Reply::Number(..50))), "{replies:?}");
    assert_refused(redis.run("FCALL f 0 1000"), "--command-memory");
    assert_eq!(redis.run("EVAL return#('x'):rep(1024):rep(4096) 0"), Reply::Number(4 << 20));
    assert_eq!(redis.run("FCALL f 0 1"), Reply::Number(1));
}
