//! Flags added after 0.1.0. Adding a field to [`Flags`] would be a breaking change, because all its fields are public.
//! These flags are read through `Settings` instead.

use crate::config::help;
use crate::config::{Config, Flags, is_loopback, is_wildcard, parse_duration, parse_size, split_address};
use crate::error::{Error, Result};
use crate::runtime::memory;
use crate::storage::index::history::HISTORY_BYTES;
use apexkv_client::input;
use clap::{Args, Command, CommandFactory, ValueEnum};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A smaller value is more likely a size that lacks its unit.
const HISTORY_BYTES_MIN: u64 = 1 << 10;
/// The default memory of the history: these bytes, but at most this part of the memory.
const PLAIN_HISTORY: (u64, u64) = (HISTORY_BYTES, 16);
const ETCD_HISTORY: (u64, u64) = (256 << 20, 8);
const COMMAND_TIMES: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(3_600);
/// With less, ordinary scripts fail.
const COMMAND_MEMORY_MIN: u64 = 1 << 20;

// No doc comment: clap would make it the description of the program.
#[derive(Args, Clone, Debug)]
pub(crate) struct AddedFlags {
    /// Address to listen on for clients of the etcd v3 API, over gRPC and JSON, for example 0.0.0.0:2379
    ///
    /// It has the TLS, the users and the connection limit of the client port.
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_ETCD", display_order = 8)]
    listen_etcd: Option<String>,
    /// Address that etcd's member list shows for this node [default: the host of --advertise-client, the port of
    /// --listen-etcd]
    ///
    /// Some clients, such as Patroni, connect to the addresses in that list. If --listen-etcd is a loopback address,
    /// that is the default.
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_parser = input::address,
        env = "APEXKV_ADVERTISE_ETCD",
        display_order = 10
    )]
    advertise_etcd: Option<String>,
    /// Address that the status pages of the other nodes link to [default: --listen-admin; for 0.0.0.0, the host of
    /// --advertise-client]
    ///
    /// Set it if browsers reach the admin port through NAT or a proxy. The port then also accepts this host name.
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_parser = input::address,
        env = "APEXKV_ADVERTISE_ADMIN",
        display_order = 10
    )]
    advertise_admin: Option<String>,
    /// Show keys, values, queues, locks and leases on the status page
    ///
    /// The browser is read-only, and obeys the permissions of the user who has logged in. Without users, everyone who
    /// reaches the admin port can read all data.
    #[arg(long, env = "APEXKV_BROWSE", value_parser = clap::builder::FalseyValueParser::new(), display_order = 10)]
    pub(super) browse: bool,
    /// The role that HELLO and INFO report to Redis clients
    ///
    /// Every node serves writes, but valkey-glide and StackExchange.Redis send none to a replica: use master if they
    /// get one address. ROLE, and raft_role in INFO, always report the Raft role. The value master cannot be combined
    /// with --listen-sentinel.
    #[arg(long, value_name = "ROLE", value_enum, default_value = "raft", env = "APEXKV_REDIS_ROLE", display_order = 7)]
    pub(super) redis_role: RedisRole,
    /// Whether this node answers the clients of Redis Cluster
    ///
    /// They connect to the addresses of --advertise-client. Plain clients work in both modes, but those that detect a
    /// cluster refuse commands with keys of different slots.
    #[arg(
        long,
        value_name = "MODE",
        value_enum,
        default_value = "standalone",
        env = "APEXKV_REDIS_MODE",
        display_order = 7
    )]
    pub(super) redis_mode: RedisMode,
    /// Free disk space kept for deletes and queue workers; 0 for none [default: 4 segments, at most 1/16 of the disk]
    ///
    /// With less free space, new jobs and plain writes are refused, so that workers can still drain their queues. Below
    /// feature level 3 the default is 0.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HEADROOM_BYTES", display_order = 26)]
    pub(super) headroom_bytes: Option<u64>,
    /// Memory for the history of changes that watches read [default: 64MiB, at most 1/16 of the memory; with
    /// --listen-etcd 256MiB, at most 1/8]
    ///
    /// A change takes 30 to 180 bytes plus its key. A watcher that falls further behind is sent all its keys again.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HISTORY_BYTES", display_order = 29)]
    history_bytes: Option<u64>,
    /// Disk space with which the history lasts until etcd's Compact, and until `backup --follow` has it; 0 for none
    /// [default: with --listen-etcd or such a backup 2GiB, at most 1/4 of the disk, twice the memory, and 256MiB on a
    /// sole voter; otherwise 0]
    ///
    /// A change counts as at least 1KiB. Beyond this size or 128 segments, and on a low disk, the oldest revisions go.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_HISTORY_DISK_BYTES", display_order = 29)]
    pub(super) history_disk_bytes: Option<u64>,
    /// CPU time that one command, transaction or script may take [default: 30s]
    ///
    /// One that takes longer ends without effect. Plain reads and writes, and etcd calls, go on while it runs.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, env = "APEXKV_COMMAND_TIME", display_order = 29)]
    pub(super) command_time: Option<Duration>,
    /// Memory that one command, transaction or script may take [default: 1/8 of the memory, at least 384MiB]
    ///
    /// It holds the keys, changes, Lua values, messages and reply. One that needs more, or more than the node has free,
    /// ends without effect.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, env = "APEXKV_COMMAND_MEMORY", display_order = 29)]
    pub(super) command_memory: Option<u64>,
    /// Compares, and operations in each branch, that an etcd transaction may have [default: 128]
    #[arg(
        long,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u32).range(1..=65_536),
        env = "APEXKV_MAX_TXN_OPS",
        display_order = 29
    )]
    pub(super) max_txn_ops: Option<u32>,
    /// How long a token of the etcd API lasts at a node where it is not used [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, env = "APEXKV_AUTH_TOKEN_TTL", display_order = 14)]
    pub(super) auth_token_ttl: Option<Duration>,
    /// Require a client certificate on the etcd port, and log it in as the user in its common name
    ///
    /// As in etcd; kubeadm's certificates need it. Whoever can get a certificate from a CA in ca.pem can then choose
    /// to be any user but root.
    #[arg(long, env = "APEXKV_CLIENT_CERT_AUTH", value_parser = clap::builder::FalseyValueParser::new(), display_order = 14)]
    pub(super) client_cert_auth: bool,
    /// Members that may change to a certificate without their node URI
    ///
    /// Once a member has shown its URI, a certificate without it is refused, because it may be that of another service
    /// on the same host. Set this on all nodes until they have seen the new certificate.
    #[arg(
        long,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        value_parser = input::address,
        env = "APEXKV_TLS_ALLOW_WITHOUT_URI",
        display_order = 14
    )]
    pub(super) tls_allow_without_uri: Vec<String>,
}

