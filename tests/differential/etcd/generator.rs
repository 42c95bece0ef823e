//! Random requests with all fields, a few of them invalid. Their revisions are etcd's.

use crate::comparison::etcd::LEASES;
use apexkv_chaos::etcd::encode;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// In order. Go sorts up to twelve items stably, so ties come out in the order of the keys.
pub(super) const KEYS: [&[u8]; 9] = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"a0", b"b", b"c\xff", b"\xff\xff"];
/// The levels of transactions inside a transaction.
const DEPTH: usize = 2;

pub(super) struct Generator {
    random: ChaCha8Rng,
    /// The revision of the last compaction.
    pub(super) compacted: i64,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        Generator { random: ChaCha8Rng::seed_from_u64(seed), compacted: 0 }
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        self.random.random_range(0..end)
    }

    fn one_in(&mut self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Sets a field in one of so many cases.
    fn maybe<T: Into<Value>>(
        &mut self,
        cases: usize,
        request: &mut Value,
        field: &str,
        value: impl FnOnce(&mut Generator) -> T,
    ) {
        if self.one_in(cases) {
            request[field] = value(self).into();
        }
    }

    /// Mostly a recent revision.
    pub(super) fn revision(&mut self, current: i64) -> i64 {
        match self.below(20) {
            0 => self.pick(&[-1, 0, current + 5]),
            1 => self.compacted - self.pick(&[0, 1]),
            2 | 3 => self.random.random_range(1..=current),
            _ => self.random.random_range((current - 8).max(1)..=current),
        }
    }

    fn key(&mut self) -> Value {
        json!({"key": encode(if self.one_in(150) { b"" } else { self.pick(&KEYS) })})
    }

    /// A key, or a range that may be empty or have no end.
    fn range(&mut self) -> Value {
        let mut request = self.key();
        self.maybe(2, &mut request, "range_end", |this| encode(if this.one_in(3) { b"\0" } else { this.pick(&KEYS) }));
        request
    }

    fn value(&mut self) -> Value {
        encode(self.pick(&[&b""[..], b"1", b"10", b"2", b"\xff\0"]))
    }

    fn lease(&mut self) -> i64 {
        self.random.random_range(1..=LEASES)
    }

    /// Returns a path and a request.
    pub(super) fn call(&mut self, current: i64) -> (&'static str, Value) {
        match self.below(100) {
            0..22 => ("kv/range", self.get(current)),
            22..42 => ("kv/put", self.put()),
            42..46 => ("kv/deleterange", self.delete()),
            46..84 => ("kv/txn", self.txn(current, DEPTH)),
            84..90 => {
                // Long enough for none to expire. Without an id, each side chooses one.
                let (id, ttl) = (
                    if self.one_in(30) { 0 } else { self.lease() },
                    self.pick(&[86_400, 90_000, 9_000_000_000, 9_000_000_001_i64]),
                );
                ("lease/grant", json!({"ID": id, "TTL": ttl}))
            }
            90..92 => ("lease/revoke", json!({"ID": self.below(5)})),
            92..94 => ("lease/keepalive", json!({"ID": self.below(5)})),
            94..98 => ("lease/timetolive", json!({"ID": self.below(5), "keys": !self.one_in(3)})),
            98 => ("lease/leases", json!({})),
            _ => (
                "kv/compaction",
                json!({"revision": if self.compacted > 0 && self.one_in(2) { self.compacted } else { current + 5 }}),
            ),
        }
    }

    fn get(&mut self, current: i64) -> Value {
        let mut request = self.range();
        self.maybe(4, &mut request, "revision", |this| this.revision(current));
        self.maybe(3, &mut request, "limit", |this| this.pick(&[-1, 1, 1, 2, 3, i64::MAX - 1]));
        self.maybe(2, &mut request, "sort_order", |this| this.pick(&["ASCEND", "DESCEND"]));
        // Without an order, etcd applies the limit before it sorts.
        if request["limit"].is_null() || !request["sort_order"].is_null() {
            self.maybe(2, &mut request, "sort_target", |this| this.pick(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"]));
        }
        for flag in ["serializable", "keys_only", "count_only"] {
            self.maybe(6, &mut request, flag, |_| true);
        }
        for filter in ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"] {
            // A revision of the future would include that of the transaction on one side only.
            self.maybe(8, &mut request, filter, |this| this.revision(current).min(current));
        }
        request
    }

    fn put(&mut self) -> Value {
        let mut request = self.key();
        self.maybe(2, &mut request, "prev_kv", |_| true);
        self.maybe(15, &mut request, "ignore_value", |_| true);
        self.maybe(15, &mut request, "ignore_lease", |_| true);
        self.maybe(if request["ignore_value"] == true { 10 } else { 1 }, &mut request, "value", Generator::value);
        self.maybe(if request["ignore_lease"] == true { 10 } else { 4 }, &mut request, "lease", Generator::lease);
        request
    }

    fn delete(&mut self) -> Value {
        let mut request = self.range();
        self.maybe(2, &mut request, "prev_kv", |_| true);
        request
    }

    fn compare(&mut self, current: i64) -> Value {
        let mut compare = self.range();
        compare["result"] = self.pick(&["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]).into();
        let targets = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
        let target = self.below(5);
        compare["target"] = targets[target].into();
        // An operand of another target, or none, counts as zero.
        match if self.one_in(8) { self.below(6) } else { target } {
            0 => compare["version"] = self.below(4).into(),
            1 => compare["create_revision"] = self.revision(current).into(),
            2 => compare["mod_revision"] = self.revision(current).into(),
            3 => compare["value"] = self.value(),
            4 => compare["lease"] = self.below(5).into(),
            _ => {}
        }
        compare
    }

    fn txn(&mut self, current: i64, depth: usize) -> Value {
        let compares: Value = (0..self.below(3)).map(|_| self.compare(current)).collect();
        let [success, failure] =
            [(); 2].map(|()| (0..self.below(2 + depth)).map(|_| self.operation(current, depth)).collect::<Value>());
        // Only at the top: the sides count the operations of nested transactions differently.
        match if depth == DEPTH { self.below(100) } else { 2 } {
            0 => json!({"compare": vec![self.compare(current); self.pick(&[128, 129])]}),
            1 => json!({"failure": vec![json!({"request_range": self.key()}); 129]}),
            _ => json!({"compare": compares, "success": success, "failure": failure}),
        }
    }

    fn operation(&mut self, current: i64, depth: usize) -> Value {
        match self.below(200) {
            0 => json!({}),
            1..25 if depth > 0 => json!({"request_txn": self.txn(current, depth - 1)}),
            25..50 => json!({"request_delete_range": self.delete()}),
            50..120 => json!({"request_put": self.put()}),
            _ => {
                // Only in a transaction does etcd take a negative revision for a compacted one.
                let mut request = self.get(current);
                if request["revision"] == -1 {
                    request["revision"] = 0.into();
                }
                json!({"request_range": request})
            }
        }
    }

    /// A watch that is refused, compacted, or has one of [`KEYS`] in its range and at most one filter.
    pub(super) fn watch(&mut self, current: i64) -> Value {
        let mut request = self.range();
        let start = match self.below(6) {
            0 | 1 => 0,
            2 => current + 1,
            // A single key may need no history.
            3 if self.compacted > 1 && !request["range_end"].is_null() => self.random.random_range(1..self.compacted),
            // At the compacted revision itself, etcd loses deletions and previous values.
            _ => self.random.random_range(self.compacted + 1..=current + 1),
        };
        request["start_revision"] = start.into();
        self.maybe(3, &mut request, "filters", |this| json!([this.pick(&["NOPUT", "NODELETE"])]));
        self.maybe(3, &mut request, "watch_id", |this| this.below(100));
        for flag in ["prev_kv", "fragment"] {
            self.maybe(2, &mut request, flag, |_| true);
        }
        request
    }
}
