//! The node processes. Each has its own process group, so that Ctrl-C in the terminal reaches only the chaos tool,
//! which then shuts the nodes down cleanly. No node outlives the tool: nodes are started through its hidden `leash`
//! command, which sets SIGKILL as the parent-death signal and then executes the server.
//!
//! The kernel sends that signal when the parent *thread* exits, so only the main thread may start nodes.

use super::members::NodeConfig;
use crate::arguments::LeashArguments;
use crate::error::Error;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::OpenOptions;
use std::io::{self, PipeReader};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Timeout for a graceful shutdown, after which the remaining nodes are killed. A drain can take about 6 s.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// Environment variables that configure a single node, so the nodes must not inherit them.
const PER_NODE_VARIABLES: [&str; 9] = [
    "APEXKV_PEERS",
    "APEXKV_LISTEN_PEER",
    "APEXKV_LISTEN_CLIENT",
    "APEXKV_LISTEN_ADMIN",
    "APEXKV_ADVERTISE_CLIENT",
    "APEXKV_ADVERTISE_ADMIN",
    "APEXKV_DIAL",
    "APEXKV_LISTEN_ETCD",
    "APEXKV_ADVERTISE_ETCD",
];
/// How often to check whether a process has exited.
const POLL: Duration = Duration::from_millis(10);

/// A node process that exited without being killed through [`LocalCluster::kill`].
#[derive(Clone, Debug)]
pub(crate) struct NodeExit {
    /// The node's index.
    pub(crate) node: usize,
    /// Its exit status.
    pub(crate) status: ExitStatus,
}

/// The process ids of the running nodes, shared with the handler of a second Ctrl-C.
#[derive(Clone, Default)]
pub(crate) struct RunningPids(Arc<Mutex<Vec<Pid>>>);

