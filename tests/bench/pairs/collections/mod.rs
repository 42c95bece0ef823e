//! Compares the speed and memory of lists and sorted sets with Redis's, and large collections with small ones: `make bench-collections`.
//!
//! The speed against Redis is that of three nodes. All other rows use one `node`: each node holds all data, so three would only need three
//! times the memory, and replication would hide what the size of a collection costs. `commands` sends the commands.

mod commands;
mod node;

use crate::seconds;
use crate::servers::Servers;
use crate::table::{Target, pairs, print, print_heading};
use commands::{Collection, KeyClients, Run, UNLIMITED};
use node::Node;
use std::io::Result;
use std::path::PathBuf;
use std::time::Duration;

const ITEM_BYTES: usize = 100;
const JOB_BYTES: usize = 1_000;
/// Elements in the collections that large ones are compared with.
const SMALL: u64 = 1_000;
/// The least speed of a command on a large collection, relative to a small one.
const GROWTH_TARGET: Target = Target::RatioAtLeast(0.7);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Directory with the apexkv and apexkv-chaos binaries to measure
    #[arg(long, value_name = "DIR")]
    new: PathBuf,
    /// Directory for the servers' data, on a real disk
    #[arg(long, value_name = "DIR", default_value = "target")]
    scratch_in: PathBuf,
    /// Pairs of runs for each row
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=500))]
    rounds: u16,
    /// Duration of each run
    #[arg(long, value_name = "SECONDS", default_value = "0.5", value_parser = seconds)]
    seconds: Duration,
    /// Elements in the large list and the large sorted set; memory is also measured at a tenth of them
    #[arg(long, value_name = "N", default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(SMALL..=1 << 32))]
    elements: u64,
    /// Jobs of 1 kB in the backlog
    #[arg(long, value_name = "N", default_value_t = 500_000, value_parser = clap::value_parser!(u64).range(SMALL..=1 << 32))]
    jobs: u64,
    /// Only these measurements
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_enum)]
    only: Vec<Measurement>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Measurement {
    /// Pushes and pops against Redis
    Speed,
    /// Memory and speed of a large list
    List,
    /// Memory and speed of a large sorted set
    SortedSet,
    /// Memory of a backlog of jobs, and pops from it when it is not in the page cache
    Backlog,
}

/// Prints one row of the pairs, which may hold several figures each.
fn print_row<T>(name: &str, target: Target, pairs: &[[T; 2]], figure: impl Fn(&T) -> f64) {
    print(name, target, &pairs.iter().map(|pair| pair.each_ref().map(&figure)).collect::<Vec<_>>());
}

/// Each run pops what it has pushed. Deleting the list instead would leave work for the garbage collector during the next run.
fn speed(options: &Options) -> Result<()> {
    let systems = [Servers::cluster(&options.new, &options.new, &options.scratch_in)?, Servers::redis(&options.scratch_in)?];
    let (plain, pipelined) = (Target::RatioAtLeast(0.4), Target::RatioAtLeast(0.35));
    for (bytes, depth, targets) in
        [(ITEM_BYTES, 1, [plain; 2]), (ITEM_BYTES, 16, [pipelined; 2]), (4096, 1, [Target::RatioAtLeast(0.3), Target::None])]
    {
        let runs = pairs(options.rounds, |side| {
            let mut clients = KeyClients::connect(&systems[side])?;
            let pushes = clients.push(bytes, depth, u64::MAX, options.seconds)?;
            Ok([pushes, clients.pop(depth, pushes.commands, UNLIMITED)?])
        })?;
        for (index, name) in ["LPUSH", "RPOP"].into_iter().enumerate() {
            print_row(&format!("{name}/s, {bytes} bytes, 50x{depth} : Redis"), targets[index], &runs, |run| run[index].rate());
        }
    }
    Ok(())
}

/// Grows a collection to each of `sizes` in a fresh Redis and a fresh node, and prints their memory. Returns that node.
fn memory(options: &Options, name: &str, collection: Collection, sizes: &[u64]) -> Result<Node> {
    let grow = |servers: &Servers| {
        let (mut clients, mut size) = (KeyClients::connect(servers)?, 0);
        let before = servers.anonymous_bytes()?;
        let bytes_per_element = |next: &u64| {
            clients.fill(collection, std::mem::replace(&mut size, *next)..*next)?;
            Ok((servers.anonymous_bytes()? - before) / *next as f64)
        };
        sizes.iter().map(bytes_per_element).collect::<Result<Vec<f64>>>()
    };
    let redis = grow(&Servers::redis(&options.scratch_in)?)?;
    let node = Node::start(&options.new, &options.scratch_in)?;
    for ((size, ours), redis) in sizes.iter().zip(grow(&node.servers)?).zip(redis) {
        print(&format!("memory, {size} {name}, B each : Redis"), Target::None, &[[ours, redis]]);
    }
    Ok(node)
}

