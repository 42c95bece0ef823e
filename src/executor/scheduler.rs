//! Decides which commands run together, and what happens when their entries are answered. It uses no threads, sockets
//! or clocks.

use crate::executor::client_turn::{BatchState, ClientQueue, ClientTurn, Obstacle, TurnContext, TurnEnd};
use crate::executor::entries::{BatchEntries, Footprint};
use crate::executor::job::{Finished, Job, JobOutcome, NamedKeys, Retry, ScheduledJob};
use crate::executor::loader::LoadBudget;
use crate::executor::places::{PLACE_KEYS_MAX, Places};
use crate::executor::ran::{PARTLY, RanCommand, RunResult, origins};
use crate::executor::reservations::{KeyReservation, KeyReservations, LONG_CONFLICTS_MAX, ReadRanges, Repetition};
use crate::executor::reserved_keys::OtherExecutor;
use crate::executor::source::{BatchSource, BatchStart, listed_events};
use crate::keyspace::cells::{Cells, Key};
use crate::keyspace::overlay::OwnedMessage;
use crate::keyspace::past_state::has_read_one_state;
use crate::replica::event::{Request, Slot};
use crate::replica::outcome::{Cause, Outcome};
use crate::replica::permissions::Permissions;
use crate::replica::waiting::LEADERSHIP_LOST;
use crate::runtime::deadline::Deadline;
use crate::runtime::memory;
use crate::service::limits::{RECORDED_REPLY_BYTES_MAX, RECORDED_REPLY_BYTES_ON_FULL_DISK};
use crate::service::limits::{has_room_for_value, timeout_ms};
use crate::service::session::SharedState;
use crate::storage::files::record::MAX_VALUE;
use crate::storage::files::reserved::READ_ONLY;
use crate::storage::files::space_use::mark_upkeep;
use crate::storage::index::prefixes::Prefixes;
use ahash::RandomState;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// While the groups in flight have more bytes than this, no command runs.
const IN_FLIGHT_BYTES_MAX: u64 = 32 << 20;

const TOO_LARGE: &str = "the command and those that ran with it do not fit into one entry; nothing was changed";
const TIMEOUT: &str = "the command did not get its turn within the timeout; try again";
const UNKNOWN: &str = "the timeout expired after the result had entered the log; it may still take effect";

/// The messages of a command that committed after its timeout.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LateMessages {
    /// The number of finished jobs that precede them.
    pub(crate) position: usize,
    pub(crate) term: u64,
    pub(crate) messages: Vec<OwnedMessage>,
}

/// Commands that wait for their entry, or for ReadIndex.
struct CommandGroup<J: Job> {
    /// In the order in which they take effect.
    commands: Vec<RanCommand<J>>,
    keys: Arc<[Key]>,
    /// The keys that a solo entry only checks. The group does not make them busy, but reserves them after conflicts.
    compared: Vec<Key>,
    /// The ranges that the group's entry depends on.
    ranges: Option<ReadRanges>,
    /// Whether the group has a log entry. If so, the group's `keys` are busy.
    has_entry: bool,
    /// Whether the group's command is the only command of the batch.
    is_alone: bool,
    repetition: Repetition,
    term: u64,
    bytes: usize,
}

impl Repetition {
    fn after_long_run<J: Job>(
        commands: &[RanCommand<J>],
        footprint: &Footprint<'_>,
        node: &dyn BatchSource,
    ) -> Repetition {
        let has_aborted = |command: &RanCommand<J>| {
            command.result.output().is_none() && command.task.as_ref().is_some_and(|task| task.has_aborted)
        };
        if commands.iter().any(has_aborted) {
            Repetition::Futile
        } else if node.store().is_some_and(|store| footprint.awaits_expiry(store)) {
            Repetition::Cheap
        } else {
            Repetition::Long
        }
    }
}

