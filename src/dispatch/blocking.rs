//! Requests on the system's own keys, in steps for which the client's thread waits: a write, or a confirmation by
//! ReadIndex. They take the direct path, because in the executor a long script would delay them.

use crate::dispatch::node::{Attached, NodeContext};
use crate::dispatch::pipeline::{Interrupt, Pipeline, Ticket};
use crate::dispatch::read;
use crate::keyspace::snapshot::load;
use crate::keyspace::txn::Stop;
use crate::replica::event::{ClientBatch, Slot as SlotId};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::limits::{RECORDED_REPLY_BYTES_MAX, timeout_ms};
use crate::service::replies::format::Encoded;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::{REQUEST_OVERHEAD, ReplySlot, Wait, fault};
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use crate::storage::files::origin::{OriginReplies, RequestId, fence_record};
use crate::storage::files::record::{Op, Operation, RecordLimits, bind_index, bind_term, encode_ops_if_valid};
use crate::storage::files::summary;
use apexkv_client::protocol::Status;
use apexkv_client::user::Need;
use std::time::{Duration, Instant};

const TIMEOUT: &str = "the request timed out; nothing was done; try again";

/// Why a request has no result.
#[derive(Debug)]
pub(crate) enum Failure {
    Closed,
    Fault(Fault),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Failure::Fault(fault)
    }
}

impl From<Closed> for Failure {
    fn from(_: Closed) -> Failure {
        Failure::Closed
    }
}

/// The condition of [`Blocking::put`].
#[derive(Clone, Copy)]
pub(super) enum Expected {
    Version(u64),
    /// The key has been absent ever since this entry.
    AbsentSince(u64),
}

/// One request. All earlier requests of its client have their replies.
pub(crate) struct Blocking<'a> {
    pipeline: &'a mut Pipeline,
    pub(super) node: &'a NodeContext,
    pub(super) attached: &'a Attached,
    pub(super) principal: &'a Principal,
    deadline: Instant,
    /// See [`Blocking::bind`].
    term: Option<u64>,
    id: Option<RequestId>,
}

