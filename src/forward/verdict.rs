//! Whether a forwarded request without a reply may be sent again. Batches, calls and the simulator all ask here.
//!
//! Apart from a timeout, the outcome stays unknown if:
//!
//! * the client's own node dies, restarts, is cut off, has a full disk, or has not caught up since it joined;
//! * a failover loses a reply of over 1 MiB, or of over 64 bytes while the disks are full;
//! * a failover loses an etcd reply whose revision has left the history.

use crate::dispatch::request::Request;
use crate::forward::outcomes::Fate;
use crate::keyspace::command::flags::{LONG, PUBLISH};

/// Why the link will bring no more replies to a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchEnd {
    /// The leader has stepped down without running the requests.
    NotExecuted,
    /// The leader had no memory for the requests, and has run none.
    Congested,
    /// The batch never left this node whole.
    Withdrawn,
    /// The requests may have run.
    Broken,
    /// The leader has dropped replies that the client did not read.
    Evicted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Read,
    Write,
    /// A write of several entries, such as FLUSHALL. Only the last entry names the request, which may start over.
    WriteInParts,
    /// A PUBLISH that may take effect without an entry.
    UnloggedPublish,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The link or the log may still show the outcome.
    Wait,
    Resend,
    /// The log has the reply.
    Reply,
    /// The request had no effect, and its time is up.
    Refuse,
    /// The request may have had an effect.
    Unknown,
    /// The client's stream of replies cannot be continued.
    Close,
}

impl RequestKind {
    /// `may_use_feed` says whether the leader may publish messages without an entry.
    pub(crate) fn of(request: &Request<'_>, may_use_feed: bool) -> RequestKind {
        if !request.writes() {
            RequestKind::Read
        } else if request.has(LONG) {
            RequestKind::WriteInParts
        } else if request.has(PUBLISH) && may_use_feed {
            RequestKind::UnloggedPublish
        } else {
            RequestKind::Write
        }
    }

    /// Returns the verdict on a request that is safe to repeat.
    pub(crate) fn verdict_if_repeatable(self, has_time: bool) -> Verdict {
        match self {
            _ if has_time => Verdict::Resend,
            RequestKind::WriteInParts => Verdict::Unknown,
            _ => Verdict::Refuse,
        }
    }
}

/// A batch or call in flight, as the client's node sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchStatus {
    /// `None` while the link may bring replies.
    pub(crate) end: Option<BatchEnd>,
    /// Whether the log may still decide an open fate: the batch is numbered, and this node is not stopping.
    pub(crate) follows_log: bool,
    /// Whether the client already has a part of the next reply.
    pub(crate) has_partial_reply: bool,
    pub(crate) has_time: bool,
}

impl BatchStatus {
    /// Decides on one request. The `fate` of a request without a number is always open.
    pub(crate) fn verdict(self, kind: RequestKind, fate: &Fate) -> Verdict {
        let awaits_link = self.end.is_none() && self.has_time;
        if self.has_partial_reply || self.end == Some(BatchEnd::Evicted) {
            return if awaits_link { Verdict::Wait } else { Verdict::Close };
        }
        let repeat = kind.verdict_if_repeatable(self.has_time);
        if matches!(self.end, Some(BatchEnd::NotExecuted | BatchEnd::Congested | BatchEnd::Withdrawn)) {
            return repeat;
        }
        match fate {
            Fate::Applied(_) | Fate::Replied { .. } => Verdict::Reply,
            Fate::NotExecuted if kind != RequestKind::UnloggedPublish => repeat,
            _ if awaits_link => Verdict::Wait,
            _ if kind == RequestKind::Read => repeat,
            Fate::Open if self.follows_log && self.has_time => Verdict::Wait,
            Fate::Open | Fate::NotExecuted | Fate::ReplyOmitted => Verdict::Unknown,
        }
    }
}

/// Returns how many requests of a batch must be answered now. **Nothing is resent from before a request that may have
/// had an effect:** a resent read would see the later write. `ReturnedRequests` has this rule for local requests.
pub(crate) fn count_final(verdicts: &[Verdict]) -> usize {
    verdicts.iter().rposition(|verdict| matches!(verdict, Verdict::Reply | Verdict::Unknown)).map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests;
