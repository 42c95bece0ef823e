//! The queues of BullMQ, Celery, RQ and Sidekiq, recognised by the keys that each library keeps. Celery and Sidekiq
//! keep the jobs that do not wait in keys that all their queues share; these get a row of their own.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::scope::Scope;
use crate::admin::browse::text::escape_start;
use crate::commands::items;
use crate::service::limits::{BROWSE_NAME_BYTES_MAX, BROWSE_ROWS_MAX, BROWSE_VISITS_MAX};
use crate::storage::files::value_type::ValueType;
use crate::storage::index::subsets::Subset;
use memchr::memmem;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Parts of the keys that hold the waiting, active, delayed and failed jobs.
type Layout = [&'static [&'static str]; 4];

const BULLMQ: Layout = [&["wait", "paused", "prioritized"], &["active"], &["delayed", "waiting-children"], &["failed"]];
const RQ: Layout = [&["queue"], &["wip"], &["scheduled", "deferred"], &["failed"]];
/// Separates the parts of a binding, and the name of a queue from a priority.
const KOMBU_SEPARATOR: &[u8] = b"\x06\x16";
/// How many colons of a key may end the prefix of a BullMQ queue.
const PREFIX_PARTS_MAX: usize = 6;

struct Queue {
    library: &'static str,
    /// `None` for what the library's queues share.
    name: Option<Vec<u8>>,
    /// For each state; none if the library does not keep it here.
    keys: [Vec<Vec<u8>>; 4],
}

impl Queue {
    fn new(library: &'static str, name: Option<&[u8]>, layout: Layout, key: impl Fn(&[u8]) -> Vec<u8>) -> Queue {
        let keys = layout.map(|parts| parts.iter().map(|part| key(part.as_bytes())).collect());
        Queue { library, name: name.map(<[u8]>::to_vec), keys }
    }
}

/// Lists the queues that have a key with the requested prefix.
pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let prefix = reader.prefix();
    let all = [bullmq(reader), celery(reader)?, rq(reader)?, sidekiq(reader)?].into_iter().flatten();
    let mut queues = all.filter(|queue| queue.keys.iter().flatten().any(|key| key.starts_with(&prefix)));
    let mut rows = Vec::new();
    for queue in queues.by_ref().take(BROWSE_ROWS_MAX) {
        let states: Value = queue.keys.iter().map(|keys| state(reader, keys)).collect::<ViewResult<_>>()?;
        let name = queue.name.map(|name| escape_start(&name, true, BROWSE_NAME_BYTES_MAX));
        rows.push(json!({ "library": queue.library, "name": name, "states": states }));
    }
    Ok(json!({ "rows": rows, "has_more": queues.next().is_some() }))
}

/// Returns the number of jobs in these keys, and the first key that has any. It is null if that is not known.
fn state(reader: &Reader<'_>, keys: &[Vec<u8>]) -> ViewResult {
    if keys.is_empty() || !keys.iter().all(|key| reader.keys.covers(key)) {
        return Ok(Value::Null);
    }
    let mut count = 0;
    let mut first = None;
    for key in keys {
        if let Some(window) = reader.window(key, 0)? {
            count += window.len;
            first.get_or_insert_with(|| reader.reference(key));
        }
    }
    Ok(json!({ "count": count, "key": first }))
}

/// Returns what precedes an id in the key of its job, if the collection `name` holds ids.
pub(super) fn job_prefix<'a>(reader: &Reader<'_>, name: &'a [u8]) -> Option<&'a [u8]> {
    let is_among = |part: &[u8], layout: Layout, others: [&str; 2]| {
        layout.into_iter().flatten().chain(&others).any(|known| known.as_bytes() == part)
    };
    let rq_part = name.strip_prefix(b"rq:").and_then(|rest| rest.split(|byte| *byte == b':').next());
    if rq_part.is_some_and(|part| is_among(part, RQ, ["finished", "canceled"])) {
        return Some(b"rq:job:");
    }
    bullmq_prefix(reader, name).filter(|prefix| is_among(&name[prefix.len()..], BULLMQ, ["completed", "events"]))
}

fn type_of(reader: &Reader<'_>, name: &[u8]) -> Option<ValueType> {
    let found = reader.values.store.lookup(&reader.keys.stored_key(name)).filter(|_| reader.keys.covers(name))?;
    Some(found.kind().value_type)
}

/// Returns the `PREFIX:QUEUE:` with which a key of BullMQ starts.
fn bullmq_prefix<'a>(reader: &Reader<'_>, name: &'a [u8]) -> Option<&'a [u8]> {
    let colons = memchr::memchr_iter(b':', &name[..name.len().min(BROWSE_NAME_BYTES_MAX)]);
    colons.take(PREFIX_PARTS_MAX).skip(1).map(|colon| &name[..=colon]).find(|prefix| {
        let type_with = |part: &[u8]| type_of(reader, &[prefix, part].concat());
        type_with(b"meta") == Some(ValueType::Hash) && type_with(b"events") == Some(ValueType::Stream)
    })
}

