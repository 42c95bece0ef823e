//! Runs one seed from start to end: faults, healing, and the final checks.
//!
//! | module | contents |
//! |---|---|
//! | `kinds` | the table of all kinds of seeds |
//! | `swarm` | the loop that runs many seeds of a kind |
//! | `kept` | single seeds that are kept as tests |
//! | `schedules` | hand-written schedules |
//! | `busy` | schedules of busy machines and frozen leaders |
//! | `clones` | seeds in which machines are cloned and members move |
//! | `scans` | seeds in which the leader changes at any page of a SCAN |
//! | `tied_clocks` | seeds in which wrong clocks and absent nodes leave no agreed time |
//! | `slow_links` | counts the terms that elections take with round trips of up to a second |
//! | `sites` | seeds in which the leader leaves a far site |
//! | `successors` | seeds in which a restored cluster answers at the address of a member |
//! | `failovers` | schedules for pipelines that must take effect exactly once |
//! | `proxied` | seeds in which connections behind a proxy resume through failovers in a row |
//! | `growth` | seeds in which a store outgrows a scaled manifest |
//! | `images` | seeds in which all disks return to images from different moments |
//! | `returns` | seeds in which a node returns to a store whose transfer and loading take long |
//! | `counts`, `report` | statistics, and how they are printed |

mod busy;
mod clones;
pub(crate) mod counts;
mod failovers;
mod growth;
mod images;
mod kept;
mod kinds;
mod proxied;
pub(crate) mod report;
mod returns;
mod scans;
pub(crate) mod schedules;
mod sites;
mod slow_links;
mod successors;
mod swarm;
mod tied_clocks;

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::time::{Duration, Instant};

use apexkv::storage::files::feature::Feature;

use crate::simulation::faults::absences::{endure_absence, mask_of};
use crate::simulation::faults::frozen::spend_margin;
use crate::simulation::faults::full::endure_full_disks;
use crate::simulation::faults::scarce::{endure_backlog, expect_producer, outlast_absent_voters};
use crate::simulation::oracles::time::all_have_expired;
use crate::simulation::plan::{Death, Fault, Healed, MILLISECOND, Plan, Time};
use crate::simulation::runs::counts::Counts;
use crate::simulation::world::members::membership_is_settled;
use crate::simulation::world::node::number_of;
use crate::simulation::world::pipelines::pipelines_are_answered;
use crate::simulation::world::pipelines::proxied::SimulatedProxy;
use crate::simulation::world::read_leases::holds_due_read_lease;
use crate::simulation::world::upgrade::upgrade_is_due;
use crate::simulation::world::watchers::watches_are_complete;
use crate::simulation::world::{SimEvent, World};

/// A healed majority must elect a leader and serve within this many ticks, and converge within as many more. That
/// covers a few of the longest election timeouts, and the campaign ban of a stalled leader. Healed clocks tick once per
/// millisecond.
const HEALING_TICKS: u64 = 40_000;
/// Extra ticks for each entry of the longest log, because the smallest window carries one entry per round trip and
/// sync.
const TICKS_PER_ENTRY: u64 = 50;
/// How long to wait for a cluster in which all disks may be corrupt.
const ALL_CORRUPT_TIMEOUT: Time = 5_000 * MILLISECOND;
/// A cluster is at rest if nothing happens during this many compaction checks, which is longer than an idle node waits
/// before it seals a segment. Plans for which that exceeds [`REST_MAX`] are not checked.
const REST_CHECKS: u64 = 15;
const REST_MAX: Time = 2_000 * MILLISECOND;
/// A run that ends in a timeout can take a minute, so the number of runs alone does not bound the shrinking.
const SHRINKING_TIME: Duration = Duration::from_secs(30);
pub(crate) const STEP: Time = 50 * MILLISECOND;

/// The result of a run without a violation.
#[derive(Clone, Debug)]
pub(crate) struct RunReport {
    pub(crate) counts: Counts,
    pub(crate) trace: u64,
    /// The time from healing to the first committed operation, and from then until all nodes agree.
    pub(crate) served_after: Time,
    pub(crate) agreed_after: Time,
    pub(crate) committed: u64,
}

/// A violation, and when it happened.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) message: String,
    pub(crate) now: Time,
}

/// Runs a plan.
pub(crate) fn run(plan: &Plan) -> Result<RunReport, Violation> {
    capture_panics();
    let mut world = None;
    let outcome = catch_unwind(AssertUnwindSafe(|| play(world.insert(World::new(plan.clone())))));
    let now = world.as_ref().map_or(0, |world| world.now);
    outcome.map_err(|_| Violation { message: LAST_PANIC.take(), now })
}

