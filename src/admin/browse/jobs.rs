//! The queues of BullMQ, Celery, RQ and Sidekiq, recognised by the keys that each library keeps. Celery and Sidekiq
//! keep the jobs that do not wait in keys that all their queues share; these get a row of their own.

use crate::admin::browse::names::is_separator;
use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::scope::{Found, Scope};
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
/// Between the parts of a binding, and between a queue and a priority: the default, and the one in Celery's manual.
const KOMBU_SEPARATORS: [&[u8]; 2] = [b"\x06\x16", b":"];
/// How many colons of a key may end its prefix.
const PREFIX_PARTS_MAX: usize = 6;

struct Queue {
    library: &'static str,
    /// What the application puts before all keys of the library.
    prefix: Vec<u8>,
    /// `None` for what the library's queues share.
    name: Option<Vec<u8>>,
    /// For each state; none if the library does not keep it here.
    keys: [Vec<Vec<u8>>; 4],
}

impl Queue {
    fn new(
        library: &'static str,
        prefix: &[u8],
        name: Option<&[u8]>,
        layout: Layout,
        key: impl Fn(&[u8]) -> Vec<u8>,
    ) -> Queue {
        let keys = layout.map(|parts| parts.iter().map(|part| [prefix, &key(part.as_bytes())].concat()).collect());
        Queue { library, prefix: prefix.to_vec(), name: name.map(<[u8]>::to_vec), keys }
    }
}

/// Lists the queues that have a key with the requested prefix.
pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let prefix = reader.prefix();
    let mut search = Search { reader, queues: Vec::new(), visits_left: BROWSE_VISITS_MAX, is_cut: false };
    search.run()?;
    search.queues.sort_by_key(|queue| queue.library);
    let mut queues =
        search.queues.iter().filter(|queue| queue.keys.iter().flatten().any(|key| key.starts_with(&prefix)));
    let text = |name: &Vec<u8>| escape_start(name, true, BROWSE_NAME_BYTES_MAX);
    let mut rows = Vec::new();
    for queue in queues.by_ref().take(BROWSE_ROWS_MAX) {
        let states: Value = queue.keys.iter().map(|keys| state(reader, keys)).collect::<ViewResult<_>>()?;
        let name = queue.name.as_ref().map(text);
        rows.push(json!({ "library": queue.library, "prefix": text(&queue.prefix), "name": name, "states": states }));
    }
    Ok(json!({ "rows": rows, "has_more": search.is_cut || queues.next().is_some() }))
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
pub(super) fn job_prefix(reader: &Reader<'_>, name: &[u8]) -> Option<Vec<u8>> {
    let is_among = |part: &[u8], layout: Layout, others: [&str; 2]| {
        layout.into_iter().flatten().chain(&others).any(|known| known.as_bytes() == part)
    };
    if let Some(prefix) = bullmq_prefix(reader, name) {
        return is_among(&name[prefix.len()..], BULLMQ, ["completed", "events"]).then(|| prefix.to_vec());
    }
    let prefix = prefixes(name).find(|prefix| type_of(reader, &[prefix, &b"queues"[..]].concat()).is_some())?;
    let part = name[prefix.len()..].split(|byte| *byte == b':').next()?;
    let jobs = [prefix, b"job:"].concat();
    (is_among(part, RQ, ["finished", "canceled"]) && reader.keys.with_prefix(&jobs).count() > 0).then_some(jobs)
}

/// Returns the starts of a key that end with a colon.
fn prefixes(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    let colons = memchr::memchr_iter(b':', &name[..name.len().min(BROWSE_NAME_BYTES_MAX)]);
    colons.take(PREFIX_PARTS_MAX).map(|colon| &name[..=colon])
}

fn type_of(reader: &Reader<'_>, name: &[u8]) -> Option<ValueType> {
    let found = reader.values.store.lookup(&reader.keys.stored_key(name)).filter(|_| reader.keys.covers(name))?;
    Some(found.kind().value_type)
}

/// Returns the `PREFIX:QUEUE:` with which a key of BullMQ starts.
fn bullmq_prefix<'a>(reader: &Reader<'_>, name: &'a [u8]) -> Option<&'a [u8]> {
    prefixes(name).skip(1).find(|prefix| {
        let type_with = |part: &[u8]| type_of(reader, &[prefix, part].concat());
        type_with(b"meta") == Some(ValueType::Hash) && type_with(b"events") == Some(ValueType::Stream)
    })
}

/// The search for queues. Its work is bounded, however many keys there are.
struct Search<'a> {
    reader: &'a Reader<'a>,
    queues: Vec<Queue>,
    visits_left: usize,
    /// Whether it has left some keys out.
    is_cut: bool,
}

