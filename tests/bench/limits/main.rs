//! Measures the hardware limits for a durable store with one thread per connection, using minimal implementations. Each
//! command prints one JSON object. This code imports nothing from ApexKV: it is the baseline that ApexKV is compared
//! with.
//!
//! | command | what it measures |
//! |---|---|
//! | `sync` | single-record writes to a preallocated file, each followed by fdatasync, from one or several processes |
//! | `group` | group commit: threads append to one log, which is written and synced in batches |
//! | `raft-path` | a replicated write path of three processes without elections, terms, an index or recovery |
//! | `echo` | bare request and response round trips over TCP |

mod echo;
mod follower;
mod group;
mod leader;
mod load;
mod log;
mod process;
mod raft_path;
mod sync;

use clap::{Args, Parser, Subcommand};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Size of a request: about that of a SET with a 16-byte key and a 256-byte value.
const REQUEST_BYTES: usize = 281;
/// Size of a response: a status, a length and a version.
const RESPONSE_BYTES: usize = 13;

/// Measures this machine's limits: durable writes, group commit, a minimal replicated write path, TCP round trips.
#[derive(Debug, Parser)]
#[command(name = "limits", max_term_width = 110)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// One fdatasync per record
    Sync(SyncArguments),
    /// Group commit: many threads append to one log
    Group(LoadArguments),
    /// Three processes with group commit; a record is acknowledged once two of them have synced it
    RaftPath(LoadArguments),
    /// A server that responds immediately
    Echo(LoadArguments),
    /// A child process of one of the other commands
    #[command(hide = true, subcommand)]
    Part(PartCommand),
}

#[derive(Clone, Debug, Args)]
struct SyncArguments {
    /// Directory for the files
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Number of concurrent processes, each with its own file
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=16))]
    processes: u8,
    /// Duration of the measurement
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
}

#[derive(Clone, Debug, Args)]
struct LoadArguments {
    /// Directory for the logs
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Number of connections or threads; each waits for its response before sending again
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    connections: u16,
    /// Pipeline depth: requests sent together, before waiting for all their responses
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    depth: u16,
    /// Duration of the measurement
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
}

impl LoadArguments {
    fn time(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

#[derive(Debug, Subcommand)]
enum PartCommand {
    /// A writer process of `sync`
    Sync { file: PathBuf, seconds: u64 },
    /// A follower of `raft-path`
    Follower { file: PathBuf },
    /// The leader of `raft-path`
    Leader { file: PathBuf, followers: Vec<u16> },
    /// The server of `echo`
    EchoServer,
}

fn main() -> ExitCode {
    let result = match &Arguments::parse().command {
        Command::Sync(arguments) => sync::run(arguments),
        Command::Group(arguments) => group::run(arguments),
        Command::RaftPath(arguments) => raft_path::run(arguments),
        Command::Echo(arguments) => echo::run(arguments),
        Command::Part(PartCommand::Sync { file, seconds }) => sync::part(file, Duration::from_secs(*seconds)),
        Command::Part(PartCommand::Follower { file }) => follower::run(file),
        Command::Part(PartCommand::Leader { file, followers }) => leader::run(file, followers),
        Command::Part(PartCommand::EchoServer) => echo::serve(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Ignore errors: standard error may be closed, and the exit code reports the failure too.
            let _ = writeln!(io::stderr(), "limits: {error}");
            ExitCode::from(7)
        }
    }
}

/// Prints one line to standard output and flushes it.
fn print(line: &dyn std::fmt::Display) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{line}")?;
    out.flush()
}