/// Runs a seed that drives its own world. Returns the message of a violation.
fn run_scenario(play: fn(u64) -> Counts, seed: u64) -> Result<Counts, String> {
    capture_panics();
    catch_unwind(|| play(seed)).map_err(|_| LAST_PANIC.take())
}

pub(crate) fn run_or_panic(plan: &Plan) -> RunReport {
    run(plan).unwrap_or_else(|failure| panic!("seed {} fails at {} µs: {}", plan.seed, failure.now, failure.message))
}

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Stores the message of a violation instead of printing it, because the shrinker hits the same one many times.
fn capture_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let name = std::thread::current().name().unwrap_or("").to_owned();
            if name.starts_with("seeds") {
                let location = info.location().map_or(String::new(), |at| format!("{}:{}", at.file(), at.line()));
                let text = info.payload_as_str().unwrap_or("a panic without a message");
                // A second panic during the first one aborts the process, so print everything now.
                let before = LAST_PANIC.replace(format!("{text} ({location})"));
                if !before.is_empty() {
                    eprintln!("{before}; and then");
                    usual(info);
                }
            } else {
                usual(info);
            }
        }));
    });
}

fn play(world: &mut World) -> RunReport {
    world.run_until(world.plan.time);
    if world.plan.freezes_faults {
        spend_margin(world);
        let (counts, trace) = (world.counts.clone(), world.trace.0);
        return RunReport { counts, trace, served_after: 0, agreed_after: 0, committed: world.oracle.commit() };
    }
    let isolated = choose_isolated(world);
    world.heal(|node| isolated >> node & 1 == 1);
    outlast_absent_voters(world, isolated);
    let mark = world.oracle.operations.len();
    let served_after = wait_for(world, "serves nothing", |world| {
        world.oracle.operations[mark..].iter().any(|operation| operation.committed)
    });
    world.quiet = true;
    if world.plan.scarcity.is_some() {
        expect_producer(world);
    }
    let agreed_after = wait_for(world, "does not agree", |world| agree(world, isolated));
    if !world.plan.corrupts_all {
        wait_for(world, "leaves a pipeline waiting", |world| pipelines_are_answered(world, isolated));
        wait_for(world, "leaves a proxied command waiting", |world| {
            world.proxy.as_ref().is_none_or(SimulatedProxy::is_idle) || !can_serve_proxies(world, isolated)
        });
        wait_for(world, "does not expire its values", |world| {
            agree(world, isolated) && all_have_expired(world, isolated)
        });
        wait_for(world, "keeps leases, their keys or sessions", |world| world.oracle.has_no_leases());
        wait_for(world, "keeps orphaned elements", |world| world.oracle.has_no_orphans());
        wait_for(world, "withholds events from a watch", watches_are_complete);
        wait_for(world, "does not upgrade", |world| agree(world, isolated) && !upgrade_is_due(world, isolated));
    }
    if world.plan.read_leases {
        wait_for(world, "holds no read lease", holds_due_read_lease);
    }
    if world.plan.changes {
        wait_for(world, "does not admit all machines", |world| agree(world, isolated) && membership_is_settled(world));
    }
    // A corrupt node that the majority depends on is not repaired.
    let here = |node: &usize| isolated >> node & 1 == 0 && !world.members[*node].gone;
    let others = (0..world.members.len()).filter(here).count().saturating_sub(1);
    if !world.plan.corrupts_all && others >= world.plan.majority() {
        wait_for(world, "does not repair its corruption", |world| {
            agree(world, isolated) && is_repaired(world, isolated)
        });
    }
    if !world.members.iter().any(|member| member.is_corrupt()) {
        come_to_rest(world);
    }
    let is_whole = isolated == 0
        && !world.plan.corrupts_all
        && !world.members.iter().any(|member| member.gone || member.is_corrupt());
    if is_whole && world.plan.fills_disks {
        endure_full_disks(world);
    }
    if is_whole && world.plan.has_absences() {
        endure_absence(world);
    } else if let Some(scarcity) = world.plan.scarcity
        && let Some(absent) = retire_impaired_minority(world, isolated)
    {
        endure_backlog(world, scarcity, absent);
    }
    for node in 0..world.members.len() {
        let process = world.members[node].process.as_ref();
        if process.is_some_and(|process| {
            process.store.applied() == world.oracle.commit() && !process.replica().is_without_state()
        }) {
            world.read_back(node);
        }
    }
    world.check_history();
    world.check_counters();
    world.oracle.check_promises();
    count_from_oracle(world);
    lose_power(world);
    let (counts, trace) = (world.counts.clone(), world.trace.0);
    RunReport { counts, trace, served_after, agreed_after, committed: world.oracle.commit() }
}