/// The values of `--redis-role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum RedisRole {
    /// The leader is the master, all other nodes are replicas
    Raft,
    /// Every node is a master
    Master,
}

/// The values of `--redis-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum RedisMode {
    /// CLUSTER commands fail
    Standalone,
    /// One shard, whose primary is the leader
    Cluster,
}

/// The addresses of a node's etcd port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EtcdAddresses {
    pub(crate) listen: String,
    pub(crate) advertise: String,
}

impl EtcdAddresses {
    /// Returns the URL at which clients reach the node that has this `config`.
    pub(crate) fn url(&self, config: &Config) -> String {
        format!("{}://{}", if config.flags.tls_dir.is_some() { "https" } else { "http" }, self.advertise)
    }
}

impl AddedFlags {
    /// Returns `None` if the node has no etcd port. The flags must have been checked.
    pub(super) fn etcd(&self, config: &Config) -> Option<EtcdAddresses> {
        let listen = self.listen_etcd.clone()?;
        let (own_host, port) = listen.rsplit_once(':')?;
        let (client_host, _) = config.advertise_client.rsplit_once(':')?;
        let derived = || format!("{}:{port}", if is_loopback(own_host) { own_host } else { client_host });
        Some(EtcdAddresses { advertise: self.advertise_etcd.clone().unwrap_or_else(derived), listen })
    }

    /// Returns where browsers reach the admin port. Returns `None` if it is only local while the cluster is not: a link
    /// to it would lead to the browser's own machine.
    pub(super) fn admin_address(&self, config: &Config) -> Option<String> {
        if self.advertise_admin.is_some() {
            return self.advertise_admin.clone();
        }
        let (host, port) = config.listen_admin.rsplit_once(':')?;
        if is_wildcard(host) {
            let (client_host, _) = config.advertise_client.rsplit_once(':')?;
            return Some(format!("{client_host}:{port}"));
        }
        if is_loopback(host) {
            let (own_host, _) = config.id.rsplit_once(':')?;
            if !is_loopback(own_host) {
                return None;
            }
        }
        Some(config.listen_admin.clone())
    }

