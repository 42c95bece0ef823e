//! Service discovery: each instance of a service registers its address, and each user of the service keeps a current
//! list of them.
//!
//! ```text
//! make cluster                                                              # in another terminal
//! cargo run -p apexkv-client --example service_discovery                    # prints the instances as they change
//! cargo run -p apexkv-client --example service_discovery -- 10.0.0.7:8080   # in more terminals: one instance each
//! ```
//!
//! An instance that dies leaves the list after its TTL. One that was only cut off from the cluster registers itself
//! again.

#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error, Registration, Watch, WatchOptions};
use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

const PREFIX: &str = "example/services/web/";
/// How long a dead instance stays in the list.
const TTL: Duration = Duration::from_secs(5);

/// Registers an instance, for as long as the result is kept.
pub fn register(client: &Client, address: &str) -> Result<Registration, Error> {
    client.register(format!("{PREFIX}{address}").as_bytes(), address.as_bytes(), TTL)
}

/// A local copy of the registry.
pub struct Directory {
    watch: Watch,
    addresses: BTreeMap<Vec<u8>, String>,
}

impl Directory {
    /// Starts to watch the registry.
    pub fn new(client: &mut Client) -> Result<Directory, Error> {
        Ok(Directory {
            watch: client.watch(&WatchOptions::prefix(PREFIX.as_bytes()).with_state())?,
            addresses: BTreeMap::new(),
        })
    }

    /// Waits for a change, and returns the addresses of all instances. The first call returns the current ones.
    pub fn wait(&mut self) -> Result<Vec<String>, Error> {
        // The first state, and the differences after a resynchronization, also arrive as events.
        for event in self.watch.wait()?.events {
            match event.value {
                Some(address) => self.addresses.insert(event.key, String::from_utf8_lossy(&address).into_owned()),
                None => self.addresses.remove(&event.key),
            };
        }
        Ok(self.addresses.values().cloned().collect())
    }
}

/// Registers the first argument as an address. Without an argument, follows the registry.
pub fn main() -> Result<(), Error> {
    let endpoints =
        std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
    if let Some(address) = std::env::args().nth(1) {
        let registration = register(&client, &address)?;
        println!("Registered {address}");
        loop {
            // A real instance would serve requests here.
            thread::sleep(Duration::from_secs(1));
            registration.check()?;
        }
    }
    let mut directory = Directory::new(&mut client)?;
    loop {
        match directory.wait() {
            Ok(addresses) => println!("Instances: {addresses:?}"),
            // The last list is the best one there is, and the watch later continues where it was.
            Err(error @ Error::Unavailable { .. }) => println!("The list may be out of date: {error}"),
            Err(error) => return Err(error),
        }
    }
}
