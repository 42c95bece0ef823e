//! Compares watches and locks with etcd's, and measures what idle watches and exactly-once writes cost: `make bench-coordination`.
//!
//! `method` defines the measurements, and `apexkv` and `etcd` take them. `watches` opens thousands of watches.

mod apexkv;
mod etcd;
mod method;
mod watches;

use crate::seconds;
use crate::servers::Servers;
use crate::table::{Target, pairs, print, print_heading};
use apexkv::Apexkv;
use etcd::Etcd;
use method::{System, WriteTimes};
use std::io::Result;
use std::path::PathBuf;
use std::time::Duration;

/// A node sends each idle watch its revision this often. The measurements of idle watches last that long, to include the cost.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
const MIB: f64 = (1 << 20) as f64;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Directory with the apexkv and apexkv-chaos binaries to measure
    #[arg(long, value_name = "DIR")]
    new: PathBuf,
    /// The etcd server
    #[arg(long, value_name = "PATH", default_value = "etcd")]
    etcd: PathBuf,
    /// The program built from tests/bench/etcd-load
    #[arg(long, value_name = "PATH", default_value = "target/etcd-load")]
    etcd_load: PathBuf,
    /// Directory for the servers' data, on a real disk
    #[arg(long, value_name = "DIR", default_value = "target")]
    scratch_in: PathBuf,
    /// Pairs of runs for each row; half as many with idle watches, whose runs take 5 s
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Duration of each run; twice as long for latency
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = seconds)]
    seconds: Duration,
    /// Only these measurements
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_enum)]
    only: Vec<Measurement>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Measurement {
    Memory,
    Latency,
    FanOut,
    Lock,
    Idle,
    ExactlyOnce,
}

fn print_latency(runs: &[[Vec<WriteTimes>; 2]]) {
    let row = |start: &str, percent: usize, target, time: fn(&WriteTimes) -> f64| {
        let percentile = |run: &Vec<WriteTimes>| {
            let mut times: Vec<f64> = run.iter().map(time).collect();
            times.sort_by(f64::total_cmp);
            times[(times.len() * percent).div_ceil(100) - 1] * 1e3
        };
        let pairs: Vec<[f64; 2]> = runs.iter().map(|pair| pair.each_ref().map(percentile)).collect();
        print(&format!("{start} to event at a follower, p{percent} ms : etcd"), target, &pairs);
    };
    let after_reply = |times: &WriteTimes| (times.event - times.reply).max(0.0);
    row("reply", 50, Target::None, after_reply);
    row("reply", 99, Target::BelowAndAtMostBase(5.0), after_reply);
    // A slow reply would flatter the rows above.
    row("request", 50, Target::None, |times| times.event);
    row("request", 99, Target::None, |times| times.event);
}

fn compare_with_etcd(options: &Options, wanted: impl Fn(Measurement) -> bool, systems: [&dyn System; 2]) -> Result<()> {
    let Options { rounds, seconds: time, .. } = *options;
    // First and once: a process keeps memory that it has freed.
    if wanted(Measurement::Memory) {
        let grown = pairs(1, |side| Ok(systems[side].idle_memory(PROGRESS_INTERVAL)? / MIB))?;
        print("100,000 idle watches, MiB : etcd", Target::Below(100.0), &grown);
    }
    if wanted(Measurement::Latency) {
        print_latency(&pairs(rounds, |side| systems[side].latency(time * 2))?);
    }
    if wanted(Measurement::FanOut) {
        for (window, name) in
            [(1, "5,000 watchers, 1 write ahead, events/s : etcd"), (16, "5,000 watchers, 16 writes ahead, events/s : etcd")]
        {
            print(name, Target::RatioAtLeast(2.0), &pairs(rounds, |side| systems[side].fan_out(window, time))?);
        }
    }
    if wanted(Measurement::Lock) {
        print("one lock, 16 clients, handovers/s : etcd", Target::RatioAtLeast(2.0), &pairs(rounds, |side| systems[side].handovers(time))?);
    }
    Ok(())
}

pub(crate) fn compare(options: &Options) -> Result<()> {
    let wanted = |measurement| options.only.is_empty() || options.only.contains(&measurement);
    let Options { rounds, seconds: time, .. } = *options;
    let apexkv = Apexkv(Servers::cluster(&options.new, &options.new, &options.scratch_in)?);
    let needs_etcd = [Measurement::Memory, Measurement::Latency, Measurement::FanOut, Measurement::Lock].into_iter().any(wanted);
    let etcd = needs_etcd.then(|| Etcd::start(&options.etcd, &options.etcd_load, &options.scratch_in)).transpose()?;
    if let Some(etcd) = &etcd {
        println!("etcd {}, through its Go client. Three nodes of each system, which sync every write.", etcd.version);
    }
    println!("Medians of {rounds} pairs of {time:?}. !: misses the target.\n");
    print_heading();
    if let Some(etcd) = etcd {
        compare_with_etcd(options, wanted, [&apexkv, &etcd])?;
    }
    if wanted(Measurement::ExactlyOnce) {
        let rates = pairs(rounds, |side| apexkv.blocking_sets(side == 0, time))?;
        print("SET/s, 64 clients, exactly once : without", Target::RatioAtLeast(0.9), &rates);
    }
    if wanted(Measurement::Idle) {
        let rates = pairs(rounds.div_ceil(2), |side| apexkv.sets_beside_watches(side == 0, time.max(PROGRESS_INTERVAL)))?;
        print("SET/s, 64x1, 100,000 idle watches : without", Target::RatioAtLeast(0.95), &rates);
    }
    Ok(())
}
