//! A library that times out hangs up and repeats its commands, so the abandoned copies must not run late.

use crate::clients::blocking::run_all;
use crate::harness::Cluster;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::Redis;
use apexkv_kit::redis::open_socket;
use apexkv_kit::wait_until;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::Duration;

/// A node keeps the commands of a client that has hung up waiting for so long.
const HUNG_UP_WAIT: Duration = Duration::from_millis(900);

fn started() -> (Cluster, ProxyProcess) {
    let mut cluster = Cluster::new(1).with_flags(&["--request-timeout", "10m"]);
    cluster.start_all();
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    (cluster, proxy)
}

#[test]
fn an_abandoned_pipeline_does_not_run_after_a_long_script() {
    let (cluster, proxy) = started();
    let node = &cluster.nodes[0];
    // The hang-up of a new connection reaches the leader before its commands.
    for is_attached in [false, true] {
        // On a busy machine, the pipeline may come before the script, or too late.
        wait_until("a pipeline is dropped", || {
            run_all(&mut node.redis(), "DEL a b");
            let mut script = node.redis();
            script.send(&["EVAL repeat(type)(1)until(false) 0"]).expect("the node reads");
            let mut socket = open_socket(&proxy.address).expect("the proxy listens");
            let mut redis = Redis::over(socket.try_clone().expect("a descriptor"));
            if is_attached {
                run_all(&mut redis, "PING");
            }
            redis.send(&["INCR a", "PING", "INCR b"]).expect("the proxy reads");
            socket.shutdown(Shutdown::Write).expect("the socket is open");
            std::thread::sleep(2 * HUNG_UP_WAIT);
            wait_until("the script is killed", || node.redis().wire("SCRIPT KILL") == "+OK");
            socket.read_to_end(&mut Vec::new()).expect("the proxy closes the connection");
            node.redis().wire("EXISTS a b") == ":0"
        });
    }
}

#[test]
fn input_of_any_size_is_dropped_after_a_hang_up_without_a_leader() {
    let (mut cluster, proxy) = started();
    cluster.nodes[0].kill();
    wait_until("the proxy has lost the leader", || !proxy.passes("/readyz"));
    for commands in [1, 50_000, 70_000, 140_000] {
        let mut socket = open_socket(&proxy.address).expect("the proxy listens");
        socket.write_all(&b"INCR n\r\n".repeat(commands)).expect("the sockets hold the input");
    }
    cluster.start_all();
    proxy.wait_closes("application", 4);
    assert_eq!(proxy.redis().wire("EXISTS n"), ":0");
}
