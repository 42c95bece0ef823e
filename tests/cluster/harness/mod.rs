//! A cluster of real processes in its own scratch directory. When a test fails, every node's log is printed. No process
//! outlives its test.
//!
//! | file | provides |
//! |---|---|
//! | `node` | one process: start, kill, pause, inspect |
//! | `other_user` | running the server as another user |
//! | `permit` | a limit on concurrent clusters |
//! | `proxy` | links between nodes that a test can partition or throttle |
//! | `proxy_process` | a running `apexkv proxy` |
//! | `ledger` | writers, and a check that their acknowledged writes survive |
//! | `files` | corrupting and copying files |
//! | `raw`, `redis` | minimal clients of the two protocols |
//! | `small_disk` | a file system of a few megabytes |
//! | `tool` | running the subcommands of the server binary |

pub(crate) mod files;
pub(crate) mod ledger;
pub(crate) mod node;
pub(crate) mod other_user;
mod permit;
pub(crate) mod programs;
pub(crate) mod proxy;
pub(crate) mod proxy_process;
pub(crate) mod raw;
pub(crate) mod redis;
pub(crate) mod small_disk;
pub(crate) mod tool;

use self::node::{Node, NodeStatus, TIMEOUT};
use self::permit::ClusterPermit;
use apexkv_client::tls::Tls;
use apexkv_client::user::read_secret;
use apexkv_client::{Client, Error, MemberRequest};
use apexkv_kit::ports::PortBlock;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

pub(crate) use apexkv_kit::{rounds, wait_for};

/// An election timeout that tolerates pauses of the test machine, but still detects a dead leader quickly.
const TOLERANT: [&str; 2] = ["--election-timeout", "1s"];
/// An election timeout so long that the leader stays as long as its links do, even on an overloaded machine.
pub(crate) const STEADY: [&str; 2] = ["--election-timeout", "2s"];
/// Timeouts that a slow machine does not exceed, but that still yield a reply within [`TIMEOUT`].
pub(crate) const LONG_REDIS_TIMEOUTS: [&str; 4] = ["--redis-timeout", "15s", "--request-timeout", "15s"];
/// How much of each node's output is printed when a test fails.
const OUTPUT_SHOWN: usize = 6000;

/// Nodes that list each other as peers, numbered from 0.
pub(crate) struct Cluster {
    /// The nodes. Declared first, so that they are dropped before their directory.
    pub(crate) nodes: Vec<Node>,
    ports: PortBlock,
    scratch: TempDir,
    _permit: Arc<ClusterPermit>,
}

impl Cluster {
    /// Creates `count` nodes without starting them. Segments are small, so that startup does not wait for large files.
    pub(crate) fn new(count: usize) -> Cluster {
        Cluster::with_default_timeouts(count).with_flags(&TOLERANT)
    }

    /// Like [`Cluster::new`], but with the default timeouts.
    pub(crate) fn with_default_timeouts(count: usize) -> Cluster {
        // Use the build directory, because the system's temporary directory may be in memory and fsyncs must be real.
        Cluster::in_directory(Path::new(env!("CARGO_TARGET_TMPDIR")), count)
    }

    /// Like [`Cluster::new`], in a place that other users can reach; see [`other_user::share_server`].
    pub(crate) fn public(count: usize) -> Cluster {
        Cluster::in_directory(&other_user::public_directory(), count).with_flags(&TOLERANT)
    }

    fn in_directory(parent: &Path, count: usize) -> Cluster {
        let permit = ClusterPermit::acquire();
        let ports = PortBlock::claim();
        let scratch = tempfile::tempdir_in(parent).expect("the directory is writable");
        let ids: Vec<String> = (0..count).map(|number| format!("127.0.0.1:{}", ports.peer(number))).collect();
        let node = |number: usize| {
            let peers = ids.iter().filter(|id| **id != ids[number]).cloned().collect();
            let (data, output) =
                (scratch.path().join(format!("node-{number}")), scratch.path().join(format!("node-{number}.stderr")));
            let mut node = Node::new(ports.peer(number), peers, data, output);
            node.flags = ["--segment-bytes", "1MiB", "--retain-log-bytes", "256MiB"].map(str::to_owned).to_vec();
            node.has_responders = number.is_multiple_of(2);
            node
        };
        Cluster { nodes: (0..count).map(node).collect(), ports, scratch, _permit: permit }
    }

    /// Starts `count` nodes and waits for a leader.
    pub(crate) fn started(count: usize) -> Cluster {
        let mut cluster = Cluster::new(count);
        cluster.start_all();
        cluster
    }

