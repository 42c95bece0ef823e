//! Exports: the actions 3 to 5 of [`Command::Backup`](super::Command::Backup). They read the keys that the user may
//! read, from one state, as the JSON lines that `docs/export-format.md` specifies. A node of release 0.1.0 returns
//! `BAD_REQUEST`.
//!
//! | value | effect | payload of `OK` |
//! |---|---|---|
//! | `3`, prefix | opens an export of the keys with this prefix, in all databases | log index u64, text |
//! | `4` | reads the next chunk | more u8 (1 if further chunks follow), keys so far u64, bytes of lines |
//! | `5` | keeps the export open | |
//!
//! Only the leader opens an export, and the state includes every write that was acknowledged before. The *text* is
//! empty if the user may read all keys with the prefix, and otherwise lists the prefixes that the export is restricted
//! to. `DENIED` means that there are none, and `BUSY` that too many exports are open. A chunk may end in the middle of
//! a line.
//!
//! A connection has at most one export. It is closed with the connection, after the last chunk or an error, after 60 s
//! without a request, and when it has taken an hour plus a second for each MiB.

/// First byte of a BACKUP's value: open an export.
pub const EXPORT_OPEN: u8 = 3;
/// First byte of a BACKUP's value: send the next chunk of the export.
pub const EXPORT_NEXT: u8 = 4;
/// First byte of a BACKUP's value: keep the export open.
pub const EXPORT_KEEP: u8 = 5;
