//! The checks of a request that need no state.

use crate::keyspace::txn::RESERVED;
use crate::protocols::etcd::messages::{
    Compare, CompareResult, CompareTarget, Request, RequestOp, SortOrder, SortTarget, TxnRequest,
};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_VALUE_BYTES_MAX, Limits};
use crate::storage::files::reserved::is_reserved;
use crate::storage::index::history_range::KeyRange;
use std::collections::BTreeSet;
use std::ops::Range;

/// Returns the keys that a request names. An empty end means one key, and a zero byte means no end.
pub(in crate::protocols::etcd) fn key_range(key: &[u8], range_end: &[u8]) -> KeyRange {
    match range_end {
        [] => KeyRange::Key(key.into()),
        [0] => KeyRange::Span { start: key.into(), end: None },
        end => KeyRange::Span { start: key.into(), end: Some(end.into()) },
    }
}

/// Returns the requests of a branch. [`check`] has made sure that no operation is empty.
pub(super) fn requests(branch: &[RequestOp]) -> impl Iterator<Item = &Request> {
    branch.iter().filter_map(|op| op.request.as_ref())
}

/// Whether a request satisfies `holds`, and so do all that are nested in either of its branches.
pub(super) fn all(request: &Request, holds: &impl Fn(&Request) -> bool) -> bool {
    let Request::RequestTxn(txn) = request else { return holds(request) };
    holds(request) && requests(&txn.success).chain(requests(&txn.failure)).all(|nested| all(nested, holds))
}

/// Returns the memory of the compares and operations of a request, without their keys and values.
pub(super) fn list_bytes(request: &Request) -> usize {
    let Request::RequestTxn(txn) = request else { return 0 };
    let own = txn.compare.capacity() * size_of::<Compare>()
        + (txn.success.capacity() + txn.failure.capacity()) * size_of::<RequestOp>();
    own + requests(&txn.success).chain(requests(&txn.failure)).map(list_bytes).sum::<usize>()
}

pub(super) fn check(request: &Request, limits: &Limits) -> Result<(), Status> {
    let Request::RequestTxn(txn) = request else { return check_fields(request, limits) };
    let longest_list = count_compares(txn).max(count_operations(&txn.success)).max(count_operations(&txn.failure));
    // Release 0.2.0 had only this count, which is lower for some nested transactions.
    if longest_list.min(count_as_etcd(txn)) > limits.txn_ops_max {
        return Err(Status::TOO_MANY_OPERATIONS);
    }
    check_fields(request, limits)?;
    let mut puts = Vec::new();
    list_puts(request, &mut puts);
    puts.sort_unstable();
    writes_of(request, &puts, !all(request, &is_blind))?;
    Ok(())
}

/// Whether the reply and the effect of a request do not depend on what the earlier ones of its Txn have left.
fn is_blind(request: &Request) -> bool {
    match request {
        Request::RequestRange(_) => false,
        Request::RequestPut(put) => !(put.prev_kv || put.ignore_value || put.ignore_lease),
        Request::RequestDeleteRange(delete) => !delete.prev_kv,
        Request::RequestTxn(_) => true,
    }
}

fn nested(branch: &[RequestOp]) -> impl Iterator<Item = &TxnRequest> {
    requests(branch).filter_map(|request| if let Request::RequestTxn(txn) = request { Some(txn) } else { None })
}

/// Adds up the longest list of each transaction, along the path of nested ones where that gives most.
fn count_as_etcd(txn: &TxnRequest) -> usize {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    longest + nested(&txn.success).chain(nested(&txn.failure)).map(count_as_etcd).max().unwrap_or(0)
}

fn count_compares(txn: &TxnRequest) -> usize {
    txn.compare.len() + nested(&txn.success).chain(nested(&txn.failure)).map(count_compares).sum::<usize>()
}

fn count_operations(branch: &[RequestOp]) -> usize {
    branch.len()
        + nested(branch).map(|txn| count_operations(&txn.success) + count_operations(&txn.failure)).sum::<usize>()
}

