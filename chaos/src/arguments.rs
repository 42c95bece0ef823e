//! Flags and help texts. Values that can be validated without I/O are validated here; an invalid one exits with code 2.

use crate::error::{Error, warn};
use crate::faults::schedule::FaultType;
use crate::load::session::{LoadSettings, random_prefix};
use apexkv_client::input;
use clap::error::ErrorKind;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// A node's client port is its peer port plus this.
pub(crate) const CLIENT_PORT_OFFSET: u16 = 1000;
/// A node's admin port is its peer port plus this.
pub(crate) const ADMIN_PORT_OFFSET: u16 = 2000;
/// With `--etcd`, a node's etcd port is its peer port plus this.
pub(crate) const ETCD_PORT_OFFSET: u16 = 3000;

/// Writes to an ApexKV cluster in a loop, across failovers, and checks that no acknowledged write is lost.
///
/// Without a subcommand, it puts load on a running cluster until --duration elapses or you press Ctrl-C. It then reads
/// every key back and prints the verdict. A second Ctrl-C exits immediately.
///
/// Exit codes: 0 every acknowledged write is there; 1 a violation was found, or the cluster failed; 2 usage; 4 cluster
/// unreachable, nothing proved; 7 local I/O; 130 second Ctrl-C.
#[derive(Debug, Parser)]
#[command(name = "apexkv-chaos", version, max_term_width = 110, args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) attach: AttachArguments,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

impl Arguments {
    /// Parses the command line and the environment. Exits the process on a usage error.
    pub(crate) fn read() -> Arguments {
        let mut command = Arguments::command();
        let mut variables: Vec<&str> = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str()).collect();
        variables.push("APEXKV_SECRET");
        for warning in input::misspelt_variables(&variables) {
            warn(&warning);
        }
        let argv: Vec<OsString> = std::env::args_os().collect();
        let (matches, warnings) = input::parse(&command, &argv).unwrap_or_else(|error| error.exit());
        for warning in warnings {
            warn(&warning);
        }
        let mut arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        let endpoints = match &mut arguments.command {
            None => &mut arguments.attach.endpoints.endpoints,
            Some(Command::KillLeader(cluster)) => &mut cluster.endpoints,
            Some(Command::Run(run)) if !run.endpoints.is_empty() => &mut run.endpoints,
            Some(_) => return arguments,
        };
        endpoints.retain(|endpoint| !endpoint.is_empty());
        if endpoints.is_empty() {
            command.error(ErrorKind::InvalidValue, "--endpoints is empty; name at least one node as host:port").exit();
        }
        arguments
    }
}

/// The flags of the default command.
#[derive(Debug, Args)]
pub(crate) struct AttachArguments {
    #[command(flatten)]
    pub(crate) endpoints: EndpointArguments,
    /// How long to write, with a unit (30s, 5m) [default: until Ctrl-C]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// Keep the written keys instead of removing them at the end
    #[arg(long)]
    pub(crate) keep: bool,
    #[command(flatten)]
    pub(crate) load: LoadArguments,
}

/// The addresses of a running cluster.
#[derive(Debug, Args)]
pub(crate) struct EndpointArguments {
    /// Client addresses of the nodes, separated by commas
    #[arg(long, env = "APEXKV_ENDPOINTS", value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = endpoint)]
    #[arg(default_value = "localhost:9001,localhost:9002,localhost:9003")]
    pub(crate) endpoints: Vec<String>,
    /// Connect with TLS, using the cluster's ca.pem from this directory
    #[arg(long, value_name = "DIR", env = "APEXKV_TLS_DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Log in as this user, with the secret of --secret-file or of APEXKV_SECRET
    #[arg(long, value_name = "NAME", env = "APEXKV_USER")]
    pub(crate) user: Option<String>,
    /// File that contains the secret of --user
    #[arg(long, value_name = "FILE", env = "APEXKV_SECRET_FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Allow logging in to remote nodes without --tls-dir; the secret is sent unencrypted
    #[arg(long, env = "APEXKV_INSECURE", value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) insecure: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a scratch cluster, inject faults, verify the data and clean up
    Run(Box<RunArguments>),
    /// Run a local cluster in this terminal until Ctrl-C
    Cluster(ClusterArguments),
    /// Kill the leader of a running cluster on this machine with SIGKILL; warns if no majority is left
    KillLeader(EndpointArguments),
    /// Show ApexKV in ten seconds: start a scratch cluster, run a few commands, kill three leaders, verify the data
    Demo(ScratchArguments),
    /// Run a command against a scratch cluster, whose addresses are passed in APEXKV_ENDPOINTS
    WithCluster(WithClusterArguments),
    /// Measure on a scratch cluster how long writes are unavailable after the leader is killed or paused
    Failover(FailoverArguments),
    /// Run a command that is killed when its parent process dies
    #[command(hide = true)]
    Leash(LeashArguments),
}