impl<'a> Blocking<'a> {
    /// Waits for the client's earlier requests. Fails unless the client is logged in and the cluster has feature
    /// level 2.
    pub(crate) fn begin(
        pipeline: &'a mut Pipeline,
        node: &'a NodeContext,
        principal: &'a Principal,
        timeout_ms: u32,
    ) -> Result<Blocking<'a>, Failure> {
        pipeline.wait_for_replies()?;
        let attached = node.attached.get().ok_or(Fault::NO_LEADER)?;
        let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
        let mut request = Blocking { pipeline, node, attached, principal, deadline, term: None, id: None };
        request.check(|_, _| Feature::Leases.require(node.level()).map_err(Fault::from))?;
        Ok(request)
    }

    /// Binds its writes to `term`, for a client that cannot retry safely. If this node is deposed, they then wait for
    /// the fate of their entries. With an `id`, each entry names the request, and records its own key as the reply.
    pub(crate) fn bind(&mut self, term: u64, id: Option<RequestId>) {
        self.term = Some(term);
        self.id = id;
    }

    /// Runs a check against this node's state, and returns its result with the client's permissions. The state may be
    /// stale, so a failure counts only if it happens again after ReadIndex. A success is not confirmed: it must be
    /// followed by a conditional write.
    pub(super) fn check<T>(
        &mut self,
        check: impl Fn(&Self, &Permissions) -> Result<T, Fault>,
    ) -> Result<(T, Permissions), Failure> {
        if let Ok(passed) = self.evaluate(&check) { Ok(passed) } else { self.read(check) }
    }

    /// Runs a linearizable read.
    pub(super) fn read<T>(
        &mut self,
        read: impl Fn(&Self, &Permissions) -> Result<T, Fault>,
    ) -> Result<(T, Permissions), Failure> {
        match self.exchange(REQUEST_OVERHEAD, false, read::confirm)? {
            Outcome::Proceed => Ok(self.evaluate(&read)?),
            failed => Err(fault(&failed, false, self.node.outlet.cluster.as_ref()).into()),
        }
    }

    /// Confirms that this node is still the leader.
    pub(crate) fn confirm(&mut self) -> Result<(), Failure> {
        self.read(|_, _| Ok(())).map(drop)
    }

    fn evaluate<T>(&self, read: &impl Fn(&Self, &Permissions) -> Result<T, Fault>) -> Result<(T, Permissions), Fault> {
        // Leases and sessions belong to database 0.
        let permissions = self.principal.access().in_database(0).clone();
        if !permissions.include(Need::User) {
            return Err(self.principal.denial());
        }
        let result = read(self, &permissions)?;
        Ok((result, permissions))
    }

    /// Returns the version and the value of a key in this node's state.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<(u64, Vec<u8>)>, Fault> {
        let Some(located) = self.attached.values.store.lookup(key) else { return Ok(None) };
        let version = located.version;
        let range = 0..located.value_bytes;
        match load(&self.attached.values, &StoredValue { key: key.into(), located, range }) {
            Ok(value) => Ok(Some((version, value))),
            Err(Stop::Abort(fault)) => Err(fault),
            Err(stop) => unreachable!("loading a value does not end with {stop:?}"),
        }
    }

    /// Stores a key with a TTL. Returns the key's new version, or `None` if the condition may not hold.
    pub(super) fn put(
        &mut self,
        key: &[u8],
        expected: Expected,
        value: &[u8],
        ttl_ms: u64,
        permissions: Permissions,
    ) -> Result<Option<u64>, Failure> {
        let now = self.node.shared.time.moment();
        let life = now.deadline(ttl_ms);
        let version = if let Expected::Version(version) = expected { version } else { 0 };
        let mut record = self.encode(&[Operation::Check { key, version }, Operation::SetWithLife { key, value, life }]);
        if let Expected::AbsentSince(index) = expected {
            bind_index(&mut record, index);
        }
        self.commit_record(record, now.timed(), permissions)
    }

    /// Commits an entry. Returns its index, or `None` if a condition failed. The operations must set no TTL.
    pub(super) fn commit(&mut self, operations: &[Operation<'_>], rights: Permissions) -> Result<Option<u64>, Failure> {
        self.commit_record(self.encode(operations), 0, rights)
    }

    /// Commits and applies a fence against the requests before `id`.
    pub(crate) fn commit_fence(&mut self, id: RequestId, term: u64) -> Result<(), Failure> {
        self.commit_record(fence_record(id, term), 0, Permissions::Root).map(drop)
    }

    /// Returns the record of operations, the first of which is on the request's own key.
    fn encode(&self, operations: &[Operation<'_>]) -> Vec<u8> {
        let mut record = Vec::new();
        let ops: Vec<Op<'_>> = operations.iter().copied().map(Op::from).collect();
        let is_valid = encode_ops_if_valid(&mut record, &ops, RecordLimits::LARGEST);
        assert!(is_valid, "the server chooses operations that fit");
        if let Some(id) = self.id {
            let mut origin = OriginReplies::new(id);
            origin.push(id, RECORDED_REPLY_BYTES_MAX, |out| {
                out.extend_from_slice(operations[0].key());
                Status::Ok as u8
            });
            let fits = origin.append_to(&mut record, 0);
            assert!(fits, "the operations leave room for an origin");
        }
        if let Some(term) = self.term {
            bind_term(&mut record, term);
        }
        summary::write(&mut record);
        record
    }

    fn commit_record(&mut self, records: Vec<u8>, timed: u64, rights: Permissions) -> Result<Option<u64>, Failure> {
        let cost = REQUEST_OVERHEAD + records.len();
        let submit = |pipeline: &Pipeline, attached: &Attached, slot, ticket: &Ticket| {
            let batch = ClientBatch::writes(pipeline.reply_to(), [slot], records, ticket.timeout_ms, rights);
            attached.raft.submit(ClientBatch { timed, ..batch });
        };
        match self.exchange(cost, true, submit)? {
            Outcome::Written { version } => Ok(Some(version)),
            Outcome::Refused { .. } => Ok(None),
            failed => Err(fault(&failed, true, self.node.outlet.cluster.as_ref()).into()),
        }
    }

    /// Submits something to the Raft thread, and waits for its outcome.
    fn exchange(
        &mut self,
        cost: usize,
        writes: bool,
        submit: impl FnOnce(&Pipeline, &Attached, SlotId, &Ticket),
    ) -> Result<Outcome, Failure> {
        let left = self.time_left().ok_or(Fault::overload(TIMEOUT))?;
        let ticket = match self.pipeline.admit(cost, writes, timeout_ms(left)) {
            Ok(admitted) => admitted?,
            Err(Interrupt::Closed) => return Err(Failure::Closed),
            Err(Interrupt::NotLeading) => return Err(Fault::NO_LEADER.into()),
        };
        let slot = self.pipeline.replies.next_slot();
        self.pipeline.push([ReplySlot::Awaited { cost: cost as u32 }]);
        submit(self.pipeline, self.attached, slot, &ticket);
        self.pipeline.replies.wait(Wait::Writes)?;
        let (_, outcome) = self.pipeline.replies.with(|slots| {
            slots.fill(slot, Encoded::default());
            slots.take_outcomes().pop().expect("the slot is answered")
        });
        Ok(outcome)
    }

    /// Returns what is left of the timeout, or `None` if it has passed or the connection is closed.
    pub(super) fn time_left(&self) -> Option<Duration> {
        if self.pipeline.replies.with(|slots| slots.is_closed()) {
            return None;
        }
        self.deadline.checked_duration_since(Instant::now())
    }

    /// Checks that the client may create a lease or a session. Both take memory as keys do, so it must be allowed to
    /// write some key. If the cluster already has `maximum` of them, `full` makes the error.
    pub(super) fn may_create(
        &self,
        permissions: &Permissions,
        maximum: usize,
        full: fn(String) -> Fault,
    ) -> Result<(), Fault> {
        if !permissions.may_write_some_key() {
            return Err(self.principal.denial());
        }
        let store = &self.attached.values.store;
        if store.leases() + store.sessions() < maximum {
            return Ok(());
        }
        Err(full(format!("the cluster already has {maximum} leases and sessions; revoke leases, or use shorter TTLs")))
    }
}
