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
        let has_space = records.is_empty() || !self.snapshots.is_installing() && self.has_space_for_append(first_sent, &records);
        let plan = self.node.step(envelope, has_space);
        if self.node.leader() == Some(from) {
            self.to_apply = self.to_apply.or(commit);
        }
        let Some(plan) = plan else { return };
        if let Some(from) = plan.truncate_from {
            self.log.truncate(from);
            self.applier.truncate(from);
        }
        let mut skip = 0;
        for _ in first_sent..plan.first {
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
