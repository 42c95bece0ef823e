//! Faults that change the content of a disk: flipped bits, lost or misdirected writes, a wiped disk, or a restored old
//! copy.
//!
//! Unless the plan corrupts all disks, only a minority is corrupt at a time, so the other nodes hold a good copy of
//! every committed entry. A repaired node counts as intact.
//!
//! * A node must detect flipped bits and misdirected writes by itself.
//! * A wiped node must learn from its peers that it may not take part.
//! * A rolled-back node, which has lost votes or acknowledged entries, cannot detect that. Only peers that counted one
//!   of these promises (the *witnesses*) can. The simulator therefore lets it connect only to witnesses, and keeps it
//!   down if there is none. None of its messages may take effect, and once it is rejected it stays down.

use apexkv::peers::members::bootstrap::{BootstrapReply, BootstrapStep, EmptyNode};
use apexkv::peers::members::identity::{IdentityError, judge};
use apexkv::peers::wire::handshake::{LinkClass, bare_hello};
use apexkv::storage::disk::simulated::{DiskImage, SECTOR, SimulatedDisk};
use apexkv::storage::files::identity::ids_of;
use apexkv::storage::recovery::directory::{Directory, InitialMember};

use crate::simulation::plan::{Death, Fault, MILLISECOND, Time};
use crate::simulation::world::node::{RecoveredState, name_of, number_of, this_node};
use crate::simulation::world::{SimEvent, World};

/// The interval at which an empty node retries its bootstrap requests.
const RETRY_INTERVAL: Time = 200 * MILLISECOND;

/// A node that restarted without something that it had promised, and the peers that can detect this.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolledBack {
    /// The first incarnation without the promise.
    since: u64,
    /// The peers that had evidence at that restart, each with the incarnation that has it.
    witnesses: Vec<(usize, u64)>,
}

impl World {
    pub(crate) fn inject_content_fault(&mut self, fault: Fault) {
        match fault {
            Fault::Rot { node, .. } | Fault::RotInLog { node, .. } | Fault::MisdirectedWrite { node, .. }
                if !self.may_corrupt(node) => {}
            // Without an intact majority, it is possible that no peer has the evidence.
            Fault::Restore { node, .. } | Fault::Wipe { node, .. } | Fault::LoseWrite { node, .. }
                if !self.may_corrupt(node) || self.plan.corrupts_all => {}
            Fault::Rot { node, pick } => self.rot(node, pick),
            Fault::RotInLog { node, pick } => self.rot_log(node, pick),
            Fault::MisdirectedWrite { node, pick } => self.misdirect_write(node, pick),
            Fault::LoseWrite { node, pick } => self.lose_write(node, pick),
            Fault::Copy { node } if !self.members[node].wiped => {
                self.members[node].copy = Some(self.members[node].disk.snapshot())
            }
            Fault::Restore { node, down } => {
                if let Some(copy) = self.members[node].copy.clone() {
                    self.replace_disk(node, copy, down);
                    self.members[node].wiped = false;
                    self.members[node].maybe_stale = true;
                }
            }
            Fault::Wipe { node, down } => {
                self.replace_disk(node, DiskImage::default(), down);
                self.members[node].wiped = true;
            }
            _ => {}
        }
    }

    /// Replaces a node's disk.
    fn replace_disk(&mut self, node: usize, image: DiskImage, down: Time) {
        self.die(node, Death::LoseAll, None);
        self.clear_disk_faults(node);
        self.members[node].corruption.stale = true;
        self.members[node].disk.restore(image);
        self.unfill_disk(node);
        self.end_disk(node, Death::KeepAll);
        self.schedule(self.now + down, SimEvent::Start(node));
    }

    /// Picks one of a disk's files, and returns its name and durable content.
    fn some_file(&self, node: usize, pick: u64) -> Option<(String, Vec<u8>)> {
        let disk = &self.members[node].disk;
        let mut names = disk.list().unwrap_or_default();
        names.retain(|name| name != "lock");
        let name = names.get((pick % names.len().max(1) as u64) as usize)?.clone();
        let content = disk.durable(&name).ok().filter(|content| !content.is_empty())?;
        Some((name, content))
    }

