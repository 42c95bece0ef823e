//! Node stats: what each node reports to the other members once a second, on the control link. They feed status output,
//! metrics and health checks. Raft uses their round-trip time for its timeouts, and TTLs use the wall clocks.
//!
//! ```text
//! size field
//!    1 kind            34
//!    1 flags           1 leads · 2 live · 4 ready · 8 disk full · 16 corruption · 32 state differs
//!  8×8 numbers         applied index, keys, bytes of the index, of log and files, free bytes,
//!                      size of the file system, uptime in ms, term
//!  4×4 …               client connections; reads, writes and syncs in the last second
//!  4×4 …               microseconds over the last 10 s: reads p50 and p99, writes p50 and p99; 0 without any
//!    … version
//!    … trouble         one human-readable line, empty if all is well
//!    … list            to the end: tag (2 bytes), length (2), value; tags ascend
//! ```
//!
//! | tag | bytes; unknown tags are skipped |
//! |---|---|
//! | 1 | when this was sent, by the sender's clock in microseconds |
//! | 2 | tag 1 of the newest stats from the receiver, and how long the sender has held them; this gives the round-trip time |
//! | 3 | the URL of the sender's admin port, as text; absent if it has none that others can reach |
//! | 4 | the causes of the sender's critical problems, as text, separated by commas; absent up to 0.2.0 |
//! | 5 | the size of the index that the sender's memory can hold, in 8 bytes; absent up to 0.3.0 |
//! | 6 | the limit on the sender's memory, in 8 bytes; absent up to 0.3.0 |
//! | 7 | the numbers of the members that the sender asks to drain, in 4 bytes each; absent if there are none |
//! | 8 | empty; present while the sender must be drained before its removal; absent up to 0.3.0 |
//! | 9 | when this was sent, in milliseconds of Unix time by the sender's clock, in 8 bytes; absent up to 0.3.0 |
//! | 10 | the numbers of the members with which the sender is linked both ways, in 4 bytes each; absent up to 0.4.0 |
//! | 11 | like tag 9, by the last agreed time that the sender carries; absent if it carries none, and up to 0.4.0 |
//! | 13 | the sender's free memory, apart from passing work, in 8 bytes; absent up to 0.4.0 |
//! | 14 | the size of the index at which the sender would have only the reserve of its memory left, in 8 bytes; absent up to 0.4.0 |
//! | 15 | the sender's log: committed, durable and offered index (8 bytes each; 0 for no offer). During a transfer also its sender (4), last index (8), milliseconds of work (8), and whether it is connected (1) and has all records (1). Absent up to 0.4.0 |
//! | 16 | the sender's disk space: the applied index, and then room, slack, exit, floor and tombstones as signed numbers (8 bytes each), and whether it cleans (1). Absent up to 0.5.0 |
//! | 17 | the sender's round trip to a majority in ms (4; all ones if it is unknown). Then the term (8) and the voter (4) of an admin's last transfer there, or zeros. Absent up to 0.5.0 |

use crate::error::Result;
use crate::peers::wire::frame::{self, Frame};
use crate::peers::wire::handshake::{get_list, put_item};
use crate::raft::NodeId;
use crate::replica::placement::PlacementReport;
use crate::replica::retention::{LogReport, TransferReport};
use crate::replica::room::{BYTES_MAX, SpaceReport};
use crate::storage::files::fields::{Fields, Malformed, Put};
use std::sync::Arc;

/// The frame kind of node stats.
pub const VITALS: u8 = 34;
/// Maximum length of [`NodeStats::trouble`], in bytes.
pub const TROUBLE_MAX: usize = 200;
const VERSION_MAX: usize = 64;
const CAUSES_MAX: usize = 32;
const SENT: u16 = 1;
const ECHO: u16 = 2;
const ADMIN_URL: u16 = 3;
const CRITICAL: u16 = 4;
const INDEX_CAPACITY: u16 = 5;
const MEMORY_BYTES: u16 = 6;
const FREE_MEMORY: u16 = 13;
const DEPARTING: u16 = 7;
const NEEDS_DRAIN: u16 = 8;
const UNIX_MS: u16 = 9;
const LINKS: u16 = 10;
const CARRIED_MS: u16 = 11;
const INDEX_STOP: u16 = 14;
const LOG: u16 = 15;
const SPACE: u16 = 16;
const PLACEMENT: u16 = 17;
/// No clock shows a later time, and sums of such times cannot overflow.
const UNIX_MS_MAX: u64 = 1 << 48;

