//! Whether keys fit into the cluster: each within its limits, and all within its memory and disks. The estimates follow
//! `docs/limits.md`.

use super::findings::Findings;
use crate::cli::transfer::record::{Contents, Element, Kind, Record};
use crate::cli::transfer::redis::info::Info;
use indicatif::HumanBytes;

pub(super) const RESERVED_PREFIX: &[u8] = b"\xffapexkv\0";
/// The memory of a key or an element besides its name, and that of a TTL or a lease.
const INDEX_OVERHEAD: usize = 90;
const TTL_OVERHEAD: usize = 75;
/// The bytes on disk around a key or an element.
const RECORD_OVERHEAD: usize = 60;
/// A collection up to this size is stored as one value.
const INLINE_BYTES_MAX: usize = 2 << 10;
/// Compaction needs room beside the data.
const DISK_PERCENT: u64 = 170;

/// The section `move` of a node's INFO.
pub(super) struct Capacity {
    info: Info,
    key_bytes_max: u64,
    value_bytes_max: u64,
}

fn longest_string(element: &Element) -> usize {
    match element {
        Element::Pair(one, other) => one.len().max(other.len()),
        Element::Entry { fields, .. } => fields.iter().map(Vec::len).sum(),
        other => other.bytes(),
    }
}

impl Capacity {
    pub(super) fn new(info: Info) -> Capacity {
        let limit = |name| info.number(name).unwrap_or(u64::MAX);
        Capacity { key_bytes_max: limit("max_key_bytes"), value_bytes_max: limit("max_value_bytes"), info }
    }

    /// Returns why the cluster would refuse a record.
    pub(super) fn objection(&self, record: &Record) -> Option<String> {
        let key_bytes = record.key.len() as u64;
        let longest = match &record.contents {
            Contents::String(value) => value.len(),
            Contents::Collection(_, elements) => elements.iter().map(longest_string).max().unwrap_or(0),
        };
        if record.key.is_empty() || record.key.starts_with(RESERVED_PREFIX) {
            Some("ApexKV takes no empty or reserved name; rename the key".to_owned())
        } else if key_bytes > self.key_bytes_max {
            Some(format!(
                "its name has {key_bytes} bytes, and the nodes take {}; raise --max-key-bytes",
                self.key_bytes_max
            ))
        } else if longest as u64 > self.value_bytes_max {
            Some(format!(
                "a value has {longest} bytes, and the nodes take {}; raise --max-value-bytes",
                self.value_bytes_max
            ))
        } else {
            None
        }
    }

    /// Compares the estimates with the cluster's room.
    pub(super) fn judge(&self, findings: &mut Findings) {
        let number = |name| self.info.number(name).unwrap_or(0);
        if number("feature_level") < 4 {
            findings.warnings.push(
                "the cluster is below feature level 4, so it lacks some commands, and cannot be fenced for a move back; \
                 run `apexkv-client upgrade`"
                    .to_owned(),
            );
        }
        let free_index = number("index_limit_bytes").saturating_sub(number("index_bytes"));
        let resources = [
            (
                "memory",
                findings.index_bytes,
                free_index,
                number("index_bytes"),
                "give the nodes more memory, or raise --max-index-bytes",
            ),
            ("disk", findings.disk_bytes, number("free_disk_bytes"), number("live_bytes"), "enlarge the disks"),
        ];
        for (resource, needed, free, used, remedy) in resources {
            let text = format!(
                "the keys need about {} of {resource}, and the cluster has {} free",
                HumanBytes(needed),
                HumanBytes(free)
            );
            if needed > free.saturating_add(used) {
                findings.obstacles.push(format!("{text}; {remedy}"));
            } else if needed > free {
                findings.warnings.push(format!("{text}; unless they replace the cluster's keys, {remedy}"));
            }
        }
    }
}

/// Adds what a record will take to the estimates.
pub(super) fn estimate(record: &Record, findings: &mut Findings) {
    let mut index = 0;
    let mut disk = 0;
    if record.is_last {
        findings.keys += 1;
        index += INDEX_OVERHEAD + record.key.len() + record.ttl_ms.map_or(0, |_| TTL_OVERHEAD);
        disk += RECORD_OVERHEAD + record.key.len();
    }
    match &record.contents {
        Contents::String(value) => disk += value.len(),
        Contents::Collection(kind, elements) => {
            let bytes: usize = elements.iter().map(Element::bytes).sum();
            disk += bytes;
            if bytes > INLINE_BYTES_MAX || !(record.is_first && record.is_last) {
                index += elements.iter().map(|element| element_memory(*kind, element)).sum::<usize>();
                disk += elements.len() * RECORD_OVERHEAD;
            }
        }
    }
    findings.index_bytes += index as u64;
    findings.disk_bytes += disk as u64 * DISK_PERCENT / 100;
}

/// The index holds the names of fields and members. It holds a member of a sorted set twice, and so the TTL of a field.
fn element_memory(kind: Kind, element: &Element) -> usize {
    match (kind, element) {
        (Kind::SortedSet, Element::Pair(_, member)) => 2 * (INDEX_OVERHEAD + member.len()),
        (Kind::Hash, Element::Pair(name, _)) | (Kind::Set, Element::Plain(name)) => INDEX_OVERHEAD + name.len(),
        (_, Element::FieldTtl(name, _)) => 2 * (INDEX_OVERHEAD + name.len()),
        _ => INDEX_OVERHEAD,
    }
}
