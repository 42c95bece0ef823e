//! The flags for planned stops behind a load balancer.

use crate::config::flag_groups::redis::{RedisFlags, RedisMode};
use crate::config::{Flags, is_wildcard, parse_duration, split_address};
use crate::error::{Error, Result};
use apexkv_client::input;
use clap::Args;
use std::time::Duration;

const DELAY_MAX: Duration = Duration::from_secs(3_600);

#[derive(Args, Clone, Debug)]
pub(crate) struct DrainFlags {
    /// How long a stopping node still accepts clients, while /readyz fails
    ///
    /// Set it to the time that your load balancer needs to notice. The node then closes each connection between two
    /// commands, which takes at most 5s plus --request-timeout. A second signal ends the node at once.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "0s", env = "APEXKV_DRAIN_DELAY")]
    pub(crate) drain_delay: Duration,
    /// Address of the load balancer, to which a stopping node sends Redis clients
    ///
    /// redis-py, node-redis and ioredis then change connections without an error. They keep this address, so all Redis
    /// clients must be able to use it.
    ///
    /// An idle RQ worker may afterwards log timeouts, and start jobs up to a minute late: put socket_timeout=420 in its
    /// URL, which outlasts RQ's wait of 405s. A busy node-redis client with a cache, or outside database 0, may fail
    /// its commands in flight.
    #[arg(long, value_name = "HOST:PORT", value_parser = input::address, env = "APEXKV_ADVERTISE_BALANCER")]
    pub(crate) advertise_balancer: Option<String>,
}

impl DrainFlags {
    pub(super) fn check(&self, flags: &Flags, redis: &RedisFlags) -> Result<()> {
        if self.drain_delay > DELAY_MAX {
            return Err(Error::Config("--drain-delay must be at most 1h".to_owned()));
        }
        let Some(address) = &self.advertise_balancer else { return Ok(()) };
        let (host, _) = split_address("--advertise-balancer", address)?;
        let problem = if host.contains(':') {
            "node-redis cannot read an IPv6 address; use a host name"
        } else if is_wildcard(host) {
            "clients cannot connect to this address; name the load balancer as the clients do"
        } else if redis.redis_mode == RedisMode::Cluster || flags.listen_sentinel.is_some() {
            "with --redis-mode cluster or --listen-sentinel, clients connect to the nodes themselves; remove one of the \
             flags"
        } else {
            return Ok(());
        };
        Err(Error::Config(format!("--advertise-balancer {address}: {problem}")))
    }
}
