//! Client-side caching, at the leader and at followers.

use super::users::{ROOT, SECRET, start_protected};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};
use apexkv_client::user::{Grant, Hash, User};
use std::collections::BTreeSet;

const FLUSH: &str = ">2 $10 invalidate _";

/// A RESP3 connection, and the invalidations that it has got.
struct CachingClient {
    redis: Redis,
    invalidated: BTreeSet<String>,
    is_flushed: bool,
}

impl CachingClient {
    fn new(mut redis: Redis, options: &str) -> CachingClient {
        redis.wire("HELLO 3");
        assert_eq!(redis.wire(format!("CLIENT TRACKING ON {options}").trim()), "+OK");
        CachingClient { redis, invalidated: BTreeSet::new(), is_flushed: false }
    }

    /// Returns the next reply, or `None` for an invalidation.
    fn receive(&mut self) -> Option<String> {
        let wire = self.redis.next_wire();
        let Some(keys) = wire.strip_prefix(">2 $10 invalidate ") else { return Some(wire) };
        self.is_flushed |= wire == FLUSH;
        self.invalidated.extend(keys.split(' ').skip(2).step_by(2).map(str::to_owned));
        None
    }

    /// Pipelines commands with `; ` between them, and returns the last reply.
    fn run(&mut self, commands: &str) -> String {
        let commands: Vec<_> = commands.split("; ").collect();
        self.redis.send(&commands).expect("the connection is open");
        std::iter::repeat_with(|| self.receive()).flatten().nth(commands.len() - 1).expect("it does not end")
    }

    /// Waits for the invalidation of a key, and returns all so far. `None` after a flush, which a slow machine causes.
    fn wait_for(&mut self, key: &str) -> Option<String> {
        while !self.is_flushed && !self.invalidated.contains(key) {
            assert_eq!(self.receive(), None);
        }
        (!self.is_flushed).then(|| Vec::from_iter(self.invalidated.iter().cloned()).join(" "))
    }
}

/// Waits until a node has applied all earlier writes, whose invalidations would otherwise be optional.
fn catch_up(node: &Node) {
    node.redis().subscribe("any");
}

#[test]
fn each_mode_announces_exactly_its_keys() {
    let cluster = Cluster::for_redis(2, &[]);
    let cases = [
        ("", "MGET a z; SET b 1; HGETALL h; EVAL return 1 c", "MSET a 1 b 1 c 1 d 1; HSET h f v", "a c h z"),
        ("", "GET z; MULTI; SELECT 3; GET a; EXEC; MULTI; GET b; DISCARD", "SELECT 3; MSET a 1 b 1", "a z"),
        ("", "MGET a z; SET a own NX", "PING", "a z"),
        ("OPTIN", "GET a; CLIENT CACHING YES; MULTI; PTTL b; GET z; EXEC; GET c", "MSET a 1 b 1 c 1", "b z"),
        ("OPTOUT", "GET a; CLIENT CACHING NO; GET b; GET z", "MSET a 1 b 1", "a z"),
        ("BCAST PREFIX a PREFIX z", "GET b", "MSET a1 1 a2 1 b 1", "a1 a2 z"),
        ("BCAST NOLOOP", "SET a 1; INCR b; SET c 1", "SET c 2", "c z"),
        ("NOLOOP", "MGET a b z; SET a 1; EVAL redis.call('SET','c',1) 1 c; INCR b", "INCR b", "b z"),
    ];
    for node in &cluster.nodes {
        for (options, own, foreign, expected) in cases {
            let found = wait_for("a run that announces no flush and no own write", TIMEOUT, || {
                let mut other = cluster.nodes[0].redis();
                assert_eq!(other.run("FLUSHALL"), Reply::ok());
                catch_up(node);
                let mut client = CachingClient::new(node.redis(), options);
                client.run(own);
                other.pipeline(&Vec::from_iter(foreign.split("; ")));
                other.run("SET z last");
                let found = client.wait_for("z")?;
                // NOLOOP may announce an own write now and then.
                let has_more = found != expected && expected.split(' ').all(|key| client.invalidated.contains(key));
                (!(has_more && options.contains("NOLOOP"))).then_some(found)
            });
            assert_eq!(found, expected, "{options}: {own}");
        }
    }
}

