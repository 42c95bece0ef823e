//! The server's settings: the raw [`Flags`], and the [`Config`] that is validated before the server touches any file or
//! socket. Host names are not resolved here.
//!
//! | file | purpose |
//! |---|---|
//! | `sources` | merges command line, environment, config file and defaults, in this order of precedence |
//! | `flag_groups` | the private flags: etcd, Redis, limits, access and containers |
//! | `foreign` | recognises the arguments and configuration files of Redis and etcd |
//! | `help` | the layout of `--help` |
//! | `data_dir` | reads which node a data directory belongs to |
//! | `own_id` | determines the node's id if `--id` is omitted |
//! | `protection` | requires TLS and users on addresses that other machines can reach |
//! | `setup` | the settings and paths of a single node that sets itself up |
//! | `preflight` | runs the startup checks without starting, for `--check-config` and `doctor` |

mod data_dir;
pub(crate) mod flag_groups;
mod foreign;
mod help;
pub mod own_id;
pub(crate) mod preflight;
pub mod protection;
pub(crate) mod setup;
pub mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use apexkv_client::input;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Parser, ValueEnum};

use crate::error::{Error, Result};
use crate::net::tls::Mode;
use crate::runtime::log_output;
use crate::storage::files::membership::MEMBERS_MAX;
use crate::storage::files::record;

/// Maximum length of `host:port`. A host name has at most 253 bytes.
const ADDRESS_MAX: usize = 260;
/// Offset of the client port from the peer port.
pub const CLIENT_PORT_OFFSET: u16 = 1000;
/// Offset of the admin port from the peer port.
pub const ADMIN_PORT_OFFSET: u16 = 2000;

/// Name of the file in the TLS directory that holds the root secret.
pub const ROOT_SECRET: &str = "root.secret";