    /// Flips one bit anywhere on a disk.
    fn rot(&mut self, node: usize, pick: u64) {
        let Some((name, content)) = self.some_file(node, pick) else { return };
        self.members[node].corruption.add_file(&name);
        let length = content.len() as u64;
        // Slots and headers are at the start of a file, and most of a large file is never read.
        let reach = if pick & 1 << 20 == 0 { length } else { length.min(8192) };
        let _ = self.members[node].disk.rot(&name, (pick >> 24) % reach, 1 << (pick >> 21 & 7));
    }

    /// Flips one bit in a file of the log or the state.
    fn rot_log(&mut self, node: usize, pick: u64) {
        let disk = &self.members[node].disk;
        let mut names = disk.list().unwrap_or_default();
        names.retain(|name| name.starts_with(|first: char| first.is_ascii_digit()));
        if self.members[node].corruption.is_quarantined() {
            // The older files are quarantined, so corrupting them has no effect.
            names.drain(..names.len().saturating_sub(3));
        }
        let Some(name) = names.get((pick % names.len().max(1) as u64) as usize).cloned() else { return };
        let Ok(content) = disk.durable(&name) else { return };
        // Most files are full, but in the others only the first part is written.
        let reach = if pick & 1 << 20 == 0 { content.len() } else { content.len().min(12 << 10) } as u64;
        if reach > 0 {
            self.members[node].corruption.add_file(&name);
            let _ = self.members[node].disk.rot(&name, (pick >> 24) % reach, 1 << (pick >> 21 & 7));
        }
    }

    /// Writes one sector over another.
    fn misdirect_write(&mut self, node: usize, pick: u64) {
        let from = self.some_file(node, pick >> 40);
        let (Some((_, source)), Some((name, target))) = (from, self.some_file(node, pick)) else { return };
        self.members[node].corruption.add_file(&name);
        let sector = |content: &[u8], pick: u64| (pick % (content.len() as u64).div_ceil(SECTOR) * SECTOR) as usize;
        let (from, to) = (sector(&source, pick >> 8), sector(&target, pick >> 20));
        let bytes = (source.len() - from).min(target.len() - to).min(SECTOR as usize);
        let _ = self.members[node].disk.overwrite(&name, to as u64, &source[from..from + bytes]);
    }

    /// Reverts a sector to its content in the disk copy, as if all later writes to it were lost.
    fn lose_write(&mut self, node: usize, pick: u64) {
        // A copy from before a wipe is a copy of another disk.
        let member = &self.members[node];
        let Some(copy) = member.copy.clone().filter(|_| !member.wiped) else { return };
        let Some((name, now)) = self.some_file(node, pick) else { return };
        let old = SimulatedDisk::new(0);
        old.restore(copy);
        let Ok(before) = old.durable(&name) else { return };
        let sectors = before.chunks(SECTOR as usize).zip(now.chunks(SECTOR as usize)).enumerate();
        let changed: Vec<usize> =
            sectors.filter(|(_, (before, now))| before != now).map(|(sector, _)| sector).collect();
        let Some(sector) = changed.get((pick >> 16) as usize % changed.len().max(1)) else { return };
        let start = sector * SECTOR as usize;
        let bytes = (before.len() - start).min(SECTOR as usize);
        self.members[node].corruption.add_file(&name);
        self.members[node].maybe_stale = true;
        self.members[node].corruption.stale = true;
        let _ = self.members[node].disk.overwrite(&name, start as u64, &before[start..start + bytes]);
    }

    // ---- a wiped node ----