/// What a node reports besides its [`NodeStats`], whose fields are frozen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StatsExtras {
    /// The URL of its admin port, if others can reach that.
    pub(crate) admin_url: Option<Arc<str>>,
    /// The causes of its critical problems; `None` if its release does not report them.
    pub(crate) critical: Option<Vec<String>>,
    /// The size of the index that its memory can hold.
    pub(crate) index_capacity: Option<u64>,
    /// The size of the index at which it would have only the reserve of its memory left.
    pub(crate) index_stop: Option<u64>,
    /// The limit on its memory.
    pub(crate) memory_bytes: Option<u64>,
    /// Its free memory, apart from passing work.
    pub(crate) free_memory: Option<u64>,
    /// The members that the node, as the leader, is about to remove.
    pub(crate) departing: Vec<NodeId>,
    /// The node accepts clients, or still has some.
    pub(crate) needs_drain: bool,
    /// The node's wall clock when it sent the stats.
    pub(crate) unix_ms: Option<u64>,
    /// The node's [carried time](crate::replica::agreed_time::CarriedTime) when it sent the stats.
    pub(crate) carried_ms: Option<u64>,
    /// The members with which the node is linked both ways; `None` if its release does not report links.
    pub(crate) links: Option<Vec<NodeId>>,
    /// The node's log when it sent the stats.
    pub(crate) log: Option<LogReport>,
    /// The node's count of its disk space.
    pub(crate) space: Option<SpaceReport>,
    pub(crate) placement: Option<PlacementReport>,
}

/// What a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStats {
    /// The node is the leader.
    pub leads: bool,
    /// It may vote, has disk space for a new leader's first entry, and its log is intact.
    pub live: bool,
    /// All checks of `/readyz` pass.
    pub ready: bool,
    /// The disk has no room for a further log segment, so writes are refused now or when the current segment ends.
    /// Releases up to 0.4.0 set this only after a segment has failed.
    pub short_of_room: bool,
    /// Corrupt data was found.
    pub damaged: bool,
    /// The nodes hold different data.
    pub differs: bool,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Number of keys.
    pub keys: u64,
    /// Memory used by the keydir.
    pub index_bytes: u64,
    /// Size of the log and data files.
    pub disk_bytes: u64,
    /// Free disk space.
    pub free_bytes: u64,
    /// Size of the file system.
    pub size_bytes: u64,
    /// Time since the process started.
    pub uptime_ms: u64,
    /// The node's current term.
    pub term: u64,
    /// Open client connections.
    pub clients: u32,
    /// Reads answered in the last second.
    pub reads: u32,
    /// Writes answered in the last second.
    pub writes: u32,
    /// Syncs of the log in the last second.
    pub syncs: u32,
    /// Median and 99th percentile latency of recent reads, in microseconds; 0 if there were none.
    pub read_us: [u32; 2],
    /// Median and 99th percentile latency of recent writes, in microseconds; 0 if there were none.
    pub write_us: [u32; 2],
    /// The release that the node runs.
    pub version: String,
    /// One human-readable line about a problem, at most [`TROUBLE_MAX`] bytes. Empty if all is well.
    pub trouble: String,
    /// When these stats were sent, in microseconds on the sender's clock.
    pub sent: u64,
    /// [`NodeStats::sent`] of the newest stats that the sender has from the receiver, and for how many microseconds it
    /// has held them.
    pub echo: Option<(u64, u64)>,
}

