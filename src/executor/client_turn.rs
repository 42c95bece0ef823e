//! One client's turn in a batch: runs the client's commands in order, until they fill a group or one must wait.

use crate::executor::cold_jobs::start_load;
use crate::executor::job::{Finished, Job, Retry, ScheduledJob};
use crate::executor::loader::LoadBudget;
use crate::executor::places::Places;
use crate::executor::ran::{RanCommand, RunResult, note_long_abort, run_job};
use crate::executor::reservations::KeyReservations;
use crate::executor::reserved_keys::OtherExecutor;
use crate::executor::source::{BatchSource, BatchStart};
use crate::keyspace::cells::{Cells, GROUP_BYTES_MAX, Key};
use crate::keyspace::cold_reads::ColdReads;
use crate::keyspace::overlay::{Base, Overlay, RunEffects, RunEnd};
use crate::keyspace::past_state::ReadChecks;
use crate::keyspace::txn::{Reason, Stop};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::runtime::memory;
use crate::service::limits::USERS_PER_ENTRY_MAX;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::expiry_field::ExpiryTime;
use ahash::RandomState;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// A batch ends when its records have this many bytes: they enter the log together.
const BATCH_BYTES_MAX: usize = GROUP_BYTES_MAX;
/// A batch ends when its replies have this many bytes.
const BATCH_REPLY_BYTES_MAX: u64 = 4 << 20;
/// A command that has waited for more than this many different keys in a row is starved.
const WAITS_MAX: u32 = 8;
/// A transaction that lists keys is starved after more waits than this, even for the same key.
const LISTING_WAITS_MAX: u32 = 1;
/// After so many early ends, a command runs unchecked. It may need more time than a brief reservation gives.
const TORN_RUNS_MAX: u32 = 3;

/// Why a client's turn has ended.
pub(super) enum TurnEnd {
    /// The client has no further command, or its group takes no more.
    Done,
    /// The batch is full, or the next command must run alone.
    NextBatch,
    /// The next command waits for cold values, or for memory.
    Loading,
    Blocked(Wait),
}

/// Why a command cannot take effect in this batch.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// Another group uses this key, an earlier place holds it, or the other executor has reserved it.
    Key(Key),
    /// See [`Reason::Overtaken`]. The command can run in the next batch.
    Overtaken,
}

/// A command's obstacle, with the facts that decide whether the command is starved.
pub(super) struct Wait {
    pub(super) obstacle: Obstacle,
    /// Whether it took a run to find the obstacle.
    pub(super) has_run: bool,
    has_listed: bool,
}

/// The commands of one client.
pub(super) struct ClientQueue<J> {
    pub(super) waiting: VecDeque<ScheduledJob<J>>,
    pub(super) in_flight: bool,
    /// How many times in a row the client's first commands have failed with a conflict.
    pub(super) conflicts: u32,
    /// The last obstacle that the first command has met, and the number of such obstacles.
    waits: Option<(Obstacle, u32)>,
    /// When the client last got a reply.
    pub(super) progress: Option<Instant>,
}

impl<J> ClientQueue<J> {
    pub(super) fn new() -> ClientQueue<J> {
        ClientQueue { waiting: VecDeque::new(), in_flight: false, conflicts: 0, waits: None, progress: None }
    }

    /// Returns the busy key that has stopped the first command in its last turn.
    pub(super) fn awaited_key(&self) -> Option<&Key> {
        match &self.waits {
            Some((Obstacle::Key(key), _)) => Some(key),
            Some((Obstacle::Overtaken, _)) | None => None,
        }
    }

    /// Returns how many different obstacles the first command has met in a row.
    pub(super) fn wait_count(&self) -> u32 {
        self.waits.as_ref().map_or(0, |(_, count)| *count)
    }

    /// Counts a wait of the first command, and returns whether that command has now waited too often.
    pub(super) fn count_wait(&mut self, wait: &Wait) -> bool {
        let waits = match self.waits.take() {
            None => 1,
            Some((last, waits)) if last == wait.obstacle && !wait.has_listed => waits,
            Some((_, waits)) => waits + 1,
        };
        self.waits = Some((wait.obstacle.clone(), waits));
        let waits_max = if wait.has_listed { LISTING_WAITS_MAX } else { WAITS_MAX };
        waits > waits_max
    }
}

