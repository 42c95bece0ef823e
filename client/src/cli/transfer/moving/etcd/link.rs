//! Calls to one side: an etcd, or the etcd port of the cluster's leader.

use crate::cli::exit::Exit;
use crate::cli::transfer::etcd::messages::{
    KeyValue, LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse,
    RequestOp, ResponseHeader, TxnRequest, TxnResponse,
};
use crate::cli::transfer::etcd::pages::{KEY_BYTES_MAX, PAGE_BYTES_MAX, Pages, RANGE, prefix_range};
use crate::cli::transfer::etcd::session::{Answer, Session};
use crate::cli::transfer::moving::differences::Difference;
use crate::cli::transfer::moving::ledger::Stamp;
use crate::cli::transfer::moving::marker::{self, FoundMarker};
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::moving::redis;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::source::{Product, Source};
use crate::cli::transfer::stop::Stop;
use prost::Message;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
pub(super) const COMPACTED: &str = "compacted";
/// By default, a transaction may have 128 operations.
pub(super) const KEYS_PER_TXN: usize = 100;

pub(super) struct Link {
    pub(super) side: Side,
    pub(super) session: Session,
    /// The cluster's client port, which shows what the etcd API hides.
    pub(super) client_port: Option<redis::Link>,
    pub(super) cluster_id: u64,
    /// A URL may name a node of another ApexKV cluster.
    pub(super) is_apexkv: bool,
    /// A key that the user may read.
    marker_key: Bytes,
    latest_revision: i64,
}

fn locate(side: &Side) -> Result<Source, Stop> {
    let mut server = side.locate()?;
    if side.is_cluster() {
        let info = redis::Link::open(side)?.move_info()?;
        let Some((_, address)) = info.field("etcd_url").and_then(|url| url.split_once("://")) else {
            return Err(Stop::failed(
                "the cluster's leader does not serve the etcd API: start all nodes with --listen-etcd",
            ));
        };
        server.product = Product::Etcd;
        server.address = address.trim_end_matches('/').to_owned();
        if let Some(tls) = &mut server.tls {
            Arc::make_mut(tls).alpn_protocols = vec![b"h2".to_vec()];
        }
    }
    Ok(server)
}

pub(super) fn single(key: &[u8]) -> RangeRequest {
    RangeRequest { key: key.to_vec(), ..RangeRequest::default() }
}

impl Link {
    pub(super) fn open(side: &Side, prefix: &[u8]) -> Result<Link, Stop> {
        let followed = side.clone();
        let mut link = Link {
            side: side.clone(),
            session: Session::new(locate(side)?).following(Box::new(move || locate(&followed).ok()), side.patience()),
            client_port: if side.is_cluster() { Some(redis::Link::open(side)?) } else { None },
            cluster_id: 0,
            is_apexkv: false,
            marker_key: marker::key(prefix),
            latest_revision: 0,
        };
        let header = link.call::<RangeResponse>(RANGE, &single(&link.marker_key))?.header.unwrap_or_default();
        link.cluster_id = header.cluster_id;
        // ApexKV counts its members, while etcd's ids are hashes of 64 bits.
        link.is_apexkv = u32::try_from(header.member_id).is_ok();
        Ok(link)
    }

    fn accept<R>(&self, answer: Answer<R>) -> Result<Option<R>, Stop> {
        match answer {
            Answer::Reply(reply) => Ok(Some(reply)),
            Answer::Refused => Ok(None),
            Answer::TooLarge => Err(Stop::failed(format!("{} has sent a longer reply than a move takes", self.side))),
        }
    }

    /// Returns `None` if the server refuses with the `expected` error.
    pub(super) fn try_call<R: Message + Default>(
        &mut self,
        path: &str,
        request: &impl Message,
        expected: Option<&str>,
    ) -> Result<Option<R>, Stop> {
        let answer = self.session.call(path, request, KEY_BYTES_MAX, expected)?;
        self.accept(answer)
    }

