//! Invariants of time: no value expires early, and no node's state is staler than the node reports.

use std::collections::BTreeMap;

use apexkv::replica::age::{LEADS, age_at};
use apexkv::storage::files::expiry_field::{is_evictable, real_time_in};

use crate::simulation::oracles::Oracle;
use crate::simulation::plan::{Fault, MILLISECOND, Plan, Time};
use crate::simulation::world::World;

/// The key of the setting whose value is the prefix of the keys that may be evicted.
pub(crate) const EVICTED_PREFIX: &[u8] = b"\xffapexkv\0\x09evicted-prefix";

/// The expiry times that servers have computed.
#[derive(Debug, Default)]
pub(crate) struct Expiries {
    /// For each expiry time, the earliest simulated time at which it may have passed.
    earliest: BTreeMap<u64, Time>,
    /// The speed of the fastest clock, in thousandths.
    fastest: u64,
    /// Whether most wall clocks may be wrong. Deadlines in leader time must hold even then.
    distrusts_real_time: bool,
    /// The most by which a leader's real time has been behind the simulated time.
    lag_ms: i64,
}

impl Expiries {
    pub(crate) fn new(plan: &Plan) -> Expiries {
        let speeds = plan
            .faults
            .iter()
            .map(|(_, fault)| if let Fault::Clock { per_mille, .. } = fault { *per_mille } else { 1000 });
        Expiries {
            earliest: BTreeMap::new(),
            fastest: speeds.max().unwrap_or(0).max(1000),
            distrusts_real_time: plan.wrong_wall_clocks == Some(plan.nodes),
            lag_ms: 0,
        }
    }

    /// Returns when a TTL of `ttl` milliseconds that begins at `now` ends on the fastest clock.
    pub(crate) fn earliest_end(&self, now: Time, ttl: u64) -> Time {
        now + ttl * MILLISECOND * 1000 / self.fastest
    }

    /// Records that a TTL of `ttl` milliseconds was turned into this deadline at `now`.
    pub(crate) fn record(&mut self, now: Time, deadline: u64, ttl: u64) {
        let earliest = self.earliest_end(now, ttl);
        self.earliest.entry(deadline).and_modify(|earlier| *earlier = earliest.min(*earlier)).or_insert(earliest);
    }

    /// Records how far a leader's real time is behind, and returns by how much that exceeds all earlier lags.
    pub(crate) fn note_lag(&mut self, lag_ms: i64) -> i64 {
        let before = self.lag_ms;
        self.lag_ms = before.max(lag_ms);
        self.lag_ms - before
    }

    /// Whether a server has computed this deadline.
    pub(crate) fn is_recorded(&self, deadline: u64) -> bool {
        self.earliest.contains_key(&deadline)
    }

    /// Whether a value with this deadline may have expired at `now`.
    pub(crate) fn may_have_expired(&self, deadline: u64, now: Time) -> bool {
        let is_excused = self.distrusts_real_time && real_time_in(deadline).is_some();
        self.earliest.get(&deadline).is_some_and(|earliest| is_excused || *earliest <= now)
    }
}

impl Oracle {
    /// Whether the entry at `index` may evict a key with this expiry field.
    pub(super) fn may_evict(&self, key: &[u8], field: u64, index: u64) -> bool {
        is_evictable(field) && self.model.value_at(EVICTED_PREFIX, index).is_some_and(|prefix| key.starts_with(prefix))
    }

    /// Returns the last index that leaders up to this term had committed by the time `at`.
    fn committed_by(&self, at: Time, term: u64) -> u64 {
        let then = self.committed_at.partition_point(|committed| *committed <= at);
        self.committed_in[..then].iter().rposition(|leader| *leader <= term).map_or(0, |position| position as u64 + 1)
    }
}

impl World {
    /// Checks the staleness that each node would report for a PEEK.
    pub(crate) fn peek(&mut self) {
        let clock = self.now / MILLISECOND;
        for (node, member) in self.members.iter().enumerate() {
            let awake = member.paused_until <= self.now && member.rolled_back.is_none();
            let Some(process) = member.process.as_ref().filter(|_| awake) else { continue };
            let Some(age) = age_at(clock, process.time.fresh_at()).filter(|age| *age <= clock) else { continue };
            let then = clock - age;
            let promised = if process.time.fresh_at() & LEADS == 0 {
                self.counts.peeks += 1;
                // A leader cannot know about a newer leader that it has not heard from.
                let led =
                    || self.oracle.leaders.iter().rev().find(|(_, leader)| **leader == node).map(|(term, _)| *term);
                let led = || led().unwrap_or_else(|| panic!("{node} has the stamp {then}, which no leader has sent"));
                self.oracle.committed_by(then * MILLISECOND, process.stamps.get(&then).copied().unwrap_or_else(led))
            } else if self.oracle.leaders.keys().next_back() == process.leads.as_ref() {
                self.oracle.acknowledged
            } else {
                0
            };
            let applied = process.store.applied();
            assert!(
                applied >= promised,
                "{node} reports an age of {age} ms, but has applied {applied}, not {promised}"
            );
        }
    }
}

/// Whether all values with a TTL have expired on all nodes that are not isolated.
pub(crate) fn all_have_expired(world: &World, isolated: u64) -> bool {
    world.processes(isolated).all(|process| process.store.next_end().is_none())
}
