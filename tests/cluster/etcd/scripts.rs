//! Calls beside long Redis scripts.

use super::{Etcd, call, named, pair, value};
use apexkv_chaos::etcd::number;
use apexkv_kit::redis::{Redis, Reply};
use apexkv_kit::wait_until;
use serde_json::json;
use std::io::Write;
use std::net::{Shutdown, TcpStream};

/// Reads the key `hot`, takes so many seconds, and writes.
const LONG: &str = "local function now() local time = redis.call('time') return time[1] + time[2] / 1e6 end \
                    redis.call('get', 'hot') local began = now() while now() < began + ARGV[1] do end \
                    return redis.call('incr', 'runs')";
const ENDLESS: &str = "redis.call('get', 'hot') redis.call('incr', 'runs') while true do end";

#[test]
fn calls_go_on_during_an_endless_script_and_starve_no_long_one() {
    let mut etcd = Etcd::new(3);
    for node in &mut etcd.cluster.nodes {
        node.flags.extend(["--command-time".to_owned(), "3600s".to_owned()]);
    }
    let etcd = etcd.start();
    let [leader, follower, _] = etcd.roles();
    let connect = || Redis::connect(&etcd.cluster.nodes[follower].client_address).expect("the port is open");
    let start = |script: &'static str| {
        let mut redis = connect();
        std::thread::spawn(move || redis.call(&["EVAL", script, "0", "0.2"]).expect("it is answered"))
    };
    let mut clients = [etcd.gateway(leader), etcd.gateway(follower)];
    let lease = number(&call(&mut clients[0], "lease/grant", &json!({"TTL": 600}))["ID"]);
    let mut puts = 0;
    let mut make_calls = || {
        for client in &mut clients {
            puts += 1;
            call(client, "kv/put", &pair("hot", &puts.to_string()));
            assert_eq!(value(&call(client, "kv/range", &named("hot"))), puts.to_string());
            assert_eq!(call(client, "lease/keepalive", &json!({"ID": lease}))["TTL"], "600");
        }
    };

    let mut redis = connect();
    let endless = start(ENDLESS);
    wait_until("the script is killed", || {
        make_calls();
        redis.run("SCRIPT KILL") == Reply::ok()
    });
    let reply = endless.join().expect("it ends");
    assert!(format!("{reply:?}").contains("Script killed"), "{reply:?}");

    let long = start(LONG);
    wait_until("the script has ended", || {
        make_calls();
        long.is_finished()
    });
    assert_eq!(long.join().expect("it ends"), Reply::Number(1));
}

/// Closes the sending side after a put of `hot`, and returns the response.
fn put_and_hang_up(address: &str) -> String {
    let body = pair("hot", "").to_string();
    let mut stream = TcpStream::connect(address).expect("the port is open");
    let head = format!("POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("the connection is open");
    stream.shutdown(Shutdown::Write).expect("the connection is open");
    std::io::read_to_string(stream).expect("the node closes the connection")
}

#[test]
fn writes_outlast_their_timeout_behind_a_script_that_has_reserved_their_keys() {
    let mut etcd = Etcd::new(3);
    for node in &mut etcd.cluster.nodes {
        let flag = node.flags.iter().position(|flag| flag == "--request-timeout").expect("all etcd tests set it");
        node.flags[flag + 1] = "3s".to_owned();
    }
    let etcd = etcd.start();
    let [leader, follower, _] = etcd.roles();
    let mut redis = Redis::connect(&etcd.cluster.nodes[follower].client_address).expect("the port is open");
    let script = std::thread::spawn(move || redis.call(&["EVAL", LONG, "0", "6"]).expect("it is answered"));
    std::thread::scope(|scope| {
        for node in [leader, follower] {
            let script = &script;
            let mut putter = etcd.gateway(node);
            scope.spawn(move || {
                wait_until("the script has ended", || {
                    call(&mut putter, "kv/put", &pair("hot", "late"));
                    script.is_finished()
                });
            });
            let address = &etcd.addresses[node];
            scope.spawn(move || {
                wait_until("a client that has hung up gets no grace", || put_and_hang_up(address).is_empty())
            });
            // A revocation waits for its keys to expire, and the script postpones that.
            let mut revoker = etcd.gateway(node);
            scope.spawn(move || {
                wait_until("the script has ended", || {
                    let mut put = pair(&format!("leased{node}"), "");
                    put["lease"] = call(&mut revoker, "lease/grant", &json!({"TTL": 600}))["ID"].clone();
                    call(&mut revoker, "kv/put", &put);
                    call(&mut revoker, "lease/revoke", &json!({"ID": put["lease"]}));
                    script.is_finished()
                });
            });
        }
    });
    assert_eq!(script.join().expect("it ends"), Reply::Number(1));
}

/// Never ends if it reads two values of the pair. Its loop has no command, and catches all errors.
const NEEDS_ONE_STATE: &str = "local left = redis.call('get', 'left') for _ = 1, 2e6 do end \
                               local right = redis.call('get', 'right') \
                               while left ~= right do pcall(function() while true do end end) end \
                               return redis.call('incr', 'runs')";

#[test]
fn no_script_loops_on_half_of_an_mset_or_a_txn() {
    let mut etcd = Etcd::new(3);
    for node in &mut etcd.cluster.nodes {
        node.flags.extend(["--command-time".to_owned(), "3600s".to_owned()]);
    }
    let etcd = etcd.start();
    let [leader, follower, _] = etcd.roles();
    let connect = |node: usize| Redis::connect(&etcd.cluster.nodes[node].client_address).expect("the port is open");
    let mut writer = connect(leader);
    let mut gateway = etcd.gateway(leader);
    for run in 1..=8 {
        let mut redis = connect(if run % 2 == 0 { leader } else { follower });
        let script = std::thread::spawn(move || redis.call(&["EVAL", NEEDS_ONE_STATE, "0"]).expect("it is answered"));
        for value in (0..).take_while(|_| !script.is_finished()).map(|count| format!("{run}.{count}")) {
            if run <= 4 {
                assert_eq!(writer.run(&format!("MSET left {value} right {value}")), Reply::ok());
            } else {
                let puts = ["left", "right"].map(|key| json!({"requestPut": pair(key, &value)}));
                call(&mut gateway, "kv/txn", &json!({"success": puts}));
            }
        }
        assert_eq!(script.join().expect("it ends"), Reply::Number(run));
    }
}