#[test]
fn an_own_flush_is_announced_despite_noloop() {
    let cluster = Cluster::for_redis(1, &[]);
    for flush in ["FLUSHALL", "FLUSHDB"] {
        let mut client = CachingClient::new(cluster.nodes[0].redis(), "NOLOOP");
        client.run("SET key 1; GET key");
        assert_eq!(client.run(flush), "+OK");
        assert_eq!(client.wait_for("no key"), None);
    }
}

#[test]
fn a_cache_that_follows_the_invalidations_ends_with_the_last_value_across_a_failover() {
    const LAST: i64 = 600;
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let survivors = [1, 2].map(|step| (leader + step) % 3);
    let clients = survivors.map(|node| CachingClient::new(cluster.nodes[node].redis(), ""));
    let mut writer = cluster.nodes[survivors[0]].redis();
    std::thread::scope(|scope| {
        for mut client in clients {
            // Like a library, it reads again only after an invalidation that follows the reply.
            scope.spawn(move || {
                while client.run("GET counter") != format!("$3 {LAST}") {
                    assert_eq!(client.receive(), None);
                }
            });
        }
        for count in 1..=LAST {
            assert_eq!(writer.run("INCR counter"), Reply::Number(count));
            if count == LAST / 2 {
                cluster.nodes[leader].kill();
            }
        }
    });
}

#[test]
fn an_expiry_is_announced_and_a_node_without_a_leader_flushes_its_caches() {
    let mut cluster = Cluster::for_redis(2, &[]);
    wait_for("a run without a flush", TIMEOUT, || {
        let mut client = CachingClient::new(cluster.nodes[0].redis(), "BCAST NOLOOP");
        client.run("SET brief 1 PX 20");
        client.wait_for("brief")
    });
    let mut client = CachingClient::new(cluster.nodes[0].redis(), "");
    client.run("GET key");
    cluster.nodes[1].kill();
    client.redis.send(&["GET unanswered"]).expect("the connection is open");
    assert_eq!(client.redis.next_wire(), FLUSH);
}

#[test]
fn a_subscriber_gets_redirected_invalidations_and_either_side_learns_that_the_other_is_gone() {
    let cluster = Cluster::for_redis(1, &[]);
    let node = &cluster.nodes[0];
    let mut subscriber = node.redis();
    let Reply::Number(id) = subscriber.run("CLIENT ID") else { panic!("an id is a number") };
    subscriber.subscribe("__redis__:invalidate");
    let message = |keys: &str| format!("*3 $7 message $20 __redis__:invalidate {keys}");
    let mut client = CachingClient::new(node.redis(), &format!("REDIRECT {id}"));
    assert_eq!(client.run("CLIENT GETREDIR"), format!(":{id}"));
    wait_for("a run without a flush", TIMEOUT, || {
        client.run("GET a; SET a 1");
        (subscriber.next_wire() == message("*1 $1 a")).then_some(())
    });
    CachingClient::new(node.redis(), &format!("REDIRECT {id}")).run("GET b");
    assert_eq!(subscriber.next_wire(), message("$-1"));
    assert_eq!(client.run(&format!("CLIENT KILL ID {id}; GET a")), "$1 1");
    node.redis().run("DEL a");
    assert_eq!(client.redis.next_wire(), format!(">2 $21 tracking-redir-broken :{id}"));
}

