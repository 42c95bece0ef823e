//! Parallel breadth-first search over all states within the bounds. Breadth first means that the first violation found
//! has the fewest moves. Visited states are stored as 128-bit fingerprints, which do not collide in practice.

use super::bounds::Bounds;
use super::host::Host;
use super::progress::ProgressDisplay;
use super::world::World;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Number of states that a thread takes at a time.
const CHUNK_STATES: usize = 128;
/// Number of shards of the fingerprint set, each with its own lock.
const SHARDS: usize = 256;

/// The result of a search.
pub(crate) struct SearchResult {
    pub(crate) states: u64,
    pub(crate) transitions: u64,
    pub(crate) depth: usize,
    /// Every state within the bounds was visited.
    pub(crate) complete: bool,
    pub(crate) took: Duration,
    /// The violated invariant, and the moves that led there.
    pub(crate) violation: Option<String>,
}

/// How a state was reached: the index of its predecessor, and of the predecessor's move.
#[derive(Clone, Copy)]
struct ParentLink {
    from: u32,
    chosen: u32,
}

/// A state that has yet to be expanded, and the index of its `ParentLink`.
type FrontierState = (World, u32);

/// A thread's results from its share of a level.
#[derive(Default)]
struct ThreadResults {
    reached: Vec<(World, ParentLink)>,
    broken: Option<(ParentLink, String)>,
}

/// Members by their fingerprints.
type Hosts = HashMap<u128, Arc<Host>, BuildHasherDefault<FingerprintHasher>>;

struct Search<'a> {
    bounds: &'a Bounds,
    max_states: u64,
    visited: Vec<Mutex<HashSet<u128, BuildHasherDefault<FingerprintHasher>>>>,
    /// The interned members of all states. There are far fewer of them than states.
    hosts: Vec<Mutex<Hosts>>,
    states: AtomicU64,
    transitions: AtomicU64,
}

/// Visits up to about `max_states` states.
pub(crate) fn search(bounds: &Bounds, max_states: u64, progress: &ProgressDisplay) -> SearchResult {
    let started = Instant::now();
    let (visited, hosts) = (0..SHARDS).map(|_| (Mutex::default(), Mutex::default())).unzip();
    let search =
        Search { bounds, max_states, visited, hosts, states: AtomicU64::new(0), transitions: AtomicU64::new(0) };
    let start = World::new(bounds);
    search.is_new(&start);
    let mut steps = vec![ParentLink { from: 0, chosen: 0 }];
    let mut level: Vec<FrontierState> = vec![(start, 0)];
    let mut depth = 0;
    let mut violation = None;
    while !level.is_empty() && violation.is_none() && search.is_below_limit() {
        let shares = search.level(level, |states| progress.show(bounds.name, depth, states));
        level = Vec::new();
        let mut broken: Option<(ParentLink, String)> = None;
        for share in shares {
            broken = broken.or(share.broken);
            for (world, step) in share.reached {
                level.push((world, steps.len() as u32));
                steps.push(step);
            }
        }
        violation = broken.map(|(step, broken)| counterexample(bounds, &steps, step, &broken));
        depth += usize::from(!level.is_empty() || violation.is_some());
    }
    SearchResult {
        states: search.states.load(Relaxed),
        transitions: search.transitions.load(Relaxed),
        depth,
        complete: level.is_empty() && violation.is_none(),
        took: started.elapsed(),
        violation,
    }
}

