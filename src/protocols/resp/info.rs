//! The replies to INFO and ROLE. Client libraries parse them.
//!
//! `NOLEADER` in `errorstats` also counts requests that the node then sent again.

use crate::commands::lua;
use crate::commands::settings::{EVICTION_POLICY, READ_ONLY};
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::protocols::resp::node::RespNode;
use crate::runtime::metrics::MetricValue;
use crate::service::activity::command_stats::CommandTotals;
use crate::service::activity::error_stats;
use crate::service::cluster::node_view::{NodeInfo, RedisPersona};
use crate::service::cluster::topology::host_and_port;
use crate::service::replies::reply::Reply;
use crate::service::session::SocketAddresses;
use crate::storage::files::feature::Feature;
use crate::storage::index::store::DatabaseStats;
use apexkv_client::user::Need;
use std::sync::atomic::Ordering::Relaxed;

/// The release of Redis that the server claims to be, because libraries choose their commands by it.
pub(super) fn redis_version(level: u32) -> &'static str {
    if Feature::FieldTtls.is_available_at(level) { "7.4.0" } else { "7.2.4" }
}

pub(super) fn role(facts: &NodeInfo) -> Reply<'static> {
    let commit = Reply::Int(facts.commit as i64);
    if facts.leads {
        let follower = |(address, index): &(String, u64)| {
            let (host, port) = host_and_port(address);
            Reply::Array(vec![Reply::bytes(host), Reply::bytes(port), Reply::bytes(index.to_string())])
        };
        return Reply::Array(vec![
            Reply::bytes("master"),
            commit,
            Reply::Array(facts.followers.iter().map(follower).collect()),
        ]);
    }
    let (host, port) = host_and_port(facts.leader.as_deref().unwrap_or_default());
    let link = if facts.leader.is_some() { "connected" } else { "connect" };
    Reply::Array(vec![
        Reply::bytes("slave"),
        Reply::bytes(host),
        Reply::Int(port.parse().unwrap_or(0)),
        Reply::bytes(link),
        commit,
    ])
}

/// INFO: returns the sections that the arguments name, or the default ones.
pub(super) fn info(
    args: &Args<'_>,
    context: &Context<'_>,
    node: &RespNode,
    addresses: Option<SocketAddresses>,
    persona: RedisPersona,
) -> Reply<'static> {
    let facts = &context.cluster.facts();
    let port = addresses.map_or(0, |addresses| addresses.server.port());
    let is_named = |section: &str| (1..args.len()).any(|at| args.is(at, section));
    let wants_all = is_named("all") || is_named("everything");
    let wants_default = args.len() == 1 || is_named("default");
    let lines = |name| match name {
        "Server" => server(facts, port, persona.mode(), redis_version(context.level)),
        "Clients" => clients(facts, context),
        "Memory" => memory(context),
        "Persistence" => format!("loading:{}\r\naof_enabled:1\r\n", u8::from(facts.members == 0)),
        "Stats" => stats(facts, context, node),
        "CPU" => cpu(),
        "Commandstats" => command_stats(context),
        "Errorstats" => errors(),
        "Replication" => replication(facts, persona.is_always_master),
        "Cluster" => format!("cluster_enabled:{}\r\n", u8::from(persona.is_cluster)),
        "Move" => move_facts(context),
        _ => keyspace(facts, context),
    };
    let sections = [
        "Server",
        "Clients",
        "Memory",
        "Persistence",
        "Stats",
        "Replication",
        "CPU",
        "Commandstats",
        "Errorstats",
        "Cluster",
        "Keyspace",
    ];
    let wanted =
        sections.into_iter().filter(|name| wants_all || (wants_default && *name != "Commandstats") || is_named(name));
    let wanted = wanted.chain(is_named("Move").then_some("Move"));
    Reply::Verbatim(wanted.map(|name| format!("# {name}\r\n{}", lines(name))).collect::<Vec<_>>().join("\r\n"))
}

fn server(facts: &NodeInfo, port: u16, mode: &str, version: &str) -> String {
    let seconds = facts.uptime.as_secs();
    let process = std::process::id();
    let release = env!("CARGO_PKG_VERSION");
    format!(
        "redis_version:{version}\r\napexkv_version:{release}\r\nredis_mode:{mode}\r\narch_bits:{}\r\n\
         process_id:{process}\r\nrun_id:{}\r\ntcp_port:{port}\r\nuptime_in_seconds:{seconds}\r\nuptime_in_days:{}\r\n",
        usize::BITS,
        facts.run,
        seconds / 86_400,
    )
}

