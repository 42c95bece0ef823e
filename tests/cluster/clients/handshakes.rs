//! Replays `handshakes.txt` at a follower.

use crate::harness::Cluster;

fn replay(mode: &str) {
    let cluster = Cluster::for_redis(2, &["--redis-mode", mode, "--redis-role", "master"]);
    let (leader, _) = cluster.wait_leader();
    let follower = &cluster.nodes[1 - leader];
    let (_, port) = cluster.nodes[leader].advertised().rsplit_once(':').expect("it has a port");
    let text = include_str!("handshakes.txt").replace("LEADER_PORT", port);
    for section in text.split("\n## ").skip(1) {
        let (library, lines) = section.split_once('\n').expect("a section has commands");
        let mut redis = follower.redis();
        for line in lines.lines() {
            let (only_in, line) =
                line.split_once(": ").filter(|(start, _)| !start.contains(' ')).unwrap_or((mode, line));
            if only_in != mode {
                continue;
            }
            let (command, parts) = line.split_once(" => ").expect("a command has a reply");
            let reply = redis.wire(command);
            let parts: Vec<_> = parts.split(" ... ").collect();
            let is_accepted = reply.starts_with(parts[0]) && parts.iter().all(|part| reply.contains(part));
            assert!(is_accepted, "{library}: {line}\n{reply}");
        }
    }
}

#[test]
fn libraries_get_what_they_need_of_a_single_server() {
    replay("standalone");
}

#[test]
fn libraries_get_what_they_need_of_a_cluster() {
    replay("cluster");
}
