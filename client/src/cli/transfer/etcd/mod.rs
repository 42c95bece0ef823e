//! Copies the keys of a running etcd, all from one revision. A key with a lease gets the time left on it as a TTL.

pub(super) mod grpc;
mod messages;
mod session;

use super::arguments::ImportArguments;
use super::loader::Loader;
use super::record::{Contents, Origin, Record};
use super::source::Source;
use super::stop::Stop;
use messages::{KeyValue, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse};
use session::{SMALL_REPLY_BYTES, Session};
use std::collections::HashMap;
use std::os::unix::ffi::OsStrExt;

/// etcd limits a page only by its number of keys. That number is adjusted to give pages of about this size.
const PAGE_BYTES: usize = 4 << 20;
/// A larger page is abandoned, and requested again with fewer keys. A single key may be as large as a cluster takes.
const PAGE_BYTES_MAX: usize = 32 << 20;
const KEY_BYTES_MAX: usize = 72 << 20;
const FIRST_LIMIT: i64 = 16;
/// etcd counts all remaining keys for each page, so pages should be few. Kubernetes has the same maximum.
const LIMIT_MAX: i64 = 10_000;
/// As the start of a range, the least key; as its end, no end.
const OPEN: &[u8] = b"\0";

/// Returns the revision that was copied.
pub(super) fn copy(source: &Source, arguments: &ImportArguments, loader: &mut Loader<'_>) -> Result<i64, Stop> {
    let prefix = arguments.prefix.as_bytes();
    let database = arguments.into_db.unwrap_or(0);
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let range_end = last.map_or(OPEN.to_vec(), |last| [&prefix[..last], &[prefix[last] + 1]].concat());
    let mut request = RangeRequest { key: prefix.max(OPEN).to_vec(), range_end, limit: FIRST_LIMIT, revision: 0 };
    let mut session = Session::new(source);
    loop {
        let bytes_max = if request.limit == 1 { KEY_BYTES_MAX } else { PAGE_BYTES_MAX };
        let Some(page) = session.call::<RangeResponse>("/etcdserverpb.KV/Range", &request, bytes_max)? else {
            if request.limit == 1 {
                return Err(Stop::failed("the source has a value that is larger than any cluster takes"));
            }
            request.limit = (request.limit / 8).max(1);
            continue;
        };
        let header = page.header.unwrap_or_default();
        if request.revision == 0 {
            // A node reports the lower half of its cluster's id.
            if loader.target.cluster_id.is_some_and(|id| id as u64 == header.cluster_id) {
                return Err(Stop::usage(
                    "the source is the cluster that is imported into; --endpoints names the target",
                ));
            }
            request.revision = header.revision;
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
        let average =
            page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum::<usize>() / page.kvs.len().max(1);
        request.limit = ((PAGE_BYTES / average.max(1)) as i64).clamp(1, LIMIT_MAX.min(4 * request.limit));
        let next = if page.more { page.kvs.last().map(|last| [&last.key, OPEN].concat()) } else { None };
        if page.more && next.as_ref().is_none_or(|next| *next <= request.key) {
            return Err(Stop::failed("the source announces more keys, but does not send them in pages as etcd does"));
        }
        let mut leases = HashMap::new();
        for KeyValue { key, value, lease } in page.kvs {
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
        let Some(next) = next else {
            if header.revision > request.revision {
                loader.warn(&format!(
                    "the copy has revision {}, and lacks the writes that have taken the source to {} meanwhile",
                    request.revision, header.revision
                ));
            }
            return Ok(request.revision);
        };
        request.key = next;
    }
}

/// Returns an upper bound for the milliseconds until a lease expires, or 0 if it is gone.
fn time_left(session: &mut Session<'_>, id: i64) -> Result<u64, Stop> {
    let reply =
        session.call("/etcdserverpb.Lease/LeaseTimeToLive", &LeaseTimeToLiveRequest { id }, SMALL_REPLY_BYTES)?;
    let LeaseTimeToLiveResponse { ttl, granted_ttl } =
        reply.ok_or_else(|| Stop::failed("the source has sent an invalid reply about a lease"))?;
    let Ok(ttl) = u64::try_from(ttl) else { return Ok(0) };
    // During an election, etcd may report a lease as endless.
    let seconds = (ttl + 1).min(granted_ttl.unsigned_abs().max(1));
    Ok(seconds.saturating_mul(1000))
}
