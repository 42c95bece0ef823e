//! The leader removes keys on its own for three reasons: expiry, orphaned elements and eviction. Each reason has a
//! [`Remover`], which proposes one group of keys at a time.

use crate::replica::space::Space;
use std::ops::{Index, IndexMut};

/// The pause of a remover whose group the log has refused, in milliseconds.
const RETRY_AFTER_MS: u64 = 100;
/// With so much room on the disks for each of its keys and bytes, a group leaves over half of the room to clients.
const ROOM_PER_KEY: usize = 1_024;
const ROOM_PER_BYTE: usize = 16;

/// The size of the largest group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupLimits {
    pub(crate) keys: usize,
    pub(crate) bytes: usize,
}

/// The ways in which the removers differ.
#[derive(Debug)]
pub(crate) struct RemovalRules {
    pub(crate) group: GroupLimits,
    /// On full disks, a record must stay within [`REMOVAL_MAX`](crate::storage::log::spare::REMOVAL_MAX).
    small_group: GroupLimits,
    /// Whether groups and held writes alternate, so that neither starves the other.
    pub(super) takes_turns: bool,
    pub(super) pauses_while_quiescing: bool,
}

pub(crate) const EXPIRY: RemovalRules = RemovalRules {
    // With smaller groups, clients could write keys faster than they expire.
    group: GroupLimits { keys: 4_096, bytes: 1 << 20 },
    // Longer keys expire once there is space again.
    small_group: GroupLimits { keys: 64, bytes: 16 << 10 },
    takes_turns: true,
    // The revocation of a lease is answered only once its keys are gone.
    pauses_while_quiescing: false,
};

const ORPHANS: RemovalRules = RemovalRules {
    // Applying a group delays the clients' writes by about a millisecond.
    group: GroupLimits { keys: 1_024, bytes: 256 << 10 },
    small_group: GroupLimits { keys: 1_024, bytes: 16 << 10 },
    takes_turns: true,
    // No client sees an orphan, so the successor can remove it.
    pauses_while_quiescing: true,
};

const EVICTION: RemovalRules = RemovalRules {
    group: GroupLimits { keys: 4_000, bytes: 128 << 10 },
    // The last key may pass the limit, so the record can be twice as long.
    small_group: GroupLimits { keys: 64, bytes: 4 << 10 },
    // Held writes wait for the room that eviction makes, and a quiescing leader waits for those writes.
    takes_turns: false,
    pauses_while_quiescing: false,
};

#[derive(Clone, Copy, Debug)]
pub(super) enum Removal {
    Expiry,
    Orphans,
    Eviction,
}

/// Times are milliseconds since startup.
#[derive(Debug)]
pub(super) struct Remover {
    pub(super) rules: RemovalRules,
    /// The index of the last entry of the last group.
    pub(super) last_entry: u64,
    retry_at: u64,
}

impl Remover {
    pub(super) fn group_limits(&self, space: &Space) -> GroupLimits {
        let RemovalRules { group, small_group, .. } = self.rules;
        let room = if space.needs_small_removals() { 0 } else { space.room as usize };
        GroupLimits {
            keys: (room / ROOM_PER_KEY).clamp(small_group.keys, group.keys),
            bytes: (room / ROOM_PER_BYTE).clamp(small_group.bytes, group.bytes),
        }
    }

    pub(super) fn is_in_flight(&self, applied: u64) -> bool {
        self.last_entry > applied
    }

    pub(super) fn is_paused(&self, now: u64) -> bool {
        now < self.retry_at
    }

    pub(super) fn pause(&mut self, now: u64) {
        self.retry_at = now + RETRY_AFTER_MS;
    }

    pub(super) fn resume(&mut self) {
        self.retry_at = 0;
    }
}

/// The removers of a leader's current term.
#[derive(Debug)]
pub(super) struct Removers([Remover; 3]);

impl Default for Removers {
    fn default() -> Removers {
        Removers([EXPIRY, ORPHANS, EVICTION].map(|rules| Remover { rules, last_entry: 0, retry_at: 0 }))
    }
}

impl Removers {
    pub(super) fn resume_all(&mut self) {
        for remover in &mut self.0 {
            remover.resume();
        }
    }
}

impl Index<Removal> for Removers {
    type Output = Remover;

    fn index(&self, removal: Removal) -> &Remover {
        &self.0[removal as usize]
    }
}

impl IndexMut<Removal> for Removers {
    fn index_mut(&mut self, removal: Removal) -> &mut Remover {
        &mut self.0[removal as usize]
    }
}