    /// Starts a wiped node, which tries to bootstrap. Every peer must refuse it, and it must neither bootstrap nor join
    /// a cluster.
    pub(crate) fn start_wiped(&mut self, node: usize) {
        let disk = self.members[node].disk.clone();
        let identity = match Directory::open(disk.boot(), &name_of(node)) {
            Ok(directory) => directory.identity(),
            Err(error) => return self.not_started(node, &error),
        };
        disk.kill();
        let (bootstrap, members) = (self.bootstrap.clone(), ids_of(&self.bootstrap));
        let own = InitialMember { id: name_of(node), uuid: identity.uuid };
        let mut candidate = EmptyNode::new(own, members.clone(), bootstrap.cluster + 1);
        let hello = bare_hello(&name_of(node), "", identity, members.clone(), LinkClass::Control);
        for peer in (0..self.plan.nodes).filter(|peer| *peer != node) {
            let name = name_of(peer);
            let reached = !self.is_blocked(node, peer) && !self.is_blocked(peer, node);
            let member = &mut self.members[peer];
            let answer = match &mut member.process {
                Some(process) if reached => {
                    let verdict = process.admit(&bootstrap, node, &hello);
                    let refused = matches!(verdict, Ok(Err(IdentityError::LostDisk { .. })));
                    assert!(refused, "{peer} is asked by {node}, whose disk was wiped, and says {verdict:?}");
                    BootstrapReply::Refused("it lost its disk".to_owned())
                }
                None if member.wiped => BootstrapReply::Empty { uuid: peer as u128 + 1, members: members.clone() },
                _ => BootstrapReply::Silent("it is down".to_owned()),
            };
            candidate.answered(&name, answer);
        }
        self.trace.note(&[6, node as u64]);
        match candidate.step() {
            BootstrapStep::Refused(_) => self.reject_stale_node(node),
            BootstrapStep::Wait(_) => self.schedule(self.now + RETRY_INTERVAL, SimEvent::Start(node)),
            other => panic!("{node}, whose disk was wiped, is about to act: {other:?}"),
        }
    }

    // ---- a rolled-back node ----

    /// Whether a node that started on a possibly stale disk has lost promises.
    pub(crate) fn is_rolled_back(&mut self, node: usize, found: &RecoveredState) -> bool {
        let member = &mut self.members[node];
        let maybe_stale = std::mem::take(&mut member.maybe_stale);
        let rolled_back = member.rolled_back.is_some() || maybe_stale && !self.oracle.is_intact(node, found);
        if maybe_stale && !rolled_back {
            self.counts.intact += 1;
        }
        rolled_back
    }

    /// Finds the peers that can detect that a node was rolled back. If there are none, the node stays down.
    pub(crate) fn look_for_witnesses(&mut self, node: usize) {
        self.counts.rolled_back += 1;
        let member = &mut self.members[node];
        let Some(process) = &mut member.process else { return };
        let since = member.rolled_back.as_ref().map_or(process.incarnation, |rolled_back| rolled_back.since);
        let hello = process.hello(&self.bootstrap, LinkClass::Control);
        let mut witnesses = Vec::new();
        for (peer, member) in self.members.iter().enumerate().filter(|(peer, _)| *peer != node) {
            let Some(process) = &member.process else { continue };
            let mark = process.watermarks.of(Some(number_of(node)), &process.position);
            if judge(this_node(&member.name, &self.bootstrap), mark.as_ref(), &hello).is_err() {
                witnesses.push((peer, process.incarnation));
            }
        }
        let alone = witnesses.is_empty();
        self.members[node].rolled_back = Some(RolledBack { since, witnesses });
        if alone {
            self.counts.without_witness += 1;
            self.retire(node);
        }
    }

    /// Looks again for the witnesses of each rolled-back node whose witnesses have all died. Otherwise the simulator
    /// would keep that node from every peer, and no peer could reject it.
    pub(crate) fn replace_dead_witnesses(&mut self) {
        for node in 0..self.members.len() {
            let member = &self.members[node];
            let Some(RolledBack { witnesses, .. }) = &member.rolled_back else { continue };
            let has_witness = witnesses.iter().any(|&(witness, incarnation)| self.alive(witness, incarnation));
            if member.process.is_some() && !has_witness {
                self.look_for_witnesses(node);
            }
        }
    }

    /// Whether two nodes must not connect, because one of them was rolled back and the other has no evidence of it.
    pub(crate) fn lacks_evidence(&self, one: usize, other: usize) -> bool {
        let lacks = |suspect: usize, peer: usize| {
            let Some(RolledBack { witnesses, .. }) = &self.members[suspect].rolled_back else { return false };
            !witnesses.iter().any(|&(witness, incarnation)| witness == peer && self.alive(peer, incarnation))
        };
        lacks(one, other) || lacks(other, one)
    }

