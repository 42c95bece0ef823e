//! Which feature level each feature needs, and the error for a cluster that has not been upgraded to it.
//!
//! At level 1, one command may change 4,000 keys and 4 MiB. At level 2, one command may change 65,000 keys and 16 MiB.
//!
//! Below level 4, `SCRIPT LOAD` reaches only the caches of the client's node and the leader. `upgrade` does not store
//! those scripts: they are stored when a client loads them again.
//!
//! Below level 3:
//!
//! * A Redis request may have only half as many arguments.
//! * `XREADGROUP` delivers at most 10,000 entries, and a trim with `~` removes at most 1,000.
//! * `XGROUP DELCONSUMER` fails if the consumer has over 32,000 pending entries.
//! * A leader of 0.2.0 or 0.1.0 ignores `flush-requires-admin`. TTLs in its backups do not count the time until the
//!   restore.

use std::fmt;

/// Something that older releases do not understand, so that a cluster may use it only from some feature level on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Collections, and Redis databases other than 0.
    Collections,
    /// Leases and sessions.
    Leases,
    Etcd,
    ReadLeases,
    Settings,
    /// The time of the last backup, as a reserved key.
    LastBackup,
    /// The receipts of blocking pops.
    Receipts,
    /// Records with typed operations, and with more operations than a native transaction may have.
    BulkRecords,
    SegmentsWithoutFill,
    /// CLIENT REPLY, which older leaders do not serve for all commands.
    MutedReplies,
    /// The default of `--headroom-bytes`, which refuses writes that earlier releases accept.
    Headroom,
    /// Entries that name forwarded requests.
    Origins,
    /// Entries with pub/sub messages.
    Messages,
    /// Receipts that hold the time of their pop.
    TimedReceipts,
    /// Records with any number of operations.
    LargeEntries,
    /// Tokens of the etcd API that are encrypted.
    SealedTokens,
    /// Requests for read points.
    FollowerReads,
    /// The scripts of SCRIPT LOAD, as reserved keys.
    StoredScripts,
    /// The libraries of FUNCTION LOAD, as reserved keys.
    Functions,
    /// The cluster setting `read-only`.
    ReadOnly,
    /// TTLs that count real time, and Unix times in clock records.
    RealTime,
    /// Large strings that are stored in pieces.
    Pieces,
    Eviction,
    /// Entries that list their keyspace events.
    EventLists,
    FieldTtls,
}

impl Feature {
    const fn level(self) -> u32 {
        match self {
            Feature::Collections
            | Feature::Leases
            | Feature::Etcd
            | Feature::ReadLeases
            | Feature::Settings
            | Feature::LastBackup
            | Feature::Receipts
            | Feature::BulkRecords
            | Feature::SegmentsWithoutFill => 2,
            Feature::Headroom
            | Feature::Origins
            | Feature::Messages
            | Feature::TimedReceipts
            | Feature::LargeEntries
            | Feature::MutedReplies
            | Feature::FollowerReads
            | Feature::SealedTokens => 3,
            Feature::StoredScripts
            | Feature::Functions
            | Feature::ReadOnly
            | Feature::RealTime
            | Feature::Pieces
            | Feature::Eviction
            | Feature::EventLists
            | Feature::FieldTtls => 4,
        }
    }

    /// The start of a sentence about what it needs.
    const fn needs(self) -> &'static str {
        match self {
            Feature::Collections => "collections and databases need",
            Feature::Leases => "leases and sessions need",
            Feature::Etcd => "the etcd API needs",
            Feature::ReadLeases => "read leases need",
            Feature::Settings => "cluster settings need",
            Feature::LastBackup => "recording a backup needs",
            Feature::Receipts => "redelivery needs",
            Feature::BulkRecords => "large transactions need",
            Feature::SegmentsWithoutFill => "segments without fill need",
            Feature::MutedReplies => "turning replies off needs",
            Feature::FollowerReads => "reads at followers need",
            Feature::Headroom => "the headroom of a disk needs",
            Feature::Origins => "exactly-once forwarding needs",
            Feature::Messages => "replicated messages need",
            Feature::TimedReceipts => "receipts with a time need",
            Feature::LargeEntries => "larger transactions need",
            Feature::SealedTokens => "encrypted tokens need",
            Feature::StoredScripts => "stored scripts need",
            Feature::Functions => "functions need",
            Feature::ReadOnly => "the setting read-only needs",
            Feature::RealTime => "TTLs in real time need",
            Feature::Pieces => "strings in pieces need",
            Feature::Eviction => "eviction needs",
            Feature::EventLists => "the event names of Redis need",
            Feature::FieldTtls => "TTLs of hash fields need",
        }
    }

    pub(crate) const fn is_available_at(self, level: u32) -> bool {
        level >= self.level()
    }

    /// Fails if a cluster at `level` may not use this feature.
    pub(crate) const fn require(self, level: u32) -> Result<(), NeedsUpgrade> {
        if self.is_available_at(level) { Ok(()) } else { Err(NeedsUpgrade { feature: self, level }) }
    }
}

/// A feature was refused. The text names the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NeedsUpgrade {
    pub(crate) feature: Feature,
    /// The cluster's level.
    pub(crate) level: u32,
}

impl fmt::Display for NeedsUpgrade {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} feature level {}, and this cluster is at level {}. When all nodes run this release, run \
             `apexkv-client upgrade`; after that, older releases cannot open the data",
            self.feature.needs(),
            self.feature.level(),
            self.level
        )
    }
}

#[cfg(test)]
mod tests;
