//! One turn of the Raft thread, without the thread. The server and the simulator both run it.
//!
//! A turn gives the [`Replica`] its inputs, flushes it, publishes its state, and hands the resulting work to the host.
//! Nothing else in the server changes the replica or publishes its state, so this order stands only here.

use crate::raft::Fork;
use crate::replica::Replica;
use crate::replica::actions::Actions;
use crate::replica::admission::{AdmissionControl, AdmissionState};
use crate::replica::event::{Event, LinkChange};
use crate::replica::outcome::{Outcome, Reply};
use crate::replica::position::{Position, PublishedPosition};
use crate::replica::reads::ReadIndexQueue;
use crate::runtime::gate::Gatekeeper;
use crate::runtime::mailbox::Receiver;
use crate::server::election_timeout::TimeoutReporter;
use crate::server::raft_host::{RaftHost, TurnStep, TurnWork};
use crate::server::timekeeper::Timekeeper;
use crate::service::cluster::clock::PublishedTime;
use crate::service::pubsub::Leadership;
use crate::service::session::SharedState;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Maximum number of events in one turn.
const BATCH_EVENTS_MAX: usize = 4096;
/// Maximum time for the events of one turn, so that heartbeats are sent on time under any client load.
const BATCH_TIME_MAX: Duration = Duration::from_millis(10);
/// How often the other nodes hear that long work advances.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(25);

/// The memory that the turns share with the node's other threads.
pub(crate) struct Published<C> {
    /// The turn reads the surroundings, the grace and the drain here, and publishes the state of space.
    pub(crate) shared: Arc<SharedState>,
    pub(crate) read_queue: Arc<ReadIndexQueue<C>>,
    pub(crate) admission: Arc<AdmissionControl>,
    pub(crate) position: Arc<PublishedPosition>,
    pub(crate) time: Arc<PublishedTime>,
}

/// The next turn is due when an event arrives, or after the timeout.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NextWait {
    pub(crate) timeout: Duration,
    /// Whether a client's request ends the wait. It does not while the gate gathers writes.
    pub(crate) takes_requests: bool,
}

/// Why no further turn follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Stop,
    /// The process must restart itself, to load a snapshot or to repair its files.
    Restart,
}

/// Owns the replica, and runs its turns.
pub(crate) struct ReplicaDriver<C> {
    replica: Replica<C>,
    published: Published<C>,
    gatekeeper: Gatekeeper,
    timekeeper: Timekeeper,
    timeout_reporter: TimeoutReporter,
    /// The position that was published last.
    position: Arc<Position>,
    /// The fork that was published last.
    fork: Option<Fork>,
    /// The machine's clock, as far as the replica has been ticked.
    last_tick: Duration,
    /// How long after `last_tick` the next turn was due, in milliseconds.
    planned_wait_ms: u64,
    progress_due: Option<Instant>,
    must_restart: bool,
    /// Whether time has passed since the figures of space were published.
    has_ticked: bool,
}

impl<C: Clone> ReplicaDriver<C> {
    /// `started` is on the [`RaftHost::machine_clock`].
    pub(crate) fn new(
        replica: Replica<C>,
        published: Published<C>,
        gatekeeper: Gatekeeper,
        started: Duration,
    ) -> ReplicaDriver<C> {
        published.admission.set_oversized(replica.oversized_batch_bytes());
        let driver = ReplicaDriver {
            // Entries applied before this start are not counted in the metrics.
            position: Arc::new(Position { applied: replica.position().applied, ..Position::default() }),
            fork: None,
            replica,
            published,
            gatekeeper,
            timekeeper: Timekeeper::default(),
            timeout_reporter: TimeoutReporter::default(),
            last_tick: started,
            planned_wait_ms: 0,
            progress_due: None,
            must_restart: false,
            has_ticked: false,
        };
        driver.publish_space_figures();
        driver
    }

    /// Does the work between two waits.
    pub(crate) fn turn(&mut self, host: &mut impl RaftHost<C>) -> NextWait {
        self.read_inputs(host);
        let clients = self.handle_events(host);
        self.tick(host);
        self.timekeeper.set_agreed_time(&mut self.replica, self.last_tick, host, &self.published.time);
        // The log writer gets its jobs before any entry is applied.
        let actions = self.replica.flush_with(|jobs| host.start_jobs(jobs.drain(..)));
        self.publish(host);
        if std::mem::take(&mut self.has_ticked) {
            self.publish_space_figures();
        }
        host.observe(TurnStep::Published, &self.replica);
        let has_quiesced = self.finish_quiescing(host);
        self.update_gate(clients, host.now());
        let has_work_left = actions.more || has_quiesced;
        self.must_restart = actions.begin_anew;
        let work = self.collect_work(actions);
        host.perform(work);
        self.plan_wait(has_work_left, host)
    }

