//! Checks of the node itself: its name, ports, certificates, and what it reports while it runs.

use super::finding::DoctorFinding;
use super::peers::get;
use crate::config::flag_groups::etcd::EtcdAddresses;
use crate::config::flag_groups::listen_addresses;
use crate::config::{Config, own_id, preflight, protection};
use crate::net::accept::{all_families, is_foreign, try_address};
use crate::net::tls::Tls;
use std::io::ErrorKind;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

fn addresses(id: &str) -> std::io::Result<Vec<IpAddr>> {
    Ok(id.to_socket_addrs()?.map(|address| address.ip()).collect())
}

/// Checks that other machines can reach this node by its name.
pub(super) fn name(config: &Config) -> Vec<DoctorFinding> {
    let id = &config.id;
    let own = match addresses(id) {
        Ok(own) => own,
        Err(error) => {
            return vec![DoctorFinding::bad(format!(
                "name: {id} does not resolve ({error}): add it to DNS or /etc/hosts, or correct --id"
            ))];
        }
    };
    let members: Vec<IpAddr> = config.members.iter().filter_map(|member| addresses(member).ok()).flatten().collect();
    // Do not complain if the operator chose the listen address explicitly.
    if config.listen_peer == *id
        && let Some(reason) = own_id::unreachable(id, &own, &members)
    {
        return vec![DoctorFinding::bad(format!("name: {reason}"))];
    }
    let own: Vec<String> = own.iter().map(IpAddr::to_string).collect();
    vec![DoctorFinding::good(format!("name: this node is {id}, which resolves to {}", own.join(" and ")))]
}

/// Checks that the data directory does not belong to another node. An unreadable directory is reported by
/// `disk::directory`.
pub(super) fn owner(config: &Config) -> Vec<DoctorFinding> {
    preflight::other_owner(config).into_iter().map(DoctorFinding::bad).collect()
}

/// Checks that this node can listen on its ports.
pub(super) fn ports(config: &Config, etcd: Option<&EtcdAddresses>) -> Vec<DoctorFinding> {
    let process = find_process(config);
    let ports = listen_addresses(config, etcd);
    let mut findings: Vec<DoctorFinding> = ports.iter().flat_map(|(flag, name)| port(flag, name, process)).collect();
    if let Err(error) = preflight::distinct_sockets(config, etcd) {
        findings.push(DoctorFinding::bad(format!("ports: {error}")));
    }
    if !findings.is_empty() {
        return findings;
    }
    vec![match process {
        NodeProcess::Answering(id) => {
            DoctorFinding::good(format!("ports: this node is already running, as process {id}"))
        }
        NodeProcess::Silent(id) => DoctorFinding::warning(format!(
            "ports: process {id} runs on this node's data directory, but gives no status at {}: it may be starting, \
             slow or paused; read its log, and run this command again",
            config.listen_admin
        )),
        NodeProcess::Absent | NodeProcess::Unknown => {
            let mut numbers: Vec<&str> = ports.iter().filter_map(|(_, name)| name.rsplit(':').next()).collect();
            let last = numbers.pop().unwrap_or_default();
            DoctorFinding::good(format!("ports: {} and {last} are free", numbers.join(", ")))
        }
    }]
}

/// Checks the node's TLS files and its root secret.
pub(super) fn certificates(config: &Config, etcd: Option<&EtcdAddresses>) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    if let Some(open) = protection::open_port(config, etcd) {
        findings.push(match protection::check_ports(config, etcd) {
            Ok(()) => DoctorFinding::warning(format!(
                "protection: other machines can reach {open} without TLS or without authentication (--insecure)"
            )),
            Err(error) => DoctorFinding::bad(format!("protection: {error}")),
        });
    }
    if let Some(directory) = &config.flags.tls_dir {
        let opened =
            Tls::open(directory, &config.id, config.tls_mode, &Arc::default()).map_err(|error| error.to_string());
        let warnings = opened.as_ref().map_or(Vec::new(), |tls| tls.warnings());
        let files = match opened.and_then(|tls| tls.valid_until()) {
            Ok(_) => DoctorFinding::good(format!("TLS: the files in {} are valid", directory.display())),
            Err(reason) if config.members.len() > 1 => {
                DoctorFinding::bad(format!("TLS: {reason}; the other nodes are tested once this is fixed"))
            }
            Err(reason) => DoctorFinding::bad(format!("TLS: {reason}")),
        };
        findings.push(files);
        findings.extend(warnings.into_iter().map(|text| DoctorFinding::warning(format!("TLS: {text}"))));
    }
    if let Err(error) = preflight::root_secret(config) {
        findings.push(DoctorFinding::bad(format!("users: {error}")));
    }
    findings
}

/// Checks the running node's forwarding link to the leader. This queries the node's STATUS, because no other process
/// may open such a link.
pub(super) fn forwarding(config: &Config) -> Vec<DoctorFinding> {
    let Some(status) = running_status(config) else { return Vec::new() };
    let text = |key: &str| status["forward"][key].as_str().unwrap_or_default();
    let leader = text("leader");
    let cause = text("cause");
    vec![match text("state") {
        "up" => DoctorFinding::good(format!("forwarding: the link to the leader {leader} is open")),
        "unsupported" => DoctorFinding::good(format!(
            "forwarding: the leader {leader} runs 0.1.0, so requests go to its client port"
        )),
        "down" => DoctorFinding::bad(format!(
            "forwarding: no link to the leader {leader} ({cause}), so this node cannot serve Redis or etcd clients: \
             let each proxy and firewall on the way to the leader's peer port pass several long-lived connections from \
             this node, and read the leader's log"
        )),
        _ => return Vec::new(),
    }]
}

