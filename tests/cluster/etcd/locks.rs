//! The Lock and Election services. Their replies are compared with etcd's in `comparison`.

use super::{Etcd, Refusal, attempt, below, call, refusal, revision, with};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{decode, encode, list, number};
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;
use std::thread::JoinHandle;

fn lock(lease: i64) -> Value {
    json!({"name": encode("l"), "lease": lease})
}

fn with_leases() -> Etcd {
    let etcd = Etcd::started(3);
    for id in 1..=4 {
        call(&mut etcd.gateway(0), "lease/grant", &json!({"ID": id, "TTL": 600}));
    }
    etcd
}

impl Etcd {
    /// Waits until the queue of the lock has these leases, in this order.
    fn wait_for_queue(&self, node: usize, leases: &[i64]) {
        let request = with(below("l"), "sort_target", "CREATE");
        wait_for(&format!("the queue {leases:?}"), TIMEOUT, || {
            let reply = call(&mut self.gateway(node), "kv/range", &request);
            list(&reply["kvs"]).iter().map(|kv| number(&kv["lease"])).eq(leases.iter().copied()).then_some(())
        });
    }

    fn call_aside(&self, node: usize, path: &'static str, request: Value) -> JoinHandle<Result<Value, Refusal>> {
        let mut client = self.gateway(node);
        std::thread::spawn(move || attempt(&mut client, path, &request))
    }

