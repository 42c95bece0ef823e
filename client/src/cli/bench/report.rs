//! Prints the result as text, as a JSON object, or as CSV with a header line.

use super::load::RequestKind;
use super::options::{BenchOptions, ClientKind, Distribution, Workload};
use super::stats::{BenchStats, Latencies};
use crate::cli::exit::CliError;
use crate::cli::json;
use crate::cli::output::Output;
use serde_json::{Map, Value, json};

const CSV_HEADER: &str = "workload,reads,keys_per_txn,ttl_ms,connections,depth,keys,key_size,value_size,\
                          distribution,theta,rate,seconds,endpoint,operations,operations_per_second,\
                          p50_us,p90_us,p99_us,p999_us,max_us,errors";

pub(crate) fn print(
    output: &mut Output,
    options: &BenchOptions,
    leader: &str,
    stats: &BenchStats,
) -> Result<(), CliError> {
    if output.is_json() {
        return output.object(object(options, leader, stats));
    }
    if options.csv {
        output.line(CSV_HEADER)?;
        return output.line(&csv(options, leader, stats));
    }
    for line in text(options, leader, stats) {
        output.line(&line)?;
    }
    Ok(())
}

fn per_second(options: &BenchOptions, operations: u64) -> f64 {
    operations as f64 / options.duration.as_secs_f64()
}

/// The request kinds of the mixed workload, with their names; empty for other workloads.
fn kinds(options: &BenchOptions) -> &'static [(&'static str, RequestKind)] {
    if options.workload == Workload::Mixed { &[("set", RequestKind::Set), ("get", RequestKind::Get)] } else { &[] }
}

fn text(options: &BenchOptions, leader: &str, stats: &BenchStats) -> Vec<String> {
    let BenchOptions { workload, connections, depth, key_size, value_size, .. } = options;
    let client = match options.client {
        ClientKind::Pipeline => format!("depth {depth}"),
        kind => format!("{} client", kind.name()),
    };
    let load = format!("{connections} connections, {client}, {key_size} B keys, {value_size} B values");
    let distribution = match options.distribution {
        Distribution::Uniform => String::new(),
        Distribution::Zipfian => format!(", zipfian {}", options.theta),
    };
    let writes =
        if *workload == Workload::Txn { format!(" of {} keys", options.keys_per_txn()) } else { String::new() };
    let ttl = options.ttl.map_or_else(String::new, |ttl| format!(", TTL {} s", ttl.as_secs_f64()));
    let rate = options
        .rate
        .map_or_else(String::new, |rate| format!(", at {rate} requests/s, latencies from the scheduled send time"));
    let operations = stats.operations();
    let mut lines = vec![
        format!(
            "{}{writes}: {load}{ttl}{distribution}{rate}, {} s, to {leader}",
            workload.name(),
            options.duration.as_secs_f64()
        ),
        format!("  {:.0} ops/s ({operations} operations)", per_second(options, operations)),
        format!("  {}", percentiles(&stats.latencies())),
    ];
    for (name, operation) in kinds(options) {
        let latencies = stats.latencies_of(*operation);
        lines.push(format!(
            "  {name}: {:.0} ops/s   {}",
            per_second(options, latencies.count),
            percentiles(&latencies)
        ));
    }
    let errors: Vec<String> = stats.errors.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    lines.push(format!("  errors: {}", if errors.is_empty() { "none".to_owned() } else { errors.join(", ") }));
    if let Some(rate) = options.rate
        && let Some(unsent) = stats.errors.get("unsent")
    {
        lines.push(format!(
            "  {rate} requests/s not reached: {unsent} due requests were not sent and are not in the latencies"
        ));
    }
    lines
}

fn percentiles(latencies: &Latencies) -> String {
    let Latencies { p50, p90, p99, p999, max, .. } = latencies;
    format!("p50 {p50:.0} us   p90 {p90:.0} us   p99 {p99:.0} us   p99.9 {p999:.0} us   max {max:.0} us")
}

fn object(options: &BenchOptions, leader: &str, stats: &BenchStats) -> json::Object {
    let ok = stats.operations() > 0;
    let mut object = json::object(ok, if ok { "OK" } else { "UNAVAILABLE" });
    let mut put = |name: &str, value: Value| object.insert(name.to_owned(), value);
    put("workload", json!(options.workload.name()));
    put("keys_per_txn", json!((options.workload == Workload::Txn).then_some(options.keys_per_txn())));
    put("ttl_ms", json!(ttl_ms(options)));
    put("client", json!(options.client.name()));
    put("connections", json!(options.connections));
    put("depth", json!(options.depth));
    put("keys", json!(options.keys));
    put("key_size", json!(options.key_size));
    put("value_size", json!(options.value_size));
    put("distribution", json!(options.distribution.name()));
    put("theta", json!((options.distribution == Distribution::Zipfian).then_some(options.theta)));
    put("rate", json!(options.rate));
    put("seconds", json!(options.duration.as_secs_f64()));
    put("endpoint", json!(leader));
    put("operations", json!(stats.operations()));
    put("operations_per_second", json!(per_second(options, stats.operations()).round()));
    for (name, value) in stats.latencies().named() {
        put(name, json!(value));
    }
    for (name, operation) in kinds(options) {
        put(name, kind_object(options, &stats.latencies_of(*operation)));
    }
    put("errors", json!(stats.errors));
    object
}

fn ttl_ms(options: &BenchOptions) -> Option<u64> {
    options.ttl.map(|ttl| ttl.as_millis() as u64)
}

fn kind_object(options: &BenchOptions, latencies: &Latencies) -> Value {
    let mut part = Map::new();
    part.insert("operations".to_owned(), json!(latencies.count));
    part.insert("operations_per_second".to_owned(), json!(per_second(options, latencies.count).round()));
    part.extend(latencies.named().map(|(name, value)| (name.to_owned(), json!(value))));
    Value::Object(part)
}

fn csv(options: &BenchOptions, leader: &str, stats: &BenchStats) -> String {
    let zipfian = options.distribution == Distribution::Zipfian;
    let mut fields = vec![
        options.workload.name().to_owned(),
        if options.workload == Workload::Mixed { options.reads().to_string() } else { String::new() },
        if options.workload == Workload::Txn { options.keys_per_txn().to_string() } else { String::new() },
        ttl_ms(options).map_or_else(String::new, |ttl| ttl.to_string()),
        options.connections.to_string(),
        options.depth.to_string(),
        options.keys.to_string(),
        options.key_size.to_string(),
        options.value_size.to_string(),
        options.distribution.name().to_owned(),
        if zipfian { options.theta.to_string() } else { String::new() },
        options.rate.map_or_else(String::new, |rate| rate.to_string()),
        options.duration.as_secs_f64().to_string(),
        leader.to_owned(),
        stats.operations().to_string(),
        format!("{:.0}", per_second(options, stats.operations())),
    ];
    fields.extend(stats.latencies().named().map(|(_, value)| value.to_string()));
    fields.push(stats.failures().to_string());
    fields.join(",")
}

#[cfg(test)]
mod tests;
