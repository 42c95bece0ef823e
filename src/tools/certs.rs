//! `apexkv certs`: maintains a directory with a CA and the root secret, and one subdirectory of TLS files per node or
//! user.

use super::output::{EarlyExit, ToolOutput};
use crate::config::{CLIENT_PORT_OFFSET, ROOT_SECRET, folder_name, members};
use crate::error::{Error, Result};
use crate::net::tls::ca::CERTIFICATE_TIME;
use crate::net::tls::ca_dir::{
    ca_certificate_path, load_ca, load_or_create_ca, needs_renewal, parse, root_secret, store, write,
};
use crate::net::tls::names::{hosts_of, nodes_of, parse_host};
use crate::storage::files::membership::VOTERS_MAX;
use apexkv_client::user::{ROOT, check_name};
use clap::{Args, Subcommand};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// How often `--keep-renewing` looks at the certificates.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Debug, Args)]
pub(super) struct CertsArguments {
    #[command(subcommand)]
    owner: CertsOwner,
    /// The output directory; created if missing. If it has a CA (ca.key, and ca.pem or ca.crt), that one signs
    #[arg(long, value_name = "DIR", default_value = "certs", global = true)]
    dir: PathBuf,
}

#[derive(Debug, Subcommand)]
enum CertsOwner {
    /// Create node certificates: one directory per node, to be copied to that node
    Nodes {
        /// The ids of the nodes, as in --id and --peers
        #[arg(
            value_name = "HOST:PORT",
            required = true,
            value_delimiter = ',',
            value_parser = apexkv_client::input::address
        )]
        ids: Vec<String>,
        /// Additional host name or address that clients connect to, such as a load balancer; may be repeated
        #[arg(long, value_name = "HOST", value_parser = parse_host)]
        also: Vec<String>,
        /// Keep running, and renew existing certificates 90 days before they expire; for nodes that read them in DIR
        #[arg(long)]
        keep_renewing: bool,
    },
    /// Create a client certificate for a user who logs in without a secret: a directory for --tls-dir
    User {
        /// The user name, as in apexkv-client user add NAME --no-secret
        #[arg(value_parser = user)]
        name: String,
    },
}

pub(super) fn run(arguments: &CertsArguments, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let CertsOwner::Nodes { ids, keep_renewing: true, .. } = &arguments.owner else { return issue(arguments, output) };
    loop {
        if ids.iter().any(|id| needs_renewal(&arguments.dir.join(folder_name(id)), id)) {
            // Fail if the CA is gone: no client would trust a new CA.
            load_ca(&arguments.dir)?;
            issue(arguments, output)?;
            output.flush()?;
        }
        std::thread::sleep(RENEWAL_CHECK_INTERVAL);
    }
}

/// Creates the files and prints where to copy them.
fn issue(arguments: &CertsArguments, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let dir = &arguments.dir;
    let expires_at = SystemTime::now() + CERTIFICATE_TIME;
    if let CertsOwner::Nodes { ids, .. } = &arguments.owner {
        members(&ids[0], ids, usize::MAX)?;
    }
    let (ca, certificate, is_new) = load_or_create_ca(dir)?;
    if is_new {
        output.line(&format!(
            "{}: the key of the new CA; keep it safe, and do not copy it to any node",
            dir.join("ca.key").display()
        ))?;
    }
    let earlier = existing_nodes(dir)?;
    let (ids, also) = match &arguments.owner {
        CertsOwner::Nodes { ids, also, .. } => (ids, also),
        CertsOwner::User { name } => {
            let folder = dir.join(name);
            let is_renewal = folder.join("user.pem").exists();
            store(&folder, &certificate, &ca.sign_user(name, expires_at)?, "user.key", "user.pem")?;
            output.line(&format!("{}: copy it to the applications of {name}, for --tls-dir", folder.display()))?;
            let advice = if is_renewal {
                "restart these applications; the old certificate stays valid until it expires".to_owned()
            } else {
                format!(
                    "create the user, if it is new: {} user add {name} --no-secret",
                    root_client(dir, earlier.keys().next())
                )
            };
            return output.line(&advice);
        }
    };
    // The first run for nodes creates the root secret, so that file reveals an earlier run even if the nodes'
    // directories were moved away.
    let is_first = earlier.is_empty() && !dir.join(ROOT_SECRET).exists();
    if !is_first && !dir.join(ROOT_SECRET).exists() {
        output.line(&format!(
            "warning: {} is missing, so the nodes get a new root secret; to keep theirs, copy it there from a node, and \
             run this again",
            dir.join(ROOT_SECRET).display()
        ))?;
    }
    let secret = root_secret(&dir.join(ROOT_SECRET))?;
    for id in ids {
        let folder = dir.join(folder_name(id));
        let signed = ca.sign_node(id, also, expires_at)?;
        store(&folder, &certificate, &signed, "node.key", "node.pem")?;
        write(&folder.join(ROOT_SECRET), &secret)?;
        output.line(&format!("{}: copy it to {id}", folder.display()))?;
        let hosts = hosts_of(&parse(&signed));
        let dropped = earlier.get(id).into_iter().flatten().filter(|host| !hosts.contains(host));
        let flags: String = dropped.map(|host| format!(" --also {host}")).collect();
        if !flags.is_empty() {
            output.line(&format!(
                "warning: the old certificate of {id} had more names; if clients use them, run this again with{flags}"
            ))?;
        }
    }
    let advice = if is_first { bootstrap_advice(dir, ids) } else { later_advice(dir, ids, &earlier) };
    output.lines(&advice)
}

