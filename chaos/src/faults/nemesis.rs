//! The nemesis, in Jepsen's sense: executes a fault schedule on a scratch cluster under load, and records each fault.

use super::links;
use super::members::Change;
use super::schedule::{Action, Fault, Kind, Victim};
use super::strike::{Span, Strike};
use crate::cluster::scratch::Scratch;
use crate::error::Error;
use crate::load::threads::Load;
use crate::screen::{Colour, Screen, short_endpoint};
use crate::stop::Stop;
use std::time::{Duration, Instant};

/// How often the nodes are checked and the progress line is updated.
const TICK: Duration = Duration::from_millis(100);

/// Timeout for a node to become a member again once all other faults have ended.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// How messages refer to the whole cluster.
const ALL: &str = "all nodes";

/// Executes one schedule.
pub(crate) struct Nemesis<'a> {
    scratch: &'a mut Scratch,
    load: &'a mut Load,
    stop: &'a Stop,
    screen: &'a Screen,
    started: Instant,
    strikes: Vec<Strike>,
    /// The active faults, each as its index in the schedule and its index in `injected`.
    active: Vec<(usize, usize)>,
    /// The membership change in progress, and its index in `injected`.
    change: Option<(Change, usize)>,
}

/// The start or end of the fault with this index in the schedule. At equal times, an end sorts before a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Moment {
    Heal(usize),
    Strike(usize),
}