/// A replicated, linearizable, fsync-durable key-value store.
#[derive(Parser, Debug, Clone)]
#[command(name = "apexkv", version, about)]
pub struct Flags {
    /// This node's id and peer address [default: the entry of --peers that is this machine]
    ///
    /// Other nodes connect to this address, and clients to the same host at port + 1000. Ids are compared as text, so
    /// spell them identically on all nodes. If this flag is omitted, the id stored in --data-dir takes precedence over
    /// --peers.
    #[arg(long, value_name = "HOST:PORT", value_parser = input::address, env = "APEXKV_ID")]
    pub id: Option<String>,
    /// Nodes of the cluster, with or without this one; omit for a single-node cluster
    ///
    /// Nodes that bootstrap a cluster together must list the same members. A node with an empty data directory contacts
    /// these nodes to find their cluster. A node that is already a member knows the other members from its log.
    #[arg(
        long,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        value_parser = input::address,
        env = "APEXKV_PEERS"
    )]
    pub peers: Vec<String>,
    /// Directory for all data; created if missing, locked while the node runs [default: data/HOST-PORT]
    #[arg(long, value_name = "DIR", env = "APEXKV_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Local address for all ports; 0.0.0.0 or :: for all addresses [default: the host of --id]
    #[arg(long, value_name = "ADDR", env = "APEXKV_LISTEN")]
    pub listen: Option<String>,
    /// Address to listen on for peers, if different from --id
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_PEER")]
    pub listen_peer: Option<String>,
    /// Address to listen on for clients [default: the host of --id, port + 1000]
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_CLIENT")]
    pub listen_client: Option<String>,
    /// Address to listen on for admin HTTP [default: the host of --id, port + 2000]
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_ADMIN")]
    pub listen_admin: Option<String>,
    /// Additional address to listen on for clients, for example the Redis port: 0.0.0.0:6379
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_REDIS")]
    pub listen_redis: Option<String>,
    /// Address to listen on for Redis Sentinel clients, which look up the leader there, for example 0.0.0.0:26379
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_SENTINEL")]
    pub listen_sentinel: Option<String>,
    /// Master name that Sentinel clients use for this cluster
    #[arg(long, value_name = "NAME", default_value = "apexkv", env = "APEXKV_SENTINEL_NAME")]
    pub sentinel_name: String,
    /// Client address to which other nodes redirect clients [default: the host of --id, port + 1000]
    #[arg(long, value_name = "HOST:PORT", value_parser = input::address, env = "APEXKV_ADVERTISE_CLIENT")]
    pub advertise_client: Option<String>,
    /// Address at which other nodes reach this one, if different from --id
    #[arg(long, value_name = "HOST:PORT", value_parser = input::address, env = "APEXKV_ADVERTISE_PEER")]
    pub advertise_peer: Option<String>,
    /// With an empty data directory, join the running cluster of --peers without waiting for `member add`
    ///
    /// The node is promoted to voter once that improves fault tolerance; with --join=learner it stays a learner.
    /// Ignored while bootstrapping a cluster.
    #[arg(
        long,
        value_name = "AS",
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "voter",
        env = "APEXKV_JOIN"
    )]
    pub join: Option<JoinAs>,
    /// Let an empty node replace the member with the same id after this much silence; 0 for never [default: 30s with
    /// TLS]
    ///
    /// The leader's setting applies. The default is 30s with --tls-dir (unless --tls-mode is allow), or if only this
    /// machine can reach the node. Otherwise it is 0, because any process on the network could pose as the replacement.
    /// `apexkv-client member replace` always works.
    #[arg(long, value_name = "DURATION", value_parser = parse_optional_duration, env = "APEXKV_REPLACE_AFTER")]
    pub replace_after: Option<Duration>,
    /// Connect to the peer ID at another address (proxy, NAT); may be repeated
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', env = "APEXKV_DIAL")]
    pub dial: Vec<String>,
    /// Use TLS on all ports, with the files in this directory: ca.pem, node.pem and node.key
    ///
    /// `apexkv certs` creates them. The names ca.crt, tls.crt and tls.key are also accepted.
    #[arg(long, value_name = "DIR", env = "APEXKV_TLS_DIR")]
    pub tls_dir: Option<PathBuf>,
    /// Whether plaintext connections are accepted; allow lets a running cluster move to TLS node by node [default:
    /// require]
    #[arg(long, value_name = "MODE", value_enum, env = "APEXKV_TLS_MODE")]
    pub tls_mode: Option<Mode>,
    /// File with the secret of the root user, who has all permissions [default: root.secret in --tls-dir, if it exists]
    ///
    /// Give all nodes the same secret. With a root secret, clients must log in; create users with apexkv-client user
    /// add.
    #[arg(long, value_name = "FILE", env = "APEXKV_ROOT_SECRET_FILE")]
    pub root_secret_file: Option<PathBuf>,
    /// Start without TLS or without users, even though other machines can reach this node
    ///
    /// Use this only on a trusted network. Anyone on it can read and change all data, intercept secrets, and
    /// impersonate a node.
    #[arg(long, env = "APEXKV_INSECURE", value_parser = clap::builder::FalseyValueParser::new())]
    pub insecure: bool,
    /// Maximum time between the leader's heartbeats
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "50ms",
        value_parser = parse_duration,
        env = "APEXKV_HEARTBEAT_INTERVAL"
    )]
    pub heartbeat_interval: Duration,
    /// Time without a leader before a node starts an election; randomized, up to twice this value
    ///
    /// Must be at least twice --heartbeat-interval. On slow links, the timeout is stretched to four round trips, 5s at
    /// most. While nodes run late, as on a busy machine, it is stretched to 1s at most.
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "150ms",
        value_parser = parse_duration,
        env = "APEXKV_ELECTION_TIMEOUT"
    )]
    pub election_timeout: Duration,
    /// A leader that cannot commit for this long transfers leadership
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "3s",
        value_parser = parse_duration,
        env = "APEXKV_DISK_STALL_HANDOVER"
    )]
    pub disk_stall_handover: Duration,
    /// Request timeout; the response is then BUSY (no effect) or UNKNOWN (may have taken effect)
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "5s",
        value_parser = parse_duration,
        env = "APEXKV_REQUEST_TIMEOUT"
    )]
    pub request_timeout: Duration,
    /// Timeout for Redis commands, with the wait for a leader [default: --request-timeout, at least 900ms]
    ///
    /// A write that takes longer gets UNKNOWN. Set this flag below the timeout of a library that resends writes, if you
    /// prefer an error to a write that takes effect twice.
    ///
    /// If you set this flag, requests at a node that is cut off also wait this long before NOLEADER.
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "900ms",
        hide_default_value = true,
        value_parser = parse_duration,
        env = "APEXKV_REDIS_TIMEOUT"
    )]
    pub redis_timeout: Duration,
    /// Size of a log segment, 1MiB to 1GiB [default: 64MiB, less with a small disk or little memory]
    ///
    /// The default is 1/64 of the free disk space at the first start, and at most 1/64 of the memory. It grows while
    /// the log exceeds 1,024 segments.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_SEGMENT_BYTES")]
    pub segment_bytes: Option<u64>,
    /// Amount of log retained for lagging nodes [default: 4 segments, at most 256MiB]
    ///
    /// Older entries are removed from the log, and their values are merged into data files. A node that lags by four
    /// times this amount gets a snapshot. Without this flag, the log for a lagging node may grow to the size of the
    /// data, while the disk has room. A node retains at most one entry for 320 bytes of its memory.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_RETAIN_LOG_BYTES")]
    pub retain_log_bytes: Option<u64>,
    /// Disk space reserved for work that frees space; 0 for none [default: 2 segments, more in a large store]
    ///
    /// The reserve is a file in the data directory. If there is no space for it, the log gets no new segment, and only
    /// deletions are accepted.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_RESERVE_BYTES")]
    pub reserve_bytes: Option<u64>,
    /// Maximum key size, up to 1MiB
    ///
    /// Existing keys above the limit, including restored ones, cannot be read or deleted until the limit is raised
    /// again.
    #[arg(long, value_name = "SIZE", default_value = "64KiB", value_parser = parse_size, env = "APEXKV_MAX_KEY_BYTES")]
    pub max_key_bytes: u64,
    /// Maximum value size, up to 64MiB
    #[arg(
        long,
        value_name = "SIZE",
        default_value = "64MiB",
        value_parser = parse_size,
        env = "APEXKV_MAX_VALUE_BYTES"
    )]
    pub max_value_bytes: u64,
    /// Maximum memory for the key index; above it, commands that store values are refused [default: 60 % of the memory]
    ///
    /// The default follows the least of the machine's memory, the cgroup's limit and --memory. The index stops growing
    /// earlier if a voter runs short of memory.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_MAX_INDEX_BYTES")]
    pub max_index_bytes: Option<u64>,
    /// Maximum number of client connections
    #[arg(long, value_name = "N", default_value_t = 10_000, env = "APEXKV_MAX_CONNECTIONS")]
    pub max_connections: usize,
    /// Minimum severity of log messages
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "info",
        value_parser = levels(),
        ignore_case = true,
        env = "APEXKV_LOG_LEVEL"
    )]
    pub log_level: log::LevelFilter,
    /// Format of log messages
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "text", env = "APEXKV_LOG_FORMAT")]
    pub log_format: log_output::Format,
    /// Log requests that take longer than this, at most one per second; 0 to disable
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "1s",
        value_parser = parse_slow,
        env = "APEXKV_SLOW"
    )]
    pub slow: Duration,
    /// Config file in TOML; its keys are the names of these flags without the leading dashes
    ///
    /// For example: peers = ["n1:8001", "n2:8001", "n3:8001"]. Flags and environment variables take precedence. SIGHUP
    /// reloads the file.
    #[arg(long, value_name = "FILE", env = "APEXKV_CONFIG")]
    pub config: Option<PathBuf>,
    /// Print each setting with its value and source, run the startup checks, and exit
    ///
    /// Changes nothing, and works while the node is running: it needs no free ports and does not read the data files
    /// (see apexkv check).
    #[arg(long)]
    pub check_config: bool,
}

