//! Responder threads deliver outcomes late and out of order. Each client must still get all its replies, in order.

use crate::harness::Cluster;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply};

/// Enough for batches that are split between the responders, as on a large machine.
const CLIENTS: usize = 36;
const ROUNDS: i64 = 20;

fn count_and_check(mut redis: Redis, client: usize) {
    for round in 1..=ROUNDS {
        let commands = [
            format!("SET text{client} {round}"),
            format!("GET text{client}"),
            format!("INCR number{client}"),
            format!("DEL text{client}"),
            format!("GET text{client}"),
        ];
        let expected =
            [Reply::ok(), Reply::text(&round.to_string()), Reply::Number(round), Reply::Number(1), Reply::Nil];
        assert_eq!(redis.pipeline(&commands), expected, "client {client}");
    }
}

#[test]
fn responders_lose_and_reorder_no_reply_on_any_route() {
    let cluster = Cluster::for_redis(3, &[]);
    cluster.wait_all_upgraded();
    cluster.transfer_to(0);
    let leader = &cluster.nodes[0];
    let threads = std::fs::read_dir(format!("/proc/{}/task", leader.pid().as_raw_nonzero())).expect("the node runs");
    let mut names = threads.flatten().filter_map(|thread| std::fs::read_to_string(thread.path().join("comm")).ok());
    assert!(names.any(|name| name.contains("responder")), "the leader has no responder");

    let proxy = ProxyProcess::start(&cluster, &leader.client_address, |command| command);
    let routes = [&leader.client_address, &cluster.nodes[2].client_address, &proxy.address];
    std::thread::scope(|scope| {
        for client in 0..CLIENTS {
            let redis = Redis::connect(routes[client % routes.len()]).expect("the port is open");
            scope.spawn(move || count_and_check(redis, client));
        }
        cluster.transfer_to(2);
    });
}