/// Ends the nodes that are isolated or corrupt, and returns their mask. Returns `None` if the others are no majority.
fn retire_impaired_minority(world: &mut World, isolated: u64) -> Option<u64> {
    let is_impaired =
        |node: &usize| isolated >> node & 1 == 1 || world.members[*node].gone || world.members[*node].is_corrupt();
    let impaired: Vec<usize> = (0..world.plan.nodes).filter(is_impaired).collect();
    if world.plan.nodes - impaired.len() < world.plan.majority() {
        return None;
    }
    for node in &impaired {
        world.retire(*node);
    }
    Some(mask_of(&impaired))
}

/// A cluster with an absent member stays at its old feature level.
fn can_serve_proxies(world: &World, isolated: u64) -> bool {
    world.processes(isolated).any(|process| Feature::Origins.is_available_at(process.read_queue.level()))
}

fn count_from_oracle(World { counts, oracle, .. }: &mut World) {
    counts.expired = oracle.expired.len() as u64;
    (counts.leased_deletions, counts.leased_deletions_resumed) = (oracle.leases.deletions, oracle.leases.resumed);
    counts.large_lists = oracle.queues.large;
    counts.upgrades = u64::from(oracle.levels.raised_at.is_some());
    counts.upgrades_with_data = counts.upgrades * u64::from(oracle.levels.has_old_commands);
}

/// Without clients and TTLs, compaction must end, and nothing may be appended to the log.
fn come_to_rest(world: &mut World) {
    let window = REST_CHECKS * world.plan.limits.merge_look_ms * MILLISECOND;
    if window > REST_MAX || world.plan.corrupts_all {
        return;
    }
    let work = |world: &World| (world.counts.merges, world.counts.retirements, world.oracle.commit());
    let last_change = Cell::new((work(world), world.now));
    wait_for(world, "does not come to rest", |world| {
        if last_change.get().0 != work(world) {
            last_change.set((work(world), world.now));
        }
        world.now >= last_change.get().1 + window
    });
}

/// Whether all nodes that are not isolated hold and have applied exactly the committed entries.
pub(crate) fn agree(world: &World, isolated: u64) -> bool {
    let commit = world.oracle.commit();
    let Some(newest) = world.newest_members() else { return false };
    let is_member = |node: usize| newest.membership.member(number_of(node)).is_some();
    let here = |node: &usize| isolated >> node & 1 == 0 && !world.members[*node].gone && is_member(*node);
    (0..world.members.len()).filter(here).all(|node| {
        let process = world.members[node].process.as_ref();
        process.is_some_and(|process| {
            let core = process.replica().node();
            process.store.applied() == commit && core.last().index == commit && core.floor().term == 0
        })
    })
}

/// Whether all nodes that are not isolated have repaired the corruption that they know of, without an operator.
fn is_repaired(world: &World, isolated: u64) -> bool {
    world.processes(isolated).all(|process| process.replica().position().damage.is_none())
}

/// Returns the mask of the nodes that stay isolated after healing: at most the largest minority.
fn choose_isolated(world: &mut World) -> u64 {
    if world.plan.healed == Healed::All || world.plan.corrupts_all {
        return 0;
    }
    if world.plan.healed == Healed::MajorityWithCorrupt
        && let Some(isolated) = choose_majority_with_corrupt(world)
    {
        return isolated;
    }
    let spare = world.plan.nodes - world.plan.majority();
    let first = world.random.below(world.plan.nodes as u64) as usize;
    let mut order: Vec<usize> = (0..world.plan.nodes).map(|node| (first + node) % world.plan.nodes).collect();
    order.sort_by_key(|node| !world.members[*node].is_corrupt());
    order[..spare].iter().fold(0, |mask, node| mask | 1 << node)
}

