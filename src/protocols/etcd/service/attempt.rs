//! One try to run a unary call on this node.

use crate::dispatch::nonblocking;
use crate::executor::inbox::submit_solo;
use crate::executor::solo::SoloJob;
use crate::protocols::etcd::kv;
use crate::protocols::etcd::service::job::{AttemptError, Job, Outcome};
use crate::protocols::etcd::service::operation::{LeaseOperation, Operation, Placement};
use crate::protocols::etcd::service::{cluster, lease, login, maintenance};
use crate::protocols::etcd::status::{Status, denial};
use crate::runtime::crash;
use crate::runtime::promise::Promise;
use crate::runtime::workers::BoxedTask;
use crate::service::fault::Fault;
use crate::service::scripts::long_work::ExecutorKind;
use crate::storage::files::feature::Feature;
use apexkv_client::user::Need;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How often a reply that waits for memory is tried again.
const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// What an attempt waits for, with the term in which the attempt has started.
pub(super) enum Attempt {
    Confirmation(u64, Arc<Promise<Result<(), Fault>>>),
    Executor(u64, Arc<Promise<Result<kv::Executed, Fault>>>),
    Worker(u64, Arc<Promise<Outcome>>),
    /// The deletion of a revoked lease's keys, which a long script may postpone. Nothing wakes the call.
    LeasedKeys {
        term: u64,
        id: u64,
        has_existed: bool,
    },
    /// It has ended. `None` once the outcome has been taken.
    Nothing(Option<Outcome>),
}

impl Attempt {
    /// Starts an attempt. `term` is the term in which this node serves, or 0 for an operation that needs no leader.
    pub(super) fn start(job: &Arc<Job>, term: u64) -> Attempt {
        Attempt::try_start(job, term).unwrap_or_else(|error| Attempt::Nothing(Some(Err(error))))
    }

    fn try_start(job: &Arc<Job>, term: u64) -> Result<Attempt, AttemptError> {
        job.check_ban()?;
        let node = job.services.node();
        let (attached, _) = job.services.member().ok_or(AttemptError::Retryable(Status::NO_LEADER))?;
        if term > 0 {
            Feature::Etcd.require(node.level()).map_err(Status::from)?;
        }
        let is_user = || job.principal.permissions().include(Need::User);
        Ok(match &job.operation {
            operation if operation.placement() == Placement::Local => Attempt::answer(job, term, None),
            Operation::Write(write) if is_user() => {
                let cost = write.cost();
                nonblocking::admit(node, term, cost, true).map_err(|fault| job.error_for(fault))?;
                let promise = Promise::new(&job.wake);
                let executed = Arc::clone(&promise);
                let outlet = Arc::clone(&node.outlet);
                let began = job.began;
                let procedure = write.blamed_as(job.fingerprint).procedure(&job.principal, move |result| {
                    outlet.memory.in_flight.release(cost);
                    if result.is_ok() {
                        outlet.metrics.write_duration.observe(began.elapsed());
                    }
                    executed.fulfil(result);
                });
                let solo =
                    SoloJob::new(procedure, Arc::clone(&job.principal), term, job.id, Arc::clone(&job.is_abandoned));
                submit_solo(&attached.solo_executor, solo, job.deadline());
                attached.raft.gate.count_command(ExecutorKind::Solo as usize);
                Attempt::Executor(term, promise)
            }
            Operation::Lease(operation) if is_user() => {
                let operation = operation.clone();
                Attempt::on_lease_worker(job, term, move |job| lease::run(&operation, job, term))
            }
            &Operation::MoveLeader(target) if is_user() => {
                Attempt::on_lease_worker(job, term, move |job| maintenance::move_leader(job, target, term))
            }
            Operation::Authenticate if is_user() && login::needs_key(&job.services) => {
                Attempt::on_lease_worker(job, term, move |job| login::verify_first(job, term))
            }
            // The write of an unauthenticated client gets here too: its denial is confirmed like a read.
            operation
                if operation.placement() == Placement::Anywhere || nonblocking::confirm_by_lease(attached, term) =>
            {
                let attempt = Attempt::answer(job, term, None);
                node.outlet.metrics.read_duration.observe(job.began.elapsed());
                attempt
            }
            _ => {
                let confirmation = Promise::new(&job.wake);
                nonblocking::confirm(node, attached, term, job.expires_at(Instant::now()), Arc::clone(&confirmation));
                Attempt::Confirmation(term, confirmation)
            }
        })
    }