impl Flags {
    /// Returns the path of the root secret file, if the node has one.
    fn root_secret(&self) -> Option<PathBuf> {
        if self.root_secret_file.is_some() {
            return self.root_secret_file.clone();
        }
        let usual = self.tls_dir.as_ref()?.join(ROOT_SECRET);
        usual.exists().then_some(usual)
    }

    /// Removes the empty entries left by a trailing comma. A peer list without any address is kept so that validation
    /// rejects it. Otherwise the node would bootstrap a single-node cluster.
    fn without_empty_entries(mut self) -> Flags {
        if self.peers.iter().any(|peer| !peer.is_empty()) {
            self.peers.retain(|peer| !peer.is_empty());
        }
        self.dial.retain(|entry| !entry.trim().is_empty());
        self
    }
}

/// The role that a joining node asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum JoinAs {
    /// Become a voter once that improves fault tolerance.
    Voter,
    /// Receive all data, but never vote.
    Learner,
}

/// The default of [`Flags::replace_after`] where an unknown peer cannot pose as a replacement.
const REPLACE_AFTER: Duration = Duration::from_secs(30);

fn levels() -> impl TypedValueParser<Value = log::LevelFilter> {
    PossibleValuesParser::new(["off", "error", "warn", "info", "debug", "trace"])
        .try_map(|level| level.parse::<log::LevelFilter>())
}

