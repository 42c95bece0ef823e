//! Nodes miss the retained log while the data takes up to 60 % of the disks, and nobody adds space. Each must catch up
//! unaided. A node that cannot fit the snapshot, or must not drop its files, keeps them and reports the cause.

use apexkv::peers::snapshot_room::NoRoom;

use crate::simulation::faults::scarce::consume_all;
use crate::simulation::plan::{MILLISECOND, SECOND, ScarcityPlan, Time};
use crate::simulation::runs::{STEP, agree, wait_for, wait_since};
use crate::simulation::world::World;
use crate::simulation::world::backlog::BacklogMode;

/// The size of each disk. By default, a disk holds at least this many segments.
const DISK_SEGMENTS: u64 = 64;
/// The mean size of the producer's records.
const RECORD_BYTES: u64 = 4_050;
/// A leader waits so long before it gives up log to shrink a snapshot that only garbage makes too large.
const RELEASE_DELAY: Time = 60 * SECOND;

/// The circumstances under which the absent nodes return.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Return {
    UnderWrites,
    UnderEviction,
    /// They are the largest minority, and another voter stays dead, so the next commit needs them.
    /// Transfers are slow.
    Needed,
    /// Another program has taken the space that the snapshot would need.
    TooSmall,
    /// Their own files are corrupt, and at first other voters are dead.
    Corrupt,
    /// At first only a leader with corrupt values is there.
    ToCorruptLeader,
}

/// All nodes must be intact, and have ample space.
pub(crate) fn endure_absence(world: &mut World) {
    use Return::*;
    let kinds = [UnderWrites, UnderEviction, Needed, TooSmall, Corrupt, ToCorruptLeader];
    // Consecutive seeds of `Plan::with_absences` take the kinds in turn.
    let kind = kinds[(world.plan.seed >> 8) as usize % kinds.len()];
    let writes = fill_disks(world, kind);
    let nodes = world.plan.nodes;
    let first = world.random.below(nodes as u64) as usize;
    let order: Vec<usize> = (0..nodes).map(|more| (first + more) % nodes).collect();
    let minority = nodes / 2;
    let count = if matches!(kind, Needed | ToCorruptLeader) {
        minority
    } else {
        world.random.between((1, minority as u64)) as usize
    };
    let count = if matches!(kind, Corrupt | TooSmall) { 1 } else { count };
    let (absent, others) = order.split_at(count);
    let dying = &others[..minority];
    miss_log(world, absent, writes);
    match kind {
        UnderWrites | UnderEviction => pace_writes(world),
        Needed => return_as_needed(world, absent, &dying[..1], writes),
        TooSmall => return_without_room(world, absent[0]),
        Corrupt => return_corrupt(world, absent[0], dying),
        ToCorruptLeader => return_to_corrupt_leader(world, absent, dying, order[nodes - 1]),
    }
    start(world, &order);
    if matches!(kind, UnderWrites | UnderEviction) {
        expect_write(world, writes);
    }
    wait_for_refill(world, "does not refill its nodes", |world| {
        agree(world, 0) && world.processes(0).all(|process| process.replica().position().damage.is_none())
    });
    expect_write(world, writes);
    wait_for(world, "does not agree after an absence", |world| agree(world, 0));
}

/// Returns the writes that keep the disks this full.
fn fill_disks(world: &mut World, kind: Return) -> BacklogMode {
    let is_cache = kind == Return::UnderEviction;
    consume_all(world);
    let disk_bytes = DISK_SEGMENTS * world.plan.segment_bytes;
    for member in &mut world.members {
        member.resize_disk(Some(disk_bytes));
    }
    world.plan.chunk_bytes = world.plan.segment_bytes;
    let data_bytes = disk_bytes * world.random.between((45, 60)) / 100;
    let writes = if is_cache { BacklogMode::Caching } else { BacklogMode::Overwriting(data_bytes / RECORD_BYTES) };
    world.backlog.mode = writes;
    // After so many writes, garbage takes as much of the disks as compaction allows.
    let enough = world.oracle.commit() + disk_bytes / RECORD_BYTES;
    wait_for(world, "does not take data for half of its disks", |world| {
        // These writes may outrun a follower, which must catch up once they end.
        let has_data = world.processes(0).any(|process| process.store.live_bytes() >= data_bytes * 9 / 10);
        if is_cache || kind == Return::UnderWrites { world.oracle.commit() >= enough } else { has_data }
    });
    world.backlog.mode = BacklogMode::Mixed;
    wait_for(world, "does not agree on half-full disks", |world| agree(world, 0));
    writes
}

