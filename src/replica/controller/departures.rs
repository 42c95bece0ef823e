//! The live members that are drained before their removal. A removed node cannot follow the log, so it could not tell
//! its clients the outcome of their writes.
//!
//! The leader names these members in its node stats, and they report the end of the drain in theirs. Nothing is stored:
//! the next leader gets the repeated command, and a member that is no longer named serves again.

use crate::raft::NodeId;
use crate::replica::controller::commands::MembershipCommand;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// After this time a member is removed although it has not drained. Released clients wait 30 s for a removal.
const DRAIN_MS_MAX: u64 = 20_000;
/// The leader repeats a command for this long after the operator's client last did.
const COMMAND_TTL_MS: u64 = 30_000;

/// The members that this node asks to drain.
pub(crate) type PublishedDepartures = Arc<Mutex<Vec<NodeId>>>;

#[derive(Debug)]
struct Departure {
    /// The operator's command, and until when the leader repeats it. `None` if a rule removes the member.
    command: Option<(MembershipCommand, u64)>,
    /// When the member may be removed.
    due: u64,
    /// When the removal was last found to be safe.
    wanted_at: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Departures {
    members: BTreeMap<NodeId, Departure>,
    /// `None` if the host does not drain members.
    pub(in crate::replica) published: Option<PublishedDepartures>,
}

impl Departures {
    /// Asks a member to drain. Returns whether it may be removed now.
    pub(crate) fn request(&mut self, member: NodeId, command: Option<&MembershipCommand>, now: u64) -> bool {
        if self.published.is_none() {
            return true;
        }
        let new = Departure { command: None, due: now + DRAIN_MS_MAX, wanted_at: now };
        let departure = self.members.entry(member).or_insert(new);
        departure.wanted_at = now;
        if let Some(command) = command {
            departure.command = Some((command.clone(), now + COMMAND_TTL_MS));
        }
        let is_due = now >= departure.due;
        self.publish();
        is_due
    }

    pub(crate) fn note_drained(&mut self, is_drained: impl Fn(NodeId) -> bool) {
        for (member, departure) in &mut self.members {
            if is_drained(*member) {
                departure.due = 0;
            }
        }
    }

    pub(crate) fn commands(&self, now: u64) -> Vec<MembershipCommand> {
        let stored = self.members.values().filter_map(|departure| departure.command.clone());
        stored.filter(|(_, until)| now < *until).map(|(command, _)| command).collect()
    }

    /// Stops repeating a command, because its operator is told that it is not carried out.
    pub(crate) fn forget(&mut self, refused: &MembershipCommand) {
        for departure in self.members.values_mut() {
            departure.command.take_if(|(command, _)| command == refused);
        }
    }

    /// Ends the departures that were last requested before `time`.
    pub(crate) fn cancel_before(&mut self, time: u64) {
        self.members.retain(|_, departure| departure.wanted_at >= time);
        self.publish();
    }

    fn publish(&self) {
        if let Some(published) = &self.published {
            *published.lock() = self.members.keys().copied().collect();
        }
    }
}
