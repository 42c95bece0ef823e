//! Checks two guarantees on a scratch cluster, after the faults and the load have ended:
//!
//! 1. Every node catches up without an operator.
//! 2. Whenever STATUS says that N voters may fail, killing N voters leaves a writable cluster writable.

mod decisions;

use crate::cluster::disks::DISK_BYTES;
use crate::cluster::scratch::{READY_TIMEOUT, ScratchCluster};
use crate::cluster::status::{find_leader, leader_among, query_all};
use crate::error::Error;
use crate::load::ballast::Ballast;
use crate::load::healing::{HealingFindings, HealingViolation};
use crate::load::session::{LoadSettings, client};
use crate::screen::short_time;
use crate::stop::Stop;
use decisions::{LastingFault, laggards, require_full_margin, victims};
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(20);
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that STATUS may take to reflect a silent fault: a link closes after 5 s, and stats are valid for 3 s.
const NOTICE_TIME: Duration = Duration::from_secs(8);
/// A shorter run does not spend [`NOTICE_TIME`] on a lasting fault.
const LASTING_FAULT_FROM: Duration = Duration::from_secs(20);
/// The live data on a small disk.
const BALLAST_BYTES: u64 = DISK_BYTES * 60 / 100;
/// The writes of ballast between two looks at the leader's log.
const BALLAST_STEP: u64 = 16;

/// Why the checks end early.
enum Halt {
    /// By Ctrl-C.
    Interrupted,
    Failed(Error),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Halt {
        Halt::Failed(error)
    }
}

/// Fills small disks before a run. Returns `None` after Ctrl-C.
pub(super) fn fill_disks(
    scratch: &mut ScratchCluster,
    settings: &LoadSettings,
    stop: &Stop,
) -> Result<Option<Ballast>, Error> {
    let mut ballast = Ballast::new(settings, BALLAST_BYTES);
    match HealingDrill::new(scratch, settings, stop).retry(|| ballast.fill()) {
        Ok(None) => Ok(Some(ballast)),
        Ok(Some(failure)) => Err(Error::Failed(format!("the small disks could not be filled: {failure}"))),
        Err(Halt::Interrupted) => Ok(None),
        Err(Halt::Failed(error)) => Err(error),
    }
}

pub(super) struct HealingDrill<'a> {
    scratch: &'a mut ScratchCluster,
    settings: &'a LoadSettings,
    stop: &'a Stop,
    /// Whether a node was seen to run a release without the two guarantees.
    has_old_node: bool,
    /// Whether a node has failed to catch up.
    has_stuck_node: bool,
    findings: HealingFindings,
}

