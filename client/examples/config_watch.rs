//! Stores an application's configuration in one key, and watches it by polling the key's version.
//!
//! ```text
//! make cluster                                                       # in another terminal
//! cargo run -p apexkv-client --example config_watch                  # prints every new configuration, until Ctrl-C
//! cargo run -p apexkv-client --example config_watch -- 'workers=8'   # in a third terminal: stores a new one
//! ```
//!
//! A key is replaced atomically, so the application never sees a partial change. Polling returns only the latest configuration: if it
//! changes twice between two polls, the application sees just the second change.
#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error};
use std::thread;
use std::time::Duration;

const KEY: &[u8] = b"example/config";

/// Watches one key.
#[derive(Default)]
pub struct ConfigWatcher {
    /// The last version seen; 0 while the key is absent.
    version: u64,
}

impl ConfigWatcher {
    /// Returns the configuration if it has changed since the last call. A deleted key yields an empty configuration.
    pub fn poll(&mut self, client: &mut Client, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let (version, text) = client.get_versioned(key)?.unwrap_or_default();
        let changed = version != self.version;
        self.version = version;
        Ok(changed.then_some(text))
    }
}

/// Replaces the configuration if it still has version `seen`, and returns the new version. [`Error::Conflict`] means that someone else
/// changed it first: read it again and reconsider.
pub fn replace(client: &mut Client, key: &[u8], seen: u64, text: &[u8]) -> Result<u64, Error> {
    loop {
        match client.compare_and_set(key, seen, text) {
            // The response was lost, so the write may have taken effect. Retrying is safe: both attempts expect version `seen`, so at most
            // one succeeds. (For version 0 this holds only if the key is never deleted, as is the case here.)
            Err(Error::Unknown { .. }) => {}
            // The conflict may be with our own earlier attempt, whose response was lost. In that case the stored text is ours.
            Err(Error::Conflict { current }) => match client.get_versioned(key)? {
                Some((version, stored)) if stored == text => return Ok(version),
                _ => return Err(Error::Conflict { current }),
            },
            outcome => return outcome,
        }
    }
}

/// Stores the first argument as the new configuration. Without an argument, watches for changes.
pub fn main() -> Result<(), Error> {
    let endpoints = std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
    if let Some(text) = std::env::args().nth(1) {
        let seen = client.get_versioned(KEY)?.map_or(0, |(version, _)| version);
        println!("Stored as version {}", replace(&mut client, KEY, seen, text.as_bytes())?);
        return Ok(());
    }
    let mut watch = ConfigWatcher::default();
    loop {
        match watch.poll(&mut client, KEY) {
            Ok(Some(text)) => println!("Version {}: {}", watch.version, String::from_utf8_lossy(&text)),
            Ok(None) => {}
            // While the cluster is unavailable, the application keeps its current configuration.
            Err(error) => println!("No new configuration: {error}"),
        }
        thread::sleep(Duration::from_secs(1));
    }
}
