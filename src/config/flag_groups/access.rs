//! The flags that say how browsers and other members may reach a node.

use crate::config::{Config, is_loopback, is_wildcard, split_address};
use crate::error::Result;
use apexkv_client::input;
use clap::Args;

#[derive(Args, Clone, Debug)]
pub(crate) struct AccessFlags {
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
    pub(crate) browse: bool,
    /// Members that may change to a certificate without their node URI
    ///
    /// Once a member has shown its URI, a certificate without the URI is refused, because that certificate may belong
    /// to another service on the same host. Set this on all nodes until they have seen the new certificate.
    #[arg(
        long,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        value_parser = input::address,
        env = "APEXKV_TLS_ALLOW_WITHOUT_URI",
        display_order = 14
    )]
    pub(crate) tls_allow_without_uri: Vec<String>,
}

impl AccessFlags {
    /// Returns where browsers reach the admin port. Returns `None` if it is only local while the cluster is not: a link
    /// to it would lead to the browser's own machine.
    pub(crate) fn admin_address(&self, config: &Config) -> Option<String> {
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

    pub(super) fn check(&self) -> Result<()> {
        if let Some(address) = &self.advertise_admin {
            split_address("--advertise-admin", address)?;
        }
        for id in self.tls_allow_without_uri.iter().filter(|id| !id.is_empty()) {
            split_address("--tls-allow-without-uri", id)?;
        }
        Ok(())
    }
}
