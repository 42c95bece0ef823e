//! Writes to the target. Each batch is one transaction that compares the marker, and the keys that the ledger has
//! admitted.

use super::link::{COMPACTED, KEYS_PER_TXN, Link, TXN, single, stamp};
use crate::cli::exit::Exit;
use crate::cli::transfer::etcd::messages::{
    CompactionRequest, Compare, DeleteRangeRequest, KeyValue, PutRequest, RequestOp, TxnRequest, TxnResponse,
};
use crate::cli::transfer::moving::ledger::{CONFLICT, Claim, Expiry, Intent, Ledger, Stamp};
use crate::cli::transfer::moving::marker::{self, BatchState, Marker};
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::record::{Bytes, quote};
use crate::cli::transfer::stop::Stop;
use prost::Message;

/// By default, etcd takes requests of 1.5 MiB.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// An etcd is compacted after so many written bytes, so that its history does not fill its quota.
const UNCOMPACTED_BYTES_MAX: usize = 32 << 20;
const COMPARE_MOD_REVISION: i32 = 2;
const COMPARE_VALUE: i32 = 3;
pub(super) const NO_LEASE: &str = "lease not found";

pub(super) struct Writer {
    pub(super) link: Link,
    pub(super) marker: Marker,
    pub(super) ledger: Ledger,
    batch: Vec<RequestOp>,
    batch_bytes: usize,
    uncompacted_bytes: usize,
}

fn put(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    RequestOp { put: Some(PutRequest { key, value, lease }), ..RequestOp::default() }
}

pub(super) fn delete(key: &[u8]) -> RequestOp {
    RequestOp { delete: Some(DeleteRangeRequest { key: key.to_vec() }), ..RequestOp::default() }
}

fn has_value(key: &[u8], value: Option<Bytes>) -> Compare {
    match value {
        Some(_) => Compare { target: COMPARE_VALUE, key: key.to_vec(), value, ..Compare::default() },
        None => Compare { key: key.to_vec(), version: Some(0), ..Compare::default() },
    }
}

fn key_of(operation: &RequestOp) -> &[u8] {
    match operation {
        RequestOp { put: Some(PutRequest { key, .. }), .. }
        | RequestOp { delete: Some(DeleteRangeRequest { key }), .. } => key,
        _ => &[],
    }
}

impl Writer {
    pub(super) fn new(link: Link, marker: Marker) -> Writer {
        Writer { link, marker, ledger: Ledger::default(), batch: Vec::new(), batch_bytes: 0, uncompacted_bytes: 0 }
    }

    /// Takes the writes that are not sent yet.
    pub(super) fn take_batch(&mut self) -> Vec<RequestOp> {
        self.batch_bytes = 0;
        std::mem::take(&mut self.batch)
    }

    pub(super) fn put(&mut self, pair: KeyValue) -> Result<(), Setback> {
        self.add(put(pair.key, pair.value, pair.lease))
    }

    pub(super) fn delete(&mut self, key: &[u8]) -> Result<(), Setback> {
        self.add(delete(key))
    }

