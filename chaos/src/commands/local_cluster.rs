//! The `cluster` command: runs nodes on fixed ports in one terminal, with prefixed output, until Ctrl-C. It reports
//! nodes that exit but never restarts them; the user does that.

use crate::arguments::{ClusterArguments, ETCD_PORT_OFFSET};
use crate::cluster::status::{self, NodeStatus};
use crate::cluster::{
    BROWSE_VARIABLE, LocalCluster, NodeExit, SHUTDOWN_TIMEOUT, check_free, describe, members, quote, read_leases,
    server_binary,
};
use crate::error::{EXIT_OK, EXIT_VIOLATION, Error};
use crate::screen::{Colour, Screen};
use crate::stop::Stop;
use std::fmt::Display;
use std::io::{self, BufRead, BufReader, PipeReader};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

/// How often the nodes are checked.
const TICK: Duration = Duration::from_millis(100);
const REDIS_PORT: u16 = 6379;
const NODE_COLOURS: [Colour; 5] = [Colour::Cyan, Colour::Yellow, Colour::Magenta, Colour::Blue, Colour::Green];

/// Runs the command and returns the exit code.
pub(crate) fn run(arguments: &ClusterArguments) -> Result<u8, Error> {
    let server = server_binary(arguments.server.as_deref())?;
    let ports: Vec<u16> = (0..arguments.nodes).map(|node| arguments.base_port + node).collect();
    // The printed commands must also work from another working directory.
    let data_dir = std::path::absolute(&arguments.data_dir);
    let data_dir = data_dir.map_err(|error| Error::local(format!("find {}", arguments.data_dir.display()), error))?;
    if arguments.etcd && (arguments.base_port + arguments.nodes - 1).checked_add(ETCD_PORT_OFFSET).is_none() {
        return Err(Error::Usage(format!(
            "--etcd needs each peer port + {ETCD_PORT_OFFSET}, which exceeds 65535; lower --base-port"
        )));
    }
    let mut members = members("localhost", &ports, &data_dir);
    // If the user has set the variable, the nodes inherit it.
    let is_browsable = std::env::var_os(BROWSE_VARIABLE).is_none();
    for member in &mut members {
        member.serves_etcd = arguments.etcd;
        member.is_browsable = is_browsable;
    }
    let other = if arguments.base_port < 50_000 { arguments.base_port + 10_000 } else { 8_001 };
    check_free(&members, &format!("choose other ports, for example with --base-port {other}"))?;
    let stop = Stop::install()?;
    let screen = Arc::new(Screen::new(Arc::clone(&stop), false));
    let cluster = LocalCluster::new(server, members);
    let running = cluster.running();
    stop.at_abort(move || running.kill_all());
    let mut launcher = Launcher {
        watched: vec![ObservedNode::default(); cluster.members().len()],
        cluster,
        screen,
        leader: None,
        greeted: false,
        read_leases: arguments.read_leases,
        has_proxy: !arguments.no_proxy,
    };
    launcher.start_all(&data_dir, arguments.verbose)?;
    let outcome = launcher.watch(&stop);
    launcher.stop_all(&data_dir);
    Ok(outcome)
}

/// The observed state of a node.
#[derive(Clone, Debug, Default)]
struct ObservedNode {
    /// The node has responded to STATUS.
    up: bool,
    /// The process that the launcher started has exited.
    died: bool,
}

struct Launcher {
    cluster: LocalCluster,
    screen: Arc<Screen>,
    watched: Vec<ObservedNode>,
    /// Index and term of the most recent leader.
    leader: Option<(usize, u64)>,
    greeted: bool,
    /// Whether read leases are turned on once all nodes are up.
    read_leases: bool,
    has_proxy: bool,
}

impl Launcher {
    fn say(&self, text: impl Display) {
        self.screen.line(format_args!("{:<7} | {text}", "cluster"));
    }

    fn id(&self, node: usize) -> String {
        self.cluster.members()[node].id()
    }

    fn start_all(&mut self, data_dir: &Path, is_verbose: bool) -> Result<(), Error> {
        self.say(format_args!(
            "starting {} nodes of {}, files in {}",
            self.watched.len(),
            self.cluster.server().display(),
            data_dir.display()
        ));
        for node in 0..self.watched.len() {
            let output = self.cluster.start_with_pipe(node)?;
            let colour = NODE_COLOURS[node % NODE_COLOURS.len()];
            let port = self.cluster.members()[node].port;
            let prefix = self.screen.paint(colour, format_args!("{port:<7} |"));
            let screen = Arc::clone(&self.screen);
            let spawned = thread::Builder::new()
                .name(format!("output-{node}"))
                .spawn(move || copy_lines(output, &prefix, &screen, is_verbose));
            spawned.map_err(|error| Error::local("start a thread for a node's output", error))?;
        }
        Ok(())
    }

    /// Reports changes until Ctrl-C, or until no node is left.
    fn watch(&mut self, stop: &Stop) -> u8 {
        while !stop.wait(TICK) {
            for exit in self.cluster.reap_exited() {
                self.report_exit(&exit);
            }
            if !self.cluster.any_running() && !self.any_responds() {
                self.say(self.screen.paint(Colour::Red, "no node is left; the reasons are above"));
                return EXIT_VIOLATION;
            }
            for node in 0..self.watched.len() {
                if let Ok(status) = status::query(&self.cluster.members()[node].client()) {
                    self.report_status(node, &status);
                } else if self.watched[node].died {
                    self.watched[node].up = false;
                }
            }
            self.greet();
        }
        EXIT_OK
    }

