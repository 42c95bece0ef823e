//! CLIENT LIST and CLIENT KILL.

use super::harness::*;
use super::redis::{command, server};
use apexkv_kit::wait_until;
use std::collections::BTreeMap;

type Fields = BTreeMap<String, String>;

/// Returns the fields of each connection in the reply to a CLIENT LIST.
fn list(client: &mut RawClient, line: &str) -> Vec<Fields> {
    let reply = String::from_utf8(client.request_reply(&command(line))).expect("text");
    let fields = |line: &str| {
        line.split(' ')
            .filter_map(|field| field.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    };
    reply.lines().filter(|line| line.starts_with("id=")).map(fields).collect()
}

fn named(server: &TestServer, name: &str) -> RawClient {
    let mut client = server.connect();
    assert_eq!(client.redis(&format!("CLIENT SETNAME {name}")), r"+OK\r\n");
    client
}

pub(crate) fn names(client: &mut RawClient, line: &str) -> Vec<String> {
    list(client, line).iter().map(|fields| fields["name"].clone()).collect()
}

#[test]
fn the_list_shows_the_state_of_every_connection_with_the_fields_of_redis() {
    let server = server();
    let [mut observer, mut subscriber, mut queueing, mut reader] =
        ["observer", "subscriber", "queueing", "reader"].map(|name| named(&server, name));
    subscriber.redis("PSUBSCRIBE news*");
    for line in ["MULTI", "SET a 1", "SET b 2"] {
        queueing.redis(line);
    }
    reader.redis("HELLO 3");
    reader.redis("GET a");
    let expected =
        ["observer N 0 -1 client 2", "subscriber P 1 -1 psubscribe 2", "queueing x 0 2 set 2", "reader N 0 -1 get 3"];
    let summary =
        |fields: &Fields| ["name", "flags", "psub", "multi", "cmd", "resp"].map(|name| &*fields[name]).join(" ");
    wait_until("the last commands are listed", || list(&mut observer, "CLIENT LIST").iter().map(summary).eq(expected));

    let own = list(&mut observer, "CLIENT INFO").remove(0);
    assert_eq!(own["addr"], observer.socket.local_addr().expect("it is connected").to_string());
    assert_eq!(own["laddr"], server.address.to_string());
    let of_redis = "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs \
                    rbp obl oll omem tot-mem events cmd user redir resp";
    assert!(of_redis.split(' ').all(|name| own.contains_key(name)), "{own:?}");
    assert_eq!(names(&mut observer, "CLIENT LIST TYPE pubsub"), ["subscriber"]);
    assert_eq!(names(&mut observer, &format!("CLIENT LIST ID {} 999", own["id"])), ["observer"]);
    drop((subscriber, queueing));
    wait_until("closed connections leave the list", || names(&mut observer, "CLIENT LIST") == ["observer", "reader"]);
}

#[test]
fn kill_closes_the_connections_that_match_and_its_own_only_on_request() {
    let server = server();
    let [mut killer, mut by_address, mut subscriber, mut other] =
        ["killer", "a", "b", "c"].map(|name| named(&server, name));
    subscriber.redis("SUBSCRIBE news");
    assert_eq!(
        killer.redis(&format!("CLIENT KILL {}", by_address.socket.local_addr().expect("it is connected"))),
        r"+OK\r\n"
    );
    by_address.wait_for_end();
    assert_eq!(killer.redis("CLIENT KILL TYPE pubsub USER default"), r":1\r\n");
    subscriber.wait_for_end();

    killer.redis("MULTI");
    killer.redis("CLIENT KILL TYPE normal");
    assert!(killer.redis("EXEC").contains("not possible in a transaction"));
    assert_eq!(names(&mut other, "CLIENT LIST"), ["killer", "c"]);
    assert_eq!(killer.redis("CLIENT KILL TYPE normal"), r":1\r\n");
    assert_eq!(names(&mut killer, "CLIENT LIST"), ["killer"]);
    other.wait_for_end();
    assert_eq!(killer.exchange(&command("CLIENT KILL TYPE normal SKIPME no"), true), b":1\r\n");
}
