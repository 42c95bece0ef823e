//! Handles Raft messages from peers, and changes of the links to them.

use crate::raft::{Message, NodeId};
use crate::replica::Replica;
use crate::replica::event::{Incoming, LinkChange};
use crate::storage::files::record;

impl<C: Clone> Replica<C> {
    pub(crate) fn on_peer(&mut self, incoming: Incoming) {
        let Incoming { envelope, mut records } = incoming;
        let (from, term) = (envelope.from, envelope.term);
        let (first_sent, commit) = match &envelope.message {
            Message::Append { prev, commit, .. } => (prev.index + 1, Some(*commit)),
            _ => (0, None),
        };
        let room = records.is_empty() || !self.snapshots.is_installing() && self.has_room_for_leader(first_sent, &records);
        let take = self.node.step(envelope, room);
        if self.node.leader() == Some(from) {
            self.to_apply = self.to_apply.or(commit);
        }
        let Some(take) = take else { return };
        if let Some(from) = take.truncate_from {
            self.log.truncate(from);
            self.applier.truncate(from);
        }
        let mut skip = 0;
        for _ in first_sent..take.first {
            skip += record::length_unchecked(&records[skip..]);
        }
        records.drain(..skip);
        self.clock.time.appended(term);
        self.stage(records);
    }

    pub(crate) fn on_link(&mut self, peer: NodeId, change: LinkChange) {
        match change {
            LinkChange::Up { fresh } => {
                self.age.forget(peer);
                self.node.begin();
                self.node.link_up(peer, fresh);
            }
            LinkChange::Down => self.node.link_down(peer),
            LinkChange::Dropped => self.node.dropped(peer),
            LinkChange::Arriving => self.node.arriving(peer),
        }
    }
}
