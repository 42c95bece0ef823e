//! One run of a job: the result, the reply that the log records, and the outcome for the client.

use crate::executor::entries::warn_of_lost_events;
use crate::executor::job::{FinalAbort, Finished, Job, JobOutcome, Retry, ScheduledJob};
use crate::executor::numbered::NumberedRequest;
use crate::executor::shortage::Shortage;
use crate::keyspace::overlay::{Overlay, RunEffects};
use crate::keyspace::txn::{Reason, Stop, Txn};
use crate::replica::outcome::{Cause, Outcome};
use crate::service::budgets::senders::ConnectionId;
use crate::service::fault::Fault;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::origin::OriginReplies;
use crate::storage::files::reserved::split_database;

pub(super) const PARTLY: &str = "a part of the command has taken effect";

/// Runs a job once. A numbered job that must not run, or must have no effect, goes back to the client's node.
pub(super) fn run_job<J: Job>(
    ScheduledJob { job, final_abort, retry, shortage, step_position, .. }: &mut ScheduledJob<J>,
    overlay: &mut Overlay<'_, '_>,
    access: &Access,
    shared: &SharedState,
    term: u64,
) -> Result<J::Output, Stop> {
    if job.numbered().is_some_and(|request| !request.may_run(shared)) {
        return Err(Stop::Abort(Fault::NO_LEADER));
    }
    final_abort.take_if(|abort| abort.term != term);
    if let Some(abort) = final_abort {
        if abort.killers.is_some() {
            overlay.discard();
        }
        return Err(Stop::Abort(abort.fault.clone()));
    }
    if let Some(fault) = shortage.as_deref().and_then(Shortage::verdict) {
        return Err(Stop::Abort(fault.clone()));
    }
    let needs_accounting = shared.space.rules().needs_accounting;
    if needs_accounting {
        overlay.open_balance();
    }
    overlay.allows_optional_writes = *retry < Retry::WithoutOptionalWrites;
    overlay.step_position.clone_from(step_position);
    let result = job.run(&mut Txn::with_access(overlay, access, shared), term);
    if let Err(Stop::Abort(fault)) = &result
        && job.may_be_killed()
        && let Some(killers) = shared.running_script.take_killers()
    {
        *final_abort = Some(Box::new(FinalAbort { term, fault: fault.clone(), killers: Some(killers) }));
        overlay.discard();
        return result;
    }
    if let Err(Stop::Abort(fault)) = &result
        && overlay.rerun_reason().is_none()
        && let Some(bytes) = overlay.meter.insufficient_bytes()
    {
        *shortage = Some(Box::new(Shortage::after(shortage.as_deref(), fault.clone(), bytes)));
        return Err(Stop::Rerun(Reason::Memory));
    }
    if let Some(hashes) = overlay.restart_for_sweep() {
        for (database, name) in hashes.iter().filter_map(|key| split_database(key)) {
            Txn::with_access(overlay, access, shared).in_database(database).sweep_fields(name)?;
        }
        return Err(Stop::Rerun(Reason::DueFields));
    }
    if overlay.effects().are_visible() && job.numbered().is_some_and(NumberedRequest::follows_unrecorded) {
        return Err(Stop::Abort(Fault::NO_LEADER));
    }
    if needs_accounting && matches!(result, Ok(_) | Err(Stop::Error(_))) {
        let source = job.numbered().map_or(0, |request| request.id().source);
        overlay.close_balance(&shared.space.senders, ConnectionId { source, number: job.connection() })?;
    }
    result
}

/// Notes that a long run was aborted. Torn reads may have driven the run to its limit, so the job gets one retry if
/// its read set is invalid.
pub(super) fn note_long_abort<J>(task: &mut ScheduledJob<J>, fault: &Fault, term: u64) {
    if task.has_aborted && task.final_abort.is_none() {
        task.final_abort = Some(Box::new(FinalAbort { term, fault: fault.clone(), killers: None }));
    }
    task.has_aborted = true;
}

/// The result of a run that stays in its batch.
pub(super) enum RunResult<O> {
    Reply(Result<O, Fault>),
    /// The run has only removed due fields. The job runs again after the group's entry.
    Swept,
    /// The run has torn reads, so its whole group runs again.
    Torn,
}

impl<O> RunResult<O> {
    fn reply(&self) -> Option<Result<&O, &Fault>> {
        match self {
            RunResult::Reply(reply) => Some(reply.as_ref()),
            RunResult::Swept | RunResult::Torn => None,
        }
    }

    pub(super) fn output(&self) -> Option<&O> {
        self.reply()?.ok()
    }

    fn lacks_leader(&self) -> bool {
        matches!(self, RunResult::Reply(Err(fault)) if fault.lacks_leader())
    }
}

/// A job that has run. Its result is valid if its group commits.
pub(super) struct RanCommand<J: Job> {
    pub(super) client: u64,
    /// `None` once the client was told that the deadline has passed.
    pub(super) task: Option<ScheduledJob<J>>,
    pub(super) result: RunResult<J::Output>,
    pub(super) effects: RunEffects,
    /// See [`Job::is_patient`].
    pub(super) is_patient: bool,
    /// Whether the group's entry records the command's reply.
    pub(super) is_recorded: bool,
    /// Whether the result is the error of SCRIPT KILL.
    is_killed: bool,
}

