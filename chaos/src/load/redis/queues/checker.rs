//! Records what happens to each job of one queue, and checks it. No I/O. Times are microseconds since the start of the
//! run.
//!
//! * Every acknowledged job is delivered, and none that was refused, never pushed or altered.
//! * A producer's jobs leave the queue in order: a job's pop does not return before the pop of an earlier job was sent.
//! * With BLMOVE, a job leaves the queue once, and stays in its consumer's processing list until LREM removes it.
//! * With BRPOP and redelivery, a fault may repeat or delay a job. These are [`Anomaly`]s, for which the caller must
//!   find a fault.
//! * Through the proxy there is no redelivery, so no fault explains an anomaly.

use super::findings::{Anomaly, JobCounts};
use super::losses::{self, FailedPop, JudgedLosses, Loss};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// How long after a pop's reply its node may still be removing the receipt, in microseconds. A fault in this time
/// repeats the job.
const RECEIPT_REMOVAL: u64 = 1_000_000;
/// Maximum anomalies kept. A fault causes a few, a bug one for each job.
const ANOMALIES_MAX: usize = 100_000;
/// How much of an unrecognized job a message shows.
const SHOWN_CHARS: usize = 40;

/// How consumers take jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pop {
    Blmove,
    Brpop,
}

impl Pop {
    pub(super) fn command(self) -> &'static str {
        match self {
            Pop::Blmove => "BLMOVE",
            Pop::Brpop => "BRPOP",
        }
    }
}

/// The outcome of a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pushed {
    Acknowledged,
    Refused,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct JobId {
    pub(super) producer: usize,
    pub(super) number: usize,
}

impl JobId {
    /// Returns the job as it is stored. Every 64th is too large for an inline list.
    pub(super) fn payload(self) -> String {
        let padding = if self.number % 64 == 63 { 3_000 } else { self.number * 37 % 200 };
        let letter = char::from(b'a' + (self.number % 26) as u8);
        format!("{}:{}:{}", self.producer, self.number, letter.to_string().repeat(padding))
    }

    fn parse(payload: &str) -> Option<JobId> {
        let mut numbers = payload.split(':').map(str::parse);
        Some(JobId { producer: numbers.next()?.ok()?, number: numbers.next()?.ok()? })
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "job {} of producer {}", self.number, self.producer + 1)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JobStage {
    /// No consumer has seen the job.
    Queued,
    /// It must be in the processing list of this consumer.
    Held(usize),
    /// Its consumer has sent an LREM with an unknown outcome.
    MaybeRemoved(usize),
    Done,
}

#[derive(Debug)]
struct Job {
    pushed: Pushed,
    sent: u64,
    stage: JobStage,
    /// From the request to the reply of the first pop that returned it.
    popped: Option<Range<u64>>,
}

impl Job {
    fn is_undelivered(&self) -> bool {
        self.pushed == Pushed::Acknowledged && self.stage == JobStage::Queued
    }
}

#[derive(Debug)]
pub(super) struct JobChecker {
    pop: Pop,
    /// Whether a job may return to the queue.
    has_redelivery: bool,
    /// The jobs of each producer, by number.
    jobs: Vec<Vec<Job>>,
    /// For each consumer, the BLMOVEs without a reply that no job accounts for yet.
    unanswered: BTreeMap<usize, u64>,
    /// Only of BRPOP.
    failed_pops: Vec<FailedPop>,
    counts: JobCounts,
    anomalies: Vec<Anomaly>,
}

impl JobChecker {
    pub(super) fn new(pop: Pop, producers: usize) -> JobChecker {
        let jobs = (0..producers).map(|_| Vec::new()).collect();
        JobChecker {
            pop,
            has_redelivery: pop == Pop::Brpop,
            jobs,
            unanswered: BTreeMap::new(),
            failed_pops: Vec::new(),
            counts: JobCounts::default(),
            anomalies: Vec::new(),
        }
    }

    pub(super) fn without_redelivery(self) -> JobChecker {
        JobChecker { has_redelivery: false, ..self }
    }