/// Passes on the problems that the running node reports, except for those that have a check of their own.
pub(super) fn problems(config: &Config) -> Vec<DoctorFinding> {
    let Some(status) = running_status(config) else { return Vec::new() };
    let Some(problems) = status["problems"].as_array() else {
        // Releases up to 0.2.0 name only one.
        return Vec::from_iter(status["trouble"].as_str().map(|text| DoctorFinding::warning(format!("node: {text}"))));
    };
    let finding = |problem: &serde_json::Value| {
        let cause = problem["cause"].as_str().filter(|cause| !["forwarding", "certificate"].contains(cause))?;
        let find = if problem["severity"] == "critical" { DoctorFinding::bad } else { DoctorFinding::warning };
        Some(find(format!("{cause}: {}", problem["text"].as_str()?)))
    };
    problems.iter().filter_map(finding).collect()
}

/// Checks one listen address by the same rules as the server's `addresses::listen`. If the node is running, ports in
/// use are its own.
fn port(flag: &str, name: &str, process: NodeProcess) -> Vec<DoctorFinding> {
    let Ok(addresses) = name.to_socket_addrs() else {
        return vec![DoctorFinding::bad(format!(
            "ports: {name} does not resolve: name an address of this machine with {flag}"
        ))];
    };
    let mut findings = Vec::new();
    let mut foreign = Vec::new();
    let mut local = false;
    for address in all_families(addresses.collect()) {
        match try_address(address) {
            Ok(()) => local = true,
            Err(error) if process.id().is_some() && error.kind() == ErrorKind::AddrInUse => local = true,
            Err(error) if is_foreign(&error) => foreign.push(address.ip()),
            Err(error) => {
                local = true;
                findings.push(DoctorFinding::bad(match error.kind() {
                    ErrorKind::AddrInUse if process == NodeProcess::Unknown => {
                        format!("ports: {address} is in use, perhaps by this node: run this command as the node's user")
                    }
                    ErrorKind::AddrInUse => {
                        format!(
                            "ports: another process listens on {address}: stop it, or choose another port with {flag}"
                        )
                    }
                    _ => format!(
                        "ports: this user cannot listen on {address} ({error}): choose another port with {flag}"
                    ),
                }));
            }
        }
    }
    // Local names often resolve to ::1 even where IPv6 is disabled, so ignore loopback addresses.
    let misleads = foreign.iter().any(|address| !address.is_loopback());
    let foreign: Vec<String> = foreign.iter().map(IpAddr::to_string).collect();
    let foreign = foreign.join(" and ");
    if !local {
        let remedy = format!("name a local address with {flag}");
        findings.push(DoctorFinding::bad(format!("ports: {name} resolves to {foreign}, not this machine: {remedy}")));
    } else if misleads {
        let remedy = "correct DNS or /etc/hosts, or others may try it first";
        findings.push(DoctorFinding::warning(format!(
            "ports: {name} also resolves to {foreign}, which is not this machine: {remedy}"
        )));
    }
    findings
}

/// Returns the node's process id, if it is running on this data directory.
pub(super) fn running_process(config: &Config) -> Option<u64> {
    find_process(config).id()
}

/// The process that runs on the data directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeProcess {
    Answering(u64),
    /// It holds the directory's lock, but has not sent its STATUS in time.
    Silent(u64),
    Absent,
    /// No node has answered, and this user may not read the lock file.
    Unknown,
}

impl NodeProcess {
    fn id(self) -> Option<u64> {
        match self {
            NodeProcess::Answering(id) | NodeProcess::Silent(id) => Some(id),
            NodeProcess::Absent | NodeProcess::Unknown => None,
        }
    }
}

fn find_process(config: &Config) -> NodeProcess {
    if let Some(id) = running_status(config).and_then(|status| status["pid"].as_u64()) {
        return NodeProcess::Answering(id);
    }
    match lock_holder(&config.data_dir.join("lock")) {
        Ok(Some(id)) => NodeProcess::Silent(id),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => NodeProcess::Unknown,
        Ok(None) | Err(_) => NodeProcess::Absent,
    }
}

/// Returns the process that the lock file names, if that process still holds the lock. Trying the lock instead could
/// keep a node from starting.
fn lock_holder(file: &Path) -> std::io::Result<Option<u64>> {
    let written = std::fs::read_to_string(file)?;
    let id = written.trim();
    // The device is not compared, because btrfs and overlayfs give `stat` another number.
    let inode = format!(":{}", std::fs::metadata(file)?.ino());
    let is_held = std::fs::read_to_string("/proc/locks")?.lines().any(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        matches!(fields[..], [_, "FLOCK", _, "WRITE", holder, place, ..] if holder == id && place.ends_with(&inode))
    });
    Ok(if is_held { id.parse().ok() } else { None })
}

/// Returns the node's STATUS, if it is running on this data directory.
fn running_status(config: &Config) -> Option<serde_json::Value> {
    let (_, status) = get(config, &config.id, &config.listen_admin, "/status")?;
    let status: serde_json::Value = serde_json::from_str(&status).ok()?;
    if status["id"] != *config.id {
        return None;
    }
    let process = status["pid"].as_u64()?;
    // A node writes its process id into its directory's lock file.
    match std::fs::read_to_string(config.data_dir.join("lock")) {
        Ok(owner) => (owner.trim() == process.to_string()).then_some(status),
        Err(error) => (error.kind() == ErrorKind::PermissionDenied).then_some(status),
    }
}
