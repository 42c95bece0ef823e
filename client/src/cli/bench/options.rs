//! The flags of `bench`, with their defaults and validation.

use crate::cli::output::Output;
use crate::cli::values::{duration, duration_or_zero, rate, size};
use apexkv_client::Error;
use clap::{Args, ValueEnum};
use std::time::Duration;

/// Default of `--reads`.
const DEFAULT_READS: u8 = 50;
/// Default of `--keys-per-txn`.
const DEFAULT_KEYS_PER_TXN: u16 = 2;

#[derive(Clone, Debug, Args)]
pub(crate) struct BenchOptions {
    /// The kind of requests to send
    #[arg(long, env = "APEXKV_WORKLOAD", value_enum, default_value = "set")]
    pub(crate) workload: Workload,
    /// Percentage of GETs in the mixed workload [default: 50]
    #[arg(long, env = "APEXKV_READS", value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
    pub(crate) reads: Option<u8>,
    /// Keys written per transaction [default: 2]
    #[arg(long, env = "APEXKV_KEYS_PER_TXN", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) keys_per_txn: Option<u16>,
    /// TTL of the keys written by the set and txn workloads
    #[arg(long, env = "APEXKV_TTL", value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Option<Duration>,
    /// How requests are sent
    #[arg(long, value_enum, default_value = "pipeline")]
    pub(crate) client: ClientKind,
    /// Number of connections, each with its own thread
    #[arg(long, env = "APEXKV_CONNECTIONS", value_name = "N", default_value_t = 64)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) connections: u32,
    /// Pipeline depth: the maximum number of requests in flight per connection
    #[arg(
        long,
        env = "APEXKV_DEPTH",
        value_name = "D",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=65_536)
    )]
    pub(crate) depth: u32,
    /// Open loop: total requests per second, for example 500 or 10k. Each request is sent when it is due, if --depth
    /// permits, and its latency is measured from the time it was due [default: as fast as responses arrive]
    #[arg(long, env = "APEXKV_RATE", value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Number of distinct keys. They remain in the cluster, with the prefix bench:
    #[arg(
        long,
        env = "APEXKV_KEYS",
        value_name = "N",
        default_value_t = 10_000,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub(crate) keys: u64,
    /// How keys are chosen
    #[arg(long, env = "APEXKV_DISTRIBUTION", value_enum, default_value = "uniform")]
    pub(crate) distribution: Distribution,
    /// Exponent of the zipfian distribution; a larger value concentrates requests on fewer keys
    #[arg(long, env = "APEXKV_THETA", value_name = "THETA", default_value = "0.99", value_parser = theta)]
    pub(crate) theta: f64,
    /// Whether to write every key once before the measurement
    #[arg(long, env = "APEXKV_PREFILL", value_enum, default_value = "auto")]
    pub(crate) prefill: Prefill,
    /// Size of a key
    #[arg(long, env = "APEXKV_KEY_SIZE", value_name = "SIZE", default_value = "16", value_parser = size)]
    pub(crate) key_size: u64,
    /// Size of a value; 4KB is 4000 bytes, 4KiB is 4096
    #[arg(long, env = "APEXKV_VALUE_SIZE", value_name = "SIZE", default_value = "256", value_parser = size)]
    pub(crate) value_size: u64,
    /// Duration of the measurement
    #[arg(long, env = "APEXKV_DURATION", value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) duration: Duration,
    /// Duration of the warm-up before the measurement
    #[arg(long, env = "APEXKV_WARMUP", value_name = "DURATION", default_value = "1s", value_parser = duration_or_zero)]
    pub(crate) warmup: Duration,
    /// Print the result as CSV: a header line and a line of values
    #[arg(long, env = "APEXKV_CSV", value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) csv: bool,
}

/// The kind of requests to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Only SET
    Set,
    /// Only GET
    Get,
    /// A random mix of SET and GET; see --reads
    Mixed,
    /// All connections increment the same key
    Incr,
    /// Transactions that write --keys-per-txn keys
    Txn,
}

/// How requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ClientKind {
    /// As prepared frames, which costs the least
    Pipeline,
    /// Through the library's blocking client, without exactly-once writes
    Blocking,
    /// Through the library's blocking client, with exactly-once writes
    ExactlyOnce,
}

/// How keys are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Distribution {
    /// All keys equally often
    Uniform,
    /// A few hot keys, by Zipf's law with exponent --theta
    Zipfian,
}

/// Whether to write every key once before the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Prefill {
    /// Only for workloads with GETs
    Auto,
    /// Always
    Yes,
    /// Never: a GET of an absent key counts as the error NOT_FOUND
    No,
}

impl Workload {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Workload::Set => "set",
            Workload::Get => "get",
            Workload::Mixed => "mixed",
            Workload::Incr => "incr",
            Workload::Txn => "txn",
        }
    }
}

impl ClientKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            ClientKind::Pipeline => "pipeline",
            ClientKind::Blocking => "blocking",
            ClientKind::ExactlyOnce => "exactly-once",
        }
    }
}

impl Distribution {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Distribution::Uniform => "uniform",
            Distribution::Zipfian => "zipfian",
        }
    }
}

impl BenchOptions {
    /// Percentage of GETs in a mixed load.
    pub(crate) fn reads(&self) -> u64 {
        u64::from(self.reads.unwrap_or(DEFAULT_READS))
    }

    /// The number of keys that one write request sets.
    pub(crate) fn keys_per_txn(&self) -> usize {
        if self.workload == Workload::Txn { self.keys_per_txn.unwrap_or(DEFAULT_KEYS_PER_TXN).into() } else { 1 }
    }

    pub(super) fn wants_prefill(&self) -> bool {
        match self.prefill {
            Prefill::Auto => matches!(self.workload, Workload::Get | Workload::Mixed),
            Prefill::Yes => true,
            Prefill::No => false,
        }
    }

    pub(super) fn check(&self, output: &Output) -> Result<(), Error> {
        if self.reads.is_some() && self.workload != Workload::Mixed {
            return Err(Error::Usage("--reads needs --workload mixed; add it, or leave out --reads".to_owned()));
        }
        if self.keys_per_txn.is_some() && self.workload != Workload::Txn {
            return Err(Error::Usage(
                "--keys-per-txn needs --workload txn; add it, or leave out --keys-per-txn".to_owned(),
            ));
        }
        if self.ttl.is_some() && !matches!(self.workload, Workload::Set | Workload::Txn) {
            return Err(Error::Usage("--ttl needs --workload set or txn; add it, or leave out --ttl".to_owned()));
        }
        let is_plain = matches!(self.workload, Workload::Set | Workload::Get | Workload::Mixed) && self.ttl.is_none();
        if self.client != ClientKind::Pipeline && !(is_plain && self.depth == 1 && self.rate.is_none()) {
            let remedy = "use --workload set, get or mixed, and leave out --depth, --rate and --ttl";
            return Err(Error::Usage(format!(
                "--client {} sends one SET or GET after another; {remedy}",
                self.client.name()
            )));
        }
        if self.csv && output.is_json() {
            return Err(Error::Usage("the result is either CSV or JSON; leave out --csv or --output json".to_owned()));
        }
        Ok(())
    }
}

fn theta(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(theta) if (0.01..=10.0).contains(&theta) => Ok(theta),
        _ => Err("give a number from 0.01 to 10, for example 0.99".to_owned()),
    }
}

#[cfg(test)]
pub(super) mod tests;
