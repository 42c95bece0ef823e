//! The KV requests on the queue of a name, and their results.

use crate::protocols::etcd::messages::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, Request, RequestOp,
    Response, ResponseHeader, SortOrder, SortTarget, TargetUnion, TxnRequest, TxnResponse,
};
use apexkv_client::protocol::LARGEST_KEY;

/// Shortens a name or key that no node could store, to one that is still too long. The reply stays the same, and the
/// requests on a queue do not copy more bytes than the input budget assumes.
pub(super) fn shortened(name: &[u8]) -> &[u8] {
    &name[..name.len().min(LARGEST_KEY + 1)]
}

/// The range of the keys of a queue.
pub(super) struct Queue {
    pub(super) start: Vec<u8>,
    pub(super) end: Vec<u8>,
}

impl Queue {
    pub(super) fn named(name: &[u8]) -> Queue {
        let name = shortened(name);
        Queue { start: [name, b"/"].concat(), end: [name, b"0"].concat() }
    }

    pub(super) fn key_of(&self, lease: i64) -> Vec<u8> {
        [&self.start, format!("{lease:x}").as_bytes()].concat()
    }

    /// Reads the key that was created first.
    pub(super) fn first(&self) -> RangeRequest {
        RangeRequest {
            key: self.start.clone(),
            range_end: self.end.clone(),
            limit: 1,
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Ascend.into(),
            ..RangeRequest::default()
        }
    }

    /// Puts a key, which keeps its place if it has one. Then reads it, and the first key.
    pub(super) fn enter(&self, put: PutRequest) -> TxnRequest {
        let own = without_value(&put.key);
        let first = RangeRequest { keys_only: true, ..self.first() };
        all_of([Request::RequestPut(put), Request::RequestRange(own), Request::RequestRange(first)])
    }

    /// Reads a key, and the last one before the revision at which it was `created`.
    pub(super) fn look_ahead(&self, key: &[u8], created: i64) -> TxnRequest {
        let ahead = RangeRequest {
            sort_order: SortOrder::Descend.into(),
            max_create_revision: created - 1,
            keys_only: true,
            ..self.first()
        };
        all_of([Request::RequestRange(without_value(key)), Request::RequestRange(ahead)])
    }
}

fn without_value(key: &[u8]) -> RangeRequest {
    RangeRequest { key: key.to_vec(), keys_only: true, ..RangeRequest::default() }
}

fn all_of(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

pub(super) fn delete(key: Vec<u8>) -> Request {
    Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
}

/// Runs `request` if `key` was created at this revision.
pub(super) fn if_created_at(key: Vec<u8>, revision: i64, request: Request) -> TxnRequest {
    if_equal(key, CompareTarget::Create, TargetUnion::CreateRevision(revision), request)
}

/// Runs `request` if `key` was last written at this revision.
pub(super) fn if_written_at(key: Vec<u8>, revision: i64, request: Request) -> TxnRequest {
    if_equal(key, CompareTarget::Mod, TargetUnion::ModRevision(revision), request)
}

fn if_equal(key: Vec<u8>, target: CompareTarget, operand: TargetUnion, request: Request) -> TxnRequest {
    let compare = Compare {
        key,
        result: CompareResult::Equal.into(),
        target: target.into(),
        target_union: Some(operand),
        range_end: Vec::new(),
    };
    TxnRequest { compare: vec![compare], ..all_of([request]) }
}

/// The reply to [`Queue::enter`] or [`Queue::look_ahead`].
pub(super) struct Sighting {
    pub(super) header: ResponseHeader,
    pub(super) own: Option<KeyValue>,
    pub(super) other: Option<KeyValue>,
}

impl From<TxnResponse> for Sighting {
    fn from(reply: TxnResponse) -> Sighting {
        let mut keys = reply.responses.into_iter().filter_map(|op| match op.response {
            Some(Response::ResponseRange(mut range)) => Some(range.kvs.pop()),
            _ => None,
        });
        let own = keys.next().flatten();
        let other = keys.next().flatten();
        Sighting { header: reply.header.unwrap_or_default(), own, other }
    }
}
