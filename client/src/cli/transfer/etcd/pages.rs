//! Reads the keys with a prefix in pages, all from one revision.

use super::messages::{RangeRequest, RangeResponse};
use super::session::{Answer, Session};
use crate::cli::transfer::role::Role;
use crate::cli::transfer::stop::Stop;

pub(in crate::cli::transfer) const RANGE: &str = "/etcdserverpb.KV/Range";

/// etcd limits a page only by its number of keys. That number is adjusted to give pages of about this size.
const PAGE_BYTES: usize = 4 << 20;
/// A larger page is abandoned, and requested again with fewer keys. A single key may be as large as a cluster takes.
pub(in crate::cli::transfer) const PAGE_BYTES_MAX: usize = 32 << 20;
pub(in crate::cli::transfer) const KEY_BYTES_MAX: usize = 72 << 20;
const FIRST_LIMIT: i64 = 16;
/// etcd counts all remaining keys for each page, so pages should be few. Kubernetes has the same maximum.
const LIMIT_MAX: i64 = 10_000;
/// As the start of a range, the least key; as its end, no end.
const OPEN: &[u8] = b"\0";

/// Returns a request for all keys with a prefix.
pub(in crate::cli::transfer) fn prefix_range(prefix: &[u8]) -> RangeRequest {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let range_end = last.map_or(OPEN.to_vec(), |last| [&prefix[..last], &[prefix[last] + 1]].concat());
    RangeRequest { key: prefix.max(OPEN).to_vec(), range_end, ..RangeRequest::default() }
}

pub(in crate::cli::transfer) struct Pages {
    request: RangeRequest,
    pub(in crate::cli::transfer) has_more: bool,
}

impl Pages {
    /// If `range` names no revision, the first page chooses the latest.
    pub(in crate::cli::transfer) fn new(range: RangeRequest) -> Pages {
        Pages { request: RangeRequest { limit: FIRST_LIMIT, ..range }, has_more: true }
    }

    /// Returns the next page, or `None` if the server refuses with the `expected` error.
    pub(in crate::cli::transfer) fn next(
        &mut self,
        session: &mut Session,
        expected: Option<&str>,
    ) -> Result<Option<RangeResponse>, Stop> {
        let role = session.role();
        loop {
            let limit = self.request.limit;
            let bytes_max = if limit == 1 { KEY_BYTES_MAX } else { PAGE_BYTES_MAX };
            match session.call(RANGE, &self.request, bytes_max, expected)? {
                Answer::Reply(page) => {
                    self.advance(role, &page)?;
                    return Ok(Some(page));
                }
                Answer::Refused => return Ok(None),
                Answer::TooLarge if limit == 1 => {
                    return Err(Stop::failed(format!("{role} has a value that is larger than any cluster takes")));
                }
                Answer::TooLarge => self.request.limit = (limit / 8).max(1),
            }
        }
    }

    fn advance(&mut self, role: Role, page: &RangeResponse) -> Result<(), Stop> {
        let request = &mut self.request;
        if request.revision == 0 {
            request.revision = page.header.as_ref().map_or(0, |header| header.revision);
        }
        let bytes: usize = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
        let average = bytes / page.kvs.len().max(1);
        request.limit = ((PAGE_BYTES / average.max(1)) as i64).clamp(1, LIMIT_MAX.min(4 * request.limit));
        let next = page.kvs.last().map(|last| [&last.key, OPEN].concat()).unwrap_or_default();
        if page.more && next <= request.key {
            return Err(Stop::failed(format!(
                "{role} announces more keys, but does not send them in pages as etcd does"
            )));
        }
        request.key = next;
        self.has_more = page.more;
        Ok(())
    }
}
