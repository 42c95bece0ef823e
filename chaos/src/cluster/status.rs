//! Queries the STATUS of nodes and finds the leader. Tolerates missing optional fields and unknown ones.

use crate::tls;
use serde_json::Value;
use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

/// Timeout of one STATUS request.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(300);

/// How the versions begin whose nodes do not drain.
const VERSIONS_WITHOUT_DRAIN: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// How the versions begin that promise neither to heal nor a true margin.
const VERSIONS_WITHOUT_HEALING: [&str; 4] = ["0.1.", "0.2.", "0.3.", "0.4."];

/// The fields of STATUS that the chaos tool uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeStatus {
    pub(crate) id: String,
    pub(crate) role: String,
    pub(crate) term: u64,
    /// Client address of the leader as the node knows it.
    pub(crate) leader: Option<String>,
    pub(crate) applied_index: u64,
    /// The first entry of the node's log. A follower that lacks an earlier entry needs a snapshot.
    pub(crate) first_index: u64,
    pub(crate) last_index: u64,
    pub(crate) live_bytes: u64,
    /// Whether the node's release promises to catch up unaided, and to report a true margin.
    pub(crate) can_heal: bool,
    /// How many voters may fail; 0 if the node does not say.
    pub(crate) margin: usize,
    /// The ids of the voters that do not count for the margin, each with the reason.
    pub(crate) uncounted: BTreeMap<String, String>,
    /// The texts of the node's problems, by cause.
    pub(crate) problems: BTreeMap<String, String>,
    pub(crate) uptime: Duration,
    pub(crate) feature_level: u64,
    /// Whether the node's release drains before a stop or a removal.
    pub(crate) can_drain: bool,
    /// Whether its forwarding link to the leader is up.
    pub(crate) is_forwarding: bool,
    /// Process id on the node's machine, if the server reports it.
    pub(crate) pid: Option<u32>,
    /// The reads that this process has served under a read lease.
    pub(crate) lease_reads: u64,
    /// The members that the node knows.
    pub(crate) members: Vec<MemberStatus>,
}

/// A cluster member as listed in STATUS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberStatus {
    pub(crate) id: String,
    /// The member number. It is tied to one data directory and never reused.
    pub(crate) number: u32,
    pub(crate) is_voter: bool,
    /// Whether the queried node has heard from it recently.
    pub(crate) live: bool,
    /// `None` for the queried node itself, and for a member that it has never heard from.
    pub(crate) client_address: Option<String>,
}

fn parse_member(member: &Value, status: &Value) -> Option<MemberStatus> {
    let peer = status["peers"].as_array().into_iter().flatten().find(|peer| peer["id"] == member["id"]);
    Some(MemberStatus {
        id: member.get("id")?.as_str()?.to_owned(),
        number: member.get("number")?.as_u64().and_then(|number| u32::try_from(number).ok())?,
        is_voter: member.get("state")?.as_str()? == "voter",
        live: member["live"] != false,
        client_address: peer.and_then(|peer| peer["client_addr"].as_str()).map(str::to_owned),
    })
}

/// Reads two fields of each object in an array.
fn parse_texts(objects: &Value, key: &str, text: &str) -> BTreeMap<String, String> {
    let pair = |object: &Value| Some((object[key].as_str()?.to_owned(), object[text].as_str()?.to_owned()));
    objects.as_array().into_iter().flatten().filter_map(pair).collect()
}

impl NodeStatus {
    /// Returns whether the node reports being the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.role == "leader"
    }

    pub(crate) fn parse(text: &str) -> Option<NodeStatus> {
        let value: Value = serde_json::from_str(text).ok()?;
        let members = value["members"].as_array().into_iter().flatten();
        let version = value["version"].as_str().unwrap_or("0.1.0");
        Some(NodeStatus {
            id: value.get("id")?.as_str()?.to_owned(),
            role: value.get("role")?.as_str()?.to_owned(),
            term: value.get("term")?.as_u64()?,
            leader: value.get("leader").and_then(Value::as_str).map(str::to_owned),
            applied_index: value.get("applied_index").and_then(Value::as_u64).unwrap_or(0),
            first_index: value["first_index"].as_u64().unwrap_or(0),
            last_index: value["last_index"].as_u64().unwrap_or(0),
            live_bytes: value["live_bytes"].as_u64().unwrap_or(0),
            can_heal: !VERSIONS_WITHOUT_HEALING.iter().any(|old| version.starts_with(old)),
            margin: value["quorum"]["margin"].as_u64().unwrap_or(0) as usize,
            uncounted: parse_texts(&value["quorum"]["uncounted"], "id", "reason"),
            problems: parse_texts(&value["problems"], "cause", "text"),
            uptime: Duration::from_millis(value["uptime_ms"].as_u64().unwrap_or(0)),
            feature_level: value["feature_level"].as_u64().unwrap_or(1),
            can_drain: !VERSIONS_WITHOUT_DRAIN.iter().any(|old| version.starts_with(old)),
            is_forwarding: value["forward"]["state"] == "up",
            pid: value.get("pid").and_then(Value::as_u64).and_then(|pid| u32::try_from(pid).ok()),
            lease_reads: value["read_leases"]["reads"].as_u64().unwrap_or(0),
            members: members.filter_map(|member| parse_member(member, &value)).collect(),
        })
    }
}

/// Queries one node. The error describes why there is no valid response.
pub(crate) fn query(endpoint: &str) -> Result<NodeStatus, String> {
    let builder = tls::client().endpoints([endpoint]).timeout(STATUS_TIMEOUT).connect_timeout(STATUS_TIMEOUT);
    let client = builder.build().map_err(|error| error.to_string())?;
    let text = client.status(endpoint).map_err(|error| error.to_string())?;
    NodeStatus::parse(&text).ok_or_else(|| format!("{endpoint} replied with a STATUS that lacks id, role or term"))
}

/// Returns the leader's index and status. If several nodes claim leadership, the highest term wins; the others are
/// stale.
pub(crate) fn find_leader(endpoints: &[String]) -> Option<(usize, NodeStatus)> {
    leader_among(&query_all(endpoints))
}

/// Queries all nodes in parallel, so that several unresponsive nodes cost only one timeout.
pub(crate) fn query_all(endpoints: &[String]) -> Vec<Option<NodeStatus>> {
    thread::scope(|scope| {
        let threads: Vec<_> = endpoints.iter().map(|endpoint| scope.spawn(|| query(endpoint).ok())).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("a panic aborts the process, so every thread returns"))
            .collect()
    })
}

/// Like [`find_leader`], for the result of [`query_all`].
pub(crate) fn leader_among(statuses: &[Option<NodeStatus>]) -> Option<(usize, NodeStatus)> {
    newest_leader(statuses.iter().enumerate().filter_map(|(node, status)| Some((node, status.clone()?))))
}

fn newest_leader(statuses: impl Iterator<Item = (usize, NodeStatus)>) -> Option<(usize, NodeStatus)> {
    statuses.filter(|(_, status)| status.is_leader()).max_by_key(|(_, status)| status.term)
}

#[cfg(test)]
mod tests;
