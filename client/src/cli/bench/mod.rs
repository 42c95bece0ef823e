//! The `bench` command: a load generator with one thread per connection, all connected to the leader.
//!
//! In a closed loop (the default), a connection sends a request whenever it receives a response. This measures maximum
//! throughput. In an open loop (`--rate`), requests follow a fixed schedule and latency is measured from the scheduled
//! time, even if the request was sent late. This avoids coordinated omission.
//!
//! | file | what it does |
//! |---|---|
//! | `options` | defines the flags |
//! | `prefill` | writes all keys before a workload with reads |
//! | `worker` | drives one connection; `schedule` paces the open loop |
//! | `blocking` | drives one connection through the library's `Client` instead |
//! | `load` | builds the requests; `keys` and `zipf` pick their keys |
//! | `stats` | counts latencies and errors; `progress` shows the current rate |
//! | `report` | prints the result |

mod blocking;
mod keys;
mod load;
pub(crate) mod options;
mod prefill;
mod progress;
mod report;
mod schedule;
mod stats;
mod worker;
mod zipf;

use super::cluster::ConnectionOptions;
use super::exit::{CliError, Exit};
use super::output::Output;
use blocking::BlockingWorker;
use load::RequestGenerator;
use options::{BenchOptions, ClientKind};
use progress::BenchProgress;
use schedule::Window;
use stats::BenchStats;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Instant;
use worker::BenchWorker;

pub(crate) fn run(cluster: &ConnectionOptions, output: &mut Output, options: &BenchOptions) -> Result<Exit, CliError> {
    options.check(output)?;
    let load = RequestGenerator::new(options)?;
    let mut leader = cluster.find_leader(cluster.timeout)?;
    let progress = BenchProgress::new(options);
    if options.wants_prefill() {
        leader = prefill::fill(cluster, &load, options.keys, options.value_size, leader, &progress)?;
    }
    let total = measure(cluster, options, &load, &leader, &progress)?;
    report::print(output, options, &leader, &total)?;
    Ok(if total.operations() > 0 { Exit::Success } else { Exit::Unavailable })
}

/// Starts one thread per connection. The measurement starts once all have connected or failed to connect.
fn measure(
    cluster: &ConnectionOptions,
    options: &BenchOptions,
    load: &RequestGenerator,
    leader: &str,
    progress: &BenchProgress,
) -> Result<BenchStats, CliError> {
    thread::scope(|scope| {
        let (ready, all_ready) = channel::<()>();
        let mut workers = Vec::new();
        for number in 0..options.connections {
            // If a later thread cannot be started, this worker never receives a window and exits.
            let (start, window) = channel::<Window>();
            let ready = ready.clone();
            let responses = progress.counter(number);
            let work: Box<dyn FnOnce() -> BenchStats + Send> = if options.client == ClientKind::Pipeline {
                let worker = BenchWorker::new(cluster, options, load.clone(), number, responses);
                let leader = leader.to_owned();
                Box::new(move || worker.run(leader, ready, &window))
            } else {
                let worker = BlockingWorker::new(cluster, options, load.clone(), number, responses)?;
                Box::new(move || worker.run(ready, &window))
            };
            let builder = thread::Builder::new().name(format!("bench-{number}"));
            let thread = builder
                .spawn_scoped(scope, work)
                .map_err(|error| CliError::LocalIo("start a thread for each connection", error))?;
            workers.push((start, thread));
        }
        drop(ready);
        // Nothing is sent on this channel: it closes when the last worker drops its sender.
        let _ = all_ready.recv();
        let begin = Instant::now() + options.warmup;
        let window = Window { begin, end: begin + options.duration };
        for (start, _) in &workers {
            // Ignore errors: a worker can only have exited by panicking, which `join` reports below.
            let _ = start.send(window);
        }
        progress.watch(&window);
        let mut total = BenchStats::new();
        for (_, thread) in workers {
            let stats = thread.join().map_err(|_| CliError::WrongResult("a benchmark thread panicked".to_owned()))?;
            total.add(&stats);
        }
        Ok(total)
    })
}
