//! A scratch cluster: a temporary cluster for one run, on free ports and in a new directory. At the end the nodes are
//! stopped and the directory is removed, unless the run failed or the user asked to keep it.

use super::disks::SmallDisks;
use super::members::NodeConfig;
use super::network::{Direction, LinkFault, Network};
use super::proxy::ProxyProcess;
use super::{
    LocalCluster, NodeExit, SHUTDOWN_TIMEOUT, describe, generate_certificates, members, ports, read_leases,
    server_binary, status,
};
use crate::arguments::ScratchArguments;
use crate::error::Error;
use crate::stop::Stop;
use crate::tls;
use apexkv_client::user::read_secret;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Timeout for all nodes to start, agree on a leader and catch up with it.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);
/// How many lines of a dead node's output an error message includes.
const LAST_LINES: usize = 8;
/// The critical problems that injected faults, the shutdown or a busy machine cause. A pause looks like a disk stall.
const PASSING_PROBLEMS: [&str; 5] = ["majority", "leader", "forwarding", "overload", "disk_stall"];

/// The state of a wait for all nodes to catch up.
#[derive(Default)]
pub(crate) struct CatchUp {
    /// The leader's applied index when the nodes first agreed on the leader. Later writes do not move the target.
    target: Option<u64>,
}

/// What a scratch cluster has besides its nodes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Equipment {
    /// Proxies between the nodes, so that link faults can be injected.
    pub(crate) network: bool,
    pub(crate) small_disks: bool,
}

/// A temporary cluster. Dropping it kills the nodes and, unless `keep` is set, removes the directory.
pub(crate) struct ScratchCluster {
    cluster: LocalCluster,
    _port_claims: Vec<ports::PortClaim>,
    /// Present if the nodes reach each other through proxies.
    network: Option<Network>,
    disks: SmallDisks,
    folder: PathBuf,
    keep: bool,
    /// The nodes that are allowed to exit because they are being stopped, or removed from the cluster.
    leaving: BTreeSet<usize>,
    /// Whether read leases are still to be turned on.
    needs_read_leases: bool,
}

impl ScratchCluster {
    /// Finds ports, creates the directory and starts all nodes. A second Ctrl-C kills them and removes the directory.
    pub(crate) fn start(arguments: &ScratchArguments, stop: &Stop) -> Result<ScratchCluster, Error> {
        ScratchCluster::start_with(Equipment::default(), arguments, stop)
    }

    /// Like [`Self::start`], with the means for further faults.
    pub(crate) fn start_with(
        equipment: Equipment,
        arguments: &ScratchArguments,
        stop: &Stop,
    ) -> Result<ScratchCluster, Error> {
        let server = server_binary(arguments.server.as_deref())?;
        let (ports, port_claims) = ports::find_free(usize::from(arguments.nodes))?;
        let folder = create_scratch_dir(arguments)?;
        let keep = arguments.keep.is_some();
        let mut members = members("127.0.0.1", &ports, &folder);
        for member in &mut members {
            member.serves_etcd = arguments.etcd;
            // Replace a node that lost its disk much sooner than a production cluster would.
            member.flags.extend(["--replace-after", "1s"].map(str::to_owned));
        }
        if arguments.tls {
            let certs = generate_certificates(&server, &mut members, &folder)?;
            tls::enable(&certs)?;
            tls::log_in("root", read_secret(&certs.join("root.secret")).map_err(Error::Failed)?);
        }
        let network = if equipment.network { Some(connect_through_network(&mut members)?) } else { None };
        let mounted =
            if equipment.small_disks { SmallDisks::mount(&mut members, &folder) } else { Ok(SmallDisks::default()) };
        if mounted.is_err() && !keep {
            remove(&folder);
        }
        let disks = mounted?;
        let mut scratch = ScratchCluster {
            cluster: LocalCluster::new(server, members),
            _port_claims: port_claims,
            network,
            disks: disks.clone(),
            folder,
            keep,
            leaving: BTreeSet::new(),
            needs_read_leases: arguments.read_leases,
        };
        let running = scratch.cluster.running();
        let folder = scratch.folder.clone();
        stop.at_abort(move || {
            running.kill_all();
            disks.unmount();
            if !keep {
                remove(&folder);
            }
        });
        for node in 0..scratch.len() {
            scratch.restart(node)?;
        }
        Ok(scratch)
    }

    /// Returns the number of nodes.
    pub(crate) fn len(&self) -> usize {
        self.cluster.members().len()
    }

