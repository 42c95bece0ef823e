//! The meaning of the KV service on one node: Range, Put, DeleteRange, Txn and Compact. Nothing here waits, or knows
//! where a call runs.
//!
//! A call takes two steps. First it is *decided* at one revision: its compares choose the branches, and its writes
//! become one conditional entry. Then its reply is read from the history. **The reads of a writing Txn take place
//! around its entry**, not when it is decided: a range is no condition there, so two clients could each see an empty
//! queue and both take a lock.
//!
//! A key exists until an entry removes it. So calls see a key whose TTL has just passed, as etcd's do.
//!
//! etcd lets a Txn put a key and also delete it, if the delete has no end or is nested. Here that gives one event, and
//! is a `duplicate key` if the Txn has a range, `prev_kv`, `ignore_value` or `ignore_lease`.
//!
//! | file | contents |
//! |---|---|
//! | `context` | what the caller supplies for a reply |
//! | `shape` | the checks that need no state |
//! | `access` | permissions |
//! | `scan` | reads keys at a revision, within a budget of work and memory |
//! | `decide` | evaluates compares, and collects conditions and effects |
//! | `select` | the filters, order and limit of a Range |
//! | `reply` | encodes the reply |
//! | `write` | the executor's job |
//! | `compact` | the compact revision |
//! | `hash` | HashKV |

mod access;
mod compact;
mod context;
mod decide;
#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz targets use only a part of it"))]
pub(super) mod fixture;
mod hash;
mod reply;
mod scan;
mod select;
mod shape;
mod write;

pub(super) use self::access::may_read;
pub(crate) use self::compact::{compact_revision, watch_floor};
pub(super) use self::context::{Context, Failure};
pub(super) use self::hash::hash;
pub(super) use self::reply::key_value;
pub(super) use self::shape::key_range;
pub(super) use self::write::{Executed, Write};

use self::scan::Scanner;
use self::write::WriteRequest;
use super::call::{Method, ReplyMessage};
use super::messages::{Request, decode, decode_within, items_max};
use super::status::{Code, Status, denial};
use crate::runtime::crash;
use crate::service::limits::Limits;
use crate::service::users::caller::Principal;
use std::sync::Arc;

/// A request whose shape is valid.
#[derive(Clone)]
pub(super) enum Plan {
    Read(Read),
    Write(Write),
}

/// Decodes a request of the KV service, and checks its shape.
pub(super) fn plan(method: Method, message: &[u8], limits: &Limits) -> Result<Plan, Status> {
    let request = match method {
        Method::Range => Request::RequestRange(decode(message)?),
        Method::Put => Request::RequestPut(decode(message)?),
        Method::DeleteRange => Request::RequestDeleteRange(decode(message)?),
        Method::Txn => Request::RequestTxn(decode_within(message, items_max(method, limits))?),
        Method::Compact => return Ok(Plan::Write(Write::new(WriteRequest::Compact(decode(message)?), message.len()))),
        other => return Err(Status::new(Code::Unimplemented, format!("{other:?} is not a method of the KV service"))),
    };
    shape::check(&request, limits)?;
    let only_reads =
        shape::all(&request, &|request| matches!(request, Request::RequestRange(_) | Request::RequestTxn(_)));
    if only_reads {
        return Ok(Plan::Read(Read(Arc::new(request))));
    }
    Ok(Plan::Write(Write::new(WriteRequest::Keys(request), message.len())))
}

/// A Range, or a Txn without writes.
#[derive(Clone)]
pub(super) struct Read(Arc<Request>);

impl Read {
    /// See [`shape::list_bytes`].
    pub(super) fn list_bytes(&self) -> usize {
        shape::list_bytes(&self.0)
    }

    /// Whether it has ranges, and all of them accept a stale state.
    pub(super) fn is_serializable(&self) -> bool {
        let has_no_range = |is_serializable| {
            shape::all(
                &self.0,
                &|request| !matches!(request, Request::RequestRange(range) if range.serializable == is_serializable),
            )
        };
        has_no_range(false) && !has_no_range(true)
    }

    /// Reads the applied state. Replies and errors are linearizable only if the caller has them confirmed.
    pub(super) fn answer(&self, principal: &Principal, context: &Context<'_>) -> Result<ReplyMessage, Failure> {
        if let Request::RequestRange(range) = &*self.0 {
            crash::inject(Some(&range.key));
        }
        let access = principal.access();
        let permissions = access.in_database(0);
        if !access::allows(permissions, &self.0) {
            return Err(Failure::Status(denial(principal)));
        }
        let mut scanner = Scanner::for_reply(context);
        let decision = decide::read(&mut scanner, &self.0)?;
        let message = reply::encode(scanner, &self.0, &decision, None, context)?;
        // A value may have been written after the client lost its permission.
        if permissions.hold_in(&context.values.store) { Ok(message) } else { Err(Failure::Later) }
    }
}

#[cfg(test)]
mod tests;
