//! Recognises input that is meant for something else: the arguments and configuration files of Redis and etcd, and
//! cluster settings.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// The usual arguments of Redis and etcd, each group with its counterpart in ApexKV.
const ARGUMENTS: [(&str, &str); 14] = [
    ("redis-server valkey-server etcd", "leave the program's name out"),
    ("--port --tls-port", "use `--listen-redis ADDR:PORT`, such as `--listen-redis [::]:6379`"),
    ("--bind", "use `--listen ADDR`"),
    (
        "--requirepass --user --aclfile",
        "start with `--root-secret-file FILE`, and add a password with `apexkv-client user add default`; for tests \
         without TLS and a login, use `--insecure`",
    ),
    ("--protected-mode", "use `--insecure` to accept other machines without TLS and a login"),
    ("--appendonly --appendfsync --save --dbfilename", "leave it out, because every write is synced to disk"),
    ("--dir", "use `--data-dir DIR`"),
    ("--maxmemory --quota-backend-bytes", "use `--memory SIZE`; values stay on disk, and only keys take memory"),
    ("--maxclients", "use `--max-connections N`"),
    ("--loglevel", "use `--log-level LEVEL`"),
    ("--daemonize --databases", "leave it out; a node stays in the foreground, and has 16 databases"),
    (
        "--tls-cert-file --tls-key-file --tls-ca-cert-file --cert-file --key-file --trusted-ca-file",
        "use `--tls-dir DIR`",
    ),
    (
        "--replicaof --slaveof --cluster-enabled --name --initial-cluster --listen-peer-urls --initial-advertise-peer-urls",
        "use `--id HOST:PORT` and `--peers HOST:PORT,...`",
    ),
    ("--listen-client-urls --advertise-client-urls", "use `--listen-etcd ADDR:PORT`"),
];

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

/// If `error` is about an argument of Redis or etcd, returns an error that names ours.
pub(super) fn explain_argument(error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg) else { return error };
    match remedy_for_argument(argument) {
        Some(remedy) if error.kind() == ErrorKind::UnknownArgument => {
            let text = format!("unexpected argument '{argument}', which is meant for Redis or etcd: {remedy}\n");
            clap::Error::raw(ErrorKind::UnknownArgument, text)
        }
        _ => error,
    }
}

fn remedy_for_argument(argument: &str) -> Option<String> {
    if let Some((_, remedy)) = ARGUMENTS.iter().find(|(names, _)| names.split(' ').any(|name| name == argument)) {
        return Some((*remedy).to_owned());
    }
    if argument.ends_with(".conf") {
        return Some("use `--config FILE`, with a file like the one that `apexkv deploy config` prints".to_owned());
    }
    let name = argument.strip_prefix("--").filter(|name| CLUSTER_SETTINGS.contains(name))?;
    Some(format!("run `apexkv-client config {name} VALUE` once the cluster is up"))
}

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