    pub(crate) fn exit(&self) -> Option<Exit> {
        if self.replica.has_stopped() { Some(Exit::Stop) } else { self.must_restart.then_some(Exit::Restart) }
    }

    /// Returns the replies to all waiting requests. Later requests find the inbox closed.
    pub(crate) fn close(&mut self, inbox: Receiver<Event<C>>) -> Vec<Reply<C>> {
        let Published { shared, read_queue, admission, .. } = &self.published;
        let mut replies = self.replica.close(inbox.try_iter());
        drop(inbox);
        read_queue.set_serving(0);
        shared.running_script.close();
        admission.set_state(AdmissionState::Open);
        // Also fail reads that joined the ReadIndex queue after a read whose event was never handled.
        let outcome = Outcome::NotLeader { leader: self.replica.node().leader() };
        for read in read_queue.take() {
            replies.push(Reply { client: read.client, slot: read.slot, outcome: outcome.clone() });
        }
        replies
    }

    // ---- inputs ----

    fn read_inputs(&mut self, host: &impl RaftHost<C>) {
        let machine_ms = host.machine_clock().as_millis() as u64;
        // Together, the surroundings and the clock decide whether the node takes part in elections.
        self.replica.set_surroundings(self.published.shared.surroundings.latest());
        self.replica.set_clocks(host.age_clock(machine_ms), machine_ms);
        self.replica.set_leaving(self.published.shared.drain.has_begun());
    }

    /// Handles events up to the batch limits. Returns the number of clients whose requests were among them.
    fn handle_events(&mut self, host: &mut impl RaftHost<C>) -> usize {
        let begun = host.now();
        let takes_requests = self.poll_gate(begun).is_none();
        let mut clients = 0;
        for _ in 0..BATCH_EVENTS_MAX {
            let Some(event) = host.next_event(takes_requests) else { break };
            match &event {
                Event::Client(batch) if host.is_executor(&batch.client) => {
                    clients += self.gatekeeper.take_executed().max(1)
                }
                Event::Client(_) => clients += 1,
                Event::Peer(_) => self.replica.metrics.peer_messages_in.increment(),
                Event::Link(_, LinkChange::Dropped) => self.replica.metrics.peer_messages_dropped.increment(),
                _ => {}
            }
            self.replica.handle(event);
            host.observe(TurnStep::HandledEvent, &self.replica);
            if host.now() - begun > BATCH_TIME_MAX {
                break;
            }
        }
        clients
    }

    /// Passes the whole milliseconds since the last tick to the replica, with the facts that its timers need.
    fn tick(&mut self, host: &mut impl RaftHost<C>) {
        let elapsed_ms = self.since_tick(host).as_millis() as u64;
        if elapsed_ms == 0 {
            return;
        }
        self.last_tick += Duration::from_millis(elapsed_ms);
        self.replica.metrics.raft_turn.begin();
        self.follow_long_work(host);
        for (peer, round_trip) in host.take_round_trips() {
            self.replica.record_round_trip(peer, round_trip.as_millis() as u64);
        }
        self.replica.note_drained(|peer| host.has_drained(peer));
        self.replica.tick_after_wait(elapsed_ms, self.planned_wait_ms);
        if let Some(status) = self.replica.place_leader(|peer| host.placement_of(peer)) {
            *self.published.shared.placement.lock() = status;
        }
        self.timeout_reporter.report(&self.replica, &self.published.time);
        self.has_ticked = true;
        if let Some(obstacle) = self.replica.take_obstacle() {
            *self.published.shared.space.last_obstacle.lock() = Some(obstacle);
        }
        host.observe(TurnStep::Ticked, &self.replica);
    }

    fn since_tick(&self, host: &impl RaftHost<C>) -> Duration {
        host.machine_clock().saturating_sub(self.last_tick)
    }

    /// Puts deadlines off during long work, also at the nodes that forward. Stops a script that can no longer commit.
    fn follow_long_work(&mut self, host: &mut impl RaftHost<C>) {
        let Published { shared, read_queue, .. } = &self.published;
        let now = host.now();
        self.replica.grace = shared.long_work.grace(now);
        if self.replica.grace.timeouts.is_zero() {
            return;
        }
        if read_queue.serving() == 0 {
            shared.running_script.interrupt(now);
        } else if self.progress_due.is_none_or(|due| now >= due) {
            host.announce_progress();
            self.progress_due = Some(now + PROGRESS_INTERVAL);
        }
    }

    // ---- outputs ----