    /// Like [`Cluster::started`], with a stable leader, for tests that depend on which node leads.
    pub(crate) fn steady(count: usize) -> Cluster {
        let mut cluster = Cluster::new(count).with_flags(&STEADY);
        cluster.start_all();
        cluster
    }

    /// Like [`Cluster::steady`], with [`LONG_REDIS_TIMEOUTS`] and these flags.
    pub(crate) fn for_redis(count: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::new(count).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS).with_flags(flags);
        cluster.start_all();
        cluster.nodes.iter().for_each(Node::wait_ready);
        cluster
    }

    /// Like [`Cluster::for_redis`] with one node, which needs no long election timeout and so starts sooner.
    pub(crate) fn single(flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS).with_flags(flags);
        cluster.start_all();
        cluster
    }

    /// Sets flags on every node. `flags` holds name-value pairs, and each replaces an earlier value.
    pub(crate) fn with_flags(mut self, flags: &[&str]) -> Cluster {
        for node in &mut self.nodes {
            for pair in flags.chunks(2) {
                if let Some(at) = node.flags.iter().position(|flag| flag == pair[0]) {
                    node.flags.drain(at..at + pair.len());
                }
                node.flags.extend(pair.iter().map(|text| (*text).to_owned()));
            }
        }
        self
    }

    /// Adds a node that lists all others as peers, without starting it. Returns its number.
    pub(crate) fn add_node(&mut self) -> usize {
        let (number, port) = (self.nodes.len(), self.ports.peer(self.nodes.len()));
        let peers = self.nodes.iter().map(|node| node.id.clone()).collect();
        let path = |what: &str| self.scratch.path().join(format!("node-{number}{what}"));
        let mut node = Node::new(port, peers, path(""), path(".stderr"));
        node.flags.clone_from(&self.nodes[0].flags);
        self.nodes.push(node);
        number
    }

    /// Creates certificates with the binary `program`. From their next start, the nodes use TLS and their clients log
    /// in as root.
    pub(crate) fn certify(&mut self, program: &Path) {
        let folder = self.scratch().join("certs");
        let ids = self.nodes.iter().map(|node| &node.id);
        let made = tool::run(Command::new(program).args(["certs", "nodes"]).args(ids).arg("--dir").arg(&folder));
        assert_eq!(made.code, Some(0), "{}", made.err);
        for node in &mut self.nodes {
            node.flags.extend(["--tls-dir".to_owned(), folder.join(node.id.replace(':', "-")).display().to_string()]);
            node.tls = Some(Tls::from_dir(&folder).expect("the CA is there"));
            node.root = Some(read_secret(&folder.join("root.secret")).expect("it was made with the CA"));
        }
    }

    /// Returns the directory of the cluster's files.
    pub(crate) fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Returns the `number`th peer port that no node of the cluster uses.
    pub(crate) fn spare_port(&self, number: usize) -> u16 {
        self.ports.peer(self.nodes.len() + number)
    }

    /// Starts all nodes and waits for a leader, and until a new cluster has upgraded itself.
    pub(crate) fn start_all(&mut self) {
        let is_new = self
            .nodes
            .iter()
            .all(|node| !node.data.join("cluster").exists() && node.binary == Path::new(env!("CARGO_BIN_EXE_apexkv")));
        self.nodes.iter_mut().for_each(Node::start);
        wait_for("the upgrade of a new cluster", TIMEOUT, || {
            (self.wait_leader().1.0["feature_level"] == 4 || !is_new).then_some(())
        });
    }

    /// Stops all nodes with SIGTERM at the same time.
    pub(crate) fn stop_all(&mut self) {
        self.nodes.iter().for_each(|node| node.signal(rustix::process::Signal::TERM));
        for node in &mut self.nodes {
            let status = node.wait_exit();
            assert!(status.success(), "{} stopped with {status}\n{}", node.id, node.output());
        }
    }

    /// Waits until a majority agrees on a leader that can serve. Returns its number and STATUS.
    pub(crate) fn wait_leader(&self) -> (usize, NodeStatus) {
        wait_for("a leader that a majority follows", TIMEOUT, || self.leader())
    }

    fn leader(&self) -> Option<(usize, NodeStatus)> {
        let statuses: Vec<Option<NodeStatus>> = self.nodes.iter().map(Node::status).collect();
        let agree = |leader: &NodeStatus, address: &str| {
            // A node of another cluster has terms of its own.
            let members = statuses.iter().flatten().filter(|status| status.0["cluster_id"] == leader.0["cluster_id"]);
            let term = members.map(|status| status.number("term")).max();
            let follows =
                |status: &&NodeStatus| Some(status.number("term")) == term && status.text("leader") == address;
            statuses.iter().flatten().filter(follows).count() > self.nodes.len() / 2
        };
        let number = (0..self.nodes.len()).find(|number| {
            let leader =
                statuses[*number].as_ref().filter(|status| status.leads() && status.number("commit_index") > 0);
            leader.is_some_and(|leader| agree(leader, self.nodes[*number].advertised()))
        })?;
        statuses.into_iter().nth(number).flatten().map(|status| (number, status))
    }

    /// Waits until one of these nodes is the leader of a later term than that of `before`.
    pub(crate) fn wait_new_leader(&self, among: &[usize], before: &NodeStatus) {
        let leads = |status: NodeStatus| status.leads() && status.number("term") > before.number("term");
        wait_for("another leader", TIMEOUT, || {
            among.iter().find(|number| self.nodes[**number].status().is_some_and(leads))
        });
    }

    /// Transfers leadership to this node and waits until it leads. A leader accepts the request only after leading for
    /// two election timeouts.
    pub(crate) fn transfer_to(&self, number: usize) {
        let (mut client, order) = (self.client(TIMEOUT), MemberRequest::Transfer(self.nodes[number].member_number()));
        let mut repeat_at = Instant::now();
        wait_for(&format!("node {number} leads"), TIMEOUT, || {
            if Instant::now() >= repeat_at {
                client.member(&order).ok()?;
                repeat_at = Instant::now() + Duration::from_secs(1);
            }
            self.leader().filter(|(leader, _)| *leader == number)
        });
    }

    /// Waits until every node has applied and synced what node `of` has committed.
    pub(crate) fn wait_caught_up(&self, of: usize) {
        let commit = self.nodes[of].wait_status("answers", |_| true).number("commit_index");
        for node in &self.nodes {
            // A node applies what the others have committed before its own disk has it.
            let has_all =
                |status: &NodeStatus| status.number("applied_index").min(status.number("durable_index")) >= commit;
            node.wait_status(&format!("has applied and synced {commit}"), has_all);
        }
    }

    /// Waits until every node knows that the new cluster has upgraded itself. A follower can be ready and forward
    /// writes before that, but a failover then leaves their outcome unknown.
    pub(crate) fn wait_all_upgraded(&self) {
        for node in &self.nodes {
            node.wait_status("knows of the upgrade", |status| status.0["feature_level"] == 4);
        }
    }

    /// Waits until all followers have acknowledged the leader's whole log, and returns its last index. Call it before
    /// their disks are stalled: until then, they get only one probe's worth of entries.
    pub(crate) fn wait_acknowledged(&self, leader: usize) -> u64 {
        let is_acknowledged = |status: &NodeStatus| {
            let peers = status.0["peers"].as_array().expect("a list");
            peers.iter().all(|peer| peer["match_index"] == status.0["last_index"])
        };
        self.nodes[leader].wait_status("has all acknowledgements", is_acknowledged).number("last_index")
    }

    /// A client that knows all nodes.
    pub(crate) fn client(&self, timeout: Duration) -> Client {
        self.client_of(&(0..self.nodes.len()).collect::<Vec<_>>(), timeout)
    }

    /// A client that knows all nodes, and sends each write at most once. It stores nothing but the test's keys.
    pub(crate) fn client_without_session(&self, timeout: Duration) -> Client {
        let builder =
            Client::builder().endpoints(self.nodes.iter().map(|node| node.client_address.clone())).timeout(timeout);
        self.nodes[0].settings(builder.exactly_once(false)).build().expect("the settings are valid")
    }

    /// A client that knows some nodes.
    pub(crate) fn client_of(&self, numbers: &[usize], timeout: Duration) -> Client {
        let endpoints = numbers.iter().map(|number| self.nodes[*number].client_address.clone());
        let builder = Client::builder().endpoints(endpoints).timeout(timeout);
        self.nodes[numbers[0]].settings(builder).build().expect("the settings are valid")
    }

    /// Asserts that no write succeeds, because the cluster has no quorum.
    pub(crate) fn assert_no_quorum(&self) {
        match self.client(Duration::from_millis(1500)).set(b"without a quorum", b"") {
            Err(Error::Unavailable { .. } | Error::Unknown { .. }) => {}
            other => panic!("a write without a quorum ended with {other:?}"),
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() {
            for node in &self.nodes {
                let output = node.all_output();
                let from = output.char_indices().rev().nth(OUTPUT_SHOWN).map_or(0, |(at, _)| at);
                eprintln!("---- {} said:\n{}", node.id, &output[from..]);
            }
        }
    }
}