    /// Creates the jobs of a push before it is sent, because a consumer may get them before the producer gets its
    /// reply.
    pub(super) fn create(&mut self, producer: usize, count: usize, now: u64) -> Vec<JobId> {
        let jobs = &mut self.jobs[producer];
        jobs.extend((0..count).map(|_| Job {
            pushed: Pushed::Unknown,
            sent: now,
            stage: JobStage::Queued,
            popped: None,
        }));
        (jobs.len() - count..jobs.len()).map(|number| JobId { producer, number }).collect()
    }

    pub(super) fn pushed(&mut self, ids: &[JobId], outcome: Pushed) {
        for id in ids {
            self.jobs[id.producer][id.number].pushed = outcome;
        }
    }

    pub(super) fn saw_length(&mut self, length: u64) {
        self.counts.longest = self.counts.longest.max(length);
    }

    /// Records a BLMOVE that may have taken a job from the queue without telling the consumer.
    pub(super) fn pop_unanswered(&mut self, consumer: usize) {
        *self.unanswered.entry(consumer).or_default() += 1;
    }

    pub(super) fn brpop_failed(&mut self, pop: FailedPop) {
        self.failed_pops.push(pop);
    }

    /// Counts a BRPOP that has timed out. `got_job` says whether a job arrived afterwards.
    pub(super) fn brpop_timed_out(&mut self, got_job: bool) {
        self.counts.timeouts += 1;
        self.counts.late += u64::from(got_job);
    }

    fn identify(&self, payload: &str) -> Result<JobId, String> {
        let exists = |id: &JobId| {
            self.jobs.get(id.producer).is_some_and(|jobs| id.number < jobs.len()) && id.payload() == payload
        };
        JobId::parse(payload)
            .filter(exists)
            .ok_or_else(|| format!("{payload:.SHOWN_CHARS$} was delivered, but never pushed"))
    }

    /// Records that a pop, which lasted for `time`, returned a job.
    pub(super) fn popped(&mut self, consumer: usize, payload: &str, time: Range<u64>) -> Result<(), String> {
        let id = self.identify(payload)?;
        let job = &mut self.jobs[id.producer][id.number];
        if job.stage == JobStage::Queued {
            job.stage = if self.pop == Pop::Blmove { JobStage::Held(consumer) } else { JobStage::Done };
            job.popped = Some(time);
            return Ok(());
        }
        self.counts.repeated += 1;
        let first = job.popped.clone().unwrap_or(time);
        self.anomaly(format!("{id} left the queue twice"), first.start..first.end + RECEIPT_REMOVAL)
    }

    /// Keeps an anomaly, or fails with it if nothing can explain it.
    fn anomaly(&mut self, text: String, during: Range<u64>) -> Result<(), String> {
        if !self.has_redelivery {
            return Err(text);
        }
        if self.anomalies.len() < ANOMALIES_MAX {
            self.anomalies
                .push(Anomaly { text, during: Duration::from_micros(during.start)..Duration::from_micros(during.end) });
        }
        Ok(())
    }

    /// Records that a consumer found a job in its processing list.
    pub(super) fn found(&mut self, consumer: usize, payload: &str) -> Result<(), String> {
        let id = self.identify(payload)?;
        let job = &mut self.jobs[id.producer][id.number];
        match job.stage {
            JobStage::Queued => {
                job.stage = JobStage::Held(consumer);
                let unanswered = self.unanswered.entry(consumer).or_default();
                if *unanswered == 0 {
                    return Err(format!("{id} was moved by a BLMOVE that did not return it"));
                }
                *unanswered -= 1;
                Ok(())
            }
            JobStage::Held(holder) | JobStage::MaybeRemoved(holder) if holder == consumer => {
                self.counts.repeated += 1;
                Ok(())
            }
            JobStage::Held(_) | JobStage::MaybeRemoved(_) => Err(format!("{id} was moved to two processing lists")),
            JobStage::Done => Err(format!("{id} is in a processing list after LREM removed it")),
        }
    }

