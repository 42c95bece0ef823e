//! The ApexKV client library. The `apexkv-client` binary is in `main.rs` and `cli/`; the library depends on neither.
//!
//! | file | what it does |
//! |---|---|
//! | [`protocol`] | encodes and decodes the frames of the wire protocol; pure |
//! | `endpoint` | checks `host:port` and connects |
//! | `connection` | [`Connection`]: sends frames and receives responses on one socket |
//! | `pipeline` | [`Pipeline`]: many requests before the first response |
//! | `attempt`, `route` | classify the result of one attempt, and pick the node for the next |
//! | `builder`, `transport` | [`Builder`]: the settings; the retry loop of one operation |
//! | `session` | exactly-once writes |
//! | `client`, `scan`, `transaction`, `update`, `stale_read`, `member` | [`Client`]: operations that find the leader |
//! | `watch` | [`Watch`] and [`Snapshot`] |
//! | `lease`, `lease_id` | [`Lease`], [`Lock`] and [`Registration`] |
//! | `cancel`, `clock` | [`Cancel`]; a clock that runs during suspend |
//! | [`backup`], `backup_file` | backups as a stream and as a file |
//! | `archive` | continuous backups: their requests and files; needs the cargo feature `backup-file` |
//! | `user` | users and permissions; needs the cargo feature `users`, which logging in does not |
//! | [`tls`] | certificates and TLS sessions; needs the cargo feature `tls` |
//! | `input` | lenient parsing of user input, for the ApexKV binaries |
//! | [`text`], [`testing`] | bytes as printable text; an in-memory node for tests |
#![doc = include_str!("../README.md")]

#[cfg(feature = "backup-file")]
pub mod archive;
mod attempt;
pub mod backup;
#[cfg(feature = "backup-file")]
pub mod backup_file;
mod builder;
mod cancel;
mod client;
mod clock;
mod connection;
mod endpoint;
mod error;
#[cfg(all(any(test, fuzzing), feature = "backup-file", feature = "users"))]
pub mod fuzzing;
#[doc(hidden)]
pub mod input;
mod lease;
mod lease_id;
mod member;
mod pipeline;
pub mod protocol;
mod route;
mod scan;
mod session;
mod stale_read;
pub mod testing;
pub mod text;
#[cfg_attr(not(feature = "tls"), path = "tls/without.rs")]
pub mod tls;
mod transaction;
mod transport;
mod update;
#[cfg(feature = "users")]
pub mod user;
mod watch;

pub use backup::Backup;
pub use builder::Builder;
pub use cancel::Cancel;
pub use client::Client;
pub use connection::{Connection, MAX_RESPONSE_PAYLOAD, Response, SendError};
pub use endpoint::check_endpoint;
pub use error::{Error, FailedAttempt, Failure};
pub use lease::{Lease, LeaseMonitor, Lock, LockOptions, Registration};
pub use lease_id::LeaseId;
pub use member::{MemberProgress, MemberRequest};
pub use pipeline::Pipeline;
pub use scan::{Pair, Scan, ScanOptions, ScanPage};
pub use transaction::{KeyState, Transacted, Transaction};
pub use update::When;
pub use watch::{Changes, Event, Snapshot, Watch, WatchOptions};
#[doc(hidden)]
pub use {scan::decode_page, transaction::decode_transacted};

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::MemberRequest as MemberOrder;

#[cfg(test)]
mod fixture;