/// `used_memory` is the size of the data, in the index and on disk. `maxmemory` is the size at which such data is
/// refused.
fn memory(context: &Context<'_>) -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let resident_kib =
        status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse().ok());
    let space = &context.shared.space;
    let index = context.values.map_or(0, |values| values.store.index_bytes());
    let used = index + context.values.map_or(0, |values| values.store.live_bytes());
    let index_limit = context.metrics.index_limit_bytes.get();
    let with_full_index = (used.max(1) as f64 / index.max(1) as f64 * index_limit as f64) as u64;
    let with_full_disk = used.saturating_add(free_disk_bytes(context));
    let resident = resident_kib.unwrap_or(0_u64) * 1024;
    let peak = used.max(space.data_bytes_peak.load(Relaxed));
    let sizes = [
        ("used_memory", used),
        ("used_memory_rss", resident),
        ("used_memory_peak", peak),
        ("used_memory_lua", lua::heap_bytes() as u64),
        ("maxmemory", with_full_index.min(with_full_disk).min(i64::MAX as u64)),
    ];
    let lines = sizes
        .map(|(name, bytes)| format!("{name}:{bytes}\r\n{name}_human:{:.2}M\r\n", bytes as f64 / f64::from(1 << 20)));
    let peak_percent = 100.0 * used.max(1) as f64 / peak.max(1) as f64;
    let resident_ratio = resident as f64 / used.max(1) as f64;
    let policy = EVICTION_POLICY.applied(context.values, context.shared);
    format!(
        "{}used_memory_peak_perc:{peak_percent:.2}%\r\nmem_fragmentation_ratio:{resident_ratio:.2}\r\n\
         maxmemory_policy:{policy}\r\n",
        lines.concat()
    )
}

/// The space that a majority of the disks has left for producers.
fn free_disk_bytes(context: &Context<'_>) -> u64 {
    context.shared.space.disks.lock().majority.above_headroom()
}

/// What `apexkv-client move` needs to know. Only a request that names this section gets it.
fn move_facts(context: &Context<'_>) -> String {
    let Some(values) = context.values else { return String::new() };
    let store = &values.store;
    let shared = context.shared;
    let read_only = READ_ONLY.applied(context.values, shared);
    let numbers = [
        // The receipts come first, so that the applied index covers the redelivery of those that are gone.
        ("pop_receipts", store.receipts()),
        ("applied_index", store.applied()),
        ("tracking_position", shared.caches.position()),
        ("leases", store.leases() as u64),
        ("feature_level", context.level.into()),
        ("is_admin", context.caller.permissions().include(Need::Admin).into()),
        ("max_key_bytes", shared.limits.key_bytes_max.into()),
        ("max_value_bytes", shared.limits.value_bytes_max.into()),
        ("index_bytes", store.index_bytes()),
        ("index_limit_bytes", context.metrics.index_limit_bytes.get()),
        ("live_bytes", store.live_bytes()),
        ("free_disk_bytes", free_disk_bytes(context)),
    ];
    let lines = numbers.map(|(name, number)| format!("{name}:{number}\r\n"));
    format!("{}read_only:{read_only}\r\netcd_url:{}\r\n", lines.concat(), shared.etcd_urls.own().unwrap_or_default())
}

fn command_stats(context: &Context<'_>) -> String {
    let line = |(name, totals): (&str, CommandTotals)| {
        let CommandTotals { calls, microseconds, .. } = totals;
        format!(
            "cmdstat_{name}:calls={calls},usec={microseconds},usec_per_call={:.2}\r\n",
            totals.microseconds_per_run()
        )
    };
    context.shared.command_stats.totals().into_iter().map(line).collect()
}

fn errors() -> String {
    error_stats::counts().iter().map(|(code, count)| format!("errorstat_{code}:count={count}\r\n")).collect()
}

fn replication(facts: &NodeInfo, is_always_master: bool) -> String {
    let is_master = facts.leads || is_always_master;
    let role = if is_master { "master" } else { "slave" };
    let mut text = format!("role:{role}\r\n");
    if !is_master {
        let (host, port) = host_and_port(facts.leader.as_deref().unwrap_or_default());
        let link = if facts.leader.is_some() { "up" } else { "down" };
        text += &format!("master_host:{host}\r\nmaster_port:{port}\r\nmaster_link_status:{link}\r\n");
    }
    // Like Redis, omit replicas that are offline. The listed ones have responded within the last second.
    text += &format!("connected_slaves:{}\r\n", facts.followers.len());
    for (number, (address, matched)) in facts.followers.iter().enumerate() {
        let (host, port) = host_and_port(address);
        text += &format!("slave{number}:ip={host},port={port},state=online,offset={matched},lag=0\r\n");
    }
    let raft_role = if facts.leads { "leader" } else { "follower" };
    text + &format!("master_repl_offset:{}\r\nraft_role:{raft_role}\r\n", facts.commit)
}