/// The nodes that already have a directory, with the host names in their certificates.
type ExistingNodes = BTreeMap<String, Vec<String>>;

fn existing_nodes(dir: &Path) -> Result<ExistingNodes> {
    let folders = fs::read_dir(dir).map_err(Error::io(format!("list {}", dir.display())))?;
    let certificates =
        folders.flatten().filter_map(|folder| CertificateDer::from_pem_file(folder.path().join("node.pem")).ok());
    Ok(certificates.filter_map(|certificate| Some((nodes_of(&certificate).pop()?, hosts_of(&certificate)))).collect())
}

/// Returns the instructions for the first certificates of a CA.
fn bootstrap_advice(dir: &Path, ids: &[String]) -> Vec<String> {
    let (voters, others) = ids.split_at(ids.len().min(VOTERS_MAX));
    let mut lines = vec!["for a new cluster, start each node with its directory:".to_owned()];
    lines.extend(ids.iter().map(|id| start_command(dir, id, &voters.join(","))));
    if !others.is_empty() {
        lines.push(format!(
            "at most {VOTERS_MAX} nodes bootstrap a cluster; add the others: {}",
            add_command(dir, ids.first(), others)
        ));
    }
    lines.push("to move a running cluster to TLS or to a new CA, follow the steps in docs/security.md".to_owned());
    lines.push(format!("{}: copy it to a directory on each client, for --tls-dir", ca_certificate_path(dir).display()));
    let client = root_client(dir, ids.first());
    lines.push(format!(
        "{}: grants access to all data; use it to create users: {client} user add NAME",
        dir.join(ROOT_SECRET).display()
    ));
    lines
}

/// Returns the instructions for renewed certificates and for additional nodes. New nodes must list an existing member
/// in `--peers`, or they would bootstrap a second cluster.
fn later_advice(dir: &Path, ids: &[String], earlier: &ExistingNodes) -> Vec<String> {
    let (renewed, new): (Vec<String>, Vec<String>) = ids.iter().cloned().partition(|id| earlier.contains_key(id));
    let mut lines = Vec::new();
    if !renewed.is_empty() {
        let effect = "a running node loads its new files within 30 seconds; it needs no restart and no other flags";
        lines.push(format!("renewed for {}: {effect}", renewed.join(", ")));
    }
    if !new.is_empty() {
        let known: Vec<&str> = earlier.keys().map(String::as_str).take(VOTERS_MAX).collect();
        let peers = if known.is_empty() { "MEMBER".to_owned() } else { known.join(",") };
        lines.push(
            "to grow the running cluster, start each new node with its certificates and an empty data directory:"
                .to_owned(),
        );
        lines.extend(new.iter().map(|id| start_command(dir, id, &peers)));
        lines.push(format!("then add the new nodes: {}", add_command(dir, earlier.keys().next(), &new)));
        lines.push("--peers must list an existing member, or the new nodes bootstrap a second cluster".to_owned());
        lines.push(
            "if no node has been started yet, give all nodes the same --peers, with all ids, and add none".to_owned(),
        );
    }
    lines
}

fn start_command(dir: &Path, id: &str, peers: &str) -> String {
    format!(
        "  apexkv --id {} --peers {} --tls-dir {}",
        quote(id),
        quote(peers),
        quote(dir.join(folder_name(id)).display())
    )
}

fn add_command(dir: &Path, member: Option<&String>, ids: &[String]) -> String {
    format!("{} member add {}", root_client(dir, member), ids.iter().map(quote).collect::<Vec<_>>().join(" "))
}

/// Returns the start of a client command that logs in as root at `member`.
fn root_client(dir: &Path, member: Option<&String>) -> String {
    let endpoint = member.map_or_else(|| "HOST:PORT".to_owned(), |id| quote(client_address(id)));
    let secret = quote(dir.join(ROOT_SECRET).display());
    let dir = quote(dir.display());
    format!("apexkv-client --endpoints {endpoint} --tls-dir {dir} --user root --secret-file {secret}")
}

/// Quotes an argument for the shell, because paths may contain spaces and IPv6 ids contain brackets.
fn quote(word: impl ToString) -> String {
    let word = word.to_string();
    let is_plain = word.chars().all(|letter| letter.is_alphanumeric() || "-_.,:/@".contains(letter));
    if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Returns the default client address of the node `id`.
fn client_address(id: &str) -> String {
    let (host, port) = id.rsplit_once(':').unwrap_or((id, ""));
    format!("{host}:{}", port.parse().map_or(0, |port: u16| port.saturating_add(CLIENT_PORT_OFFSET)))
}

/// Parses a user name. Root is rejected, because it has no certificate.
fn user(text: &str) -> std::result::Result<String, String> {
    match check_name(text.as_bytes())? {
        ROOT => Err("root has no certificate: it logs in with the root secret file".to_owned()),
        "." | ".." => Err("the user name is also used as a directory name: choose another".to_owned()),
        name => Ok(name.to_owned()),
    }
}
