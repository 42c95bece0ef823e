//! A distributed lock that is released when its holder dies, and a write that only the holder can make.
//!
//! ```text
//! make cluster                                  # in another terminal
//! cargo run -p apexkv-client --example lock     # run it in several terminals, and kill or pause the holder
//! ```
//!
//! A thread renews the lock's lease. If the holder dies, the lease expires and the next waiter gets the lock. But a
//! holder that seems dead may only be paused, and may write again later. So [`write_locked`] makes its write
//! conditional on the lock. A store outside ApexKV needs the **fencing token** instead: each new holder gets a higher
//! one, and the store must reject a token below the highest it has seen.

#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error, Lock, Transacted};
use std::thread;
use std::time::Duration;

/// How long the lock stays held after its holder dies.
const TTL: Duration = Duration::from_secs(5);

/// Writes the protected data. Returns false, and writes nothing, if the lock is no longer held.
pub fn write_locked(client: &mut Client, lock: &Lock, key: &[u8], data: &[u8]) -> Result<bool, Error> {
    Ok(matches!(client.transact(&lock.condition().set(key, data))?, Transacted::Done { .. }))
}

/// Waits for the lock, writes the protected data and releases the lock.
pub fn main() -> Result<(), Error> {
    let endpoints =
        std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
    println!("Waiting for the lock");
    let lock = client.lock(b"example/lock", TTL)?;
    let holder = format!("Process {}", std::process::id());
    println!("{holder} holds the lock with token {}", lock.token());
    thread::sleep(Duration::from_secs(3));
    let written = write_locked(&mut client, &lock, b"example/data", holder.as_bytes())?;
    println!("{}", if written { "The data is written" } else { "Refused: the lock was lost" });
    lock.release()
}