impl<'a> HealingDrill<'a> {
    pub(super) fn new(scratch: &'a mut ScratchCluster, settings: &'a LoadSettings, stop: &'a Stop) -> HealingDrill<'a> {
        HealingDrill {
            scratch,
            settings,
            stop,
            has_old_node: false,
            has_stuck_node: false,
            findings: HealingFindings::default(),
        }
    }

    /// Runs the checks after a run of this `duration`, and leaves no fault in place. A cluster on small disks has a
    /// `ballast`. Returns the findings even on failure. Fails if a node exits unexpectedly.
    pub(super) fn run(mut self, duration: Duration, ballast: Option<Ballast>) -> (HealingFindings, Result<(), Error>) {
        match self.check_all(duration, ballast) {
            Ok(()) => {}
            Err(Halt::Interrupted) => self.skip("the remaining checks of healing: interrupted by Ctrl-C"),
            Err(Halt::Failed(error)) => {
                self.skip("the remaining checks of healing: the run failed");
                return (self.findings, Err(error));
            }
        }
        (self.findings, Ok(()))
    }

    fn check_all(&mut self, duration: Duration, mut ballast: Option<Ballast>) -> Result<(), Halt> {
        let mut stuck = self.catch_up("the faults")?;
        if stuck.is_none()
            && let Some(ballast) = &mut ballast
        {
            self.outrun_follower(ballast)?;
            stuck = self.catch_up("that absence")?;
        }
        if self.has_old_node {
            self.skip("the margin: a node is older than 0.5.0");
            // On ample disks, the nodes of every release catch up.
            if ballast.is_some() {
                self.skip("catching up on small disks: a node is older than 0.5.0");
                self.findings.lines.extend(stuck.take().unwrap_or_default());
            }
            self.report_stuck(stuck);
        } else if stuck.is_some() {
            self.report_stuck(stuck);
            // The stuck node is a lasting fault.
            self.check_margin(&LastingFault::default())?;
        } else {
            self.check_margins(duration)?;
        }
        match &mut ballast {
            Some(ballast) => self.check_ballast(ballast),
            None => Ok(()),
        }
    }

    /// Repeats `attempt` until it succeeds. Returns the last failure if the time is up first.
    fn retry<F>(&mut self, mut attempt: impl FnMut() -> Result<(), F>) -> Result<Option<F>, Halt> {
        let began = Instant::now();
        while !self.stop.is_requested() {
            self.scratch.check_alive()?;
            let failure = attempt().err();
            if failure.is_none() || began.elapsed() > self.settings.patience.max(READY_TIMEOUT) {
                return Ok(failure);
            }
            self.stop.wait(POLL);
        }
        Err(Halt::Interrupted)
    }

    /// Waits until all nodes have caught up after `event`. Otherwise describes the stuck nodes.
    fn catch_up(&mut self, event: &str) -> Result<Option<Vec<String>>, Halt> {
        let endpoints = self.scratch.endpoints();
        let began = Instant::now();
        let mut target = None;
        let mut has_old_node = false;
        let stuck = self.retry(|| {
            let statuses = query_all(&endpoints);
            has_old_node |= statuses.iter().flatten().any(|status| !status.can_heal);
            // Later writes, such as expiries, do not move the target.
            target = target.or(leader_among(&statuses).map(|(_, leader)| leader.applied_index));
            let lines = laggards(&statuses, target);
            if lines.is_empty() { Ok(()) } else { Err(lines) }
        })?;
        self.has_old_node |= has_old_node;
        let nodes = if stuck.is_some() { "NOT all nodes" } else { "all nodes" };
        self.findings.lines.push(format!("after {event}, {nodes} caught up in {}", short_time(began.elapsed())));
        Ok(stuck)
    }

    fn report_stuck(&mut self, stuck: Option<Vec<String>>) {
        if let Some(details) = stuck {
            self.has_stuck_node = true;
            self.findings.violations.push(HealingViolation { what: "a node has not caught up by itself", details });
        }
    }

    /// Keeps a follower down until the leader's log no longer continues the follower's log.
    fn outrun_follower(&mut self, ballast: &mut Ballast) -> Result<(), Halt> {
        let endpoints = self.scratch.endpoints();
        let follower = (self.scratch.leader().unwrap_or(0) + 1) % endpoints.len();
        self.scratch.kill(&[follower]);
        let mut first_missed = None;
        let mut live_bytes = 0;
        let outrun = self.retry(|| {
            let (_, leader) = find_leader(&endpoints).ok_or("there is no leader")?;
            let missed = *first_missed.get_or_insert(leader.last_index + 1);
            live_bytes = leader.live_bytes;
            if leader.first_index > missed {
                return Ok(());
            }
            ballast.write(BALLAST_STEP)?;
            Err(format!("the leader still retains entry {missed}"))
        });
        self.scratch.restart(follower)?;
        if let Some(failure) = outrun? {
            self.give_up("no follower was seen to miss the retained log", &failure);
        } else {
            let percent = 100 * live_bytes / DISK_BYTES;
            let line =
                format!("node {} missed the retained log, with live data on {percent} % of each disk", follower + 1);
            self.findings.lines.push(line);
        }
        Ok(())
    }

    fn skip(&mut self, check_and_reason: &str) {
        self.findings.skipped.push(check_and_reason.to_owned());
    }

    fn give_up(&mut self, what: &'static str, failure: &str) {
        self.findings.unproved = Some(what);
        self.findings.lines.push(format!("{what}: {failure}"));
    }

    /// Checks the margin of a healthy cluster, and then the margin under a lasting fault.
    fn check_margins(&mut self, duration: Duration) -> Result<(), Halt> {
        let nodes = self.scratch.len();
        let mut faults = vec![LastingFault::default()];
        if nodes >= 3 && duration >= LASTING_FAULT_FROM {
            faults.push(LastingFault::choose(self.settings.seed, nodes, self.scratch.has_network()));
        }
        for fault in faults {
            self.check_margin(&fault)?;
            let stuck = self.catch_up("that check")?;
            self.report_stuck(stuck);
            if !self.findings.violations.is_empty() {
                break;
            }
        }
        Ok(())
    }

    fn check_margin(&mut self, fault: &LastingFault) -> Result<(), Halt> {
        self.scratch.pause(fault.paused.as_slice());
        if self.scratch.has_network() {
            self.scratch.set_links(&fault.links);
        }
        if fault.description.is_some() {
            self.stop.wait(NOTICE_TIME);
        }
        let spent = self.spend_margin(fault);
        self.scratch.resume(fault.paused.as_slice());
        if self.scratch.has_network() {
            self.scratch.set_links(&[]);
        }
        spent
    }

    /// Returns the voters to kill. A healthy cluster must reach its full margin, because 0 passes any check.
    fn choose_victims(&mut self, fault: &LastingFault) -> Result<Vec<usize>, Halt> {
        let endpoints = self.scratch.endpoints();
        let is_healthy = fault.description.is_none() && !self.has_stuck_node;
        let mut chosen = Vec::new();
        let shortfall = self.retry(|| {
            chosen = victims(&query_all(&endpoints), fault);
            if is_healthy { require_full_margin(chosen.len(), endpoints.len()) } else { Ok(()) }
        })?;
        if let Some(shortfall) = shortfall {
            self.give_up("a healthy cluster did not report its full margin", &shortfall);
        }
        Ok(chosen)
    }

    /// Kills as many voters as may fail, writes, and starts the voters again.
    fn spend_margin(&mut self, fault: &LastingFault) -> Result<(), Halt> {
        let endpoints = self.scratch.endpoints();
        if let Some(failure) = self.write(fault, &[])? {
            self.give_up("the cluster took no write before its margin was checked", &failure);
            return Ok(());
        }
        let killed = self.choose_victims(fault)?;
        let condition = fault.description.as_ref().map_or_else(String::new, |text| format!(" with {text}"));
        let claim = format!("{} may fail{condition}", killed.len());
        self.findings.lines.push(claim.clone());
        if killed.is_empty() {
            return Ok(());
        }
        self.scratch.kill(&killed);
        let began = Instant::now();
        let written = self.write(fault, &killed);
        let time = short_time(began.elapsed());
        let statuses = query_all(&endpoints);
        for node in &killed {
            self.scratch.restart(*node)?;
        }
        let names = killed.iter().map(|node| format!("node {}", node + 1)).collect::<Vec<_>>().join(", ");
        let Some(failure) = written? else {
            self.findings.lines.push(format!("  killed {names}: a write succeeded in {time}"));
            return Ok(());
        };
        self.findings.lines.push(format!("  killed {names}: NO write succeeded in {time}"));
        let mut details = vec![format!("status said that {claim}; a write without {names} got: {failure}")];
        details.extend(laggards(&statuses, None));
        self.findings.violations.push(HealingViolation { what: "fewer voters could fail than status said", details });
        Ok(())
    }

    /// Tries the running nodes in turn until a write is acknowledged. Otherwise returns the last failure.
    fn write(&mut self, fault: &LastingFault, killed: &[usize]) -> Result<Option<String>, Halt> {
        let key = format!("{}-margin", self.settings.prefix);
        let running = (0..self.scratch.len()).filter(|node| fault.paused != Some(*node) && !killed.contains(node));
        let mut endpoints: Vec<String> = running.map(|node| self.scratch.client(node)).collect();
        self.retry(|| {
            let mut writer = client(&endpoints, WRITE_TIMEOUT).build().map_err(|error| error.to_string())?;
            endpoints.rotate_left(1);
            writer.set(key.as_bytes(), b"").map(drop).map_err(|error| error.to_string())
        })
    }

    fn check_ballast(&mut self, ballast: &mut Ballast) -> Result<(), Halt> {
        if let Some(failure) = self.retry(|| ballast.read_back())? {
            self.give_up("the data that fills the disks could not be read", &failure);
        }
        if !ballast.lost.is_empty() {
            let details = ballast.lost.iter().map(|key| format!("{key} is missing or wrong")).collect();
            self.findings
                .violations
                .insert(0, HealingViolation { what: "data that fills the disks was lost", details });
        }
        Ok(())
    }
}
