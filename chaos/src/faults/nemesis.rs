//! The nemesis, in Jepsen's sense: executes a fault schedule on a scratch cluster under load, and records each fault.

use super::injected::{InjectedFault, Span};
use super::links;
use super::members::MembershipChange;
use super::restart::PlannedRestart;
use super::schedule::{Fault, FaultAction, FaultType, Victim};
use crate::cluster::scratch::{CatchUp, ScratchCluster};
use crate::cluster::status;
use crate::error::Error;
use crate::load::threads::Load;
use crate::screen::{Colour, Screen, short_endpoint};
use crate::stop::Stop;
use std::time::{Duration, Instant};

/// How often the nodes are checked and the progress line is updated.
const TICK: Duration = Duration::from_millis(100);

/// Timeout for a node to become a member again once all other faults have ended.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Executes one schedule.
pub(crate) struct Nemesis<'a> {
    scratch: &'a mut ScratchCluster,
    load: &'a mut Load,
    stop: &'a Stop,
    screen: &'a Screen,
    started: Instant,
    injected: Vec<InjectedFault>,
    active: Vec<ActiveFault>,
    /// The membership change in progress, and its index in `injected`.
    change: Option<(MembershipChange, usize)>,
    /// The planned restart in progress, and its index in `injected`.
    restart: Option<(PlannedRestart, usize)>,
    /// Present from a planned restart until all nodes have caught up.
    catch_up: Option<CatchUp>,
}

/// A fault that has been injected and not healed yet.
#[derive(Clone, Copy)]
struct ActiveFault {
    fault: Fault,
    injected_index: usize,
}

/// Returns the end and the position of the active fault that ends first, if that fault ends by `time`.
fn next_to_heal(active: &[ActiveFault], time: Duration) -> Option<(Duration, usize)> {
    let ends = active.iter().map(|active| active.fault.end());
    ends.zip(0..).min().filter(|(end, _)| *end <= time)
}