impl Nemesis<'_> {
    /// Creates a nemesis for a running cluster and load.
    pub(crate) fn new<'a>(scratch: &'a mut Scratch, load: &'a mut Load, stop: &'a Stop, screen: &'a Screen) -> Nemesis<'a> {
        let started = load.session().started;
        Nemesis { scratch, load, stop, screen, started, strikes: Vec::new(), active: Vec::new(), change: None }
    }

    /// Executes the schedule and waits for the end of the run, then heals any active fault. Returns the faults that were injected, even on
    /// failure. Fails if a node exits unexpectedly or a membership change times out.
    pub(crate) fn carry_out(mut self, faults: &[Fault], duration: Duration) -> (Vec<Strike>, Result<(), Error>) {
        let mut outcome = self.follow(faults, duration);
        while let Some((fault, _)) = self.active.first().copied() {
            outcome = outcome.and(self.heal(&faults[fault], fault));
        }
        outcome = outcome.and_then(|()| self.complete_change());
        (self.strikes, outcome)
    }

    fn follow(&mut self, faults: &[Fault], duration: Duration) -> Result<(), Error> {
        let ends = faults.iter().enumerate().map(|(number, fault)| (fault.end(), Moment::Heal(number)));
        let begins = faults.iter().enumerate().map(|(number, fault)| (fault.at, Moment::Strike(number)));
        let mut moments: Vec<(Duration, Moment)> = begins.chain(ends).collect();
        moments.sort();
        for (at, moment) in moments {
            if self.wait_until(self.started + at)? {
                return Ok(());
            }
            match moment {
                Moment::Strike(number) => self.strike(&faults[number], number)?,
                Moment::Heal(number) => self.heal(&faults[number], number)?,
            }
        }
        self.wait_until(self.started + duration).map(drop)
    }

    /// Waits until `instant`. Returns whether the user has requested a stop. Fails if a node exits unexpectedly.
    fn wait_until(&mut self, instant: Instant) -> Result<bool, Error> {
        loop {
            self.scratch.check_alive()?;
            self.load.show_progress();
            self.go_on_with_change()?;
            let now = Instant::now();
            if self.stop.is_requested() || now >= instant {
                return Ok(self.stop.is_requested());
            }
            self.stop.wait_until(instant.min(now + TICK));
        }
    }

    fn strike(&mut self, fault: &Fault, number: usize) -> Result<(), Error> {
        let nodes = self.scratch.len();
        let leader = self.scratch.leader();
        let aimed_at = match fault.victim {
            // During an election there is no leader; any node will do.
            Victim::Leader => Some(leader.unwrap_or(0)),
            Victim::Node(node) => Some(node),
            Victim::All => None,
        };
        let mut victims: Vec<usize> = match (aimed_at, fault.action) {
            (None, _) => (0..nodes).collect(),
            (Some(node), Action::Partition { size, .. }) => (node..node + size).map(|node| node % nodes).collect(),
            (Some(node), Action::Bridge) => vec![links::bridge(node, nodes)],
            (Some(node), _) => vec![node],
        };
        if !fault.action.kind().strikes_links() {
            // Skip nodes that are down, paused or in a membership change: a node whose disk is being replaced is already down, and one that
            // is down cannot be removed.
            let changing = self.change.as_ref().map(|(change, _)| change.node);
            let paused = |node: &usize| {
                self.active.iter().any(|(_, at)| self.strikes[*at].kind == Kind::Pause && self.strikes[*at].victims.contains(node))
            };
            victims.retain(|node| changing != Some(*node) && self.scratch.pid(*node) != 0 && !paused(node));
        }
        if let Action::Members { leaves } = fault.action {
            // One at a time: two lost disks may hold the only copies of a write.
            let Some(node) = victims.first().filter(|_| self.change.is_none()) else { return Ok(()) };
            let Some(change) = Change::begin(self.scratch, *node, leaves)? else { return Ok(()) };
            self.change = Some((change, self.strikes.len()));
        }
        if victims.is_empty() {
            return Ok(());
        }
        let what = describe(fault.action, &self.names(&victims, leader));
        let from = self.started.elapsed();
        self.screen.line(self.screen.paint(Colour::Yellow, format!("{:>5.1} s  {what}", from.as_secs_f64())));
        match fault.action {
            Action::Kill => self.scratch.kill(&victims),
            Action::Pause => self.scratch.pause(&victims),
            Action::Members { .. } => {}
            action => {
                let ways = links::ways(action, aimed_at, nodes);
                self.scratch.set_links(&ways);
                if let Action::Partition { abrupt: true, .. } = action {
                    self.scratch.break_links(&ways);
                }
            }
        }
        self.active.push((number, self.strikes.len()));
        self.strikes.push(Strike { span: Span { from, to: from }, kind: fault.action.kind(), victims, what });
        Ok(())
    }

    /// Heals the fault with this index, if it was injected.
    fn heal(&mut self, fault: &Fault, number: usize) -> Result<(), Error> {
        let Some(place) = self.active.iter().position(|(active, _)| *active == number) else { return Ok(()) };
        let (_, strike) = self.active.remove(place);
        let victims = self.strikes[strike].victims.clone();
        let done = match fault.action {
            Action::Kill => "restart",
            Action::Pause => "resume",
            Action::Members { leaves: true } => return Ok(()),
            Action::Members { leaves: false } => "start with an empty disk",
            _ => "heal the links of",
        };
        let to = self.started.elapsed();
        self.screen.line(format_args!("{:>5.1} s  {done} {}", to.as_secs_f64(), self.names(&victims, None)));
        self.strikes[strike].span.to = to;
        match fault.action {
            Action::Kill => victims.iter().try_for_each(|node| self.scratch.restart(*node)),
            Action::Pause => {
                self.scratch.resume(&victims);
                Ok(())
            }
            Action::Members { .. } => match &mut self.change {
                Some((change, _)) => change.start_again(self.scratch),
                None => Ok(()),
            },
            // At most one link fault is active at a time, so all links can be healed.
            _ => {
                self.scratch.set_links(&[]);
                Ok(())
            }
        }
    }

    fn go_on_with_change(&mut self) -> Result<(), Error> {
        let Some((change, strike)) = &mut self.change else { return Ok(()) };
        if !change.go_on(self.scratch)? {
            return Ok(());
        }
        let (node, to) = (change.node, self.started.elapsed());
        self.strikes[*strike].span.to = to;
        self.change = None;
        self.screen.line(format_args!("{:>5.1} s  {} is a member again", to.as_secs_f64(), self.names(&[node], None)));
        Ok(())
    }

    /// Waits for the membership change in progress to complete.
    fn complete_change(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + CHANGE_MAX;
        while let Some((change, _)) = &self.change {
            if Instant::now() > deadline {
                let id = self.scratch.id(change.node);
                return Err(Error::Failed(format!("{id} has not become a member again within {CHANGE_MAX:?}")));
            }
            if self.wait_until(Instant::now() + TICK)? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Formats the names of nodes for messages, marking the leader.
    fn names(&self, nodes: &[usize], leader: Option<usize>) -> String {
        if nodes.len() == self.scratch.len() && nodes.len() > 1 {
            return ALL.to_owned();
        }
        let name = |node: &usize| {
            let client = self.scratch.client(*node);
            format!("{}{}", short_endpoint(&client), if leader == Some(*node) { " (leader)" } else { "" })
        };
        nodes.iter().map(name).collect::<Vec<_>>().join(" ")
    }
}

/// Describes a fault in one line.
fn describe(action: Action, names: &str) -> String {
    match action {
        Action::Kill => format!("kill -9 {names}"),
        Action::Pause => format!("pause {names}"),
        Action::Partition { abrupt, .. } => {
            let between = if names == ALL { "any two nodes".to_owned() } else { format!("{names} and others") };
            if abrupt {
                format!("partition: the links between {between} break")
            } else {
                format!("partition: no data passes between {between}")
            }
        }
        Action::OneWay { deaf: true } => format!("one-way: {names} receives nothing from the others"),
        Action::OneWay { deaf: false } => format!("one-way: the others receive nothing from {names}"),
        Action::Bridge => format!("bridge: two groups are connected only through {names}"),
        Action::Slow { delay } => format!("slow: the links of {names} delay data by {} ms", delay.as_millis()),
        Action::Members { leaves: true } => format!("members: {names} leaves and comes back empty"),
        Action::Members { leaves: false } => format!("members: {names} loses its disk"),
        Action::Break { life } => format!("break: connections of {names} break after {} ms", life.as_millis()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_described_within_the_width_of_a_terminal() {
        let delay = Duration::from_millis(249);
        let actions = [
            Action::Kill,
            Action::Pause,
            Action::Partition { size: 2, abrupt: false },
            Action::Partition { size: 2, abrupt: true },
            Action::OneWay { deaf: true },
            Action::OneWay { deaf: false },
            Action::Bridge,
            Action::Slow { delay },
            Action::Break { life: delay },
            Action::Members { leaves: true },
            Action::Members { leaves: false },
        ];
        for action in actions {
            let text = describe(action, ":29001 (leader) :29002");
            assert!(text.contains(":29001 (leader)") && text.len() <= 80 - "100.0 s  ".len(), "{text}");
        }
        assert!(!describe(Action::Partition { size: 1, abrupt: true }, ALL).contains("others"));
    }

    #[test]
    fn a_fault_ends_before_the_next_begins_at_the_same_time() {
        assert!(Moment::Heal(7) < Moment::Strike(0));
    }
}