/// The default prefix has a search of its own, so that no number of other lists can hide it.
fn bullmq(reader: &Reader<'_>) -> Vec<Queue> {
    let all = reader.keys.with_prefix(&reader.prefix()).with_subset(Some(Subset::Queues));
    let mut prefixes = bullmq_prefixes(reader, all.with_prefix(b"bull:"));
    prefixes.extend(bullmq_prefixes(reader, all));
    let queue = |prefix: Vec<u8>| {
        let name = &prefix[..prefix.len() - 1];
        let name = name.strip_prefix(b"bull:").unwrap_or(name);
        Queue::new("BullMQ", Some(name), BULLMQ, |part| [&prefix, part].concat())
    };
    prefixes.into_iter().map(queue).collect()
}

fn bullmq_prefixes(reader: &Reader<'_>, mut rest: Scope<'_>) -> BTreeSet<Vec<u8>> {
    let mut prefixes = BTreeSet::new();
    for _ in 0..BROWSE_VISITS_MAX {
        let Some(found) = rest.first().filter(|_| prefixes.len() <= BROWSE_ROWS_MAX) else { break };
        if let Some(prefix) = bullmq_prefix(reader, &found.name) {
            prefixes.insert(prefix.to_vec());
            rest = rest.after_prefix(prefix);
        } else {
            rest = rest.after(&found.name);
        }
    }
    prefixes
}

fn celery(reader: &Reader<'_>) -> ViewResult<Vec<Queue>> {
    let exchanges = reader.keys.with_prefix(b"_kombu.binding.");
    let mut names = BTreeSet::new();
    for exchange in (0..=BROWSE_ROWS_MAX as u64).map_while(|rank| exchanges.nth(rank)) {
        let is_for_control = exchange.name.ends_with(b".pidbox") || exchange.name.ends_with(b".celeryev");
        if !is_for_control && names.len() < BROWSE_VISITS_MAX {
            for binding in members(reader, &exchange.name)? {
                let start = memmem::rfind(&binding, KOMBU_SEPARATOR).map(|at| at + KOMBU_SEPARATOR.len());
                names.extend(start.map(|start| binding[start..].to_vec()));
            }
        }
    }
    let queue = |name: Vec<u8>| {
        let mut queue = Queue::new("Celery", Some(&name), [&[""], &[], &[], &[]], |_| name.clone());
        queue.keys[0].extend((b'1'..=b'9').map(|priority| [&name, KOMBU_SEPARATOR, &[priority]].concat()));
        queue
    };
    let shared = (!names.is_empty()).then(|| Queue::new("Celery", None, [&[], &["unacked"], &[], &[]], <[u8]>::to_vec));
    Ok(names.into_iter().map(queue).chain(shared).collect())
}

fn rq(reader: &Reader<'_>) -> ViewResult<Vec<Queue>> {
    let keys = members(reader, b"rq:queues")?;
    let queue = |name| Queue::new("RQ", Some(name), RQ, |part| [b"rq:", part, b":", name].concat());
    Ok(keys.iter().filter_map(|key| key.strip_prefix(b"rq:queue:")).map(queue).collect())
}

fn sidekiq(reader: &Reader<'_>) -> ViewResult<Vec<Queue>> {
    let names = members(reader, b"queues")?;
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let queue =
        |name: Vec<u8>| Queue::new("Sidekiq", Some(&name), [&["queue:"], &[], &[], &[]], |part| [part, &name].concat());
    let mut shared = Queue::new("Sidekiq", None, [&[], &[], &["schedule", "retry"], &["dead"]], <[u8]>::to_vec);
    // Each process has a hash of its jobs, whose name depends on the release.
    for process in members(reader, b"processes")? {
        shared.keys[1].extend([":work", ":workers"].map(|suffix| [&process, suffix.as_bytes()].concat()));
    }
    Ok(names.into_iter().map(queue).chain([shared]).collect())
}

/// Returns the members of a set, as far as the index has their names.
fn members(reader: &Reader<'_>, name: &[u8]) -> ViewResult<BTreeSet<Vec<u8>>> {
    let set = reader.window(name, BROWSE_VISITS_MAX)?.filter(|set| set.head.kind().value_type == ValueType::Set);
    let elements = set.into_iter().flat_map(|set| set.elements);
    let names = elements.filter_map(|element| items::decode(ValueType::Set, element, None, 1)?.values.pop());
    Ok(names.filter(|name| name.is_whole).map(|name| name.start).collect())
}
