//! Measures the throughput of one kind of request, and the servers' CPU time meanwhile.

use crate::clients::{Clients, Connection, KEYS, Load, Protocol, Request};
use crate::seconds;
use crate::usage::CpuTimes;
use serde_json::{Value, json};
use std::io::Result;
use std::time::{Duration, Instant};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The node that gets the load
    #[arg(long)]
    address: String,
    /// The node that gets the writes which prepare the keys
    #[arg(long)]
    leader: String,
    /// The processes of all nodes, the leader's first
    #[arg(long, value_delimiter = ',', required = true)]
    pids: Vec<u32>,
    #[arg(long, value_parser = seconds)]
    time: Duration,
    /// End each pipeline with WAITAOF
    #[arg(long)]
    wait_aof: bool,
    #[command(flatten)]
    load: Load,
}

/// GET, DEL and RPOP need existing keys and SET NX needs absent ones. All but GET use them up, so the keys are
/// prepared again, outside the measured time.
pub(crate) fn measure(options: &Options) -> Result<Value> {
    let (preparation, count) = match options.load.request {
        // Writes leave work behind, which would disturb the reads.
        Request::Get if Connection::open(&options.leader)?.has_all_values() => (None, u64::MAX),
        Request::Get | Request::GetSet => (Some(Request::Set), u64::MAX),
        Request::SetNxPx => (Some(Request::Del), KEYS),
        Request::Del => (Some(Request::Set), KEYS),
        Request::Rpop => (Some(Request::Lpush), KEYS),
        _ => (None, u64::MAX),
    };
    let mut clients = Clients::connect(&options.address, options.load)?;
    // Warms each connection up.
    clients.run(count, Duration::ZERO)?;
    let mut time = Duration::ZERO;
    let mut cpu = Duration::ZERO;
    let mut leader_cpu = Duration::ZERO;
    let mut switches = 0;
    let mut succeeded = 0;
    let mut failed = 0;
    let mut latencies = Vec::new();
    let run = if options.wait_aof { Clients::run_durably } else { Clients::run };
    while time < options.time {
        if let Some(request) = preparation {
            let load = Load { protocol: Protocol::Redis, request, connections: 4, depth: 256 };
            // Replicas that are still behind with these writes would hold up the first measured `WAITAOF`.
            run(&mut Clients::connect(&options.leader, load)?, KEYS, Duration::from_secs(60))?;
        }
        let cpu_before = CpuTimes::of(&options.pids)?;
        let started = Instant::now();
        let replies = run(&mut clients, count, options.time - time)?;
        time += started.elapsed();
        leader_cpu += CpuTimes::of(&options.pids[..1])?.since(&cpu_before);
        let cpu_after = CpuTimes::of(&options.pids)?;
        cpu += cpu_after.since(&cpu_before);
        switches += cpu_after.switches_since(&cpu_before);
        succeeded += replies.succeeded;
        failed += replies.failed;
        latencies.extend(replies.latencies);
    }
    if options.load.request == Request::SetWait {
        succeeded /= 2;
    }
    latencies.sort_unstable();
    Ok(json!({
        "p99_seconds": latencies.get(latencies.len() * 99 / 100).map(Duration::as_secs_f64),
        "succeeded": succeeded,
        "failed": failed,
        "seconds": time.as_secs_f64(),
        "cpu_seconds": cpu.as_secs_f64(),
        "leader_cpu_seconds": leader_cpu.as_secs_f64(),
        "switches": switches,
    }))
}