/// Flags for the workload and its verification.
#[derive(Clone, Debug, Args)]
pub(crate) struct LoadArguments {
    /// Number of writer threads; each has its own keys
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) writers: u16,
    /// Number of clients that mix SET, GET, DEL and CAS on a few shared keys, half of them at random nodes. Their
    /// history is checked for linearizability at the end [default: 4 for run, otherwise 0]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=1024))]
    pub(crate) mixed: Option<u16>,
    /// Also run Redis clients at every node: commands must be linearizable and in order, transactions atomic, and no
    /// subscriber may miss a message while its connection stays open
    #[arg(long)]
    pub(crate) redis: bool,
    /// Also check watches at every node, a lock, leases and an exactly-once counter, as far as the cluster supports
    /// them [default: true for run, otherwise false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) coordination: Option<bool>,
    /// Also check job queues and other collections through Redis clients at every node, if the cluster supports them
    /// [default: true for run on a scratch cluster (TLS too), otherwise false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) queues: Option<bool>,
    /// Write the operations of the mixed clients to this file, one JSON object per line; a long run keeps only the last
    /// million
    #[arg(long, value_name = "FILE")]
    pub(crate) history: Option<PathBuf>,
    /// Write a report to this file: a self-contained HTML page with a plot of the timeline
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Write the report to this file as one JSON object
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Total number of keys, divided among the writers
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1000,
        value_parser = clap::value_parser!(u64).range(1..=10_000_000)
    )]
    pub(crate) keys: u64,
    /// Maximum writes per second, summed over all writers [default: none]
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// In addition to single writes, each writer sends pipelines of this many writes, each to a different key
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) depth: u16,
    /// Maximum size of the writers' values; sizes vary up to it [default: values of a few bytes]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(64..=16 << 20))]
    pub(crate) value_bytes: Option<u32>,
    /// Timeout of a write; after it the outcome is unknown and the writer tries another node
    #[arg(long, value_name = "DURATION", default_value = "500ms", value_parser = duration)]
    pub(crate) attempt_timeout: Duration,
    /// How long to wait for a read-back, or a watcher, to succeed
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    pub(crate) patience: Duration,
    /// Print every write instead of one per second
    #[arg(short, long)]
    pub(crate) verbose: bool,
}

impl LoadArguments {
    /// Returns the workload settings. Each writer gets at least one key.
    pub(crate) fn settings(&self, endpoints: Vec<String>, seed: u64) -> LoadSettings {
        LoadSettings {
            endpoints,
            prefix: random_prefix(),
            writers: usize::from(self.writers),
            mixed: usize::from(self.mixed.unwrap_or(0)),
            redis: self.redis,
            coordination: self.coordination.unwrap_or(false),
            queues: self.queues.unwrap_or(false),
            scratch_admin_ports: Vec::new(),
            etcd_endpoints: Vec::new(),
            proxy: None,
            keys: self.keys.max(u64::from(self.writers)),
            rate: self.rate,
            depth: usize::from(self.depth),
            value_bytes: self.value_bytes.unwrap_or(0) as usize,
            attempt_timeout: self.attempt_timeout,
            patience: self.patience,
            seed,
            show_events: true,
        }
    }
}

