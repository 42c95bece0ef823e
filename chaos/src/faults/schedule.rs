//! The fault schedule: which fault hits which node, and when. It is deterministic: the same seed, duration, number of
//! nodes and kinds of fault give the same schedule on every machine.
//!
//! There are up to three sequences: process faults, link faults and membership changes. Faults within a sequence never
//! overlap. The sequences are independent, so a node may be killed while another is partitioned. Gaps between faults
//! let the cluster recover: a run tests that no write is lost and that the cluster recovers, not how many failures it
//! takes to stop it.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::fmt;
use std::time::Duration;

/// Time before the first fault, so that there are writes to lose.
const LEAD_IN: Duration = Duration::from_millis(1_500);
/// Duration of a fault in milliseconds.
const LENGTH_MS: std::ops::Range<u64> = 300..2_000;
/// Milliseconds from the end of a fault to the next of its sequence: time to catch up.
const GAP_MS: std::ops::Range<u64> = 1_000..2_500;
/// Delay per chunk on a slow link, in milliseconds. The maximum exceeds an election timeout.
const DELAY_MS: std::ops::Range<u64> = 5..250;
/// Age in milliseconds at which a connection breaks.
const BREAK_AGE_MS: std::ops::Range<u64> = 20..300;
/// The RNG stream for process faults.
const PROCESSES_STREAM: u64 = 0;
/// The RNG stream for link faults.
const LINKS_STREAM: u64 = 1;
/// The RNG stream for membership changes.
const MEMBERS_STREAM: u64 = 2;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultType {
    /// `SIGKILL`, and a restart on the same data later.
    Kill,
    /// `SIGSTOP`, and `SIGCONT` later.
    Pause,
    /// Two groups of nodes do not reach each other.
    Partition,
    /// A node can only send, or only receive.
    OneWay,
    /// Two groups reach each other only through one node.
    Bridge,
    /// Links delay data.
    Slow,
    /// Connections break repeatedly, in the middle of a message.
    Break,
    /// A node loses its disk and is replaced, or is removed and added again.
    Members,
    /// `SIGTERM`, and a restart on the same data after the node has exited.
    Stop,
}

impl FaultType {
    /// The kinds of `--faults all`. Another kind here would change the schedules of known seeds.
    pub(crate) const ALL: [FaultType; 7] = [
        FaultType::Kill,
        FaultType::Pause,
        FaultType::Partition,
        FaultType::OneWay,
        FaultType::Bridge,
        FaultType::Slow,
        FaultType::Break,
    ];

    /// The kinds that `--faults all` leaves out.
    pub(crate) const EXTRA: [FaultType; 2] = [FaultType::Members, FaultType::Stop];

    /// Returns the name used in `--faults`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            FaultType::Kill => "kill",
            FaultType::Pause => "pause",
            FaultType::Partition => "partition",
            FaultType::OneWay => "one-way",
            FaultType::Bridge => "bridge",
            FaultType::Slow => "slow",
            FaultType::Break => "break",
            FaultType::Members => "members",
            FaultType::Stop => "stop",
        }
    }

    /// Returns whether this kind targets links rather than processes.
    pub(crate) fn targets_links(self) -> bool {
        !matches!(self, FaultType::Kill | FaultType::Pause | FaultType::Members | FaultType::Stop)
    }

    /// Returns whether a fault of this kind is skipped until the cluster has recovered from the previous such fault.
    pub(crate) fn is_maintenance(self) -> bool {
        matches!(self, FaultType::Members | FaultType::Stop)
    }

    /// Returns the minimum cluster size for this kind.
    pub(crate) fn nodes_min(self) -> usize {
        match self {
            FaultType::Kill | FaultType::Pause | FaultType::Stop => 1,
            FaultType::Partition | FaultType::OneWay | FaultType::Slow | FaultType::Break => 2,
            FaultType::Bridge | FaultType::Members => 3,
        }
    }
}

impl fmt::Display for FaultType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A fault with its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultAction {
    /// See [`FaultType::Kill`].
    Kill,
    /// See [`FaultType::Pause`].
    Pause,
    /// The `size` nodes starting at the victim are partitioned from the others. If `abrupt`, their connections are
    /// closed, so all nodes notice immediately; otherwise data silently stops flowing.
    Partition { size: usize, abrupt: bool },
    /// The victim receives nothing (`deaf`), or the others receive nothing from it.
    OneWay { deaf: bool },
    /// The node after the victim is the bridge; the victim belongs to the first group.
    Bridge,
    /// The victim's links delay each chunk.
    Slow { delay: Duration },
    /// The victim's connections break at this age.
    Break { max_age: Duration },
    /// If `leaves`, the victim is removed and then added again with an empty disk. Otherwise it loses its disk.
    Members { leaves: bool },
    /// See [`FaultType::Stop`].
    Stop,
}

