//! Runs the membership controller on the leader: observes the members, applies its rules, and executes operators'
//! commands.

use crate::raft::{ConfigChangeError, NodeId, quorum};
use crate::replica::Replica;
use crate::replica::controller::catch_up::CatchUpRounds;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand, judge};
use crate::replica::controller::rules::{ControllerAction, next_step};
use crate::replica::controller::view::{ClusterView, JoinRequest, MemberHealth};
use crate::replica::controller::{MembershipController, PendingVoterChange};
use crate::replica::event::MembershipRequest;
use crate::storage::files::membership::Membership;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Interval between two observations of the members, in milliseconds.
const OBSERVE_MS: u64 = 100;
/// A member counts as silent after this many milliseconds without a message. The limit is higher if heartbeats are
/// rare.
const SILENT_MS: u64 = 3_000;
/// Minimum interval between two leadership transfers.
const HANDOVER_PAUSE_MS: u64 = 5_000;
/// A node that is repairing its log repeats its request for entries within this time.
const REPAIR_TIMEOUT_MS: u64 = 30_000;
/// A drain is cancelled once its removal has been unsafe for this long. A voter may seem dead for a moment.
const DEPARTURE_PATIENCE_MS: u64 = 2_000;

impl<C: Clone> Replica<C> {
    /// Records that a node which is repairing its log has requested entries.
    pub(crate) fn note_peer_repair(&mut self) {
        self.controller.repairing_until = self.now + REPAIR_TIMEOUT_MS;
    }

    /// Reports which of the members that were asked to drain have done so.
    pub(crate) fn note_drained(&mut self, is_drained: impl Fn(NodeId) -> bool) {
        self.controller.departures.note_drained(is_drained);
    }

    /// Periodically observes the members, and proposes a membership change if the rules call for one.
    pub(crate) fn run_controller(&mut self) {
        if !self.node.is_leader() {
            if self.controller.leads_since.is_some() {
                self.controller.departures.cancel_before(u64::MAX);
                let MembershipController { repairing_until, eligible, levels, origin, departures, .. } =
                    std::mem::take(&mut self.controller);
                self.controller = MembershipController {
                    repairing_until,
                    eligible,
                    levels,
                    departures,
                    origin,
                    ..MembershipController::default()
                };
            }
            return;
        }
        if self.controller.leads_since.is_none() {
            self.controller.leads_since = Some(self.now);
        }
        if let Some(proposal) = self.controller.proposal.take() {
            if self.is_confirmed(&proposal) {
                // If there is no space for the entry, the next observation or the repeated command decides again.
                let _ = self.change_members(&proposal.next);
            } else if self.now < proposal.until {
                self.controller.proposal = Some(proposal);
                return;
            }
        }
        if self.now < self.controller.due {
            return;
        }
        self.controller.due = self.now + OBSERVE_MS;
        self.observe();
        if self.check_may_propose().is_err() {
            return;
        }
        for command in self.controller.departures.commands(self.now) {
            if let CommandVerdict::Change(next, _) = judge(&self.view(), &command)
                && self.drain_for(&next, None)
                // If there is no space for the entry now, the next observation proposes it again.
                && self.propose(&next).is_ok()
            {
                return;
            }
        }
        self.apply_rules();
        self.controller.departures.cancel_before(self.now.saturating_sub(DEPARTURE_PATIENCE_MS));
    }

    fn apply_rules(&mut self) {
        let is_eligible = |request: &&JoinRequest| {
            self.controller.eligible.as_ref().is_none_or(|eligible| eligible.contains(request))
        };
        let requests: Vec<JoinRequest> =
            self.controller.status.applicants.iter().filter(is_eligible).cloned().collect();
        match next_step(&ClusterView { applicants: &requests, ..self.view() }) {
            Some(ControllerAction::Change(next)) => {
                let may_propose = self.drain_for(&next, None);
                if may_propose {
                    // If there is no space for the entry now, the next observation proposes it again.
                    let _ = self.propose(&next);
                }
            }
            Some(ControllerAction::HandOver) => self.hand_over(None),
            None => {}
        }
    }

    /// If the membership `next` removes a member that responds, asks that member to drain. Returns whether `next` may be
    /// proposed now.
    fn drain_for(&mut self, next: &Membership, command: Option<&MembershipCommand>) -> bool {
        let view = self.view();
        let responds = |(_, health): &(&NodeId, &MemberHealth)| health.silent_ms < view.silent_after_ms;
        let removed = view.contacts.iter().filter(responds).find(|(member, _)| next.member(**member).is_none());
        let Some((&member, _)) = removed else { return true };
        self.controller.departures.request(member, command, self.now)
    }

    /// Starts a membership change. A change that affects only learners is proposed immediately.
    fn propose(&mut self, next: &Membership) -> Result<(), ConfigChangeError> {
        if next.config().voters == self.membership().config().voters {
            self.change_members(next)?;
            return Ok(());
        }
        let entry = self.propose_noop()?.index;
        self.controller.proposal =
            Some(PendingVoterChange { next: next.clone(), entry, until: self.now + self.limits.disk_stall_ms });
        Ok(())
    }

    /// Whether a majority of the future voters has the change's no-op.
    fn is_confirmed(&self, proposal: &PendingVoterChange) -> bool {
        let voters = proposal.next.config().voters;
        let durable = |voter: NodeId| self.node.contact(voter).map_or(self.node.durable(), |contact| contact.matched);
        quorum::reached(&voters, |voter| durable(voter) >= proposal.entry)
    }

