//! Reduces keys to what `verify` compares, in a form that depends on neither the server nor the order of a scan.

use crate::cli::output::warn;
use crate::cli::transfer::moving::differences::{Difference, TTL_TOLERANCE};
use crate::cli::transfer::record::{Bytes, Contents, Element, Kind, Record, StreamId};
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, Instant};

/// Times count from the start of the comparison of a page of keys.
#[derive(Default)]
pub(super) struct Digest {
    /// `None` for a string.
    kind: Option<Kind>,
    value: u64,
    groups: u64,
    expires_at: Option<Duration>,
    /// The fields of a hash that have a TTL, by the hash of their name. `value` leaves them out.
    expiring_fields: BTreeMap<u64, Field>,
    /// The hash of all fields and values, whatever their TTLs.
    all_fields: u64,
    has_only_expiring_fields: bool,
}

#[derive(Clone, Copy)]
struct Field {
    value: u64,
    expires_at: Option<Duration>,
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Servers print the same score in different ways.
fn score_bits(text: &[u8]) -> Option<u64> {
    let score: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    Some(if score == 0.0 { 0 } else { score.to_bits() })
}

fn is_same_time(one: Option<Duration>, other: Option<Duration>) -> bool {
    one.zip(other).map_or(one == other, |(one, other)| one.abs_diff(other) <= TTL_TOLERANCE)
}

fn is_near(time: Option<Duration>, now: Duration) -> bool {
    time.is_some_and(|time| time <= now + TTL_TOLERANCE)
}

impl Digest {
    pub(super) fn may_be_absent(&self, now: Duration) -> bool {
        let are_fields_near = self.expiring_fields.values().all(|field| is_near(field.expires_at, now));
        is_near(self.expires_at, now) || (self.has_only_expiring_fields && are_fields_near)
    }

    /// Whether `other` has each expiring field of this hash, as far as it must.
    fn has_fields_in(&self, other: &Digest, now: Duration) -> bool {
        self.expiring_fields.iter().all(|(name, field)| match other.expiring_fields.get(name) {
            Some(copy) => copy.value == field.value && is_same_time(copy.expires_at, field.expires_at),
            None => is_near(field.expires_at, now),
        })
    }

    pub(super) fn difference(&self, copy: Option<&Digest>, now: Duration) -> Option<Difference> {
        match copy {
            None if self.may_be_absent(now) => None,
            None => Some(Difference::Missing),
            Some(copy) if copy.kind != self.kind => Some(Difference::Type),
            Some(copy)
                if copy.value != self.value || !self.has_fields_in(copy, now) || !copy.has_fields_in(self, now) =>
            {
                let has_same_fields = self.kind == Some(Kind::Hash) && copy.all_fields == self.all_fields;
                Some(if has_same_fields { Difference::Ttl } else { Difference::Value })
            }
            Some(copy) if copy.groups != self.groups => Some(Difference::Groups),
            Some(copy) if !is_same_time(copy.expires_at, self.expires_at) => Some(Difference::Ttl),
            Some(_) => None,
        }
    }
}

/// A key of which some parts are read.
#[derive(Default)]
struct PartialDigest {
    digest: Digest,
    /// The hashes of the members of a set or sorted set. A scan may return a member twice.
    members: BTreeSet<u64>,
    /// The fields of a hash, by the hash of their name.
    fields: BTreeMap<u64, Field>,
    /// The ids of a stream's entries, in order.
    entries: Vec<StreamId>,
}

impl PartialDigest {
    fn finish(self, expires_at: Option<Duration>) -> Digest {
        let PartialDigest { mut digest, members, fields, .. } = self;
        digest.value = hash((digest.value, members));
        for (&name, &field) in &fields {
            digest.all_fields = hash((digest.all_fields, name, field.value));
            if field.expires_at.is_some() {
                digest.expiring_fields.insert(name, field);
            } else {
                digest.value = hash((digest.value, name, field.value));
            }
        }
        let has_only_expiring_fields = !fields.is_empty() && fields.len() == digest.expiring_fields.len();
        Digest { expires_at, has_only_expiring_fields, ..digest }
    }
}

pub(super) struct Digests {
    pub(super) keys: BTreeMap<Bytes, Digest>,
    /// The pending entries whose entry is deleted. No command can create them, so they are not compared.
    pub(super) dangling: u64,
    began: Instant,
    current: PartialDigest,
}

impl Digests {
    pub(super) fn new(began: Instant) -> Digests {
        Digests { keys: BTreeMap::new(), dangling: 0, began, current: PartialDigest::default() }
    }

    fn add(&mut self, kind: Kind, element: Element) {
        let PartialDigest { digest, members, fields, entries } = &mut self.current;
        let mut add_to_groups = |hash: u64| digest.groups = digest.groups.wrapping_add(hash);
        match element {
            Element::Plain(item) if kind == Kind::List => digest.value = hash((digest.value, item)),
            Element::Plain(member) => members.extend([hash(member)]),
            Element::Pair(score, member) if kind == Kind::SortedSet => {
                members.extend([hash((score_bits(&score), member))])
            }
            Element::Pair(name, value) => fields.extend([(hash(name), Field { value: hash(value), expires_at: None })]),
            Element::FieldTtl(name, ms) => {
                if let Some(field) = fields.get_mut(&hash(name)) {
                    field.expires_at = Some(self.began.elapsed() + Duration::from_millis(ms));
                }
            }
            Element::Entry { id, fields } => {
                entries.push(id);
                digest.value = hash((digest.value, id.0, fields));
            }
            // Redis 6 has no other counter.
            Element::Counters { last_id, .. } => digest.value = hash((digest.value, last_id.0)),
            Element::Group { name, last_delivered_id, .. } => add_to_groups(hash((name, last_delivered_id.0))),
            Element::Consumer { group, name } => add_to_groups(hash((group, name))),
            Element::Pending { id, .. } if entries.binary_search(&id).is_err() => self.dangling += 1,
            Element::Pending { group, id, consumer, deliveries, .. } => {
                add_to_groups(hash((group, id.0, consumer, deliveries)))
            }
        }
    }
}

impl Sink for Digests {
    fn store(&mut self, record: Record) -> Result<(), Stop> {
        match record.contents {
            Contents::String(value) => self.current.digest.value = hash(value),
            Contents::Collection(kind, elements) => {
                self.current.digest.kind = Some(kind);
                for element in elements {
                    self.add(kind, element);
                }
            }
        }
        if record.is_last {
            let expires_at = record.ttl_ms.map(|ms| self.began.elapsed() + Duration::from_millis(ms));
            self.keys.insert(record.key, std::mem::take(&mut self.current).finish(expires_at));
        }
        Ok(())
    }

    fn remove(&mut self, _: u8, _: &[u8]) -> Result<(), Stop> {
        self.current = PartialDigest::default();
        Ok(())
    }

    fn skip(&mut self, _: &[u8], quoted: &str, reason: &str) -> Result<(), Stop> {
        Err(Stop::failed(format!("the {quoted} cannot be compared: {reason}")))
    }

    fn warn(&self, text: &str) {
        warn(text);
    }
}
