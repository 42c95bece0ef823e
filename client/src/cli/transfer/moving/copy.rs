//! The phases of `move copy`. The source is in charge until the marker is deleted and the target has saved, while the
//! fence holds.

use super::arguments::CopyArguments;
use super::consent::Situation;
use super::fence::{self, Fence};
use super::ledger::Claim;
use super::marker::{self, FenceUse, FoundMarker, Overlap};
use super::mover::{Inquiry, Mover, Round, RoundKind, Setback, Survey};
use super::pause::{Guarded, GuardedFence};
use super::preview;
use super::progress::Progress;
use super::side::Route;
use super::undo::{self, Recipe, Undo};
use crate::cli::exit::Exit;
use crate::cli::json::{self, Object};
use crate::cli::output::{Output, warn_of_star};
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::stop::Stop;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// Rounds begin at most this often, so that a busy key is not copied all the time.
const ROUND_INTERVAL: Duration = Duration::from_millis(50);
/// Without a fence, the writers count as stopped after this time without a write.
const SILENCE: Duration = Duration::from_secs(2);
/// The move fails after so many passes in a row that no round has followed.
const PASSES_MAX: u32 = 10;
const PASS_PAUSE: Duration = Duration::from_millis(500);
/// A cut-over that keeps being put off says why this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// After each overrun, the wait for the next attempt doubles, up to this multiple of `--max-pause`.
const BACKOFF_MAX: u32 = 32;
/// Longer times would overflow a deadline.
const PAUSE_MAX: Duration = Duration::from_secs(86_400);

pub(super) struct Move<'a> {
    pub(super) arguments: &'a CopyArguments,
    pub(super) route: &'a Route,
    pub(super) mover: Box<dyn Mover>,
    pub(super) source: GuardedFence,
    pub(super) progress: Progress,
    pub(super) output: &'a mut Output,
    /// How to undo `--replace`, once the target's keys are saved.
    pub(super) recipe: Option<Recipe>,
}

/// The result of an attempt to cut over.
enum CutOver {
    /// With the time that the last steps took.
    Done(Duration),
    /// The source was not fenced, for this reason.
    PutOff(String),
    /// The source was fenced in vain, for this reason.
    Overrun(String),
}

/// The last write that a round has seen at the source.
struct LastWrite {
    at: Instant,
    key: Option<String>,
}

impl LastWrite {
    fn note(&mut self, round: &Round) {
        if round.written.is_some() && !round.may_be_expiry {
            *self = LastWrite { at: Instant::now(), key: round.written.clone() };
        }
    }
}

fn still_written(key: &str) -> String {
    format!("something still writes the {key}; stop all writers")
}

/// Completes an error from before the first write.
pub(super) fn not_begun(stop: Stop) -> Stop {
    let fence = match stop.exit {
        Exit::Unavailable => {
            "; if an unfinished run has left the source fenced, `apexkv-client move unfence` puts it back in charge"
        }
        _ => "",
    };
    Stop { message: format!("{}. Nothing was changed{fence}", stop.message), ..stop }
}

fn exists(file: &Path) -> Result<bool, Stop> {
    file.try_exists().map_err(|error| Stop::failed(format!("--cut-over-on {}: {error}", file.display())))
}

fn too_slow(round: Round, time: Duration) -> String {
    let largest = round.largest.map(|key| format!(", and copied most for the {key}")).unwrap_or_default();
    round.unfinished.unwrap_or_else(|| {
        format!("a round took {:.2} s{largest}; raise --max-pause to over twice that time", time.as_secs_f64())
    })
}

fn last_round(mover: &mut dyn Mover, deadline: Instant) -> Result<Round, Setback> {
    let mut round = mover.round(RoundKind::Last(deadline))?;
    round.unfinished = mover.judge_sides(Inquiry::Reachable)?.or(round.unfinished);
    Ok(round)
}

