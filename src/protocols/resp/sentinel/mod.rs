//! The Sentinel port (`--listen-sentinel`). Client libraries ask it for the leader, as they would ask a Redis Sentinel
//! for the master. Every node answers, with the advertised client addresses.

mod events;

use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::info::redis_version;
use crate::protocols::resp::sentinel::events::KnownTopology;
use crate::raft::quorum;
use crate::service::cluster::node_view::{NodeInfo, NodeView, SentinelPort};
use crate::service::cluster::topology::{DOWN_AFTER, NodeHealth, Topology, host_and_port};
use crate::service::fault::Fault;
use crate::service::pubsub::{ChannelMessage, Channels};
use crate::service::replies::reply::Reply;
use crate::service::session::SharedState;
use std::sync::Arc;
use std::time::Duration;

/// Sentinel's error for an unknown master name.
const NO_SUCH_MASTER: &str = "No such master with that name";

/// The data from which one reply is built.
struct Monitor<'a> {
    setting: &'a SentinelPort,
    facts: NodeInfo,
    topology: Topology,
}

impl Monitor<'_> {
    fn master(&self, leader: &str) -> Reply<'static> {
        let known = self.topology.nodes.iter().find(|node| node.address == leader);
        // Every member acts as both a data node and a Sentinel. As in Redis, those that are down still count here.
        let others = self.facts.others.len().to_string();
        let more = [
            ("config-epoch", self.topology.term.to_string()),
            ("num-slaves", others.clone()),
            ("num-other-sentinels", others),
            ("quorum", quorum::majority(self.facts.members).to_string()),
            ("failover-timeout", "1000".to_owned()),
            ("parallel-syncs", "1".to_owned()),
        ];
        self.describe(&self.setting.name, known.unwrap_or(&NodeHealth::healthy(leader)), "master", &more)
    }

    fn replicas(&self, leader: &str) -> Reply<'static> {
        let (host, port) = host_and_port(leader);
        let replica = |node: &NodeHealth| {
            let more = [
                ("master-link-status", if node.is_replicating { "ok" } else { "err" }.to_owned()),
                ("master-host", host.to_owned()),
                ("master-port", port.to_owned()),
                // 0 marks a replica that is never promoted.
                ("slave-priority", if node.is_voter { "100" } else { "0" }.to_owned()),
                ("slave-repl-offset", node.offset.to_string()),
            ];
            self.describe(&node.address, node, "slave", &more)
        };
        Reply::Array(self.topology.nodes.iter().filter(|node| node.address != leader).map(replica).collect())
    }

    /// Lists the other nodes' Sentinel ports, assuming that each node has its own machine and the same settings.
    fn sentinels(&self) -> Reply<'static> {
        let own = host_and_port(&self.facts.own).0;
        let sentinel = |node: &NodeHealth| {
            let address = format!("{}:{}", host_and_port(&node.address).0, self.setting.port);
            self.describe(&address, &NodeHealth { address: address.clone(), ..node.clone() }, "sentinel", &[])
        };
        Reply::Array(
            self.topology.nodes.iter().filter(|node| host_and_port(&node.address).0 != own).map(sentinel).collect(),
        )
    }

    /// `SENTINEL CKQUORUM`: whether enough voters are up to elect a leader.
    fn check_quorum(&self) -> Reply<'static> {
        let usable = self.topology.nodes.iter().filter(|node| node.is_voter && !node.is_down).count();
        if usable >= quorum::majority(self.facts.members) {
            return Reply::Simple(
                format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached").into(),
            );
        }
        let reason = "Not enough available Sentinels to reach the majority and authorize a failover";
        Fault::coded(format!("NOQUORUM {usable} usable Sentinels. {reason}")).into()
    }

    /// Returns the fields that Sentinel reports for any node, followed by `more`.
    fn describe(&self, name: &str, node: &NodeHealth, role: &str, more: &[(&str, String)]) -> Reply<'static> {
        let (host, port) = host_and_port(&node.address);
        let is_down = if role == "slave" { self.topology.is_unusable_replica(node) } else { node.is_down };
        let flags = [is_down.then_some("s_down"), Some(role), (!node.is_connected).then_some("disconnected")];
        let millis = |time: Duration| time.as_millis().to_string();
        let fields = [
            ("name", name.to_owned()),
            ("ip", host.to_owned()),
            ("port", port.to_owned()),
            // The `run_id` of INFO, which only the node itself knows. Redis, too, leaves an unknown one empty.
            ("runid", if node.address == self.facts.own { self.facts.run.clone() } else { String::new() }),
            ("flags", flags.into_iter().flatten().collect::<Vec<_>>().join(",")),
            // Nodes report by themselves: no command is ever sent to them.
            ("link-pending-commands", "0".to_owned()),
            ("last-ping-sent", millis(if node.is_down { node.silence } else { Duration::ZERO })),
            ("last-ok-ping-reply", millis(node.silence)),
            ("last-ping-reply", millis(node.silence)),
            ("info-refresh", millis(node.silence)),
            ("role-reported-time", millis(self.topology.leader_age)),
            ("link-refcount", "1".to_owned()),
            ("down-after-milliseconds", millis(DOWN_AFTER)),
            ("role-reported", role.to_owned()),
        ];
        Reply::Map(fields.iter().chain(more).map(|(name, value)| (Reply::bytes(name), Reply::bytes(value))).collect())
    }
}