impl<J: Job> RanCommand<J> {
    /// `earlier` is a cell of the same client's earlier commands in this batch.
    pub(super) fn new(
        client: u64,
        task: ScheduledJob<J>,
        result: RunResult<J::Output>,
        mut effects: RunEffects,
        earlier: Option<usize>,
    ) -> RanCommand<J> {
        let is_patient = task.job.is_patient();
        let is_returned = result.lacks_leader();
        if is_patient && !is_returned {
            // The earlier commands could not be resent if this one were answered before them.
            effects.cell = effects.cell.or(earlier);
        }
        let is_killed = task.is_killed() && !is_returned;
        let mut is_recorded = false;
        match task.job.numbered() {
            Some(request) if is_returned => request.note_returned(),
            // Even after an unrecorded reply: that request had no effect, and gets an error if the link breaks.
            Some(_) if is_killed => is_recorded = true,
            // Only the last run of a job has its reply.
            Some(request) if !effects.runs_again => {
                let bytes = || match result.reply() {
                    Some(Ok(output)) => J::memory(output),
                    Some(Err(fault)) => fault.text.len(),
                    None => 0,
                };
                is_recorded = effects.are_visible() || (effects.cell.is_some() && request.reserve_read(bytes()));
                if !is_recorded {
                    request.note_unrecorded();
                }
            }
            _ => {}
        }
        RanCommand { client, task: Some(task), result, effects, is_patient, is_recorded, is_killed }
    }

    /// Whether the command needs an entry even without changes, because the client's node would otherwise resend.
    pub(super) fn needs_origin(&self) -> bool {
        self.is_recorded && (self.effects.are_visible() || self.is_killed)
    }

    /// Whether the command counts as executed if its entry commits, however late.
    pub(super) fn is_decided_by_entry(&self) -> bool {
        self.effects.changes || self.needs_origin()
    }

    /// Whether the feed must get the command's messages if the entry commits.
    pub(super) fn owes_messages(&self) -> bool {
        self.is_decided_by_entry() && !self.effects.messages.is_empty()
    }

    /// Whether the command is work of the cluster itself, or at most removes what has expired.
    pub(super) fn is_upkeep(&self) -> bool {
        !self.effects.changes || self.task.as_ref().is_some_and(|task| task.job.is_upkeep())
    }

    /// Finishes the command with the outcome of its group, which `is_shared` if it has commands of other clients.
    pub(super) fn finish(self, outcome: &Outcome, is_shared: bool, term: u64, finished: &mut Finished<J>) {
        let Some(task) = self.task else { return };
        let version = if let Outcome::Written { version } = outcome { *version } else { 0 };
        let has_succeeded = matches!(outcome, Outcome::Written { .. } | Outcome::Proceed);
        if version == 0
            && has_succeeded
            && let Some(request) = task.job.numbered()
        {
            request.note_unrecorded();
        }
        if has_succeeded
            && self.is_killed
            && let Some(killers) = task.final_abort.and_then(|abort| abort.killers)
        {
            killers.confirm();
        }
        if has_succeeded && self.effects.has_lost_events {
            warn_of_lost_events();
        }
        let lacks_leader = match outcome {
            Outcome::NotLeader { .. } => true,
            Outcome::Busy(busy) => busy.cause == Cause::Leader,
            _ => has_succeeded && self.result.lacks_leader(),
        };
        let is_partial = task.has_begun && !(lacks_leader && task.job.may_restart());
        let verdict = match self.result {
            RunResult::Reply(Ok(output)) if has_succeeded => {
                JobOutcome::Done { output, version, is_shared, term, messages: self.effects.messages }
            }
            RunResult::Reply(Err(fault)) if has_succeeded && !(is_partial && lacks_leader) => JobOutcome::Error(fault),
            _ => JobOutcome::Failed(match outcome {
                _ if is_partial => Outcome::Unknown(PARTLY),
                // UNKNOWN makes the node of a numbered request ask its log.
                Outcome::Unknown(text) if !self.effects.changes && task.job.numbered().is_none() => {
                    Outcome::Busy((*text).into())
                }
                other => other.clone(),
            }),
        };
        finished.push((task.job, verdict));
    }
}

/// Returns the origins for the entry of these commands. They omit replies that are longer than `bytes_max`, or
/// than `proxied_bytes_max` for a proxy: no receipt brings back the items of its pops.
pub(super) fn origins<J: Job>(
    commands: &[RanCommand<J>],
    bytes_max: usize,
    proxied_bytes_max: usize,
) -> Vec<OriginReplies> {
    let mut recorded = Vec::new();
    for command in commands.iter().filter(|command| command.is_recorded) {
        let job = &command.task.as_ref().expect("it has just run").job;
        let id = job.numbered().expect("only a numbered job is recorded").id();
        let reply = command.result.reply().expect("a sweep is not recorded, and a torn run gets no entry");
        recorded.push((id, job, reply));
    }
    recorded.sort_unstable_by_key(|(id, ..)| (id.source, id.number));
    let mut origins: Vec<OriginReplies> = Vec::new();
    for (id, job, result) in recorded {
        if !origins.last().is_some_and(|origin| origin.takes(id)) {
            origins.push(OriginReplies::new(id));
        }
        let origin = origins.last_mut().expect("one takes the reply");
        if result.is_ok_and(J::is_streamed) {
            origin.omit(id);
        } else {
            origin.push(id, if id.is_proxied() { proxied_bytes_max } else { bytes_max }, |out| job.record(result, out));
        }
    }
    origins
}
