//! Fills one list and one sorted set, and measures commands on them.

use crate::load::{Connection, Protocol, encode_redis, run_pipelines};
use crate::servers::Servers;
use std::io::{Error, Result};
use std::ops::Range;
use std::time::{Duration, Instant};

const CLIENTS: usize = 50;
/// The time limit of a run that ends by its count.
pub(super) const UNLIMITED: Duration = Duration::from_secs(24 * 3600);
/// Bytes of elements in each command that fills a collection.
const FILL_BYTES: usize = 256 << 10;
const MEMBER_BYTES: usize = 16;
const KEY: &str = "jobs";

#[derive(Clone, Copy)]
pub(super) enum Collection {
    List { item_bytes: usize },
    SortedSet,
}

/// Scatters consecutive numbers, by Fibonacci hashing.
fn scatter(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24
}

fn member(number: u64) -> String {
    format!("{number:0MEMBER_BYTES$}")
}

/// The result of one or more runs.
#[derive(Clone, Copy, Default)]
pub(super) struct Run {
    pub(super) commands: u64,
    pub(super) time: Duration,
    pub(super) slowest: Duration,
}

impl Run {
    pub(super) fn rate(self) -> f64 {
        self.commands as f64 / self.time.as_secs_f64()
    }

    pub(super) fn add(&mut self, other: Run) {
        *self = Run { commands: self.commands + other.commands, time: self.time + other.time, slowest: self.slowest.max(other.slowest) };
    }
}

/// Fifty connections to the leader, which all use the same key.
pub(super) struct KeyClients {
    connections: Vec<Connection>,
    /// How many members have been chosen, so that each run chooses others.
    chosen: u64,
}

impl KeyClients {
    pub(super) fn connect(servers: &Servers) -> Result<KeyClients> {
        let address = servers.address(true)?;
        let mut clients = KeyClients { connections: (0..CLIENTS).map(|_| Connection::open(address)).collect::<Result<_>>()?, chosen: 0 };
        clients.run(1, CLIENTS as u64, UNLIMITED, |out, _| encode_redis(out, &[b"TYPE", KEY.as_bytes()]))?;
        Ok(clients)
    }

    fn run(&mut self, depth: u64, count: u64, time: Duration, encode: impl FnMut(&mut Vec<u8>, u64) -> Result<()>) -> Result<Run> {
        let started = Instant::now();
        let replies = run_pipelines(&mut self.connections, Protocol::Redis, depth, count, time, encode)?;
        let time = started.elapsed();
        if replies.succeeded == 0 {
            return Err(Error::other(format!("all {} commands of a run have failed", replies.failed)));
        } else if replies.failed > 0 {
            eprintln!("pairs: {} commands of a run have failed, and are not counted", replies.failed);
        }
        Ok(Run { commands: replies.succeeded, time, slowest: replies.slowest })
    }

    /// Adds the elements with these numbers.
    pub(super) fn fill(&mut self, collection: Collection, numbers: Range<u64>) -> Result<()> {
        let (name, element_bytes) = match collection {
            Collection::List { item_bytes } => ("LPUSH", item_bytes),
            Collection::SortedSet => ("ZADD", 2 * MEMBER_BYTES),
        };
        let (step, item) = (FILL_BYTES / element_bytes, "j".repeat(element_bytes));
        for first in numbers.clone().step_by(step) {
            let batch = first..numbers.end.min(first + step as u64);
            let (mut args, pairs) = (vec![name, KEY], Vec::from_iter(batch.map(|number| [scatter(number).to_string(), member(number)])));
            match collection {
                Collection::List { .. } => args.extend(pairs.iter().map(|_| item.as_str())),
                Collection::SortedSet => args.extend(pairs.iter().flatten().map(String::as_str)),
            }
            self.connections[0].call(&args)?;
        }
        Ok(())
    }

    pub(super) fn push(&mut self, item_bytes: usize, depth: u64, count: u64, time: Duration) -> Result<Run> {
        let item = vec![b'j'; item_bytes];
        self.run(depth, count, time, |out, _| encode_redis(out, &[b"LPUSH", KEY.as_bytes(), &item]))
    }

    pub(super) fn pop(&mut self, depth: u64, count: u64, time: Duration) -> Result<Run> {
        self.run(depth, count, time, |out, _| encode_redis(out, &[b"RPOP", KEY.as_bytes()]))
    }

    /// Moves members of a sorted set of `size` to other scores, and then asks for the ranks of members. Member 0 keeps the lowest score
    /// and is never chosen, because the load generator takes the reply 0 for a failure.
    pub(super) fn add_and_rank(&mut self, size: u64, time: Duration) -> Result<[Run; 2]> {
        let mut chosen = self.chosen;
        let mut choose = || {
            chosen += 1;
            (member(1 + scatter(chosen) % (size - 1)), (1 + scatter(size + chosen)).to_string())
        };
        let adds = self.run(1, u64::MAX, time, |out, _| {
            let (member, score) = choose();
            encode_redis(out, &[b"ZADD", KEY.as_bytes(), b"CH", score.as_bytes(), member.as_bytes()])
        })?;
        let ranks = self.run(1, u64::MAX, time, |out, _| encode_redis(out, &[b"ZRANK", KEY.as_bytes(), choose().0.as_bytes()]))?;
        self.chosen = chosen;
        Ok([adds, ranks])
    }

    /// Deletes the collection, and returns how long that took.
    pub(super) fn delete(&mut self) -> Result<Duration> {
        let started = Instant::now();
        self.connections[0].call(&["DEL", KEY])?;
        Ok(started.elapsed())
    }
}