    pub(super) fn call<R: Message + Default>(&mut self, path: &str, request: &impl Message) -> Result<R, Stop> {
        Ok(self.try_call(path, request, None)?.unwrap_or_default())
    }

    /// Makes many calls at once. The `expected` error counts as an empty reply.
    pub(super) fn call_all<R: Message + Default>(
        &mut self,
        path: &str,
        requests: &[impl Message],
        expected: Option<&str>,
    ) -> Result<Vec<R>, Stop> {
        let answers = self.session.call_all(path, requests, expected)?;
        answers.into_iter().map(|answer| Ok(self.accept(answer)?.unwrap_or_default())).collect()
    }

    /// Fails if a reply comes from another cluster, or from one that has lost revisions.
    fn check_identity(&self, header: Option<&ResponseHeader>) -> Result<i64, Stop> {
        let header =
            header.filter(|header| header.cluster_id == self.cluster_id && header.revision >= self.latest_revision);
        header.map(|header| header.revision).ok_or_else(|| self.side.replaced())
    }

    /// Returns the value of the marker's key.
    pub(super) fn marker(&mut self) -> Result<Option<Bytes>, Stop> {
        let mut reply: RangeResponse = self.call(RANGE, &single(&self.marker_key))?;
        self.latest_revision = self.check_identity(reply.header.as_ref())?;
        Ok(reply.kvs.pop().map(|pair| pair.value))
    }

    /// Returns a revision that covers all acknowledged writes.
    pub(super) fn revision(&mut self) -> Result<i64, Stop> {
        self.marker()?;
        Ok(self.latest_revision)
    }

    /// Counts the keys with a prefix, including a marker.
    pub(super) fn count(&mut self, prefix: &[u8]) -> Result<u64, Stop> {
        let reply: RangeResponse = self.call(RANGE, &RangeRequest { count_only: true, ..prefix_range(prefix) })?;
        Ok(reply.count.unsigned_abs())
    }

    fn compacted(&self) -> Setback {
        Setback::NewPass(format!("{} has compacted the revision that was being read", self.side))
    }

    /// Returns the next keys, without markers, or `None` at the end.
    pub(super) fn next_page(&mut self, pages: &mut Pages) -> Result<Option<Vec<KeyValue>>, Setback> {
        let mut page = self.next_page_with_markers(pages)?;
        if let Some(pairs) = &mut page {
            pairs.retain(|pair| !marker::is_marker(&pair.key));
        }
        Ok(page)
    }

    fn next_page_with_markers(&mut self, pages: &mut Pages) -> Result<Option<Vec<KeyValue>>, Setback> {
        if !pages.has_more {
            return Ok(None);
        }
        let page = pages.next(&mut self.session, Some(COMPACTED))?;
        let page = page.ok_or_else(|| self.compacted())?;
        self.check_identity(page.header.as_ref())?;
        Ok(Some(page.kvs))
    }

    /// Finds all markers, or those with the prefix if the user may read no more.
    pub(super) fn markers(&mut self, prefix: &[u8]) -> Result<Vec<FoundMarker>, Stop> {
        let searched = if self.count(b"").is_err_and(|stop| stop.exit == Exit::Denied) { prefix } else { b"" };
        let mut pages = Pages::new(RangeRequest { keys_only: true, ..prefix_range(searched) });
        let mut markers = Vec::new();
        while let Some(page) = self.next_page_with_markers(&mut pages).map_err(Setback::into_stop)? {
            for key in keys_of(&page).into_iter().filter(|key| marker::is_marker(key)) {
                let found = self.call::<RangeResponse>(RANGE, &single(key))?.kvs.pop();
                markers.extend(found.map(|pair| FoundMarker::new(0, pair.key, &pair.value, prefix, Some(0))));
            }
        }
        Ok(markers)
    }

    /// Fails if this side is the cluster, and the user is no admin.
    pub(super) fn require_admin(&mut self) -> Result<(), Stop> {
        if let Some(client_port) = &mut self.client_port
            && client_port.move_info()?.number("is_admin") != Some(1)
        {
            return Err(Stop::denied(
                "only an admin can list and grant the leases of other users: log in to the cluster as one",
            ));
        }
        Ok(())
    }