    /// Returns the client addresses of all nodes.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.cluster.endpoints()
    }

    /// Returns the addresses of the nodes' etcd ports, if they have any.
    pub(crate) fn etcd_endpoints(&self) -> Vec<String> {
        self.cluster.etcd_endpoints()
    }

    /// Returns the admin addresses of all nodes.
    pub(crate) fn admin_ports(&self) -> Vec<String> {
        self.cluster.members().iter().map(NodeConfig::admin).collect()
    }

    /// Returns a node's id.
    pub(crate) fn id(&self, node: usize) -> String {
        self.cluster.members()[node].id()
    }

    pub(crate) fn server(&self) -> &Path {
        self.cluster.server()
    }

    /// Returns a node's flags.
    pub(crate) fn arguments(&self, node: usize) -> Vec<std::ffi::OsString> {
        self.cluster.members()[node].arguments()
    }

    /// Returns a node's client address.
    pub(crate) fn client(&self, node: usize) -> String {
        self.cluster.members()[node].client()
    }

    /// Returns a node's process id, or 0 if it is not running.
    pub(crate) fn pid(&self, node: usize) -> u32 {
        self.cluster.pid(node).unwrap_or(0)
    }

    /// Returns whether a node's process was started, and has neither been killed nor seen to exit.
    pub(crate) fn is_running(&self, node: usize) -> bool {
        self.cluster.pid(node).is_some()
    }

    /// Returns the scratch directory.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Keeps the scratch directory for inspection.
    pub(crate) fn keep_folder(&mut self) {
        self.keep = true;
    }

    /// Starts a stopped node on its existing data.
    pub(crate) fn restart(&mut self, node: usize) -> Result<(), Error> {
        self.leaving.remove(&node);
        let file = self.log_file(node);
        self.cluster.start_with_file(node, &file)
    }

    /// Starts a proxy for the nodes, on a free port.
    pub(crate) fn start_proxy(&self) -> Result<ProxyProcess, Error> {
        ProxyProcess::start(self.cluster.proxy_command("127.0.0.1:0"), self.folder.join("proxy.log"))
    }

    /// Removes all data of a stopped node.
    pub(crate) fn wipe(&self, node: usize) -> Result<(), Error> {
        let dir = &self.cluster.members()[node].data_dir;
        std::fs::remove_dir_all(dir).map_err(|error| Error::local(format!("remove {}", dir.display()), error))
    }

    /// Lets a node's current process exit with code 0 without failing the run.
    pub(crate) fn allow_exit(&mut self, node: usize) {
        self.leaving.insert(node);
    }

    /// Kills nodes simultaneously with SIGKILL.
    pub(crate) fn kill(&mut self, nodes: &[usize]) {
        self.cluster.kill(nodes);
    }

    /// Sends a signal to a node without waiting for its effect. After SIGKILL, call [`Self::kill`] before restarting
    /// the node.
    pub(crate) fn signal(&self, node: usize, signal: Signal) {
        self.cluster.signal(node, signal);
    }

    /// Pauses nodes with SIGSTOP, until [`Self::resume`].
    pub(crate) fn pause(&self, nodes: &[usize]) {
        for node in nodes {
            self.cluster.signal(*node, Signal::STOP);
        }
    }

    /// Resumes paused nodes.
    pub(crate) fn resume(&self, nodes: &[usize]) {
        for node in nodes {
            self.cluster.signal(*node, Signal::CONT);
        }
    }

    /// Replaces the current link faults with `faults`.
    pub(crate) fn set_links(&self, faults: &[(Direction, LinkFault)]) {
        self.links().set(faults);
    }

    /// Closes the connections that use one of these directions.
    pub(crate) fn break_links(&self, faults: &[(Direction, LinkFault)]) {
        self.links().disconnect(faults);
    }

    /// Returns whether link faults can be injected.
    pub(crate) fn has_network(&self) -> bool {
        self.network.is_some()
    }

    fn links(&self) -> &Network {
        self.network.as_ref().expect("only a cluster that was started with a network has links to change")
    }

    /// Returns the index of the current leader.
    pub(crate) fn leader(&self) -> Option<usize> {
        status::find_leader(&self.endpoints()).map(|(node, _)| node)
    }

    fn log_file(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node-{}.log", node + 1))
    }

    /// Fails, quoting the end of its output, if a node has exited unexpectedly since the last call.
    pub(crate) fn check_alive(&mut self) -> Result<(), Error> {
        for exit in self.cluster.reap_exited() {
            let is_expected = self.leaving.contains(&exit.node) && exit.status.success();
            if !is_expected {
                return Err(self.exit_error(&exit));
            }
        }
        Ok(())
    }

    fn exit_error(&self, exit: &NodeExit) -> Error {
        let file = self.log_file(exit.node);
        let output = std::fs::read(&file).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        let lines: Vec<&str> = output.lines().collect();
        let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n    ");
        let how = describe(exit.status);
        Error::Failed(format!(
            "node {} exited unexpectedly with {how}; the end of its output in {}:\n    {last}",
            self.id(exit.node),
            file.display()
        ))
    }

    /// Waits until all nodes respond, agree on a leader and have caught up with it. The first time, also turns read
    /// leases on if they were requested. Returns false if a stop is requested first.
    pub(crate) fn wait_ready(&mut self, stop: &Stop) -> Result<bool, Error> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut catch_up = CatchUp::default();
        while !self.is_ready(&mut catch_up) {
            self.check_alive()?;
            if Instant::now() > deadline {
                let folder = self.folder.display();
                return Err(Error::Failed(format!(
                    "the nodes have not agreed on a leader and caught up with it within {READY_TIMEOUT:?}; their \
                     output is in {folder}"
                )));
            }
            if stop.wait(POLL) {
                return Ok(false);
            }
        }
        if self.needs_read_leases {
            self.needs_read_leases = false;
            read_leases::enable(&self.endpoints())?;
        }
        Ok(true)
    }

    /// Returns whether all nodes respond, agree on a leader and have caught up with it.
    pub(crate) fn is_ready(&self, catch_up: &mut CatchUp) -> bool {
        let statuses: Vec<_> = self.endpoints().iter().map_while(|endpoint| status::query(endpoint).ok()).collect();
        let leader = statuses.first().and_then(|status| status.leader.as_ref());
        let leading: Vec<_> = statuses.iter().filter(|status| status.is_leader()).collect();
        let [leads] = leading[..] else { return false };
        let all_agree = leader.is_some() && statuses.iter().all(|status| status.leader.as_ref() == leader);
        if statuses.len() != self.len() || !all_agree {
            return false;
        }
        let target = *catch_up.target.get_or_insert(leads.applied_index);
        statuses.iter().all(|status| status.applied_index >= target)
    }

    /// Fails if a node has logged an error that no injected fault explains. No fault corrupts files, so corruption
    /// fails the run even if the node repaired it.
    pub(crate) fn check_logs(&self) -> Result<(), Error> {
        for node in 0..self.len() {
            let file = self.log_file(node);
            let output =
                std::fs::read(&file).map_err(|error| Error::local(format!("read {}", file.display()), error))?;
            if let Some(line) = unexplained(&String::from_utf8_lossy(&output)) {
                return Err(Error::Failed(format!(
                    "node {} has logged an error that no fault explains:\n    {line}",
                    self.id(node)
                )));
            }
        }
        Ok(())
    }

    /// Shuts all nodes down with SIGTERM. Fails unless every node exits successfully.
    pub(crate) fn shut_down(&mut self) -> Result<(), Error> {
        let (killed, failed) = self.cluster.shut_down();
        if let Some(exit) = failed.first() {
            return Err(self.exit_error(exit));
        }
        if let Some(node) = killed.first() {
            let id = self.id(*node);
            return Err(Error::Failed(format!(
                "node {id} did not exit within {SHUTDOWN_TIMEOUT:?} of SIGTERM and was killed"
            )));
        }
        Ok(())
    }
}