/// Returns the deadline of a job whose client last got a reply at `progress`.
fn deadline_of<J>(task: &ScheduledJob<J>, progress: Option<Instant>) -> Deadline {
    progress.map_or(task.deadline, |progress| task.deadline.after_progress(progress))
}

/// All commands of the executor.
pub(crate) struct Scheduler<J: Job> {
    queues: BTreeMap<u64, ClientQueue<J>>,
    /// The clients whose next command may run, in order. May also contain clients without such a command.
    turns: VecDeque<u64>,
    /// Clients that must read their replies first, wait for cold values, or wait for a key that
    /// the other executor has reserved.
    parked: Vec<u64>,
    load_budget: LoadBudget,
    /// The client that runs first, once no group is in flight.
    starved: Option<u64>,
    open: BTreeMap<Slot, CommandGroup<J>>,
    /// The keys of the entries in flight, with the clients whose next command waits for them.
    busy: HashMap<Key, Vec<u64>, RandomState>,
    places: Places,
    pub(crate) reservations: KeyReservations,
    other: OtherExecutor,
    /// The number of commands in flight that have messages to publish, and whose clients were already told UNKNOWN.
    abandoned: usize,
    /// The messages of timed-out commands that have committed since.
    late_messages: Vec<LateMessages>,
    bytes: usize,
    last_slot: Slot,
    /// The term of the last batch, until [`Scheduler::note_serving`] has seen it end.
    term: u64,
    pub(crate) now: Instant,
    /// By how much long work extends timeouts.
    pub(super) grace: Duration,
    /// See [`SharedState::hung_up_wait`].
    pub(super) hung_up_wait: Option<Duration>,
}

impl<J: Job> Scheduler<J> {
    pub(crate) fn new(now: Instant) -> Scheduler<J> {
        Scheduler::beside(OtherExecutor::default(), now)
    }

