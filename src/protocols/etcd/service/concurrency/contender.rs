//! Lock and Campaign: enter the queue, and answer once no key is ahead.
//!
//! A call that its client abandons takes its key out of the queue. One that ends because this node stops or is cut
//! off leaves it, so that a repetition at another node finds its place. **Each call writes the key, and removes only
//! what it has written:** a node may notice long after such a repetition that its own connection is dead.

use super::changes::{Change, Changes};
use super::queue::{self, Queue, Sighting};
use super::recipe::{Recipe, outwaits, parse};
use crate::protocols::etcd::call::{Method, ReplyMessage, Step};
use crate::protocols::etcd::messages::{
    CampaignRequest, CampaignResponse, FilterType, KeyValue, LeaderKey, LeaseGrantRequest, LeaseGrantResponse,
    LockRequest, LockResponse, PutRequest, ResponseHeader, TxnResponse, WatchCreateRequest, decode,
};
use crate::protocols::etcd::service::job::message;
use crate::protocols::etcd::service::unary::{Origin, Sender, Unary, UnaryStep};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::workers::BoxedTask;
use prost::Message as _;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// As in etcd, a request without a lease gets one of so many seconds, which nobody renews.
const OWN_LEASE_TTL: i64 = 60;
/// How long the removal of an abandoned key is tried. After that the key stays until its lease ends.
const LEAVING_TIME: Duration = Duration::from_secs(60);
const LEAVING_POLL: Duration = Duration::from_millis(2);

const EXPIRED: Status = Status::constant(Code::Unknown, "mutex: session is expired");

pub(super) struct Contender {
    sender: Sender,
    method: Method,
    request: CampaignRequest,
    queue: Queue,
    phase: Phase,
    /// The key as this call has written it, while it must go if the call is abandoned.
    written: Option<KeyValue>,
    /// The request has named no lease, so no repetition can find the key.
    has_own_lease: bool,
    /// Whether an earlier step may have written the key.
    may_have_entered: bool,
}

enum Phase {
    Granting(Unary),
    Entering(Unary),
    Looking(Unary),
    Waiting(Changes),
    Ended,
}

impl Contender {
    pub(super) fn new(mut sender: Sender, method: Method, request: &[u8]) -> Result<Contender, Status> {
        let request = if method == Method::Lock {
            let LockRequest { name, lease } = decode(request)?;
            CampaignRequest { name, lease, value: Vec::new() }
        } else {
            decode(request)?
        };
        if let Origin::Client { deadline, .. } = &mut sender.origin {
            // The transport keeps the deadline. A step must end by itself, or nobody would know whether a key is left.
            *deadline = None;
        }
        let queue = Queue::named(&request.name);
        let has_own_lease = request.lease == 0;
        let mut contender = Contender {
            sender,
            method,
            request,
            queue,
            phase: Phase::Ended,
            written: None,
            has_own_lease,
            may_have_entered: false,
        };
        contender.phase = contender.next_call()?;
        Ok(contender)
    }

    /// Starts the first step that has not succeeded. Each may be repeated.
    fn next_call(&self) -> Result<Phase, Status> {
        let call = |method, request| Unary::new(self.sender.clone(), method, request);
        let CampaignRequest { lease, ref value, .. } = self.request;
        Ok(if let Some(own) = &self.written {
            Phase::Looking(call(Method::Txn, self.queue.look_ahead(&own.key, own.create_revision).encode_to_vec())?)
        } else if lease == 0 {
            let grant = LeaseGrantRequest { ttl: OWN_LEASE_TTL, ..LeaseGrantRequest::default() };
            Phase::Granting(call(Method::LeaseGrant, grant.encode_to_vec())?)
        } else {
            let put = PutRequest { key: self.queue.key_of(lease), value: value.clone(), lease, ..Default::default() };
            Phase::Entering(call(Method::Txn, self.queue.enter(put).encode_to_vec())?)
        })
    }