    /// Answers a read on a follower that has applied its read point.
    pub(super) fn at_read_point(job: &Arc<Job>) -> Attempt {
        let node = job.services.node();
        node.shared.follower_reads.fetch_add(1, Relaxed);
        node.outlet.metrics.read_duration.observe(job.began.elapsed());
        Attempt::answer(job, 0, None)
    }

    /// Answers a forwarded write from its entry `index`, which this node has applied, and the `record` in its origin.
    /// Any failure is final.
    pub(super) fn from_log(job: &Arc<Job>, index: u64, record: Vec<u8>) -> Attempt {
        // The leader may have crashed while it built this reply. The write has taken effect, so it cannot be refused.
        if job.check_ban().is_err() {
            return Attempt::Nothing(Some(Err(job.unknown_outcome())));
        }
        match &job.operation {
            Operation::Write(write) => Attempt::answer(job, 0, Some(write.logged(index, &record))),
            Operation::Lease(LeaseOperation::Grant { ttl, .. }) => {
                Attempt::Nothing(Some(lease::answer_logged_grant(job, *ttl, &record)))
            }
            Operation::Lease(LeaseOperation::Revoke(lease)) => {
                Attempt::LeasedKeys { term: 0, id: lease.id as u64, has_existed: true }
            }
            _ => unreachable!("only writes are numbered"),
        }
    }

    /// Returns the outcome once there is one.
    pub(super) fn poll(&mut self, job: &Arc<Job>) -> Option<Outcome> {
        loop {
            let (term, finished) = match self {
                Attempt::Confirmation(term, promise) => (*term, promise.take()?.map(|()| None)),
                Attempt::Executor(term, promise) => (*term, promise.take()?.map(Some)),
                Attempt::Worker(term, promise) => {
                    *self = Attempt::after_worker(job, *term, promise.take()?);
                    continue;
                }
                Attempt::LeasedKeys { term, id, has_existed } => {
                    return lease::answer_revocation(job, *term, *id, *has_existed);
                }
                Attempt::Nothing(outcome) => return outcome.take(),
            };
            *self = match finished {
                Ok(executed) => Attempt::answer(job, term, executed),
                Err(fault) => Attempt::Nothing(Some(Err(job.error_for(fault)))),
            };
        }
    }

    fn after_worker(job: &Job, term: u64, outcome: Outcome) -> Attempt {
        // An earlier call may have removed the lease, and left the keys.
        let is_gone = matches!(&outcome, Err(AttemptError::Final(status)) if *status == Status::LEASE_NOT_FOUND);
        match &job.operation {
            Operation::Lease(LeaseOperation::Revoke(lease)) if outcome.is_ok() || is_gone => {
                Attempt::LeasedKeys { term, id: lease.id as u64, has_existed: !is_gone }
            }
            _ => Attempt::Nothing(Some(outcome)),
        }
    }

    /// Whether another thread is working for the attempt.
    pub(super) fn is_running(&self) -> bool {
        match self {
            Attempt::Confirmation(_, promise) => !promise.is_fulfilled(),
            Attempt::Executor(_, promise) => !promise.is_fulfilled(),
            Attempt::Worker(_, promise) => !promise.is_fulfilled(),
            Attempt::LeasedKeys { .. } | Attempt::Nothing(_) => false,
        }
    }

    /// Builds the reply to a read that may be served, or to a write that was `executed`: at once if it is small,
    /// otherwise on the pool.
    fn answer(job: &Arc<Job>, term: u64, executed: Option<kv::Executed>) -> Attempt {
        if let Some(outcome) = build_reply(job, term, executed.as_ref(), true) {
            return Attempt::Nothing(Some(outcome));
        }
        let promise = Promise::new(&job.wake);
        LargeReply { job: Arc::clone(job), term, executed, outcome: Arc::clone(&promise), is_waiting: false }.submit();
        Attempt::Worker(term, promise)
    }

