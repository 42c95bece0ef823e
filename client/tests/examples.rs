//! Runs the functions of the examples against an in-memory node with faults.

#[path = "../examples/config_watch.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod config_watch;
#[path = "../examples/counter.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod counter;
#[path = "../examples/lock.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod lock;
#[path = "../examples/service_discovery.rs"]
#[allow(dead_code, unreachable_pub, reason = "an example is a program of its own")]
mod service_discovery;

use apexkv_client::testing::MemoryNode;
use apexkv_client::{Client, Error};
use std::thread;
use std::time::Duration;

/// Only wrong behaviour takes this long.
const LONG: Duration = Duration::from_secs(60);

fn start() -> (MemoryNode, Client) {
    let node = MemoryNode::start().expect("a free port");
    let client = Client::builder().endpoints([node.endpoint()]).timeout(LONG).build().expect("good settings");
    (node, client)
}

#[test]
fn the_counter_counts_every_increment_once_while_connections_break() {
    let (node, client) = start();
    let settings = client.settings();
    let counting = thread::spawn(move || counter::count(&settings, b"k", 3, 100));
    for _ in (0..20).take_while(|_| !counting.is_finished()) {
        thread::sleep(Duration::from_millis(2));
        node.disconnect();
    }
    let mut values = counting.join().expect("no panic").expect("a leader");
    values.sort_unstable();
    assert_eq!(values, (1..=300).collect::<Vec<_>>());
}

#[test]
fn a_watch_returns_the_current_and_each_new_configuration() -> Result<(), Error> {
    let (node, mut client) = start();
    let first = client.set(b"k", b"workers=1")?;
    let mut watcher = config_watch::ConfigWatcher::new(&mut client, b"k")?;
    assert_eq!(watcher.wait()?, (first, b"workers=1".to_vec()));
    for text in [b"workers=2", b"workers=3"] {
        client.set(b"k2", b"another key")?;
        let version = client.set(b"k", text)?;
        assert_eq!(watcher.wait()?, (version, text.to_vec()));
        node.disconnect();
    }
    let deleted = client.delete(b"k")?.expect("the key exists");
    assert_eq!(watcher.wait()?, (deleted, Vec::new()));
    Ok(())
}

#[test]
fn a_holder_whose_lease_has_expired_cannot_write() -> Result<(), Error> {
    let (node, mut client) = start();
    let old = client.lock(b"lock", LONG)?;
    assert!(lock::write_locked(&mut client, &old, b"data", b"first")?);
    assert!(node.expire_lease(node.leases()[0]));
    let new = client.lock(b"lock", LONG)?;
    assert!(new.token() > old.token());
    assert!(lock::write_locked(&mut client, &new, b"data", b"second")?);
    assert!(!lock::write_locked(&mut client, &old, b"data", b"late")?);
    assert_eq!(client.get(b"data")?, Some(b"second".to_vec()));
    Ok(())
}

#[test]
fn the_directory_follows_the_instances_also_without_history() -> Result<(), Error> {
    let (node, mut client) = start();
    let first = service_discovery::register(&client, "a:1")?;
    let mut directory = service_discovery::Directory::new(&mut client)?;
    assert_eq!(directory.wait()?, ["a:1"]);
    let _second = service_discovery::register(&client, "b:1")?;
    while directory.wait()? != ["a:1", "b:1"] {}
    node.pause_watches(true);
    first.deregister()?;
    let _third = service_discovery::register(&client, "c:1")?;
    node.drop_history();
    node.pause_watches(false);
    while directory.wait()? != ["b:1", "c:1"] {}
    Ok(())
}