impl Nemesis<'_> {
    /// Creates a nemesis for a running cluster and load.
    pub(crate) fn new<'a>(
        scratch: &'a mut ScratchCluster,
        load: &'a mut Load,
        stop: &'a Stop,
        screen: &'a Screen,
    ) -> Nemesis<'a> {
        let started = load.session().started;
        Nemesis {
            scratch,
            load,
            stop,
            screen,
            started,
            injected: Vec::new(),
            active: Vec::new(),
            change: None,
            restart: None,
            catch_up: None,
        }
    }

    /// Executes the schedule and waits for the end of the run, then heals any active fault. Returns the faults that
    /// were injected, even on failure. Fails if a node exits unexpectedly or a stop or membership change times out.
    pub(crate) fn execute(
        mut self,
        faults: impl Iterator<Item = Fault>,
        duration: Duration,
    ) -> (Vec<InjectedFault>, Result<(), Error>) {
        let mut outcome = self.run_schedule(faults, duration);
        while !self.active.is_empty() {
            outcome = outcome.and(self.heal(0));
        }
        outcome = outcome.and_then(|()| self.complete_restart());
        outcome = outcome.and_then(|()| self.complete_change());
        (self.injected, outcome)
    }

    fn run_schedule(&mut self, faults: impl Iterator<Item = Fault>, duration: Duration) -> Result<(), Error> {
        for fault in faults {
            if self.advance_to(fault.at)? {
                return Ok(());
            }
            self.inject(&fault)?;
        }
        self.advance_to(duration)?;
        Ok(())
    }

    /// Waits until this time of the run, and heals each fault that ends by then. Returns whether the user has requested
    /// a stop.
    fn advance_to(&mut self, time: Duration) -> Result<bool, Error> {
        while let Some((end, position)) = next_to_heal(&self.active, time) {
            if self.wait_until(self.started + end)? {
                return Ok(true);
            }
            self.heal(position)?;
        }
        self.wait_until(self.started + time)
    }

    /// Waits until `instant`. Returns whether the user has requested a stop. Fails if a node exits unexpectedly.
    fn wait_until(&mut self, instant: Instant) -> Result<bool, Error> {
        loop {
            self.scratch.check_alive()?;
            self.load.show_progress();
            self.advance_restart()?;
            self.advance_change()?;
            let now = Instant::now();
            if self.stop.is_requested() || now >= instant {
                return Ok(self.stop.is_requested());
            }
            self.stop.wait_until(instant.min(now + TICK));
        }
    }

    fn inject(&mut self, fault: &Fault) -> Result<(), Error> {
        let nodes = self.scratch.len();
        let leader = self.scratch.leader();
        let aimed_at = match fault.victim {
            // During an election there is no leader; any node will do.
            Victim::Leader => Some(leader.unwrap_or(0)),
            Victim::Node(node) => Some(node),
            Victim::All => None,
        };
        let mut victims = affected_nodes(fault.action, aimed_at, nodes);
        if !fault.action.kind().targets_links() {
            // Skip nodes that are down, paused, stopping or in a membership change: a node whose disk is being
            // replaced is already down, and one that is down cannot be removed.
            let changing = self.change.as_ref().map(|(change, _)| change.node);
            victims.retain(|node| changing != Some(*node) && self.scratch.is_running(*node) && !self.is_paused(*node));
            let stopping = self.restart.as_ref().map(|(restart, _)| restart.node);
            victims.retain(|node| stopping != Some(*node));
        }
        if victims.is_empty() {
            return Ok(());
        }
        // One at a time: two lost disks may hold the only copies of a write, and two stops may leave no majority.
        let is_in_maintenance = self.change.is_some() || self.restart.is_some() || self.catch_up.is_some();
        if fault.action.kind().is_maintenance() && is_in_maintenance {
            return Ok(());
        }
        if let FaultAction::Members { leaves } = fault.action {
            let Some(change) = MembershipChange::begin(self.scratch, victims[0], leaves)? else { return Ok(()) };
            self.change = Some((change, self.injected.len()));
        }
        let description = describe(fault.action, &self.names(&victims, leader), self.are_all(&victims));
        let from = self.started.elapsed();
        self.screen.line(self.screen.paint(Colour::Yellow, format!("{:>5.1} s  {description}", from.as_secs_f64())));
        match fault.action {
            FaultAction::Kill => self.scratch.kill(&victims),
            FaultAction::Pause => self.scratch.pause(&victims),
            FaultAction::Members { .. } => {}
            FaultAction::Stop => {
                let restart = PlannedRestart::begin(self.scratch, victims[0], fault.length);
                self.restart = Some((restart, self.injected.len()));
            }
            action => {
                let link_faults = links::link_faults(action, aimed_at, nodes);
                self.scratch.set_links(&link_faults);
                if let FaultAction::Partition { abrupt: true, .. } = action {
                    self.scratch.break_links(&link_faults);
                }
            }
        }
        self.active.push(ActiveFault { fault: *fault, injected_index: self.injected.len() });
        self.injected.push(InjectedFault {
            span: Span { from, to: from },
            kind: fault.action.kind(),
            victims,
            description,
            exited_at: None,
        });
        Ok(())
    }

    fn is_paused(&self, node: usize) -> bool {
        let mut active = self.active.iter().map(|active| &self.injected[active.injected_index]);
        active.any(|fault| fault.kind == FaultType::Pause && fault.victims.contains(&node))
    }

    /// Heals the fault at this position of `active`.
    fn heal(&mut self, position: usize) -> Result<(), Error> {
        let ActiveFault { fault, injected_index } = self.active.remove(position);
        let victims = self.injected[injected_index].victims.clone();
        let done = match fault.action {
            FaultAction::Kill => "restart",
            FaultAction::Pause => "resume",
            FaultAction::Members { leaves: true } | FaultAction::Stop => return Ok(()),
            FaultAction::Members { leaves: false } => "start with an empty disk",
            _ => "heal the links of",
        };
        let to = self.started.elapsed();
        self.screen.line(format_args!("{:>5.1} s  {done} {}", to.as_secs_f64(), self.names(&victims, None)));
        self.injected[injected_index].span.to = to;
        match fault.action {
            FaultAction::Kill => {
                for node in victims {
                    self.scratch.restart(node)?;
                }
            }
            FaultAction::Pause => self.scratch.resume(&victims),
            FaultAction::Members { .. } => {
                if let Some((change, _)) = &mut self.change {
                    change.restart_empty(self.scratch)?;
                }
            }
            // At most one link fault is active at a time, so all links can be healed.
            _ => self.scratch.set_links(&[]),
        }
        Ok(())
    }

    fn advance_restart(&mut self) -> Result<(), Error> {
        if let Some(catch_up) = &mut self.catch_up
            && self.scratch.is_ready(catch_up)
        {
            self.catch_up = None;
        }
        let Some((restart, injected_index)) = &self.restart else { return Ok(()) };
        let node = restart.node;
        let now = self.started.elapsed();
        let fault = &mut self.injected[*injected_index];
        fault.span.to = now;
        if !self.scratch.is_running(node) {
            fault.exited_at.get_or_insert(now);
        }
        if !restart.is_due(self.scratch)? {
            return Ok(());
        }
        self.restart = None;
        self.catch_up = Some(CatchUp::default());
        self.screen.line(format_args!("{:>5.1} s  restart {}", now.as_secs_f64(), self.names(&[node], None)));
        self.scratch.restart(node)
    }

    /// Waits until a stopping node has been started again, even after Ctrl-C: reading back may need the node.
    fn complete_restart(&mut self) -> Result<(), Error> {
        while self.restart.is_some() {
            std::thread::sleep(TICK);
            self.scratch.check_alive()?;
            self.advance_restart()?;
        }
        Ok(())
    }

    fn advance_change(&mut self) -> Result<(), Error> {
        let Some((change, injected_index)) = &mut self.change else { return Ok(()) };
        if change.has_left(self.scratch) {
            self.injected[*injected_index].exited_at = Some(self.started.elapsed());
        }
        if !change.advance(self.scratch)? {
            return Ok(());
        }
        let node = change.node;
        let to = self.started.elapsed();
        self.injected[*injected_index].span.to = to;
        self.change = None;
        self.screen.line(format_args!("{:>5.1} s  {} is a member again", to.as_secs_f64(), self.names(&[node], None)));
        Ok(())
    }

    /// Waits for the membership change in progress to complete.
    fn complete_change(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        while let Some((change, _)) = &self.change {
            if Instant::now() > deadline {
                let id = self.scratch.id(change.node);
                let report = match status::query(&self.scratch.client(change.node)) {
                    Ok(status) => format!("it reports the problems {:?}", status.problems),
                    Err(error) => error,
                };
                return Err(Error::Failed(format!(
                    "{id} has not become a member again within {CHANGE_TIMEOUT:?}; {report}"
                )));
            }
            if self.wait_until(Instant::now() + TICK)? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Returns whether messages refer to these nodes as the whole cluster.
    fn are_all(&self, nodes: &[usize]) -> bool {
        nodes.len() == self.scratch.len() && nodes.len() > 1
    }

    /// Formats the names of nodes for messages, marking the leader.
    fn names(&self, nodes: &[usize], leader: Option<usize>) -> String {
        if self.are_all(nodes) {
            return "all nodes".to_owned();
        }
        let name = |node: &usize| {
            let client = self.scratch.client(*node);
            format!("{}{}", short_endpoint(&client), if leader == Some(*node) { " (leader)" } else { "" })
        };
        nodes.iter().map(name).collect::<Vec<_>>().join(" ")
    }
}

/// Returns the nodes that a fault affects. `aimed_at` is `None` if it is aimed at all of them.
fn affected_nodes(action: FaultAction, aimed_at: Option<usize>, nodes: usize) -> Vec<usize> {
    let Some(node) = aimed_at else { return (0..nodes).collect() };
    match action {
        FaultAction::Partition { size, .. } => (node..node + size).map(|node| node % nodes).collect(),
        FaultAction::Bridge => vec![links::bridge(node, nodes)],
        _ => vec![node],
    }
}

/// Describes a fault in one line.
fn describe(action: FaultAction, names: &str, hits_all: bool) -> String {
    match action {
        FaultAction::Kill => format!("kill -9 {names}"),
        FaultAction::Pause => format!("pause {names}"),
        FaultAction::Stop => format!("stop {names}"),
        FaultAction::Partition { abrupt, .. } => {
            let between = if hits_all { "any two nodes".to_owned() } else { format!("{names} and others") };
            if abrupt {
                format!("partition: the links between {between} break")
            } else {
                format!("partition: no data passes between {between}")
            }
        }
        FaultAction::OneWay { deaf: true } => format!("one-way: {names} receives nothing from the others"),
        FaultAction::OneWay { deaf: false } => format!("one-way: the others receive nothing from {names}"),
        FaultAction::Bridge => format!("bridge: two groups are connected only through {names}"),
        FaultAction::Slow { delay } => format!("slow: the links of {names} delay data by {} ms", delay.as_millis()),
        FaultAction::Members { leaves: true } => format!("members: {names} leaves and comes back empty"),
        FaultAction::Members { leaves: false } => format!("members: {names} loses its disk"),
        FaultAction::Break { max_age } => {
            format!("break: connections of {names} break after {} ms", max_age.as_millis())
        }
    }
}

#[cfg(test)]
mod tests;