impl Drop for ScratchCluster {
    fn drop(&mut self) {
        let all: Vec<usize> = (0..self.len()).collect();
        self.cluster.kill(&all);
        if self.keep {
            self.disks.save();
        }
        self.disks.unmount();
        if !self.keep {
            remove(&self.folder);
        }
    }
}

/// Starts the proxies and makes every member use them.
fn connect_through_network(members: &mut [NodeConfig]) -> Result<Network, Error> {
    let ids: Vec<String> = members.iter().map(NodeConfig::id).collect();
    let network = Network::start(&ids)?;
    for (from, member) in members.iter_mut().enumerate() {
        let others = ids.iter().enumerate().filter(|(to, _)| *to != from);
        member.dial = others.map(|(to, id)| (id.clone(), network.address(from, to))).collect();
    }
    Ok(network)
}

/// Returns the first error in a node's output that no fault explains. Delayed links and replaced disks explain a
/// refused peer.
fn unexplained(output: &str) -> Option<&str> {
    let is_passing = |error: &str| {
        let problem = error.strip_prefix("this node has the problem `").and_then(|rest| rest.split_once('`'));
        problem.is_some_and(|(cause, _)| PASSING_PROBLEMS.contains(&cause))
    };
    let is_explained = |error: &str| error.starts_with("a peer is refused: ") || is_passing(error);
    output.lines().find(|line| line.split_once(" ERROR] ").is_some_and(|(_, error)| !is_explained(error)))
}

/// Removes the scratch directory. Ignores errors, because a leftover directory does not affect the result of the run.
fn remove(folder: &Path) {
    let _ = std::fs::remove_dir_all(folder);
}

fn create_scratch_dir(arguments: &ScratchArguments) -> Result<PathBuf, Error> {
    if let Some(folder) = &arguments.keep {
        let failed = |error| Error::local(format!("create the directory {}", folder.display()), error);
        std::fs::create_dir_all(folder).map_err(failed)?;
        let mut entries = std::fs::read_dir(folder).map_err(failed)?;
        if entries.next().is_some() {
            return Err(Error::Usage(format!(
                "the --keep directory {} is not empty: empty it, or name another one",
                folder.display()
            )));
        }
        return std::path::absolute(folder).map_err(failed);
    }
    let parent = arguments.scratch_in.clone().unwrap_or_else(std::env::temp_dir);
    let failed = |error| Error::local(format!("create a scratch directory in {}", parent.display()), error);
    std::fs::create_dir_all(&parent).map_err(failed)?;
    let folder = tempfile::Builder::new().prefix("apexkv-scratch-").tempdir_in(&parent).map_err(failed)?;
    std::path::absolute(folder.keep()).map_err(failed)
}

#[cfg(test)]
mod tests;