    fn advance(&mut self, now: Instant) -> Result<Step, Status> {
        loop {
            let call = match &mut self.phase {
                Phase::Granting(call) | Phase::Entering(call) | Phase::Looking(call) => call,
                Phase::Waiting(changes) => {
                    if let Change::Pending(time) = changes.poll(now)? {
                        return Ok(Step::Pending(time));
                    }
                    self.phase = self.next_call()?;
                    continue;
                }
                Phase::Ended => return Ok(Step::End(Status::OK)),
            };
            let result = match call.poll(now) {
                UnaryStep::Pending(time) => return Ok(Step::Pending(Some(time))),
                UnaryStep::Done(result) => result,
            };
            let ended = std::mem::replace(&mut self.phase, Phase::Ended);
            self.may_have_entered |= matches!(ended, Phase::Entering(_));
            self.phase = match (result, ended) {
                (Err(status), _) if outwaits(&self.sender, &status) => self.next_call()?,
                (Err(status), _) => return Err(status),
                (Ok(reply), Phase::Granting(_)) => {
                    self.request.lease = parse::<LeaseGrantResponse>(&reply)?.id;
                    self.next_call()?
                }
                (Ok(reply), Phase::Entering(_)) => {
                    let Sighting { header, own, other: first } = parse::<TxnResponse>(&reply)?.into();
                    let own = own.ok_or(EXPIRED)?;
                    if first.is_some_and(|first| first.key == own.key) {
                        return Ok(self.succeed(header, own));
                    }
                    self.written = Some(own);
                    self.next_call()?
                }
                (Ok(reply), _) => {
                    let Sighting { header, own, other: ahead } = parse::<TxnResponse>(&reply)?.into();
                    let created = self.written.as_ref().map(|written| written.create_revision);
                    let own = own.filter(|own| Some(own.create_revision) == created).ok_or(EXPIRED)?;
                    if let Some(ahead) = ahead {
                        let deletions = [ahead.key, own.key].map(|key| deletion_of(key, header.revision));
                        Phase::Waiting(Changes::watch(&self.sender, deletions.into())?)
                    } else if self.written.take().is_some_and(|written| written.mod_revision == own.mod_revision) {
                        return Ok(self.succeed(header, own));
                    } else {
                        // Another call has written the key since, and could still remove it.
                        self.next_call()?
                    }
                }
            };
        }
    }

    fn succeed(&mut self, header: ResponseHeader, own: KeyValue) -> Step {
        self.written = None;
        let header = Some(header);
        if self.method == Method::Lock {
            return Step::Message(message(&LockResponse { header, key: own.key }));
        }
        let name = std::mem::take(&mut self.request.name);
        let leader = LeaderKey { name, key: own.key, rev: own.create_revision, lease: own.lease };
        Step::Message(message(&CampaignResponse { header, leader: Some(leader) }))
    }
}

/// Watches for the deletion of a key after this revision.
fn deletion_of(key: Vec<u8>, revision: i64) -> WatchCreateRequest {
    let filters = vec![FilterType::Noput.into()];
    WatchCreateRequest { key, start_revision: revision + 1, filters, ..WatchCreateRequest::default() }
}

impl Recipe for Contender {
    fn poll(&mut self, now: Instant) -> Result<Step, Status> {
        let step = self.advance(now);
        if let Err(status) = &step {
            self.phase = Phase::Ended;
            if status.code == Code::Unavailable && !self.has_own_lease {
                self.written = None;
            }
        }
        step
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        let entering = match std::mem::replace(&mut self.phase, Phase::Ended) {
            Phase::Entering(call) if self.may_have_entered || !call.is_paused() => Some(call),
            _ => None,
        };
        let written = self.written.take();
        let node = self.sender.services.node();
        // A client that is sent away finds its place in the queue again at another node.
        let is_sent_away = node.is_stopping.load(SeqCst) || node.shared.drain.dismisses_clients();
        if (entering.is_none() && written.is_none()) || is_sent_away {
            return;
        }
        let sender = self.sender.clone();
        let workers = Arc::clone(&sender.services.leavers);
        let leave = move || {
            if let Some(own) = written.or_else(|| entered_key(entering?)) {
                remove(&sender, own);
            }
        };
        workers.submit([Box::new(leave) as BoxedTask]);
    }
}

/// Returns the key that an abandoned call has written, unless an earlier call may hold the lock with it.
fn entered_key(call: Unary) -> Option<KeyValue> {
    let reply = wait_for(call).ok()?;
    let Sighting { own, other: first, .. } = parse::<TxnResponse>(&reply).ok()?.into();
    own.filter(|own| own.version == 1 || first.is_some_and(|first| first.key != own.key))
}

/// Deletes a key, unless it has been written again.
fn remove(sender: &Sender, own: KeyValue) {
    let request = queue::if_written_at(own.key.clone(), own.mod_revision, queue::delete(own.key)).encode_to_vec();
    let began = Instant::now();
    while began.elapsed() < LEAVING_TIME && !sender.services.node().is_stopping.load(SeqCst) {
        match Unary::new(sender.clone(), Method::Txn, request.clone()).and_then(wait_for) {
            Err(status) if status.code == Code::Unavailable || status == Status::TOO_MANY_REQUESTS => {
                std::thread::sleep(began.elapsed().max(LEAVING_POLL) / 8);
            }
            _ => return,
        }
    }
}

/// Runs a call whose wake-ups go to a connection that no longer polls it.
fn wait_for(mut call: Unary) -> Result<ReplyMessage, Status> {
    loop {
        match call.poll(Instant::now()) {
            UnaryStep::Pending(_) => std::thread::sleep(LEAVING_POLL),
            UnaryStep::Done(result) => return result,
        }
    }
}