impl Search<'_> {
    /// Takes up to `wanted` visits from those that are left.
    fn visit(&mut self, wanted: usize) -> usize {
        let granted = wanted.min(self.visits_left);
        self.visits_left -= granted;
        self.is_cut |= granted < wanted;
        granted
    }

    /// The default prefixes come first, so that no number of other keys can hide them.
    fn run(&mut self) -> ViewResult<()> {
        let typed = self.reader.prefix();
        let mut rest = self.reader.keys.with_prefix(&typed);
        let lists = rest.clone().with_subset(Some(Subset::Queues));
        let defaults = BTreeSet::from([&b""[..], b"rq:", &typed]);
        self.bullmq(lists.with_prefix(b"bull:"));
        for prefix in defaults.iter().filter(|prefix| prefix.len() <= BROWSE_NAME_BYTES_MAX) {
            self.others(prefix)?;
        }
        self.bullmq(lists.with_prefix(b"{"));
        for _ in 0..BROWSE_ROWS_MAX {
            let Some(Found { name, .. }) = rest.first() else { break };
            let separator = name.iter().take(BROWSE_NAME_BYTES_MAX).skip(typed.len()).position(is_separator);
            let Some(folder) = separator.map(|at| &name[..=typed.len() + at]) else {
                rest = rest.after(&name);
                continue;
            };
            rest = rest.after_prefix(folder);
            if !defaults.contains(folder) {
                self.others(folder)?;
            }
        }
        self.is_cut |= rest.first().is_some();
        self.bullmq(lists.before(b"bull:"));
        self.bullmq(lists.after_prefix(b"bull:").before(b"{"));
        self.bullmq(lists.after_prefix(b"{"));
        Ok(())
    }

    fn bullmq(&mut self, mut rest: Scope<'_>) {
        while let Some(found) = rest.first()
            && self.visit(1) == 1
        {
            let Some(keys) = bullmq_prefix(self.reader, &found.name) else {
                rest = rest.after(&found.name);
                continue;
            };
            rest = rest.after_prefix(keys);
            let whole = &keys[..keys.len() - 1];
            let (prefix, name) = whole.split_at(memchr::memrchr(b':', whole).map_or(0, |colon| colon + 1));
            self.queues.push(Queue::new("BullMQ", prefix, Some(name), BULLMQ, |part| [name, b":", part].concat()));
        }
    }

    /// Finds the libraries that list their queues in a set, and whose keys start with `prefix`.
    fn others(&mut self, prefix: &[u8]) -> ViewResult<()> {
        self.celery(prefix)?;
        let listed = self.members(&[prefix, b"queues"].concat())?;
        if !listed.iter().any(|key| key.starts_with(&[prefix, b"queue:"].concat())) {
            return self.sidekiq(prefix, &listed);
        }
        for name in listed.iter().filter_map(|key| key.strip_prefix(prefix)?.strip_prefix(b"queue:")) {
            self.queues.push(Queue::new("RQ", prefix, Some(name), RQ, |part| [part, b":", name].concat()));
        }
        Ok(())
    }

    fn celery(&mut self, prefix: &[u8]) -> ViewResult<()> {
        let exchanges = self.reader.keys.with_prefix(&[prefix, b"_kombu.binding."].concat());
        let count = self.visit(exchanges.count() as usize);
        let mut names = BTreeSet::new();
        for exchange in (0..count as u64).map_while(|rank| exchanges.nth(rank)) {
            let is_for_control = exchange.name.ends_with(b".pidbox") || exchange.name.ends_with(b".celeryev");
            if !is_for_control {
                names.extend(self.members(&exchange.name)?.iter().filter_map(|binding| bound_queue(binding)));
            }
        }
        for (name, separator) in &names {
            let mut queue = Queue::new("Celery", prefix, Some(name), [&[""], &[], &[], &[]], |_| name.clone());
            queue.keys[0].extend((b'1'..=b'9').map(|priority| [prefix, name, separator, &[priority]].concat()));
            self.queues.push(queue);
        }
        if !names.is_empty() {
            self.queues.push(Queue::new("Celery", prefix, None, [&[], &["unacked"], &[], &[]], <[u8]>::to_vec));
        }
        Ok(())
    }

    fn sidekiq(&mut self, prefix: &[u8], names: &BTreeSet<Vec<u8>>) -> ViewResult<()> {
        let has = |start: &str| self.reader.keys.with_prefix(&[prefix, start.as_bytes()].concat()).count() > 0;
        if names.is_empty() || !(has("queue:") || has("stat:processed")) {
            return Ok(());
        }
        for name in names {
            let layout: Layout = [&["queue:"], &[], &[], &[]];
            self.queues.push(Queue::new("Sidekiq", prefix, Some(name), layout, |part| [part, name].concat()));
        }
        let mut shared =
            Queue::new("Sidekiq", prefix, None, [&[], &[], &["schedule", "retry"], &["dead"]], <[u8]>::to_vec);
        // Each process has a hash of its jobs, whose name depends on the release.
        for process in self.members(&[prefix, b"processes"].concat())? {
            shared.keys[1].extend([":work", ":workers"].map(|suffix| [prefix, &process, suffix.as_bytes()].concat()));
        }
        self.queues.push(shared);
        Ok(())
    }

    /// Returns the members of a set, as far as the index has their names.
    fn members(&mut self, name: &[u8]) -> ViewResult<BTreeSet<Vec<u8>>> {
        let mut names = BTreeSet::new();
        if type_of(self.reader, name) == Some(ValueType::Set)
            && let Some(set) = self.reader.window(name, self.visits_left)?
            && set.head.kind().value_type == ValueType::Set
        {
            self.visit(set.len as usize);
            let members =
                set.elements.into_iter().filter_map(|element| items::decode(ValueType::Set, element, None, 1));
            names.extend(members.flat_map(|member| member.values).filter(|name| name.is_whole).map(|name| name.start));
        }
        Ok(names)
    }
}

/// Returns the queue in a binding of Celery, and the separator that it uses.
fn bound_queue(binding: &[u8]) -> Option<(Vec<u8>, &'static [u8])> {
    KOMBU_SEPARATORS.into_iter().find_map(|separator| {
        let start = memmem::rfind(binding, separator)? + separator.len();
        Some((binding[start..].to_vec(), separator))
    })
}
