//! Decides whether the logs of this node and of its followers have space for records.

use crate::raft::PeerProgress;
use crate::replica::Replica;
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::outcome::{Busy, Cause};
use crate::replica::preparing::TOO_MANY_DELETES;
use crate::storage::files::record::longest;
use crate::storage::files::space_use::{SpaceUse, only_publish};
use crate::storage::log::LogSpace;
use crate::storage::log::spare::{Purpose, REMOVAL_MAX};

/// A follower that is behind and has accepted no entry for this many ticks no longer holds up deletes on full disks.
pub(super) const GIVEN_UP_TICKS: u32 = 5_000;
/// Once the disks have been full for this long, only small deletes still wait for space. Others would hold them up.
const PASSING_MS: u64 = 10_000;

const TOO_FEW_NODES: &str = "too few nodes have free space and a working disk; see no_room in the STATUS of each node, \
                             and try again later";

fn refusal(is_passing: bool, busy: Busy) -> WriteRefusal {
    let obstacle = if busy.cause == Cause::Majority { Obstacle::Majority } else { Obstacle::Disk };
    WriteRefusal::new(if is_passing { RefusalReason::Backlog } else { RefusalReason::Persistent(obstacle) }, busy)
}

impl<C: Clone> Replica<C> {
    pub(crate) fn note_full_disks(&mut self) {
        if !self.space().accepts_only_removals() {
            self.headroom.full_since = None;
        } else if self.headroom.full_since.is_none() {
            self.headroom.full_since = Some(self.now);
            self.maintenance.progress_at = self.now;
        }
    }

    fn is_newly_full(&self) -> bool {
        self.headroom.full_since.is_none_or(|since| self.now < since + PASSING_MS)
    }

    /// Whether these records may use the headroom, which is perhaps only full of garbage that merges are behind with.
    fn awaits_headroom(&self, records: &[u8], removes: bool) -> bool {
        self.space().own.headroom > 0
            && (removes || SpaceUse::of(records) < SpaceUse::Producing)
            && self.is_newly_full()
            && (self.headroom.full_since.is_none() || self.is_freeing_space())
    }

    /// Checks whether this log and enough others have space for `bytes`. `removes` tells whether the records only
    /// delete keys, which is allowed on a full disk.
    pub(super) fn check_space(
        &mut self,
        records: &[u8],
        bytes: usize,
        removes: impl Fn() -> bool,
    ) -> Result<(), WriteRefusal> {
        if self.node.is_obstructed(false) {
            self.check_despite_obstruction(records, removes())
                .map_err(|refusal| refusal.counted(|all| &all.busy_nodes))?;
        }
        self.check_own_space(records, bytes, removes).map_err(|refusal| refusal.counted(|all| &all.busy_room))
    }

    fn check_own_space(
        &mut self,
        records: &[u8],
        bytes: usize,
        removes: impl Fn() -> bool,
    ) -> Result<(), WriteRefusal> {
        let space = self.log.room(bytes);
        self.preparing.note_space(space);
        if self.preparing.is_disk_full() && removes() {
            return self.check_spare_space(records, bytes);
        }
        if space == LogSpace::Yes {
            return Ok(());
        }
        let busy = self.preparing.refuse(space);
        if !self.preparing.has_failed(space, self.now) {
            return Err(WriteRefusal::new(RefusalReason::NoSegment, busy));
        }
        Err(refusal(space == LogSpace::NoSegment && self.awaits_headroom(records, false), busy))
    }

    /// Checks whether this node's full disk takes records that add no values.
    fn check_spare_space(&self, records: &[u8], bytes: usize) -> Result<(), WriteRefusal> {
        let takes = |bytes| self.log.spare_takes(bytes, Purpose::Remove, false);
        // Messages free nothing, so they leave the last space to deletes.
        let kept_for_deletes = self.log.half_spare() as usize / 2;
        if takes(bytes + kept_for_deletes) || (takes(bytes) && !only_publish(records)) {
            return Ok(());
        }
        let awaits_spare = self.is_small_removal(records) && self.is_freeing_space();
        Err(refusal(awaits_spare || self.awaits_headroom(records, true), Busy::new(Cause::Disk, TOO_MANY_DELETES)))
    }

