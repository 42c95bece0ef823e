//! Runs the functions of the examples against a node that drops every third response.

#[path = "../examples/config_watch.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod config_watch;
#[path = "../examples/counter.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod counter;
mod fake;
#[path = "../examples/lock.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod lock;

use apexkv_client::testing::MemoryNode;
use apexkv_client::{Client, Connection, Error};
use fake::{Act, FakeNode, response};
use std::time::{Duration, Instant};

/// A node that executes every request, but closes the connection instead of sending every third response.
fn lossy_node() -> (MemoryNode, FakeNode) {
    let store = MemoryNode::start().expect("a free port");
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut connection = Connection::open(&store.endpoint(), Duration::from_secs(1), deadline).expect("the node listens");
    let node = FakeNode::start(move |frame, before| {
        connection.send(frame, deadline).expect("the node reads");
        let answer = connection.receive(deadline).expect("the node answers");
        if before % 3 == 2 { Act::Close } else { Act::Send(response(answer.status, answer.payload)) }
    });
    (store, node)
}

fn client(node: &FakeNode) -> Client {
    Client::builder().endpoints([&node.endpoint]).build().expect("good settings")
}

#[test]
fn the_counter_counts_every_increment_once() {
    let (_store, node) = lossy_node();
    std::thread::scope(|scope| {
        for name in ["ada", "grace", "edsger"] {
            let mut client = client(&node);
            scope.spawn(move || {
                for number in 1..=20 {
                    assert!(counter::raise(&mut client, b"k", name, number).expect("a leader") >= number);
                }
            });
        }
    });
    let (_, increments) = counter::read(&mut client(&node), b"k").expect("a leader");
    assert_eq!(increments.into_values().collect::<Vec<_>>(), [20, 20, 20]);
}

#[test]
fn a_watch_returns_each_new_configuration_once() {
    let (_store, node) = lossy_node();
    let (mut client, mut watch, mut version) = (client(&node), config_watch::ConfigWatcher::default(), 0);
    assert_eq!(watch.poll(&mut client, b"k"), Ok(None));
    for text in [b"workers=1", b"workers=2", b"workers=3", b"workers=4"] {
        let seen = version;
        version = config_watch::replace(&mut client, b"k", seen, text).expect("the version is current");
        assert_eq!(watch.poll(&mut client, b"k"), Ok(Some(text.to_vec())));
        assert_eq!(watch.poll(&mut client, b"k"), Ok(None));
        assert_eq!(config_watch::replace(&mut client, b"k", seen, b"late"), Err(Error::Conflict { current: version }));
    }
}

#[test]
fn a_lock_has_one_holder_and_an_old_token_is_refused() {
    let (_store, node) = lossy_node();
    let mut client = client(&node);
    let write = |client: &mut Client, token| lock::write_fenced(client, b"data", token, b"x").expect("a leader");
    let mut old = 0;
    for _ in 0..5 {
        let token = lock::try_lock(&mut client, b"k", "ada").expect("a leader").expect("the lock is free");
        assert_eq!(lock::try_lock(&mut client, b"k", "grace"), Ok(None));
        assert!(token > old && write(&mut client, token) && !write(&mut client, old));
        lock::unlock(&mut client, b"k", token).expect("a leader");
        old = token;
    }
}
