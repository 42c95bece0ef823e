//! What one round records. Keys are numbers, values are the ids of the calls that wrote them, and times are
//! microseconds.

use std::collections::BTreeMap;
use std::ops::Range;

/// The number of keys.
pub(super) const KEYS: u8 = 6;

/// etcd's `KeyValue`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub(super) key: u8,
    pub(super) value: u64,
    pub(super) created: i64,
    pub(super) modified: i64,
    /// 0 in the event of a deletion.
    pub(super) version: i64,
}

/// A condition that all keys of a range must meet. An empty range counts as one key with zeros.
#[derive(Clone, Debug)]
pub(super) enum Compare {
    ModifiedIs(Range<u8>, i64),
    ModifiedBefore(Range<u8>, i64),
    CreatedIs(Range<u8>, i64),
    VersionAbove(Range<u8>, i64),
}

/// Each returns pairs: a write those that it replaces.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    Get(Range<u8>),
    Put(u8),
    Delete(Range<u8>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Both branches put the receipt.
    Write,
    Read,
    ReadAt(i64),
    /// May be stale.
    Serializable,
}

/// A transaction. One that has only a single read is sent as a range.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) mode: Mode,
    pub(super) compares: Vec<Compare>,
    pub(super) success: Vec<Operation>,
    pub(super) failure: Vec<Operation>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reply {
    pub(super) revision: i64,
    pub(super) succeeded: bool,
    pub(super) results: Vec<Vec<Pair>>,
}

#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Replied(Reply),
    /// The error says that the call had no effect.
    Refused,
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) id: u64,
    #[expect(dead_code, reason = "violations print it")]
    pub(super) node: usize,
    pub(super) request: Request,
    pub(super) invoked: u64,
    pub(super) returned: u64,
    pub(super) outcome: Outcome,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Receipt {
    pub(super) revision: i64,
    pub(super) succeeded: bool,
    /// How often it was written.
    pub(super) version: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) pair: Pair,
    pub(super) previous: Option<Pair>,
}

/// A reply to a watch that had everything up to `from`. It claims that the watch has everything up to `reached`.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) node: usize,
    pub(super) keys: Range<u8>,
    pub(super) from: i64,
    pub(super) reached: i64,
    pub(super) events: Vec<Event>,
    pub(super) received: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub(super) calls: Vec<Call>,
    pub(super) deliveries: Vec<Delivery>,
    /// By the id of the call, as they were at the revision `end`.
    pub(super) receipts: BTreeMap<u64, Receipt>,
    /// The revision of a linearizable read after all calls. A write without a reply may still take effect later.
    pub(super) end: i64,
}
