//! Keeps an old cluster from serving beside its *successor*, which was restored from its data. Clients know no cluster
//! ids, so the nodes decide. **Nothing here stops a cluster that has a leader.**
//!
//! 1. An old node without a leader waits if a successor answers under the id of one of its members.
//! 2. A restored node that has never had a leader waits if another cluster with a leader dials it.
//! 3. A node that meets the other cluster while it has a leader never waits for that cluster, and reports a problem.
//!
//! A waiting node neither votes nor campaigns, which cannot harm Raft, and it refuses clients. `rules` decides; this
//! file connects the rules to the handshakes, the disk and the Raft thread. `storage/files/lineage` has the formats.

pub(crate) mod rules;

use crate::error::{Error, Result};
use crate::net::stream::Stream;
use crate::peers::wire::handshake::{HAS_LEADER, Hello, SuccessorClaim};
use crate::raft::NodeId;
use crate::replica::surroundings::PublishedSurroundings;
use crate::runtime::clocks::machine_time;
use crate::storage::disk::Disk;
use crate::storage::disk::shortage::is_shortage;
use crate::storage::files::lineage::{self, Note};
use crate::storage::files::reserved::LINEAGE;
use crate::storage::index::store::{Store, prefix_end};
use parking_lot::Mutex;
use rules::{Conflict, Meeting, Start, Succession};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) struct SuccessionConfig {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) store: Arc<Store>,
    pub(crate) surroundings: Arc<PublishedSurroundings>,
    /// `--ignore-cluster`.
    pub(crate) ignored: Vec<u128>,
}

/// What a node knows of its own leader.
#[derive(Clone, Copy)]
pub(super) struct LeaderView {
    pub(super) has_leader: bool,
    /// When it learned of its latest leader, which may be gone again.
    pub(super) since: Option<Instant>,
}

pub(crate) struct SuccessionKeeper {
    cluster: u128,
    config: SuccessionConfig,
    rules: Mutex<Succession>,
    /// The [`LeaderView::since`] that the rules know of.
    leader_since: Mutex<Option<Instant>>,
    /// The notes that the disk holds. Locked during I/O.
    stored: Mutex<BTreeSet<Note>>,
}

/// Whether the node `id` has shown as much as a node must that replaces a member.
fn is_trusted(stream: &Stream, id: &str) -> bool {
    let is_local = || stream.peer_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback());
    if stream.certificate().is_some() { stream.names_node(id) } else { is_local() }
}

impl SuccessionKeeper {
    /// Must precede the first dial, and the first turn of the Raft thread. A running cluster dials its members within
    /// `redial_time`.
    pub(super) fn open(
        config: SuccessionConfig,
        cluster: u128,
        other_members: BTreeSet<NodeId>,
        last_index: u64,
        redial_time: Duration,
    ) -> Result<SuccessionKeeper> {
        let stored = lineage::read_notes(&*config.disk).map_err(Error::io(format!("list {}", config.disk.path())))?;
        let rules = Succession::new(Start {
            notes: stored.clone(),
            ignored: config.ignored.clone(),
            other_members,
            last_index,
            listen_ms: 2 * redial_time.as_millis() as u64,
            now: machine_time(),
        });
        let keeper = SuccessionKeeper {
            cluster,
            config,
            rules: Mutex::new(rules),
            leader_since: Mutex::default(),
            stored: Mutex::new(stored),
        };
        keeper.update(|_| ());
        Ok(keeper)
    }

    /// Changes the state, and tells the Raft thread.
    fn update(&self, change: impl FnOnce(&mut Succession)) {
        let mut rules = self.rules.lock();
        change(&mut rules);
        let participation = rules.participation();
        self.config.surroundings.update(|surroundings| surroundings.participation = participation);
    }

    /// Makes all notes durable. Without disk space or descriptors, that is left to the next call.
    pub(super) fn store(&self) -> Result<()> {
        let mut stored = self.stored.lock();
        let notes = self.rules.lock().notes().clone();
        if notes == *stored {
            return Ok(());
        }
        let disk = &*self.config.disk;
        match lineage::write_notes(disk, &notes, &stored) {
            Ok(()) => *stored = notes,
            Err(error) if is_shortage(&error) => {}
            Err(error) => return Err(Error::io(format!("note another cluster in {}", disk.path()))(error)),
        }
        Ok(())
    }

