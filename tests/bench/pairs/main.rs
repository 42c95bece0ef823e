//! Compares this build with a release, a follower with its leader, and ApexKV with Redis: `make bench-pairs`. The subcommand
//! [`coordination`] compares it with etcd, and [`collections`] measures lists and sorted sets.
//!
//! The two sides of a row run alternately, so that a temporary slowdown of the machine affects both.

#![allow(clippy::print_stdout, reason = "the table is the program's result")]

mod collections;
mod coordination;
mod load;
mod servers;
mod table;

use clap::Parser;
use load::{Clients, KEYS, Load, Protocol, Request};
use servers::Servers;
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use table::spread;

/// Measures throughput and the servers' CPU time per request in pairs, on scratch clusters of three nodes
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
struct Arguments {
    #[command(flatten)]
    options: Option<Options>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Compare watches and locks with etcd's, and measure the cost of idle watches and of exactly-once writes
    Coordination(coordination::Options),
    /// Compare the speed and memory of lists and sorted sets with Redis's, and large collections with small ones
    Collections(collections::Options),
}

#[derive(clap::Args)]
struct Options {
    /// Directory with the apexkv and apexkv-chaos binaries to measure
    #[arg(long, value_name = "DIR")]
    new: PathBuf,
    /// Directory with the apexkv binary of the release to compare with
    #[arg(long, value_name = "DIR")]
    old: PathBuf,
    /// Directory for the servers' data, on a real disk
    #[arg(long, value_name = "DIR", default_value = "target")]
    scratch_in: PathBuf,
    /// Pairs of runs for each row
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Duration of each run
    #[arg(long, value_name = "SECONDS", default_value = "0.5", value_parser = seconds)]
    seconds: Duration,
    /// Only the rows whose name contains this text; may be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
}

fn seconds(text: &str) -> std::result::Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.001..=3600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("give a number from 0.001 to 3600")
}

/// Which servers a side of a row uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum System {
    New,
    Old,
    Redis,
}

struct Row {
    name: String,
    load: Load,
    /// The new build is measured at a follower instead of the leader.
    at_follower: bool,
    base: System,
    /// The target ratio of the two throughputs.
    target: f64,
}

fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (protocol, protocol_name) in [(Protocol::Native, "native"), (Protocol::Redis, "RESP")] {
        for (request, name) in [(Request::Set, "SET"), (Request::Get, "GET"), (Request::SetNxPx, "SET NX PX"), (Request::Del, "DEL")] {
            for (connections, depth) in [(1, 1), (64, 1), (8, 64)] {
                let name = format!("{protocol_name} {name} {connections}x{depth} : old");
                let load = Load { protocol, request, connections, depth };
                rows.push(Row { name, load, at_follower: false, base: System::Old, target: 0.98 });
            }
        }
    }
    let redis = |request, connections, depth| Load { protocol: Protocol::Redis, request, connections, depth };
    for (request, name) in [(Request::Set, "SET"), (Request::Get, "GET"), (Request::Incr, "INCR")] {
        let name = format!("follower {name} 64x1 : leader");
        rows.push(Row { name, load: redis(request, 64, 1), at_follower: true, base: System::New, target: 0.85 });
    }
    let against_redis = [("INCR+GET 1x1000", redis(Request::IncrGet, 1, 1000), 0.1), ("EVALSHA 50x1", redis(Request::EvalSha, 50, 1), 0.3)];
    for (name, load, target) in against_redis {
        rows.push(Row { name: format!("{name} : Redis"), load, at_follower: false, base: System::Redis, target });
    }
    rows
}

#[derive(Default)]
struct Measurement {
    succeeded: u64,
    failed: u64,
    time: Duration,
    cpu: Duration,
}

impl Measurement {
    fn rate(&self) -> f64 {
        self.succeeded as f64 / self.time.as_secs_f64()
    }

    fn cpu_microseconds(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / self.succeeded as f64
    }
}

