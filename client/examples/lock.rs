//! A distributed lock built on compare-and-set, with a fencing token that protects the guarded data.
//!
//! ```text
//! make cluster                                  # in another terminal
//! cargo run -p apexkv-client --example lock     # run it in several terminals at the same time
//! ```
//!
//! **The lock does not expire.** If its holder dies, it stays locked until an administrator releases it:
//!
//! ```text
//! apexkv-client getv example/lock               # prints the token and the holder; make sure that this holder is dead
//! apexkv-client cas example/lock TOKEN ''       # releases the lock, unless it has changed in the meantime
//! ```
//!
//! A holder that seems dead may only be paused, and may write again later. So every write to the protected data carries a **fencing
//! token**: the version of the lock key at the time the lock was acquired. Each new holder gets a higher token, and [`write_fenced`]
//! rejects a token below the highest it has seen. A store outside ApexKV must check the token in the same way.

#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error};
use std::thread;
use std::time::Duration;

/// Acquires the lock if it is free, and returns the fencing token. `holder` must be unique among all processes.
pub fn try_lock(client: &mut Client, key: &[u8], holder: &str) -> Result<Option<u64>, Error> {
    match client.get_versioned(key)?.unwrap_or_default() {
        (version, free) if free.is_empty() => replace(client, key, version, holder.as_bytes()),
        _ => Ok(None),
    }
}

/// Releases the lock that was acquired with `token`. The key is set to an empty value, not deleted: deleting it would reset its version to
/// 0, and a delayed write from an earlier holder could then acquire the lock.
pub fn unlock(client: &mut Client, key: &[u8], token: u64) -> Result<(), Error> {
    replace(client, key, token, b"").map(drop)
}

/// Stores `value` if the key still has version `expected`, and returns the new version. `None` if another process has changed the key.
fn replace(client: &mut Client, key: &[u8], expected: u64, value: &[u8]) -> Result<Option<u64>, Error> {
    loop {
        match client.compare_and_set(key, expected, value) {
            Ok(version) => return Ok(Some(version)),
            // The response was lost, so the write may have taken effect. Retrying is safe: both attempts expect the same version, so at
            // most one succeeds.
            Err(Error::Unknown { .. }) => {}
            // Either another process wrote first, or our own earlier attempt succeeded. In the second case the stored value is ours.
            Err(Error::Conflict { .. }) => {
                let stored = client.get_versioned(key)?;
                return Ok(stored.filter(|(_, stored)| stored == value).map(|(version, _)| version));
            }
            Err(error) => return Err(error),
        }
    }
}

/// Writes the protected data, prefixed with the token. Returns false if a later holder of the lock has already written.
pub fn write_fenced(client: &mut Client, key: &[u8], token: u64, data: &[u8]) -> Result<bool, Error> {
    loop {
        let (version, stored) = client.get_versioned(key)?.unwrap_or_default();
        if stored.first_chunk().is_some_and(|newest| u64::from_le_bytes(*newest) > token) {
            return Ok(false);
        }
        match client.compare_and_set(key, version, &[&token.to_le_bytes(), data].concat()) {
            Ok(_) => return Ok(true),
            // Read again and check the token again. If this write has taken effect, repeating it changes nothing.
            Err(Error::Conflict { .. } | Error::Unknown { .. }) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Waits for the lock, writes the protected data and releases the lock.
pub fn main() -> Result<(), Error> {
    let endpoints = std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
    // With several machines, include the host name too.
    let holder = format!("process {}", std::process::id());
    let token = loop {
        match try_lock(&mut client, b"example/lock", &holder)? {
            Some(token) => break token,
            None => println!("Waiting for the lock"),
        }
        thread::sleep(Duration::from_secs(1));
    };
    println!("{holder} holds the lock with token {token}");
    thread::sleep(Duration::from_secs(3));
    let written = write_fenced(&mut client, b"example/data", token, holder.as_bytes())?;
    println!("{}", if written { "The data is written" } else { "Refused: the lock has a new holder" });
    unlock(&mut client, b"example/lock", token)
}
