//! CLIENT REPLY, WAIT and WAITAOF, at the leader and at followers.

use crate::harness::Cluster;
use crate::harness::redis::Reply;

#[test]
fn muted_commands_take_effect_without_any_reply() {
    let cluster = Cluster::for_redis(2, &[]);
    for node in &cluster.nodes {
        let mut redis = node.redis();
        let commands = "CLIENT REPLY OFF; FLUSHALL; SET n 1; WATCH n; MULTI; INCR n; PING; EXEC; NOSUCH; GET n; RPUSH l a b; \
                        BLPOP l 0; WAIT 1 1; CLIENT REPLY SKIP; PING; PING; CLIENT REPLY ON; CLIENT REPLY SKIP; INCR n; GET n; \
                        CLIENT REPLY OFF; RESET; LLEN l";
        redis.send(&Vec::from_iter(commands.split("; "))).expect("the connection is open");
        assert_eq!([(); 4].map(|()| redis.next_wire()), ["+OK", "$1 3", "+RESET", ":1"]);
    }
}

#[test]
fn wait_counts_the_followers_that_have_the_write() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut clients = [leader, (leader + 1) % 3].map(|number| cluster.nodes[number].redis());
    for redis in &mut clients {
        let replies = redis.pipeline(&["SET k v", "WAIT 2 0", "WAIT 9 9223372036854775807"]);
        assert_eq!(replies[1..], [2, 2].map(Reply::Number));
        assert_eq!(redis.wire("WAITAOF 1 2 0"), "*2 :1 :2");
    }
    let third = &mut cluster.nodes[(leader + 2) % 3];
    third.kill();
    for redis in &mut clients {
        assert_eq!(redis.pipeline(&["SET k w", "WAIT 2 50"])[1], Reply::Number(1));
        redis.send(&["WAIT 2 600000"]).expect("the connection is open");
    }
    third.start();
    for redis in &mut clients {
        assert_eq!(redis.next_wire(), ":2");
    }
}