impl Move<'_> {
    pub(super) fn run(mut self, mut target_fence: Box<dyn Fence>) -> Result<(), Stop> {
        let ended = self.prepare().map_err(not_begun)?;
        self.begin(&mut *target_fence, &ended)?;
        let result = self.copy().map_err(|stop| self.give_up(stop));
        self.progress.bar.finish_and_clear();
        self.show_recipe();
        self.report(result?);
        Ok(())
    }

    /// Claims the target, ends the moves with these markers, and saves the target's keys.
    fn begin(&mut self, target_fence: &mut dyn Fence, ended: &[FoundMarker]) -> Result<(), Stop> {
        let had_marker = self.mover.marker().value.is_some() || !ended.is_empty();
        let was_fenced = target_fence.is_raised().map_err(|stop| self.give_up(stop))?;
        let is_itself = self.claim_target(target_fence, was_fenced).map_err(|stop| self.give_up(stop))?;
        if is_itself {
            self.mover.delete_marker()?;
            return Err(Stop::failed(
                "the URL leads to the cluster itself; --endpoints names the cluster, and the URL the other server",
            ));
        }
        // A move that is still running would change keys after they are saved.
        for marker in ended {
            self.mover.end_other_move(marker).map_err(|stop| self.give_up(stop))?;
        }
        let Err(stop) = self.save_target() else { return Ok(()) };
        // No key has changed yet, and a marker would declare the target's data incomplete.
        if had_marker || self.mover.delete_marker().is_err() {
            return Err(self.give_up(stop));
        }
        if was_fenced {
            target_fence.raise()?;
            target_fence.raise_on_replicas()?;
        }
        Err(not_begun(stop))
    }

    fn save_target(&mut self) -> Result<(), Stop> {
        if !self.arguments.replace {
            return Ok(());
        }
        let mut undo = Undo::default();
        self.repeat(|mover| mover.save_target(&mut undo))?;
        self.recipe = undo.finish(self.route, &self.arguments.scope.login)?;
        self.show_recipe();
        if let Some(caveat) = undo.caveat() {
            self.progress.ask(&caveat, self.route.target.patience())?;
            self.progress.add_caveat(caveat);
        }
        Ok(())
    }

    /// Repeats a scan of the target that a lost connection or a compaction has ended.
    fn repeat<T>(&mut self, mut scan: impl FnMut(&mut dyn Mover) -> Result<T, Setback>) -> Result<T, Stop> {
        for _ in 1..PASSES_MAX {
            match scan(&mut *self.mover) {
                Err(Setback::NewPass(_)) => thread::sleep(PASS_PAUSE),
                result => return result.map_err(Setback::into_stop),
            }
        }
        scan(&mut *self.mover).map_err(Setback::into_stop)
    }

    fn show_recipe(&mut self) {
        if let Some(text) = self.recipe.as_ref().map(|recipe| recipe.text.clone()) {
            self.note(&text);
        }
    }

    /// Prints the end of a finished move.
    fn report(&mut self, pause: Option<Duration>) {
        let Route { source, target, .. } = self.route;
        let moved = self.mover.ledger().count(Claim::Written);
        let kept = self.mover.ledger().count(Claim::Kept);
        if kept > 0 {
            self.note(&format!("Kept {} that other clients have written to {target} during the move.", keys(kept)));
        }
        let caveats = self.progress.caveats();
        for caveat in &caveats {
            self.progress.warn(caveat);
        }
        let mut details = Object::new();
        if let Some(pause) = pause {
            details.insert("pause_ms".to_owned(), (pause.as_millis() as u64).into());
        }
        details.insert("keys".to_owned(), moved.into());
        details.insert("kept".to_owned(), kept.into());
        details.insert("caveats".to_owned(), caveats.into());
        let text = match pause {
            None => {
                format!("{target} has a copy of {source}. If nothing has written meanwhile, switch the applications")
            }
            Some(_) if self.arguments.no_fence => {
                format!("{target} is in charge. Switch the applications to it; this run has not fenced {source}")
            }
            Some(pause) => format!(
                "{target} is in charge, after a cut-over of {:.2} s. Switch the applications to it; {source} refuses writes",
                pause.as_secs_f64()
            ),
        };
        self.announce("done", &format!("{text}. Copied {}", keys(moved)), details);
    }

    /// Makes all checks, and says what the move will do. Returns the markers of the moves that it replaces.
    fn prepare(&mut self) -> Result<Vec<FoundMarker>, Stop> {
        let Route { source, scope, .. } = self.route;
        let file = self.arguments.cut_over_on.as_deref();
        let fences = self.planned_fence() == FenceUse::Planned;
        let is_resumed = self.mover.marker().has_same_origin();
        let source_is_fenced = self.source.fence.is_raised()?;
        let owes_fence = source_is_fenced && self.mover.marker().is_in_cut_over();
        self.source.is_owed = owes_fence;
        self.mover.marker().fence = if owes_fence { FenceUse::Raised } else { self.planned_fence() };
        if is_resumed && source_is_fenced {
            let restart = if owes_fence { "the move starts again, or until " } else { "" };
            self.progress.warn(&format!("{source} is fenced: writes fail until {restart}{}", source.unfence_command()));
        }
        let mut survey = self.mover.survey(file.is_some())?;
        let mut ended = Vec::from_iter(survey.target_markers.extract_if(.., |marker| undo::is_being_undone(marker)));
        if survey.source_keys == 0 {
            warn_of_star(&scope.prefix);
        }
        let may_replace = self.arguments.replace;
        let cut_over_file_exists = file.map_or(Ok(false), exists)?;
        let situation = Situation {
            survey: &survey,
            may_replace,
            fences,
            cut_over_file_exists,
            source_is_fenced,
            owes_fence,
            is_resumed,
        };
        if let Some(refusal) = situation.refusal() {
            return Err(Stop::failed(refusal.explain(self.route)));
        }
        if fences {
            self.prepare_fence()?;
        }
        if let Some(side_effects) = &survey.side_effects {
            self.note(side_effects);
        }
        // A question would lengthen the outage behind an owed fence, and the first run has asked.
        if !owes_fence {
            self.ask(&survey, is_resumed)?;
        }
        self.progress.check_interrupt()?;
        ended.extend(survey.target_markers.into_iter().filter(|marker| marker.overlap == Overlap::Within));
        Ok(ended)
    }

    /// Asks the user, if the command may be a mistake.
    fn ask(&mut self, survey: &Survey, is_resumed: bool) -> Result<(), Stop> {
        let mut doubts = Vec::new();
        if survey.target_keys > 0 && !is_resumed {
            doubts.push(self.repeat(|mover| mover.preview())?.describe(self.route));
        }
        if survey.source_keys == 0 {
            let databases = self.mover.used_databases()?;
            if !databases.is_empty() {
                doubts.push(preview::empty_scope(self.route, &databases));
            }
        }
        if survey.is_source_about_to_evict {
            let source = &self.route.source;
            doubts.push(format!("Reading {source} may make it evict keys, unless you raise its maxmemory"));
        }
        if doubts.is_empty() { Ok(()) } else { self.progress.ask(&doubts.join(". "), self.route.target.patience()) }
    }

    /// Writes the marker, and lifts the fences of earlier runs. Returns whether the source shows the marker, and so is
    /// the target itself.
    fn claim_target(&mut self, fence: &mut dyn Fence, is_fenced: bool) -> Result<bool, Stop> {
        let has_lifted = if is_fenced { fence.lift()? } else { fence.lift_on_replicas()? };
        if has_lifted {
            self.note(&format!("Lifted the fence of {}.", self.route.target));
        }
        let was_in_cut_over = self.mover.marker().is_in_cut_over();
        self.mover.write_marker()?;
        if was_in_cut_over && !self.source.is_owed {
            self.source.fence.lift_on_replicas()?;
        }
        self.lift_fence()?;
        Ok(self.mover.marker_at_source()? == self.mover.marker().value)
    }

    fn prepare_fence(&mut self) -> Result<(), Stop> {
        match (self.route.source.is_etcd(), self.arguments.fence_by_alarm) {
            (true, false) => {
                return Err(Stop::failed(
                    "etcd has no harmless fence. Add --no-fence, and stop all writers before you create the file; or add \
                     --fence-by-alarm, whose side effects `move check` lists",
                ));
            }
            (false, true) => return Err(Stop::usage("only an etcd has alarms: leave out --fence-by-alarm")),
            _ => {}
        }
        if let Some(obstacle) = self.source.fence.probe()? {
            return Err(Stop::failed(fence::impossible(&obstacle)));
        }
        let announcement = fence::announcement(&mut *self.source.fence, self.route)?;
        self.note(&announcement);
        Ok(())
    }

    /// Makes passes until one leads to the end. Returns the time of the cut-over, if there is one.
    fn copy(&mut self) -> Result<Option<Duration>, Stop> {
        let mut passes = 0;
        loop {
            self.announce("copying", &format!("from {} to {}", self.route.source, self.route.target), Object::new());
            passes += 1;
            let result = match &self.arguments.cut_over_on {
                Some(file) => self.follow(file, &mut passes).map(Some),
                None => self.copy_once().map(|()| None),
            };
            match result {
                Ok(pause) => return Ok(pause),
                Err(Setback::Stop(stop)) => return Err(stop),
                Err(Setback::NewPass(reason)) if passes == PASSES_MAX => {
                    return Err(Stop::failed(format!(
                        "{PASSES_MAX} passes in a row have failed, the last because {reason}"
                    )));
                }
                Err(Setback::NewPass(reason)) => self.progress.warn(&format!("copying all keys again: {reason}")),
            }
            self.lift_fence()?;
            thread::sleep(PASS_PAUSE * passes);
        }
    }

    fn copy_once(&mut self) -> Result<(), Setback> {
        self.mover.pass(false)?;
        // The cluster may take two timeouts to redeliver an item that a stopped worker has popped.
        let deadline = Instant::now() + self.route.source.patience().min(PAUSE_MAX);
        let round = self.mover.round(RoundKind::Last(deadline))?;
        if let Some(key) = round.written {
            self.progress.add_caveat(format!(
                "the {key} has changed during the copy, which lacks any later writes; --cut-over-on follows them"
            ));
        }
        if let Some(reason) = round.unfinished {
            return Err(Stop::failed(format!("{reason}; stop the writers, or use --cut-over-on")).into());
        }
        let mut next_warning = Instant::now();
        while let Some(reason) = self.finish_unfenced(Inquiry::All)? {
            self.warn_of_delay(&reason, &mut next_warning);
            self.progress.check_interrupt()?;
            thread::sleep(PASS_PAUSE);
        }
        Ok(())
    }

    fn warn_of_delay(&self, reason: &str, next_warning: &mut Instant) {
        if Instant::now() >= *next_warning {
            self.progress.warn(&format!("the cut-over waits: {reason}"));
            *next_warning = Instant::now() + WARNING_INTERVAL;
        }
    }

    /// Makes a pass and then rounds, until a cut-over succeeds. Resets `passes` once it has caught up.
    fn follow(&mut self, file: &Path, passes: &mut u32) -> Result<Duration, Setback> {
        self.mover.pass(true)?;
        let mut copied_until = Instant::now();
        self.mover.round(RoundKind::Ordinary)?;
        *passes = 0;
        let first_step = if self.arguments.no_fence { "stop all writers and " } else { "" };
        self.announce(
            "following",
            &format!("to cut over, {first_step}create the file {}", file.display()),
            Object::new(),
        );
        let mut next_attempt = Instant::now();
        let mut next_warning = Instant::now();
        let mut backoff = 1;
        let mut last_write = LastWrite { at: Instant::now(), key: None };
        let mut requested_at = None;
        loop {
            let began = Instant::now();
            let is_requested = exists(file)?;
            let round = self.mover.round(if is_requested { RoundKind::Ordinary } else { RoundKind::Paced })?;
            self.progress.show_lag(copied_until.elapsed(), round.announced, round.resting);
            self.progress.check_interrupt()?;
            copied_until = began;
            last_write.note(&round);
            requested_at = is_requested.then(|| requested_at.unwrap_or_else(Instant::now));
            if self.arguments.no_fence && last_write.at.elapsed() < SILENCE {
                if let Some(key) = &last_write.key
                    && requested_at.is_some_and(|at| at < last_write.at)
                {
                    self.warn_of_delay(&still_written(key), &mut next_warning);
                }
            } else if is_requested && began >= next_attempt {
                let attempt = match self.mover.judge_sides(Inquiry::All)? {
                    Some(reason) => {
                        next_attempt = Instant::now() + PASS_PAUSE;
                        CutOver::PutOff(reason)
                    }
                    None if self.arguments.no_fence => self.cut_over_unfenced(&mut last_write)?,
                    None => self.cut_over()?,
                };
                match attempt {
                    CutOver::Done(pause) => return Ok(pause),
                    CutOver::PutOff(reason) => self.warn_of_delay(&reason, &mut next_warning),
                    CutOver::Overrun(reason) => {
                        self.lift_fence()?;
                        self.progress.check_interrupt()?;
                        self.progress
                            .warn(&format!("the source takes writes again, and the cut-over is tried later: {reason}"));
                        backoff = BACKOFF_MAX.min(2 * backoff);
                        next_attempt = Instant::now() + self.max_pause() * backoff;
                    }
                }
            }
            thread::sleep(ROUND_INTERVAL.saturating_sub(began.elapsed()));
        }
    }

    fn max_pause(&self) -> Duration {
        self.arguments.max_pause.min(PAUSE_MAX)
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.max_pause()
    }

    fn cut_over(&mut self) -> Result<CutOver, Setback> {
        let began = Instant::now();
        let rehearsal = self.mover.round(RoundKind::Rehearsal)?;
        if began.elapsed() > self.max_pause() / 2 {
            return Ok(CutOver::PutOff(too_slow(rehearsal, began.elapsed())));
        }
        if self.source.fence.is_raised()? {
            return Err(Stop::failed(format!(
                "something else has fenced {}, and could lift that fence at any time",
                self.route.source
            ))
            .into());
        }
        self.mover.marker().fence = FenceUse::Raised;
        self.mover.write_marker()?;
        self.source.is_owed = true;
        // The replicas come first, so that a slow replica does not lengthen the pause.
        if !self.source.fence.raise_on_replicas()?.is_empty() {
            self.mover.round(RoundKind::Ordinary)?;
        }
        let began = Instant::now();
        let deadline = self.deadline();
        let progress = self.progress.clone();
        let is_interrupted = || progress.check_interrupt().is_err();
        self.source.fence.raise()?;
        self.require_fence()?;
        if Instant::now() >= deadline {
            return Ok(CutOver::Overrun("raising the fence took all of --max-pause".to_owned()));
        }
        let (round, guarded) =
            self.source.guard(deadline, is_interrupted, || Ok(last_round(&mut *self.mover, deadline)))?;
        let round = round?;
        if guarded != Guarded::InTime || round.unfinished.is_some() {
            return Ok(CutOver::Overrun(too_slow(round, began.elapsed())));
        }
        self.require_fence()?;
        let ((), guarded) = self.source.guard(deadline, is_interrupted, || self.mover.delete_marker())?;
        match guarded {
            Guarded::InTime => {}
            Guarded::Lifted => return Ok(CutOver::Overrun(too_slow(round, began.elapsed()))),
            // The move has looked finished meanwhile, so the applications may have switched.
            Guarded::Suspended => self.require_fence().map_err(|stop| Stop { status: marker::LOST, ..stop })?,
        }
        if let Some(reason) = self.secure_target()? {
            return Ok(CutOver::Overrun(reason));
        }
        self.require_fence()?;
        self.report_replicas()?;
        Ok(CutOver::Done(began.elapsed()))
    }

    /// Follows the deletion of the marker, and is outside `--max-pause`, or a large Redis would never finish. Returns why
    /// the move is not finished after all.
    fn secure_target(&mut self) -> Result<Option<String>, Stop> {
        let caveats = self.mover.make_durable()?;
        let objection = self.mover.judge_sides(Inquiry::Reachable)?;
        if objection.is_none() {
            for caveat in caveats.into_iter().chain(self.mover.caveats()) {
                self.progress.add_caveat(caveat);
            }
        }
        Ok(objection)
    }

    /// Also fences a replica that has joined during the pause.
    fn report_replicas(&mut self) -> Result<(), Stop> {
        let source = &self.route.source;
        let mut fenced = Vec::new();
        for (address, result) in self.source.fence.raise_on_replicas()? {
            match result {
                Ok(()) => fenced.push(address),
                Err(reason) => self.progress.add_caveat(format!(
                    "the replica {address} is not fenced, and takes writes after a failover ({reason}). Stop it before {source}"
                )),
            }
        }
        if !fenced.is_empty() {
            self.note(&format!(
                "These replicas are fenced too: {}. If Sentinel promotes one, it stores the fence in that replica's settings file.",
                fenced.join(", ")
            ));
        }
        Ok(())
    }

    /// Finishes a move without a fence, or returns why it must wait.
    fn finish_unfenced(&mut self, inquiry: Inquiry) -> Result<Option<String>, Stop> {
        if let Some(reason) = self.mover.judge_sides(inquiry)? {
            return Ok(Some(reason));
        }
        self.mover.delete_marker()?;
        let objection = self.secure_target();
        if matches!(objection, Ok(None)) {
            if self.mover.has_late_writes().unwrap_or(true) {
                self.progress.add_caveat("the source may have been written to after the last round; `move verify` shows what the target lacks");
            }
            return objection;
        }
        let restored = self.mover.write_marker();
        let objection = objection?;
        restored.map(|()| objection)
    }

    fn require_fence(&mut self) -> Result<(), Stop> {
        if self.source.fence.holds()? {
            return Ok(());
        }
        Err(Stop::failed(format!(
            "{} takes writes in spite of the fence: something has changed its settings",
            self.route.source
        )))
    }

    /// The user has promised that the writers are stopped. The rounds notice at least the busy ones.
    fn cut_over_unfenced(&mut self, last_write: &mut LastWrite) -> Result<CutOver, Setback> {
        let began = Instant::now();
        thread::sleep(ROUND_INTERVAL);
        let round = self.mover.round(RoundKind::Last(self.deadline()))?;
        last_write.note(&round);
        if let Some(reason) = round.written.as_deref().map(still_written).or(round.unfinished) {
            return Ok(CutOver::PutOff(reason));
        }
        Ok(self.finish_unfenced(Inquiry::Reachable)?.map_or_else(|| CutOver::Done(began.elapsed()), CutOver::PutOff))
    }

    fn lift_fence(&mut self) -> Result<(), Stop> {
        if !self.source.is_owed {
            return Ok(());
        }
        self.source.release(|| self.mover.write_marker())?;
        self.mover.marker().fence = self.planned_fence();
        self.mover.write_marker()
    }

    fn planned_fence(&self) -> FenceUse {
        if self.arguments.cut_over_on.is_some() && !self.arguments.no_fence {
            FenceUse::Planned
        } else {
            FenceUse::Never
        }
    }

    /// Lifts the fence, and adds to an error which side is in charge and what to do next.
    fn give_up(&mut self, mut stop: Stop) -> Stop {
        let Route { source, target, .. } = self.route;
        if stop.status != marker::LOST
            && let Err(later) = self.lift_fence()
            && later.status == marker::LOST
        {
            stop = later;
        }
        let fence = if self.source.is_owed {
            format!(" (if it refuses writes, run {})", source.unfence_command())
        } else {
            String::new()
        };
        let advice = if stop.status == marker::LOST {
            format!(
                "If another run exits with 0, {target} is in charge: stop {source} then. Otherwise {source} is still in charge{fence}"
            )
        } else {
            format!(
                "Do not switch the applications: {source} is still in charge{fence}, and {target} has an incomplete \
                 copy. Remove the cause, and run this command again with --replace, which also saves and deletes \
                 the keys that others have written within its scope. But if the source has lost its data, \
                 back that copy up first"
            )
        };
        Stop { message: format!("{}. {advice}", stop.message), ..stop }
    }

    /// Prints a change of phase at once. Ignores errors: a closed pipe must not end a move.
    fn announce(&mut self, phase: &str, text: &str, details: Object) {
        let mut object = json::object(true, "OK");
        object.insert("phase".to_owned(), phase.into());
        object.extend(details);
        if let Some(recipe) = &self.recipe {
            object.insert("undo_file".to_owned(), recipe.file.clone().into());
            object.insert("undo_commands".to_owned(), recipe.commands.clone().into());
        }
        let output = &mut *self.output;
        self.progress.bar.suspend(|| {
            let _ = if output.is_json() { output.object(object) } else { output.line(&format!("{phase}: {text}")) };
            let _ = output.flush();
        });
    }

    fn note(&mut self, text: &str) {
        // Ignore errors: a closed pipe must not end a move.
        let _ = self.progress.bar.suspend(|| self.output.note(text));
    }
}