impl NodeStats {
    /// Appends kind and fields.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let flags = [self.leads, self.live, self.ready, self.short_of_room, self.damaged, self.differs];
        out.push(VITALS);
        out.push(flags.iter().enumerate().map(|(bit, flag)| u8::from(*flag) << bit).sum());
        for number in [
            self.applied,
            self.keys,
            self.index_bytes,
            self.disk_bytes,
            self.free_bytes,
            self.size_bytes,
            self.uptime_ms,
            self.term,
        ] {
            out.put_u64(number);
        }
        let rates = [self.clients, self.reads, self.writes, self.syncs];
        for number in rates.into_iter().chain(self.read_us).chain(self.write_us) {
            out.put_u32(number);
        }
        out.put_blob(self.version.as_bytes());
        out.put_blob(self.trouble.as_bytes());
        put_item(out, SENT, &self.sent.to_le_bytes());
        if let Some((sent, held)) = self.echo {
            put_item(out, ECHO, &[sent.to_le_bytes(), held.to_le_bytes()].concat());
        }
    }

    /// Reads the fields after the kind, up to the end of the frame.
    pub fn decode(fields: &mut Fields<'_>) -> Result<NodeStats> {
        NodeStats::decode_with_extras(fields).map(|(stats, _)| stats)
    }

    fn decode_with_extras(fields: &mut Fields<'_>) -> Result<(NodeStats, StatsExtras)> {
        let flags = fields.u8()?;
        let flag = |bit: u8| flags & (1 << bit) != 0;
        let mut stats = NodeStats {
            leads: flag(0),
            live: flag(1),
            ready: flag(2),
            short_of_room: flag(3),
            damaged: flag(4),
            differs: flag(5),
            applied: fields.u64()?,
            keys: fields.u64()?,
            index_bytes: fields.u64()?,
            disk_bytes: fields.u64()?,
            free_bytes: fields.u64()?,
            size_bytes: fields.u64()?,
            uptime_ms: fields.u64()?,
            term: fields.u64()?,
            clients: fields.u32()?,
            reads: fields.u32()?,
            writes: fields.u32()?,
            syncs: fields.u32()?,
            read_us: [fields.u32()?, fields.u32()?],
            write_us: [fields.u32()?, fields.u32()?],
            version: fields.text(VERSION_MAX)?,
            trouble: fields.text(TROUBLE_MAX)?,
            ..NodeStats::default()
        };
        let mut extras = StatsExtras::default();
        get_list(fields, |tag, item| {
            let mut item = Fields::new(item);
            match tag {
                SENT => stats.sent = item.u64()?,
                ECHO => stats.echo = Some((item.u64()?, item.u64()?)),
                ADMIN_URL => extras.admin_url = Some(String::from_utf8_lossy(item.rest()).into()),
                CRITICAL => {
                    let causes = String::from_utf8_lossy(item.rest());
                    extras.critical = Some(causes.split_terminator(',').take(CAUSES_MAX).map(str::to_owned).collect());
                }
                INDEX_CAPACITY => extras.index_capacity = Some(item.u64()?),
                FREE_MEMORY => extras.free_memory = Some(item.u64()?),
                INDEX_STOP => extras.index_stop = Some(item.u64()?),
                MEMORY_BYTES => extras.memory_bytes = Some(item.u64()?),
                DEPARTING => extras.departing = decode_members(item.rest()),
                NEEDS_DRAIN => extras.needs_drain = true,
                UNIX_MS => extras.unix_ms = Some(item.u64()?.min(UNIX_MS_MAX)),
                CARRIED_MS => extras.carried_ms = Some(item.u64()?.min(UNIX_MS_MAX)),
                LINKS => extras.links = Some(decode_members(item.rest())),
                LOG => extras.log = Some(decode_log(item.rest())?),
                SPACE => extras.space = Some(decode_space(&mut item)?),
                PLACEMENT => extras.placement = Some(decode_placement(&mut item)?),
                _ => {}
            }
            Ok(())
        })?;
        Ok((stats, extras))
    }
}

/// Appends a frame of node stats.
pub(crate) fn encode(out: &mut Vec<u8>, stats: &NodeStats, extras: &StatsExtras) -> Result<()> {
    let head = |head: &mut Vec<u8>| {
        stats.encode(head);
        if let Some(url) = &extras.admin_url {
            put_item(head, ADMIN_URL, url.as_bytes());
        }
        if let Some(causes) = &extras.critical {
            put_item(head, CRITICAL, causes.join(",").as_bytes());
        }
        if let Some(bytes) = extras.index_capacity {
            put_item(head, INDEX_CAPACITY, &bytes.to_le_bytes());
        }
        if let Some(bytes) = extras.memory_bytes {
            put_item(head, MEMORY_BYTES, &bytes.to_le_bytes());
        }
        if !extras.departing.is_empty() {
            put_item(head, DEPARTING, &encode_members(&extras.departing));
        }
        if extras.needs_drain {
            put_item(head, NEEDS_DRAIN, &[]);
        }
        if let Some(unix_ms) = extras.unix_ms {
            put_item(head, UNIX_MS, &unix_ms.to_le_bytes());
        }
        if let Some(links) = &extras.links {
            put_item(head, LINKS, &encode_members(links));
        }
        if let Some(carried_ms) = extras.carried_ms {
            put_item(head, CARRIED_MS, &carried_ms.to_le_bytes());
        }
        if let Some(bytes) = extras.free_memory {
            put_item(head, FREE_MEMORY, &bytes.to_le_bytes());
        }
        if let Some(bytes) = extras.index_stop {
            put_item(head, INDEX_STOP, &bytes.to_le_bytes());
        }
        if let Some(report) = extras.log {
            put_item(head, LOG, &encode_log(report));
        }
        if let Some(report) = extras.space {
            put_item(head, SPACE, &encode_space(report));
        }
        if let Some(report) = extras.placement {
            put_item(head, PLACEMENT, &encode_placement(report));
        }
    };
    frame::write(out, head, |_| Ok(()))
}