impl Search<'_> {
    fn is_below_limit(&self) -> bool {
        self.states.load(Relaxed) < self.max_states
    }

    fn is_new(&self, world: &World) -> bool {
        let fingerprint = fingerprint(world);
        let shard = &self.visited[(fingerprint >> 120) as usize % SHARDS];
        let new = shard.lock().expect("no thread panics while it holds a shard").insert(fingerprint);
        self.states.fetch_add(u64::from(new), Relaxed);
        new
    }

    /// Interns the members of `reached`, so that equal members of different states share memory. Only those that the
    /// last move changed can be new.
    fn share_hosts(&self, before: &World, reached: &mut World) {
        let both = reached.hosts.iter_mut().zip(&before.hosts);
        for (host, _) in both.filter(|(host, before)| !Arc::ptr_eq(host, before)) {
            let fingerprint = fingerprint(host);
            let mut known = self.hosts[(fingerprint >> 120) as usize % SHARDS]
                .lock()
                .expect("no thread panics while it holds a shard");
            *host = Arc::clone(known.entry(fingerprint).or_insert_with(|| Arc::clone(host)));
        }
    }

    /// Expands every state of one level.
    fn level(&self, level: Vec<FrontierState>, show: impl Fn(u64) + Sync) -> Vec<ThreadResults> {
        let threads =
            std::thread::available_parallelism().map_or(1, usize::from).min(level.len().div_ceil(CHUNK_STATES));
        let waiting = Mutex::new(level.into_iter());
        let work = || {
            let mut share = ThreadResults::default();
            loop {
                let part: Vec<FrontierState> =
                    waiting.lock().expect("taking from a list does not panic").by_ref().take(CHUNK_STATES).collect();
                if part.is_empty() || share.broken.is_some() || !self.is_below_limit() {
                    return share;
                }
                part.into_iter().for_each(|(world, index)| self.expand(&world, index, &mut share));
                show(self.states.load(Relaxed));
            }
        };
        std::thread::scope(|scope| {
            let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
            let mut shares = vec![work()];
            shares.extend(others.into_iter().map(|other| other.join().expect("panics of the core are caught")));
            shares
        })
    }

    fn expand(&self, world: &World, index: u32, share: &mut ThreadResults) {
        let moves = world.moves(self.bounds);
        self.transitions.fetch_add(moves.len() as u64, Relaxed);
        for (chosen, one) in (0..).zip(&moves) {
            let step = ParentLink { from: index, chosen };
            // The core panics when one of its own invariants is violated.
            let result = catch_unwind(AssertUnwindSafe(|| world.after(one, self.bounds)));
            match result.unwrap_or_else(|panic| Err(text_of(&*panic))) {
                Ok(mut reached) if self.is_new(&reached) => {
                    self.share_hosts(world, &mut reached);
                    share.reached.push((reached, step));
                }
                Ok(_) => {}
                Err(broken) => {
                    share.broken = Some((step, broken));
                    return;
                }
            }
        }
    }
}

fn text_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_else(|| "a panic without a text".to_owned())
}

/// Formats the counterexample: the moves from the start to the violation, each with the state before it.
fn counterexample(bounds: &Bounds, steps: &[ParentLink], last: ParentLink, broken: &str) -> String {
    let mut path = vec![last.chosen];
    let mut index = last.from;
    while index > 0 {
        let step = steps[index as usize];
        path.push(step.chosen);
        index = step.from;
    }
    let mut world = World::new(bounds);
    let mut text = format!("BROKEN: {broken}\nafter {} moves:", path.len());
    for (left, chosen) in (0..path.len()).zip(path.iter().rev()) {
        let one = world.moves(bounds).swap_remove(*chosen as usize);
        text.push_str(&format!("\n{world}{}", world.describe(&one)));
        if left + 1 < path.len() {
            world = world
                .after(&one, bounds)
                .unwrap_or_else(|broken| panic!("the search made this move and found nothing: {broken}"));
        }
    }
    text
}

fn fingerprint(state: &impl Hash) -> u128 {
    let mut hasher = WideHasher { low: 0x243f_6a88_85a3_08d3, high: 0x1319_8a2e_0370_7344 };
    state.hash(&mut hasher);
    u128::from(hasher.high) << 64 | u128::from(hasher.low)
}

/// A 128-bit hasher made of two independent multiplicative hashes.
struct WideHasher {
    low: u64,
    high: u64,
}

impl Hasher for WideHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u64(&mut self, word: u64) {
        let fold = |state: u64, factor: u64| {
            let product = u128::from(state ^ word) * u128::from(factor);
            (product as u64) ^ (product >> 64) as u64
        };
        (self.low, self.high) = (
            fold(self.low.rotate_left(5), 0x9e37_79b9_7f4a_7c15).wrapping_add(word),
            fold(self.high.rotate_left(23), 0xd6e8_feb8_6659_fd93).wrapping_add(word.rotate_left(32)),
        );
    }

    fn write_u8(&mut self, word: u8) {
        self.write_u64(word.into());
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.low ^ self.high
    }
}

/// The hasher for fingerprints, which are already hashes.
#[derive(Default)]
struct FingerprintHasher(u64);

impl Hasher for FingerprintHasher {
    fn write(&mut self, _bytes: &[u8]) {
        unreachable!("only fingerprints are kept");
    }

    fn write_u128(&mut self, word: u128) {
        self.0 = (word as u64) ^ (word >> 64) as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