/// Validated settings. Where a field has the same name as a flag, use the field: it has the default applied.
#[derive(Clone, Debug)]
pub struct Config {
    /// All flags, as given.
    pub flags: Flags,
    /// This node's id, as given.
    pub id: String,
    /// The nodes of `--peers` and this one, sorted as text.
    pub members: Vec<String>,
    /// The data directory.
    pub data_dir: PathBuf,
    /// `host:port` to listen on for peers.
    pub listen_peer: String,
    /// `host:port` to listen on for clients.
    pub listen_client: String,
    /// `host:port` to listen on for admin HTTP.
    pub listen_admin: String,
    /// See [`Flags::advertise_client`].
    pub advertise_client: String,
    /// See [`Flags::advertise_peer`].
    pub advertise_peer: String,
    /// See [`Flags::replace_after`]; `None` for never.
    pub replace_after: Option<Duration>,
    /// Addresses from `--dial`, by peer id.
    pub dial: BTreeMap<String, String>,
    /// See [`Flags::tls_mode`].
    pub tls_mode: Mode,
    /// See [`Flags::root_secret_file`].
    pub root_secret_file: Option<PathBuf>,
}

impl Config {
    /// Validates the flags and applies the defaults.
    pub fn new(flags: Flags) -> Result<Config> {
        let flags = flags.without_empty_entries();
        if flags.peers.iter().any(String::is_empty) {
            return Err(Error::Config("--peers: an address is missing; a cluster of one has no --peers".to_owned()));
        }
        let Some(id) = flags.id.clone() else { return Err(Error::Config(NO_ID.to_owned())) };
        let (host, port) = split_address(if flags.peers.contains(&id) { "--peers" } else { "--id" }, &id)?;
        let data_dir = flags.data_dir.clone().unwrap_or_else(|| default_data_dir(&id));
        // A data directory opens only under its own id, and some directories from before 0.1.0 have a wildcard address
        // as their id.
        if is_wildcard(host) && !data_dir::owns(&id, &data_dir) {
            return Err(Error::Config(format!(
                "--id {id}: other nodes cannot dial {host}; write --id NAME:{port} --listen {host}"
            )));
        }
        let client = offset_port(&id, port, CLIENT_PORT_OFFSET)?;
        let admin = offset_port(&id, port, ADMIN_PORT_OFFSET)?;
        let listen_host = match &flags.listen {
            Some(address) => listen_host(address)?,
            None => host.to_owned(),
        };
        let listen_peer = address("--listen-peer", flags.listen_peer.as_deref(), &listen_host, port)?;
        let listen_client = address("--listen-client", flags.listen_client.as_deref(), &listen_host, client)?;
        let listen_admin = address("--listen-admin", flags.listen_admin.as_deref(), &listen_host, admin)?;
        let mut listeners = vec![
            ("--listen-peer", &*listen_peer),
            ("--listen-client", &listen_client),
            ("--listen-admin", &listen_admin),
        ];
        for (flag, address) in [("--listen-redis", &flags.listen_redis), ("--listen-sentinel", &flags.listen_sentinel)]
        {
            if let Some(address) = address {
                split_address(flag, address)?;
                listeners.push((flag, address));
            }
        }
        distinct_ports(&listeners)?;
        let advertise_client = address("--advertise-client", flags.advertise_client.as_deref(), host, client)?;
        let advertise_peer = flags.advertise_peer.clone().unwrap_or_else(|| id.clone());
        split_address("--advertise-peer", &advertise_peer)?;
        let is_local_only = is_loopback(host) && is_loopback(split_address("--listen-peer", &listen_peer)?.0);
        let requires_tls = flags.tls_dir.is_some() && flags.tls_mode != Some(Mode::Allow);
        let is_safe = is_local_only || requires_tls;
        let replace_after = flags.replace_after.unwrap_or(if is_safe { REPLACE_AFTER } else { Duration::ZERO });
        check_durations(&flags)?;
        check_sizes(&flags)?;
        if flags.tls_mode.is_some() && flags.tls_dir.is_none() {
            return Err(Error::Config("--tls-mode needs --tls-dir: without it, no port speaks TLS".to_owned()));
        }
        Ok(Config {
            members: members(&id, &flags.peers, MEMBERS_MAX)?,
            dial: dial_overrides(&flags)?,
            data_dir,
            listen_peer,
            listen_client,
            listen_admin,
            advertise_client,
            advertise_peer,
            replace_after: Some(replace_after).filter(|after| !after.is_zero()),
            tls_mode: flags.tls_mode.unwrap_or(Mode::Require),
            root_secret_file: flags.root_secret(),
            id,
            flags,
        })
    }