    pub(super) fn beside(other: OtherExecutor, now: Instant) -> Scheduler<J> {
        Scheduler {
            queues: BTreeMap::new(),
            turns: VecDeque::new(),
            parked: Vec::new(),
            load_budget: LoadBudget::default(),
            starved: None,
            open: BTreeMap::new(),
            busy: HashMap::default(),
            places: Places::default(),
            reservations: KeyReservations::default(),
            other,
            abandoned: 0,
            late_messages: Vec::new(),
            bytes: 0,
            last_slot: 0,
            term: 0,
            now,
            grace: Duration::ZERO,
            hung_up_wait: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns the number of the last group, and of the last one up to which all are answered.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let answered = self.open.first_key_value().map_or(self.last_slot, |(slot, _)| slot - 1);
        (self.last_slot, answered)
    }

    /// Whether any client is parked. Only a finished load wakes the executor, so the caller must call
    /// [`Scheduler::unpark`] periodically.
    pub(crate) fn has_parked(&self) -> bool {
        !self.parked.is_empty()
    }

    /// Returns the memory of the replies that wait for their entries or confirmations.
    pub(super) fn reply_bytes(&self) -> usize {
        let commands = self.open.values().flat_map(|group| &group.commands);
        commands.filter_map(|command| command.result.output()).map(J::memory).sum()
    }

    /// Whether a batch might find a command to run.
    pub(super) fn has_turns(&self) -> bool {
        if self.starved.is_some() { self.open.is_empty() } else { !self.turns.is_empty() }
    }

    /// Whether a timed-out command may still commit, and would then have to publish messages.
    pub(crate) fn owes_messages(&self) -> bool {
        self.abandoned > 0
    }

    /// Takes the messages of commands that committed after their timeout.
    pub(crate) fn take_late_messages(&mut self) -> Vec<LateMessages> {
        std::mem::take(&mut self.late_messages)
    }

    /// Adds a command. The commands of a client take effect in the order in which they are added.
    pub(crate) fn add(&mut self, client: u64, task: ScheduledJob<J>) {
        let queue = self.queues.entry(client).or_insert_with(ClientQueue::new);
        if queue.waiting.is_empty() && !queue.in_flight {
            self.turns.push_back(client);
        }
        queue.waiting.push_back(task);
    }

    /// Gives the parked clients another turn.
    pub(crate) fn unpark(&mut self) {
        self.turns.extend(self.parked.drain(..));
    }

    /// Runs the commands whose keys and clients have no entry in flight. Returns `None` if no command ran.
    pub(crate) fn run(
        &mut self,
        node: &mut dyn BatchSource,
        start: BatchStart,
        shared: &SharedState,
        finished: &mut Finished<J>,
    ) -> Option<BatchEntries> {
        self.note_serving(start.term, finished);
        if !self.has_turns() {
            return None;
        }
        if let Some(client) = self.starved.take() {
            self.turns.push_front(client);
        }
        let mut batch = BatchState::new(start.level);
        batch.cells.events = listed_events(node, start, shared);
        while (self.bytes as u64) < memory::scaled(IN_FLIGHT_BYTES_MAX)
            && !batch.is_full(node)
            && let Some(client) = self.turns.pop_front()
        {
            self.run_client(client, &mut batch, node, start, shared, finished);
        }
        let has_run = batch.has_run;
        let entries = self.commit(batch, node, start, shared, finished);
        has_run.then_some(entries)
    }

    /// Runs the commands of one client, as far as they fit into one group.
    fn run_client(
        &mut self,
        client: u64,
        batch: &mut BatchState<J>,
        node: &mut dyn BatchSource,
        start: BatchStart,
        shared: &SharedState,
        finished: &mut Finished<J>,
    ) {
        let Some(queue) = self.queues.get_mut(&client).filter(|queue| !queue.in_flight) else { return };
        let must_read_replies = queue.waiting.front().is_some_and(|task| !task.job.may_run());
        let shortage = queue.waiting.front_mut().and_then(|task| task.shortage.as_mut());
        let lacks_memory = shortage.is_some_and(|shortage| shortage.persists(self.now));
        if must_read_replies || lacks_memory {
            queue.progress = Some(self.now);
        }
        let is_loading = queue.waiting.front().is_some_and(ScheduledJob::is_loading);
        let is_reserved = queue.awaited_key().is_some_and(|key| self.other.has_reserved(key, self.now));
        if must_read_replies || lacks_memory || is_loading || is_reserved {
            self.park(client);
            // No write must wait for a client that does not read, and the executors must not wait for each other.
            self.reservations.release(client);
            return;
        }
        let context = TurnContext {
            start,
            shared,
            now: self.now,
            busy: &self.busy,
            places: &self.places,
            other: &self.other,
            reservations: &self.reservations,
            load_budget: &self.load_budget,
        };
        let finished_before = finished.len();
        let end = ClientTurn::new(client, queue, batch, node, context).run(finished);
        let has_answered = finished.len() > finished_before;
        if queue.in_flight || has_answered || !matches!(end, TurnEnd::Blocked(_)) {
            for follower in self.places.leave(client).into_iter().rev() {
                self.turns.push_front(follower);
            }
        }
        // A client with commands in a group continues when that group is answered.
        if queue.in_flight {
            return;
        }
        match end {
            TurnEnd::Done => {}
            TurnEnd::NextBatch => self.turns.push_front(client),
            TurnEnd::Loading => self.parked.push(client),
            TurnEnd::Blocked(wait) => {
                let has_waited_too_often = queue.count_wait(&wait);
                // A pop's run is short, and the pop must not overtake those that already wait for its key.
                let is_pop = queue.waiting.front().is_some_and(|task| task.job.is_pop());
                if has_waited_too_often || (wait.has_run && node.is_late() && !is_pop) {
                    self.starved.get_or_insert(client);
                }
                if let Obstacle::Key(key) = &wait.obstacle
                    && queue.wait_count() > 1
                {
                    self.places.keep(client, wanted_keys(&queue.waiting[0].job, key));
                }
                batch.blocked.push((wait.obstacle, client));
            }
        }
        if has_answered {
            if queue.waiting.is_empty() {
                self.queues.remove(&client);
            }
            self.reservations.release(client);
        }
    }

    /// No command waits behind a parked client.
    fn park(&mut self, client: u64) {
        self.parked.push(client);
        self.turns.extend(self.places.leave(client));
    }

    /// Turns each group into an entry or a ReadIndex confirmation.
    fn commit(
        &mut self,
        batch: BatchState<J>,
        node: &dyn BatchSource,
        start: BatchStart,
        shared: &SharedState,
        finished: &mut Finished<J>,
    ) -> BatchEntries {
        let BatchState { cells, ran, blocked, .. } = batch;
        let is_alone = ran.len() == 1;
        let long_run_time = node.long_run_time();
        if let Some(run_time) = long_run_time {
            self.restart_timeouts(&ran, run_time);
        }
        let mut entries =
            BatchEntries { term: start.term, timeout_ms: self.timeout_ms(&ran), ..BatchEntries::default() };
        let mut groups = into_groups(ran, &cells);
        // The Raft thread checks a batch before it applies any of it, and no write may follow the entry that turns `read-only` on.
        let last = cells.find(READ_ONLY).and_then(|cell| groups.remove(&cells.group(cell)));
        let mut failed = Vec::new();
        for GroupDraft { commands, mut footprint } in groups.into_values().chain(last) {
            self.last_slot += 1;
            let slot = self.last_slot;
            footprint.set_listed(&cells.listed);
            if let Some(settings) = cells.events {
                footprint.list_events(settings);
            }
            let needs_entry = footprint.writes() || start.term == 0 || commands.iter().any(RanCommand::needs_origin);
            let has_torn_reads = commands.iter().any(|command| matches!(command.result, RunResult::Torn));
            // A listing is validated here even if it gets an entry, so that the Raft thread has little left to search.
            let valid_at = if has_torn_reads {
                None
            } else if needs_entry && cells.listed.is_empty() {
                Some(start.applied)
            } else {
                validate(&footprint, &cells.listed, node, start).or_else(|| {
                    let store = node.store().filter(|_| long_run_time.is_some() && !needs_entry)?;
                    // Permissions must hold even now.
                    let users: Vec<_> = footprint.user_versions().collect();
                    let is_allowed = node.validate(&users, Some(start.applied), footprint.is_open);
                    (is_allowed && has_read_one_state(&footprint.cells, &cells, store, start.applied))
                        .then_some(start.applied)
                })
            };
            let has_entry = needs_entry && valid_at.is_some();
            let before = entries.records.len();
            if has_entry && let Some(applied) = valid_at {
                footprint.origins = origins(&commands, RECORDED_REPLY_BYTES_MAX, MAX_VALUE);
                let mut fits = footprint.encode(&mut entries.records, applied, cells.level);
                let has_long_replies = footprint.origins.iter().any(|origin| origin.bytes() > RECORDED_REPLY_BYTES_MAX);
                if has_long_replies && !(fits && has_room_for_value(entries.records.len() - before)) {
                    entries.records.truncate(before);
                    footprint.origins = origins(&commands, RECORDED_REPLY_BYTES_MAX, RECORDED_REPLY_BYTES_MAX);
                    fits = footprint.encode(&mut entries.records, applied, cells.level);
                }
                if fits && !footprint.origins.is_empty() && shared.space.may_refuse(entries.records.len()) {
                    // Long replies must not keep a pop from a full disk.
                    entries.records.truncate(before);
                    let bytes_max = RECORDED_REPLY_BYTES_ON_FULL_DISK;
                    footprint.origins = origins(&commands, bytes_max, bytes_max);
                    fits = footprint.encode(&mut entries.records, applied, cells.level);
                }
                if !fits && !footprint.origins.is_empty() {
                    // Replies must not count against the limits of a command.
                    footprint.origins = origins(&commands, 0, 0);
                    fits = footprint.encode(&mut entries.records, applied, cells.level);
                }
                if fits {
                    if commands.iter().all(RanCommand::is_upkeep) {
                        mark_upkeep(&mut entries.records[before..]);
                    }
                    entries.requests.push(Request::Write { slot });
                    entries.writers.extend(commands.iter().map(|command| command.client));
                    if footprint.is_open {
                        entries.permissions = Permissions::Open;
                    }
                    // A node has the leader time of a term only once it has applied all earlier writes, so this rejects
                    // results from an older state.
                    if footprint.is_timed() {
                        entries.timed = start.time.leader.timed();
                    }
                } else {
                    // The limits should prevent this. Such an entry would stop the cluster if it reached the log.
                    failed.push((slot, Outcome::Busy(TOO_LARGE.into())));
                }
            } else if valid_at.is_some() {
                entries.confirmations.push(slot);
                if !cells.listed.is_empty() {
                    // The listing cannot conflict any more. Writes must get their turn before the next listing.
                    self.reservations.release(commands[0].client);
                }
            } else {
                failed.push((slot, Outcome::Refused { operation: 0, current: 0 }));
            }
            let keys: Arc<[Key]> = footprint.keys().into();
            if has_entry {
                for key in keys.iter() {
                    self.busy.insert(Arc::clone(key), Vec::new());
                }
            }
            let replies: usize = commands.iter().filter_map(|command| command.result.output()).map(J::memory).sum();
            let bytes = entries.records.len() - before + replies;
            self.bytes += bytes;
            let compared = footprint.solo.map(|solo| solo.compared.clone()).unwrap_or_default();
            let ranges = ranges_to_reserve(&footprint, &cells.listed, node);
            let repetition = match long_run_time {
                _ if has_torn_reads => Repetition::Torn,
                Some(_) => Repetition::after_long_run(&commands, &footprint, node),
                None => Repetition::Cheap,
            };
            let term = start.term;
            let group = CommandGroup { commands, keys, compared, ranges, has_entry, is_alone, repetition, term, bytes };
            self.open.insert(slot, group);
        }
        for (obstacle, client) in blocked {
            let Obstacle::Key(key) = obstacle else {
                self.turns.push_back(client);
                continue;
            };
            match self.busy.get_mut(&key) {
                Some(waiting) => waiting.push(client),
                None if self.other.has_reserved(&key, self.now) => self.park(client),
                None => {
                    let follows_place = self.places.follow(&key, client);
                    if !follows_place {
                        self.turns.push_back(client);
                    }
                }
            }
        }
        for (slot, outcome) in failed {
            self.answered(slot, &outcome, finished);
        }
        entries
    }

    /// Gives the commands of a long batch their whole timeout for the commit, however long they have waited for their
    /// turn. Only those that keep conflicting run out of time.
    fn restart_timeouts(&mut self, ran: &[(RanCommand<J>, Permissions)], run_time: Duration) {
        self.now += run_time;
        for (command, _) in ran {
            let queue = self.queues.get_mut(&command.client).expect("its command has just run");
            if queue.conflicts <= LONG_CONFLICTS_MAX + 1 {
                queue.progress = Some(self.now);
            }
        }
    }

    /// Returns the time until the last deadline of these commands.
    fn timeout_ms(&self, ran: &[(RanCommand<J>, Permissions)]) -> u32 {
        let mut longest = Duration::ZERO;
        for (command, _) in ran {
            if let Some(task) = &command.task {
                let deadline = deadline_of(task, self.queues[&command.client].progress);
                longest = longest.max(deadline.left(self.now, self.grace));
            }
            if command.owes_messages() {
                // Subscribers must get the messages if the entry commits, however late. A leader change ends the wait
                // and closes the subscribers.
                longest = Duration::MAX;
            }
        }
        timeout_ms(longest)
    }

    /// Handles the Raft thread's outcome for the entry or confirmation of a group.
    pub(crate) fn answered(&mut self, slot: Slot, outcome: &Outcome, finished: &mut Finished<J>) {
        let group = self
            .open
            .remove(&slot)
            .unwrap_or_else(|| panic!("group {slot} is answered with {outcome:?} and is not in flight"));
        self.end_group(group, outcome, finished);
    }

    /// Takes the term in which this node serves, or 0. The entries of an earlier term are answered only once this
    /// node hears from the next leader. Only patient commands wait for that, and they hold up no others.
    pub(crate) fn note_serving(&mut self, term: u64, finished: &mut Finished<J>) {
        let ended = std::mem::replace(&mut self.term, term);
        if ended != term {
            // The direct writes that wait must go on to the next leader.
            self.reservations.release_all();
        }
        if cfg!(any(test, debug_build)) {
            self.reservations.assert_current(term, |client| self.queues.contains_key(&client));
            let is_waiting = |client| self.queues.get(&client).is_some_and(|queue| !queue.in_flight);
            assert!(self.places.clients().all(is_waiting), "a place outlives the wait of its command");
        }
        if ended == term || ended == 0 {
            return;
        }
        if let Some(client) = self.starved.take() {
            self.turns.push_front(client);
        }
        let mut impatient = Vec::new();
        for group in self.open.values_mut().filter(|group| group.has_entry && group.term == ended) {
            impatient.push(CommandGroup {
                commands: group.commands.extract_if(.., |command| !command.is_patient).collect(),
                keys: std::mem::take(&mut group.keys),
                compared: std::mem::take(&mut group.compared),
                ranges: group.ranges.take(),
                bytes: std::mem::take(&mut group.bytes),
                ..*group
            });
        }
        for group in impatient {
            self.end_group(group, &Outcome::Unknown(LEADERSHIP_LOST), finished);
        }
    }

    fn end_group(&mut self, group: CommandGroup<J>, outcome: &Outcome, finished: &mut Finished<J>) {
        self.bytes -= group.bytes;
        if group.has_entry {
            for key in group.keys.iter() {
                let waiting = self.busy.remove(key).unwrap_or_default();
                for client in waiting.into_iter().rev() {
                    self.turns.push_front(client);
                }
            }
        }
        // A fence refuses a whole entry. The next run leaves out the requests that it excludes.
        let may_be_fenced =
            matches!(outcome, Outcome::NotLeader { .. }) && group.commands.iter().any(|command| command.is_recorded);
        let is_conflict = matches!(outcome, Outcome::Refused { .. }) || may_be_fenced;
        let has_succeeded = matches!(outcome, Outcome::Written { .. } | Outcome::Proceed);
        let is_full = matches!(
            outcome,
            Outcome::Busy(busy) if matches!(busy.cause, Cause::Disk | Cause::Index | Cause::Majority)
        );
        let clients: BTreeSet<u64> = group.commands.iter().map(|command| command.client).collect();
        let mut again = Vec::new();
        for mut command in group.commands {
            if has_succeeded {
                command.effects.log_acts();
            }
            let Some(task) = &mut command.task else {
                if command.owes_messages() {
                    self.abandoned -= 1;
                    if matches!(outcome, Outcome::Written { .. }) {
                        let late = LateMessages {
                            position: finished.len(),
                            term: group.term,
                            messages: command.effects.messages,
                        };
                        self.late_messages.push(late);
                    }
                }
                continue;
            };
            if is_conflict {
                // The retry runs in the same way.
            } else if is_full && task.retry == Retry::Together && !group.is_alone {
                task.retry = Retry::Alone;
            } else if is_full && command.effects.has_optional_write {
                task.retry = Retry::WithoutOptionalWrites;
            } else if is_full && task.retry != Retry::WithoutExpiry && !command.effects.changes {
                task.retry = Retry::WithoutExpiry;
            } else if has_succeeded && command.effects.runs_again {
                task.has_begun |= command.effects.changes;
                task.step_position = command.effects.step_position.take().or(task.step_position.take());
            } else {
                command.finish(outcome, clients.len() > 1, group.term, finished);
                continue;
            }
            again.extend(command.task.map(|task| (command.client, task)));
        }
        for (client, task) in again.into_iter().rev() {
            self.queues.get_mut(&client).expect("it has commands in flight").waiting.push_front(task);
        }
        for client in clients {
            let queue = self.queues.get_mut(&client).expect("it had commands in flight");
            queue.in_flight = false;
            // An early end is cheap, and must not lead to a reservation of all keys.
            if group.repetition != Repetition::Torn {
                queue.conflicts = if is_conflict { queue.conflicts + 1 } else { 0 };
            }
            if has_succeeded {
                queue.progress = Some(self.now);
            }
            let Some(next) = queue.waiting.front() else {
                self.queues.remove(&client);
                self.reservations.release(client);
                continue;
            };
            if is_conflict {
                self.turns.push_front(client);
            } else {
                self.turns.push_back(client);
            }
            let CommandGroup { term, ref keys, ref ranges, repetition, .. } = group;
            let row = KeyReservation::choose(term, keys, ranges.as_ref(), repetition, queue.conflicts);
            let Some(mut row) = row.filter(|_| term == self.term) else {
                self.reservations.release(client);
                continue;
            };
            if !group.compared.is_empty() {
                row.keys = keys.iter().chain(&group.compared).cloned().collect();
            }
            // Of a chain of puts, only the last has the key in its group.
            if let Some(key) = next.job.likely_key().filter(|_| next.job.may_follow()) {
                row.keys = [key.into()].into();
            }
            if row.runs_first() {
                self.starved.get_or_insert(client);
            }
            self.reservations.reserve(client, row);
        }
    }

    /// Fails the commands whose deadline has passed. They never run again.
    pub(crate) fn expire(&mut self, finished: &mut Finished<J>) {
        let now = self.now;
        let mut ended = Vec::new();
        for (client, queue) in &mut self.queues {
            let progress = queue.progress;
            // Some libraries reconnect and resend after a second. Their copies must not pile up behind a long run or a
            // stalled disk. A command that has begun, or that waits for the client's own entry, keeps its timeout.
            let is_abandoned = queue.waiting.front().is_some_and(|task| {
                let wait = if task.has_begun || queue.in_flight { None } else { self.hung_up_wait };
                deadline_of(task, progress).after_hang_up(wait).has_passed(now, self.grace) && task.job.is_abandoned()
            });
            let is_late =
                |task: &ScheduledJob<J>| is_abandoned || deadline_of(task, progress).has_passed(now, self.grace);
            if !queue.waiting.iter().any(is_late) {
                continue;
            }
            let (late, waiting): (VecDeque<_>, _) = queue.waiting.drain(..).partition(is_late);
            queue.waiting = waiting;
            self.turns.extend(self.places.leave(*client));
            for task in late {
                let outcome = if task.has_begun { Outcome::Unknown(PARTLY) } else { Outcome::Busy(TIMEOUT.into()) };
                finished.push((task.job, JobOutcome::Failed(outcome)));
            }
            if queue.waiting.is_empty() && !queue.in_flight {
                ended.push(*client);
            }
        }
        for client in ended {
            self.queues.remove(&client);
            self.reservations.release(client);
        }
        for command in self.open.values_mut().flat_map(|group| &mut group.commands) {
            let progress = self.queues[&command.client].progress;
            let Some(task) = command.task.take_if(|task| deadline_of(task, progress).has_passed(now, self.grace))
            else {
                continue;
            };
            if command.owes_messages() {
                self.abandoned += 1;
            }
            let outcome = if task.has_begun {
                Outcome::Unknown(PARTLY)
            } else if command.is_decided_by_entry() {
                Outcome::Unknown(UNKNOWN)
            } else {
                Outcome::Busy(TIMEOUT.into())
            };
            finished.push((task.job, JobOutcome::Failed(outcome)));
        }
    }
}

/// Returns the key that a job has just `met`, and the first keys that it names.
fn wanted_keys(job: &impl Job, met: &Key) -> Vec<Key> {
    let mut keys = vec![Arc::clone(met)];
    job.for_each_key(NamedKeys::All, &mut |key| keys.extend((keys.len() < PLACE_KEYS_MAX).then(|| key.into())));
    keys
}

/// Checks that a group's read set belongs to one state. If so, returns an index up to which no entry has changed the
/// listed or watched keys.
fn validate(footprint: &Footprint<'_>, listed: &Prefixes, node: &dyn BatchSource, start: BatchStart) -> Option<u64> {
    let listed_store = node.store().filter(|_| !listed.is_empty());
    let applied = listed_store.map_or(start.applied, |store| store.applied());
    let absent_since = footprint.watches_absent_key().then_some(start.applied);
    if !node.validate(&footprint.versions(), absent_since, footprint.is_open) {
        return None;
    }
    // After the versions, so that the search covers the state in which they held.
    let is_stale = listed_store.is_some_and(|store| store.has_changes_in(listed, start.applied));
    (!is_stale).then_some(applied)
}

/// Returns the ranges whose changes must wait if a group conflicts.
fn ranges_to_reserve(footprint: &Footprint<'_>, listed: &Prefixes, node: &dyn BatchSource) -> Option<ReadRanges> {
    let ranges = match footprint.solo.filter(|solo| !solo.ranges.is_empty()) {
        Some(solo) => ReadRanges::Counted(solo.ranges.clone()),
        None if listed.is_empty() => return None,
        None => ReadRanges::Listed(listed.clone()),
    };
    (!footprint.awaits_expiry(node.store()?)).then_some(ranges)
}

/// A group before it has its entry or confirmation.
struct GroupDraft<'a, J: Job> {
    commands: Vec<RanCommand<J>>,
    footprint: Footprint<'a>,
}

