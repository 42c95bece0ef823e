//! Traffic on a node's ports: large values, many connections, users, and hostile clients.
//!
//! | file | covers |
//! |---|---|
//! | `sizes` | large values, lowered limits, pipelines |
//! | `limits` | running out of file descriptors |
//! | `script_memory` | scripts whose allocations fail |
//! | `hostile` | many kinds of hostile connections at the same time |
//! | `outsiders` | a client in another language; processes that impersonate a member |
//! | `tls` | certificates, and moving a running cluster to TLS |
//! | `user_apply` | users from a directory |
//! | `users` | revoking permissions during failovers |
//! | `permissions` | each command against each permission: at the leader, at a follower and through a proxy |
//! | `responders` | replies that responder threads send |
//! | `pools` | long-lived Redis connections: revoked logins, outages and pauses |
//! | `root_secret` | a follower that lacks the root secret |
//! | `messages` | pub/sub through the log, and the switch to the feed |
//! | `forwarding` | Redis clients of followers: wrong addresses, users, large values, subscribers |
//! | `transactions` | scripts inside MULTI, and WATCH, across leader changes |
//! | `stored_scripts` | SCRIPT LOAD across leader changes and restarts, and for users who only read |
//! | `functions` | libraries and users; libraries in exports and backups |
//! | `listings` | scripts and transactions that list keys, under steady writes |
//! | `flushes`, `refusals` | a flush beside writers; pipelines on a full node |
//! | `databases` | SELECT at every node, in MULTI, with WATCH, and across leader changes |
//! | `empty_key` | every command with the empty key |
//! | `notifications` | keyspace notifications: classes, databases, permissions, leader changes |
//! | `tools` | the counters of INFO |
//! | `leases`, `sessions` | LEASE and SESSION, frame by frame |
//! | `coordination` | the client library: exactly-once writes, watches and locks across failovers |
//! | `restarts` | scan cursors and stream ids across a restart |
//! | `expiry` | expired keys, while many keys expire |
//! | `field_ttls` | TTLs of hash fields: the sweep, users, and copies |
//! | `eviction` | a cache beside a queue and locks |
//! | `outages` | TTLs across outages, and with wrong clocks |
//! | `read_only` | the fence of a move |
//! | `watches` | WATCH in raw frames: failovers, permissions, limits, clients that never read, full disks |
//! | `bulk` | backpressure, and the limits of one Redis command |
//! | `collections` | collections for native clients, and in the largest entries |
//! | `blocking`, `redelivery` | BLPOP, XREAD and the like: wake-ups, order, failovers; cluster settings, and items whose reply is lost |
//! | `cold_values` | commands whose values are outside the page cache |
//! | `workers` | what many blocked clients cost |
//! | `role`, `cluster_mode` | `--redis-role`; `--redis-mode cluster` |
//! | `handshakes` | what libraries send when they connect |
//! | `caching`, `replies` | CLIENT TRACKING; CLIENT REPLY and WAIT |
//! | `count` | the number of keys with a prefix |

pub(crate) mod blocking;
mod bulk;
mod caching;
mod cluster_mode;
mod cold_values;
mod collections;
mod coordination;
mod count;
mod databases;
mod empty_key;
mod eviction;
mod expiry;
mod field_ttls;
mod flushes;
mod forwarding;
mod functions;
mod handshakes;
mod hostile;
mod leases;
mod limits;
mod listings;
mod messages;
mod notifications;
pub(crate) mod outages;
mod outsiders;
mod permissions;
mod pools;
mod read_only;
pub(crate) mod redelivery;
mod refusals;
mod replies;
mod responders;
mod restarts;
mod role;
mod root_secret;
mod script_memory;
mod sessions;
mod sizes;
mod stored_scripts;
mod tls;
mod tools;
mod transactions;
mod user_apply;
pub(crate) mod users;
mod watches;
mod workers;
