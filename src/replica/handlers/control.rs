//! Handles the inputs that travel beside the ReadIndex queue.

use crate::replica::Replica;
use crate::replica::control::Control;
use crate::replica::snapshots::PendingInstall;
use crate::replica::start::window_bytes;

impl<C: Clone> Replica<C> {
    /// May propose an entry, so it must not run during a flush, after the staged records are frozen. The answer to a
    /// client that has disconnected is dropped.
    pub(crate) fn on_control(&mut self, control: Control) {
        match control {
            Control::Upgrade(answer) => {
                let verdict = self.execute_upgrade();
                let _ = answer.try_send(verdict);
            }
            Control::SetReadLeases(command, answer) => {
                let verdict = self.execute_read_lease_command(command);
                let _ = answer.try_send(verdict);
            }
            Control::ReadLeaseMessage { from, message, arrived } => self.on_read_lease_message(from, message, arrived),
            Control::Resize { plan, index_bytes } => {
                self.limits = self.limits.resized(&plan, index_bytes);
                self.node.set_window_bytes(window_bytes(&plan));
            }
            Control::Pin(request) => self.pins.push(request),
            Control::PinEntries(request) => self.entry_pins.push(request),
            Control::AwaitIndex(awaited) => self.awaited.push(awaited),
            Control::LogReport(peer, report) => self.on_log_report(peer, report),
            Control::RoomReport(peer, room) => self.retention.member(peer, self.log.first()).room = room,
            Control::SnapshotProgress(peer) => {
                self.retention.member(peer, self.log.first()).note_transfer(self.now);
                self.node.note_snapshot_progress(peer);
            }
            Control::SnapshotDelivered(peer) => self.retention.member(peer, self.log.first()).note_delivery(),
            Control::DropFiles { last, term, unwanted } => {
                self.request_install(PendingInstall::DropFiles(last), term, unwanted);
            }
        }
    }
}
