//! The fault schedule: which fault hits which node, and when. It is deterministic: the same seed, duration, number of nodes and kinds of
//! fault give the same schedule on every machine.
//!
//! There are up to three sequences: process faults, link faults and membership changes. Faults within a sequence never overlap. The
//! sequences are independent, so a node may be killed while another is partitioned. Gaps between faults let the cluster recover: a run
//! tests that no write is lost and that the cluster recovers, not how many failures it takes to stop it.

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
/// The RNG stream for link faults; process faults use stream 0.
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
}

impl FaultType {
    /// Every kind except `Members`. These leave the membership unchanged.
    pub(crate) const ALL: [FaultType; 7] =
        [FaultType::Kill, FaultType::Pause, FaultType::Partition, FaultType::OneWay, FaultType::Bridge, FaultType::Slow, FaultType::Break];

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
        }
    }

    /// Returns whether this kind targets links rather than processes.
    pub(crate) fn targets_links(self) -> bool {
        !matches!(self, FaultType::Kill | FaultType::Pause | FaultType::Members)
    }

    /// Returns the minimum cluster size for this kind.
    pub(crate) fn nodes_min(self) -> usize {
        match self {
            FaultType::Kill | FaultType::Pause => 1,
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
    /// The `size` nodes starting at the victim are partitioned from the others. If `abrupt`, their connections are closed, so all nodes
    /// notice immediately; otherwise data silently stops flowing.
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

/// Returns the faults for a run, ordered by start time. All of them end within `duration`. Panics if `kinds` is empty or the cluster is too
/// small for one of them.
pub(crate) fn schedule(seed: u64, nodes: usize, duration: Duration, kinds: &[FaultType]) -> Vec<Fault> {
    let possible = kinds.iter().all(|kind| kind.nodes_min() <= nodes);
    assert!(possible && !kinds.is_empty(), "a schedule of {kinds:?} for {nodes} nodes");
    let (of_members, others): (Vec<FaultType>, Vec<FaultType>) = kinds.iter().partition(|kind| **kind == FaultType::Members);
    let (of_links, of_processes): (Vec<FaultType>, Vec<FaultType>) = others.iter().partition(|kind| kind.targets_links());
    let mut faults = sequence(ChaCha8Rng::seed_from_u64(seed), nodes, duration, &of_processes);
    for (stream, kinds) in [(LINKS_STREAM, of_links), (MEMBERS_STREAM, of_members)] {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream);
        faults.extend(sequence(rng, nodes, duration, &kinds));
    }
    faults.sort_by_key(|fault| fault.at);
    faults
}

/// Generates one sequence of non-overlapping faults.
fn sequence(mut rng: ChaCha8Rng, nodes: usize, duration: Duration, kinds: &[FaultType]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut at = LEAD_IN;
    while !kinds.is_empty() {
        let kind = kinds[rng.random_range(0..kinds.len() as u64) as usize];
        let victim = match rng.random_range(0..10u32) {
            0..6 => Victim::Leader,
            6..9 => Victim::Node(rng.random_range(0..nodes as u64) as usize),
            // These need a single victim.
            _ if matches!(kind, FaultType::OneWay | FaultType::Bridge | FaultType::Members) => Victim::Leader,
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
        };
        if at + length > duration {
            break;
        }
        faults.push(Fault { at, length, action, victim });
        at += length + milliseconds(&mut rng, GAP_MS);
    }
    faults
}

fn milliseconds(rng: &mut ChaCha8Rng, range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(rng.random_range(range))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn the_seed_alone_decides() {
        assert_eq!(schedule(7, 3, MINUTE, &FaultType::ALL), schedule(7, 3, MINUTE, &FaultType::ALL));
        assert_ne!(schedule(7, 3, MINUTE, &FaultType::ALL), schedule(8, 3, MINUTE, &FaultType::ALL));
    }

    #[test]
    fn a_shorter_schedule_is_a_prefix_of_a_longer_one() {
        let short = schedule(7, 3, MINUTE, &[FaultType::Kill]);
        let long = schedule(7, 3, 2 * MINUTE, &[FaultType::Kill]);
        assert!(long.len() > short.len());
        assert_eq!(short, long[..short.len()]);
    }

    #[test]
    fn faults_of_a_sequence_do_not_overlap_and_all_end_within_the_run() {
        for seed in 0..200 {
            let faults = schedule(seed, 5, MINUTE, &FaultType::ALL);
            for of_links in [false, true] {
                let sequence: Vec<&Fault> = faults.iter().filter(|fault| fault.action.kind().targets_links() == of_links).collect();
                assert!(sequence.len() >= 10, "seed {seed}: only {} faults", sequence.len());
                for pair in sequence.windows(2) {
                    assert!(pair[0].end() + Duration::from_millis(GAP_MS.start) <= pair[1].at, "seed {seed}: {pair:?}");
                }
            }
            assert!(faults.is_sorted_by_key(|fault| fault.at), "seed {seed}");
            assert!(faults.iter().all(|fault| fault.end() <= MINUTE), "seed {seed}");
            assert!(faults.iter().all(|fault| !matches!(fault.victim, Victim::Node(node) if node >= 5)), "seed {seed}");
        }
    }

    #[test]
    fn processes_and_links_are_broken_at_the_same_time() {
        let faults = schedule(1, 3, MINUTE, &FaultType::ALL);
        let overlap = |a: &Fault, b: &Fault| a.at < b.end() && b.at < a.end();
        let pairs = faults.iter().enumerate().flat_map(|(at, a)| faults[at + 1..].iter().map(move |b| (a, b)));
        assert!(pairs.into_iter().any(|(a, b)| overlap(a, b)), "{faults:?}");
    }

    #[test]
    fn leaders_single_nodes_and_all_nodes_are_hit_by_the_chosen_kind_only() {
        for kind in FaultType::ALL {
            let faults: Vec<Fault> = (0..20).flat_map(|seed| schedule(seed, 3, MINUTE, &[kind])).collect();
            assert!(faults.iter().all(|fault| fault.action.kind() == kind), "{kind}");
            assert!(faults.iter().any(|fault| fault.victim == Victim::Leader), "{kind}");
            assert!(faults.iter().any(|fault| matches!(fault.victim, Victim::Node(_))), "{kind}");
            let all = faults.iter().any(|fault| fault.victim == Victim::All);
            assert_eq!(all, !matches!(kind, FaultType::OneWay | FaultType::Bridge), "{kind}");
        }
    }

    #[test]
    fn every_enabled_kind_occurs() {
        let faults: Vec<Fault> = (0..3).flat_map(|seed| schedule(seed, 5, MINUTE, &FaultType::ALL)).collect();
        for kind in FaultType::ALL {
            assert!(faults.iter().any(|fault| fault.action.kind() == kind), "{kind}");
        }
        for abrupt in [false, true] {
            assert!(faults.iter().any(|fault| fault.action == FaultAction::Partition { size: 2, abrupt }), "{abrupt}");
        }
        assert!(faults.iter().all(|fault| !matches!(fault.action, FaultAction::Partition { size: 3.., .. })), "at most half of the nodes");
    }

    #[test]
    fn a_run_too_short_for_a_fault_has_none() {
        assert_eq!(schedule(1, 3, Duration::from_secs(1), &FaultType::ALL), []);
    }

    /// If this test has to change, seeds in old bug reports no longer reproduce their schedules.
    #[test]
    fn a_known_seed_gives_a_known_schedule() {
        let first = schedule(42, 3, MINUTE, &[FaultType::Kill, FaultType::Pause])[0];
        assert_eq!((first.at, first.action, first.victim, first.length.as_millis()), (LEAD_IN, FaultAction::Pause, Victim::Leader, 1_612));
        let of_links =
            schedule(42, 3, MINUTE, &[FaultType::Partition, FaultType::OneWay, FaultType::Bridge, FaultType::Slow, FaultType::Break]);
        let fault = |at, length, action, victim| Fault { at: ms(at), length: ms(length), action, victim };
        let expected = [
            fault(1_500, 1_097, FaultAction::Slow { delay: ms(26) }, Victim::Node(0)),
            fault(4_095, 390, FaultAction::Slow { delay: ms(57) }, Victim::Leader),
            fault(6_307, 1_830, FaultAction::Partition { size: 1, abrupt: false }, Victim::Leader),
        ];
        assert_eq!(of_links[..3], expected);
    }
}