    /// Must precede every message and reply of the turn.
    fn publish(&mut self, host: &mut impl RaftHost<C>) {
        let Published { shared, read_queue, time, .. } = &self.published;
        // A thread that sees the time of a term, or sees this node serve, must also see the level.
        read_queue.set_level(self.replica.level());
        // A thread that sees this node serve uses the time to compute remaining TTLs.
        self.timekeeper.publish(&mut self.replica, self.last_tick, host, time);
        shared.standing.set_waiting_for_other_cluster(self.replica.waits_for_other_cluster());
        // The end of the term must precede the publication of the step-down.
        if let Some(term) = self.replica.take_handover() {
            host.end_term(term);
        }
        shared.space.set_rules(self.replica.space().rules());
        read_queue.set_serving(self.replica.serving());
        host.observe(TurnStep::ServingPublished, &self.replica);
        read_queue.set_overdue(self.replica.overdue());
        read_queue.lease().set_end(self.replica.read_lease_end());
        self.publish_fork();
        self.publish_position(host);
        // This comes last, so that a request that has waited for a leadership transfer sees the step-down.
        let admission = self.replica.admission();
        if self.published.admission.state() != admission {
            self.published.admission.set_state(admission);
        }
    }

    fn publish_fork(&mut self) {
        let fork = self.replica.node().fork();
        if fork == self.fork {
            return;
        }
        match fork {
            Some(fork) => log::error!(
                target: "log_forked",
                "{fork}; if the cluster accepts writes, stop this node, save its data directory, and then replace the node"
            ),
            None => log::info!(target: "log_forked", "the fork has ended: the new leader has this node's entries"),
        }
        self.published.position.publish_fork(fork);
        self.fork = fork;
    }

    fn publish_position(&mut self, host: &mut impl RaftHost<C>) {
        let position = self.replica.position();
        if position == *self.position {
            return;
        }
        let position = Arc::new(position);
        self.published.position.publish(Arc::clone(&position));
        if position.applied > self.position.applied {
            self.published.time.note_applied(self.replica.age.now);
        }
        host.position_changed(&self.position, &position, position.term == self.replica.node().term());
        self.position = position;
    }

    /// Publishes the sizes and counts for INFO, STATUS and the metrics.
    fn publish_space_figures(&self) {
        let space = self.replica.space();
        let figures = &self.published.shared.space;
        self.replica.metrics.index_limit_bytes.set(space.index_limit);
        let disks = self.replica.disk_figures();
        *figures.disks.lock() = disks;
        figures.lacks_segment_room.store(self.replica.lacks_segment_room(), Relaxed);
        figures.data_bytes_peak.fetch_max(self.replica.data_bytes(), Relaxed);
        figures.is_cache_crowded_out.store(self.replica.is_cache_crowded_out(), Relaxed);
        figures.is_cache_at_capacity.store(self.replica.is_cache_at_capacity(), Relaxed);
        figures.scrub_round_ms.store(self.replica.scrub_round_ms(), Relaxed);
        figures.evicted_keys.store(self.replica.evictor.evicted, Relaxed);
    }

    /// Returns whether a quiescing leader has found no request in flight. The requests are counted only after
    /// [`AdmissionState::Closed`] is published, so that none slips in.
    fn finish_quiescing(&mut self, host: &mut impl RaftHost<C>) -> bool {
        if !self.replica.is_quiescing() {
            return false;
        }
        let has_quiesced = self.replica.note_in_flight(self.published.admission.in_flight());
        if has_quiesced {
            host.observe(TurnStep::Quiesced, &self.replica);
        }
        has_quiesced
    }

    fn collect_work(&mut self, actions: Actions<C>) -> TurnWork<C> {
        let node = self.replica.node();
        let leadership = node.leads_from().map(|first| Leadership {
            term: node.term(),
            first,
            applied: self.position.applied,
            time: self.replica.clock.expiry_time(),
        });
        TurnWork {
            actions,
            read_lease_messages: self.replica.take_read_lease_messages(),
            origins: self.replica.applier.origins.take_report(),
            message_entries: self.replica.applier.take_messages(),
            leadership,
        }
    }

    // ---- the gate, and the next wait ----

    /// Returns for how long the gate keeps requests in the inbox at most, or `None` if the gate is open.
    fn poll_gate(&mut self, now: Instant) -> Option<Duration> {
        let hold = self.gatekeeper.poll(now);
        self.replica.set_gathering(hold.is_some());
        hold
    }

    /// Must precede the replies, whose clients may be back at once.
    fn update_gate(&mut self, clients: usize, now: Instant) {
        if self.replica.serving() == 0 || self.replica.is_quiescing() {
            self.gatekeeper.suspend(now);
        } else {
            self.gatekeeper.end_turn(clients, self.position.last.index, self.position.applied, now);
        }
    }

    fn plan_wait(&mut self, has_work_left: bool, host: &impl RaftHost<C>) -> NextWait {
        let hold = self.poll_gate(host.now());
        self.planned_wait_ms = if has_work_left { 0 } else { self.replica.ms_to_deadline() };
        let timeout = Duration::from_millis(self.planned_wait_ms).saturating_sub(self.since_tick(host));
        NextWait { timeout: timeout.min(hold.unwrap_or(Duration::MAX)), takes_requests: hold.is_none() }
    }
}

#[cfg(test)]
mod fixture;
