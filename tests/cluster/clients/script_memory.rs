//! A script that the system refuses memory gets an error, and its node goes on.

use crate::harness::Cluster;
use apexkv_kit::redis::Reply;
use rustix::process::{Pid, Resource, Rlimit, prlimit};

/// Each exhausts the memory in another place: in Lua, in a library, in a command's arguments, or in the reply.
const HUNGRY: [&str; 8] = [
    "while true do s = s .. s end",
    "for at = 1, 1e9 do t[at] = s .. at end",
    "return #s:rep(7000)",
    "return #cmsgpack.pack(t)",
    "return #('x'):rep(7000):gsub('x', s)",
    "return redis.call('exists', unpack(t))",
    "return t",
    "pcall(table.concat, t) return 1",
];

/// Lowers `ulimit -d` of a running process to its present usage and `spare_bytes`.
fn limit_data(pid: Pid, spare_bytes: u64) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_pid())).expect("the node runs");
    let field = status.split_whitespace().skip_while(|word| *word != "VmData:").nth(1);
    let kibibytes: u64 = field.and_then(|number| number.parse().ok()).expect("Linux reports it");
    let limit = Some((kibibytes << 10) + spare_bytes);
    prlimit(Some(pid), Resource::Data, Rlimit { current: limit, maximum: limit }).expect("it is our child");
}

#[test]
fn a_failed_allocation_ends_only_the_script() {
    let cluster = Cluster::for_redis(1, &["--command-memory", "1GiB", "--command-time", "60s"]);
    let mut client = cluster.nodes[0].redis();
    assert_eq!(client.run("EVAL return(1) 0"), Reply::Number(1));
    limit_data(cluster.nodes[0].pid(), 64 << 20);
    for hungry in HUNGRY {
        let script = format!("local s, t = ('x'):rep(60000), {{}} for at = 1, 7000 do t[at] = s end {hungry}");
        let reply = client.call(&["EVAL", &script, "0"]).expect(hungry);
        assert!(matches!(&reply, Reply::Error(text) if text.contains("memory")), "{hungry}: {reply:?}");
        assert_eq!(client.run("EVAL return(1) 0"), Reply::Number(1), "after {hungry}");
    }
}

#[test]
fn scripts_with_a_syntax_error_leave_no_garbage() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut client = cluster.nodes[0].redis();
    let unclosed = format!("return {{{}", "function()end,".repeat(18_000));
    for _ in 0..60 {
        let reply = client.call(&["EVAL", &unclosed, "0"]).expect("the node replies");
        assert!(matches!(&reply, Reply::Error(text) if text.contains("<eof>")), "{reply:?}");
    }
}