/// Measures one side of a row. GET and DEL need existing keys and SET NX needs absent ones. DEL and SET NX use their keys up, so the keys
/// are prepared again, outside the measured time.
fn measure(servers: &Servers, at_leader: bool, load: Load, time: Duration) -> Result<Measurement> {
    let (preparation, count) = match load.request {
        Request::Get => (Some(Request::Set), u64::MAX),
        Request::SetNxPx => (Some(Request::Del), KEYS),
        Request::Del => (Some(Request::Set), KEYS),
        Request::Set | Request::Incr | Request::IncrGet | Request::EvalSha => (None, u64::MAX),
    };
    let (mut clients, mut run) = (Clients::connect(servers.address(at_leader)?, load)?, Measurement::default());
    // Warms each connection up.
    clients.run(count, Duration::ZERO)?;
    while run.time < time {
        if let Some(request) = preparation {
            let load = Load { protocol: Protocol::Redis, request, connections: 4, depth: 256 };
            Clients::connect(servers.address(true)?, load)?.run(KEYS, Duration::from_secs(60))?;
        }
        let (cpu, started) = (servers.cpu_times(), Instant::now());
        let replies = clients.run(count, time - run.time)?;
        run.time += started.elapsed();
        run.cpu += servers.cpu_since(&cpu);
        run.succeeded += replies.succeeded;
        run.failed += replies.failed;
    }
    Ok(run)
}

fn print(row: &Row, pairs: &[[Measurement; 2]]) {
    let medians = |of: fn(&Measurement) -> f64| [0, 1].map(|side| spread(pairs.iter().map(|pair| of(&pair[side])))[1]);
    let ratios = |of: fn(&Measurement) -> f64| spread(pairs.iter().map(|[new, base]| of(new) / of(base)));
    let ([new, base], [low, ratio, high]) = (medians(Measurement::rate), ratios(Measurement::rate));
    let ([new_cpu, base_cpu], [_, cpu_ratio, _]) = (medians(Measurement::cpu_microseconds), ratios(Measurement::cpu_microseconds));
    let [new_failed, base_failed] = [0, 1].map(|side| pairs.iter().map(|pair| pair[side].failed).sum::<u64>());
    let (Row { name, target, .. }, mark) = (row, if ratio < row.target { '!' } else { ' ' });
    println!(
        "| {name:<28} | {new:>8.0} | {base:>8.0} | {ratio:>5.3} | {low:.2}-{high:.2} | {target:>5.2}{mark} | {new_cpu:>7.2} \
         | {base_cpu:>8.2} | {cpu_ratio:>5.3} | {new_failed}, {base_failed} |"
    );
}

fn compare(options: &Options) -> Result<()> {
    let mut rows = rows();
    rows.retain(|row| options.only.is_empty() || options.only.iter().any(|text| row.name.contains(text)));
    if rows.is_empty() {
        return Err(Error::other("--only matches no row; try native, RESP, GET, 64x1, follower or Redis"));
    }
    let mut systems = BTreeMap::new();
    for system in [System::New, System::Old, System::Redis] {
        let servers = match system {
            System::New => Servers::cluster(&options.new, &options.new, &options.scratch_in)?,
            _ if rows.iter().all(|row| row.base != system) => continue,
            System::Old => Servers::cluster(&options.new, &options.old, &options.scratch_in)?,
            System::Redis => Servers::redis(&options.scratch_in)?,
        };
        systems.insert(system, servers);
    }
    println!("Medians of {} pairs of {:?}. 8x64: 8 connections, pipelines of 64. !: below the target.", options.rounds, options.seconds);
    println!("CPU: microseconds per request, of all servers together.\n");
    println!("| new : base                   |    new/s |   base/s | ratio |     range | target | new CPU | base CPU | ratio | failed |");
    println!("|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|");
    for row in &rows {
        let sides = [(&systems[&System::New], !row.at_follower), (&systems[&row.base], true)];
        let mut pairs = Vec::new();
        for round in 0..usize::from(options.rounds) {
            let mut pair = [Measurement::default(), Measurement::default()];
            for side in [round % 2, 1 - round % 2] {
                pair[side] = measure(sides[side].0, sides[side].1, row.load, options.seconds)?;
            }
            pairs.push(pair);
        }
        print(row, &pairs);
    }
    Ok(())
}

fn main() -> ExitCode {
    let result = match Arguments::parse() {
        Arguments { command: Some(Command::Coordination(options)), .. } => coordination::compare(&options),
        Arguments { command: Some(Command::Collections(options)), .. } => collections::compare(&options),
        Arguments { options: Some(options), .. } => compare(&options),
        Arguments { .. } => Err(Error::other("give --new and --old, or a subcommand")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("pairs: {error}");
            ExitCode::FAILURE
        }
    }
}