    pub(super) fn history_bytes(&self) -> u64 {
        let (bytes, divisor) = if self.listen_etcd.is_some() { ETCD_HISTORY } else { PLAIN_HISTORY };
        self.history_bytes.unwrap_or_else(|| bytes.min(memory::size() / divisor))
    }

    /// Checks these flags against the others.
    pub(super) fn check(&self, flags: &Flags) -> Result<()> {
        if self.command_time.is_some_and(|time| !COMMAND_TIMES.contains(&time)) {
            return Err(Error::Config("--command-time must be between 1ms and 1h".to_owned()));
        }
        if self.auth_token_ttl.is_some_and(|ttl| ttl < Duration::from_secs(1)) {
            return Err(Error::Config("--auth-token-ttl must be at least 1s".to_owned()));
        }
        if self.client_cert_auth && flags.tls_dir.is_none() {
            return Err(Error::Config("--client-cert-auth needs --tls-dir, with the CA of the clients".to_owned()));
        }
        let sizes = [
            ("--history-bytes", self.history_bytes, HISTORY_BYTES_MIN),
            ("--history-disk-bytes", self.history_disk_bytes.filter(|bytes| *bytes > 0), HISTORY_BYTES_MIN),
            ("--command-memory", self.command_memory, COMMAND_MEMORY_MIN),
        ];
        for (flag, bytes, minimum) in sizes {
            if let Some(bytes) = bytes.filter(|bytes| *bytes < minimum) {
                let remedy = "sizes may have a unit, for instance 64MiB";
                return Err(Error::Config(format!("{flag} {bytes} is too small; use at least {minimum}; {remedy}")));
            }
        }
        let addresses = [
            ("--listen-etcd", &self.listen_etcd),
            ("--advertise-etcd", &self.advertise_etcd),
            ("--advertise-admin", &self.advertise_admin),
        ];
        for (flag, address) in addresses {
            if let Some(address) = address {
                split_address(flag, address)?;
            }
        }
        for id in self.tls_allow_without_uri.iter().filter(|id| !id.is_empty()) {
            split_address("--tls-allow-without-uri", id)?;
        }
        if self.advertise_etcd.is_some() && self.listen_etcd.is_none() {
            return Err(Error::Config(
                "--advertise-etcd needs --listen-etcd: without it, this node does not serve the etcd API".to_owned(),
            ));
        }
        if self.redis_role == RedisRole::Master && flags.listen_sentinel.is_some() {
            return Err(Error::Config(
                "--redis-role master cannot be combined with --listen-sentinel, whose clients find the leader by its \
                 role; remove one of the two: with --redis-role master, clients can connect to any node and need no \
                 Sentinel"
                    .to_owned(),
            ));
        }
        Ok(())
    }
}

/// Returns all listen addresses with their flags. The first three are for peers, clients and admin HTTP.
pub(crate) fn listen_addresses<'a>(
    config: &'a Config,
    etcd: Option<&'a EtcdAddresses>,
) -> Vec<(&'static str, &'a str)> {
    let all = [
        ("--listen-peer", Some(&config.listen_peer)),
        ("--listen-client", Some(&config.listen_client)),
        ("--listen-admin", Some(&config.listen_admin)),
        ("--listen-redis", config.flags.listen_redis.as_ref()),
        ("--listen-sentinel", config.flags.listen_sentinel.as_ref()),
        ("--listen-etcd", etcd.map(|etcd| &etcd.listen)),
    ];
    all.into_iter().filter_map(|(flag, name)| Some((flag, name?.as_str()))).collect()
}

/// Returns the server's command line definition, with all flags.
pub(crate) fn server_command() -> Command {
    // The overview is also part of `-h`.
    let template = format!("{}\n\n{{all-args}}{{after-help}}", help::OVERVIEW);
    help::group_flags(with_added_flags(Flags::command()))
        .long_about(help::OVERVIEW)
        .help_template(template)
        .after_help(help::SOURCES)
}

/// Adds these flags to a command that was built from [`Flags`] alone.
pub(super) fn with_added_flags(command: Command) -> Command {
    let has_them = command.get_groups().any(|group| Some(group.get_id()) == AddedFlags::group_id().as_ref());
    if has_them { command } else { AddedFlags::augment_args(command) }
}
