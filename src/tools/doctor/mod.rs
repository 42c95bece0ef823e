//! `apexkv doctor`: checks everything that a node with these settings depends on, before it starts or while it runs. It
//! changes nothing, leaves no files, and finishes within seconds even if a disk, a peer or DNS hangs.
//!
//! | file | checks |
//! |---|---|
//! | `node` | the node's name, ports and certificates; its forwarding link and its problems, if it is running |
//! | `peers` | the other nodes: connection, protocol version, clock |
//! | `disk` | the data directory, its file system, fsync latency |
//! | `machine` | memory, and the limits on files, threads and memory maps |
//! | `finding` | (a line of the report) |

mod disk;
mod finding;
mod machine;
mod node;
mod peers;

use super::{EarlyExit, ToolOutput};
use crate::config::flag_groups::etcd::EtcdAddresses;
use crate::config::flag_groups::server_command;
use crate::config::sources::{Settings, misspelt_variables};
use crate::config::{Config, preflight};
use crate::error::Result;
use crate::runtime::threads::spawn;
use finding::{DoctorFinding, Severity};
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Timeout for determining the node's id, which may need DNS, and then again for all checks together.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Prints one line per finding, then a summary. `arguments` are the server's arguments.
pub(super) fn run(arguments: Vec<OsString>, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let read = move || -> Result<_> {
        let settings = Settings::read(arguments)?.or_setup(&server_command())?;
        let config = settings.own()?;
        let warnings = preflight::warnings(&settings);
        Ok((config, warnings, settings))
    };
    let findings = match RunningCheck::start("the settings", read)?.wait(Instant::now() + TIMEOUT) {
        Ok(Ok((config, warnings, settings))) => {
            settings.groups().limits.state_memory();
            let etcd = settings.etcd(&config);
            let warnings = misspelt_variables()
                .into_iter()
                .chain(warnings)
                .map(|text| DoctorFinding::warning(format!("settings: {text}")));
            let awaits_setup = settings.setup.is_some_and(|setup| setup.has_tls && !setup.tls_dir().exists());
            warnings.chain(run_checks(&Arc::new(config), etcd.as_ref(), awaits_setup)?).collect()
        }
        Ok(Err(error)) => vec![DoctorFinding::bad(format!("settings: {error}"))],
        Err(late) => vec![late],
    };
    for finding in &findings {
        output.line(&finding.to_string())?;
    }
    let worst = findings.iter().map(|finding| finding.severity).max();
    output.line(match worst {
        Some(Severity::Bad) => {
            "This node is not ready to run: fix the problems marked [-], then run this command again."
        }
        Some(Severity::Warning) => "This node can run: address the warnings marked [!] when you have time.",
        _ => "All checks passed: this node can run with these settings.",
    })?;
    if worst == Some(Severity::Bad) { Err(EarlyExit::ChecksFailed) } else { Ok(()) }
}

/// Runs all checks in parallel. A node that `awaits_setup` has no certificates yet.
fn run_checks(config: &Arc<Config>, etcd: Option<&EtcdAddresses>, awaits_setup: bool) -> Result<Vec<DoctorFinding>> {
    let check = |what: &str, run: fn(&Config) -> Vec<DoctorFinding>| {
        let config = Arc::clone(config);
        RunningCheck::start(what, move || run(&config))
    };
    let check_ports = |what: &str, run: fn(&Config, Option<&EtcdAddresses>) -> Vec<DoctorFinding>| {
        let config = Arc::clone(config);
        let etcd = etcd.cloned();
        RunningCheck::start(what, move || run(&config, etcd.as_ref()))
    };
    let certificates = if awaits_setup {
        check("the certificates", |_| vec![DoctorFinding::good("TLS: the first start creates the files".to_owned())])?
    } else {
        check_ports("the certificates", node::certificates)?
    };
    let mut checks = vec![
        check("the name of this node", node::name)?,
        check_ports("the ports", node::ports)?,
        certificates,
        check("the forwarding link", node::forwarding)?,
        check("the running node", node::problems)?,
        check("the data directory", disk::directory)?,
        check("the owner of the data directory", node::owner)?,
        check("the disk", disk::syncs)?,
        check("the limits of the system", machine::limits)?,
        check("the memory", machine::memory)?,
    ];
    for peer in config.members.iter().filter(|member| **member != config.id) {
        let config = Arc::clone(config);
        let id = peer.clone();
        checks.push(RunningCheck::start(peer, move || peers::peer(&config, &id))?);
    }
    let deadline = Instant::now() + TIMEOUT;
    let mut findings = Vec::new();
    for check in checks {
        match check.wait(deadline) {
            Ok(found) => findings.extend(found),
            Err(late) => findings.push(late),
        }
    }
    Ok(findings)
}

/// A check running in its own thread. If it hangs, the process exits without waiting for it.
struct RunningCheck<T> {
    what: String,
    result: Receiver<T>,
}

impl<T: Send + 'static> RunningCheck<T> {
    fn start(what: &str, run: impl FnOnce() -> T + Send + 'static) -> Result<RunningCheck<T>> {
        let (sender, result) = channel();
        spawn("check", move || {
            // Ignore errors: the check may have timed out.
            let _ = sender.send(run());
        })?;
        Ok(RunningCheck { what: what.to_owned(), result })
    }

    fn wait(self, deadline: Instant) -> std::result::Result<T, DoctorFinding> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.result.recv_timeout(left).map_err(|_| {
            let remedy = "a disk or a DNS server is not responding; fix that first";
            DoctorFinding::bad(format!("{}: no result within {} s: {remedy}", self.what, TIMEOUT.as_secs()))
        })
    }
}