    /// Returns the port of [`Flags::listen_sentinel`] and the Sentinel master name, if Sentinel is enabled.
    pub fn sentinel(&self) -> Option<(u16, String)> {
        let (_, port) = self.flags.listen_sentinel.as_deref()?.rsplit_once(':')?;
        Some((port.parse().ok()?, self.flags.sentinel_name.clone()))
    }

    /// Returns the storage sizes. `default_segment_bytes` is the segment size chosen when the data directory was
    /// created.
    pub fn sizes(&self, default_segment_bytes: u64) -> Sizes {
        let segment_bytes = self.flags.segment_bytes.unwrap_or(default_segment_bytes);
        Sizes {
            segment_bytes,
            retain_log_bytes: self.flags.retain_log_bytes.unwrap_or((4 * segment_bytes).min(256 << 20)),
            reserve_bytes: self.flags.reserve_bytes.unwrap_or(2 * segment_bytes),
        }
    }
}

/// Storage sizes: the operator's settings, or defaults that suit the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// See [`Flags::segment_bytes`].
    pub segment_bytes: u64,
    /// See [`Flags::retain_log_bytes`].
    pub retain_log_bytes: u64,
    /// See [`Flags::reserve_bytes`].
    pub reserve_bytes: u64,
}

pub(crate) const NO_ID: &str = "this node needs an id: --id HOST:PORT, for instance --id localhost:8001; or list all \
                                nodes with --peers, this one among them";

