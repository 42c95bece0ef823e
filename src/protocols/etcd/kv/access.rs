//! The permissions that a request needs. They depend on neither the state nor the branch that it takes.

use super::shape::{self, key_range};
use crate::protocols::etcd::messages::Request;
use crate::replica::permissions::Permissions;
use crate::storage::index::history_range::KeyRange;
use apexkv_client::user::Need;

/// Kubernetes coordinates its compactions by this key. A Compact concerns all keys, but needs only the permission to
/// write this one, so that Kubernetes need not be an admin.
const COMPACTOR_KEY: &[u8] = b"compact_rev_key";

pub(in crate::protocols::etcd) fn may_read(permissions: &Permissions, range: &KeyRange) -> bool {
    permissions.include(if let KeyRange::Key(key) = range { Need::Read(key) } else { Need::ReadAll(range.prefix()) })
}

pub(super) fn may_compact(permissions: &Permissions) -> bool {
    permissions.include(Need::Write(COMPACTOR_KEY))
}

pub(super) fn allows(permissions: &Permissions, request: &Request) -> bool {
    let reads = |key: &[u8], end: &[u8]| may_read(permissions, &key_range(key, end));
    let is_allowed = |request: &Request| match request {
        Request::RequestRange(range) => reads(&range.key, &range.range_end),
        Request::RequestPut(put) => {
            permissions.include(Need::Write(&put.key)) && (!put.prev_kv || reads(&put.key, &[]))
        }
        // Deleting a range lists its keys.
        Request::RequestDeleteRange(delete) => {
            let range = key_range(&delete.key, &delete.range_end);
            let needs_read = delete.prev_kv || !delete.range_end.is_empty();
            permissions.include(Need::Write(range.prefix())) && (!needs_read || may_read(permissions, &range))
        }
        Request::RequestTxn(txn) => txn.compare.iter().all(|compare| reads(&compare.key, &compare.range_end)),
    };
    permissions.include(Need::Admin) || permissions.include(Need::User) && shape::all(request, &is_allowed)
}
