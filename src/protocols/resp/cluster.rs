//! Redis Cluster with one shard. The leader is the primary of all slots, and any keys may be used together. Followers
//! still forward, so a client is redirected only by a node that reaches no leader.

use crate::connection::protocol::Context;
use crate::dispatch::request::Action;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::command_table::Description;
use crate::protocols::resp::unknown::bad_subcommand;
use crate::service::cluster::node_view::NodeView;
use crate::service::cluster::standing::Standing;
use crate::service::cluster::topology::{NodeHealth, Topology, host_and_port};
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::reply::Reply;
use sha1::{Digest, Sha1};

const SLOTS: u16 = 16_384;
const LAST_SLOT: u16 = SLOTS - 1;
const HELP: [&str; 7] = [
    "CLUSTER <subcommand> [<arg> ...]. Subcommands are:",
    "SLOTS, SHARDS, NODES: the leader, which has all slots, and the live followers.",
    "REPLICAS <id>: the live followers.",
    "INFO: whether this node knows a leader.",
    "MYID, MYSHARDID: the id of this node, and of the one shard.",
    "KEYSLOT <key>: the slot of a key.",
    "HELP: prints this.",
];

/// Returns the CRC-16/XMODEM of a key, or of its hash tag, modulo the number of slots.
fn slot_of(key: &[u8]) -> u16 {
    let after_brace = memchr::memchr(b'{', key).map(|at| &key[at + 1..]);
    let tag = after_brace.and_then(|rest| Some(&rest[..memchr::memchr(b'}', rest)?]));
    let mut crc: u16 = 0;
    for byte in tag.filter(|tag| !tag.is_empty()).unwrap_or(key) {
        crc ^= u16::from(*byte) << 8;
        for _ in 0..8 {
            crc = if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ 0x1021 };
        }
    }
    crc % SLOTS
}

/// Redis writes an IPv6 address without brackets.
fn endpoint(node: &NodeHealth) -> String {
    let (host, port) = host_and_port(&node.address);
    format!("{host}:{port}")
}

/// Returns the MOVED for a request with a key. After any other error, libraries stay with an isolated node.
pub(super) fn redirect(action: &Action<'_>, view: &dyn NodeView) -> Option<Fault> {
    let mut slot = None;
    for call in action.calls() {
        Description::of(call.command).for_each_key(&call.args, &mut |key| {
            slot.get_or_insert_with(|| slot_of(key));
        });
    }
    let own = view.facts().own;
    let voters = view.topology().nodes.into_iter().filter(|node| node.is_voter && node.address != own);
    // At random, since a node that hears nobody cannot tell which of the others is alive.
    let target = voters.max_by_key(|node| (node.is_replicating, rand::random::<u32>()))?;
    Some(Fault::new(FaultKind::Moved, format!("{} {}", slot?, endpoint(&target))))
}

pub(super) fn command(context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let shard = || Shard::find(context);
    Ok(match (&*args.option(1), args.len()) {
        ("SLOTS", 2) => shard()?.slots(),
        ("SHARDS", 2) => shard()?.describe(),
        ("NODES", 2) => Reply::Verbatim(shard()?.lines().map(|line| line + "\n").collect()),
        ("REPLICAS" | "SLAVES", 3) => shard()?.replicas(&args.text(2))?,
        ("INFO", 2) => info(shard().ok().as_ref()),
        ("MYID", 2) => {
            let topology = context.cluster.topology();
            let address = context.cluster.facts().own;
            let own = topology.nodes.iter().find(|node| node.address == address).ok_or(Fault::NO_LEADER)?;
            Reply::bytes(node_id(&topology, own))
        }
        ("MYSHARDID", 2) => Reply::bytes(format!("{:040x}", shard()?.topology.cluster)),
        ("KEYSLOT", 3) => Reply::Int(slot_of(&args[2]).into()),
        ("HELP", 2) => Reply::help(&HELP),
        _ => return Err(bad_subcommand(args)),
    })
}

