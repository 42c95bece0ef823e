//! Compares a real cluster with Redis and etcd. `recorded` does so with the recordings in `tests/commands`, and
//! `tests/differential` with fresh ones.
//!
//! | file | contents |
//! |---|---|
//! | `faults` | what a cluster suffers between the rounds of a recording |
//! | `etcd` | replays calls, and translates between the revisions of etcd and of the cluster |
//! | `client` | runs `apexkv-client` |
//! | `imports` | `import --from`, whether the source is a server or a recording of one |

pub(crate) mod client;
pub(crate) mod etcd;
pub(crate) mod faults;
pub(crate) mod imports;
#[path = "../../commands/replay/mod.rs"]
pub(crate) mod replay;