/// Sorts the commands and cells of a batch into their groups. The key of a group is its root cell.
fn into_groups<J: Job>(ran: Vec<(RanCommand<J>, Permissions)>, cells: &Cells) -> BTreeMap<usize, GroupDraft<'_, J>> {
    let mut groups = BTreeMap::new();
    for (mut command, permissions) in ran {
        let root = cells.group(command.effects.cell.expect("only commands with a cell wait"));
        let group =
            groups.entry(root).or_insert_with(|| GroupDraft { commands: Vec::new(), footprint: Footprint::default() });
        group.footprint.rely_on(&permissions);
        group.footprint.messages.append(&mut command.effects.logged_messages);
        group.footprint.events.append(&mut command.effects.events);
        group.commands.push(command);
    }
    for (number, cell) in cells.all.iter().enumerate().filter(|(_, cell)| cell.is_used) {
        let group = groups.get_mut(&cells.group(number)).expect("a command has used the cell");
        group.footprint.cells.push(cell);
    }
    for (id, open) in cells.collections.iter().filter(|(_, open)| open.delta.iter().next().is_some()) {
        let group = groups.get_mut(&cells.group(open.cell)).expect("a command has changed the collection");
        group.footprint.deltas.push((*id, &open.delta));
    }
    for (cell, entry) in &cells.solo_entries {
        let group = groups.get_mut(&cells.group(*cell)).expect("a job has proposed the entry");
        group.footprint.solo = Some(entry);
    }
    groups
}

#[cfg(test)]
mod tests;
