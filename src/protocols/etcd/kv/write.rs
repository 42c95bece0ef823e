//! A write as a solo job of the executor. Each gets its own entry, and so its own revision and events.
//!
//! **Once an entry may have taken effect, the only error is *request timed out*.** Clients take all others to mean that
//! it has not.
//!
//! Several entries can share a commit:
//!
//! * Puts of up to 24 KiB to the same key share a commit. Other writes to the same key take one commit each.
//! * Transactions that one lock guards share a commit, if they change different keys.

use super::compact::{self, COMPACT_KEY};
use super::context::{Context, Failure};
use super::decide::{self, Changes, Decision};
use super::scan::{Halt, Scanner};
use super::{access, reply, shape};
use crate::executor::solo::SoloProcedure;
use crate::keyspace::txn::{Reason, Stop, Txn};
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::messages::{CompactionRequest, CompactionResponse, Request, ResponseHeader};
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::runtime::crash;
use crate::service::fault::Fault;
use crate::service::replies::slots::REQUEST_OVERHEAD;
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::WATCH_FLOOR;
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;

/// The Raft thread computes the CRC of a chained put again, and a long record cannot be marked as one.
const CHAINED_BYTES_MAX: usize = 24 << 10;

pub(super) enum WriteRequest {
    /// A Put, a DeleteRange, or a Txn that has one of them.
    Keys(Request),
    Compact(CompactionRequest),
}

/// A request that may write.
#[derive(Clone)]
pub(in crate::protocols::etcd) struct Write {
    request: Arc<WriteRequest>,
    message_bytes: usize,
    fingerprint: u64,
}

impl Write {
    pub(super) fn new(request: WriteRequest, message_bytes: usize) -> Write {
        Write { request: Arc::new(request), message_bytes, fingerprint: 0 }
    }

    /// Returns a copy that is reported under `fingerprint` if it crashes the executor.
    pub(in crate::protocols::etcd) fn blamed_as(&self, fingerprint: u64) -> Write {
        Write { fingerprint, ..self.clone() }
    }

    /// Its bytes in the in-flight share: those of the request, and as many for its entry.
    pub(in crate::protocols::etcd) fn cost(&self) -> usize {
        REQUEST_OVERHEAD + 2 * self.message_bytes + self.list_bytes()
    }

    /// See [`shape::list_bytes`].
    pub(in crate::protocols::etcd) fn list_bytes(&self) -> usize {
        if let WriteRequest::Keys(request) = &*self.request { shape::list_bytes(request) } else { 0 }
    }

    /// Returns the work for the executor, whose thread calls `done`. After any fault except `Unknown`, the write had
    /// no effect.
    pub(in crate::protocols::etcd) fn procedure(
        &self,
        principal: &Arc<Principal>,
        done: impl FnOnce(Result<Executed, Fault>) + Send + Sync + 'static,
    ) -> Box<dyn SoloProcedure> {
        Box::new(WriteProcedure {
            fingerprint: self.fingerprint,
            request: Arc::clone(&self.request),
            principal: Arc::clone(principal),
            decision: Mutex::new(Err(Status::TIMED_OUT)),
            done,
        })
    }

    /// Returns it as executed by the applied entry `index`, whose origin has this `record`.
    pub(in crate::protocols::etcd) fn logged(&self, index: u64, record: &[u8]) -> Executed {
        let decision = match RecordedDecision::decode(record) {
            Ok(RecordedDecision { succeeded, deleted }) => Ok(Decision { revision: index - 1, succeeded, deleted }),
            Err(_) => Err(Status::TIMED_OUT),
        };
        Executed { request: Arc::clone(&self.request), decision, entry: Some(index) }
    }
}

/// A [`Decision`] in an origin, as protobuf. That of a Put is empty. The history has the rest of the reply.
#[derive(prost::Message)]
struct RecordedDecision {
    #[prost(bool, repeated, tag = "1")]
    succeeded: Vec<bool>,
    #[prost(uint64, repeated, tag = "2")]
    deleted: Vec<u64>,
}

struct WriteProcedure<F> {
    fingerprint: u64,
    request: Arc<WriteRequest>,
    principal: Arc<Principal>,
    /// The result of the last run.
    decision: Mutex<Result<Decision, Status>>,
    done: F,
}

impl<F> WriteProcedure<F> {
    /// Returns the key of a short Put that needs nothing of its key but the counters. Such puts share a commit.
    fn chained_key(&self) -> Option<&[u8]> {
        let WriteRequest::Keys(Request::RequestPut(put)) = &*self.request else { return None };
        let is_short = put.key.len() + put.value.len() <= CHAINED_BYTES_MAX;
        (is_short && !put.ignore_value && !put.ignore_lease).then_some(&put.key)
    }

