//! The thread that redelivers items. On the leader, each round pushes back the items of the receipts that the previous
//! round has already seen. A round comes every two request timeouts, so a node that works has removed its receipt by
//! then.

use crate::commands::receipts::REDELIVER;
use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Pipeline, Scope};
use crate::dispatch::request::{Action, Request};
use crate::dispatch::route::dispatch;
use crate::error::Result;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::database::stored_keys;
use crate::runtime::threads::{join_thread, spawn};
use crate::service::format::{ReplyFormat, ReplyWriter};
use crate::service::limits::{NAMES_BYTES_MAX, READ_KEYS_MAX, timeout_ms};
use crate::service::reply::Reply;
use crate::service::reply_queue::ReplyQueue;
use crate::service::users::caller::Principal;
use crate::storage::files::reserved::RECEIPTS;
use crate::storage::index::store::Store;
use apexkv_client::protocol::Status;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;

/// The running thread. Dropping it stops it; the executor must still run then.
pub(crate) struct Sweeper(Option<(Sender<()>, JoinHandle<()>)>);

impl Sweeper {
    pub(crate) fn start(node: Arc<NodeContext>, store: Arc<Store>) -> Result<Sweeper> {
        let (stop, stopped) = crossbeam_channel::bounded(0);
        let thread = spawn("redelivery", move || run(&node, &store, &stopped))?;
        Ok(Sweeper(Some((stop, thread))))
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            join_thread(thread);
        }
    }
}

fn run(node: &Arc<NodeContext>, store: &Store, stopped: &Receiver<()>) {
    let mut seen = BTreeSet::<Box<[u8]>>::new();
    while stopped.recv_timeout(2 * node.shared.limits.request_timeout) == Err(RecvTimeoutError::Timeout) {
        let term = node.serving();
        let present = if term > 0 { receipt_keys(store) } else { BTreeSet::new() };
        let mut overdue: Vec<&[u8]> = present.intersection(&seen).map(|key| &**key).collect();
        // Undo the latest pop first, so that the items get their old order.
        overdue.sort_by_cached_key(|key| Reverse(store.lookup(key).map(|found| found.version)));
        let mut count = 0;
        for key in overdue {
            if stopped.try_recv() != Err(TryRecvError::Empty) {
                break;
            }
            let Some(status) = redeliver(node, term, key) else { break };
            if status == Status::Ok {
                count += 1;
            }
        }
        if count > 0 {
            log::info!(
                target: "redelivered",
                "pushed {count} popped items back, because their replies may have been lost"
            );
        }
        seen = present;
    }
}

fn receipt_keys(store: &Store) -> BTreeSet<Box<[u8]>> {
    let mut all = BTreeSet::<Box<[u8]>>::new();
    loop {
        let (page, more) =
            stored_keys(store, RECEIPTS, all.last().map_or(&[], |key| key), READ_KEYS_MAX, NAMES_BYTES_MAX);
        all.extend(page);
        if !more {
            return all;
        }
    }
}

/// Redelivers one item, and returns the status of [`report`]. Returns `None` if this node no longer leads.
fn redeliver(node: &Arc<NodeContext>, term: u64, receipt_key: &[u8]) -> Option<Status> {
    let replies = ReplyQueue::detached(&node.outlet);
    let mut pipeline = Pipeline::new(Arc::clone(node), Arc::clone(&replies), Scope::Forwarded(term));
    let call = Call {
        command: &REDELIVER,
        args: Args::from_parts(&[REDELIVER.name.as_bytes(), &receipt_key[RECEIPTS.len()..]]),
    };
    let request = Request {
        action: Action::Call(call),
        format: ReplyFormat::new(report, 0),
        timeout_ms: timeout_ms(node.shared.limits.request_timeout),
    };
    dispatch(&mut pipeline, &[request], &Principal::system(&node.users)).ok()?;
    pipeline.wait_for_replies().ok()?;
    Some(replies.with(|slots| slots.last().status))
}

/// Logs a reply instead of encoding it. Returns [`Status::Ok`] if the item was pushed back.
fn report(_: &mut ReplyWriter<'_>, _: u64, reply: &Reply<'_>) -> Status {
    match reply {
        Reply::Int(1) => return Status::Ok,
        Reply::Verbatim(reason) => {
            log::warn!(target: "redelivery_dropped", "dropped a popped item whose reply may have been lost: {reason}")
        }
        Reply::Error(fault) if !fault.lacks_leader() => {
            log::warn!(target: "redelivery_failed", "a popped item is pushed back later: {}", fault.text);
        }
        _ => {}
    }
    Status::Error
}
