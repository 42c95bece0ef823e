//! A node makes room for a snapshot with the real decision, and often loses its power while it drops its files.

use apexkv::peers::members::known_members::KnownMembers;
use apexkv::peers::snapshot_room::{NoRoom, OwnFiles, RoomDecision, decide, has_whole_majority};
use apexkv::peers::wire::snapshot_offer::Offer;
use apexkv::raft::{EntryId, quorum};

use crate::simulation::plan::{Death, MILLISECOND};
use crate::simulation::world::backlog::BacklogMode;
use crate::simulation::world::node::position_of;
use crate::simulation::world::{SimEvent, World};

impl World {
    pub(super) fn decide_room(&mut self, node: usize, offer: Offer, files: u32) -> RoomDecision {
        let process = self.members[node].running();
        let position = process.position.latest();
        let own_files = OwnFiles::of(position.last.index, process.snapshots.has_quarantined_files(position.floor));
        let room = process.snapshots.room_for(offer.size, files);
        let known = KnownMembers::of(&self.bootstrap, &position, &process.reported_membership);
        let voters = known.newest().membership.config().voters;
        let poll = || has_whole_majority(&voters, &self.data_statuses(node), position.floor);
        let decision = decide(room, own_files, offer.is_checked, poll);
        if decision == RoomDecision::DropFiles && self.members[node].corruption.is_quarantined() {
            let is_whole = |voter| {
                let member = &self.members[position_of(voter)];
                member.process.is_some() && !member.corruption.is_quarantined()
            };
            assert!(quorum::reached(&voters, is_whole), "{node} drops quarantined files without a whole majority");
            self.counts.quarantines_dropped += 1;
        }
        let member = &mut self.members[node];
        assert!(decision == RoomDecision::Receive || member.may_be_full(self.now), "{node} has room: {decision:?}");
        member.running_mut().no_room = match &decision {
            RoomDecision::Refuse(cause) => Some(cause.clone()),
            _ => None,
        };
        self.counts.snapshots_full += u64::from(member.running().no_room.is_some());
        if let RoomDecision::Refuse(NoRoom::DiskTooSmall(missing)) = decision {
            self.make_up_for_small_sizes(node, missing, files);
        }
        decision
    }

    /// A snapshot needs two segments beside the reserve. With a headroom of under three segments, a backlog may take
    /// that space, and `docs/full-cluster.md` asks for a larger disk. A server's default is four segments, but the
    /// simulated disks have too few segments for that.
    ///
    /// The receiver also counts a block for the unused ends of each file and its hint. A real sender has paid for such
    /// ends, and has refused its producer so much sooner. A simulated disk does not round lengths up to blocks.
    fn make_up_for_small_sizes(&mut self, node: usize, missing: u64, files: u32) {
        const BLOCK: u64 = 4096;
        // The receiver counts two blocks for each file, which add up to several of the small simulated segments.
        const FILE_OVERHEAD: u64 = 2 * BLOCK;
        let Some(plan) = self.plan.scarcity else { return };
        let segment = self.plan.segment_bytes;
        let disk = self.members[node].running().shared.surroundings.latest().own_disk;
        let headroom = plan.headroom_bytes.unwrap_or(disk.size / 16);
        let beyond_data = 2 * segment + u64::from(files) * FILE_OVERHEAD;
        let is_due_to_headroom = headroom < 3 * segment && missing + headroom <= beyond_data;
        let is_due_to_rounding = missing <= u64::from(files) * BLOCK;
        if self.backlog.mode == BacklogMode::Draining && (is_due_to_headroom || is_due_to_rounding) {
            let member = &mut self.members[node];
            member.resize_disk(member.disk_bytes.map(|bytes| bytes + missing));
        }
    }

    /// Called when a replica has issued the job that drops its files for the snapshot up to `last`.
    pub(super) fn drops_files(&mut self, node: usize, last: EntryId) {
        self.oracle.drops_files(node, last);
        self.counts.file_drops += 1;
        self.members[node].corruption.may_have_dropped = true;
        if !self.plan.has_absences() {
            return;
        }
        let death = *self.random.pick(&[Death::Kill, Death::Tear, Death::LoseAll]);
        let down = self.random.below(100 * MILLISECOND);
        match self.random.below(3) {
            0 => {
                let delay = self.random.spread(self.plan.sync);
                self.schedule(self.now + delay, SimEvent::CutPower { node, death, down });
            }
            1 => self.members[node].start_fails_after = Some((self.random.between((1, 120)), death)),
            _ => {}
        }
    }

    /// Cuts the power during the start that removes the dropped files, if that is planned.
    pub(super) fn interrupt_removal(&mut self, node: usize) {
        if let Some((operations, death)) = self.members[node].start_fails_after.take() {
            self.interrupted.insert(node, (death, MILLISECOND));
            self.members[node].disk.power_off_at(operations);
        }
    }
}