    /// Starts a handover. If no node takes over within an election timeout, this one remains the leader.
    pub(super) fn hand_over(&mut self, to: Option<NodeId>) {
        self.controller.handover_due = self.now + HANDOVER_PAUSE_MS;
        self.begin_handover(to);
    }

    /// Records each member's progress and liveness.
    fn observe(&mut self) {
        let own = self.node.id();
        let now = self.now;
        let last = self.node.last().index;
        let timeout = self.node.patience();
        let mut contacts = BTreeMap::new();
        let mut catch_up = std::mem::take(&mut self.controller.catch_up);
        for member in &self.membership().members {
            let Some(progress) = self.node.contact(member.number) else {
                let live = member.number == own;
                contacts.insert(
                    member.number,
                    MemberHealth { silent_ms: 0, live, able: live, caught_up: true, percent: 100 },
                );
                continue;
            };
            let rounds = catch_up.entry(member.number).or_insert_with(|| CatchUpRounds::new(last, now));
            let round_trip = u64::from(self.node.round_trip(member.number));
            // The end of a catch-up round is noticed only at the next observation, so the round seems longer than it
            // was.
            rounds.update(progress.matched, last, now, timeout + OBSERVE_MS + round_trip);
            let silent_ms = u64::from(progress.silent);
            let health = MemberHealth {
                silent_ms,
                // A node that cannot lead, because of a full disk or a corrupt value, still counts as live if it keeps
                // up.
                live: silent_ms < timeout && (progress.able || progress.matched >= self.controller.committed),
                able: progress.able,
                caught_up: rounds.has_caught_up(),
                percent: rounds.percent(progress.matched),
            };
            contacts.insert(member.number, health);
        }
        catch_up.retain(|member, _| contacts.contains_key(member));
        self.controller.committed = self.node.commit();
        self.controller.catch_up = catch_up;
        let membership = Arc::clone(self.membership());
        let status = Arc::make_mut(&mut self.controller.status);
        // Drop the join requests of nodes that are members now. If one is removed before the next list arrives, it must
        // not rejoin.
        status.applicants.retain(|request| membership.with_uuid(request.uuid).is_none());
        status.contacts = contacts;
        status.replace_after_ms = self.limits.replace_after_ms;
    }

    /// Checks whether a change may be proposed now. A new leader must wait, because at first all members seem live to
    /// it.
    pub(super) fn check_may_propose(&self) -> Result<(), ConfigChangeError> {
        self.node.may_change()?;
        if self.is_handing_over() {
            return Err(ConfigChangeError::NotLeading);
        }
        if self.controller.proposal.is_some() {
            return Err(ConfigChangeError::UnderWay);
        }
        let since = self.controller.leads_since.ok_or(ConfigChangeError::NotLeading)?;
        let settled_at = since + self.node.patience() + self.configured_timeout();
        if self.now < settled_at { Err(ConfigChangeError::NotSettled) } else { Ok(()) }
    }

    fn view(&self) -> ClusterView<'_> {
        let status = &self.controller.status;
        ClusterView {
            membership: self.membership(),
            own: self.node.id(),
            contacts: &status.contacts,
            applicants: &status.applicants,
            silent_after_ms: SILENT_MS.max(2 * self.node.patience()),
            replace_after_ms: self.limits.replace_after_ms,
            addresses: &self.controller.addresses,
            mending: self.now < self.controller.repairing_until,
            may_hand_over: self.now >= self.controller.handover_due,
        }
    }

    /// Evaluates an operator's command, and starts to execute it.
    pub(crate) fn on_membership_request(&mut self, request: &MembershipRequest) {
        let verdict =
            if self.node.is_leader() { Ok(self.execute_command(&request.order)) } else { Err(self.node.leader()) };
        // Ignore errors: the client has disconnected.
        let _ = request.answer.try_send(verdict);
    }

    fn execute_command(&mut self, command: &MembershipCommand) -> CommandVerdict {
        if let Err(refused) = self.check_may_propose() {
            return CommandVerdict::Busy(self.explain(refused));
        }
        self.observe();
        let verdict = judge(&self.view(), command);
        if let (MembershipCommand::Transfer(chosen), CommandVerdict::HandOver(..) | CommandVerdict::Done(_)) =
            (command, &verdict)
        {
            self.note_chosen_leader(*chosen);
        }
        match &verdict {
            CommandVerdict::Change(next, text) => {
                let may_propose = self.drain_for(next, Some(command));
                if !may_propose {
                    return CommandVerdict::Waits(text.clone());
                }
                if let Err(refused) = self.propose(next) {
                    return CommandVerdict::Busy(self.explain(refused));
                }
            }
            CommandVerdict::HandOver(to, _) => self.hand_over(*to),
            CommandVerdict::Refused(_) | CommandVerdict::Asks(_) => self.controller.departures.forget(command),
            _ => {}
        }
        verdict
    }

    /// Explains why a command has to wait.
    pub(super) fn explain(&self, refused: ConfigChangeError) -> String {
        match refused {
            ConfigChangeError::NotLeading => "leadership is being transferred".to_owned(),
            ConfigChangeError::NotSettled => "the leader was elected only a moment ago".to_owned(),
            ConfigChangeError::UnderWay => "another membership change is in progress".to_owned(),
            ConfigChangeError::Malformed => "the resulting membership would be invalid".to_owned(),
            ConfigChangeError::NoRoom => "the leader's log has no space at the moment".to_owned(),
            ConfigChangeError::TooMuch | ConfigChangeError::Leader | ConfigChangeError::Demotion => {
                let membership: &Membership = self.membership();
                panic!("a change of {membership:?} breaks a rule: {refused:?}")
            }
        }
    }
}