    /// Reads up to [`KEYS_PER_TXN`] keys at a revision, or at the latest one if that is 0.
    pub(super) fn read(
        &mut self,
        keys: &[&[u8]],
        revision: i64,
        keys_only: bool,
    ) -> Result<Vec<Option<KeyValue>>, Setback> {
        let operation = |key: &&[u8]| RequestOp {
            range: Some(RangeRequest { revision, keys_only, ..single(key) }),
            ..RequestOp::default()
        };
        let request = TxnRequest { success: keys.iter().map(operation).collect(), ..TxnRequest::default() };
        let bytes_max = if keys.len() > 1 { PAGE_BYTES_MAX } else { KEY_BYTES_MAX };
        let answer = self.session.call(TXN, &request, bytes_max, Some(COMPACTED))?;
        if matches!(answer, Answer::TooLarge) && keys.len() > 1 {
            let (first, second) = keys.split_at(keys.len() / 2);
            let mut pairs = self.read(first, revision, keys_only)?;
            pairs.extend(self.read(second, revision, keys_only)?);
            return Ok(pairs);
        }
        let reply: TxnResponse = self.accept(answer)?.ok_or_else(|| self.compacted())?;
        self.check_identity(reply.header.as_ref())?;
        let pairs: Vec<_> = reply
            .responses
            .into_iter()
            .filter_map(|response| response.range)
            .map(|mut range| range.kvs.pop())
            .collect();
        if pairs.len() != keys.len() {
            return Err(Stop::failed(format!("{} does not reply to a transaction as etcd does", self.side)).into());
        }
        Ok(pairs)
    }

    pub(super) fn leases(&mut self) -> Result<BTreeSet<i64>, Stop> {
        let reply: LeaseLeasesResponse = self.call("/etcdserverpb.Lease/LeaseLeases", &())?;
        Ok(reply.leases.iter().map(|lease| lease.id).collect())
    }

    /// The granted TTL of a lease that is gone is 0.
    pub(super) fn lease_times(&mut self, ids: &[i64]) -> Result<Vec<LeaseTimeToLiveResponse>, Stop> {
        let requests = Vec::from_iter(ids.iter().map(|&id| LeaseTimeToLiveRequest { id, keys: false }));
        self.call_all(TIME_TO_LIVE, &requests, None)
    }

    /// Returns those of the cluster's keys that etcd cannot hold: collections, and keys with a TTL of their own.
    pub(super) fn redis_keys<'a>(
        &mut self,
        pairs: impl Iterator<Item = &'a KeyValue>,
    ) -> Result<Vec<(&'a [u8], Difference)>, Stop> {
        let Some(client_port) = &mut self.client_port else { return Ok(Vec::new()) };
        let pairs = Vec::from_iter(pairs);
        let keys = Vec::from_iter(pairs.iter().map(|pair| &pair.key));
        let types = client_port.require_each(0, b"TYPE", &keys)?;
        let ttls = client_port.require_each(0, b"PTTL", &keys)?;
        let mut found = Vec::new();
        for ((pair, kind), ttl) in pairs.into_iter().zip(types).zip(ttls) {
            if !matches!(kind.text(), Some("string" | "none")) {
                found.push((&pair.key[..], Difference::Type));
            } else if pair.lease == 0 && ttl.int() >= Some(0) {
                // The key may have got a lease since it was read.
                let version = client_port.require_each(0, b"KEYVERSION", &[&pair.key])?[0].int();
                if version == Some(pair.mod_revision) {
                    found.push((&pair.key[..], Difference::Ttl));
                }
            }
        }
        Ok(found)
    }
}

pub(super) fn keys_of(pairs: &[KeyValue]) -> Vec<&[u8]> {
    pairs.iter().map(|pair| &pair.key[..]).collect()
}

pub(super) fn stamp(pair: &KeyValue) -> Stamp {
    Stamp { version: pair.mod_revision.unsigned_abs(), digest: 0 }
}