fn check_fields(request: &Request, limits: &Limits) -> Result<(), Status> {
    match request {
        Request::RequestRange(range) => {
            check_key(&range.key, &range.range_end)?;
            let is_known = SortOrder::is_valid(range.sort_order) && SortTarget::is_valid(range.sort_target);
            if is_known { Ok(()) } else { Err(Status::INVALID_SORT) }
        }
        Request::RequestPut(put) => {
            check_key(&put.key, &[])?;
            let value_bytes_max = ETCD_VALUE_BYTES_MAX.min(limits.value_bytes_max as usize);
            if put.ignore_value && !put.value.is_empty() {
                return Err(Status::VALUE_PROVIDED);
            }
            if put.ignore_lease && put.lease != 0 {
                return Err(Status::LEASE_PROVIDED);
            }
            if put.key.len() > limits.key_bytes_max as usize || put.value.len() > value_bytes_max {
                return Err(Status::TOO_LARGE);
            }
            Ok(())
        }
        Request::RequestDeleteRange(delete) => check_key(&delete.key, &delete.range_end),
        Request::RequestTxn(txn) => {
            for compare in &txn.compare {
                check_key(&compare.key, &compare.range_end)?;
                if !CompareResult::is_valid(compare.result) || !CompareTarget::is_valid(compare.target) {
                    return Err(Status::new(
                        Code::InvalidArgument,
                        "a compare has an unknown result or target; use those of etcd 3.6",
                    ));
                }
            }
            for op in txn.success.iter().chain(&txn.failure) {
                // This is etcd's error for an empty operation.
                let nested = op.request.as_ref().ok_or(Status::KEY_NOT_FOUND)?;
                check_fields(nested, limits)?;
            }
            Ok(())
        }
    }
}

/// A range may begin among the reserved keys, which it skips: a client that reads pages makes up such bounds.
fn check_key(key: &[u8], range_end: &[u8]) -> Result<(), Status> {
    if key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    if range_end.is_empty() && is_reserved(key) {
        return Err(Status::new(Code::InvalidArgument, RESERVED));
    }
    Ok(())
}

/// Appends the keys that a request puts in any of its branches.
fn list_puts<'a>(request: &'a Request, keys: &mut Vec<&'a [u8]>) {
    match request {
        Request::RequestPut(put) => keys.push(&put.key),
        Request::RequestTxn(txn) => {
            for nested in requests(&txn.success).chain(requests(&txn.failure)) {
                list_puts(nested, keys);
            }
        }
        Request::RequestRange(_) | Request::RequestDeleteRange(_) => {}
    }
}

/// What a request may write, whichever branches it takes. Each write is compared with all others and keys may be long,
/// so a key is represented by its rank among those that are put.
#[derive(Default)]
struct Writes {
    puts: BTreeSet<usize>,
    deletes: Vec<Range<usize>>,
}

impl Writes {
    fn covers(&self, rank: &usize) -> bool {
        self.puts.contains(rank) || self.deletes.iter().any(|range| range.contains(rank))
    }

    fn add(&mut self, other: Writes) {
        self.puts.extend(other.puts);
        self.deletes.extend(other.deletes);
    }
}

/// Fails if a key that is put may be put again or deleted. Deletes may overlap. `puts` is sorted.
///
/// etcd overlooks a delete without an end, and one in a nested transaction after another one's put. These are refused
/// only if `is_strict`: an entry writes no key twice, so the state between the two writes cannot be read.
fn writes_of(request: &Request, puts: &[&[u8]], is_strict: bool) -> Result<Writes, Status> {
    let rank = |key: &[u8]| puts.partition_point(|put| *put < key);
    let mut all = Writes::default();
    match request {
        Request::RequestRange(_) => {}
        Request::RequestPut(put) => all.puts = BTreeSet::from([rank(&put.key)]),
        Request::RequestDeleteRange(delete) => {
            let range = key_range(&delete.key, &delete.range_end);
            let start = rank(&delete.key);
            let covered = puts[start..].partition_point(|put| range.contains(put));
            if covered > 0 && (is_strict || delete.range_end != [0]) {
                all.deletes.push(start..start + covered);
            }
        }
        Request::RequestTxn(txn) => {
            for branch in [&txn.success, &txn.failure] {
                let mut earlier = Writes::default();
                let mut own_puts = BTreeSet::new();
                for request in requests(branch) {
                    let next = writes_of(request, puts, is_strict)?;
                    let is_nested = matches!(request, Request::RequestTxn(_));
                    let kept = if is_nested && !is_strict { &own_puts } else { &earlier.puts };
                    if next.puts.iter().any(|rank| earlier.covers(rank))
                        || next.deletes.iter().any(|ranks| kept.range(ranks.clone()).next().is_some())
                    {
                        return Err(Status::DUPLICATE_KEY);
                    }
                    if !is_nested {
                        own_puts.extend(&next.puts);
                    }
                    earlier.add(next);
                }
                all.add(earlier);
            }
        }
    }
    Ok(all)
}
