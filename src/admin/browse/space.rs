//! The folders that take the most space, for admins. A walk advances only while a page asks for it.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::text::escape_start;
use crate::service::limits::BROWSE_NAME_BYTES_MAX;
use crate::storage::index::store::Store;
use crate::storage::index::usage::{Folder, UsageWalk};
use apexkv_client::user::Need;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const WORK_PER_REQUEST: Duration = Duration::from_millis(250);
/// A result is reused for so many times the work that it took, so a page that stays open costs little.
const REST_FACTOR: u32 = 100;
const WALKS_MAX: usize = 8;

/// The walk that was asked for last comes first.
static WALKS: Mutex<VecDeque<TimedWalk>> = Mutex::new(VecDeque::new());

struct TimedWalk {
    walk: UsageWalk,
    work: Duration,
    advanced: Instant,
}

impl TimedWalk {
    fn advance(&mut self, store: &Store) {
        let began = Instant::now();
        while !self.walk.is_complete() && began.elapsed() < WORK_PER_REQUEST {
            self.walk.advance(store);
        }
        self.work += began.elapsed();
        self.advanced = Instant::now();
    }
}

pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    if !reader.access.include(Need::Admin) {
        return Ok(json!({ "rows": [], "total": null }));
    }
    let prefix = reader.prefix();
    let mut walks = WALKS.lock();
    walks.retain(|timed| timed.advanced.elapsed() < timed.work * REST_FACTOR);
    let known = walks.iter().position(|timed| timed.walk.prefix == prefix).and_then(|at| walks.remove(at));
    let mut timed = known.unwrap_or_else(|| TimedWalk {
        walk: UsageWalk::new(&prefix),
        work: Duration::ZERO,
        advanced: Instant::now(),
    });
    if !timed.walk.is_complete() {
        timed.advance(&reader.values.store);
    }
    let view = json!({
        "rows": timed.walk.largest.iter().map(row).collect::<Value>(),
        "total": { "keys": timed.walk.total.keys, "bytes": timed.walk.total.bytes },
        "is_complete": timed.walk.is_complete(),
        "age_ms": timed.advanced.elapsed().as_millis() as u64,
    });
    walks.push_front(timed);
    walks.truncate(WALKS_MAX);
    Ok(view)
}

fn row(Folder { database, name, usage }: &Folder) -> Value {
    let name = escape_start(name, true, BROWSE_NAME_BYTES_MAX);
    json!({ "db": database, "name": name, "keys": usage.keys, "bytes": usage.bytes })
}
