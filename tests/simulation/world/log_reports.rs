//! The part of the stats by which members keep their logs for each other. An old release reports only its applied index,
//! and ignores all reports.

use apexkv::replica::control::Control;
use apexkv::replica::headroom::DiskSpace;
use apexkv::replica::retention::{LogReport, room_without_files};

use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

impl World {
    /// A running node does this once per second.
    pub(super) fn log_report_step(&mut self, node: usize) {
        let now = self.instant(node);
        let process = self.members[node].running_mut();
        if self.plan.large_store.is_some() {
            // Each chunk stands for many, so bytes arrive all the time.
            process.reception.advance(now);
        }
        let commit = process.position.latest().commit;
        if process.reception.reason_to_drop(commit, |peer| process.registry.boot_of(peer), now).is_some() {
            process.arriving = None;
        }
        if process.arriving.is_none() && !process.replica().snapshots.is_installing() && !process.inbox.has_event(false)
        {
            process.reception.end();
        }
        self.measure_spare_room(node);
        self.send_log_report(node);
    }

    /// A node that has not measured its disk keeps no extra log. Plans with scarce space measure it in `vitals`.
    pub(super) fn measure_spare_room(&self, node: usize) {
        let member = &self.members[node];
        if self.plan.large_store.is_some() && member.running().has_new_release {
            let (free, size) = member.disk.free_bytes_and_size();
            member.running().shared.surroundings.update(|facts| facts.own_disk = DiskSpace::measured(free, size));
        }
    }

    pub(super) fn note_offer(&mut self, node: usize, term: u64, last: u64) {
        if let Some(process) = &mut self.members[node].process
            && term >= process.position.latest().term
        {
            process.reception.note_offer(last);
            self.send_log_report(node);
        }
    }

    pub(super) fn send_log_report(&mut self, node: usize) {
        let process = self.members[node].running();
        let position = process.position.latest();
        let report = if process.has_new_release {
            process.reception.report(&position, self.instant(node))
        } else {
            LogReport::of_old_release(position.applied)
        };
        let (free, _) = self.members[node].disk.free_bytes_and_size();
        let file_bytes = position.disk_bytes + process.snapshots.quarantined_bytes(position.floor);
        let room = room_without_files(free, file_bytes, process.store.index_bytes());
        let room = process.has_new_release.then_some(room);
        for peer in 0..self.members.len() {
            if !self.is_blocked(node, peer)
                && let Some(process) = &mut self.members[peer].process
                && process.has_new_release
                && process.registry.alive(number_of(node))
            {
                process.replica_mut().on_control(Control::LogReport(number_of(node), report));
                process.replica_mut().on_control(Control::RoomReport(number_of(node), room));
            }
        }
    }
}