/// Returns `id` and `peers` (which may include `id`), sorted as text. Fails on duplicates, on nodes whose ports would
/// overlap, and on more than `max_members` nodes.
pub fn members(id: &str, peers: &[String], max_members: usize) -> Result<Vec<String>> {
    let mut members = BTreeSet::new();
    for peer in peers {
        let is_new = members.insert(peer.as_str());
        if !is_new {
            return Err(Error::Config(format!("--peers names {peer} twice; name each node once")));
        }
    }
    members.insert(id);
    let mut ports_by_host: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
    for member in &members {
        let flag = if *member == id { "--id" } else { "--peers" };
        let (host, port) = split_address(flag, member)?;
        offset_port(member, port, ADMIN_PORT_OFFSET)?;
        ports_by_host.entry(host).or_default().push(port);
    }
    for (host, ports) in &ports_by_host {
        for (at, first) in ports.iter().enumerate() {
            let overlaps = |second: &&u16| [CLIENT_PORT_OFFSET, ADMIN_PORT_OFFSET].contains(&first.abs_diff(**second));
            if let Some(second) = ports[at + 1..].iter().find(overlaps) {
                return Err(Error::Config(format!(
                    "{host}:{first} and {host}:{second} overlap: each node also uses its port + {CLIENT_PORT_OFFSET} \
                     (clients) and + {ADMIN_PORT_OFFSET} (admin); choose ports closer together"
                )));
            }
        }
    }
    if members.len() > max_members {
        return Err(Error::Config(format!(
            "--id and --peers name {} nodes; name at most {max_members}, usually 3 or 5",
            members.len()
        )));
    }
    Ok(members.into_iter().map(str::to_owned).collect())
}

fn dial_overrides(flags: &Flags) -> Result<BTreeMap<String, String>> {
    let mut overrides = BTreeMap::new();
    for entry in &flags.dial {
        let Some((id, address)) = entry.split_once('=') else {
            return Err(Error::Config(format!(
                "--dial {entry}: expected ID=HOST:PORT, for instance node2:8001=proxy:9001"
            )));
        };
        let clean = |text| input::address(text).map_err(|reason| Error::Config(format!("--dial {entry}: {reason}")));
        let id = clean(id)?;
        let address = clean(address)?;
        split_address("--dial", &address)?;
        overrides.insert(id, address);
    }
    Ok(overrides)
}

fn check_durations(flags: &Flags) -> Result<()> {
    let named = [
        ("--heartbeat-interval", flags.heartbeat_interval, Duration::from_millis(5), Duration::from_secs(10)),
        ("--election-timeout", flags.election_timeout, Duration::from_millis(20), Duration::from_secs(60)),
        ("--disk-stall-handover", flags.disk_stall_handover, Duration::from_millis(100), Duration::from_secs(600)),
        ("--request-timeout", flags.request_timeout, Duration::from_millis(10), Duration::from_secs(600)),
        ("--redis-timeout", flags.redis_timeout, Duration::from_millis(200), Duration::from_secs(600)),
    ];
    for (name, value, min, max) in named {
        if value < min || value > max {
            return Err(Error::Config(format!("{name} {value:?} is out of range; use {min:?} to {max:?}")));
        }
    }
    if flags.election_timeout < flags.heartbeat_interval * 2 {
        return Err(Error::Config(format!(
            "--election-timeout {:?} must be at least twice --heartbeat-interval {:?}, or followers would depose \
             healthy leaders",
            flags.election_timeout, flags.heartbeat_interval
        )));
    }
    Ok(())
}

fn check_sizes(flags: &Flags) -> Result<()> {
    let given = [
        ("--segment-bytes", flags.segment_bytes, 1 << 20, 1 << 30),
        ("--reserve-bytes", flags.reserve_bytes, 0, 1 << 40),
        ("--max-key-bytes", Some(flags.max_key_bytes), 1, record::MAX_KEY as u64),
        ("--max-value-bytes", Some(flags.max_value_bytes), 1, record::MAX_VALUE as u64),
        ("--max-connections", Some(flags.max_connections as u64), 1, 1_000_000),
    ];
    for (name, value, min, max) in given {
        if let Some(value) = value.filter(|value| !(min..=max).contains(value)) {
            let hint = "sizes may have a unit, for instance 64MiB";
            return Err(Error::Config(format!("{name} {value} is out of range; use {min} to {max}; {hint}")));
        }
    }
    Ok(())
}