    /// Records how many copies of a job an LREM removed; `None` if its outcome is unknown.
    pub(super) fn removed(&mut self, payload: &str, count: Option<u64>) -> Result<(), String> {
        let id = self.identify(payload)?;
        let job = &mut self.jobs[id.producer][id.number];
        let Some(copies) = count else {
            if let JobStage::Held(holder) = job.stage {
                job.stage = JobStage::MaybeRemoved(holder);
            }
            return Ok(());
        };
        let was_held = matches!(job.stage, JobStage::Held(_));
        job.stage = JobStage::Done;
        match copies {
            0 if was_held => Err(format!("{id} vanished from its processing list")),
            0 | 1 => Ok(()),
            _ => Err(format!("{id} was in its processing list {copies} times")),
        }
    }

    fn all(&self) -> impl Iterator<Item = (JobId, &Job)> {
        let producers = self.jobs.iter().enumerate();
        producers.flat_map(|(producer, jobs)| {
            jobs.iter().enumerate().map(move |(number, job)| (JobId { producer, number }, job))
        })
    }

    fn undelivered(&self) -> impl Iterator<Item = JobId> {
        self.all().filter(|(_, job)| job.is_undelivered()).map(|(id, _)| id)
    }

    /// Returns whether every acknowledged job has been delivered.
    pub(super) fn is_complete(&self) -> bool {
        self.undelivered().next().is_none()
    }

    /// Judges the undelivered jobs. They are lost only if the queue has been drained.
    pub(super) fn losses(&self) -> JudgedLosses {
        let mut lost = Vec::new();
        for (producer, jobs) in self.jobs.iter().enumerate() {
            let mut overtaken_at: Option<u64> = None;
            for (number, job) in jobs.iter().enumerate().rev() {
                if job.is_undelivered() {
                    lost.push(Loss { job: JobId { producer, number }.to_string(), pushed_at: job.sent, overtaken_at });
                } else if let Some(popped) = &job.popped {
                    overtaken_at = Some(overtaken_at.unwrap_or(u64::MAX).min(popped.end));
                }
            }
        }
        losses::judge(lost, &self.failed_pops)
    }

    /// Checks the whole history. `is_drained` says that the queue and the processing lists were found empty at the end.
    pub(super) fn finish(mut self, is_drained: bool) -> (JobCounts, Vec<String>, Vec<Anomaly>) {
        let count = |wanted: fn(&Job) -> bool| self.all().filter(|(_, job)| wanted(job)).count() as u64;
        let mut counts = JobCounts {
            acknowledged: count(|job| job.pushed == Pushed::Acknowledged),
            unknown: count(|job| job.pushed == Pushed::Unknown),
            delivered: count(|job| job.stage != JobStage::Queued),
            ..self.counts
        };
        let first = |wanted: fn(&Job) -> bool| self.all().find(|(_, job)| wanted(job)).map(|(id, _)| id);
        let mut violations = Vec::new();
        if let Some(id) = first(|job| job.pushed == Pushed::Refused && job.stage != JobStage::Queued) {
            violations.push(format!("{id} was delivered, although its push was refused"));
        }
        if is_drained {
            counts.lost = self.undelivered().count() as u64;
            violations.extend(self.losses().violations);
            if let Some(id) = first(|job| matches!(job.stage, JobStage::Held(_))) {
                violations.push(format!("{id} vanished from its processing list"));
            }
        }
        for (text, during) in self.overtaken() {
            if let Err(violation) = self.anomaly(text, during) {
                violations.push(violation);
                break;
            }
        }
        (counts, violations, self.anomalies)
    }

    /// Describes each job that a later one overtook, with the time in which a lost pop would explain that. A push with
    /// an unknown outcome may take effect late, so anything may overtake it.
    fn overtaken(&self) -> Vec<(String, Range<u64>)> {
        let mut overtaken = Vec::new();
        for (producer, jobs) in self.jobs.iter().enumerate() {
            // The first reply that had one of the later jobs, and that job's number.
            let mut first_reply = (u64::MAX, 0);
            for (number, job) in jobs.iter().enumerate().rev() {
                let Some(popped) = &job.popped else { continue };
                let (returned, later) = first_reply;
                if job.pushed == Pushed::Acknowledged && returned < popped.start {
                    overtaken.push((
                        format!("{} was overtaken by its job {later}", JobId { producer, number }),
                        job.sent..returned,
                    ));
                }
                first_reply = first_reply.min((popped.end, number));
            }
        }
        overtaken
    }
}

#[cfg(test)]
mod tests;