    /// A batch must not change a key twice.
    fn add(&mut self, operation: RequestOp) -> Result<(), Setback> {
        if self.batch.len() == KEYS_PER_TXN || self.batch_bytes + operation.encoded_len() > BATCH_BYTES_MAX {
            self.flush()?;
        }
        self.batch_bytes += operation.encoded_len();
        self.batch.push(operation);
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Result<(), Setback> {
        let batch = self.take_batch();
        if batch.is_empty() {
            return Ok(());
        }
        let largest = batch.iter().filter_map(|operation| operation.put.as_ref()).max_by_key(|put| put.encoded_len());
        let largest = largest.map(|put| quote(0_u8, &put.key));
        match (self.commit(batch, Some(self.marker.next())), largest) {
            (Err(Setback::Stop(stop)), Some(key))
                if stop.exit == Exit::Failed && ![marker::LOST, CONFLICT].contains(&stop.status) =>
            {
                Err(Stop::failed(format!("the batch with the {key} cannot be copied: {}", stop.message)).into())
            }
            (result, _) => result,
        }
    }

    pub(super) fn confirm_marker(&mut self) -> Result<(), Stop> {
        self.marker.confirm(self.link.marker()?.as_deref())
    }

    /// Changes only the marker. `None` deletes it.
    pub(super) fn set_marker(&mut self, value: Option<Bytes>) -> Result<(), Stop> {
        self.commit(Vec::new(), value).map_err(Setback::into_stop)
    }

    fn transaction(&self, mut success: Vec<RequestOp>, next: Option<Bytes>) -> TxnRequest {
        let key = &self.marker.key;
        success.push(next.map_or_else(|| delete(key), |value| put(key.clone(), value, 0)));
        let failure = vec![RequestOp { range: Some(single(key)), ..RequestOp::default() }];
        TxnRequest { compare: vec![has_value(key, self.marker.value.clone())], success, failure }
    }

    /// Whether no other client has written any of these keys.
    pub(super) fn are_untouched(&mut self, keys: &[Bytes]) -> Result<bool, Setback> {
        for keys in Vec::from_iter(keys.iter().map(Vec::as_slice)).chunks(KEYS_PER_TXN) {
            let pairs = self.link.read(keys, 0, true)?;
            if !pairs.iter().flatten().all(|pair| self.ledger.is_untouched(0, &pair.key, Some(stamp(pair)))) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Drops the deletions that the ledger does not admit. Returns the conditions under which the rest may run.
    fn admit(&mut self, batch: &mut Vec<RequestOp>, assumes_absence: bool) -> Result<Vec<Compare>, Setback> {
        let keys = Vec::from_iter(batch.iter().map(key_of));
        let pairs = if assumes_absence || keys.is_empty() { Vec::new() } else { self.link.read(&keys, 0, true)? };
        let mut pairs = pairs.into_iter();
        let mut conditions = Vec::new();
        for operation in std::mem::take(batch) {
            let key = key_of(&operation).to_vec();
            let found = pairs.next().flatten();
            let intent = if operation.put.is_some() { Intent::Store } else { Intent::Delete };
            if !marker::is_marker(&key) {
                match self.ledger.admit(0, &key, found.as_ref().map(stamp), intent) {
                    Ok(true) => {}
                    Ok(false) => continue,
                    // The other client may be a run that has taken over.
                    Err(conflict) => return Err(self.confirm_marker().err().unwrap_or(conflict).into()),
                }
                let mod_revision = Some(found.map_or(0, |pair| pair.mod_revision));
                conditions.push(Compare { target: COMPARE_MOD_REVISION, key, mod_revision, ..Compare::default() });
            }
            batch.push(operation);
        }
        Ok(conditions)
    }

    /// Applies a batch exactly once, and changes the marker to `next`.
    fn commit(&mut self, mut batch: Vec<RequestOp>, next: Option<Bytes>) -> Result<(), Setback> {
        let is_new = |operation: &RequestOp| operation.put.is_some() && !self.ledger.contains(0, key_of(operation));
        let mut assumes_absence = batch.iter().all(is_new);
        let revision = loop {
            let conditions = self.admit(&mut batch, assumes_absence)?;
            let mut request = self.transaction(batch, next.clone());
            request.compare.extend(conditions);
            self.make_room(request.encoded_len())?;
            let reply: Option<TxnResponse> = self.link.try_call(TXN, &request, Some(NO_LEASE))?;
            let mut reply = reply.ok_or_else(|| Setback::NewPass("a lease has expired at the target".to_owned()))?;
            batch = request.success;
            // The last operation changes the marker.
            batch.pop();
            if reply.succeeded {
                break reply.header.unwrap_or_default().revision;
            }
            let found = reply.responses.pop().and_then(|response| response.range?.kvs.pop());
            if self.marker.judge(found.as_ref().map(|pair| &pair.value[..]), next.as_deref())? == BatchState::Applied {
                break found.map_or(0, |pair| pair.mod_revision);
            }
            self.marker.value = found.map(|pair| pair.value);
            assumes_absence = false;
        };
        self.marker.advance(next);
        let stamp = Stamp { version: revision.unsigned_abs(), digest: 0 };
        for operation in &batch {
            match &operation.put {
                Some(put) if put.lease == 0 => self.ledger.enter(0, &put.key, Claim::Written, stamp, Expiry::Never),
                Some(put) => self.ledger.enter(0, &put.key, Claim::Written, stamp, Expiry::Key),
                None => self.ledger.forget(0, key_of(operation)),
            }
        }
        Ok(())
    }

    /// Uses up `count` revisions, and leaves no key behind.
    pub(super) fn skip_revisions(&mut self, count: usize) -> Result<(), Stop> {
        if let Some(client_port) = &mut self.link.client_port {
            // The DEL of an absent key takes a revision, and causes no event.
            let absent_key = marker::absent_key(&self.marker.key);
            client_port.require_each(0, b"DEL", &vec![&absent_key; count])?;
        } else {
            let rewrites = Vec::from_iter((0..count).map(|_| self.transaction(Vec::new(), self.marker.value.clone())));
            self.make_room(rewrites.iter().map(Message::encoded_len).sum())?;
            self.link.call_all::<()>(TXN, &rewrites, None)?;
        }
        self.confirm_marker()
    }

    /// ApexKV compacts its history by itself.
    fn make_room(&mut self, bytes: usize) -> Result<(), Stop> {
        self.uncompacted_bytes += bytes;
        if self.uncompacted_bytes > UNCOMPACTED_BYTES_MAX && !self.link.is_apexkv { self.compact() } else { Ok(()) }
    }

    /// Compacts all earlier revisions, so that a watch that resumes from one of them is told to list again.
    pub(super) fn compact(&mut self) -> Result<(), Stop> {
        self.confirm_marker()?;
        let request = CompactionRequest { revision: self.link.revision()?, raises_watch_floor: self.link.is_apexkv };
        self.link.try_call::<()>("/etcdserverpb.KV/Compact", &request, Some(COMPACTED))?;
        self.uncompacted_bytes = 0;
        Ok(())
    }
}
