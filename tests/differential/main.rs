//! Compares ApexKV with a real `redis-server` and a real `etcd`, which must be installed: `make differential`.
//!
//! Each test records what the real server replies. Fresh random recordings are replayed at a cluster. The others must
//! equal the files in `tests/commands`, which `make check` replays, and `make record` replaces.
//!
//! | file | contents |
//! |---|---|
//! | `redis/`, `etcd/` | random and chosen requests, and their recorders |
//! | `imports` | `import --from`, with the real servers as sources |
//! | `recipes` | the commands that bring in their files; also needs etcdctl, zstd, xz, bzip2, lz4 and unzip |
//! | `recordings` | stores and checks the files |

#[path = "../cluster/comparison/mod.rs"]
mod comparison;
mod etcd;
#[allow(dead_code, unused_imports, reason = "the tests in `cluster` use the rest")]
#[path = "../cluster/harness/mod.rs"]
mod harness;
mod imports;
mod recipes;
mod recordings;
mod redis;
