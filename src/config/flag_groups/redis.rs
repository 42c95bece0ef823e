//! How a node behaves towards Redis clients.

use crate::config::{Flags, parse_optional_duration};
use crate::error::{Error, Result};
use clap::{Args, ValueEnum};
use std::time::Duration;

#[derive(Args, Clone, Debug)]
pub(crate) struct RedisFlags {
    /// The role that HELLO and INFO report to Redis clients
    ///
    /// Every node serves writes, but valkey-glide and StackExchange.Redis send none to a replica: use master if they
    /// get one address. ROLE, and raft_role in INFO, always report the Raft role. The value master cannot be combined
    /// with --listen-sentinel.
    #[arg(long, value_name = "ROLE", value_enum, default_value = "raft", env = "APEXKV_REDIS_ROLE", display_order = 7)]
    pub(crate) redis_role: RedisRole,
    /// Whether this node answers the clients of Redis Cluster
    ///
    /// Such clients connect to the addresses of --advertise-client. Plain clients work in both modes, but libraries
    /// that detect a cluster refuse commands with keys of different slots.
    #[arg(
        long,
        value_name = "MODE",
        value_enum,
        default_value = "standalone",
        env = "APEXKV_REDIS_MODE",
        display_order = 7
    )]
    pub(crate) redis_mode: RedisMode,
    /// The longest outage that the TTLs of Redis commands count; 0 to let them pause in every outage
    ///
    /// After a longer outage, keys keep the time that they had left. This bounds the loss if most nodes start with a
    /// clock that is ahead. Leases and native TTLs always pause.
    #[arg(
        long,
        value_name = "DURATION",
        value_parser = parse_optional_duration,
        default_value = "7d",
        env = "APEXKV_TTL_OUTAGE_MAX",
        display_order = 7
    )]
    pub(crate) ttl_outage_max: Duration,
}

/// The values of `--redis-role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RedisRole {
    /// The leader is the master, all other nodes are replicas
    Raft,
    /// Every node is a master
    Master,
}

/// The values of `--redis-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RedisMode {
    /// CLUSTER commands fail
    Standalone,
    /// One shard, whose primary is the leader
    Cluster,
}

impl RedisFlags {
    pub(super) fn check(&self, flags: &Flags) -> Result<()> {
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
