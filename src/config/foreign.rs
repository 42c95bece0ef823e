//! Recognises mistaken input to `--config`: the configuration file of a Redis or an etcd, and cluster settings.

/// A product, its page of the manual, and common settings that ApexKV does not have.
const PRODUCTS: [(&str, &str, &str); 2] = [
    (
        "Redis",
        "docs/moving-from-redis.md",
        "appendfsync appendonly bind daemonize databases dbfilename maxmemory maxmemory-policy port protected-mode \
         replicaof requirepass save tcp-backlog unixsocket",
    ),
    (
        "etcd",
        "docs/moving-from-etcd.md",
        "advertise-client-urls auto-compaction-retention client-transport-security initial-advertise-peer-urls \
         initial-cluster listen-client-urls listen-peer-urls quota-backend-bytes snapshot-count",
    ),
];

/// The settings that `apexkv-client config` lists.
const CLUSTER_SETTINGS: [&str; 8] = [
    "maxmemory-policy",
    "evict-prefixes",
    "flush-requires-admin",
    "keyspace-event-names",
    "notify-keyspace-events",
    "pop-redelivery",
    "pubsub-replication",
    "read-only",
];

/// If `line` starts with the name of a cluster setting, returns the way to change that setting.
pub(super) fn explain_cluster_setting(line: &str) -> Option<String> {
    let word = line.trim_start().split([' ', '\t', '=', ':']).next()?;
    let name = word.trim_start_matches('-').replace('_', "-").to_lowercase();
    let command = match name.as_str() {
        "read-leases" => "read-leases on".to_owned(),
        known if CLUSTER_SETTINGS.contains(&known) => format!("config {known} VALUE"),
        _ => return None,
    };
    Some(format!(
        "`{name}` is a setting of the whole cluster; remove this line, and run `apexkv-client {command}` once the \
         cluster is up"
    ))
}

/// Says whose file `text` is, and what to do instead.
pub(super) fn explain(text: &str) -> Option<String> {
    text.lines().filter_map(setting_name).find_map(|name| {
        let (product, page, _) = PRODUCTS.iter().find(|(.., names)| names.split(' ').any(|known| known == name))?;
        Some(format!(
            "this is a configuration file of {product} (it sets `{name}`), which ApexKV does not read; \
             `apexkv deploy config` prints a sample file, and {page} in the manual says what changes"
        ))
    })
}

/// Reads `name value`, YAML's `name: value`, or `ETCD_NAME=value`. A line of TOML belongs to a file of ApexKV.
fn setting_name(line: &str) -> Option<String> {
    let line = line.trim().to_ascii_lowercase();
    if let Some(variable) = line.strip_prefix("etcd_") {
        return Some(variable.split_once('=')?.0.replace('_', "-"));
    }
    let (name, value) = line.split_once([' ', '\t', ':'])?;
    (!value.trim_start().starts_with('=')).then(|| name.to_owned())
}

#[cfg(test)]
mod tests;
