//! Forwarding links. One that loses a message stays silent until its node replaces it. A batch that was sent may still
//! run long after its link has broken, as when it waits for a thread of the leader.

use apexkv::storage::files::origin::RequestId;

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::World;
use crate::simulation::world::pipelines::PipelineEvent;

/// As in `forward/outbound.rs`.
const FENCE_INTERVAL: Time = 100 * MILLISECOND;
const DELAY_MAX: Time = 200 * MILLISECOND;
/// The chance that a node notices a silent link when it looks, per mille.
const NOTICED: u64 = 200;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LinkId {
    pub(super) from: usize,
    pub(super) to: usize,
    to_incarnation: u64,
    nonce: u64,
}

pub(super) struct ForwardLink {
    id: LinkId,
    is_silent: bool,
    /// Excludes the requests of all earlier links.
    fence: RequestId,
    next_fence_at: Time,
}

impl World {
    /// Returns the current link from a running node to another. It may break and be replaced first.
    pub(super) fn forward_link(&mut self, from: usize, to: usize) -> LinkId {
        let to_incarnation = self.members[to].incarnations;
        let breaks = self.is_link_disturbed();
        let is_noticed = self.random.per_mille(NOTICED);
        let id = LinkId { from, to, to_incarnation, nonce: self.random.number() };
        let own = self.pipelines_of(from);
        if let Some(link) = own.links.get(&to) {
            let is_dead = link.is_silent || link.id.to_incarnation != to_incarnation;
            let ends = breaks || is_dead && is_noticed;
            if !ends {
                return link.id;
            }
        }
        own.links.insert(to, ForwardLink { id, is_silent: false, fence: own.outcomes.next_id(), next_fence_at: 0 });
        id
    }

    pub(super) fn open_link(&mut self, id: LinkId) -> Option<&mut ForwardLink> {
        let process = self.members[id.from].process.as_mut()?;
        process.pipelines.links.get_mut(&id.to).filter(|link| link.id == id)
    }

    /// Sends a message to the end `receiver` of a link.
    pub(super) fn send_on_link(&mut self, id: LinkId, receiver: usize, message: PipelineEvent) {
        let sender = if receiver == id.to { id.from } else { id.to };
        let is_cut = self.is_blocked(sender, receiver) || !self.alive(id.to, id.to_incarnation);
        let is_lost = is_cut || self.is_link_disturbed();
        let Some(link) = self.open_link(id) else { return };
        link.is_silent |= is_lost;
        if link.is_silent {
            return;
        }
        let extra = if self.is_link_disturbed() { self.random.below(DELAY_MAX) } else { 0 };
        let delay = self.latency(sender, receiver) + extra;
        self.schedule_step(receiver, delay, message);
    }

    /// Whether the leader's pings about long work arrive.
    pub(super) fn reports_progress(&mut self, id: LinkId) -> bool {
        let is_heard = self.open_link(id).is_some_and(|link| !link.is_silent) && !self.is_blocked(id.to, id.from);
        let leader = self.members[id.to].process.as_ref().filter(|process| process.read_queue.serving() > 0);
        is_heard && leader.is_some_and(|process| !process.replica().grace.timeouts.is_zero())
    }

    pub(super) fn ask_for_fence(&mut self, id: LinkId, term: u64) {
        let now = self.now;
        let Some(link) = self.open_link(id).filter(|link| link.next_fence_at <= now) else { return };
        link.next_fence_at = now + FENCE_INTERVAL;
        let message = PipelineEvent::Fence { term, id: link.fence };
        self.send_on_link(id, id.to, message);
    }

    fn is_link_disturbed(&mut self) -> bool {
        !self.quiet && self.random.per_mille(self.plan.pipelines.map_or(0, |plan| plan.link_faults))
    }
}
