//! The cluster setting `pop-redelivery`, and what happens to an item whose reply is lost.

use crate::clients::blocking::{block, next, run_all, shown, wait_metric};
use crate::harness::node::{Node, STALL_VARIABLE, TIMEOUT};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, proxy, wait_for};
use rustix::process::Signal;
use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

const ENABLE: &str = "CONFIG SET pop-redelivery yes";
/// With these, a leader redelivers after a second. Its own clients could time out.
pub(super) const SHORT_TIMEOUTS: [&str; 4] = ["--request-timeout", "500ms", "--redis-timeout", "500ms"];
/// An item that does not fit into the buffers of a socket.
const LARGE_BYTES: usize = 8 << 20;

#[test]
fn a_setting_reaches_all_nodes_and_without_faults_each_item_is_delivered_once() {
    let cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[(leader + 1) % 3].redis();
    let exchanges = [
        ("CONFIG GET pop-*", "[pop-redelivery no]"),
        (
            "CONFIG SET pop-redelivery maybe",
            "ERR CONFIG SET failed (possibly related to argument 'pop-redelivery') - argument must be",
        ),
        ("CONFIG SET pop-redelivery yes nosuch 1", "ERR Unknown option"),
        ("CONFIG GET pop-redelivery", "[pop-redelivery no]"),
        ("CONFIG SET POP-REDELIVERY YES", "OK"),
        ("CONFIG GET pop-redelivery", "[pop-redelivery yes]"),
        ("FLUSHALL", "OK"),
    ];
    for (reply, (command, expected)) in redis.pipeline(&exchanges.map(|(command, _)| command)).iter().zip(exchanges) {
        assert!(shown(reply).starts_with(expected), "{command}: {reply:?}");
    }
    assert!(
        shown(&redis.transact(&["CONFIG SET pop-redelivery no"]))
            .contains("a transaction cannot change a cluster setting")
    );
    cluster.wait_caught_up(leader);
    let last_index = || cluster.nodes[leader].wait_status("answers", |_| true).number("last_index");
    for node in &cluster.nodes {
        let mut blocked = block(node, &["SELECT 2", "BRPOP k 0"]);
        let before = last_index();
        run_all(&mut redis, "SELECT 2; RPUSH k a b c");
        assert_eq!(shown(&next(&mut blocked)), "[k c]");
        let replies =
            blocked.pipeline(&["BLPOP k 0", "BLPOP k 0", "BLPOP k 0.001", "DBSIZE", "CONFIG GET pop-redelivery"]);
        assert_eq!(shown(&Reply::List(replies)), "[[k a] [k b] nil 0 [pop-redelivery yes]]");
        wait_metric(&cluster.nodes[leader], "pop_receipts", 0);
        assert!(last_index() - before > 3 * 2, "each pop takes two entries");
        assert_eq!(blocked.run("LLEN k"), Reply::Number(0));
    }
}

/// Pushes a large item and pops it, on a connection that never reads the reply.
pub(crate) fn pop_without_reading(
    node: &Node,
    select: &str,
    [push, pop]: [&str; 2],
    key: &str,
    before_pop: &str,
) -> Redis {
    let (mut redis, mut observer) = (node.redis(), node.redis());
    run_all(&mut redis, select);
    assert_eq!(redis.call(&[push, key, &"x".repeat(LARGE_BYTES)]).ok(), Some(Reply::Number(1)));
    run_all(&mut redis, before_pop);
    let length = observer.pipeline(&[select, &format!("LLEN {key}")]).remove(1);
    redis.send(&[format!("{pop} {key} 0")]).expect("the node reads");
    wait_for("the pop", TIMEOUT, || (observer.run(&format!("LLEN {key}")) != length).then_some(()));
    redis
}

