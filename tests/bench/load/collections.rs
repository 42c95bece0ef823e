//! Fills one list and one sorted set, and measures commands on them.

use crate::clients::{Connection, Protocol, encode_redis, run_pipelines};
use crate::seconds;
use serde_json::{Value, json};
use std::io::{Error, Result};
use std::ops::Range;
use std::time::{Duration, Instant};

const CLIENTS: usize = 50;
/// The time limit of a run that ends by its count.
const UNLIMITED: Duration = Duration::from_secs(24 * 3600);
/// Bytes of elements in each command that fills a collection.
const FILL_BYTES: usize = 256 << 10;
const MEMBER_BYTES: usize = 16;
const KEY: &str = "jobs";
/// The items that `push-and-pop` adds before it takes them again.
const TURN: u64 = 1_000;

#[derive(clap::Args)]
pub(crate) struct Options {
    #[arg(long)]
    leader: String,
    #[arg(long, value_parser = seconds)]
    time: Duration,
    #[command(subcommand)]
    work: Work,
}

#[derive(Clone, Copy, clap::Subcommand)]
enum Work {
    /// Add the items with the numbers from `start` to before `end`
    FillList { start: u64, end: u64, item_bytes: usize },
    /// Add the members with the numbers from `start` to before `end`
    FillSortedSet { start: u64, end: u64 },
    /// Push, then pop all that was pushed. Deleting the list instead would leave work for the garbage collector during
    /// the next run
    PushThenPop { item_bytes: usize, depth: u64 },
    /// Push and pop in turns, so that the list stays near its size
    PushAndPop { item_bytes: usize },
    /// Pop at most `count` items
    Pop { count: u64 },
    /// Change scores, then ask for ranks. `chosen` is the number of commands of earlier runs, so that each run chooses
    /// other members
    AddAndRank { size: u64, chosen: u64 },
    /// Delete the collection
    Delete,
}

/// Returns a list of runs, one for each kind of command that is measured.
pub(crate) fn measure(options: &Options) -> Result<Value> {
    let mut clients = KeyClients::connect(&options.leader)?;
    let time = options.time;
    let mut runs = Vec::new();
    match options.work {
        Work::FillList { start, end, item_bytes } => clients.fill(Collection::List { item_bytes }, start..end)?,
        Work::FillSortedSet { start, end } => clients.fill(Collection::SortedSet, start..end)?,
        Work::PushThenPop { item_bytes, depth } => {
            let pushes = clients.push(item_bytes, depth, u64::MAX, time)?;
            let pops = clients.pop(depth, pushes.commands, UNLIMITED)?;
            runs.extend([pushes, pops]);
        }
        Work::PushAndPop { item_bytes } => runs.extend(clients.push_and_pop(item_bytes, time)?),
        Work::Pop { count } => runs.push(clients.pop(1, count, time)?),
        Work::AddAndRank { size, chosen } => runs.extend(clients.add_and_rank(size, chosen, time)?),
        Work::Delete => runs.push(clients.delete()?),
    }
    Ok(runs.iter().map(Run::figures).collect())
}

#[derive(Clone, Copy)]
enum Collection {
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
struct Run {
    commands: u64,
    time: Duration,
    slowest: Duration,
}

impl Run {
    fn figures(&self) -> Value {
        let rate = self.commands as f64 / self.time.as_secs_f64();
        json!({"commands": self.commands, "rate": rate, "slowest_ms": self.slowest.as_secs_f64() * 1e3})
    }

    fn add(&mut self, other: Run) {
        *self = Run {
            commands: self.commands + other.commands,
            time: self.time + other.time,
            slowest: self.slowest.max(other.slowest),
        };
    }
}

/// Fifty connections to the leader, which all use the same key.
struct KeyClients {
    connections: Vec<Connection>,
}

impl KeyClients {
    fn connect(address: &str) -> Result<KeyClients> {
        let mut clients =
            KeyClients { connections: (0..CLIENTS).map(|_| Connection::open(address)).collect::<Result<_>>()? };
        clients.run(1, CLIENTS as u64, UNLIMITED, |out, _| encode_redis(out, &[b"TYPE", KEY.as_bytes()]))?;
        Ok(clients)
    }

