//! Decides which of two related clusters waits. Pure: no sockets, files or clocks. Times are the machine's clock, in
//! milliseconds.

use crate::raft::NodeId;
use crate::replica::surroundings::Participation;
use crate::storage::files::lineage::{Note, checksum_of};
use crate::storage::files::membership::MEMBERS_MAX;
use std::collections::BTreeSet;

/// A starting node joins elections after this time, even if some member has not answered.
const ASK_MS: u64 = 2_000;
/// A node that has had a leader waits only after it has lacked one for this long.
const LEADERLESS_MS: u64 = 10_000;
/// Nodes redial within seconds, so a meeting is over after this time.
const MEETING_MS: u64 = 5_000;

/// A handshake with a node of a related cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Meeting {
    pub(crate) cluster: u128,
    /// The other node's id.
    pub(crate) peer: String,
    /// Whether the other cluster was restored from this one. Otherwise it has dialed this node as its member.
    pub(crate) is_successor: bool,
    pub(crate) has_leader: bool,
    /// Whether the other node has shown as much as a node must that replaces a member.
    pub(crate) is_trusted: bool,
}

/// What a node must tell its operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// This node waits for that cluster.
    Waits { cluster: u128, is_successor: bool },
    /// That cluster serves, and this node does not wait.
    Unresolved(Meeting),
}

#[derive(Debug)]
pub(crate) struct Succession {
    /// The host must store them.
    notes: BTreeSet<Note>,
    /// `--ignore-cluster`.
    ignored: Vec<u128>,
    started: u64,
    /// The members whose first dial has not ended.
    unasked: BTreeSet<NodeId>,
    /// How long a restored node listens for its ancestor.
    listen_ms: u64,
    /// Whether the log has no entry since its restore.
    is_unused_restore: bool,
    /// When this process last had a leader.
    led_at: Option<u64>,
    /// The latest meeting with a cluster that had a leader, and its time.
    latest: Option<(Meeting, u64)>,
}

/// The facts at the start of a process.
pub(crate) struct Start {
    pub(crate) notes: BTreeSet<Note>,
    pub(crate) ignored: Vec<u128>,
    pub(crate) other_members: BTreeSet<NodeId>,
    pub(crate) last_index: u64,
    pub(crate) listen_ms: u64,
    pub(crate) now: u64,
}

impl Succession {
    pub(crate) fn new(start: Start) -> Succession {
        let Start { mut notes, ignored, other_members, last_index, listen_ms, now } = start;
        notes.retain(|note| !matches!(note, Note::WaitsFor { cluster, .. } if ignored.contains(cluster)));
        let is_unused_restore =
            notes.iter().any(|note| matches!(note, Note::RestoredFrom { base, .. } if last_index <= *base));
        Succession {
            notes,
            ignored,
            started: now,
            unasked: other_members,
            listen_ms,
            is_unused_restore,
            led_at: None,
            latest: None,
        }
    }

    pub(crate) fn notes(&self) -> &BTreeSet<Note> {
        &self.notes
    }

    /// The cluster from which this node's directory was restored.
    pub(crate) fn source(&self) -> Option<u128> {
        self.notes.iter().find_map(|note| match note {
            Note::RestoredFrom { cluster, .. } => Some(*cluster),
            _ => None,
        })
    }

    /// Whether this node is restored, and has never had a leader. It then speaks for no successor.
    pub(crate) fn is_unused_restore(&self) -> bool {
        self.is_unused_restore
    }

    /// Reports that this node has a leader of its own cluster, which ends every wait.
    pub(crate) fn note_leader(&mut self, now: u64) {
        self.led_at = Some(now);
        self.is_unused_restore = false;
        self.notes.retain(|note| !matches!(note, Note::WaitsFor { .. }));
    }

    /// Reports that the node with this id has greeted as a member of this cluster.
    pub(crate) fn note_fellow(&mut self, id: &str) {
        let checksum = checksum_of(id);
        self.notes.retain(|note| !matches!(note, Note::WaitsFor { peer, .. } if *peer == checksum));
    }

    /// Reports that a dial of this member has ended, after any meeting in it.
    pub(crate) fn note_asked(&mut self, member: NodeId) {
        self.unasked.remove(&member);
    }

    /// `has_leader` is about this node.
    pub(crate) fn meet(&mut self, meeting: Meeting, has_leader: bool, now: u64) {
        let cluster = meeting.cluster;
        if has_leader {
            self.note_leader(now);
        }
        // Every member can cause a note, and a few more cover all that an operator could have started.
        let may_note = meeting.is_trusted && self.notes.len() < 2 * MEMBERS_MAX;
        if may_note && has_leader && meeting.is_successor {
            self.notes.insert(Note::ServedBeside { cluster });
        } else if may_note && !has_leader && self.must_yield_to(&meeting, now) {
            self.notes.insert(Note::WaitsFor { cluster, peer: checksum_of(&meeting.peer) });
        }
        if meeting.has_leader {
            self.latest = Some((meeting, now));
        }
    }

    fn must_yield_to(&self, meeting: &Meeting, now: u64) -> bool {
        let cluster = meeting.cluster;
        if self.ignored.contains(&cluster) || self.notes.contains(&Note::ServedBeside { cluster }) {
            return false;
        }
        if meeting.is_successor {
            self.led_at.is_none_or(|led_at| now >= led_at + LEADERLESS_MS)
        } else {
            self.is_unused_restore && meeting.has_leader
        }
    }

    fn awaited_cluster(&self) -> Option<u128> {
        self.notes.iter().find_map(|note| match note {
            Note::WaitsFor { cluster, .. } => Some(*cluster),
            _ => None,
        })
    }

    pub(crate) fn participation(&self) -> Participation {
        let asks_ms = if self.unasked.is_empty() { 0 } else { ASK_MS };
        let listens_ms = if self.is_unused_restore { self.listen_ms } else { 0 };
        match asks_ms.max(listens_ms) {
            _ if self.awaited_cluster().is_some() => Participation::Waits,
            0 => Participation::Full,
            ms => Participation::AsksUntil(self.started + ms),
        }
    }

    pub(crate) fn conflict(&self, now: u64) -> Option<Conflict> {
        if let Some(cluster) = self.awaited_cluster() {
            return Some(Conflict::Waits { cluster, is_successor: !self.is_unused_restore });
        }
        let (meeting, met_at) = self.latest.as_ref()?;
        (now < met_at + MEETING_MS).then(|| Conflict::Unresolved(meeting.clone()))
    }
}

#[cfg(test)]
mod tests;
