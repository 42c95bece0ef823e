//! SELECT at feature level 1, and through the legacy relay. No command of another database may end up in database 0.

use super::harness::*;
use super::redis::server;
use apexkv::clients::limits::ClientLimits;
use std::time::Duration;

const OK: &str = r"+OK\r\n";

#[track_caller]
fn assert_needs_upgrade(reply: &str) {
    assert!(reply.starts_with("-ERR ") && reply.contains("apexkv-client upgrade"), "{reply}");
}

#[test]
fn at_level_1_select_names_the_upgrade_and_changes_nothing() {
    let (leader, follower) = (server(), TestServer::start());
    follower.follow(Some(leader.address));
    for node in [&leader, &follower] {
        let mut client = node.connect();
        assert_eq!(client.redis("SET k zero"), OK);
        assert_needs_upgrade(&client.redis("SELECT 1"));
        for line in ["MULTI", "SET k before", "SELECT 1", "SET k one"] {
            assert!(client.redis(line).starts_with('+'));
        }
        assert_needs_upgrade(&client.redis("EXEC"));
        assert_eq!(client.redis("GET k"), r"$4\r\nzero\r\n");
        for line in ["MULTI", "SELECT 0", "SELECT 16"] {
            assert!(client.redis(line).starts_with('+'));
        }
        assert_eq!(client.redis("EXEC"), r"*2\r\n+OK\r\n-ERR DB index is out of range\r\n");
    }
}

#[test]
fn a_node_without_a_leader_accepts_select_and_never_relays_its_commands() {
    let (leader, follower) =
        (server(), TestServer::with(ClientLimits { redis_timeout: Duration::from_millis(500), ..Default::default() }));
    let mut client = follower.connect();
    assert_eq!(client.redis("SELECT 1"), OK);
    follower.follow(Some(leader.address));
    for line in ["SET k one", "GET k", "WATCH k", "FLUSHDB"] {
        assert_needs_upgrade(&client.redis(line));
    }
    assert_eq!([client.redis("MULTI"), client.redis("SET k one")], [OK, r"+QUEUED\r\n"]);
    assert_needs_upgrade(&client.redis("EXEC"));
    assert_needs_upgrade(&client.redis("SUBSCRIBE news"));
    assert_eq!(leader.connect().redis("DBSIZE"), r":0\r\n");
}