#[test]
fn an_item_whose_reply_was_not_sent_returns_unless_its_list_was_flushed_or_is_no_longer_valid() {
    let mut cluster = Cluster::for_redis(1, &["--request-timeout", "600s"]);
    let node = &cluster.nodes[0];
    let mut redis = node.redis();
    run_all(&mut redis, ENABLE);
    let (left, right) = (["LPUSH", "BLPOP"], ["RPUSH", "BRPOP"]);
    // One client stays connected, so only its unsent reply keeps its receipt.
    let _stalled = pop_without_reading(node, "SELECT 3", right, "side", "LPUSH side small");
    pop_without_reading(node, "SELECT 0", left, "deleted", "EXPIRE deleted 1000");
    pop_without_reading(node, "SELECT 0", left, "retyped", "PING");
    pop_without_reading(node, "SELECT 4", left, "flushed", "PING");
    wait_metric(node, "pop_receipts", 4);
    run_all(&mut redis, "DEL deleted; SET retyped text; SELECT 4; FLUSHDB");
    assert_eq!(node.metric("pop_receipts"), 3);

    // Receipts survive a restart, which shortens their wait.
    cluster.nodes[0].kill();
    cluster = cluster.with_flags(&SHORT_TIMEOUTS);
    cluster.start_all();
    let node = &cluster.nodes[0];
    wait_metric(node, "pop_receipts", 0);
    node.wait_logged("the list 'retyped' of database 0 has another type now");
    cluster.nodes[0].kill();
    cluster = cluster.with_flags(&LONG_REDIS_TIMEOUTS);
    cluster.start_all();
    cluster.nodes[0].wait_ready();
    let mut redis = cluster.nodes[0].redis();
    let replies = redis.pipeline(&[
        "LLEN deleted",
        "GET retyped",
        "SELECT 4",
        "DBSIZE",
        "SELECT 3",
        "LPOP side",
        "LLEN side",
        "SELECT 0",
    ]);
    assert_eq!(shown(&Reply::List(replies)), "[1 text OK 0 OK small 1 OK]");
    assert_matches!(redis.run("TTL deleted"), Reply::Number(1..=1000));
    assert!(redis.run("LINDEX deleted 0") == Reply::Text("x".repeat(LARGE_BYTES)));
}

/// Starts a pop at a follower, which cannot commit until the followers' syncs resume. Returns its client, the leader
/// and the followers.
fn begin_stalled_pop() -> (Cluster, Redis, usize, [usize; 2]) {
    let flags = ["--request-timeout", "600s", "--redis-timeout", "15s", "--disk-stall-handover", "60s"];
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&flags);
    let scratch = cluster.scratch().to_path_buf();
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        node.environment.push((STALL_VARIABLE.to_owned(), scratch.join(format!("stall-{number}")).into()));
    }
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    let mut redis = cluster.nodes[followers[0]].redis();
    run_all(&mut redis, &format!("RPUSH k job; {ENABLE}"));
    cluster.wait_caught_up(leader);
    let before = cluster.wait_acknowledged(leader);
    followers.iter().for_each(|number| cluster.nodes[*number].stall_syncs(true));
    redis.send(&["BLPOP k 0"]).expect("the node reads");
    for number in followers {
        cluster.nodes[number].wait_status("has the pop", |status| status.number("last_index") > before);
    }
    (cluster, redis, leader, followers)
}

#[test]
fn an_item_returns_if_its_client_disconnects_during_the_pop() {
    let (mut cluster, redis, leader, followers) = begin_stalled_pop();
    drop(redis);
    for number in followers {
        cluster.nodes[number].stall_syncs(false);
    }
    run_all(&mut cluster.nodes[leader].redis(), "RPUSH other item");
    assert!(send_and_hang_up(&cluster.nodes[leader], "BLPOP other 0").contains("item"));
    wait_metric(&cluster.nodes[leader], "pop_receipts", 1);

    let next_leader = followers[1];
    cluster.nodes[next_leader].kill();
    cluster = cluster.with_flags(&SHORT_TIMEOUTS);
    cluster.nodes[next_leader].start();
    cluster.nodes[next_leader].wait_ready();
    cluster.transfer_to(next_leader);
    wait_metric(&cluster.nodes[leader], "pop_receipts", 0);
    let replies = cluster.nodes[leader].redis().pipeline(&["LRANGE k 0 -1", "LLEN other"]);
    assert_eq!(shown(&Reply::List(replies)), "[[job] 0]", "only the half-closed client got its item");
}

