//! The leader's sweep: removes the [due fields](crate::keyspace::collection::field_ttls) of hashes that nobody uses,
//! and the timers of hashes that are gone.
//!
//! EXISTS and TYPE find a hash whose last field has expired until the leader removes the hash, usually within 0.1 s.

use crate::dispatch::node::NodeContext;
use crate::dispatch::own_calls::run_own_calls;
use crate::error::Result;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Call, Command, KeySpec};
use crate::keyspace::database::stored_keys;
use crate::runtime::threads::StoppableThread;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::values::Values;
use crate::storage::files::reserved::{FIELD_TIMERS, database_key, split_field_timer};
use crate::storage::files::value_type::ValueType;
use apexkv_client::protocol::Status;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(100);
/// The timers of one round of each kind, and about the bytes of their keys.
const TIMERS_MAX: usize = 256;
const KEY_BYTES_MAX: usize = 256 << 10;

/// `name timer`: replies whether it has changed anything. No client can call it.
static SWEEP: Command = Command::new("apexkv.sweep", 2, KeySpec::None, WRITE, |txn, args| {
    let (database, name) = split_field_timer(&args[1]).ok_or("the key of a timer is malformed")?;
    let has_changed = txn.in_database(database).sweep_fields(name)?;
    Ok(Reply::Int(has_changed.into()))
});

const HAS_CHANGED: ReplyFormat =
    ReplyFormat::new(|_, _, reply| if matches!(reply, Reply::Int(1)) { Status::Ok } else { Status::NotFound }, 0);

/// Starts the thread. The executor must still run when the handle is dropped.
pub(crate) fn start(node: Arc<NodeContext>, values: Values) -> Result<StoppableThread> {
    let mut sweep = FieldSweep { node, values, position: Box::default() };
    StoppableThread::spawn("field-expiry", move |stop| {
        let mut pause = INTERVAL;
        while stop.sleep(pause) {
            let has_backlog = sweep.round();
            pause = if has_backlog { Duration::ZERO } else { INTERVAL };
        }
    })
}

struct FieldSweep {
    node: Arc<NodeContext>,
    values: Values,
    /// The last timer that the search for orphans has visited.
    position: Box<[u8]>,
}

impl FieldSweep {
    /// Returns whether the next round should follow at once.
    fn round(&mut self) -> bool {
        let term = self.node.serving();
        if term == 0 || !self.values.store.has_field_timers() {
            return false;
        }
        let now = self.values.time.sample().expiry_time(0).real;
        let has_expired_fields = self.sweep(term, &self.due_timers(now));
        let is_behind = has_expired_fields && !self.due_timers(now).is_empty();
        let orphans = self.next_orphans();
        let has_removed_orphans = self.sweep(term, &orphans);
        is_behind || (has_removed_orphans && orphans.len() >= TIMERS_MAX / 8)
    }

    fn due_timers(&self, now: u64) -> Vec<Box<[u8]>> {
        let mut timers = Vec::new();
        let mut bytes = 0;
        for key in self.values.store.index().due_field_timers(now).take(TIMERS_MAX) {
            timers.push(key.into());
            bytes += key.len();
            if bytes >= KEY_BYTES_MAX {
                break;
            }
        }
        timers
    }

    /// Returns the timers of the next page that have no hash. Their deadlines may be years away.
    fn next_orphans(&mut self) -> Vec<Box<[u8]>> {
        let store = &self.values.store;
        let (mut timers, has_more) = stored_keys(store, FIELD_TIMERS, &self.position, TIMERS_MAX, KEY_BYTES_MAX);
        self.position = timers.last().filter(|_| has_more).cloned().unwrap_or_default();
        timers.retain(|timer| {
            let head =
                split_field_timer(timer).and_then(|(database, name)| store.lookup(&database_key(database, name)));
            head.is_none_or(|head| head.kind().value_type != ValueType::Hash)
        });
        timers
    }

    /// Returns whether the last of the hashes or its timer has changed.
    fn sweep(&self, term: u64, timers: &[Box<[u8]>]) -> bool {
        if timers.is_empty() {
            return false;
        }
        let calls = timers
            .iter()
            .map(|timer| Call { command: &SWEEP, args: Args::from_parts(&[SWEEP.name.as_bytes(), timer]) });
        run_own_calls(&self.node, term, calls, HAS_CHANGED) == Some(Status::Ok)
    }
}