fn node_id(topology: &Topology, node: &NodeHealth) -> String {
    let digest = Sha1::digest(format!("{:x}/{}", topology.cluster, node.number));
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn info(shard: Option<&Shard>) -> Reply<'static> {
    let state = if shard.is_some() { "ok" } else { "fail" };
    let served = if shard.is_some() { SLOTS } else { 0 };
    let nodes = shard.map_or(1, |shard| shard.nodes.len());
    let term = shard.map_or(0, |shard| shard.topology.term);
    Reply::Verbatim(format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{served}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:{}\r\ncluster_known_nodes:{nodes}\r\ncluster_size:1\r\n\
         cluster_current_epoch:{term}\r\ncluster_my_epoch:{term}\r\n",
        SLOTS - served
    ))
}

struct Shard {
    topology: Topology,
    /// The leader, then the followers that clients can use. This node is among them.
    nodes: Vec<NodeHealth>,
    own_address: String,
}

impl Shard {
    /// Waits for an election that has just begun. Fails without a leader, or libraries would keep asking this node.
    fn find(context: &Context<'_>) -> Result<Shard, Fault> {
        match context.shared.standing.get() {
            Standing::Serving => drop(context.cluster.leader(context.shared.election_time())),
            Standing::Leaderless => {}
            Standing::Withdrawn => return Err(Fault::NO_LEADER),
        }
        let facts = context.cluster.facts();
        let topology = context.cluster.topology();
        let leads = |node: &&NodeHealth| facts.leader.as_ref() == Some(&node.address);
        let leader = topology.nodes.iter().find(leads).ok_or(Fault::NO_LEADER)?;
        let is_usable = |node: &&NodeHealth| node.address == facts.own || !topology.is_unusable_replica(node);
        let followers = topology.nodes.iter().filter(|node| !leads(node)).filter(is_usable);
        let nodes = [leader].into_iter().chain(followers).cloned().collect();
        Ok(Shard { topology, nodes, own_address: facts.own })
    }

    fn id(&self, node: &NodeHealth) -> String {
        node_id(&self.topology, node)
    }

    fn slots(&self) -> Reply<'static> {
        let mut range = all_slots();
        for node in &self.nodes {
            let (host, port) = address_replies(node);
            range.push(Reply::Array(vec![host, port, Reply::bytes(self.id(node)), Reply::Map(Vec::new())]));
        }
        Reply::Array(vec![Reply::Array(range)])
    }

    /// CLUSTER SHARDS.
    fn describe(&self) -> Reply<'static> {
        let mut nodes = Vec::new();
        for node in &self.nodes {
            let (host, port) = address_replies(node);
            let is_leader = nodes.is_empty();
            let is_online = is_leader || !self.topology.is_unusable_replica(node);
            nodes.push(Reply::fields([
                ("id", Reply::bytes(self.id(node))),
                ("port", port),
                ("ip", host.clone()),
                ("endpoint", host),
                ("role", Reply::bytes(if is_leader { "master" } else { "replica" })),
                ("replication-offset", Reply::Int(node.offset as i64)),
                ("health", Reply::bytes(if is_online { "online" } else { "loading" })),
            ]));
        }
        Reply::Array(vec![Reply::fields([("slots", Reply::Array(all_slots())), ("nodes", Reply::Array(nodes))])])
    }

    /// The lines of CLUSTER NODES. There is no cluster bus, so its port and times are 0.
    fn lines(&self) -> impl Iterator<Item = String> {
        self.nodes.iter().enumerate().map(|(position, node)| {
            let myself = if node.address == self.own_address { "myself," } else { "" };
            let start = format!("{} {}@0 {myself}", self.id(node), endpoint(node));
            let term = self.topology.term;
            match position {
                0 => format!("{start}master - 0 0 {term} connected 0-{LAST_SLOT}"),
                _ => format!("{start}slave {} 0 0 {term} connected", self.id(&self.nodes[0])),
            }
        })
    }

    fn replicas(&self, id: &str) -> Result<Reply<'static>, Fault> {
        match self.nodes.iter().position(|node| self.id(node) == id) {
            Some(0) => Ok(Reply::Array(self.lines().skip(1).map(Reply::bytes).collect())),
            Some(_) => Err("The specified node is not a master".into()),
            None => Err(format!("Unknown node {id}").into()),
        }
    }
}

fn all_slots() -> Vec<Reply<'static>> {
    vec![Reply::Int(0), Reply::Int(LAST_SLOT.into())]
}

fn address_replies(node: &NodeHealth) -> (Reply<'static>, Reply<'static>) {
    let (host, port) = host_and_port(&node.address);
    (Reply::bytes(host), Reply::Int(port.parse().unwrap_or(0)))
}