/// Kills nodes, and writes until no other node's log can continue theirs.
fn miss_log(world: &mut World, absent: &[usize], writes: BacklogMode) {
    let last = world.oracle.commit();
    kill(world, absent);
    world.backlog.mode = writes;
    wait_for(world, "does not compact its log", |world| {
        world.processes(0).all(|process| process.replica().node().outline().base().index > last)
    });
    world.backlog.mode = BacklogMode::Mixed;
    wait_for(world, "does not agree without a minority", |world| agree(world, mask_of(absent)));
}

/// Lets the log grow by an eighth of the data during each transfer. Faster writes may not fit on the leader's disk, which
/// is a limit that the manual states. Tiny files and segments have much overhead, so the pace follows their numbers.
fn pace_writes(world: &mut World) {
    let process = world.processes(0).next().expect("a majority runs");
    let chunks = u64::from(process.replica().log.snapshot().expect("the log is compacted").files());
    let records_per_segment = process.replica().log.usual_bytes() / RECORD_BYTES - 1;
    let records = process.store.live_bytes() / 8 * records_per_segment / world.plan.segment_bytes;
    let plan = &mut world.plan;
    plan.chunk_pause = (40 * MILLISECOND, 40 * MILLISECOND);
    plan.sync.1 = plan.sync.1.min(2 * MILLISECOND);
    plan.latency.1 = plan.latency.1.min(MILLISECOND);
    let think = chunks * plan.chunk_pause.0 / records;
    plan.scarcity = plan.scarcity.map(|scarcity| ScarcityPlan { think: (think, think), ..scarcity });
}

fn return_as_needed(world: &mut World, absent: &[usize], dying: &[usize], writes: BacklogMode) {
    kill(world, dying);
    let usual_pause = world.plan.chunk_pause;
    let pause = u64::from(world.plan.settings.stall_ticks) * MILLISECOND / 16;
    world.plan.chunk_pause = (pause, pause);
    start(world, absent);
    await_write(world, writes);
    // Once one node is back, these writes would outrun the slow snapshot of the next.
    world.backlog.mode = BacklogMode::Mixed;
    wait_for_refill(world, "does not refill its nodes beside a dead voter", |world| agree(world, mask_of(dying)));
    world.plan.chunk_pause = usual_pause;
}

fn return_without_room(world: &mut World, node: usize) {
    // The data grows while the node's files leave it no space for that.
    let member = &mut world.members[node];
    let disk_bytes = member.disk_bytes;
    let own_bytes = member.disk.used_bytes() - member.fixed_bytes;
    member.resize_disk(Some(own_bytes));
    for other in (0..world.plan.nodes).filter(|other| *other != node) {
        world.members[other].resize_disk(disk_bytes.map(|bytes| 2 * bytes));
    }
    world.backlog.mode = BacklogMode::Producing;
    wait_for(world, "does not grow", |world| world.processes(0).any(|process| process.store.live_bytes() > own_bytes));
    // A snapshot ends at the last hint, and a long history withholds hints.
    wait_for(world, "does not grow its snapshot", |world| {
        world.processes(0).all(|process| process.replica().position().live_bytes + world.plan.reserve_bytes > own_bytes)
    });
    world.backlog.mode = BacklogMode::Mixed;
    wait_for(world, "does not agree on more data", |world| agree(world, 1 << node));
    let before = (world.counts.snapshots_checked, world.counts.file_drops);
    world.start(node);
    wait_for(world, "does not report a disk that is too small", |world| {
        matches!(no_room(world, node), Some(NoRoom::DiskTooSmall(_)))
    });
    world.run_until(world.now + 2 * SECOND);
    assert_eq!((world.counts.snapshots_checked, world.counts.file_drops), before, "{node} can never fit the snapshot");
    world.members[node].resize_disk(disk_bytes.map(|bytes| 2 * bytes));
}

