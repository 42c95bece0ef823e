//! The thread that redelivers items. On every node it repeats failed removals of receipts, and counts the age of all
//! receipts. On the leader it pushes back the items of those that are older than two timeouts: a node that works has
//! removed its receipt by then.

use crate::commands::receipts::{REDELIVER, popped_at};
use crate::connection::client::Host;
use crate::dispatch::node::NodeContext;
use crate::dispatch::own_calls::run_own_calls;
use crate::error::Result;
use crate::forward::forwarder::Route;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::database::stored_keys;
use crate::protocols::resp::blocking::ages::ReceiptAges;
use crate::protocols::resp::blocking::removals::PendingRemovals;
use crate::protocols::resp::legacy_relay::Remote;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::fault::FaultKind;
use crate::service::limits::{NAMES_BYTES_MAX, READ_KEYS_MAX};
use crate::service::replies::format::{ReplyFormat, ReplyWriter};
use crate::service::replies::reply::Reply;
use crate::service::replies::values::Values;
use crate::storage::files::reserved::RECEIPTS;
use crate::storage::index::store::Store;
use apexkv_client::protocol::Status;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause between two rounds. Ages are sums of it, so the time in which this process does not run is left out.
const INTERVAL: Duration = Duration::from_millis(100);

/// Starts the thread. The executor must still run when the handle is dropped.
pub(crate) fn start(host: Arc<Host>, values: Values, removals: Arc<PendingRemovals>) -> Result<StoppableThread> {
    StoppableThread::spawn("redelivery", move |stop| run(&host, &values, &removals, &stop))
}

fn run(host: &Arc<Host>, values: &Values, removals: &PendingRemovals, stop: &StopSignal) {
    let is_running = || !stop.is_set();
    let mut ages = ReceiptAges::default();
    while stop.sleep(INTERVAL) {
        if !matches!(host.route(), Route::Local(_) | Route::Link(..)) {
            continue;
        }
        let mut may_have_more = true;
        while may_have_more && is_running() {
            may_have_more = removals.repeat_next(host, &mut Remote::new(false));
        }
        ages.advance(receipt_keys(&values.store), INTERVAL);
        let count = redeliver_overdue(&host.node, values, &mut ages, is_running);
        if count > 0 {
            log::info!(
                target: "redelivered",
                "pushed {count} popped items back, because their replies may have been lost"
            );
        }
    }
}

/// Returns the number of items that it has pushed back. Does nothing unless this node serves.
fn redeliver_overdue(
    node: &Arc<NodeContext>,
    values: &Values,
    ages: &mut ReceiptAges,
    is_running: impl Fn() -> bool,
) -> usize {
    let term = node.serving();
    if term == 0 {
        return 0;
    }
    let now = values.time.moment().time;
    let stored_age = |key: &[u8]| now.checked_sub(popped_at(values, key)?).map(Duration::from_millis);
    // A long run holds up both the reply to a pop and the removal of its receipt.
    let grace = node.shared.long_work.grace(Instant::now()).timeouts;
    let mut overdue = ages.overdue(2 * node.shared.limits.longer_timeout() + grace, stored_age);
    // Undo the latest pop first, so that the items get their old order.
    overdue.sort_by_cached_key(|key| Reverse(values.store.lookup(key).map(|found| found.version)));
    let mut count = 0;
    for key in overdue.iter().take_while(|_| is_running()) {
        match redeliver(node, term, key) {
            Some(Status::Ok) => count += 1,
            None | Some(Status::NotLeader) => break,
            Some(_) => ages.postpone(key),
        }
    }
    count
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
    let call = Call {
        command: &REDELIVER,
        args: Args::from_parts(&[REDELIVER.name.as_bytes(), &receipt_key[RECEIPTS.len()..]]),
    };
    run_own_calls(node, term, [call], ReplyFormat::new(report, 0))
}

/// Logs a reply instead of encoding it. Returns [`Status::Ok`] if the item was pushed back, and
/// [`Status::NotLeader`] if the next round should try again.
fn report(_: &mut ReplyWriter<'_>, _: u64, reply: &Reply<'_>) -> Status {
    match reply {
        Reply::Int(1) => return Status::Ok,
        Reply::Verbatim(reason) => {
            log::warn!(target: "redelivery_dropped", "dropped a popped item whose reply may have been lost: {reason}")
        }
        Reply::Error(fault) if fault.lacks_leader() || matches!(fault.kind, FaultKind::Unknown) => {
            return Status::NotLeader;
        }
        Reply::Error(fault) => {
            log::warn!(target: "redelivery_failed", "a popped item is pushed back later: {}", fault.text);
        }
        _ => {}
    }
    Status::Error
}