    /// Whether this node's disk takes the delete of a key, now or after its cleaning.
    pub(super) fn takes_small_removals(&self) -> bool {
        if !self.preparing.is_disk_full() {
            // A follower gets no delete before it has stored the large entry that precedes the delete.
            return self.node.is_leader() || self.preparing.reason(self.now).is_none();
        }
        self.log.spare_takes(REMOVAL_MAX / 8, Purpose::Remove, false) || self.is_freeing_space()
    }

    /// Checks whether these records may be proposed although too few nodes have free space and a working disk.
    fn check_despite_obstruction(&mut self, records: &[u8], removes: bool) -> Result<(), WriteRefusal> {
        let may_remove = removes && !self.node.is_obstructed(true);
        if may_remove && self.followers_accept_deletes(records) {
            return Ok(());
        }
        let busy = if may_remove {
            Busy::new(Cause::Disk, TOO_MANY_DELETES)
        } else if self.preparing.is_disk_full() {
            self.preparing.refuse(LogSpace::Yes)
        } else {
            Busy::new(Cause::Majority, TOO_FEW_NODES)
        };
        let awaits_stalled_voter = !self.node.has_too_many_full_voters() && self.is_newly_full();
        let awaits_followers = removes && self.is_small_removal(records);
        Err(refusal(awaits_stalled_voter || awaits_followers || self.awaits_headroom(records, removes), busy))
    }

    /// Whether full disks take these deletes as soon as they have dealt with the earlier ones.
    pub(super) fn is_small_removal(&self, records: &[u8]) -> bool {
        records.len() as u64 <= self.log.half_spare() && !self.is_too_long_for_followers(records)
    }

    fn is_too_long_for_followers(&self, records: &[u8]) -> bool {
        self.node.config().voters.len() > 1 && longest(records) > REMOVAL_MAX
    }

    /// Whether these deletes may be proposed although too few nodes have free space. Followers free space as they
    /// process deletes, which takes a moment. Meanwhile none should fall further behind than its space allows, because
    /// another leader may need its copy to commit.
    fn followers_accept_deletes(&self, records: &[u8]) -> bool {
        if self.is_too_long_for_followers(records) {
            return false;
        }
        let node = &self.node;
        let last = self.node.last().index;
        let first = self.log.first();
        let contacts = node.config().voters.iter().filter_map(|peer| node.contact(*peer));
        let is_progressing =
            |contact: &PeerProgress| u64::from(contact.silent) < node.patience() && contact.still < GIVEN_UP_TICKS;
        // A follower that lacks compacted entries needs a snapshot instead.
        let lagging =
            contacts.filter(|contact| is_progressing(contact) && (first..=last).contains(&(contact.matched + 1)));
        let lacks = |contact: PeerProgress| self.log.bytes(contact.matched + 1, last - contact.matched);
        lagging.map(lacks).max().is_none_or(|lacks| lacks + records.len() as u64 <= self.log.half_spare())
    }

    /// Whether the log has space for records from the leader. Records that start before the end of the log may conflict
    /// with it, and then need the next segment. Records that continue the log do not: refusing them while the next
    /// segment is being prepared would stall the cluster at every segment rotation.
    pub(crate) fn has_space_for_append(&mut self, first: u64, records: &[u8]) -> bool {
        let staged = self.log.staged_bytes();
        let bytes = records.len();
        let continues = first > self.node.last().index;
        if continues && self.postpones_append(records) {
            return false;
        }
        let space = if continues { self.log.room(bytes) } else { self.log.room_after_truncation(bytes) };
        self.preparing.note_space(space);
        let has_room = space == LogSpace::Yes;
        let fits = if has_room && !self.preparing.is_disk_full() {
            true
        } else if bytes as u64 > self.log.usual_bytes() || (!has_room && bytes as u64 > 2 * self.log.half_spare()) {
            // No spare segment holds them, and finding their purpose could take long.
            has_room
        } else {
            let purpose = Purpose::of(records);
            // Deletes leave some space for the records of new leaders.
            (has_room && purpose != Purpose::Remove) || self.log.spare_takes(bytes, purpose, !continues)
        };
        fits && (staged == 0 || staged + bytes as u64 <= self.limits.stage_bytes)
    }
}
