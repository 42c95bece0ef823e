//! The layout of `apexkv --help`: examples, then the tools, then the flags in groups. `-h` shows only what a first
//! cluster needs.

use clap::Command;

const EXAMPLES: &str = "\
A replicated key-value store that speaks the protocols of Redis and etcd.

One node, to try it; connect with `redis-cli -p 9001`:
  apexkv

Three machines: create certificates once, copy each node's directory to it, and start each alike:
  apexkv certs nodes a.example:8001 b.example:8001 c.example:8001
  apexkv --peers a.example:8001,b.example:8001,c.example:8001 --tls-dir /etc/apexkv/tls \\
    --data-dir /var/lib/apexkv/data";

const TOOLS: &str = "\
Set up (each tool has its own --help):
  apexkv certs                     create a CA, and certificates for nodes and users
  apexkv deploy                    print files for systemd, Docker and Kubernetes
  apexkv doctor [FLAGS]            test disk, names, network and limits before the first start
  apexkv man, apexkv completions   write man pages; print a completion script

Beside an application:
  apexkv proxy                     keep Redis connections open when a node fails

Recover from a backup:
  apexkv timeline DIR              show what can be restored, and find an accident
  apexkv export DIR --until TIME   print earlier keys, for apexkv-client import
  apexkv restore FILE [FLAGS]      create a member of a new cluster

Work on the data directory of a stopped node:
  apexkv check DIR                 read every byte and report all corruption
  apexkv dump DIR                  print the keys, or the log entry by entry
  apexkv backup DIR FILE           back up a survivor after permanent quorum loss
  apexkv forget DIR PEER           readmit a peer that is refused as an old copy";

const MORE: &str = "`apexkv doctor` tests a machine, and `apexkv deploy` prints files for systemd, Docker and Kubernetes. \
    `apexkv --help` lists all flags and tools.";

const SOURCES: &str = "Every flag can also be set as the variable APEXKV_<FLAG>, or in a file: see --config. \
    Flags win over the environment, and both over the file. Durations need a unit (250ms, 5s); sizes may have one \
    (64MiB; 64M and 64MB mean the same).";

const COMMON: &str = "Common flags";

/// Each heading with its flags, the most used first.
const GROUPS: [(&str, &str); 11] = [
    (COMMON, "id peers data-dir tls-dir listen-redis listen-etcd browse config check-config"),
    ("Security", "root-secret-file insecure tls-mode client-cert-auth auth-token-ttl tls-allow-without-uri"),
    ("Redis clients", "redis-mode redis-role redis-timeout ttl-outage-max listen-sentinel sentinel-name"),
    (
        "Addresses",
        "listen listen-client listen-peer listen-admin advertise-client advertise-peer advertise-admin advertise-etcd \
         dial",
    ),
    ("Behind a load balancer", "drain-delay advertise-balancer"),
    ("A single node in a container", "setup-dir setup-also"),
    ("Membership", "join replace-after founded-file ignore-cluster"),
    ("Log messages", "log-level log-format slow"),
    ("Timeouts", "request-timeout election-timeout heartbeat-interval disk-stall-handover"),
    (
        "Limits",
        "memory max-connections max-key-bytes max-value-bytes max-index-bytes max-txn-ops command-time command-memory \
         history-bytes",
    ),
    ("Disk", "segment-bytes retain-log-bytes history-disk-bytes headroom-bytes reserve-bytes"),
];

pub(super) fn lay_out(mut command: Command) -> Command {
    for (heading, flags) in GROUPS {
        for (order, flag) in flags.split(' ').enumerate() {
            let id = flag.replace('-', "_");
            command = command
                .mut_arg(id, |arg| arg.help_heading(heading).display_order(order).hide_short_help(heading != COMMON));
        }
    }
    let overview = format!("{EXAMPLES}\n\n{TOOLS}");
    command
        .long_about(&overview)
        .before_help(EXAMPLES)
        .before_long_help(overview)
        .help_template("{before-help}{all-args}{after-help}")
        .after_help(MORE)
        .after_long_help(SOURCES)
}