#[test]
fn a_draining_node_keeps_the_receipt_of_a_client_that_has_disconnected() {
    let mut cluster = Cluster::single(&["--request-timeout", "600s"]);
    let node = &mut cluster.nodes[0];
    run_all(&mut node.redis(), &format!("{ENABLE}; RPUSH k job"));
    assert_eq!(node.redis().call(&["SET", "large", &"x".repeat(LARGE_BYTES)]).ok(), Some(Reply::ok()));
    // A drain holds replies back for only a second, which a slow machine may miss.
    wait_for("a pop during the drain", TIMEOUT, || {
        // The unread reply keeps the node from exiting.
        let mut reader = node.redis();
        reader.send(&["GET large"]).expect("the node reads");
        // The incomplete request keeps this connection open.
        let mut worker = TcpStream::connect(&node.client_address).expect("the node listens");
        worker.write_all(b"BRPOP k").expect("the socket is open");
        // This client gets its nil when the node begins to hold replies back.
        let mut witness = block(node, &["SET written 1", "BLPOP empty 600"]);
        node.signal(Signal::TERM);
        assert_eq!(next(&mut witness), Reply::Nil);
        node.signal(Signal::STOP);
        worker.write_all(b" 0\r\n").expect("the socket has not been reset");
        drop((reader, worker, witness));
        node.signal(Signal::CONT);
        assert!(node.wait_exit().success());
        node.start();
        node.wait_ready();
        (node.redis().run("LLEN k") == Reply::Number(0)).then_some(())
    });
    assert_eq!(node.metric("pop_receipts"), 1);
}

#[test]
fn a_pop_that_commits_after_its_leader_has_died_is_delivered_once() {
    let (mut cluster, mut redis, leader, followers) = begin_stalled_pop();
    cluster.nodes[leader].kill();
    for number in followers {
        cluster.nodes[number].stall_syncs(false);
    }
    assert_eq!(shown(&next(&mut redis)), "[k job]");
    wait_metric(&cluster.nodes[followers[0]], "pop_receipts", 0);
    assert_eq!(redis.run("LLEN k"), Reply::Number(0));
}

#[test]
fn a_receipt_is_removed_after_an_outage_that_its_client_does_not_wait_for() {
    let mut cluster = Cluster::for_redis(2, &["--redis-timeout", "600s"]);
    let (leader, _) = cluster.wait_leader();
    let node = &cluster.nodes[leader];
    run_all(&mut node.redis(), ENABLE);
    let mut worker = pop_without_reading(node, "SELECT 0", ["LPUSH", "BLPOP"], "k", "PING");
    cluster.nodes[1 - leader].kill();
    cluster.nodes[leader].wait_status("has stepped down", |status| status.0["role"] != "leader");
    assert_matches!(next(&mut worker), Reply::List(_));
    assert_eq!(worker.run("PING"), Reply::text("PONG"));
    drop(worker);
    cluster.nodes[1 - leader].start();
    wait_metric(&cluster.nodes[leader], "pop_receipts", 0);
    assert_eq!(cluster.nodes[leader].redis().run("LLEN k"), Reply::Number(0));
}

#[test]
fn an_item_returns_while_leadership_keeps_moving() {
    let mut cluster = Cluster::for_redis(2, &[]);
    let node = &cluster.nodes[cluster.wait_leader().0];
    run_all(&mut node.redis(), ENABLE);
    pop_without_reading(node, "SELECT 0", ["LPUSH", "BLPOP"], "k", "PING");
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster = cluster.with_flags(&["--request-timeout", "1s", "--redis-timeout", "1s", "--election-timeout", "500ms"]);
    cluster.start_all();
    wait_for("the item", TIMEOUT, || {
        let next_leader = 1 - cluster.wait_leader().0;
        cluster.transfer_to(next_leader);
        (cluster.nodes[next_leader].redis().run("LLEN k") == Reply::Number(1)).then_some(())
    });
}

/// Sends a command, closes the sending side, and returns all that the node replies.
fn send_and_hang_up(node: &Node, command: &str) -> String {
    let (mut stream, mut replies) =
        (TcpStream::connect(&node.client_address).expect("the node listens"), String::new());
    stream.set_read_timeout(Some(TIMEOUT)).expect("the timeout is valid");
    // The node must see both at once.
    node.signal(Signal::STOP);
    stream
        .write_all(format!("{command}\r\n").as_bytes())
        .and_then(|()| stream.shutdown(Shutdown::Write))
        .expect("the socket is open");
    node.signal(Signal::CONT);
    stream.read_to_string(&mut replies).expect("the node closes the connection");
    replies
}

