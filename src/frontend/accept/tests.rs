//! Which client makes room for a new one.

use crate::frontend::{Frontend, FrontendConfig, Protocols};
use crate::net::accept::listen;
use crate::service::budgets::memory::ClientMemory;
use crate::service::limits::Limits;
use crate::service::replies::reply_queue::fixture::NoCluster;
use crate::service::session::SharedState;
use apexkv_kit::redis::Redis;
use apexkv_kit::{TIMEOUT, wait_until};
use std::sync::Arc;
use std::time::Duration;

#[test]
fn a_paused_subscriber_yields_its_slot_only_in_a_shortage_of_memory() {
    let listener = listen(([127, 0, 0, 1], 0).into()).expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let idle_time = Duration::from_millis(10);
    let limits = Limits { idle_time, stall_time: TIMEOUT, connections_max: 1.into(), ..Limits::default() };
    let config = FrontendConfig {
        listeners: vec![listener],
        etcd_listeners: Vec::new(),
        protocols: Protocols::new(None, Default::default()),
        tls: None,
        users: Arc::default(),
        members: Arc::default(),
        shared: SharedState { limits, ..SharedState::default() },
        memory: ClientMemory::new(1 << 30),
        metrics: Arc::default(),
        cluster: Arc::new(NoCluster),
    };
    let frontend = Frontend::start(config).expect("the port starts");
    let port = &frontend.port;
    let mut client = Redis::connect(&address.to_string()).expect("the port is open");
    // SUBSCRIBE needs a leader. A client within a request is no more idle than a subscriber.
    client.send_bytes(b"PING\r\n*1\r\n").expect("the port reads");
    client.next_wire();
    let connection = port.connections.all().remove(0);
    let replies = &connection.replies;
    replies.expect_messages();
    wait_until("the client is active", || !connection.is_idle());
    assert!(!port.has_slot(address.ip(), true), "a subscriber without unread messages stays");

    replies.push_urgent_message(vec![b'm'; 32 << 20]);
    wait_until("the subscriber has paused", || replies.stalled_for() >= Some(idle_time));
    assert!(!port.has_slot(address.ip(), false));
    assert!(!replies.with(|slots| slots.is_closed()));
    wait_until("the subscriber is closed", || {
        // On a busy machine, the slot becomes free only after this call has given up.
        port.has_slot(address.ip(), true);
        port.connections.count() == 0
    });
    assert_eq!(frontend.node().outlet.metrics.connections_cut.get(), 1);
}