/// The flags of a scratch cluster.
#[derive(Debug, Args)]
pub(crate) struct ScratchArguments {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) nodes: u16,
    /// Path of the server binary [default: apexkv in the directory of apexkv-chaos]
    #[arg(long, env = "APEXKV_SERVER", value_name = "PATH")]
    pub(crate) server: Option<PathBuf>,
    /// Use this as the scratch directory and keep it; it must be empty or not exist
    #[arg(long, value_name = "DIR", conflicts_with = "scratch_in")]
    pub(crate) keep: Option<PathBuf>,
    /// Create the scratch directory inside this one [default: the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch_in: Option<PathBuf>,
    /// Use TLS between nodes and with clients, and make clients log in; certificates are generated in the scratch
    /// directory
    #[arg(long)]
    pub(crate) tls: bool,
    /// Also serve the etcd API at every node. run checks its guarantees, and with-cluster passes the addresses in
    /// ETCDCTL_ENDPOINTS
    #[arg(long)]
    pub(crate) etcd: bool,
    /// Turn read leases on once the cluster is up
    #[arg(long)]
    pub(crate) read_leases: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RunArguments {
    #[command(flatten)]
    pub(crate) scratch: ScratchArguments,
    /// How long to write and inject faults, with a unit (30s, 5m)
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    pub(crate) duration: Duration,
    /// Repeat the fault schedule of an earlier run [default: random, and printed]
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Faults to inject: kill (SIGKILL and restart), pause (SIGSTOP and SIGCONT), partition, one-way (a node only sends
    /// or only receives), bridge (two groups are connected through one node), slow (links), break (connections), or all
    /// of these. In addition, members replaces, removes and adds nodes, and stop restarts them with SIGTERM
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', default_value = "kill", value_parser = fault)]
    pub(crate) faults: Vec<FaultChoice>,
    /// Keep a continuous backup, and kill its archiver too. Afterwards compare it with the cluster, undo a FLUSHALL, and
    /// restore it. Needs apexkv-client beside the server
    #[arg(long, conflicts_with = "endpoints")]
    pub(crate) backup: bool,
    /// Give each node a disk of 128 MiB in memory, keep it 60 % full, and let followers miss the retained log. Needs
    /// the right to mount, and at least 3 nodes
    #[arg(long, conflicts_with_all = ["endpoints", "backup", "etcd"])]
    pub(crate) small_disks: bool,
    /// Send the Redis clients and the queues through `apexkv proxy`, which must hide the faults from them. Implies
    /// --redis
    #[arg(long, conflicts_with = "endpoints")]
    pub(crate) proxy: bool,
    /// Load and check this running cluster instead of a scratch cluster, without faults
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = endpoint)]
    #[arg(conflicts_with_all = ["nodes", "keep", "scratch_in", "faults", "tls", "read_leases"])]
    pub(crate) endpoints: Vec<String>,
    /// Connect to that cluster with TLS, using the files in this directory
    #[arg(long, value_name = "DIR", requires = "endpoints")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Log in to that cluster as this user, with the secret of --secret-file or of APEXKV_SECRET
    #[arg(long, value_name = "NAME", requires = "endpoints")]
    pub(crate) user: Option<String>,
    /// File that contains the secret of --user
    #[arg(long, value_name = "FILE", requires = "user")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Allow logging in to that cluster without --tls-dir; the secret is sent unencrypted
    #[arg(long, requires = "user")]
    pub(crate) insecure: bool,
    #[command(flatten)]
    pub(crate) load: LoadArguments,
}

/// A value of `--faults`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultChoice {
    /// Every kind in `FaultType::ALL` that the cluster is large enough for.
    All,
    /// A single kind.
    One(FaultType),
}

impl RunArguments {
    /// Returns the kinds of fault to inject. Fails if the cluster is too small for a kind that was named explicitly.
    pub(crate) fn kinds(&self) -> Result<Vec<FaultType>, Error> {
        let nodes = usize::from(self.scratch.nodes);
        if self.faults.contains(&FaultChoice::All) {
            let mut kinds = FaultType::ALL.to_vec();
            for kind in FaultType::EXTRA {
                if self.faults.contains(&FaultChoice::One(kind)) {
                    kinds.push(kind);
                }
            }
            kinds.retain(|kind| kind.nodes_min() <= nodes);
            return Ok(kinds);
        }
        let mut kinds = Vec::new();
        for choice in &self.faults {
            let FaultChoice::One(kind) = *choice else { continue };
            let minimum = kind.nodes_min();
            if minimum > nodes {
                let remedy = format!("use --nodes {minimum} or more, or leave it out");
                return Err(Error::Usage(format!("--faults {kind} needs at least {minimum} nodes: {remedy}")));
            }
            kinds.push(kind);
        }
        Ok(kinds)
    }
}

