//! Membership changes: machines lose their disks and restart with empty ones under their old names, new machines join,
//! and members are removed.
//!
//! The membership controller in the replicas decides what happens to them. A node's position is its Raft node id minus
//! one. Each admission assigns a new id, so a machine that lost its disk comes back at a different position.
//!
//! The simulator replaces the peer threads: it delivers join requests, tells a joining node its id once that is
//! committed, and tells a removed node that it was removed.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use apexkv::peers::members::known_members::KnownMembers;
use apexkv::raft::{NodeId, quorum};
use apexkv::replica::controller::commands::MembershipCommand;
use apexkv::replica::controller::{JoinMode, JoinRequest};
use apexkv::replica::event::{Event, MembershipRequest};
use apexkv::runtime::mailbox::bounded;
use apexkv::storage::disk::simulated::SimulatedDisk;
use apexkv::storage::files::membership::{MembershipEntry, Plan as Intent, Role, VOTERS_MAX};
use apexkv::storage::recovery::directory::Directory;

use crate::simulation::plan::{Death, MILLISECOND, Release, SECOND, Time};
use crate::simulation::world::node::{CLASSES, LinkOut, SimulatedNode, number_of, position_of};
use crate::simulation::world::{SimEvent, World};

/// The interval at which empty nodes repeat their join requests, and operators their commands.
const RETRY_INTERVAL: Time = 100 * MILLISECOND;
/// An operator gives up after this many attempts.
const REPETITIONS: u32 = 30;

/// Operators send no command for this long after a disk loss, so that the leader has noticed it.
const UNNOTICED: Time = SECOND;

/// A machine with an empty disk that asks to join the cluster.
pub(crate) struct JoiningMachine {
    disk: Arc<SimulatedDisk>,
    request: JoinRequest,
    /// When it is switched on.
    from: Time,
}

/// The pending external changes to the membership.
#[derive(Default)]
pub(crate) struct Changes {
    joining: Vec<JoiningMachine>,
    /// The members that operators want to remove, each with the number of attempts left.
    leaving: Vec<(NodeId, u32)>,
    /// The members whose disks are unmounted, and when they will be mounted again.
    unmounted: Vec<(usize, Time)>,
    /// The number of machines added so far.
    added: usize,
    /// When a disk was last lost or corrupted.
    lost_at: Time,
}

impl World {
    // ---- faults ----

    pub(crate) fn unmount(&mut self, node: usize, time: Time) {
        if self.lose_disk(node, MILLISECOND) {
            self.changes.unmounted.push((node, self.now + time));
        }
    }

    pub(crate) fn add_machine(&mut self, wish: JoinMode) {
        self.changes.added += 1;
        self.switch_on(format!("m{}:1", self.changes.added), wish, 0);
    }

    pub(crate) fn order_removal(&mut self, node: usize) {
        self.changes.leaving.push((number_of(node), REPETITIONS));
    }

    /// Maps a node number in the plan to a current member, because the plan cannot know how many members there will be.
    pub(crate) fn present(&self, node: usize) -> usize {
        let present: Vec<usize> = (0..self.members.len()).filter(|node| !self.members[*node].gone).collect();
        if self.plan.changes && !present.is_empty() { present[node % present.len()] } else { node }
    }

    /// Whether the intact nodes among these voters form a quorum without `node`.
    fn can_spare(&self, node: NodeId, voters: &[NodeId]) -> bool {
        let intact = |member: &SimulatedNode| !member.gone && !member.is_corrupt();
        quorum::reached(voters, |voter| voter != node && self.members.get(position_of(voter)).is_some_and(intact))
    }

