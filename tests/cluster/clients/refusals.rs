//! A refused write fails no other command of its pipeline.

use super::blocking::run_all;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::Redis;
use crate::harness::{Cluster, rounds};

/// Writes that a full index refuses, and commands that still work. `#` stands for the pipeline's number.
const COMMANDS: [&str; 7] =
    ["SET new# v", "RPUSH list# v", "DEL old#", "GET old#", "LPOP q", "GET new#", "EXISTS old#"];

#[test]
fn on_a_full_node_each_command_of_a_pipeline_gets_the_reply_that_it_gets_alone() {
    let mut cluster = Cluster::single(&[]);
    let length = rounds(3, 4);
    let pipelines = COMMANDS.len().pow(length);
    let mut redis = cluster.nodes[0].redis();
    let keys: String = (0..4 * pipelines).map(|number| format!(" old{number} v")).collect();
    run_all(&mut redis, &format!("MSET{keys}; RPUSH q{}", " job".repeat(4 * pipelines)));
    for number in 0..200 {
        run_all(&mut redis, &format!("SET {number}{} v", "k".repeat(30_000)));
    }
    // The index stays above this limit, whatever the pipelines remove.
    cluster.nodes[0].kill();
    let mut cluster = cluster.with_flags(&["--max-index-bytes", "4MiB"]);
    cluster.start_all();
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    let [mut direct, mut proxied] = [cluster.nodes[0].redis(), proxy.redis()];
    assert!(direct.run("SET new v").is_error("OOM"));
    let mut unused = 0..;
    for choice in 0..pipelines {
        let mut replies = |redis: &mut Redis, depth: usize| {
            let number = unused.next().expect("the range has no end").to_string();
            let command = |at| COMMANDS[choice / COMMANDS.len().pow(at) % COMMANDS.len()].replace('#', &number);
            let commands: Vec<_> = (0..length).map(command).collect();
            let replies = commands.chunks(depth).flat_map(|part| redis.pipeline(part));
            (replies.map(|reply| (!reply.is_error("OOM")).then_some(reply)).collect::<Vec<_>>(), commands)
        };
        let (alone, commands) = replies(&mut direct, 1);
        assert_eq!(replies(&mut direct, usize::MAX).0, alone, "{commands:?}");
        assert_eq!(replies(&mut proxied, usize::MAX).0, alone, "{commands:?} through the proxy");
    }
}
