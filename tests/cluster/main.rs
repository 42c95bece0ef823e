//! End-to-end tests of the server with real processes, sockets and files, under realistic faults. Everything is
//! observed from outside: through the ports, the exit code and standard error.
//!
//! | folder | covers |
//! |---|---|
//! | `harness` | nodes, clusters, their links and disks, and waiting for conditions |
//! | `leaders` | leaders that crash, freeze, or are partitioned |
//! | `members` | bootstrap, membership changes, and impostors |
//! | `disks` | corrupt and full disks, snapshots, backups |
//! | `clients` | large values, many connections, users, hostile clients |
//! | `proxied` | connections through `apexkv proxy`, with broken attachments and failovers |
//! | `etcd` | the etcd API on any node: forwarding, failover, leases, users |
//! | `recorded`, `comparison` | the recorded replies of Redis and etcd, at followers and across faults; imports from both |
//! | `sharing` | confined users, stopping a user, the audit log |
//! | `transfer` | `export`, `import` and `move` |
//! | `operators` | settings, signals, tools, health and metrics |
//! | `releases` | compatibility with the interface of all releases |

mod clients;
mod comparison;
mod disks;
mod etcd;
mod harness;
mod leaders;
mod members;
mod operators;
mod proxied;
mod recorded;
mod releases;
mod sharing;
mod transfer;