    /// Whether a member's disk may be lost or corrupted now. The others must remain a quorum in every membership that
    /// could take effect.
    pub(crate) fn may_lose(&mut self, node: usize) -> bool {
        let Some(newest) = self.newest_members() else { return false };
        let known = self.members.iter().filter_map(|member| member.known.as_ref()).filter(|known| known.id > newest.id);
        let may =
            known.chain([&newest]).all(|known| self.can_spare(number_of(node), &known.membership.config().voters));
        // Together with this loss, a pending removal could cost the majority before the leader notices.
        let may = may && !self.members[node].gone && self.changes.leaving.is_empty() && !self.has_departures();
        if may {
            self.changes.lost_at = self.now;
        }
        may
    }

    /// Replaces a member's disk by an empty one. Returns false if that is not allowed now.
    pub(crate) fn lose_disk(&mut self, node: usize, down: Time) -> bool {
        let is_member = self.newest_members().is_some_and(|newest| newest.membership.member(number_of(node)).is_some());
        if !is_member || !self.may_lose(node) {
            return false;
        }
        self.end_disk_of(node);
        self.switch_on(self.members[node].name.clone(), JoinMode::Wait, down);
        true
    }

    fn end_disk_of(&mut self, node: usize) {
        self.die(node, Death::LoseAll, None);
        self.clear_disk_faults(node);
        self.members[node].gone = true;
        self.counts.disks_lost += 1;
    }

    /// Mounts the disks that are due, each over the mount point that its machine has used meanwhile.
    fn mount(&mut self) {
        let due: Vec<(usize, Time)> = self.changes.unmounted.extract_if(.., |(_, at)| *at <= self.now).collect();
        for (node, _) in due {
            let name = self.members[node].name.clone();
            let successor =
                (0..self.members.len()).find(|other| self.members[*other].name == name && !self.members[*other].gone);
            if let Some(successor) = successor {
                // The cluster may need what the machine has stored in the mount point.
                if !self.may_lose(successor) {
                    continue;
                }
                self.end_disk_of(successor);
            }
            self.changes.joining.retain(|machine| machine.request.id != name);
            self.members[node].gone = false;
            self.counts.disks_back += 1;
            self.schedule(self.now, SimEvent::Start(node));
        }
    }

    /// Gives empty disks to machines that cannot continue with their own.
    fn replace_disks(&mut self) {
        let Some(newest) = self.newest_members() else { return };
        for id in newest.membership.members.iter().map(|member| &member.id) {
            let runs = self.members.iter().any(|member| member.name == *id && !member.gone);
            if !runs && self.changes.joining.iter().all(|machine| machine.request.id != *id) {
                self.switch_on(id.clone(), JoinMode::Wait, 0);
            }
        }
    }

    fn switch_on(&mut self, name: String, wish: JoinMode, pause: Time) {
        let disk = SimulatedDisk::new(self.random.number());
        let directory =
            Directory::open(disk.boot(), &name).unwrap_or_else(|error| panic!("an empty disk is refused: {error}"));
        let request = JoinRequest { uuid: directory.identity().uuid, id: name.clone(), address: name, wish };
        drop(directory);
        disk.kill();
        self.changes.joining.push(JoiningMachine { disk, request, from: self.now + pause });
    }

    // ---- the work of the peer threads ----

    /// Delivers join requests, notifies removed nodes, and repeats the operators' commands.
    pub(crate) fn membership_tick(&mut self) {
        self.schedule(self.now + RETRY_INTERVAL, SimEvent::Members);
        self.mount();
        self.replace_disks();
        let here = self.changes.joining.iter().filter(|machine| machine.from <= self.now);
        let requests: Vec<JoinRequest> = here.map(|machine| machine.request.clone()).collect();
        for request in &requests {
            if let Some(told) = self.ask_any().filter(|told| told.membership.with_uuid(request.uuid).is_some()) {
                self.admit(request.uuid, &told);
            }
        }
        for node in 0..self.members.len() {
            if let Some(told) = self.ask_any() {
                self.tell_removed(node, &told);
            }
            self.post(node, Event::Applicants(requests.clone()));
        }
        self.send_removals();
    }

