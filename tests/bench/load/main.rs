//! Takes one measurement of running servers, and prints its figures as JSON. The Python programs in the folder above
//! start the servers and the rounds: `pairs.py` for [`throughput`], `coordination.py` for [`coordination`], and
//! `lists_and_sets.py` for [`collections`].

#![allow(clippy::print_stdout, reason = "the figures are the program's result")]

mod clients;
mod collections;
mod coordination;
mod throughput;
mod usage;
mod watches;

use clap::Parser;
use std::process::ExitCode;
use std::time::Duration;

/// Takes one measurement of running servers
#[derive(Parser)]
enum Command {
    /// Throughput and the servers' CPU time, for one kind of request
    Throughput(throughput::Options),
    /// Watches, locks and exactly-once writes
    Coordination(coordination::Options),
    /// Commands on one list or sorted set
    Collections(collections::Options),
}

/// Reads a time like `0.5s`.
fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.strip_suffix('s').and_then(|number| number.parse().ok());
    seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).ok_or("give seconds, like 0.5s")
}

fn main() -> ExitCode {
    let result = match Command::parse() {
        Command::Throughput(options) => throughput::measure(&options),
        Command::Coordination(options) => coordination::measure(&options),
        Command::Collections(options) => collections::measure(&options),
    };
    match result {
        Ok(figures) => {
            println!("{figures}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("load: {error}");
            ExitCode::FAILURE
        }
    }
}