    /// The inner error is the reply. It depends on the state, so the executor has it confirmed.
    fn attempt(&self, txn: &mut Txn<'_>) -> Result<Result<Decision, Status>, Stop> {
        crash::inject(self.chained_key());
        let permissions = txn.permissions_here();
        let level = txn.level_for(Feature::Etcd)?;
        let limits = &txn.shared.limits;
        let values = txn.applied_state()?;
        let is_allowed = match &*self.request {
            WriteRequest::Keys(request) => access::allows(permissions, request),
            WriteRequest::Compact(_) => access::may_compact(permissions),
        };
        if !is_allowed {
            return Ok(Err(denial(&self.principal)));
        }
        if let Err(refusal) = Feature::Etcd.require(level) {
            return Ok(Err(refusal.into()));
        }
        match &*self.request {
            WriteRequest::Keys(request) => {
                let mut decided = decide::write(&mut Scanner::for_executor(values, limits), request);
                if let Some(key) = self.chained_key()
                    && let Ok((decision, changes)) = &mut decided
                    && let Some(link) = changes.chain(txn.chain_end(key))
                {
                    txn.write_link(&changes.ops().unwrap_or_default(), key, link)?;
                    return Ok(Ok(std::mem::take(decision)));
                }
                propose(txn, decided)
            }
            WriteRequest::Compact(CompactionRequest { revision, raises_watch_floor, .. }) => {
                match (compact::check_compactable(values, *revision), compact::watch_floor(values)) {
                    (Ok(expected), Ok(floor)) => {
                        let value = revision.to_string().into_bytes();
                        let mut ops =
                            vec![Operation::CompareAndSet { key: &COMPACT_KEY, expected, value: &value }.into()];
                        if *raises_watch_floor && floor < revision.cast_unsigned() {
                            ops.push(Operation::Set { key: WATCH_FLOOR, value: &value }.into());
                        }
                        txn.write_alone(&ops)?;
                        Ok(Ok(Decision::default()))
                    }
                    (Err(status), _) | (_, Err(status)) => Ok(Err(status)),
                }
            }
        }
    }
}

/// Ends the run if a key that the request compares, or puts on success, must first be loaded from the disk.
fn admit_counters(txn: &Txn<'_>, request: &Request) -> Result<(), Stop> {
    match request {
        Request::RequestPut(put) => txn.admit_counters(&put.key)?,
        Request::RequestTxn(transaction) => {
            for compare in &transaction.compare {
                txn.admit_counters(&compare.key)?;
            }
            for part in transaction.success.iter().filter_map(|op| op.request.as_ref()) {
                admit_counters(txn, part)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Proposes the entry of a decided request, if it needs one.
fn propose(
    txn: &mut Txn<'_>,
    decided: Result<(Decision, Changes<'_>), Halt>,
) -> Result<Result<Decision, Status>, Stop> {
    match decided {
        Ok((decision, changes)) => {
            if let Some(ops) = changes.ops() {
                for prefix in changes.listed() {
                    txn.depend_on_prefix(prefix)?;
                }
                txn.write_alone(&ops)?;
            }
            Ok(Ok(decision))
        }
        Err(Halt::Status(status)) => Ok(Err(status)),
        Err(Halt::OverBudget | Halt::OutOfTime) => {
            Err(Stop::beyond_limit("the call takes longer than --command-time; use smaller ranges"))
        }
        Err(Halt::NoMemory) => Err(Stop::beyond_limit("the call needs more than --command-memory; use smaller ranges")),
        Err(Halt::Overtaken) => Err(Stop::Rerun(Reason::Overtaken)),
    }
}

impl<F: FnOnce(Result<Executed, Fault>) + Send + Sync> SoloProcedure for WriteProcedure<F> {
    fn run(&self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        if let WriteRequest::Keys(request) = &*self.request {
            admit_counters(txn, request)?;
        }
        *self.decision.lock() = match crash::blaming(&|| self.fingerprint, || self.attempt(txn)) {
            Err(Stop::Abort(exceeded)) => Err(Status::new(Code::InvalidArgument, exceeded.text)),
            attempted => attempted?,
        };
        Ok(())
    }

    fn likely_key(&self) -> Option<&[u8]> {
        match &*self.request {
            WriteRequest::Keys(Request::RequestPut(put)) => Some(&put.key),
            WriteRequest::Keys(Request::RequestTxn(txn)) => txn.compare.first().map(|compare| &compare.key[..]),
            _ => None,
        }
    }

    fn may_follow(&self) -> bool {
        self.chained_key().is_some()
    }

    fn record(&self, out: &mut Vec<u8>) {
        if let Ok(Decision { succeeded, deleted, .. }) = &*self.decision.lock() {
            RecordedDecision { succeeded: succeeded.clone(), deleted: deleted.clone() }.encode_raw(out);
        }
    }

    fn finish(self: Box<Self>, outcome: Result<u64, Fault>) {
        let WriteProcedure { request, decision, done, .. } = *self;
        done(outcome.map(|index| Executed {
            request,
            decision: decision.into_inner(),
            entry: (index > 0).then_some(index),
        }));
    }
}

/// A write whose entry is applied, or that needed none and is confirmed.
pub(in crate::protocols::etcd) struct Executed {
    request: Arc<WriteRequest>,
    decision: Result<Decision, Status>,
    /// The index of its entry.
    entry: Option<u64>,
}

impl Executed {
    /// Builds the reply. It may be called again after a failure that is not final.
    pub(in crate::protocols::etcd) fn answer(&self, context: &Context<'_>) -> Result<ReplyMessage, Failure> {
        let decision = self.decision.as_ref().map_err(|status| Failure::Status(status.clone()))?;
        let WriteRequest::Keys(request) = &*self.request else {
            let header = Some(ResponseHeader { revision: self.entry.unwrap_or(0) as i64, ..context.header.clone() });
            return Ok(ReplyMessage {
                bytes: CompactionResponse { header }.encode_to_vec(),
                rest: None,
                reservation: None,
            });
        };
        reply::encode(Scanner::for_reply(context), request, decision, self.entry, context).map_err(|halt| {
            match halt {
                Halt::Status(_) if self.entry.is_some() => Failure::Status(Status::TIMED_OUT),
                // Its revision is fixed, so another attempt would fail too.
                Halt::Overtaken => Failure::Status(Status::TIMED_OUT),
                other => other.into(),
            }
        })
    }
}