/// The state of one connection to the Sentinel port.
pub(super) struct Sentinel {
    setting: SentinelPort,
    /// The only subscriber is the connection itself.
    pub(super) channels: Arc<Channels>,
    known: KnownTopology,
}

impl Sentinel {
    pub(super) fn new(setting: SentinelPort) -> Sentinel {
        Sentinel { setting, channels: Arc::default(), known: KnownTopology::default() }
    }

    /// SENTINEL; `None` if there is no such subcommand with this number of arguments.
    pub(super) fn command(&self, args: &Args<'_>, context: &Context<'_>) -> Option<CommandResult<'static>> {
        let setting = &self.setting;
        let cluster = context.cluster;
        let subcommand = args.option(1);
        let wants_name = !matches!(&*subcommand, "MASTERS" | "MYID");
        let arity = if wants_name { 3 } else { 2 };
        if args.len() != arity {
            return None;
        }
        let is_known = !wants_name || args[2] == *setting.name.as_bytes();
        // During an election, the client waits for the result.
        let timeout =
            if matches!(&*subcommand, "MYID" | "CKQUORUM") { Duration::ZERO } else { leader_wait(context.shared) };
        let leader = cluster.leader(if context.shared.standing.is_withdrawn() { Duration::ZERO } else { timeout });
        let monitor = Monitor { setting, facts: cluster.facts(), topology: cluster.topology() };
        let leader = if is_known && !monitor.topology.is_leaderless { leader } else { None };
        Some(Ok(match (&*subcommand, leader) {
            ("MYID", _) => Reply::bytes(&monitor.facts.run),
            ("MASTERS", leader) => Reply::Array(leader.iter().map(|leader| monitor.master(leader)).collect()),
            ("GET-MASTER-ADDR-BY-NAME", Some(leader)) => {
                let (host, port) = host_and_port(&leader);
                Reply::Array(vec![Reply::bytes(host), Reply::bytes(port)])
            }
            ("GET-MASTER-ADDR-BY-NAME", None) => Reply::NilArray,
            ("MASTER" | "REPLICAS" | "SLAVES" | "SENTINELS" | "CKQUORUM", _) if !is_known => {
                return Some(Err(NO_SUCH_MASTER.into()));
            }
            ("MASTER" | "REPLICAS" | "SLAVES" | "SENTINELS", None) => {
                return Some(Err(format!("{NO_SUCH_MASTER}: this node knows no leader").into()));
            }
            ("CKQUORUM", _) => monitor.check_quorum(),
            ("MASTER", Some(leader)) => monitor.master(&leader),
            ("REPLICAS" | "SLAVES", Some(leader)) => monitor.replicas(&leader),
            ("SENTINELS", Some(_)) => monitor.sentinels(),
            _ => return None,
        }))
    }

    /// Publishes what has changed since the last call. Libraries then ask for the leader again.
    pub(super) fn publish_events(&mut self, cluster: &dyn NodeView) {
        for (channel, text) in
            self.known.update(&self.setting.name, cluster.leader(Duration::ZERO), &cluster.topology())
        {
            self.channels.publish(0, ChannelMessage { channel: channel.as_bytes(), payload: text.as_bytes() });
        }
    }

    pub(super) fn role(&self) -> Reply<'static> {
        Reply::Array(vec![Reply::bytes("sentinel"), Reply::Array(vec![Reply::bytes(&self.setting.name)])])
    }

    pub(super) fn info(&self, facts: NodeInfo, level: u32) -> Reply<'static> {
        let name = &self.setting.name;
        let others = facts.others.len();
        let (status, address) = facts.leader.map_or(("sdown", String::new()), |leader| ("ok", leader));
        let text = format!(
            "# Server\r\nredis_version:{}\r\nredis_mode:sentinel\r\n\r\n# Sentinel\r\nsentinel_masters:1\r\n\
             master0:name={name},status={status},address={address},slaves={others},sentinels={}\r\n",
            redis_version(level),
            others + 1,
        );
        Reply::Verbatim(text)
    }
}

/// How long a question waits for a leader. After an election's time, the client had better ask another Sentinel.
fn leader_wait(shared: &SharedState) -> Duration {
    if shared.limits.is_redis_timeout_default { shared.election_time() } else { shared.limits.redis_timeout }
}
