//! Continuous backups: the actions 6 to 9 of [`Command::Backup`](super::Command::Backup). Only the leader serves them,
//! from feature level 2 on. Releases before 0.3.0 return `BAD_REQUEST`.
//!
//! | value | effect | payload of `OK` |
//! |---|---|---|
//! | `6`, cluster id u128, term u64, index u64 | opens the changes after this entry | an outcome u8, and its fields |
//! | `7`, cluster id u128, index u64, age u64 (ms; all ones: unchanged), gaps u64, archive id u64 | records what an archive has synced | |
//! | `8` | removes this user's records; for an admin, those of all users | the names of the users, one per line |
//! | `9`, cluster id u128, age u64 (ms) | records how recent the copy in another site is; from 0.6.0 on | |
//!
//! [`CHANGES_OPEN`] is followed by the 48 bytes of an opened backup, whose term and index are those of the last entry,
//! and by the leader time u64, the feature level u32, 1 if no later entry is applied (u8), and the state hashes before
//! and after the changes (u32 each). Further bytes must be ignored. If the index has advanced, the records are read
//! like those of a backup. They are the effects of whole entries, in log order.
//!
//! Readers of over 16 KiB of changes take turns: one for each 256 MiB of the node's memory, and at least four. A
//! further one waits briefly, and then gets `BUSY`.

/// First byte of a BACKUP's value: open the changes after an entry.
pub const ARCHIVE_CHANGES: u8 = 6;
/// First byte of a BACKUP's value: record the position of an archive.
pub const ARCHIVE_REPORT: u8 = 7;
/// First byte of a BACKUP's value: forget archivers.
pub const ARCHIVE_FORGET: u8 = 8;
/// First byte of a BACKUP's value: record the age of the copy of an archive.
pub const ARCHIVE_COPY: u8 = 9;

/// The changes are open.
pub const CHANGES_OPEN: u8 = 0;
/// The leader no longer has them.
pub const CHANGES_GAP: u8 = 1;
/// The cluster has another id, which follows as u128.
pub const CHANGES_OTHER_CLUSTER: u8 = 2;
/// The cluster has this id, but has never had this entry.
pub const CHANGES_DIVERGED: u8 = 3;
