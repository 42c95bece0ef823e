//! One round: what its clients share, and its keys.

use super::findings::EtcdFindings;
use super::history::{History, Pair, Receipt};
use crate::load::session::LoadSession;
use apexkv_chaos::etcd::{Error, decode, encode, number};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// The gRPC codes for a node that is overloaded or unavailable.
const UNAVAILABLE: [i64; 2] = [8, 14];

/// What the clients of a round share.
pub(super) struct Round<'a> {
    pub(super) session: &'a LoadSession,
    pub(super) findings: &'a Mutex<EtcdFindings>,
    pub(super) history: Mutex<History>,
    /// A revision before the first write.
    pub(super) start: i64,
    pub(super) prefix: String,
    pub(super) calls_until: Instant,
    pub(super) ids: AtomicU64,
    /// The revision that the watchers must reach, and by when.
    pub(super) end: OnceLock<(i64, Instant)>,
}

impl Round<'_> {
    pub(super) fn is_calling(&self) -> bool {
        self.session.is_writing() && Instant::now() < self.calls_until
    }

    /// Whether the round has an end, and `position` has reached it.
    pub(super) fn has_ended_at(&self, position: i64) -> bool {
        self.end.get().is_some_and(|(end, _)| position >= *end)
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.end.get().is_some_and(|(_, deadline)| Instant::now() > *deadline)
    }

    pub(super) fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Relaxed) + 1
    }

    pub(super) fn violated(&self, text: String) {
        self.findings.lock().violations.record(Err(text));
    }

    /// Reports an error that no fault explains.
    pub(super) fn expect_unavailable(&self, node: usize, error: &Error) {
        if matches!(error, Error::Status { code, .. } if !UNAVAILABLE.contains(code)) {
            self.violated(format!("node {} refused a valid call: {error}", node + 1));
        }
    }

    pub(super) fn key(&self, key: u8) -> Value {
        encode(format!("{}key/{key}", self.prefix))
    }

    /// Adds the keys to the fields of a request.
    pub(super) fn range(&self, keys: &Range<u8>, mut fields: Value) -> Value {
        fields["key"] = self.key(keys.start);
        fields["range_end"] = if keys.len() > 1 { self.key(keys.end) } else { Value::Null };
        fields
    }

    /// A foreign key or value becomes one that no call writes, which the checker reports.
    pub(super) fn parse_pair(&self, pair: &Value) -> Pair {
        let value = pair.get("value").map_or(Some(0), |value| parse_after("", value));
        Pair {
            key: parse_after(&format!("{}key/", self.prefix), &pair["key"]).unwrap_or(u8::MAX),
            value: value.unwrap_or(u64::MAX),
            created: number(&pair["create_revision"]),
            modified: number(&pair["mod_revision"]),
            version: number(&pair["version"]),
        }
    }

    pub(super) fn receipt_prefix(&self) -> String {
        format!("{}receipt/", self.prefix)
    }

    pub(super) fn put_receipt(&self, id: u64, succeeded: bool) -> Value {
        json!({"request_put": {
            "key": encode(format!("{}{id}", self.receipt_prefix())),
            "value": encode(succeeded.to_string()),
        }})
    }

    pub(super) fn parse_receipt(&self, pair: &Value) -> (u64, Receipt) {
        let id = parse_after(&self.receipt_prefix(), &pair["key"]).unwrap_or(u64::MAX);
        let receipt = Receipt {
            revision: number(&pair["mod_revision"]),
            succeeded: decode(&pair["value"]) == b"true",
            version: number(&pair["version"]),
        };
        (id, receipt)
    }
}

fn parse_after<T: std::str::FromStr>(prefix: &str, field: &Value) -> Option<T> {
    String::from_utf8(decode(field)).ok()?.strip_prefix(prefix)?.parse().ok()
}