impl RunningPids {
    /// Kills all of them with SIGKILL.
    pub(crate) fn kill_all(&self) {
        for pid in self.0.lock().drain(..) {
            // Ignore errors: the process may have exited.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

/// The nodes of one local cluster. Dropping it kills the running ones.
pub(crate) struct LocalCluster {
    server: PathBuf,
    members: Vec<NodeConfig>,
    children: Vec<Option<Child>>,
    running: RunningPids,
}

impl LocalCluster {
    /// Creates a cluster in which no node is running yet.
    pub(crate) fn new(server: PathBuf, members: Vec<NodeConfig>) -> LocalCluster {
        let children = members.iter().map(|_| None).collect();
        LocalCluster { server, members, children, running: RunningPids::default() }
    }

    /// Returns the nodes' configurations, by index.
    pub(crate) fn members(&self) -> &[NodeConfig] {
        &self.members
    }

    /// Returns the path of the server binary.
    pub(crate) fn server(&self) -> &Path {
        &self.server
    }

    /// Returns the client addresses of all nodes.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(NodeConfig::client).collect()
    }

    /// Returns the addresses of the nodes' etcd ports, if they have any.
    pub(crate) fn etcd_endpoints(&self) -> Vec<String> {
        self.members.iter().filter_map(NodeConfig::etcd).collect()
    }

    /// Returns a shared handle to the process ids of the running nodes.
    pub(crate) fn running(&self) -> RunningPids {
        self.running.clone()
    }

    /// Returns a node's process id, or `None` if it is not running.
    pub(crate) fn pid(&self, node: usize) -> Option<u32> {
        self.children[node].as_ref().map(Child::id)
    }

    /// Starts a node and appends its output to `file`.
    pub(crate) fn start_with_file(&mut self, node: usize, file: &Path) -> Result<(), Error> {
        let failed = |error| Error::local(format!("open {}", file.display()), error);
        let errors = OpenOptions::new().create(true).append(true).open(file).map_err(failed)?;
        let out = errors.try_clone().map_err(failed)?;
        self.start(node, out.into(), errors.into())
    }

    /// Starts a node and returns its output as a pipe.
    pub(crate) fn start_with_pipe(&mut self, node: usize) -> Result<PipeReader, Error> {
        let failed = |error| Error::local("create a pipe", error);
        let (reader, errors) = io::pipe().map_err(failed)?;
        let out = errors.try_clone().map_err(failed)?;
        self.start(node, out.into(), errors.into())?;
        Ok(reader)
    }

    /// Starts a proxy for the nodes, and returns its output. The proxy ends with this tool.
    pub(crate) fn start_proxy(&self, address: &str) -> io::Result<PipeReader> {
        let (reader, errors) = io::pipe()?;
        self.proxy_command(address).stdout(Stdio::null()).stderr(errors).spawn().map(|_| reader)
    }

    pub(super) fn proxy_command(&self, address: &str) -> Command {
        let mut command = self.server_command();
        command.args(["proxy", "--listen", address, "--endpoints", &self.endpoints().join(",")]);
        if let Some(dir) = &self.members[0].tls_dir {
            command.arg("--tls-dir").arg(dir);
        }
        command
    }

    fn server_command(&self) -> Command {
        // `/proc/self/exe` is the running binary, even if a build has since replaced the file.
        let mut command = Command::new("/proc/self/exe");
        command.arg("leash").arg(std::process::id().to_string()).arg("--").arg(&self.server);
        command.stdin(Stdio::null()).process_group(0);
        command
    }

    fn start(&mut self, node: usize, out: Stdio, errors: Stdio) -> Result<(), Error> {
        assert!(self.children[node].is_none(), "node {node} is already running");
        let mut command = self.server_command();
        command.args(self.members[node].arguments());
        for name in PER_NODE_VARIABLES {
            command.env_remove(name);
        }
        // `make healing-test` mixes nodes with and without responder threads.
        if node % 2 == 1 {
            command.env_remove("APEXKV_TEST_RESPONDERS");
        }
        command.envs(self.members[node].variables());
        command.stdout(out).stderr(errors);
        let mut running = self.running.0.lock();
        let child = command.spawn().map_err(|error| Error::local(format!("start {}", self.server.display()), error))?;
        running.push(Pid::from_child(&child));
        self.children[node] = Some(child);
        Ok(())
    }

    /// Sends a signal to a node if it is running.
    pub(crate) fn signal(&self, node: usize, signal: Signal) {
        if let Some(child) = &self.children[node] {
            // The child has not been reaped, so the pid is still its own. Ignore errors: it may have exited, which
            // `reap_exited` reports.
            let _ = kill_process(Pid::from_child(child), signal);
        }
    }

    /// Kills nodes with SIGKILL and waits for them to exit.
    pub(crate) fn kill(&mut self, nodes: &[usize]) {
        for node in nodes {
            self.signal(*node, Signal::KILL);
        }
        for node in nodes {
            if let Some(mut child) = self.children[*node].take() {
                self.running.0.lock().retain(|pid| *pid != Pid::from_child(&child));
                // Ignore errors: the child is ours, so waiting cannot fail.
                let _ = child.wait();
            }
        }
    }

    /// Reaps and returns the nodes that have exited on their own since the last call.
    pub(crate) fn reap_exited(&mut self) -> Vec<NodeExit> {
        let mut exited = Vec::new();
        for (node, slot) in self.children.iter_mut().enumerate() {
            let Some(child) = slot else { continue };
            // Hold the lock while reaping: after that, the process id may belong to another process.
            let mut running = self.running.0.lock();
            let pid = Pid::from_child(child);
            if let Ok(Some(status)) = child.try_wait() {
                running.retain(|other| *other != pid);
                exited.push(NodeExit { node, status });
                *slot = None;
            }
        }
        exited
    }

    /// Returns whether any node is running.
    pub(crate) fn any_running(&self) -> bool {
        self.children.iter().any(Option::is_some)
    }

    /// Sends SIGTERM to all nodes and kills those still running after [`SHUTDOWN_TIMEOUT`]. Returns the nodes that
    /// had to be killed, and those that exited with an error.
    pub(crate) fn shut_down(&mut self) -> (Vec<usize>, Vec<NodeExit>) {
        for node in 0..self.children.len() {
            // A stopped process does not handle SIGTERM until it is continued.
            self.signal(node, Signal::CONT);
            self.signal(node, Signal::TERM);
        }
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        let mut failed = Vec::new();
        while self.any_running() && Instant::now() < deadline {
            failed.extend(self.reap_exited().into_iter().filter(|exit| !exit.status.success()));
            std::thread::sleep(POLL);
        }
        let still_running: Vec<usize> =
            (0..self.children.len()).filter(|node| self.children[*node].is_some()).collect();
        self.kill(&still_running);
        (still_running, failed)
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        let all: Vec<usize> = (0..self.children.len()).collect();
        self.kill(&all);
    }
}

/// Describes an exit status for messages.
pub(crate) fn describe(status: ExitStatus) -> String {
    if let Some(code) = status.code() {
        return format!("exit code {code}");
    }
    let Some(number) = status.signal() else { return "an unknown cause".to_owned() };
    match signal_name(number) {
        Some(name) => format!("signal {number} ({name})"),
        None => format!("signal {number}"),
    }
}

fn signal_name(number: i32) -> Option<&'static str> {
    let known = [
        (Signal::INT, "SIGINT"),
        (Signal::ABORT, "SIGABRT"),
        (Signal::BUS, "SIGBUS"),
        (Signal::KILL, "SIGKILL"),
        (Signal::SEGV, "SIGSEGV"),
        (Signal::TERM, "SIGTERM"),
    ];
    known.into_iter().find(|(signal, _)| signal.as_raw() == number).map(|(_, name)| name)
}

/// Implements the hidden `leash` command: arranges for this process to be killed when its parent dies, then executes
/// the given command. Returns only on failure.
pub(crate) fn leash(arguments: &LeashArguments) -> Error {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
        return Error::local("set the parent-death signal", error.into());
    }
    let parent = rustix::process::getppid().map(|pid| pid.as_raw_pid().unsigned_abs());
    if parent != Some(arguments.parent) {
        return Error::local("set the parent-death signal", io::Error::other("the parent has already exited"));
    }
    let [program, rest @ ..] = arguments.command.as_slice() else {
        return Error::Usage("there is no command to start; name one after --".to_owned());
    };
    let error = Command::new(program).args(rest).exec();
    Error::local(format!("start {}", Path::new(program).display()), error)
}