fn return_corrupt(world: &mut World, node: usize, dying: &[usize]) {
    kill(world, dying);
    // A corrupt header is found at the start.
    rot_old_files(world, node, 20);
    world.start(node);
    wait_for(world, "neither refills a corrupt node nor reports why", |world| {
        agree(world, mask_of(dying)) || no_room(world, node).is_some()
    });
    world.counts.quarantines_kept += u64::from(matches!(no_room(world, node), Some(NoRoom::Quarantine(_))));
}

fn return_to_corrupt_leader(world: &mut World, absent: &[usize], dying: &[usize], leader: usize) {
    kill(world, dying);
    rot_old_files(world, leader, world.plan.segment_bytes / 2);
    let drops = world.counts.file_drops;
    start(world, absent);
    world.run_until(world.now + 5 * SECOND);
    assert_eq!(world.counts.file_drops, drops, "files are dropped for a snapshot that {leader} cannot read");
}

/// Flips a bit in each file that has a hint.
pub(crate) fn rot_old_files(world: &mut World, node: usize, offset: u64) {
    let member = &mut world.members[node];
    let names = member.disk.list().unwrap_or_default();
    for name in &names {
        let Some((number, "log" | "data")) = name.split_once('.') else { continue };
        let is_long = member.disk.durable(name).is_ok_and(|content| content.len() as u64 > offset);
        if is_long && names.contains(&format!("{number}.hint")) {
            member.corruption.add_file(name);
            member.disk.rot(name, offset, 1).expect("the file is long enough");
        }
    }
}

/// Starts the producer, and waits until one of its new writes has taken effect.
fn await_write(world: &mut World, writes: BacklogMode) {
    let sent = world.backlog.sent;
    world.backlog.mode = writes;
    wait_for(world, "takes no write on half-full disks", |world| world.backlog.written > sent);
}

/// Keeps writing until all nodes have applied a new write.
fn expect_write(world: &mut World, writes: BacklogMode) {
    await_write(world, writes);
    let commit = world.oracle.commit();
    wait_for_refill(world, "leaves a node behind under writes", |world| {
        world.processes(0).filter(|process| process.store.applied() >= commit).count() == world.plan.nodes
    });
    world.backlog.mode = BacklogMode::Mixed;
}

/// Like [`wait_for`], but the timeout is paused, for up to the leader's delay, while a node finds its snapshot too large.
fn wait_for_refill(world: &mut World, failure: &str, done: impl Fn(&World) -> bool) {
    let is_too_large =
        |world: &World| (0..world.plan.nodes).any(|node| matches!(no_room(world, node), Some(NoRoom::DiskTooSmall(_))));
    let waited = wait_for(world, failure, |world| done(world) || is_too_large(world));
    let release_at = world.now + RELEASE_DELAY;
    while !done(world) && is_too_large(world) && world.now < release_at {
        world.run_until(world.now + STEP);
    }
    wait_since(world, world.now - waited, failure, done);
}

fn no_room(world: &World, node: usize) -> Option<&NoRoom> {
    world.members[node].process.as_ref()?.no_room.as_ref()
}

fn kill(world: &mut World, nodes: &[usize]) {
    for node in nodes {
        world.hold_down(*node);
    }
}

fn start(world: &mut World, nodes: &[usize]) {
    for node in nodes {
        world.start(*node);
    }
}

pub(crate) fn mask_of(nodes: &[usize]) -> u64 {
    nodes.iter().fold(0, |mask, node| mask | 1 << node)
}