#[derive(Debug, Args)]
pub(crate) struct ClusterArguments {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) nodes: u16,
    /// Peer port of the first node; clients connect to port + 1000
    #[arg(long, value_name = "PORT", default_value_t = 8001, value_parser = clap::value_parser!(u16).range(1..=63_000))]
    pub(crate) base_port: u16,
    /// Also serve the etcd API, at each node's peer port + 3000
    #[arg(long)]
    pub(crate) etcd: bool,
    /// Start no proxy, and so leave port 6379 free
    #[arg(long)]
    pub(crate) no_proxy: bool,
    /// Show the nodes' whole log, and not only their warnings and errors
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Parent of the nodes' data directories; existing data is reused
    #[arg(long, value_name = "DIR", default_value = "data")]
    pub(crate) data_dir: PathBuf,
    /// Turn read leases on once the cluster is up; the setting stays in its data
    #[arg(long)]
    pub(crate) read_leases: bool,
    /// Path of the server binary [default: apexkv in the directory of apexkv-chaos]
    #[arg(long, env = "APEXKV_SERVER", value_name = "PATH")]
    pub(crate) server: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct WithClusterArguments {
    #[command(flatten)]
    pub(crate) scratch: ScratchArguments,
    /// The command to run and its arguments, after --
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct FailoverArguments {
    #[command(flatten)]
    pub(crate) scratch: ScratchArguments,
    /// How many leaders to kill or pause, one after the other
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) rounds: u32,
    /// How each leader fails
    #[arg(long, value_enum, default_value = "kill")]
    pub(crate) how: FailureMode,
    /// Pause between rounds, after all nodes are up and agree on a leader
    #[arg(long, value_name = "DURATION", default_value = "500ms", value_parser = duration)]
    pub(crate) settle: Duration,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: OutputFormat,
}

/// How the `failover` command makes a leader fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailureMode {
    /// SIGKILL: its connections close immediately
    Kill,
    /// SIGSTOP, then SIGCONT once writes resume: its connections stay open but silent
    Pause,
}

impl FailureMode {
    /// Returns the value of `--how` for this mode.
    pub(crate) fn name(self) -> &'static str {
        match self {
            FailureMode::Kill => "kill",
            FailureMode::Pause => "pause",
        }
    }
}

impl std::fmt::Display for FailureMode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            FailureMode::Kill => "killed",
            FailureMode::Pause => "paused",
        })
    }
}

/// How results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// One line per round and a summary
    Text,
    /// One JSON object
    Json,
}

#[derive(Debug, Args)]
pub(crate) struct LeashArguments {
    /// Process id of the parent
    pub(crate) parent: u32,
    /// The command to run and its arguments, after --
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}

/// Parses a node's `host:port`. The empty string, which a trailing comma produces, is passed through.
fn endpoint(text: &str) -> Result<String, String> {
    let endpoint = input::address(text)?;
    if !endpoint.is_empty() {
        apexkv_client::check_endpoint(&endpoint)?;
    }
    Ok(endpoint)
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = input::duration(text)
        .map_err(|error| format!("{error}; give a number and a unit, for example 500ms or 30s"))?;
    if duration.is_zero() {
        return Err("it must be longer than zero, for example 30s".to_owned());
    }
    Ok(duration)
}

fn rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(rate) if (0.001..=1e9).contains(&rate) => Ok(rate),
        _ => Err("give writes per second as a number from 0.001 to 1000000000, for example 100".to_owned()),
    }
}

fn fault(text: &str) -> Result<FaultChoice, String> {
    let text = text.trim().to_ascii_lowercase();
    if text == "all" {
        return Ok(FaultChoice::All);
    }
    let mut kinds = FaultType::ALL.into_iter().chain(FaultType::EXTRA);
    if let Some(kind) = kinds.find(|kind| kind.name() == text) {
        return Ok(FaultChoice::One(kind));
    }
    let names = FaultType::ALL.map(FaultType::name).join(", ");
    Err(format!("the kinds are {names}, all, members, and stop; separate several with a comma"))
}

#[cfg(test)]
mod tests;
