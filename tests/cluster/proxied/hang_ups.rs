//! A library that times out hangs up and repeats its commands, so the abandoned copies must not run late.

use crate::clients::blocking::run_all;
use crate::harness::Cluster;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::Redis;
use apexkv_kit::redis::open_socket;
use apexkv_kit::wait_until;
use std::io::Write;
use std::net::Shutdown;

fn started() -> (Cluster, ProxyProcess) {
    let mut cluster = Cluster::new(1).with_flags(&["--request-timeout", "10m"]);
    cluster.start_all();
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    (cluster, proxy)
}

#[test]
fn an_abandoned_command_does_not_wait_behind_a_long_script() {
    let (cluster, proxy) = started();
    let node = &cluster.nodes[0];
    let mut script = node.redis();
    script.send(&["EVAL repeat(type)(1)until(false) 0"]).expect("the node reads");

    // The hang-up reaches the leader before the command of a new connection, and else after the command.
    for is_attached in [false, true] {
        wait_until("a command is dropped", || {
            let socket = open_socket(&proxy.address).expect("the proxy listens");
            let mut redis = Redis::over(socket.try_clone().expect("a descriptor"));
            if is_attached {
                run_all(&mut redis, "PING");
            }
            redis.send(&["INCR n"]).expect("the proxy reads");
            socket.shutdown(Shutdown::Write).expect("the socket is open");
            redis.next_wire().starts_with('-')
        });
    }
    run_all(&mut node.redis(), "SCRIPT KILL");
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
