//! An exactly-once counter that several clients increment concurrently with compare-and-set.
//!
//! ```text
//! make cluster                                    # in another terminal
//! cargo run -p apexkv-client --example counter
//! ```
//!
//! The value has one line per client: its name and its number of increments. The counter is the sum of these numbers. If a response is
//! lost, the client reads the value again, and its own line shows whether the write took effect.

#![allow(clippy::print_stdout)] // An example prints.

use apexkv_client::{Client, Error};
use std::collections::BTreeMap;
use std::thread;

/// The number of increments, by client name.
type Increments = BTreeMap<String, u64>;

/// Reads the counter with its version, which is 0 if the key is absent.
pub fn read(client: &mut Client, key: &[u8]) -> Result<(u64, Increments), Error> {
    let (version, text) = client.get_versioned(key)?.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let line = |line: &str| line.split_once(' ').and_then(|(name, count)| Some((name.to_owned(), count.parse().ok()?)));
    Ok((version, text.lines().filter_map(line).collect()))
}

/// Performs increment number `number` of the client `name`, and returns the counter. Every client needs a unique name. After an error, call
/// it again with the same number: an increment that already took effect is not repeated.
pub fn raise(client: &mut Client, key: &[u8], name: &str, number: u64) -> Result<u64, Error> {
    loop {
        let (version, mut increments) = read(client, key)?;
        if increments.get(name).is_none_or(|done| *done < number) {
            increments.insert(name.to_owned(), number);
            let text: String = increments.iter().map(|(name, raises)| format!("{name} {raises}\n")).collect();
            match client.compare_and_set(key, version, text.as_bytes()) {
                Ok(_) => {}
                // Conflict: another client wrote first, so read the new value and retry. Unknown: the response was lost. If the write took
                // effect, the new value shows it. If not, retrying is safe: both attempts expect the same version, so at most one succeeds.
                Err(Error::Conflict { .. } | Error::Unknown { .. }) => continue,
                Err(error) => return Err(error),
            }
        }
        return Ok(increments.values().sum());
    }
}

/// Four threads increment one counter, 100 times each.
pub fn main() -> Result<(), Error> {
    let endpoints = std::env::var("APEXKV_ENDPOINTS").unwrap_or("localhost:9001,localhost:9002,localhost:9003".to_owned());
    let work = |thread: u32| {
        // Each thread needs its own client.
        let mut client = Client::builder().endpoints(endpoints.split(',')).build()?;
        let name = format!("{}-{thread}", std::process::id());
        (1..=100).try_for_each(|number| raise(&mut client, b"example/counter", &name, number).map(drop))
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..4).map(|thread| scope.spawn(move || work(thread))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("no thread panics"))
    })?;
    let (_, increments) = read(&mut Client::builder().endpoints(endpoints.split(',')).build()?, b"example/counter")?;
    println!("The counter is {}: {} clients have incremented it", increments.values().sum::<u64>(), increments.len());
    Ok(())
}
