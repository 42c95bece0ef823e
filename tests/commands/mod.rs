//! Redis commands on a node in memory, from the bytes of a request to the bytes of its reply. Only code in the library
//! can build such a node, so these are among its unit tests. What needs a restart, a follower or an expiring key is in
//! `tests/cluster`.
//!
//! | file | contents |
//! |---|---|
//! | `node` | the node |
//! | `recorded` | the recordings in `redis/` |
//! | `replay/` | their format, and how replies are compared |
//! | `families` | hashes, lists, sets and sorted sets: limits, commands that change nothing |
//! | `streams` | idle times, approximate trimming, limits |
//! | `collections` | reads while a collection changes |
//! | `tools` | COMMAND, OBJECT, MEMORY, CLIENT and CONFIG |
//! | `etcd/`, `import/` | recordings that `tests/cluster/recorded.rs` replays |

mod collections;
mod families;
mod node;
mod recorded;
mod replay;
mod streams;
mod tools;
