//! Stores an application's configuration in one key, and watches it for changes.
//!
//! ```text
//! make cluster                                                       # in another terminal
//! cargo run -p apexkv-client --example config_watch                  # prints every new configuration, until Ctrl-C
//! cargo run -p apexkv-client --example config_watch -- 'workers=8'   # in a third terminal: stores a new one
//! ```
//!
//! A key is replaced atomically, so the application never sees a partial change. The watch starts with the current
//! configuration and continues across failovers, so no change can slip between the first read and the first event.
#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error, Watch, WatchOptions};

const KEY: &[u8] = b"example/config";

/// Follows one key.
pub struct ConfigWatcher(Watch);

impl ConfigWatcher {
    /// Starts to watch.
    pub fn new(client: &mut Client, key: &[u8]) -> Result<ConfigWatcher, Error> {
        client.watch(&WatchOptions::key(key).with_state()).map(ConfigWatcher)
    }

    /// Waits until the key changes, and returns its newest version and configuration. The first call returns the
    /// current ones, if the key exists. A deleted key yields an empty configuration.
    pub fn wait(&mut self) -> Result<(u64, Vec<u8>), Error> {
        loop {
            if let Some(newest) = self.0.wait()?.events.pop() {
                return Ok((newest.version, newest.value.unwrap_or_default()));
            }
        }
    }
}

/// Stores the first argument as the new configuration. Without an argument, watches for changes.
pub fn main() -> Result<(), Error> {
    let endpoints =
        std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
    if let Some(text) = std::env::args().nth(1) {
        println!("Stored as version {}", client.set(KEY, text.as_bytes())?);
        return Ok(());
    }
    let mut watcher = ConfigWatcher::new(&mut client, KEY)?;
    loop {
        match watcher.wait() {
            Ok((version, text)) => println!("Version {version}: {}", String::from_utf8_lossy(&text)),
            // The application keeps its current configuration, and the watch later continues where it was.
            Err(error @ Error::Unavailable { .. }) => println!("No new configuration: {error}"),
            Err(error) => return Err(error),
        }
    }
}