    fn run(
        &mut self,
        depth: u64,
        count: u64,
        time: Duration,
        encode: impl FnMut(&mut Vec<u8>, u64) -> Result<()>,
    ) -> Result<Run> {
        let started = Instant::now();
        let replies = run_pipelines(&mut self.connections, Protocol::Redis, depth, count, time, encode)?;
        let time = started.elapsed();
        if replies.succeeded == 0 {
            return Err(Error::other(format!("all {} commands of a run have failed", replies.failed)));
        } else if replies.failed > 0 {
            eprintln!("load: {} commands of a run have failed, and are not counted", replies.failed);
        }
        Ok(Run { commands: replies.succeeded, time, slowest: replies.slowest })
    }

    /// Adds the elements with these numbers.
    fn fill(&mut self, collection: Collection, numbers: Range<u64>) -> Result<()> {
        let (name, element_bytes) = match collection {
            Collection::List { item_bytes } => ("LPUSH", item_bytes),
            Collection::SortedSet => ("ZADD", 2 * MEMBER_BYTES),
        };
        let (step, item) = (FILL_BYTES / element_bytes, "j".repeat(element_bytes));
        for first in numbers.clone().step_by(step) {
            let batch = first..numbers.end.min(first + step as u64);
            let (mut args, pairs) =
                (vec![name, KEY], Vec::from_iter(batch.map(|number| [scatter(number).to_string(), member(number)])));
            match collection {
                Collection::List { .. } => args.extend(pairs.iter().map(|_| item.as_str())),
                Collection::SortedSet => args.extend(pairs.iter().flatten().map(String::as_str)),
            }
            self.connections[0].call(&args)?;
        }
        Ok(())
    }

    fn push(&mut self, item_bytes: usize, depth: u64, count: u64, time: Duration) -> Result<Run> {
        let item = vec![b'j'; item_bytes];
        self.run(depth, count, time, |out, _| encode_redis(out, &[b"LPUSH", KEY.as_bytes(), &item]))
    }

    fn pop(&mut self, depth: u64, count: u64, time: Duration) -> Result<Run> {
        self.run(depth, count, time, |out, _| encode_redis(out, &[b"RPOP", KEY.as_bytes()]))
    }

    fn push_and_pop(&mut self, item_bytes: usize, time: Duration) -> Result<[Run; 2]> {
        let mut pushes = Run::default();
        let mut pops = Run::default();
        while pushes.time < time {
            pushes.add(self.push(item_bytes, 1, TURN, UNLIMITED)?);
            pops.add(self.pop(1, TURN, UNLIMITED)?);
        }
        Ok([pushes, pops])
    }

    /// Moves members of a sorted set of `size` to other scores, and then asks for the ranks of members. Member 0 keeps
    /// the lowest score and is never chosen, because the load generator takes the reply 0 for a failure.
    fn add_and_rank(&mut self, size: u64, mut chosen: u64, time: Duration) -> Result<[Run; 2]> {
        let mut choose = || {
            chosen += 1;
            (member(1 + scatter(chosen) % (size - 1)), (1 + scatter(size + chosen)).to_string())
        };
        let adds = self.run(1, u64::MAX, time, |out, _| {
            let (member, score) = choose();
            encode_redis(out, &[b"ZADD", KEY.as_bytes(), b"CH", score.as_bytes(), member.as_bytes()])
        })?;
        let ranks = self
            .run(1, u64::MAX, time, |out, _| encode_redis(out, &[b"ZRANK", KEY.as_bytes(), choose().0.as_bytes()]))?;
        Ok([adds, ranks])
    }

    fn delete(&mut self) -> Result<Run> {
        let started = Instant::now();
        self.connections[0].call(&["DEL", KEY])?;
        let time = started.elapsed();
        Ok(Run { commands: 1, time, slowest: time })
    }
}