    /// Possibly lets a node learn from the membership `told` that it was removed.
    fn tell_removed(&mut self, node: usize, told: &MembershipEntry) {
        let (number, members) = (number_of(node), &told.membership);
        let removed = members.last_number >= number.0 && members.member(number).is_none();
        if removed && self.members[node].process.is_some() && self.random.per_mille(300) {
            self.leave(node);
        }
    }

    /// Stops a node that has learned of its removal.
    pub(crate) fn leave(&mut self, node: usize) {
        self.retire(node);
        self.counts.removed += 1;
    }

    /// Returns the newest committed membership that a random node knows, if that node is up.
    fn ask_any(&mut self) -> Option<MembershipEntry> {
        let node = self.random.below(self.members.len() as u64) as usize;
        let awake = self.members[node].paused_until <= self.now;
        let process = self.members[node].process.as_ref().filter(|_| awake)?;
        Some(process.replica().committed_membership().clone())
    }

    /// Tells a joining node its id, and starts it as a member.
    fn admit(&mut self, uuid: u128, told: &MembershipEntry) {
        let joining = &mut self.changes.joining;
        let Some(at) = joining.iter().position(|machine| machine.request.uuid == uuid) else { return };
        let (JoiningMachine { disk, request, .. }, Some(own)) = (joining.remove(at), told.membership.with_uuid(uuid))
        else {
            return;
        };
        let node = position_of(own.number);
        self.grow_members(node + 1);
        assert!(
            self.members[node].name.is_empty(),
            "{} and {} are both member {}",
            self.members[node].name,
            own.id,
            own.number
        );
        let mut directory =
            Directory::open(disk.boot(), &own.id).unwrap_or_else(|error| panic!("{} cannot start: {error}", own.id));
        directory.admit(&self.bootstrap, told).unwrap_or_else(|error| panic!("{} cannot join: {error}", own.id));
        drop(directory);
        disk.kill();
        let has_new_release = self.plan.coordination.release != Release::Old;
        self.members[node] = SimulatedNode { has_new_release, ..SimulatedNode::new(request.id, disk) };
        self.counts.admitted += 1;
        self.schedule(self.now + MILLISECOND, SimEvent::Start(node));
    }

    /// Grows the member list to `count`. The new positions stay inactive until their disks are known.
    fn grow_members(&mut self, count: usize) {
        while self.members.len() < count {
            self.members.push(SimulatedNode { gone: true, ..SimulatedNode::new(String::new(), SimulatedDisk::new(0)) });
        }
        self.network.grow(count);
        self.oracle.grow(count);
    }

    fn send_removals(&mut self) {
        let noticed = self.now > self.changes.lost_at + UNNOTICED;
        let Some(leader) = self.leader().filter(|leader| noticed && self.members[*leader].paused_until <= self.now)
        else {
            return;
        };
        let Some(newest) = self.newest_members() else { return };
        let mut leaving = std::mem::take(&mut self.changes.leaving);
        leaving.retain(|(member, left)| *left > 0 && newest.membership.member(*member).is_some());
        for (member, left) in &mut leaving {
            *left -= 1;
            let others: Vec<NodeId> =
                newest.membership.config().voters.into_iter().filter(|voter| voter != member).collect();
            if let Some(process) = self.members[leader].process.as_ref().filter(|_| self.can_spare(*member, &others)) {
                let order = MembershipCommand::Remove { member: *member, accepts_less: true };
                process.inbox.push(Event::Order(MembershipRequest { order, answer: bounded(1).0 }));
            }
        }
        self.changes.leaving = leaving;
        self.wake_soon(leader);
    }

    // ---- links ----

    /// Updates a node's links if the membership in its log has changed.
    pub(crate) fn follow_members(&mut self, node: usize) {
        let member = &mut self.members[node];
        let Some(process) = &mut member.process else { return };
        let (effective, committed) = (process.replica().membership_entry(), process.replica().committed_membership());
        if process.followed == Some((effective.id, committed.id)) {
            return;
        }
        member.known = Some(effective.clone());
        process.followed = Some((effective.id, committed.id));
        self.link_members(node);
    }

