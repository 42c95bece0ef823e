//! A model checker for the production Raft core. It visits and checks every state that a few nodes can reach within
//! given bounds, for every interleaving of messages, losses, duplicates, timeouts, disk completions, crashes and
//! membership changes.
//!
//! | module | contents |
//! |---|---|
//! | `host` | one member: the core, and a disk that keeps only what was synced |
//! | `world` | a state: members, messages in flight, and the possible moves |
//! | `check` | the invariants, and the history that they need |
//! | `read_points` | a read at a follower |
//! | `search` | parallel breadth-first search with a set of visited states |
//! | `progress` | progress output for long searches |
//! | `bounds` | the sets of bounds: small for every test run, large for `make model` |
//!
//! The state space is finite: terms, proposals, changes, crashes, duplicates, heartbeats and reads are limited, and a
//! link holds only a few messages (one more drops the oldest). Within these limits the search is exhaustive. Two
//! reductions keep it small. A pre-vote and its replies are one move, because they change no durable state. A crashed
//! member restarts immediately, because a stopped member is equivalent to one that receives nothing.
//!
//! `APEXKV_MODEL=full` searches the large bounds, `APEXKV_MODEL_STATES=n` stops each search after n states, and
//! `APEXKV_MODEL_SETS=a,b` searches only the named sets. By default a random half of the small sets is searched;
//! `APEXKV_THOROUGH=1` searches all of them.

mod bounds;
mod check;
mod host;
mod progress;
mod read_points;
mod search;
mod world;

use apexkv_kit::{is_thorough, seed, setting};
use progress::{ProgressDisplay, grouped, peak_memory};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use search::{SearchResult, search};
use std::io::Write;
use std::time::Instant;

/// Searches all sets of bounds and prints one line for each.
#[test]
fn no_reachable_state_violates_an_invariant() {
    let full = setting::<String>("APEXKV_MODEL").is_some_and(|value| value == "full");
    let max_states = setting("APEXKV_MODEL_STATES").unwrap_or(u64::MAX);
    let wanted = setting::<String>("APEXKV_MODEL_SETS");
    let wanted = |name: &str| wanted.as_ref().is_none_or(|wanted| wanted.split(',').any(|one| one == name));
    let mut sets = if full { bounds::large() } else { bounds::small() };
    if !full && setting::<String>("APEXKV_MODEL_SETS").is_none() && !is_thorough() {
        sets.shuffle(&mut ChaCha8Rng::seed_from_u64(seed()));
        sets.truncate(sets.len() / 2);
    }
    let (began, mut total, mut deepest) = (Instant::now(), 0, 0);
    for bounds in sets.iter().filter(|bounds| wanted(bounds.name)) {
        let progress = ProgressDisplay::new();
        let SearchResult { states, transitions, depth, complete, took, violation } =
            search(bounds, max_states, &progress);
        progress.clear();
        (total, deepest) = (total + states, deepest.max(depth));
        let end = if complete { "all of them" } else { "not all" };
        let (count, moves) = (grouped(states), grouped(transitions));
        let line = format!(
            "{bounds}\n         {count} distinct states ({end}), {moves} transitions, depth {depth}, {took:.1?}"
        );
        // The test harness captures `eprintln!` but not direct writes, so this shows the progress of a long search.
        let _ = writeln!(std::io::stderr(), "{line}");
        if let Some(violation) = violation {
            panic!("{line}\n{violation}");
        }
    }
    assert!(
        total > 0,
        "APEXKV_MODEL_SETS names none of {:?}",
        sets.iter().map(|bounds| bounds.name).collect::<Vec<_>>()
    );
    let rate = grouped((total as f64 / began.elapsed().as_secs_f64() * 3600.0) as u64);
    let memory = peak_memory().map_or_else(String::new, |mib| format!(", at most {mib} MiB of memory"));
    let (total, took) = (grouped(total), began.elapsed());
    let _ = writeln!(
        std::io::stderr(),
        "model: {total} distinct states, depth {deepest}, {took:.1?} ({rate} an hour){memory}: no violation"
    );
}