    fn on_lease_worker(job: &Arc<Job>, term: u64, work: impl FnOnce(&Job) -> Outcome + Send + 'static) -> Attempt {
        let workers = &job.services.lease_workers;
        let job = Arc::clone(job);
        let promise = Promise::new(&job.wake);
        let outcome = Arc::clone(&promise);
        let run = move || {
            let work = || crash::blaming(&|| job.fingerprint, || work(&job));
            outcome.fulfil(if job.is_over() { Err(Status::TIMED_OUT.into()) } else { work() });
        };
        workers.submit([Box::new(run) as BoxedTask]);
        Attempt::Worker(term, promise)
    }
}

/// A reply for the readers to build. While it lacks memory it goes to the end of their queue, so that it holds up none
/// that fits.
struct LargeReply {
    job: Arc<Job>,
    term: u64,
    executed: Option<kv::Executed>,
    outcome: Arc<Promise<Outcome>>,
    is_waiting: bool,
}

impl LargeReply {
    fn submit(self) {
        Arc::clone(&self.job.services.readers).submit([Box::new(move || self.build()) as BoxedTask]);
    }

    fn build(mut self) {
        let job = &self.job;
        let outcome = if job.is_over() {
            Some(Err(Status::TIMED_OUT.into()))
        } else {
            build_reply(job, self.term, self.executed.as_ref(), false)
        };
        let must_wait = outcome.is_none();
        if must_wait && !self.is_waiting {
            job.services.waiting_readers.fetch_add(1, Relaxed);
        } else if !must_wait && self.is_waiting {
            job.services.waiting_readers.fetch_sub(1, Relaxed);
        }
        self.is_waiting = must_wait;
        let Some(outcome) = outcome else {
            std::thread::sleep(MEMORY_POLL_INTERVAL);
            return self.submit();
        };
        self.outcome.fulfil(outcome);
    }
}

/// Builds a reply. Returns `None` if there is no memory for it, or if it `is_brief` and the reply is large.
fn build_reply(job: &Job, term: u64, executed: Option<&kv::Executed>, is_brief: bool) -> Option<Outcome> {
    if executed.is_none()
        && let Err(status) = job.check_ban()
    {
        return Some(Err(status.into()));
    }
    crash::blaming(&|| job.fingerprint, || reply_to_operation(job, term, executed, is_brief))
}

fn reply_to_operation(job: &Job, term: u64, executed: Option<&kv::Executed>, is_brief: bool) -> Option<Outcome> {
    let (attached, headers) = job.member();
    let node = job.services.node();
    let header = job.header(term);
    let output = &node.outlet.memory.output;
    let context = |header| kv::Context {
        values: &attached.values,
        output,
        header,
        deadline: job.expires_at(Instant::now()),
        is_brief,
        streamer: (job.may_stream && !is_brief).then(|| node.shared.streamer(&attached.values, output)),
    };
    let answer = match (&job.operation, executed) {
        (_, Some(executed)) => executed.answer(&context(header)),
        (Operation::Read(read), _) => read.answer(&job.principal, &context(header)),
        // The client has become a user since the attempt began.
        (Operation::Write(_) | Operation::Lease(_) | Operation::MoveLeader(_), _)
            if job.principal.permissions().include(Need::User) =>
        {
            return Some(Err(AttemptError::Retryable(Status::TIMED_OUT)));
        }
        (Operation::Write(_) | Operation::Lease(_) | Operation::MoveLeader(_), _) => {
            Err(kv::Failure::Status(denial(&job.principal)))
        }
        (Operation::Authenticate, _) => login::verify(job, header).map_err(kv::Failure::Status),
        (Operation::MemberList { .. }, _) => cluster::members(job, headers, header).map_err(kv::Failure::Status),
        (Operation::Status, _) => cluster::status(job, headers).map_err(kv::Failure::Status),
        (Operation::Alarm, _) => Ok(cluster::alarms(headers)),
        (Operation::HashKv(revision), _) => maintenance::hash(job, *revision, &context(header)),
        (Operation::Defragment, _) => maintenance::defragment(job, headers).map_err(kv::Failure::Status),
    };
    match answer {
        Ok(message) => Some(Ok(message)),
        Err(kv::Failure::Status(status)) => Some(Err(status.into())),
        Err(kv::Failure::TooLong | kv::Failure::Later) => None,
    }
}