    /// Asks for the lock. Dropping the connection abandons the call.
    fn abandonable_lock(&self, node: usize, lease: i64) -> TcpStream {
        let body = lock(lease).to_string();
        let mut socket = TcpStream::connect(&self.addresses[node]).expect("the port is open");
        write!(
            socket,
            "POST /v3/lock/lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .expect("the connection is open");
        socket
    }

    fn unlock(&self, node: usize, lease: i64) -> i64 {
        revision(&call(&mut self.gateway(node), "lock/unlock", &json!({"key": encode(format!("l/{lease}"))})))
    }
}

fn joined(call: JoinHandle<Result<Value, Refusal>>) -> Result<Value, Refusal> {
    call.join().expect("the node answers")
}

#[test]
fn waiters_keep_their_order_through_a_failover_and_wait_for_a_recipe_of_a_client() {
    let mut etcd = with_leases();
    let [leader, first, second] = etcd.roles();
    call(&mut etcd.gateway(leader), "kv/put", &json!({"key": encode("l/1"), "lease": 1}));
    let dying = etcd.abandonable_lock(leader, 2);
    etcd.wait_for_queue(first, &[1, 2]);
    let surviving = etcd.call_aside(first, "lock/lock", lock(3));
    etcd.wait_for_queue(first, &[1, 2, 3]);
    etcd.cluster.nodes[leader].kill();
    drop(dying);
    let repeated = etcd.call_aside(second, "lock/lock", lock(2));

    let released = etcd.unlock(first, 1);
    let reply = joined(repeated).expect("it has kept its place");
    assert!(decode(&reply["key"]) == b"l/2" && revision(&reply) >= released, "{reply}");
    let released = etcd.unlock(second, 2);
    assert!(revision(&joined(surviving).expect("it is next")) >= released);
}

#[test]
fn an_abandoned_call_leaves_the_queue_unless_it_was_repeated() {
    let etcd = with_leases();
    call(&mut etcd.gateway(0), "lock/lock", &lock(1));
    let outdated = etcd.abandonable_lock(1, 2);
    etcd.wait_for_queue(0, &[1, 2]);
    let repeated = etcd.call_aside(2, "lock/lock", lock(2));
    wait_for("the repetition", TIMEOUT, || {
        let reply = call(&mut etcd.gateway(0), "kv/range", &json!({"key": encode("l/2")}));
        (number(&reply["kvs"][0]["version"]) == 2).then_some(())
    });
    let abandoned = etcd.abandonable_lock(1, 3);
    etcd.wait_for_queue(0, &[1, 2, 3]);
    drop(outdated);
    drop(abandoned);
    etcd.wait_for_queue(0, &[1, 2]);
    etcd.unlock(0, 1);
    joined(repeated).expect("its key has stayed");
    etcd.wait_for_queue(0, &[2]);
}

#[test]
fn a_stopping_node_ends_its_waiters_and_leaves_their_places() {
    let mut etcd = with_leases();
    let [leader, follower, _] = etcd.roles();
    call(&mut etcd.gateway(leader), "lock/lock", &lock(1));
    let waiter = etcd.call_aside(follower, "lock/lock", lock(2));
    etcd.wait_for_queue(leader, &[1, 2]);
    etcd.cluster.nodes[follower].stop();
    assert_eq!(joined(waiter).map_err(|(code, _)| code), Err(14));
    etcd.wait_for_queue(leader, &[1, 2]);
}

#[test]
fn a_waiter_whose_lease_ends_fails_and_the_next_one_still_waits_for_the_holder() {
    let etcd = with_leases();
    call(&mut etcd.gateway(0), "lock/lock", &lock(1));
    let expiring = etcd.call_aside(1, "lock/lock", lock(2));
    etcd.wait_for_queue(0, &[1, 2]);
    let next = etcd.call_aside(2, "lock/lock", lock(3));
    etcd.wait_for_queue(0, &[1, 2, 3]);
    call(&mut etcd.gateway(0), "lease/revoke", &json!({"ID": 2}));
    assert_eq!(joined(expiring), Err((2, "mutex: session is expired".to_owned())));
    let released = etcd.unlock(0, 1);
    assert!(revision(&joined(next).expect("it is next")) >= released);
}

#[test]
fn a_lock_without_a_lease_gets_one() {
    let etcd = Etcd::started(1);
    let mut client = etcd.gateway(0);
    let key = call(&mut client, "lock/lock", &lock(0))["key"].take();
    let lease = call(&mut client, "kv/range", &json!({"key": key}))["kvs"][0]["lease"].take();
    assert_eq!(decode(&key), format!("l/{:x}", number(&lease)).into_bytes());
    assert_eq!(call(&mut client, "lease/timetolive", &json!({"ID": lease}))["grantedTTL"], "60");
}

#[test]
fn an_observer_sees_each_value_of_each_leader() {
    let etcd = with_leases();
    let mut client = etcd.gateway(0);
    let campaign = |lease, value| with(lock(lease), "value", encode(value));
    let first = call(&mut client, "election/campaign", &campaign(1, "a"))["leader"].take();
    let mut observer = etcd.gateway(1).stream("election/observe", &[json!({"name": encode("l")})]).expect("a stream");
    let mut expect = |value: &str| assert_eq!(observer.receive().expect("a reply")["kv"]["value"], encode(value));
    expect("a");
    let second = etcd.call_aside(2, "election/campaign", campaign(2, "d"));
    etcd.wait_for_queue(0, &[1, 2]);
    for value in ["b", "c"] {
        call(&mut client, "election/proclaim", &json!({"leader": first, "value": encode(value)}));
    }
    call(&mut client, "election/resign", &json!({"leader": first}));
    let second = joined(second).expect("it is elected")["leader"].take();
    ["b", "c", "d"].into_iter().for_each(&mut expect);
    call(&mut client, "election/resign", &json!({"leader": second}));
    call(&mut client, "election/campaign", &campaign(3, "e"));
    expect("e");
}

#[test]
fn an_observer_follows_large_values_and_each_event_of_a_revision() {
    let etcd = Etcd::new(1).start();
    let mut client = etcd.gateway(0);
    let put = |key: &str, value: &str| json!({"key": encode(key), "value": encode(value)});
    call(&mut client, "kv/put", &put("l/z", "first"));
    let mut observer = etcd.gateway(0).stream("election/observe", &[json!({"name": encode("l")})]).expect("a stream");
    let mut expect = |value: &str| assert_eq!(observer.receive().expect("a reply")["kv"]["value"], encode(value));
    expect("first");
    for length in [1, 100_000, 2] {
        // The deletion of the leader is the second event.
        call(&mut client, "kv/put", &put("l/a", "waits"));
        call(&mut client, "kv/deleterange", &json!({"key": encode("l/"), "range_end": encode("l0")}));
        for value in ["x".repeat(length), "y".repeat(length)] {
            call(&mut client, "kv/put", &put("l/z", &value));
            expect(&value);
        }
    }
}

#[test]
fn a_call_that_was_repeated_meanwhile_writes_the_key_again_before_it_succeeds() {
    let etcd = with_leases();
    let mut client = etcd.gateway(0);
    call(&mut client, "lock/lock", &lock(1));
    let waiter = etcd.call_aside(1, "lock/lock", lock(2));
    etcd.wait_for_queue(0, &[1, 2]);
    // The late write of an abandoned call, whose removal depends on this revision.
    let late = revision(&call(&mut client, "kv/put", &json!({"key": encode("l/2"), "lease": 2})));
    etcd.unlock(0, 1);
    joined(waiter).expect("it is next");
    let held = call(&mut client, "kv/range", &json!({"key": encode("l/2")}));
    assert!(number(&held["kvs"][0]["mod_revision"]) > late);
}

#[test]
fn a_name_that_no_key_could_have_has_no_holder_and_does_not_end_a_small_node() {
    let mut etcd = Etcd::new(1);
    etcd.cluster.nodes[0].memory_kib = Some(('d', 192 << 10));
    let etcd = etcd.start();
    let long = encode("n".repeat(16 << 20));
    let mut client = etcd.gateway(0);
    let too_large = refusal(3, "request is too large");
    assert_eq!(attempt(&mut client, "lock/lock", &json!({"name": long})), too_large);
    let no_leader = attempt(&mut client, "election/leader", &json!({"name": long}));
    assert_eq!(no_leader, Err((2, "election: no leader".to_owned())));
    call(&mut client, "lock/unlock", &json!({"key": long}));
    call(&mut client, "election/resign", &json!({"leader": {"key": long}}));
}
