//! What the caller supplies for a reply, and why it may get none.

use crate::protocols::etcd::messages::ResponseHeader;
use crate::protocols::etcd::status::Status;
use crate::service::budgets::memory::Share;
use crate::service::replies::chunks::Streamer;
use crate::service::replies::values::Values;
use std::time::Instant;

/// What a reply is built with.
pub(in crate::protocols::etcd) struct Context<'a> {
    pub(in crate::protocols::etcd) values: &'a Values,
    /// The share in which the reply is reserved.
    pub(in crate::protocols::etcd) output: &'a Share,
    /// Its revision is ignored.
    pub(in crate::protocols::etcd) header: ResponseHeader,
    pub(in crate::protocols::etcd) deadline: Instant,
    /// Whether the thread has other calls to serve, and so can spend only little work on this one.
    pub(in crate::protocols::etcd) is_brief: bool,
    /// Without one, all values are copied into the reply.
    pub(in crate::protocols::etcd) streamer: Option<Streamer>,
}

/// Why there is no reply.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::protocols::etcd) enum Failure {
    Status(Status),
    /// It needs a thread that is not [brief](Context::is_brief).
    TooLong,
    /// Another attempt may succeed: memory is short, or the history or the permissions have changed during this one.
    Later,
}