    pub(super) fn follow_leader(&self, leader: LeaderView) {
        let has_changed = std::mem::replace(&mut *self.leader_since.lock(), leader.since) != leader.since;
        if leader.has_leader || has_changed {
            self.update(|rules| rules.note_leader(machine_time()));
        }
    }

    pub(super) fn note_fellow(&self, id: &str) {
        self.update(|rules| rules.note_fellow(id));
    }

    pub(super) fn note_asked(&self, member: NodeId) {
        self.update(|rules| rules.note_asked(member));
    }

    /// Returns the key of the link that a leader must add to the log, if this node was restored.
    pub(crate) fn link_key(&self) -> Option<Vec<u8>> {
        Some(lineage::link_key(self.cluster, self.rules.lock().source()?))
    }

    /// Locks the index.
    fn is_ancestor(&self, other: u128) -> bool {
        let mut sources: BTreeMap<u128, u128> = {
            let index = self.config.store.index();
            let ranks = index.rank(LINEAGE)..index.rank(&prefix_end(LINEAGE).unwrap_or_default());
            index.range(ranks).filter_map(|entry| lineage::split_link(entry.key())).collect()
        };
        sources.extend(self.rules.lock().source().map(|source| (self.cluster, source)));
        let mut cluster = self.cluster;
        while let Some(source) = sources.remove(&cluster) {
            if source == other {
                return true;
            }
            cluster = source;
        }
        false
    }

    fn meet(&self, meeting: Meeting, leader: LeaderView) -> Result<()> {
        self.follow_leader(leader);
        self.update(|rules| rules.meet(meeting, leader.has_leader, machine_time()));
        self.store()
    }

    /// Handles the hello of a dialer. Returns whether the dialer belongs to an ancestor of this cluster.
    pub(super) fn meet_dialer(&self, stream: &Stream, hello: &Hello, leader: LeaderView) -> Result<bool> {
        if hello.cluster == 0 || hello.cluster == self.cluster {
            return Ok(false);
        }
        let is_ancestor = self.is_ancestor(hello.cluster);
        let has_leader = hello.features & HAS_LEADER != 0;
        // Any cluster that serves, and takes this node for its member, is a rival. It may be a successor or a sibling.
        if has_leader && (is_ancestor || leader.has_leader || self.is_unused_restore()) {
            let peer = hello.id.clone();
            let is_trusted = is_trusted(stream, &peer);
            self.meet(Meeting { cluster: hello.cluster, peer, is_successor: false, has_leader, is_trusted }, leader)?;
        }
        Ok(is_ancestor)
    }

    /// Handles the claim with which the node at the address of the member `id` has refused this one.
    pub(super) fn meet_successor(
        &self,
        stream: &Stream,
        id: &str,
        claim: SuccessorClaim,
        leader: LeaderView,
    ) -> Result<()> {
        if claim.id != id || claim.cluster == self.cluster {
            return Ok(());
        }
        let SuccessorClaim { cluster, id: peer, has_leader } = claim;
        self.meet(Meeting { cluster, peer, is_successor: true, has_leader, is_trusted: is_trusted(stream, id) }, leader)
    }

    pub(super) fn is_unused_restore(&self) -> bool {
        self.rules.lock().is_unused_restore()
    }

    pub(crate) fn waits(&self) -> bool {
        matches!(self.rules.lock().conflict(machine_time()), Some(Conflict::Waits { .. }))
    }

    /// Returns the text of the problem `two_clusters`.
    pub(crate) fn describe_conflict(&self) -> Option<String> {
        let own = self.cluster;
        let relation = |other: u128, is_successor: bool| {
            if is_successor {
                format!("Cluster {other:032x} was restored from this node's cluster, {own:032x}.")
            } else {
                format!("Cluster {other:032x} has a member at this address, but this node belongs to {own:032x}.")
            }
        };
        Some(match self.rules.lock().conflict(machine_time())? {
            Conflict::Waits { cluster, is_successor } => format!(
                "It waits, because another cluster serves in place of its own. {} To join the other cluster, \
                 restart this node with an empty data directory and --join. To go on with this one, stop all nodes of \
                 the other, and restart this node with --ignore-cluster {cluster:032x}.",
                relation(cluster, is_successor)
            ),
            Conflict::Unresolved(Meeting { cluster, peer, is_successor, .. }) => format!(
                "Another cluster serves at {}, so clients may write to either. {} Choose one, and stop all nodes of \
                 the other at once. Keep their data directories, which may have acknowledged writes.",
                peer.escape_debug(),
                relation(cluster, is_successor)
            ),
        })
    }
}
