//! The inputs and outputs of a Raft turn. The Raft thread is one host, and the simulator is the other.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::actions::Actions;
use crate::replica::agreed_time::ClusterTime;
use crate::replica::event::Event;
use crate::replica::placement::PlacementReport;
use crate::replica::position::Position;
use crate::replica::read_lease::shared::ReadLeaseMessage;
use crate::service::pubsub::Leadership;
use crate::storage::index::messages::MessageEntry;
use crate::storage::index::own_origins::OriginReport;
use crate::storage::log::jobs::Job;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// No method may block. `C` identifies a client's connection.
pub(crate) trait RaftHost<C> {
    /// Takes an event from the inbox. Clients' requests stay there unless the turn `takes_requests`.
    fn next_event(&mut self, takes_requests: bool) -> Option<Event<C>>;

    /// Whether this client is an executor, whose batches stand for many clients.
    fn is_executor(&self, client: &C) -> bool;

    /// The clock of the gate and of long work.
    fn now(&self) -> Instant;

    /// The clock of ticks and read leases. It keeps running while the machine is suspended: the replica must see that
    /// time, because another node may lead by now.
    fn machine_clock(&self) -> Duration;

    /// The clock of the state's age, given the machine's clock in milliseconds. The simulator checks ages against the
    /// true time, while its machines' clocks drift.
    fn age_clock(&self, machine_ms: u64) -> u64 {
        machine_ms
    }

    /// Compares the wall clocks of these voters. `recorded` is the Unix time of the last clock record minus the
    /// machine's clock, in milliseconds.
    fn compare_clocks(&mut self, voters: &[NodeId], recorded: Option<i64>) -> ClusterTime;

    /// The round trips that were measured since the last call.
    fn take_round_trips(&mut self) -> BTreeMap<NodeId, Duration>;

    /// Whether the peer reports that it has sent all its clients away.
    fn has_drained(&self, peer: NodeId) -> bool;

    /// What the peer last reported for the placement of the leader, if its release does that.
    fn placement_of(&self, peer: NodeId) -> Option<PlacementReport>;

    /// Tells the nodes that forward requests that long work advances.
    fn announce_progress(&mut self);

    /// Passes jobs to the log writer, ahead of the turn's other work.
    fn start_jobs(&mut self, jobs: impl Iterator<Item = Job>);

    /// This node has handed leadership over, and has answered every request that it admitted in `term`.
    fn end_term(&mut self, term: u64);

    /// Follows the publication of a new position.
    fn position_changed(&mut self, before: &Position, now: &Position, is_term_durable: bool);

    /// Ends the turn. All state on which this work depends is published.
    fn perform(&mut self, work: TurnWork<C>);

    /// Shows the replica after a step, for the simulator's checks.
    fn observe(&mut self, _step: TurnStep, _replica: &Replica<C>) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnStep {
    HandledEvent,
    Ticked,
    /// Other threads have just learned whether this node serves.
    ServingPublished,
    /// All entries of the log are readable, and the position is published.
    Published,
    /// The last request in flight has completed, and the leadership transfer has begun.
    Quiesced,
}

/// The work that a turn leaves to other threads.
pub(crate) struct TurnWork<C> {
    pub(crate) actions: Actions<C>,
    pub(crate) read_lease_messages: Vec<(NodeId, ReadLeaseMessage)>,
    /// The outcomes of this node's forwarded requests, as the applied entries show them.
    pub(crate) origins: Option<OriginReport>,
    /// The applied entries that publish messages.
    pub(crate) message_entries: Vec<MessageEntry>,
    /// `None` unless this node leads.
    pub(crate) leadership: Option<Leadership>,
}