#[test]
fn a_user_learns_only_of_its_keys_and_flushes_when_it_changes() {
    let cluster = start_protected(Cluster::new(1).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS));
    let grants = Vec::from_iter(Grant::named("read", b"own/"));
    let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
    let version = cluster.client(TIMEOUT).put_user("reader", 0, &user).expect("root may");
    let log_in = |name: &str, secret: &[u8]| {
        let mut redis = cluster.nodes[0].redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).ok(), Some(Reply::ok()));
        redis
    };
    assert!(cluster.nodes[0].redis().run("CLIENT TRACKING ON BCAST").is_error("NOAUTH"));
    let mut root = log_in("root", ROOT);
    let redirect = format!("CLIENT TRACKING ON REDIRECT {}", &root.wire("CLIENT ID")[1..]);
    assert!(log_in("reader", SECRET).run(&redirect).is_error("ERR The client ID"));
    let mut demoted = log_in("root", ROOT);
    demoted.wire("HELLO 3");
    let mut source = log_in("root", ROOT);
    let redirect = format!("CLIENT TRACKING ON BCAST REDIRECT {}", &demoted.wire("CLIENT ID")[1..]);
    assert_eq!(demoted.call(&["AUTH", "reader", &String::from_utf8_lossy(SECRET)]).ok(), Some(Reply::ok()));
    assert_eq!(source.run(&redirect), Reply::ok());
    root.run("SET secret 0");
    assert_eq!(demoted.next_wire(), FLUSH);
    let clients = ["", "BCAST"].map(|options| {
        wait_for("a run without a flush", TIMEOUT, || {
            let mut client = CachingClient::new(log_in("reader", SECRET), options);
            client.run("GET secret; MGET own/a own/b");
            root.run("MSET secret 1 own/a 1");
            assert_eq!(client.wait_for("own/a")?, "own/a");
            Some(client)
        })
    });
    cluster.client(TIMEOUT).put_user("reader", version, &User { grants: Vec::new(), ..user }).expect("root may");
    for mut client in clients {
        assert_eq!(client.redis.next_wire(), FLUSH);
    }
}

#[test]
fn a_client_learns_of_its_own_write_before_the_reply() {
    let cluster = Cluster::for_redis(2, &[]);
    let writes = ["SET a 1", "GET b; INCR a", "MULTI; SELECT 3; MSET b 1 a 2; EXEC", "DEL a", "FLUSHALL"];
    let cases = ["rueidis", "redis-py"].into_iter().flat_map(|library| writes.map(|write| (library, write)));
    for (library, write) in cases.chain([("redis-py", "EVAL return 1 a")]) {
        for node in &cluster.nodes {
            let mut client = CachingClient::new(node.redis(), "");
            client.run(&format!("CLIENT SETINFO LIB-NAME {library}; GET a"));
            client.run(write);
            assert!(client.is_flushed || client.invalidated.contains("a"), "{library}: {write}");
        }
    }
}

#[test]
fn a_read_that_is_pipelined_before_an_own_write_is_invalidated_after_its_reply() {
    let cluster = Cluster::for_redis(2, &[]);
    for node in &cluster.nodes {
        wait_for("a run without a flush", TIMEOUT, || {
            let mut client = CachingClient::new(node.redis(), "");
            client.redis.send(&["GET a", "INCR a"]).expect("the connection is open");
            while client.receive().is_none() {}
            client.invalidated.clear();
            while client.receive().is_none() {}
            client.wait_for("a")
        });
    }
}

#[test]
fn a_failed_attempt_at_a_lock_does_not_wake_its_client() {
    let cluster = Cluster::for_redis(2, &[]);
    let mut holder = cluster.nodes[0].redis();
    assert_eq!(holder.run("SET lock held"), Reply::ok());
    for node in &cluster.nodes {
        for attempt in ["SET lock mine nx GET PX 1000", "SETNX lock mine", "EVAL return 1 lock"] {
            let found = wait_for("a run without a flush", TIMEOUT, || {
                catch_up(node);
                let mut client = CachingClient::new(node.redis(), "");
                client.run("MGET lock z");
                client.run(attempt);
                holder.run("SET z last");
                client.wait_for("z")
            });
            assert_eq!(found, "z", "{attempt}");
        }
    }
}