/// Returns whether only this machine can reach `host`.
fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Returns whether `host` stands for all addresses of this machine.
fn is_wildcard(host: &str) -> bool {
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Returns the host of `--listen`, in brackets if it is an IPv6 address.
fn listen_host(address: &str) -> Result<String> {
    if address.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("[{address}]"));
    }
    if split_address("--listen", &format!("{address}:1")).is_ok() {
        return Ok(address.to_owned());
    }
    let remedy = "expected an address of this machine without a port, for instance 0.0.0.0; flags like --listen-client \
                  take a port";
    Err(Error::Config(format!("--listen {address}: {remedy}")))
}

/// Returns `data/HOST-PORT`, relative to the working directory.
fn default_data_dir(id: &str) -> PathBuf {
    PathBuf::from("data").join(folder_name(id))
}

/// Returns `HOST-PORT`, the directory name for the files of the node `id`.
pub fn folder_name(id: &str) -> String {
    id.chars().map(|c| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' }).collect()
}

/// Returns the flag's value if it is given, otherwise `host:port`.
fn address(flag: &str, given: Option<&str>, host: &str, port: u16) -> Result<String> {
    let Some(address) = given else { return Ok(format!("{host}:{port}")) };
    split_address(flag, address)?;
    Ok(address.to_owned())
}

fn distinct_ports(addresses: &[(&str, &str)]) -> Result<()> {
    for (at, (name, address)) in addresses.iter().enumerate() {
        if let Some((other, _)) = addresses[..at].iter().find(|(_, earlier)| earlier == address) {
            return Err(Error::Config(format!("{other} and {name} are both {address}; give each its own port")));
        }
    }
    Ok(())
}

fn offset_port(id: &str, port: u16, offset: u16) -> Result<u16> {
    port.checked_add(offset).ok_or_else(|| {
        Error::Config(format!(
            "{id}: port + {offset} exceeds 65535; use a peer port of at most {}",
            u16::MAX - ADMIN_PORT_OFFSET
        ))
    })
}

/// Splits `host:port`; the host may be a bracketed IPv6 address.
fn split_address<'a>(flag: &str, address: &'a str) -> Result<(&'a str, u16)> {
    let shown = if address.is_empty() { "\"\"" } else { address };
    let invalid =
        |why: &str| Error::Config(format!("{flag} {shown}: {why}; expected HOST:PORT, for instance localhost:8001"));
    let (host, port) = address.rsplit_once(':').ok_or_else(|| invalid("no port"))?;
    let bracketed = host.starts_with('[') && host.ends_with(']');
    if address.len() > ADDRESS_MAX {
        return Err(invalid("too long"));
    }
    if host.is_empty() || host.contains(char::is_whitespace) || (host.contains(':') && !bracketed) {
        return Err(invalid("not a host name or address"));
    }
    match port.parse::<u16>() {
        Ok(0) => Err(invalid("port 0 is not a fixed port")),
        Ok(port) => Ok((host, port)),
        Err(_) => Err(invalid("the port is not a number from 1 to 65535")),
    }
}

fn parse_duration(text: &str) -> std::result::Result<Duration, String> {
    if text.chars().all(|c| c.is_ascii_digit()) {
        return Err(format!("'{text}' has no unit; write {text}ms or {text}s"));
    }
    input::duration(text).map_err(|error| format!("{error}; give a number and a unit, for instance 250ms or 5s"))
}

/// Parses a duration. `0` and `none` mean disabled, and yield zero.
fn parse_optional_duration(text: &str) -> std::result::Result<Duration, String> {
    if ["0", "none"].contains(&text) { Ok(Duration::ZERO) } else { parse_duration(text) }
}

/// Parses `--slow`. The slow log keeps its threshold in 64 bits of nanoseconds.
fn parse_slow(text: &str) -> std::result::Result<Duration, String> {
    Ok(parse_optional_duration(text)?.min(Duration::from_nanos(u64::MAX)))
}

fn parse_size(text: &str) -> std::result::Result<u64, String> {
    input::binary_size(text).map_err(|error| format!("'{text}' is not a size such as 64MiB: {error}"))
}

#[cfg(test)]
mod tests;