fn encode_log(report: LogReport) -> Vec<u8> {
    let mut bytes = [report.committed, report.durable, report.offered.unwrap_or(0)].map(u64::to_le_bytes).concat();
    if let Some(transfer) = report.transfer {
        bytes.put_u32(transfer.sender.0);
        bytes.put_u64(transfer.last);
        bytes.put_u64(transfer.worked_ms);
        bytes.push(u8::from(transfer.is_connected));
        bytes.push(u8::from(transfer.is_delivered));
    }
    bytes
}

fn decode_log(bytes: &[u8]) -> std::result::Result<LogReport, Malformed> {
    let mut fields = Fields::new(bytes);
    let mut report = LogReport {
        committed: fields.number()?,
        durable: fields.number()?,
        offered: Some(fields.number()?).filter(|last| *last > 0),
        transfer: None,
    };
    let rest = fields.rest();
    if !rest.is_empty() {
        let mut fields = Fields::new(rest);
        report.transfer = Some(TransferReport {
            sender: NodeId(fields.u32()?),
            last: fields.number()?,
            worked_ms: fields.number()?,
            is_connected: fields.flag()?,
            is_delivered: fields.flag()?,
        });
    }
    Ok(report)
}

fn encode_space(report: SpaceReport) -> Vec<u8> {
    let mut bytes = report.applied.to_le_bytes().to_vec();
    for size in [report.room, report.slack, report.exit, report.floor, report.tombstones] {
        bytes.extend(size.to_le_bytes());
    }
    bytes.push(u8::from(report.is_cleaning));
    bytes
}

fn decode_space(fields: &mut Fields<'_>) -> std::result::Result<SpaceReport, Malformed> {
    let size = |fields: &mut Fields<'_>| fields.u64().map(|bits| bits.cast_signed().clamp(-BYTES_MAX, BYTES_MAX));
    Ok(SpaceReport {
        applied: fields.number()?,
        room: size(fields)?,
        slack: size(fields)?,
        exit: size(fields)?,
        floor: size(fields)?,
        tombstones: size(fields)?,
        is_cleaning: fields.flag()?,
    })
}

fn encode_placement(report: PlacementReport) -> Vec<u8> {
    let (term, voter) = report.chosen.unwrap_or_default();
    let mut bytes = Vec::new();
    bytes.put_u32(report.round_trip_ms.unwrap_or(u32::MAX));
    bytes.put_u64(term);
    bytes.put_u32(voter.0);
    bytes
}

fn decode_placement(fields: &mut Fields<'_>) -> std::result::Result<PlacementReport, Malformed> {
    let round_trip_ms = Some(fields.u32()?).filter(|ms| *ms < u32::MAX);
    let chosen = Some((fields.u64()?, NodeId(fields.u32()?))).filter(|(term, _)| *term > 0);
    Ok(PlacementReport { round_trip_ms, chosen })
}

fn encode_members(members: &[NodeId]) -> Vec<u8> {
    members.iter().flat_map(|member| member.0.to_le_bytes()).collect()
}

fn decode_members(bytes: &[u8]) -> Vec<NodeId> {
    let (numbers, _) = bytes.as_chunks();
    numbers.iter().map(|number| NodeId(u32::from_le_bytes(*number))).collect()
}

/// Returns the extras, if this is a frame of node stats.
pub(crate) fn extras(frame: &Frame) -> Option<StatsExtras> {
    let rest = frame.head.strip_prefix(&[VITALS])?;
    let (_, extras) = NodeStats::decode_with_extras(&mut Fields::new(rest)).ok()?;
    Some(extras)
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::NodeStats as Vitals;

#[cfg(test)]
mod tests;