    /// Checks that a peer whose handshake was accepted has not been rolled back.
    pub(crate) fn check_accepted_peer(&self, acceptor: usize, peer: usize) {
        let rolled_back = &self.members[peer].rolled_back;
        assert!(rolled_back.is_none(), "{acceptor} accepts {peer}, which was rolled back: {rolled_back:?}");
    }

    /// Checks that the sender of a delivered message has not been rolled back.
    pub(crate) fn check_sender(&self, from: usize, incarnation: u64) {
        let rolled_back =
            self.members[from].rolled_back.as_ref().is_some_and(|rolled_back| incarnation >= rolled_back.since);
        assert!(!rolled_back, "a message of {from} is delivered although it was rolled back");
    }

    /// Records that a peer was refused. Only a corrupt peer may be refused, or briefly one whose hello was overtaken by
    /// a newer message.
    pub(crate) fn note_refusal(&mut self, peer: usize, refusal: &IdentityError) {
        self.counts.refusals += 1;
        let transient = matches!(refusal, IdentityError::RolledBack { .. } | IdentityError::OldCopy { .. });
        assert!(transient || self.members[peer].is_corrupt(), "{} is refused: {refusal}", number_of(peer));
        if self.members[peer].corruption.stale {
            self.reject_stale_node(peer);
        }
    }

    /// Takes a node with a wiped or stale disk out of service.
    fn reject_stale_node(&mut self, node: usize) {
        self.counts.stale_rejected += 1;
        self.retire(node);
    }

    /// Stops the rolled-back nodes that no peer has rejected yet.
    pub(crate) fn stop_rolled_back_nodes(&mut self) {
        for node in 0..self.members.len() {
            if self.members[node].rolled_back.is_some() {
                self.retire(node);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::plan::{Healed, Plan, SECOND};
    use crate::simulation::runs::{RunReport, run_or_panic};

    /// Runs three nodes with these faults, which hit only the second node.
    fn hit(faults: &[(Time, Fault)]) -> RunReport {
        run_or_panic(&Plan { time: 5 * SECOND, healed: Healed::All, faults: faults.to_vec(), ..Plan::of_three_nodes() })
    }

    #[test]
    fn a_wiped_node_is_refused_and_stays_out() {
        let report = hit(&[(SECOND, Fault::Wipe { node: 1, down: 100 * MILLISECOND })]);
        assert_eq!((report.counts.stale_rejected, report.counts.starts), (1, 5), "{report:?}");
    }

    #[test]
    fn a_node_on_an_old_copy_is_rejected_and_its_messages_have_no_effect() {
        let down = 100 * MILLISECOND;
        let death = Death::Kill;
        let faults = [
            (SECOND, Fault::Copy { node: 1 }),
            (2 * SECOND, Fault::Die { node: 1, death, down }),
            (4 * SECOND, Fault::Restore { node: 1, down }),
        ];
        let report = hit(&faults);
        assert_eq!((report.counts.rolled_back, report.counts.stale_rejected), (1, 1), "{report:?}");
    }

    /// Healing starts node 0, and then kills its only witness, which has not stored the evidence yet.
    #[test]
    fn an_old_copy_stays_down_if_healing_kills_its_only_witness() {
        let time = 2_500 * MILLISECOND;
        let faults = vec![
            (SECOND, Fault::Transfer { node: 1 }),
            (time - 200 * MILLISECOND, Fault::Copy { node: 0 }),
            // The leader would store the evidence if it saw the link close.
            (time - 20 * MILLISECOND, Fault::Partition { mask: 1, time: SECOND }),
            (time - 10 * MILLISECOND, Fault::Restore { node: 0, down: SECOND }),
            (time - 1, Fault::Shutdown { node: 1, down: SECOND }),
        ];
        let report = run_or_panic(&Plan { time, healed: Healed::All, faults, ..Plan::of_three_nodes() });
        assert_eq!((report.counts.rolled_back, report.counts.without_witness), (2, 1), "{report:?}");
    }

    #[test]
    fn a_copy_that_lost_nothing_may_take_part_or_is_refused_as_a_whole() {
        let down = 10 * MILLISECOND;
        let report = hit(&[(SECOND, Fault::Copy { node: 1 }), (SECOND, Fault::Restore { node: 1, down })]);
        assert_eq!((report.counts.intact, report.counts.rolled_back), (1, 0), "{report:?}");
    }
}
