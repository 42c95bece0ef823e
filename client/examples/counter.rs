//! An exactly-once counter that several clients increment concurrently.
//!
//! ```text
//! make cluster                                    # in another terminal
//! cargo run -p apexkv-client --example counter    # run `make kill-leader` meanwhile: the sum is still exact
//! ```
//!
//! If a response is lost, the client sends the increment again, and the cluster applies it only once. So the
//! application needs no retry logic of its own. `Error::Unknown` remains possible if no majority is reachable for the
//! whole timeout.

#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Builder, Client, Error};
use std::thread;

const KEY: &[u8] = b"example/counter";

/// Increments a counter `times` times from each of `threads` threads, and returns the value that each increment
/// produced. All differ.
pub fn count(settings: &Builder, key: &[u8], threads: usize, times: usize) -> Result<Vec<i64>, Error> {
    let work = || -> Result<Vec<i64>, Error> {
        // Each thread needs its own client.
        let mut client = settings.clone().build()?;
        (0..times).map(|_| client.add(key, 1)).collect()
    };
    let values: Result<Vec<Vec<i64>>, Error> = thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads.into_iter().map(|thread| thread.join().expect("no thread panics")).collect()
    });
    Ok(values?.concat())
}

/// Four threads increment one counter, 2,500 times each.
pub fn main() -> Result<(), Error> {
    let endpoints =
        std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let settings = Client::builder().endpoints(endpoints.split(','));
    let mut client = settings.clone().build()?;
    let before = client.add(KEY, 0)?;
    let increments = count(&settings, KEY, 4, 2_500)?.len();
    println!("{increments} increments took the counter from {before} to {}", client.add(KEY, 0)?);
    Ok(())
}