    /// Returns whether any node responds, such as one that was restarted in another terminal.
    fn any_responds(&self) -> bool {
        self.cluster.endpoints().iter().any(|endpoint| status::query(endpoint).is_ok())
    }

    fn report_exit(&mut self, exit: &NodeExit) {
        self.watched[exit.node] = ObservedNode { up: false, died: true };
        let how = describe(exit.status);
        let text = format!("{} exited: {how}; the others continue", self.id(exit.node));
        self.say(self.screen.paint(Colour::Red, text));
        let left = self.watched.iter().filter(|watched| !watched.died || watched.up).count();
        if 2 * left <= self.watched.len() {
            self.say(format_args!(
                "{left} of {} nodes are left: no majority, so nothing can be read or written",
                self.watched.len()
            ));
        }
        let member = &self.cluster.members()[exit.node];
        if exit.status.success() {
            let data = quote(&member.data_dir.to_string_lossy());
            self.say(format_args!("if its output above says that it was removed, first run: rm -r {data}"));
        }
        self.say(format_args!(
            "start it again in another terminal with: {}",
            member.command_line(self.cluster.server())
        ));
    }

    fn report_status(&mut self, node: usize, status: &NodeStatus) {
        let is_back = self.watched[node].died && !self.watched[node].up;
        self.watched[node].up = true;
        if is_back {
            let pid = status.pid.map_or_else(|| "unknown".to_owned(), |pid| pid.to_string());
            self.say(format_args!(
                "{} is up again: pid {pid}, clients at {}",
                self.id(node),
                self.cluster.members()[node].client()
            ));
        }
        if status.is_leader() && self.leader.is_none_or(|(_, term)| term < status.term) {
            self.leader = Some((node, status.term));
            let pid = status.pid.map_or_else(String::new, |pid| format!(" (pid {pid})"));
            let text = format!("{}{pid} is the leader in term {}", self.id(node), status.term);
            self.say(self.screen.paint(Colour::Green, text));
        }
    }

    /// Prints the next steps, once all nodes are up.
    fn greet(&mut self) {
        if self.greeted || self.leader.is_none() || !self.watched.iter().all(|watched| watched.up) {
            return;
        }
        self.greeted = true;
        if self.read_leases {
            match read_leases::enable(&self.cluster.endpoints()) {
                Ok(()) => self.say("read leases are on"),
                Err(error) => self.say(self.screen.paint(Colour::Red, error)),
            }
        }
        let client = self.cluster.server().with_file_name("apexkv-client");
        let mut endpoints = String::new();
        if self.cluster.members()[0].port != 8001 {
            endpoints = format!(" --endpoints {}", self.cluster.endpoints().join(","));
        }
        self.say("ready; Ctrl-C stops all nodes. In another terminal:");
        self.say(format_args!("    {}{endpoints} set greeting hello", client.display()));
        self.say(format_args!("    redis-cli -u redis://{} get greeting", self.cluster.members()[0].client()));
        let etcd = self.cluster.etcd_endpoints().join(",");
        if !etcd.is_empty() {
            self.say(format_args!("    etcdctl --endpoints {etcd} get greeting"));
        }
        if self.has_proxy {
            match self.start_proxy() {
                Ok(address) => {
                    self.say(format_args!("For applications, a proxy that outlives any node: redis://{address}"))
                }
                Err(error) => self.say(format_args!("the proxy could not be started: {error}")),
            }
        }
        self.say(format_args!("In a browser: http://{}", self.cluster.members()[0].admin()));
    }

    /// Returns the proxy's address. A cluster on the default ports takes the port of Redis if that is free.
    fn start_proxy(&self) -> io::Result<String> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let preferred = if self.cluster.members()[0].port == 8001 { REDIS_PORT } else { 0 };
        let address = bind(preferred).or_else(|_| bind(0))?.local_addr()?.to_string();
        let output = self.cluster.start_proxy(&address)?;
        let screen = Arc::clone(&self.screen);
        thread::Builder::new()
            .name("output-proxy".to_owned())
            .spawn(move || copy_lines(output, "proxy   |", &screen, false))?;
        Ok(address)
    }

    fn stop_all(&mut self, data_dir: &Path) {
        if self.cluster.any_running() {
            self.say("stopping all nodes");
        }
        let (killed, failed) = self.cluster.shut_down();
        for exit in failed {
            self.say(format_args!("{} exited with an error: {}", self.id(exit.node), describe(exit.status)));
        }
        for node in killed {
            self.say(format_args!("{} did not exit within {SHUTDOWN_TIMEOUT:?} and was killed", self.id(node)));
        }
        let mut others = "";
        for member in self.cluster.members() {
            if let Ok(status) = status::query(&member.client()) {
                others = " other";
                let pid = status.pid.map_or_else(String::new, |pid| format!(" (pid {pid})"));
                self.say(format_args!(
                    "{}{pid} was started in another terminal, and still runs: press Ctrl-C there",
                    member.id()
                ));
            }
        }
        self.say(format_args!("all{others} nodes have stopped; their data is kept in {}", data_dir.display()));
    }
}

/// Copies a node's output to the screen, line by line, until EOF.
fn copy_lines(output: PipeReader, prefix: &str, screen: &Screen, is_verbose: bool) {
    let mut lines = BufReader::new(output);
    let mut line = Vec::new();
    while lines.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
        let text = String::from_utf8_lossy(&line);
        let is_routine = text.split(' ').nth(1) == Some("INFO");
        if is_verbose || !is_routine {
            screen.line(format_args!("{prefix} {}", text.trim_end()));
        }
        line.clear();
    }
}