/// Pushes and pops in turns, so that a list stays near its size.
fn push_and_pop(clients: &mut KeyClients, time: Duration) -> Result<[Run; 2]> {
    let [mut pushes, mut pops] = [Run::default(); 2];
    while pushes.time < time {
        pushes.add(clients.push(ITEM_BYTES, 1, SMALL, UNLIMITED)?);
        pops.add(clients.pop(1, SMALL, UNLIMITED)?);
    }
    Ok([pushes, pops])
}

fn growth(options: &Options, collection: Collection) -> Result<()> {
    let (elements, names) = match collection {
        Collection::List { .. } => ("items of 100 B", ["LPUSH", "RPOP"]),
        Collection::SortedSet => ("members of 16 B", ["ZADD", "ZRANK"]),
    };
    let sizes = [options.elements, SMALL];
    let nodes = [memory(options, elements, collection, &[sizes[0] / 10, sizes[0]])?, Node::start(&options.new, &options.scratch_in)?];
    let mut clients = [KeyClients::connect(&nodes[0].servers)?, KeyClients::connect(&nodes[1].servers)?];
    clients[1].fill(collection, 0..SMALL)?;
    let runs = pairs(options.rounds, |side| match collection {
        Collection::List { .. } => push_and_pop(&mut clients[side], options.seconds),
        Collection::SortedSet => clients[side].add_and_rank(sizes[side], options.seconds),
    })?;
    for (index, name) in names.into_iter().enumerate() {
        print_row(&format!("{name}/s, {} elements : {SMALL}", sizes[0]), GROWTH_TARGET, &runs, |run| run[index].rate());
    }
    // There is only one large collection to delete. The small one goes first, before the garbage collector gets busy.
    let (small, large) = (clients[1].delete()?, clients[0].delete()?);
    print_row(&format!("one DEL, 1/s, {} elements : {SMALL}", sizes[0]), GROWTH_TARGET, &[[large, small]], |time| 1.0 / time.as_secs_f64());
    Ok(())
}

fn backlog(options: &Options) -> Result<()> {
    let mut node = Some(memory(options, "jobs of 1 kB", Collection::List { item_bytes: JOB_BYTES }, &[options.jobs])?);
    let share = options.jobs / (2 * u64::from(options.rounds));
    let runs = pairs(options.rounds, |side| {
        let restarted = node.take().expect("an error ends the runs").restart()?;
        let node = node.insert(restarted);
        let mut clients = KeyClients::connect(&node.servers)?;
        node.set_cached(side == 1)?;
        let before = node.servers.bytes_read()?;
        let run = clients.pop(1, share, options.seconds)?;
        Ok((run, node.servers.bytes_read()? - before))
    })?;
    print_row("RPOP/s, 1 kB, not in the page cache : cached", Target::None, &runs, |(run, _)| run.rate());
    print_row("the slowest 50 of these pops, ms", Target::None, &runs, |(run, _)| run.slowest.as_secs_f64() * 1e3);
    print_row("bytes read from the disk for each", Target::None, &runs, |(run, read)| read / run.commands as f64);
    Ok(())
}

pub(crate) fn compare(options: &Options) -> Result<()> {
    println!("Medians of {} pairs of {:?}. 50x16: 50 clients, pipelines of 16. !: misses the target.", options.rounds, options.seconds);
    println!("Speed against Redis, which syncs every write: three nodes. Other rows: one node. Memory: resident, without mapped files.\n");
    print_heading();
    for measurement in [Measurement::Speed, Measurement::List, Measurement::SortedSet, Measurement::Backlog] {
        match measurement {
            _ if !options.only.is_empty() && !options.only.contains(&measurement) => {}
            Measurement::Speed => speed(options)?,
            Measurement::List => growth(options, Collection::List { item_bytes: ITEM_BYTES })?,
            Measurement::SortedSet => growth(options, Collection::SortedSet)?,
            Measurement::Backlog => backlog(options)?,
        }
    }
    Ok(())
}
