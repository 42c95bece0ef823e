//! `apexkv doctor`: checks everything that a node with these settings depends on, before it starts or while it runs. It changes nothing,
//! leaves no files, and finishes within seconds even if a disk, a peer or DNS hangs.
//!
//! | file | checks |
//! |---|---|
//! | `node` | the node's name, ports and certificates; its forwarding link, if it is running |
//! | `peers` | the other nodes: connection, protocol version, clock |
//! | `disk` | the data directory, its file system, fsync latency |
//! | `machine` | memory, and the limits on files, threads and memory maps |
//! | `finding` | (a line of the report) |

mod disk;
mod finding;
mod machine;
mod node;
mod peers;

use super::{Output, Stop};
use crate::config::sources::{Settings, misspelt_variables};
use crate::config::{Config, preflight};
use crate::error::Result;
use crate::runtime::threads::spawn;
use finding::{Finding, Mark};
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Timeout for determining the node's id, which may need DNS, and then again for all checks together.
const PATIENCE: Duration = Duration::from_secs(5);

/// Prints one line per finding, then a summary. `arguments` are the server's arguments.
pub(super) fn run(arguments: Vec<OsString>, output: &mut Output) -> std::result::Result<(), Stop> {
    let read = move || Settings::read(arguments).and_then(|settings| Ok((settings.own()?, preflight::warnings(&settings))));
    let findings = match Check::begin("the settings", read)?.end(Instant::now() + PATIENCE) {
        Ok(Ok((config, warnings))) => {
            let warnings = misspelt_variables().into_iter().chain(warnings).map(|text| Finding::warning(format!("settings: {text}")));
            warnings.chain(examine(&Arc::new(config))?).collect()
        }
        Ok(Err(error)) => vec![Finding::bad(format!("settings: {error}"))],
        Err(late) => vec![late],
    };
    findings.iter().try_for_each(|finding| output.line(&finding.to_string()))?;
    let worst = findings.iter().map(|finding| finding.mark).max();
    output.line(match worst {
        Some(Mark::Bad) => "This node is not ready to run: fix the problems marked [-], then run this command again.",
        Some(Mark::Warning) => "This node can run: start it, and address the warnings marked [!] when you have time.",
        _ => "All checks passed: this node can run with these settings.",
    })?;
    if worst == Some(Mark::Bad) { Err(Stop::Unfit) } else { Ok(()) }
}

/// Runs all checks in parallel.
fn examine(config: &Arc<Config>) -> Result<Vec<Finding>> {
    let check = |what: &str, look: fn(&Config) -> Vec<Finding>| {
        let config = Arc::clone(config);
        Check::begin(what, move || look(&config))
    };
    let mut checks = vec![
        check("the name of this node", node::name)?,
        check("the ports", node::ports)?,
        check("the certificates", node::certificates)?,
        check("the forwarding link", node::forwarding)?,
        check("the data directory", disk::directory)?,
        check("the owner of the data directory", node::owner)?,
        check("the disk", disk::syncs)?,
        check("the limits of the system", machine::limits)?,
        check("the memory", machine::memory)?,
    ];
    for peer in config.members.iter().filter(|member| **member != config.id) {
        let (config, id) = (Arc::clone(config), peer.clone());
        checks.push(Check::begin(peer, move || peers::peer(&config, &id))?);
    }
    let deadline = Instant::now() + PATIENCE;
    Ok(checks.into_iter().flat_map(|check| check.end(deadline).unwrap_or_else(|late| vec![late])).collect())
}

/// A check running in its own thread. If it hangs, the process exits without waiting for it.
struct Check<T> {
    what: String,
    result: Receiver<T>,
}

impl<T: Send + 'static> Check<T> {
    fn begin(what: &str, look: impl FnOnce() -> T + Send + 'static) -> Result<Check<T>> {
        let (sender, result) = channel();
        // Ignore send errors: the check may have timed out.
        spawn("check", move || drop(sender.send(look())))?;
        Ok(Check { what: what.to_owned(), result })
    }

    fn end(self, deadline: Instant) -> std::result::Result<T, Finding> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.result.recv_timeout(left).map_err(|_| {
            let remedy = "a disk or a DNS server is not responding; fix that first";
            Finding::bad(format!("{}: no result within {} s: {remedy}", self.what, PATIENCE.as_secs()))
        })
    }
}