/// The state of one batch while its commands run.
pub(super) struct BatchState<J: Job> {
    pub(super) cells: Cells,
    pub(super) ran: Vec<(RanCommand<J>, Permissions)>,
    /// Clients whose next command has met an obstacle.
    pub(super) blocked: Vec<(Obstacle, u64)>,
    users: BTreeSet<Box<[u8]>>,
    reply_bytes: usize,
    pub(super) has_run: bool,
    is_closed: bool,
}

impl<J: Job> BatchState<J> {
    pub(super) fn new(level: u32) -> BatchState<J> {
        BatchState {
            cells: Cells::new(level),
            ran: Vec::new(),
            blocked: Vec::new(),
            users: BTreeSet::new(),
            reply_bytes: 0,
            has_run: false,
            is_closed: false,
        }
    }

    pub(super) fn is_full(&self, node: &dyn BatchSource) -> bool {
        let is_large =
            self.cells.bytes >= BATCH_BYTES_MAX || self.reply_bytes as u64 >= memory::scaled(BATCH_REPLY_BYTES_MAX);
        self.is_closed || is_large || self.users.len() >= USERS_PER_ENTRY_MAX || (self.has_run && node.is_late())
    }
}

/// The state of the node and the scheduler that a turn only reads.
pub(super) struct TurnContext<'a> {
    pub(super) start: BatchStart,
    pub(super) shared: &'a SharedState,
    pub(super) now: Instant,
    /// The keys of the entries in flight, with the clients that wait for them.
    pub(super) busy: &'a HashMap<Key, Vec<u64>, RandomState>,
    pub(super) places: &'a Places,
    pub(super) other: &'a OtherExecutor,
    pub(super) reservations: &'a KeyReservations,
    pub(super) load_budget: &'a LoadBudget,
}

impl TurnContext<'_> {
    /// Returns the key if it is an obstacle for this client.
    fn busy_key(&self, key: &[u8], client: u64) -> Option<Key> {
        let in_flight = self.busy.get_key_value(key).map(|(key, _)| key);
        match in_flight.or_else(|| self.places.earlier_holder(key, client).map(|(key, _)| key)) {
            Some(key) => Some(Arc::clone(key)),
            None => self.other.has_reserved(key, self.now).then(|| Key::from(key)),
        }
    }
}

pub(super) struct ClientTurn<'a, J: Job> {
    client: u64,
    queue: &'a mut ClientQueue<J>,
    batch: &'a mut BatchState<J>,
    node: &'a mut dyn BatchSource,
    context: TurnContext<'a>,
    /// A cell of the group that the client's commands have joined.
    group: Option<usize>,
}

