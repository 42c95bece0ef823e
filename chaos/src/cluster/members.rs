//! Configuration of the nodes of a local cluster: ids, addresses, data directories and command lines. Starts no node.

use crate::arguments::{ADMIN_PORT_OFFSET, CLIENT_PORT_OFFSET, ETCD_PORT_OFFSET};
use crate::error::Error;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable for the server's `--browse`.
pub(crate) const BROWSE_VARIABLE: &str = "APEXKV_BROWSE";

/// The settings of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig {
    /// Host of all its addresses.
    pub(crate) host: String,
    /// Peer port. The client and admin ports are derived from it.
    pub(crate) port: u16,
    /// Its data directory.
    pub(crate) data_dir: PathBuf,
    /// The ids of the other nodes.
    pub(crate) peers: Vec<String>,
    /// Addresses at which it dials other nodes, by node id. A node that is not listed is dialed at its id.
    pub(crate) dial: Vec<(String, SocketAddr)>,
    /// Directory with its certificate, if it uses TLS.
    pub(crate) tls_dir: Option<PathBuf>,
    /// Whether it serves the etcd API.
    pub(crate) serves_etcd: bool,
    /// Whether its status page has the data browser.
    pub(crate) is_browsable: bool,
    /// Extra arguments for the server.
    pub(crate) flags: Vec<String>,
}

impl NodeConfig {
    /// Returns the node id, which is also the peer address.
    pub(crate) fn id(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the client address.
    pub(crate) fn client(&self) -> String {
        format!("{}:{}", self.host, self.port + CLIENT_PORT_OFFSET)
    }

    /// Returns the address of the admin port, which serves the status page.
    pub(crate) fn admin(&self) -> String {
        format!("{}:{}", self.host, self.port + ADMIN_PORT_OFFSET)
    }

    /// Returns the address of the etcd port, if it has one.
    pub(crate) fn etcd(&self) -> Option<String> {
        self.serves_etcd.then(|| format!("{}:{}", self.host, self.port + ETCD_PORT_OFFSET))
    }

    /// Returns the node's ports, each with its name.
    pub(crate) fn ports(&self) -> Vec<(u16, &'static str)> {
        let mut ports = vec![
            (self.port, "peer"),
            (self.port + CLIENT_PORT_OFFSET, "client"),
            (self.port + ADMIN_PORT_OFFSET, "admin"),
        ];
        if self.serves_etcd {
            ports.push((self.port + ETCD_PORT_OFFSET, "etcd"));
        }
        ports
    }

    /// Returns the server's arguments.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["--id".into(), self.id().into()];
        if !self.peers.is_empty() {
            arguments.extend(["--peers".into(), self.peers.join(",").into()]);
        }
        arguments.extend(["--data-dir".into(), self.data_dir.clone().into()]);
        for (id, address) in &self.dial {
            arguments.extend(["--dial".into(), format!("{id}={address}").into()]);
        }
        if let Some(address) = self.etcd() {
            arguments.extend(["--listen-etcd".into(), address.into()]);
        }
        arguments.extend(self.flags.iter().map(OsString::from));
        if let Some(dir) = &self.tls_dir {
            arguments.extend(["--tls-dir".into(), dir.into()]);
        }
        arguments
    }

    /// Returns the server's settings that are variables instead of flags, because release 0.1.0 would refuse the flags.
    pub(crate) fn variables(&self) -> Vec<(&'static str, &'static str)> {
        if self.is_browsable { vec![(BROWSE_VARIABLE, "true")] } else { Vec::new() }
    }

    /// Returns the shell command that starts the node.
    pub(crate) fn command_line(&self, server: &Path) -> String {
        let mut words: Vec<String> = self.variables().iter().map(|(name, value)| format!("{name}={value}")).collect();
        words.push(quote(&server.to_string_lossy()));
        words.extend(self.arguments().iter().map(|argument| quote(&argument.to_string_lossy())));
        words.join(" ")
    }
}

/// Quotes an argument for a shell.
pub(crate) fn quote(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./,:=+@%".contains(&byte);
    if !word.is_empty() && word.bytes().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Returns one configuration per peer port, with data directories under `data_dir`.
pub(crate) fn members(host: &str, ports: &[u16], data_dir: &Path) -> Vec<NodeConfig> {
    let id = |port: &u16| format!("{host}:{port}");
    let member = |port: &u16| NodeConfig {
        host: host.to_owned(),
        port: *port,
        data_dir: data_dir.join(format!("{host}-{port}")),
        peers: ports.iter().filter(|other| *other != port).map(id).collect(),
        dial: Vec::new(),
        tls_dir: None,
        serves_etcd: false,
        is_browsable: false,
        flags: Vec::new(),
    };
    ports.iter().map(member).collect()
}

/// Generates certificates in `folder` with `apexkv certs` and sets each node's `tls_dir`. Returns the TLS directory for
/// clients.
pub(crate) fn generate_certificates(
    server: &Path,
    members: &mut [NodeConfig],
    folder: &Path,
) -> Result<PathBuf, Error> {
    let certs = folder.join("certs");
    let ids = members.iter().map(NodeConfig::id);
    let made = Command::new(server).args(["certs", "nodes"]).args(ids).arg("--dir").arg(&certs).output();
    let made = made.map_err(|error| Error::local("generate certificates", error))?;
    if !made.status.success() {
        return Err(Error::Failed(format!(
            "cannot generate certificates: {}",
            String::from_utf8_lossy(&made.stderr).trim()
        )));
    }
    for member in members {
        member.tls_dir = Some(certs.join(format!("{}-{}", member.host, member.port)));
    }
    Ok(certs)
}

/// Returns the path of the server binary: `named`, or else `apexkv` in the directory of this executable.
pub(crate) fn server_binary(named: Option<&Path>) -> Result<PathBuf, Error> {
    let own = std::env::current_exe().map_err(|error| Error::local("find the path of apexkv-chaos", error))?;
    let path = named.map_or_else(|| own.with_file_name("apexkv"), Path::to_owned);
    // A node's command line must not depend on the working directory of this process.
    let path = std::path::absolute(&path).map_err(|error| Error::local(format!("find {}", path.display()), error))?;
    if rustix::fs::access(&path, rustix::fs::Access::EXEC_OK).is_err() || !path.is_file() {
        let remedy = "build it with `make build`, or name it with --server";
        return Err(Error::Usage(format!("there is no server binary at {}: {remedy}", path.display())));
    }
    Ok(path)
}

#[cfg(test)]
mod tests;