#[test]
fn a_client_that_hangs_up_while_there_is_no_leader_pops_nothing() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    run_all(&mut cluster.nodes[leader].redis(), "RPUSH k first second");
    assert!(
        send_and_hang_up(&cluster.nodes[leader], "BLPOP k 0").contains("first"),
        "without a delay, the client is served"
    );
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].start();
    wait_for("the client port opens", TIMEOUT, || Redis::connect(&cluster.nodes[0].client_address).ok());
    assert_eq!(send_and_hang_up(&cluster.nodes[0], "BLPOP k 0"), "");
    cluster.nodes[1].start();
    let (leader, _) = cluster.wait_leader();
    assert_eq!(shown(&cluster.nodes[leader].redis().run("LRANGE k 0 -1")), "[second]");
}

#[test]
fn a_node_that_may_not_know_the_setting_yet_pops_nothing() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let links = proxy::between_all(&mut cluster);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let late = (leader + 1) % 3;
    cluster.nodes[late].kill();
    // The setting lies behind an entry that takes minutes to reach the node.
    let mut redis = cluster.nodes[leader].redis();
    assert_eq!(redis.call(&["SET", "large", &"x".repeat(LARGE_BYTES)]).ok(), Some(Reply::ok()));
    run_all(&mut redis, &format!("{ENABLE}; RPUSH k job"));
    links[&(leader, late)].set_rate(50_000);
    cluster = cluster.with_flags(&["--redis-timeout", "1s"]);
    cluster.nodes[late].start();

    let mut worker =
        wait_for("the client port opens", TIMEOUT, || Redis::connect(&cluster.nodes[late].client_address).ok());
    wait_for("the refusal", TIMEOUT, || match worker.run("BLPOP k 0.1") {
        Reply::Error(text) => text.contains("has not caught up").then_some(()),
        Reply::Nil => None,
        reply => panic!("popped without a receipt: {reply:?}"),
    });
    assert_eq!(send_and_hang_up(&cluster.nodes[late], "BLPOP k 0"), "", "the node does not go on waiting to pop");
    links[&(leader, late)].set_rate(0);
    wait_for("the job", TIMEOUT, || (shown(&worker.run("BLPOP k 0.1")) == "[k job]").then_some(()));
}

#[test]
fn a_pop_through_a_lagging_follower_gets_a_receipt() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let links = proxy::between_all(&mut cluster);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let late = (leader + 1) % 3;
    let mut worker = cluster.nodes[late].redis();
    run_all(&mut worker, "RPUSH k first job; BLPOP k 0");
    cluster.wait_caught_up(leader);
    // The setting lies behind an entry that takes minutes to reach the node.
    links[&(leader, late)].set_rate(50_000);
    let mut redis = cluster.nodes[leader].redis();
    assert_eq!(redis.call(&["SET", "large", &"x".repeat(LARGE_BYTES)]).ok(), Some(Reply::ok()));
    run_all(&mut redis, ENABLE);
    let replies = worker.pipeline(&["BLPOP k 0", "CONFIG GET pop-redelivery"]);
    assert_eq!(shown(&Reply::List(replies)), "[[k job] [pop-redelivery no]]");
    // The only delete is the removal of the receipt.
    wait_metric(&cluster.nodes[leader], "requests_total{command=\"del\"}", 1);
}

#[test]
fn a_client_that_has_hung_up_when_its_probe_finds_an_item_pops_nothing() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let links = proxy::between_all(&mut cluster);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let (mut redis, late) = (cluster.nodes[leader].redis(), (leader + 1) % 3);
    run_all(&mut redis, "RPUSH other item");
    cluster.wait_caught_up(leader);
    // The follower does not have the item, so it asks the leader before it pops.
    links[&(leader, late)].set_rate(50_000);
    assert_eq!(redis.call(&["SET", "large", &"x".repeat(LARGE_BYTES)]).ok(), Some(Reply::ok()));
    run_all(&mut redis, "RPUSH k job");
    assert_eq!(send_and_hang_up(&cluster.nodes[late], "BLMOVE k taken LEFT LEFT 0"), "");
    assert_eq!(shown(&cluster.nodes[late].redis().run("BLMOVE k taken LEFT LEFT 0")), "job");
}