impl<'a, J: Job> ClientTurn<'a, J> {
    pub(super) fn new(
        client: u64,
        queue: &'a mut ClientQueue<J>,
        batch: &'a mut BatchState<J>,
        node: &'a mut dyn BatchSource,
        context: TurnContext<'a>,
    ) -> ClientTurn<'a, J> {
        ClientTurn { client, queue, batch, node, context, group: None }
    }

    /// Runs the client's commands. A command that needs no confirmation goes to `finished` at once.
    pub(super) fn run(&mut self, finished: &mut Finished<J>) -> TurnEnd {
        while let Some(task) = self.queue.waiting.front()
            && self.group.is_none_or(|cell| self.batch.cells.has_capacity(cell))
        {
            if self.batch.is_full(self.node) || (task.retry > Retry::Together && self.batch.has_run) {
                return self.close_batch();
            }
            if let Some(key) = self.likely_busy_key(&task.job) {
                return TurnEnd::Blocked(Wait { obstacle: Obstacle::Key(key), has_run: false, has_listed: false });
            }
            let access = task.job.access();
            let (result, effects) = match self.run_first(&access) {
                RunEnd::Replied(reply, effects) => (RunResult::Reply(reply), effects),
                RunEnd::Swept(effects) => (RunResult::Swept, effects),
                RunEnd::Torn(effects) => (RunResult::Torn, effects),
                RunEnd::Cold(reads) => return self.load(reads),
                RunEnd::LacksMemory => {
                    self.queue.progress = Some(self.context.now + self.node.long_run_time().unwrap_or_default());
                    return TurnEnd::Loading;
                }
                RunEnd::NeedsOwnBatch => return self.close_batch(),
                RunEnd::Overtaken => {
                    return TurnEnd::Blocked(Wait { obstacle: Obstacle::Overtaken, has_run: true, has_listed: false });
                }
                RunEnd::KeyBusy { key, has_listed } => {
                    return TurnEnd::Blocked(Wait { obstacle: Obstacle::Key(key), has_run: true, has_listed });
                }
            };
            let mut ran = self.take_first(result, effects);
            if ran.effects.cell.is_none() {
                ran.effects.log_acts();
                self.queue.progress = Some(self.context.now);
                ran.finish(&Outcome::Proceed, false, self.context.start.term, finished);
                continue;
            }
            // The client's later commands must not take effect before the last run of this one.
            let runs_again = ran.effects.runs_again;
            self.add_to_group(ran, access.into_permissions());
            if runs_again {
                break;
            }
        }
        TurnEnd::Done
    }

    /// Returns the job's likely key, if a run would stop at that key.
    fn likely_busy_key(&self, job: &J) -> Option<Key> {
        let key = job.likely_key()?;
        let cells = &self.batch.cells;
        let follows = || job.may_follow() && cells.chain_end(key).is_some();
        self.context.busy_key(key, self.client).or_else(|| cells.claimed(key).filter(|_| !follows()))
    }

    /// Runs the client's first command once, and notes in its task how a further run must differ.
    fn run_first(&mut self, access: &Access) -> RunEnd<J::Output> {
        let TurnContext { ref start, shared, now, reservations, load_budget, .. } = self.context;
        let task = &mut self.queue.waiting[0];
        let expired_at = if task.retry == Retry::WithoutExpiry { ExpiryTime::default() } else { start.expired_at };
        let can_confirm = start.term > 0;
        let is_checked = can_confirm && task.torn_runs < TORN_RUNS_MAX;
        let read_checks = is_checked.then(|| ReadChecks::since(start.applied));
        let busy = |key: &[u8]| self.context.busy_key(key, self.client);
        let mut base = Base { source: self.node, busy: &busy, now: start.time, expired_at, can_confirm, read_checks };
        let mut overlay = Overlay::new(&mut self.batch.cells, &mut base, self.group, shared);
        // Other writers wait for a reserved key, so its run must come to an end.
        if self.group.is_some() || !reservations.has_row(self.client) {
            overlay.cold_reads.replace(task.cold_reads(self.group.is_some(), load_budget, now));
        }
        let mut result = run_job(task, &mut overlay, access, shared, start.term);
        self.batch.has_run = true;

        if overlay.rerun_reason() == Some(Reason::TornReads) {
            task.torn_runs += 1;
        }
        if overlay.has_listed() {
            task.retry = task.retry.max(Retry::Alone);
        }
        let abort = match &result {
            Err(Stop::Abort(fault)) if !fault.lacks_leader() && overlay.rerun_reason().is_none() => Some(fault.clone()),
            _ => None,
        };
        if let Some(key) = overlay.listed_among(self.context.busy.keys()) {
            result = Err(Stop::KeyBusy(Arc::clone(key)));
        }
        let end = overlay.finish(result);
        if let Some(fault) = abort
            && self.node.long_run_time().is_some()
        {
            note_long_abort(task, &fault, start.term);
        }
        end
    }

    fn close_batch(&mut self) -> TurnEnd {
        self.batch.is_closed = true;
        TurnEnd::NextBatch
    }

    fn load(&mut self, reads: ColdReads) -> TurnEnd {
        let TurnContext { shared, now, load_budget, .. } = self.context;
        shared.cold_loads.fetch_add(1, Relaxed);
        start_load(&mut self.queue.waiting, reads, self.node, load_budget, now);
        self.queue.progress = Some(now);
        TurnEnd::Loading
    }

    /// Takes the command that has just run from the client's queue.
    fn take_first(&mut self, result: RunResult<J::Output>, effects: RunEffects) -> RanCommand<J> {
        let task = self.queue.waiting.pop_front().expect("it has just run");
        self.queue.waits = None;
        self.batch.is_closed = task.retry > Retry::Together;
        self.batch.reply_bytes += result.output().map_or(0, J::memory);
        RanCommand::new(self.client, task, result, effects, self.group)
    }

    fn add_to_group(&mut self, ran: RanCommand<J>, permissions: Permissions) {
        if let Permissions::User(record) = &permissions
            && !self.batch.users.contains(&record.key)
        {
            self.batch.users.insert(record.key.clone());
        }
        self.group = self.group.or(ran.effects.cell);
        self.queue.in_flight = true;
        self.batch.ran.push((ran, permissions));
    }
}