    /// Opens links to new members, and closes those to nodes that have left.
    fn link_members(&mut self, node: usize) {
        let name = &self.members[node].name;
        let Some(process) = &self.members[node].process else { return };
        let known_members = KnownMembers::of(&self.bootstrap, &process.position.latest(), &process.reported_membership);
        process.watermarks.follow(&known_members);
        let others = known_members.members().filter(|member| member.number != number_of(node) && member.id != *name);
        let wanted: BTreeSet<usize> = others.map(|member| position_of(member.number)).collect();
        self.grow_members(wanted.last().map_or(0, |last| last + 1));
        for (peer, class) in self.links_of(node).into_iter().filter(|(peer, _)| !wanted.contains(peer)) {
            let link = self.members[node].process.as_mut().and_then(|process| process.links.remove(&(peer, class)));
            if let Some(connection) = link.and_then(|link| link.connection) {
                self.sender_ends(connection);
            }
        }
        for peer in wanted {
            for class in CLASSES {
                let Some(process) = &mut self.members[node].process else { return };
                if let Entry::Vacant(free) = process.links.entry((peer, class)) {
                    free.insert(LinkOut::default());
                    self.dial_later(node, peer, class, MILLISECOND);
                }
            }
        }
    }

    /// Lets two connecting nodes exchange their known members. Returns whether they know each other afterwards.
    pub(crate) fn introduce(&mut self, one: usize, other: usize) -> bool {
        for (from, to) in [(one, other), (other, one)] {
            let Some(process) = &self.members[from].process else { return false };
            let newest = KnownMembers::of(&self.bootstrap, &process.position.latest(), &process.reported_membership)
                .newest()
                .clone();
            let Some(process) = &mut self.members[to].process else { return false };
            if newest.id > process.reported_membership.id {
                process.reported_membership = newest;
                self.link_members(to);
            }
        }
        let knows = |node: usize, peer: usize| {
            let process = self.members[node].process.as_ref();
            process.is_some_and(|process| process.watermarks.of(Some(number_of(peer)), &process.position).is_some())
        };
        knows(one, other) && knows(other, one)
    }

    // ---- the end ----

    /// Returns the newest membership that any node knows to be committed.
    pub(crate) fn newest_members(&self) -> Option<MembershipEntry> {
        self.processes(0).map(|process| process.replica().committed_membership()).max_by_key(|entry| entry.id).cloned()
    }

    /// Cancels the operators' pending removals, and mounts all disks.
    pub(crate) fn end_membership_changes(&mut self) {
        self.changes.leaving.clear();
        self.changes.unmounted.iter_mut().for_each(|(_, at)| *at = 0);
    }
}

/// Whether the membership has converged: no lost disk is a member, every machine that can join has joined, and every
/// useful learner is promoted.
pub(crate) fn membership_is_settled(world: &World) -> bool {
    let Some(MembershipEntry { membership, .. }) = world.newest_members() else { return false };
    let is_here = |number| world.members.get(position_of(number)).is_some_and(|member| !member.gone);
    let learns =
        membership.members.iter().filter(|member| member.role == Role::Learner && member.plan != Intent::Stay).count();
    let voters = membership.config().voters.len();
    let all_vote = voters == VOTERS_MAX || learns <= voters % 2;
    // A machine that was removed before its disk came back waits for an operator.
    let may_wait = |request: &JoinRequest| {
        request.wish == JoinMode::Wait && membership.members.iter().all(|member| member.id != request.id)
    };
    let all_in = world.changes.joining.iter().all(|machine| may_wait(&machine.request));
    all_in && membership.members.iter().all(|member| is_here(member.number)) && all_vote && !world.has_departures()
}
