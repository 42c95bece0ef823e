//! A command as a job of the scheduler.

use crate::compat::evaluator::program::{Halt, Keys, Procedure};
use crate::compat::evaluator::update::{Answer, Update};
use crate::executor::job::{Job, JobOutcome};
use crate::keyspace::txn::{Stop, Txn};
use crate::replica::event::Slot;
use crate::replica::outcome::{ComputeError, Outcome, Reply, Value};
use crate::replica::permissions::Permissions;
use crate::service::users::access::Access;
use std::fmt;
use std::sync::Arc;

/// A command that waits for its result.
#[derive(Clone, Debug)]
pub struct PendingCommand<C> {
    /// The recipient of the reply.
    pub client: C,
    /// Identifies the client's connection. The commands of a connection take effect in order.
    pub connection: u64,
    /// Identifies the request.
    pub slot: Slot,
    /// The key of an [`Update`], or keys that a [`Procedure`] is known to use.
    pub keys: Vec<Box<[u8]>>,
    /// What to do.
    pub command: Command,
    /// When it times out, on the clock that is passed to [`Evaluator::burst`](crate::evaluator::Evaluator::burst).
    pub deadline: u64,
    /// Whether part of it has taken effect. A procedure may need several entries.
    pub begun: bool,
    /// The source of the client's permissions; `None` allows everything.
    pub holder: Option<Arc<dyn Holder>>,
}

/// The source of a client's permissions, which may change while a command waits. Each run uses the current ones.
pub trait Holder: fmt::Debug + Send + Sync {
    /// Returns the permissions according to the applied state.
    fn rights(&self) -> Permissions;
}

/// What a command does.
#[derive(Clone, Debug)]
pub enum Command {
    /// Changes one key.
    Update(Update<'static>),
    /// Runs a procedure, which may use any keys.
    Program(Procedure),
}

pub(super) struct CommandJob<C> {
    pub(super) pending: PendingCommand<C>,
    pub(super) value_bytes_max: usize,
}

impl<C> Job for CommandJob<C> {
    type Output = Answer;

    fn run(&self, txn: &mut Txn<'_>, _: u64) -> Result<Answer, Stop> {
        let keys = &mut Keys::new(txn, self.value_bytes_max);
        let answer = match &self.pending.command {
            Command::Program(program) => {
                program.run(keys).map(|value| Answer::Told(Arc::new(value), keys.has_changed()))
            }
            Command::Update(update) => match self.pending.keys.first() {
                Some(key) => keys.update(key, update),
                None => Err(Halt::Refused("ERR an update needs its key in the field `keys`".to_owned())),
            },
        };
        answer.map_err(Halt::into_stop)
    }

    fn access(&self) -> Access {
        self.pending.holder.as_ref().map_or(Permissions::Root, |holder| holder.rights()).into()
    }

    fn likely_key(&self) -> Option<&[u8]> {
        self.pending.keys.first().map(|key| &**key)
    }

    fn memory(answer: &Answer) -> usize {
        if let Answer::Told(value, _) = answer { value.bytes() } else { 0 }
    }
}

impl<C> CommandJob<C> {
    pub(super) fn reply(self, verdict: JobOutcome<Answer>) -> Reply<C> {
        let outcome = match verdict {
            JobOutcome::Done { output: Answer::Told(value, _), messages, .. } if !messages.is_empty() => {
                Outcome::Told(Arc::new(Value::Publishing(Box::new(Arc::unwrap_or_clone(value)), messages)))
            }
            JobOutcome::Done { output, version, .. } => output.outcome(version),
            JobOutcome::Error(fault) => match Halt::of(Stop::Abort(fault)) {
                Halt::Unread(reason) => Outcome::Impossible(ComputeError::Unread(reason.into())),
                Halt::Denied => Outcome::Impossible(ComputeError::Denied),
                Halt::Refused(text) => Outcome::Told(Arc::new(Value::Error(text))),
                Halt::Held(_) => unreachable!("a fault names no key"),
            },
            JobOutcome::Failed(outcome) => outcome,
        };
        Reply { client: self.pending.client, slot: self.pending.slot, outcome }
    }
}