impl FaultAction {
    /// Returns the action's kind.
    pub(crate) fn kind(self) -> FaultType {
        match self {
            FaultAction::Kill => FaultType::Kill,
            FaultAction::Pause => FaultType::Pause,
            FaultAction::Partition { .. } => FaultType::Partition,
            FaultAction::OneWay { .. } => FaultType::OneWay,
            FaultAction::Bridge => FaultType::Bridge,
            FaultAction::Slow { .. } => FaultType::Slow,
            FaultAction::Break { .. } => FaultType::Break,
            FaultAction::Members { .. } => FaultType::Members,
            FaultAction::Stop => FaultType::Stop,
        }
    }
}

/// The target of a fault. The leader is looked up when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Victim {
    /// The current leader.
    Leader,
    /// The node with this index.
    Node(usize),
    /// All nodes at once.
    All,
}

/// One fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// When it starts, relative to the start of the run.
    pub(crate) at: Duration,
    /// How long it lasts.
    pub(crate) length: Duration,
    /// What happens.
    pub(crate) action: FaultAction,
    /// Its target.
    pub(crate) victim: Victim,
}

impl Fault {
    /// Returns when it ends, relative to the start of the run.
    pub(crate) fn end(&self) -> Duration {
        self.at + self.length
    }
}

/// Returns the faults for a run, ordered by start time. All of them end within `duration`. Panics if `kinds` is empty
/// or the cluster is too small for one of them.
///
/// The faults are generated on demand, because those of a very long run do not fit into memory.
pub(crate) fn schedule(
    seed: u64,
    nodes: usize,
    duration: Duration,
    kinds: &[FaultType],
) -> impl Iterator<Item = Fault> + use<> {
    let possible = kinds.iter().all(|kind| kind.nodes_min() <= nodes);
    assert!(possible && !kinds.is_empty(), "a schedule of {kinds:?} for {nodes} nodes");
    let (of_members, others): (Vec<FaultType>, Vec<FaultType>) =
        kinds.iter().partition(|kind| **kind == FaultType::Members);
    let (of_links, of_processes): (Vec<FaultType>, Vec<FaultType>) =
        others.iter().partition(|kind| kind.targets_links());
    let streams = [(PROCESSES_STREAM, of_processes), (LINKS_STREAM, of_links), (MEMBERS_STREAM, of_members)];
    let mut sequences = streams.map(|(stream, kinds)| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream);
        sequence(rng, nodes, kinds).take_while(move |fault| fault.end() <= duration).peekable()
    });
    std::iter::from_fn(move || {
        let starts = sequences.iter_mut().filter_map(|sequence| Some((sequence.peek()?.at, sequence)));
        let (_, earliest) = starts.min_by_key(|(at, _)| *at)?;
        earliest.next()
    })
}

/// Generates an endless sequence of non-overlapping faults, or none if `kinds` is empty.
fn sequence(mut rng: ChaCha8Rng, nodes: usize, kinds: Vec<FaultType>) -> impl Iterator<Item = Fault> {
    let mut at = LEAD_IN;
    std::iter::from_fn(move || {
        if kinds.is_empty() {
            return None;
        }
        let kind = kinds[rng.random_range(0..kinds.len() as u64) as usize];
        let victim = match rng.random_range(0..10u32) {
            0..6 => Victim::Leader,
            6..9 => Victim::Node(rng.random_range(0..nodes as u64) as usize),
            // These need a single victim.
            _ if matches!(kind, FaultType::OneWay | FaultType::Bridge | FaultType::Members | FaultType::Stop) => {
                Victim::Leader
            }
            _ => Victim::All,
        };
        let length = milliseconds(&mut rng, LENGTH_MS);
        let action = match kind {
            FaultType::Kill => FaultAction::Kill,
            FaultType::Pause => FaultAction::Pause,
            FaultType::Partition => {
                let size = rng.random_range(1..=(nodes as u64 / 2)) as usize;
                FaultAction::Partition { size, abrupt: rng.random_bool(0.5) }
            }
            FaultType::OneWay => FaultAction::OneWay { deaf: rng.random_bool(0.5) },
            FaultType::Bridge => FaultAction::Bridge,
            FaultType::Slow => FaultAction::Slow { delay: milliseconds(&mut rng, DELAY_MS) },
            FaultType::Break => FaultAction::Break { max_age: milliseconds(&mut rng, BREAK_AGE_MS) },
            FaultType::Members => FaultAction::Members { leaves: rng.random_bool(0.5) },
            FaultType::Stop => FaultAction::Stop,
        };
        let fault = Fault { at, length, action, victim };
        at += length + milliseconds(&mut rng, GAP_MS);
        Some(fault)
    })
}

fn milliseconds(rng: &mut ChaCha8Rng, range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(rng.random_range(range))
}

#[cfg(test)]
mod tests;
