//! A naive KV service: it copies the whole state, and runs the operations of a request one after another.

use super::CLUSTER;
use crate::protocols::etcd::messages::*;
use crate::protocols::etcd::status::Status;
use std::cmp::Ordering;
use std::collections::BTreeMap;

pub(super) type State = BTreeMap<Vec<u8>, KeyValue>;

/// The state after each revision.
pub(super) struct Model(pub(super) Vec<State>);

impl Model {
    /// Runs a request on the state at `revision`. Returns the response, and the next state if it differs. Only leases 1
    /// and 2 exist.
    pub(super) fn run(&self, request: &Request, revision: u64) -> Result<(Response, Option<State>), Status> {
        let mut run = Run {
            model: self,
            revision: revision as i64,
            state: self.0[revision as usize].clone(),
            has_changed: false,
        };
        let mut response = run.request(request)?;
        let (Response::ResponseRange(RangeResponse { header, .. })
        | Response::ResponsePut(PutResponse { header, .. })
        | Response::ResponseDeleteRange(DeleteRangeResponse { header, .. })
        | Response::ResponseTxn(TxnResponse { header, .. })) = &mut response;
        *header = run.header().map(|header| ResponseHeader { cluster_id: CLUSTER, ..header });
        Ok((response, run.has_changed.then_some(run.state)))
    }
}

struct Run<'a> {
    model: &'a Model,
    revision: i64,
    state: State,
    has_changed: bool,
}

fn within(state: &State, key: &[u8], end: &[u8]) -> Vec<KeyValue> {
    let is_inside = |name: &[u8]| if end.is_empty() { name == key } else { name >= key && (end == [0] || name < end) };
    state.values().filter(|kv| is_inside(&kv.key)).cloned().collect()
}

impl Run<'_> {
    fn header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader { revision: self.revision + i64::from(self.has_changed), ..Default::default() })
    }

    fn request(&mut self, request: &Request) -> Result<Response, Status> {
        Ok(match request {
            Request::RequestRange(range) => Response::ResponseRange(self.range(range)?),
            Request::RequestPut(put) => Response::ResponsePut(self.put(put)?),
            Request::RequestDeleteRange(delete) => {
                let deleted = within(&self.state, &delete.key, &delete.range_end);
                for kv in &deleted {
                    self.state.remove(&kv.key);
                    self.has_changed = true;
                }
                Response::ResponseDeleteRange(DeleteRangeResponse {
                    header: self.header(),
                    deleted: deleted.len() as i64,
                    prev_kvs: if delete.prev_kv { deleted } else { Vec::new() },
                })
            }
            Request::RequestTxn(txn) => {
                let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
                let mut responses = Vec::new();
                for op in if succeeded { &txn.success } else { &txn.failure } {
                    responses.push(ResponseOp {
                        response: Some(self.request(op.request.as_ref().expect("no operation is empty"))?),
                    });
                }
                Response::ResponseTxn(TxnResponse { header: Some(Default::default()), succeeded, responses })
            }
        })
    }

    fn holds(&self, compare: &Compare) -> bool {
        let mut found = within(&self.model.0[self.revision as usize], &compare.key, &compare.range_end);
        if found.is_empty() && compare.target() == CompareTarget::Value {
            return false;
        }
        if found.is_empty() {
            found.push(KeyValue::default());
        }
        found.iter().all(|kv| {
            let order = match compare.target_union.as_ref().expect("each compare has an operand") {
                TargetUnion::Version(number) => kv.version.cmp(number),
                TargetUnion::CreateRevision(number) => kv.create_revision.cmp(number),
                TargetUnion::ModRevision(number) => kv.mod_revision.cmp(number),
                TargetUnion::Lease(number) => kv.lease.cmp(number),
                TargetUnion::Value(value) => kv.value.cmp(value),
            };
            match compare.result() {
                CompareResult::Equal => order == Ordering::Equal,
                CompareResult::NotEqual => order != Ordering::Equal,
                CompareResult::Greater => order == Ordering::Greater,
                CompareResult::Less => order == Ordering::Less,
            }
        })
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Status> {
        let before = self.state.get(&put.key).cloned();
        let revision = self.revision + 1;
        if !(0..=2).contains(&put.lease) {
            return Err(Status::LEASE_NOT_FOUND);
        }
        if before.is_none() && (put.ignore_value || put.ignore_lease) {
            return Err(Status::KEY_NOT_FOUND);
        }
        let mut kv = before.clone().unwrap_or(KeyValue {
            key: put.key.clone(),
            create_revision: revision,
            ..Default::default()
        });
        kv.mod_revision = revision;
        kv.version += 1;
        if !put.ignore_value {
            kv.value = put.value.clone();
        }
        if !put.ignore_lease {
            kv.lease = put.lease;
        }
        self.state.insert(put.key.clone(), kv);
        self.has_changed = true;
        Ok(PutResponse { header: self.header(), prev_kv: if put.prev_kv { before } else { None } })
    }

    fn range(&self, range: &RangeRequest) -> Result<RangeResponse, Status> {
        let state = match range.revision {
            ..=0 => &self.state,
            revision if revision > self.revision => return Err(Status::FUTURE_REVISION),
            revision => &self.model.0[revision as usize],
        };
        let mut kvs = within(state, &range.key, &range.range_end);
        let count = kvs.len() as i64;
        let is_within = |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
        kvs.retain(|kv| {
            !range.count_only && is_within(kv.mod_revision, range.min_mod_revision, range.max_mod_revision)
        });
        kvs.retain(|kv| is_within(kv.create_revision, range.min_create_revision, range.max_create_revision));
        kvs.sort_by(|one, other| {
            let order = match range.sort_target() {
                SortTarget::Key => one.key.cmp(&other.key),
                SortTarget::Version => one.version.cmp(&other.version),
                SortTarget::Create => one.create_revision.cmp(&other.create_revision),
                SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
                SortTarget::Value => one.value.cmp(&other.value),
            };
            if range.sort_order() == SortOrder::Descend { order.reverse() } else { order }
        });
        let more = range.limit > 0 && kvs.len() as i64 > range.limit;
        if more {
            kvs.truncate(range.limit as usize);
        }
        if range.keys_only {
            for kv in &mut kvs {
                kv.value.clear();
            }
        }
        Ok(RangeResponse { header: self.header(), kvs, more, count })
    }
}