/// Chooses the nodes to isolate so that the rest is a majority only together with its one corrupt node, which must then
/// repair or refill its log.
///
/// An intact node of that majority must be able to lead. A node that is refilling its log is also restarted.
fn choose_majority_with_corrupt(world: &mut World) -> Option<u64> {
    let (nodes, leader) = (world.plan.nodes, world.leader());
    let masks = (0..1_u64 << nodes).filter(|mask| mask.count_ones() as usize == nodes - world.plan.majority());
    let mut masks: Vec<u64> = masks.collect();
    masks.sort_by_key(|mask| leader.is_none_or(|leader| mask >> leader & 1 == 0));
    let found = masks.into_iter().find_map(|mask| {
        let rest: Vec<usize> = (0..nodes).filter(|node| mask >> node & 1 == 0).collect();
        let (corrupt, intact): (Vec<usize>, Vec<usize>) =
            rest.iter().partition(|node| world.members[**node].is_corrupt());
        let [corrupt] = corrupt[..] else { return None };
        let end = |node: usize| world.members[node].process.as_ref().map(|process| process.replica().node().last());
        // The corrupt node may believe that its log reached further than it did.
        let believed = world.members[corrupt].believed_end()?;
        let may_lead = |node: &usize| end(*node) >= Some(believed) && world.oracle.could_lead(*node, &rest);
        (intact.iter().all(|node| end(*node).is_some()) && intact.iter().any(may_lead)).then_some((mask, corrupt))
    });
    let (isolated, corrupt) = found?;
    world.counts.corrupt_needed += 1;
    if world.members[corrupt].process.is_some() {
        world.die(corrupt, Death::Kill, Some(MILLISECOND));
    }
    Some(isolated)
}

/// Runs the world until `done` holds, and returns how long that took. Panics if it takes too long.
pub(crate) fn wait_for(world: &mut World, what: &str, done: impl Fn(&World) -> bool) -> Time {
    wait_since(world, world.now, what, done)
}

/// Like [`wait_for`], with a timeout that has begun at `since`.
pub(crate) fn wait_since(world: &mut World, since: Time, what: &str, done: impl Fn(&World) -> bool) -> Time {
    let longest = world.processes(0).map(|process| process.replica().node().last().index).max();
    let ticks = HEALING_TICKS + TICKS_PER_ENTRY * longest.unwrap_or(0);
    while !done(world) {
        // Entries may be lost permanently.
        if world.plan.corrupts_all && world.now > since + ALL_CORRUPT_TIMEOUT {
            return world.now - since;
        }
        assert!(
            world.now < since + ticks * MILLISECOND,
            "a healed cluster {what} within {ticks} ticks: {}",
            describe(world)
        );
        world.run_until(world.now + STEP);
    }
    world.now - since
}

/// Cuts the power of all nodes, losing all unsynced writes, and restarts them. All acknowledged entries must survive.
fn lose_power(world: &mut World) {
    for node in 0..world.members.len() {
        world.die(node, Death::LoseAll, None);
        world.schedule(world.now, SimEvent::Start(node));
    }
    world.run_until(world.now + 1);
}

/// Describes the state of all nodes.
pub(crate) fn describe(world: &World) -> String {
    let mut text = format!("{} committed", world.oracle.commit());
    for (node, member) in world.members.iter().enumerate() {
        let state = match &member.process {
            Some(process) => format!("{:?} {:?}", process.replica().position(), process.replica().disk_figures()),
            None if member.repairing.is_some() => "repairs its log".to_owned(),
            None => "down".to_owned(),
        };
        text += &format!("\n  {node}: {state}");
    }
    text
}

/// Shrinks the schedule of a failing plan to the faults that are needed, by removing ever smaller parts.
pub(crate) fn shrink(plan: &Plan, budget: usize) -> Plan {
    let mut best = plan.clone();
    let mut part = best.faults.len().div_ceil(2);
    let mut runs = 0;
    let deadline = Instant::now() + SHRINKING_TIME;
    while part > 0 && runs < budget {
        let mut start = 0;
        while start < best.faults.len() && runs < budget && Instant::now() < deadline {
            let mut smaller = best.clone();
            let end = (start + part).min(smaller.faults.len());
            smaller.faults.drain(start..end);
            runs += 1;
            if run(&smaller).is_err() {
                best = smaller;
            } else {
                start = end;
            }
        }
        part = if part == 1 { 0 } else { part.div_ceil(2) };
    }
    best
}

/// Returns the positions of the remaining faults in the whole plan, in the format of `APEXKV_FAULTS`.
pub(crate) fn kept(whole: &[(Time, Fault)], part: &[(Time, Fault)]) -> String {
    let mut next = 0;
    let mut positions = Vec::new();
    for (position, fault) in whole.iter().enumerate() {
        if part.get(next) == Some(fault) {
            positions.push(position.to_string());
            next += 1;
        }
    }
    if positions.is_empty() { "none".to_owned() } else { positions.join(",") }
}
