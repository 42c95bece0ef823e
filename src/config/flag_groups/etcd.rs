//! The flags of the etcd API.

use crate::config::{Config, Flags, is_loopback, parse_duration, split_address};
use crate::error::{Error, Result};
use apexkv_client::input;
use clap::Args;
use std::time::Duration;

#[derive(Args, Clone, Debug)]
pub(crate) struct EtcdFlags {
    /// Address to listen on for clients of the etcd v3 API, over gRPC and JSON, for example 0.0.0.0:2379
    ///
    /// This port shares the client port's TLS settings, users and connection limit.
    #[arg(long, value_name = "ADDR:PORT", value_parser = input::address, env = "APEXKV_LISTEN_ETCD", display_order = 8)]
    pub(super) listen_etcd: Option<String>,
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
    /// Compares, and operations in each branch, that an etcd transaction may have [default: 128]
    #[arg(
        long,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u32).range(1..=65_536),
        env = "APEXKV_MAX_TXN_OPS",
        display_order = 29
    )]
    pub(crate) max_txn_ops: Option<u32>,
    /// How long a token of the etcd API lasts at a node where it is not used [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, env = "APEXKV_AUTH_TOKEN_TTL", display_order = 14)]
    pub(crate) auth_token_ttl: Option<Duration>,
    /// Require a client certificate on the etcd port, and log it in as the user in its common name
    ///
    /// This works as in etcd, and kubeadm's certificates need this flag. Whoever can get a certificate from a CA in
    /// ca.pem can then choose to be any user but root.
    #[arg(long, env = "APEXKV_CLIENT_CERT_AUTH", value_parser = clap::builder::FalseyValueParser::new(), display_order = 14)]
    pub(crate) client_cert_auth: bool,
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

impl EtcdFlags {
    /// Returns `None` if the node has no etcd port. The flags must have been checked.
    pub(crate) fn addresses(&self, config: &Config) -> Option<EtcdAddresses> {
        let listen = self.listen_etcd.clone()?;
        let (own_host, port) = listen.rsplit_once(':')?;
        let (client_host, _) = config.advertise_client.rsplit_once(':')?;
        let derived = || format!("{}:{port}", if is_loopback(own_host) { own_host } else { client_host });
        Some(EtcdAddresses { advertise: self.advertise_etcd.clone().unwrap_or_else(derived), listen })
    }

    pub(super) fn check(&self, flags: &Flags) -> Result<()> {
        if self.auth_token_ttl.is_some_and(|ttl| ttl < Duration::from_secs(1)) {
            return Err(Error::Config("--auth-token-ttl must be at least 1s".to_owned()));
        }
        if self.client_cert_auth && flags.tls_dir.is_none() {
            return Err(Error::Config("--client-cert-auth needs --tls-dir, with the CA of the clients".to_owned()));
        }
        for (flag, address) in [("--listen-etcd", &self.listen_etcd), ("--advertise-etcd", &self.advertise_etcd)] {
            if let Some(address) = address {
                split_address(flag, address)?;
            }
        }
        if self.advertise_etcd.is_some() && self.listen_etcd.is_none() {
            return Err(Error::Config(
                "--advertise-etcd needs --listen-etcd: without it, this node does not serve the etcd API".to_owned(),
            ));
        }
        Ok(())
    }
}
