//! Copies the keys of a running etcd, all from one revision. A key with a lease gets the time left on it as a TTL.

pub(super) mod grpc;
pub(super) mod messages;
pub(super) mod pages;
pub(super) mod session;

use super::arguments::ImportArguments;
use super::loader::Loader;
use super::record::{Contents, Origin, Record};
use super::source::Source;
use super::stop::Stop;
use messages::{KeyValue, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use pages::{Pages, prefix_range};
use session::{Answer, SMALL_REPLY_BYTES, Session};
use std::collections::HashMap;
use std::os::unix::ffi::OsStrExt;

/// Returns the revision that was copied.
pub(super) fn copy(source: &Source, arguments: &ImportArguments, loader: &mut Loader<'_>) -> Result<i64, Stop> {
    let prefix = arguments.prefix.as_bytes();
    let database = arguments.into_db.unwrap_or(0);
    let mut session = Session::new(source.clone());
    let mut pages = Pages::new(prefix_range(prefix));
    let mut revision = 0;
    while pages.has_more
        && let Some(page) = pages.next(&mut session, None)?
    {
        let header = page.header.unwrap_or_default();
        if revision == 0 {
            // A node reports the lower half of its cluster's id.
            if loader.target.cluster_id.is_some_and(|id| id as u64 == header.cluster_id) {
                return Err(Stop::usage(
                    "the source is the cluster that is imported into; --endpoints names the target",
                ));
            }
            revision = header.revision;
            if header.revision.unsigned_abs() > loader.target.revision {
                loader.warn(&format!(
                    "the source is at revision {} and this cluster at {}, so the watches of clients that move here \
                     without a restart would stay silent. To raise the revisions, run `apexkv-client backup FILE`, stop \
                     the nodes, and restore each into an empty directory with `apexkv restore FILE --now TIME`",
                    header.revision,
                    loader.target.revision
                ));
            }
            loader.bar.set_message(format!(", of {}", indicatif::HumanCount(page.count.unsigned_abs())));
        }
        let mut leases = HashMap::new();
        for KeyValue { key, value, lease, .. } in page.kvs {
            if lease != 0 && !leases.contains_key(&lease) {
                let ttl_ms = time_left(&mut session, lease)?;
                leases.insert(lease, ttl_ms);
            }
            let ttl_ms = leases.get(&lease).copied();
            if ttl_ms != Some(0) {
                let record =
                    Record { database, key, ttl_ms, is_first: true, is_last: true, contents: Contents::String(value) };
                loader.add(record, Origin::Server)?;
            }
        }
        if !pages.has_more && header.revision > revision {
            loader.warn(&format!(
                "the copy has revision {revision}, and lacks the writes that have taken the source to {} meanwhile",
                header.revision
            ));
        }
    }
    Ok(revision)
}

/// Returns an upper bound for the milliseconds until a lease expires, or 0 if it is gone.
fn time_left(session: &mut Session, id: i64) -> Result<u64, Stop> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    let reply = session.call("/etcdserverpb.Lease/LeaseTimeToLive", &request, SMALL_REPLY_BYTES, None)?;
    let Answer::Reply(LeaseTimeToLiveResponse { ttl, granted_ttl, .. }) = reply else {
        return Err(Stop::failed("the source has sent an invalid reply about a lease"));
    };
    let Ok(ttl) = u64::try_from(ttl) else { return Ok(0) };
    // During an election, etcd may report a lease as endless.
    let seconds = (ttl + 1).min(granted_ttl.unsigned_abs().max(1));
    Ok(seconds.saturating_mul(1000))
}
