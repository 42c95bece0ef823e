//! The fuzz targets. Each takes arbitrary bytes, passes them to production code as a socket or a disk would, and checks
//! three invariants: nothing panics, accepted input survives a round trip through its encoding, and memory stays
//! proportional to the input. The property tests, the corpus replay and `make fuzz` all call only these
//! functions.
//!
//! | target | input | memory limit |
//! |---|---|---|
//! | `client_frames` | native requests and responses | 640 KiB + 64 per byte |
//! | `redis_requests` | Redis requests | 640 KiB + 96 per byte |
//! | `commands` | a choice of commands and arguments, which are executed | 768 MiB |
//! | `sealed_requests` | bytes on an established TLS session | 256 KiB + 16 per byte |
//! | `peer_frames` | frames of a link, a snapshot transfer or a repair, including records | 192 KiB + 32 per byte |
//! | `handshake` | the handshake of two peers | 192 KiB + 32 per byte |
//! | `segments` | changes to the segments of a data directory, or all batches of a segment | 24 MiB + 64 per byte |
//! | `slots` | a slot file | 256 KiB + 16 per byte |
//! | `state_files` | the payload of manifest, hard state, identity, bootstrap record or peer watermarks; a hint | 12 MiB + 64 per byte |
//! | `change_files` | a change file of a continuous backup | 256 KiB + 16 per byte |
//! | `core_messages` | messages and other inputs to one member's Raft core | 1 MiB + 2 KiB per byte |
//!
//! The fixed parts cover these costs: a connection's local replies may reach 256 KiB per batch, in a buffer that
//! doubles; the head of a peer frame may announce 64 KiB; files are read in blocks of 1 MiB, whatever their size; and
//! the core's log, progress and settings grow with the number of entries.
//!
//! Checksums would reject most inputs early, so the first byte says whether to fix them before the bytes are used (see
//! [`checksums`]).

pub(crate) mod archive;
mod checksums;
pub(crate) mod client;
pub(crate) mod commands;
pub(crate) mod core;
pub(crate) mod directory;
#[allow(dead_code, reason = "the tests of the client port use all of it")]
#[path = "../../client_port/engine.rs"]
mod engine;
mod generator;
#[allow(dead_code, reason = "the core's own tests use all of it")]
#[path = "../../raft/host.rs"]
mod host;
mod inputs;
pub(crate) mod memory;
pub(crate) mod peer;
mod repair;
pub(crate) mod session;
pub(crate) mod storage;

/// A target's name and its entry point.
pub(crate) type Target = (&'static str, fn(&[u8]));

/// All targets.
pub(crate) const TARGETS: [Target; 11] = [
    ("client_frames", client::client_frames),
    ("redis_requests", client::redis_requests),
    ("commands", commands::commands),
    ("sealed_requests", session::sealed_requests),
    ("peer_frames", peer::peer_frames),
    ("handshake", peer::handshake),
    ("segments", storage::segments),
    ("slots", storage::slots),
    ("state_files", storage::state_files),
    ("change_files", archive::change_files),
    ("core_messages", core::core_messages),
];

#[cfg(fuzzing)]
use apexkv::attach_for_fuzzing as attach;
#[cfg(not(fuzzing))]
use commands::attach_at_level_1 as attach;