fn clients(facts: &NodeInfo, context: &Context<'_>) -> String {
    let connected = facts.clients;
    let maximum = context.shared.limits.connections_max.get();
    let blocked = context.shared.blocked_clients.load(Relaxed);
    format!("connected_clients:{connected}\r\nmaxclients:{maximum}\r\nblocked_clients:{blocked}\r\n")
}

/// Returns the sum of the counters whose Prometheus names start with `prefix`.
fn total(context: &Context<'_>, prefix: &str) -> u64 {
    let mut sum = 0;
    context.metrics.each(&mut |sample| match sample.value {
        MetricValue::Total(count) if sample.metric.is_some_and(|name| name.starts_with(prefix)) => sum += count,
        _ => {}
    });
    sum
}

/// Returns the counters of the section Stats, since the start of the process.
pub(super) fn counters(context: &Context<'_>) -> [(&'static str, u64); 10] {
    let metrics = context.metrics;
    let errors = [
        &metrics.responses_error,
        &metrics.responses_not_leader,
        &metrics.responses_unknown,
        &metrics.responses_busy,
        &metrics.responses_bad_request,
        &metrics.responses_denied,
    ];
    [
        ("total_connections_received", metrics.connections_accepted.get()),
        ("total_commands_processed", total(context, "requests_total")),
        ("total_net_input_bytes", metrics.client_bytes_in.get()),
        ("total_net_output_bytes", metrics.client_bytes_out.get()),
        ("rejected_connections", metrics.connections_turned_away.get()),
        ("expired_keys", context.values.map_or(0, |values| values.store.history().expired())),
        ("evicted_keys", context.shared.space.evicted_keys.load(Relaxed)),
        ("keyspace_hits", context.shared.hits.get()),
        ("keyspace_misses", context.shared.misses.get()),
        ("total_error_replies", errors.iter().map(|counter| counter.get()).sum()),
    ]
}

fn stats(facts: &NodeInfo, context: &Context<'_>, node: &RespNode) -> String {
    let at_reset = node.counters_at_reset.lock().clone();
    let channels = &context.shared.channels;
    let counters =
        counters(context).map(|(name, count)| (name, count.saturating_sub(at_reset.get(name).copied().unwrap_or(0))));
    let gauges = [
        ("instantaneous_ops_per_sec", node.command_rate.lock().sample(facts.uptime, total(context, "requests_total"))),
        ("pubsub_channels", channels.channels() as u64),
        ("pubsub_patterns", channels.patterns() as u64),
    ];
    counters.into_iter().chain(gauges).map(|(name, value)| format!("{name}:{value}\r\n")).collect()
}

fn cpu() -> String {
    // The process's name is in parentheses, and may contain spaces. Linux counts these times in hundredths of a second.
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let field = |at| stat.rsplit_once(") ")?.1.split(' ').nth(at)?.parse::<f64>().ok();
    let user = field(11).unwrap_or(0.0) / 100.0;
    let system = field(12).unwrap_or(0.0) / 100.0;
    format!("used_cpu_sys:{system:.6}\r\nused_cpu_user:{user:.6}\r\n")
}

fn keyspace(facts: &NodeInfo, context: &Context<'_>) -> String {
    let line = |(database, DatabaseStats { keys, expiring, mean_deadline, field_timers })| {
        // Only the leader has the leader time. Redis replicas also report 0.
        let ttl = |deadline: u64| deadline.saturating_sub(context.shared.time.moment().deadline(0));
        let mean_ttl = if facts.leads { mean_deadline.map_or(0, ttl) } else { 0 };
        // Old exporters refuse a fourth figure.
        let hashes = if field_timers > 0 { format!(",subexpiry={field_timers}") } else { String::new() };
        format!("db{database}:keys={keys},expires={expiring},avg_ttl={mean_ttl}{hashes}\r\n")
    };
    let Some(values) = context.values else { return String::new() };
    let access = context.caller.access();
    // A follower also lets a client through whose user it does not know yet.
    let may_see =
        |database| access.include(Need::User) && access.confinement().is_none_or(|own| usize::from(own) == database);
    let databases = values.store.keyspace().into_iter().enumerate();
    databases.filter(|(database, stats)| stats.keys > 0 && may_see(*database)).map(line).collect()
}

#[cfg(test)]
mod tests;
