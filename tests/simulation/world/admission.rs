//! Admission control as the server wires it, and its invariants: no request overtakes a held batch, and a leader that
//! has quiesced has answered every request that it admitted.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use apexkv::raft::EntryId;
use apexkv::replica::admission::AdmissionControl;
use apexkv::replica::controller::commands::MembershipCommand;
use apexkv::replica::event::{ClientBatch, Event, MembershipRequest, Request, Slot};
use apexkv::replica::outcome::{Outcome, Reply};
use apexkv::runtime::mailbox::bounded;

use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

/// A request: its client and its slot.
type RequestId = (u64, Slot);

/// The reservation of a batch. It is released when the last of its requests is answered.
pub(crate) struct Permit(Arc<AdmissionControl>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.release(1);
    }
}

/// The requests in flight in one process.
pub(crate) struct Traffic {
    pub(super) admission: Arc<AdmissionControl>,
    /// Admitted and not answered.
    in_flight: BTreeMap<RequestId, Rc<Permit>>,
    /// The writes that the replica has received but neither proposed nor answered, with their arrival numbers.
    writes: BTreeMap<RequestId, u64>,
    /// The unanswered read barriers, with their arrival numbers.
    barriers: BTreeMap<RequestId, u64>,
    arrivals: u64,
    /// The latest arrival that was executed.
    executed: u64,
}

impl Traffic {
    pub(crate) fn new() -> Traffic {
        Traffic {
            admission: Arc::new(AdmissionControl::new(usize::MAX)),
            in_flight: BTreeMap::new(),
            writes: BTreeMap::new(),
            barriers: BTreeMap::new(),
            arrivals: 0,
            executed: 0,
        }
    }

    /// Returns a permit, or `None` if the sender must wait.
    pub(crate) fn enter(&self, writes: bool) -> Option<Permit> {
        self.admission.try_enter(1, writes).ok().map(|()| Permit(Arc::clone(&self.admission)))
    }

    /// Keeps the permit until these requests are answered.
    pub(crate) fn hold(&mut self, permit: Permit, client: u64, slots: impl Iterator<Item = Slot>) {
        let permit = Rc::new(permit);
        self.in_flight.extend(slots.map(|slot| ((client, slot), Rc::clone(&permit))));
    }

    pub(super) fn unanswered(&self) -> Vec<RequestId> {
        self.in_flight.keys().copied().collect()
    }

    pub(crate) fn release(&mut self, client: u64, slot: Slot) {
        self.in_flight.remove(&(client, slot));
    }

    /// Records that the replica receives a batch. Oversized batches are exempt from the ordering check, and so are
    /// an executor's barriers, which all have the same slot.
    pub(crate) fn arrives(&mut self, batch: &ClientBatch<u64>) {
        if self.admission.is_oversized(batch.records.len())
            || matches!(batch.requests[..], [Request::Write { slot: 0 }])
        {
            return;
        }
        for request in batch.requests.iter().filter(|request| !matches!(request, Request::Lookup { .. })) {
            self.arrivals += 1;
            self.writes.insert((batch.client, request.slot()), self.arrivals);
        }
        self.arrivals += 1;
        self.barriers.extend(batch.barrier.map(|slot| ((batch.client, slot), self.arrivals)));
    }

    /// Checks a write that has entered the log.
    pub(crate) fn proposed(&mut self, request: RequestId, entry: EntryId) {
        let Some(arrival) = self.writes.remove(&request) else { return };
        assert!(arrival > self.executed, "{request:?} enters the log as {entry}, after a request that arrived later");
        self.executed = arrival;
    }

    /// Records the replies of one flush. The writes that remain are held.
    pub(super) fn answered(&mut self, replies: &[Reply<u64>]) {
        for reply in replies {
            let request = (reply.client, reply.slot);
            self.in_flight.remove(&request);
            self.writes.remove(&request);
            if let (Some(arrival), Outcome::Proceed) = (self.barriers.remove(&request), &reply.outcome) {
                self.executed = self.executed.max(arrival);
            }
        }
        let overtaken = self.writes.iter().find(|(_, arrival)| **arrival < self.executed);
        assert!(overtaken.is_none(), "the held write {overtaken:?} was overtaken");
    }
}

impl World {
    /// Requests a leadership transfer to a node, as an operator would.
    pub(crate) fn order_transfer(&mut self, to: usize) {
        let Some(leader) = self.leader() else { return };
        let order = MembershipCommand::Transfer(number_of(to));
        self.post(leader, Event::Order(MembershipRequest { order, answer: bounded(1).0 }));
    }
}
