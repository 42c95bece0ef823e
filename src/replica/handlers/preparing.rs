//! Decides whether the logs of this node and of its followers have space for records.

use crate::raft::PeerProgress;
use crate::replica::Replica;
use crate::replica::outcome::{Busy, Cause};
use crate::replica::preparing::TOO_MANY_DELETES;
use crate::storage::files::record::longest;
use crate::storage::log::LogSpace;
use crate::storage::log::spare::{Purpose, REMOVAL_MAX};

/// A follower that is behind and has accepted no entry for this many ticks no longer holds up deletes on full disks.
const GIVEN_UP_TICKS: u32 = 5_000;

impl<C: Clone> Replica<C> {
    /// Whether this node or too many others accept only small deletes.
    pub(super) fn are_disks_full(&self) -> bool {
        self.preparing.is_disk_full() || self.node.is_obstructed(false)
    }

    /// Checks whether enough nodes have space for these client records. `removes` tells whether they only delete keys.
    pub(crate) fn check_cluster_space(&mut self, records: &[u8], removes: impl Fn() -> bool) -> Result<(), Busy> {
        if !self.node.is_obstructed(false) {
            return Ok(());
        }
        if removes() && !self.node.is_obstructed(true) {
            return if self.followers_accept_deletes(records) {
                Ok(())
            } else {
                Err(Busy::new(Cause::Disk, TOO_MANY_DELETES))
            };
        }
        let text = "too few nodes have free space and a working disk; see no_room in the STATUS of each node, and try \
                    again later";
        Err(if self.preparing.is_disk_full() {
            self.preparing.refuse(LogSpace::Yes)
        } else {
            Busy::new(Cause::Majority, text)
        })
    }

    /// Whether these deletes may be proposed although too few nodes have free space. Followers free space as they
    /// process deletes, which takes a moment. Meanwhile none should fall further behind than its space allows, because
    /// another leader may need its copy to commit.
    fn followers_accept_deletes(&self, records: &[u8]) -> bool {
        if self.node.config().voters.len() > 1 && longest(records) > REMOVAL_MAX {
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
        let space = if continues { self.log.room(bytes) } else { self.log.room_after_truncation(bytes) };
        self.preparing.note_space(space);
        let has_room = space == LogSpace::Yes;
        let fits = if has_room && !self.preparing.is_disk_full() {
            true
        } else {
            let purpose = Purpose::of(records);
            // Deletes leave some space for the records of new leaders.
            (has_room && purpose != Purpose::Remove) || self.log.spare_takes(bytes, purpose, !continues)
        };
        fits && (staged == 0 || staged + bytes as u64 <= self.limits.stage_bytes)
    }
}
