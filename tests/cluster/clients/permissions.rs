//! The table of permissions on real nodes at the highest feature level, on each route that a command can take.

#[path = "../../client_port/permission_table.rs"]
mod table;

use self::table::{SECRET, allows, native_table, records, redis_table, users};
use super::users::start_protected;
use crate::harness::node::TIMEOUT;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::raw::{OK, RawClient};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_client::Transaction;
use apexkv_client::protocol::{AUTH_LOGIN, Command, Status};

/// Splits a command at its spaces, except within double quotes.
fn arguments(line: &str) -> Vec<&str> {
    let mut arguments = Vec::new();
    for (position, part) in line.split('"').enumerate() {
        if position % 2 == 1 {
            arguments.push(part);
        } else {
            arguments.extend(part.split_whitespace());
        }
    }
    arguments
}

/// Returns the commands that were wrongly allowed or denied at this address.
fn wrong_redis_verdicts(cluster: &Cluster, address: &str) -> Vec<String> {
    let mut root = cluster.client(TIMEOUT);
    let known_keys = Transaction::new().set(b"a/k", b"1").set(b"a/l", b"1").remove(b"a/k1");
    let mut may_have_changed = true;
    let mut wrong = Vec::new();
    for (name, may) in users() {
        for (needs, line) in redis_table() {
            if may_have_changed {
                root.transact(&known_keys).expect("root may");
            }
            let mut redis = Redis::connect(address).expect("the port is open");
            if !name.is_empty() {
                assert_eq!(
                    redis.call(&["AUTH", name, &String::from_utf8_lossy(SECRET)]).expect("a reply"),
                    Reply::ok()
                );
            }
            let reply = redis.call(&arguments(line)).unwrap_or_else(|error| panic!("{name:?}: {line}: {error}"));
            let is_denied = reply.is_error("NOAUTH") || reply.is_error("NOPERM");
            if is_denied == allows(may, needs) {
                wrong.push(format!("{name:?}: {line}: {reply:?}"));
            }
            may_have_changed = !is_denied && needs.contains(['w', 'a']);
        }
    }
    wrong
}

#[test]
fn each_command_needs_its_permissions_on_every_route() {
    let cluster = start_protected(Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS));
    cluster.wait_all_upgraded();
    for (name, user) in records() {
        cluster.client(TIMEOUT).put_user(name, 0, &user).expect("root may");
    }
    let (number, _) = cluster.wait_leader();
    cluster.wait_caught_up(number);
    let leader = &cluster.nodes[number];
    let follower = &cluster.nodes[(number + 1) % 3];
    let proxy = ProxyProcess::start(&cluster, &leader.client_address, |command| command);
    let routes =
        [("leader", &leader.client_address), ("follower", &follower.client_address), ("proxy", &proxy.address)];
    for (route, address) in routes {
        let wrong = wrong_redis_verdicts(&cluster, address);
        assert!(wrong.is_empty(), "at the {route}: {wrong:#?}");
    }

    // The proxy carries only the Redis protocol. A follower may redirect a native client before it checks the command.
    for (node, may_redirect) in [(follower, true), (leader, false)] {
        for (name, may) in users() {
            let mut client = RawClient::connect(node);
            if !name.is_empty() {
                assert_eq!(client.call(Command::Auth as u8, name.as_bytes(), &[&[AUTH_LOGIN], SECRET]).0, OK, "{name}");
            }
            for (command, key, value, needs) in native_table() {
                let response = client.call(command as u8, key, &[&value]);
                let status = Status::from_byte(response.0);
                let is_redirected = may_redirect && status == Status::NotLeader;
                let is_right = (status != Status::Denied) == allows(may, needs);
                assert!(is_redirected || is_right, "{name:?} {command:?} {value:?}: {status:?} {}", response.text());
            }
        }
    }
}
