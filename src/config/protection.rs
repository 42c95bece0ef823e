//! Secure by default: a node that other machines can reach must have TLS and users, unless the operator passes
//! `--insecure`.

use crate::config::flag_groups::etcd::EtcdAddresses;
use crate::config::flag_groups::listen_addresses;
use crate::config::{Config, folder_name};
use crate::error::{Error, Result};
use std::net::ToSocketAddrs;

/// If the node lacks TLS or users, returns the first listen address that other machines can reach. A name that does not
/// resolve yet is treated as reachable.
pub fn open_address(config: &Config) -> Option<&str> {
    open_port(config, None)
}

/// Like [`open_address`], for all ports. A [`Config`] does not have the etcd port.
pub(crate) fn open_port<'a>(config: &'a Config, etcd: Option<&'a EtcdAddresses>) -> Option<&'a str> {
    if config.flags.tls_dir.is_some() && config.root_secret_file.is_some() {
        return None;
    }
    let is_loopback = |name: &str| {
        name.to_socket_addrs().is_ok_and(|mut found| found.all(|address| address.ip().to_canonical().is_loopback()))
    };
    listen_addresses(config, etcd).into_iter().map(|(_, name)| name).find(|name| !is_loopback(name))
}

/// Fails if there is an [`open_address`] and `--insecure` is not set. The error lists the commands that fix it. Touches
/// none of the node's files.
pub fn check(config: &Config) -> Result<()> {
    check_ports(config, None)
}

/// Like [`check`], for all ports.
pub(crate) fn check_ports(config: &Config, etcd: Option<&EtcdAddresses>) -> Result<()> {
    let Some(open) = open_port(config, etcd) else { return Ok(()) };
    if config.flags.insecure {
        log::warn!(
            target: "insecure",
            "other machines can reach {open}, and --insecure lets them in without TLS or without a login"
        );
        return Ok(());
    }
    let others: Vec<&str> = config.members.iter().filter(|member| **member != config.id).map(String::as_str).collect();
    let peers = if others.is_empty() { String::new() } else { format!(" --peers {}", others.join(",")) };
    let lacks = match config.flags.tls_dir {
        None => "--tls-dir",
        Some(_) => "the root secret (--root-secret-file, or root.secret in --tls-dir)",
    };
    Err(Error::Config(format!(
        "other machines can reach {open}, so this node needs TLS and users, and lacks {lacks}. Two commands set up \
         both; if the cluster has certificates already, run the first one where its ca.key is:\n  apexkv certs nodes \
         {}\n  apexkv --id {}{peers} --tls-dir certs/{}\nOn a trusted network, --insecure starts it without them",
        config.members.join(" "),
        config.id,
        folder_name(&config.id),
    )))
}
