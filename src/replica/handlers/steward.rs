//! Runs the membership controller on the leader: observes the members, applies its rules, and executes operators' commands.

use crate::raft::{NodeId, Refused, quorum};
use crate::replica::Replica;
use crate::replica::event::OrderRequest;
use crate::replica::steward::Eligible;
use crate::replica::steward::orders::{Order, Verdict, judge};
use crate::replica::steward::pace::Pace;
use crate::replica::steward::rules::{Step, next_step};
use crate::replica::steward::view::{Applicant, Contact, View};
use crate::replica::steward::{Proposal, Steward};
use crate::storage::files::membership::Membership;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Interval between two observations of the members, in milliseconds.
const LOOK_MS: u64 = 100;
/// A member counts as silent after this many milliseconds without a message. The limit is higher if heartbeats are rare.
const SILENT_MS: u64 = 3_000;
/// Minimum interval between two leadership transfers.
const HANDOVER_PAUSE_MS: u64 = 5_000;
/// A node that is repairing its log repeats its request for entries within this time.
const MENDING_MS: u64 = 30_000;

impl<C: Clone> Replica<C> {
    /// Records that a node which is repairing its log has requested entries.
    pub(crate) fn note_mending(&mut self) {
        self.steward.mending_until = self.now + MENDING_MS;
    }

    /// From now on, only the nodes on this list become members without an operator's command.
    pub(crate) fn restrict_admission(&mut self, eligible: Arc<Eligible>) {
        self.steward.eligible = Some(eligible);
    }

    /// Periodically observes the members, and proposes a membership change if the rules call for one.
    pub(crate) fn keep_members(&mut self) {
        if !self.node.is_leader() {
            if self.steward.leads_since.is_some() {
                let (mending_until, eligible) = (self.steward.mending_until, self.steward.eligible.take());
                self.steward = Steward { mending_until, eligible, ..Steward::default() };
            }
            return;
        }
        if self.steward.leads_since.is_none() {
            self.steward.leads_since = Some(self.now);
        }
        if let Some(proposal) = self.steward.proposal.take()
            && !self.is_confirmed(&proposal)
            && self.now < proposal.until
        {
            self.steward.proposal = Some(proposal);
            return;
        }
        if self.now < self.steward.due {
            return;
        }
        self.steward.due = self.now + LOOK_MS;
        self.observe();
        if self.may_judge().is_err() {
            return;
        }
        let is_eligible = |applicant: &&Applicant| self.steward.eligible.as_ref().is_none_or(|eligible| eligible.contains(applicant));
        let applicants: Vec<Applicant> = self.steward.outlook.applicants.iter().filter(is_eligible).cloned().collect();
        match next_step(&View { applicants: &applicants, ..self.view() }) {
            Some(Step::Change(next)) => {
                // If there is no space for the entry now, the next observation proposes it again.
                let _ = self.propose(&next);
            }
            Some(Step::HandOver) => self.hand_over(None),
            None => {}
        }
    }

    /// Starts a membership change. A change that affects only learners is proposed immediately.
    fn propose(&mut self, next: &Membership) -> Result<(), Refused> {
        if next.config().voters == self.membership().config().voters {
            return self.change_members(next).map(drop);
        }
        let entry = self.propose_noop()?.index;
        self.steward.proposal = Some(Proposal { next: next.clone(), entry, until: self.now + self.limits.disk_stall_ms });
        Ok(())
    }

    /// Whether a majority of the future voters has the change's no-op. If so, this proposes the change, unless there is no space for it.
    fn is_confirmed(&mut self, proposal: &Proposal) -> bool {
        let voters = proposal.next.config().voters;
        let durable = |voter: NodeId| self.node.contact(voter).map_or(self.node.durable(), |contact| contact.matched);
        let decides = quorum::reached(&voters, |voter| durable(voter) >= proposal.entry);
        if decides {
            let _ = self.change_members(&proposal.next);
        }
        decides
    }

    /// Starts a handover. If no node takes over within an election timeout, this one remains the leader.
    fn hand_over(&mut self, to: Option<NodeId>) {
        self.steward.handover_due = self.now + HANDOVER_PAUSE_MS;
        self.begin_handover(to);
    }

    /// Records each member's progress and liveness.
    fn observe(&mut self) {
        let (own, now, last, patience) = (self.node.id(), self.now, self.node.last().index, self.node.patience());
        let mut contacts = BTreeMap::new();
        let mut paces = std::mem::take(&mut self.steward.paces);
        for member in &self.membership().members {
            let Some(progress) = self.node.contact(member.number) else {
                let live = member.number == own;
                contacts.insert(member.number, Contact { silent_ms: 0, live, able: live, caught_up: true, percent: 100 });
                continue;
            };
            let pace = paces.entry(member.number).or_insert_with(|| Pace::new(last, now));
            // The end of a catch-up round is noticed only at the next observation, so the round seems longer than it was.
            pace.note(progress.matched, last, now, patience + LOOK_MS);
            let silent_ms = u64::from(progress.silent);
            contacts.insert(
                member.number,
                Contact {
                    silent_ms,
                    // A node that cannot lead, because of a full disk or a corrupt value, still counts as live if it keeps up.
                    live: silent_ms < patience && (progress.able || progress.matched >= self.steward.committed),
                    able: progress.able,
                    caught_up: pace.has_caught_up(),
                    percent: pace.percent(progress.matched),
                },
            );
        }
        paces.retain(|member, _| contacts.contains_key(member));
        self.steward.committed = self.node.commit();
        self.steward.paces = paces;
        let membership = Arc::clone(self.membership());
        let outlook = Arc::make_mut(&mut self.steward.outlook);
        // Drop the join requests of nodes that are members now. If one is removed before the next list arrives, it must not rejoin.
        outlook.applicants.retain(|applicant| membership.with_uuid(applicant.uuid).is_none());
        (outlook.contacts, outlook.replace_after_ms) = (contacts, self.limits.replace_after_ms);
    }

    /// Checks whether a change may be proposed now. A new leader must wait, because at first all members seem live to it.
    fn may_judge(&self) -> Result<(), Refused> {
        self.node.may_change()?;
        if self.is_handing_over() {
            return Err(Refused::NotLeading);
        }
        if self.steward.proposal.is_some() {
            return Err(Refused::UnderWay);
        }
        let since = self.steward.leads_since.ok_or(Refused::NotLeading)?;
        if self.now < since + 2 * self.node.patience() { Err(Refused::NotSettled) } else { Ok(()) }
    }

    fn view(&self) -> View<'_> {
        let outlook = &self.steward.outlook;
        View {
            membership: self.membership(),
            own: self.node.id(),
            contacts: &outlook.contacts,
            applicants: &outlook.applicants,
            silent_after_ms: SILENT_MS.max(2 * self.node.patience()),
            replace_after_ms: self.limits.replace_after_ms,
            addresses: &self.steward.addresses,
            mending: self.now < self.steward.mending_until,
            may_hand_over: self.now >= self.steward.handover_due,
        }
    }

    /// Evaluates an operator's command, and starts to execute it.
    pub(crate) fn on_order(&mut self, request: &OrderRequest) {
        let verdict = if self.node.is_leader() { Ok(self.carry_out(&request.order)) } else { Err(self.node.leader()) };
        // Ignore errors: the client has disconnected.
        let _ = request.answer.try_send(verdict);
    }

    fn carry_out(&mut self, order: &Order) -> Verdict {
        if let Err(refused) = self.may_judge() {
            return Verdict::Busy(self.explain(refused));
        }
        self.observe();
        let verdict = judge(&self.view(), order);
        match &verdict {
            Verdict::Change(next, _) => {
                if let Err(refused) = self.propose(next) {
                    return Verdict::Busy(self.explain(refused));
                }
            }
            Verdict::HandOver(to, _) => self.hand_over(*to),
            _ => {}
        }
        verdict
    }

    /// Explains why a command has to wait.
    fn explain(&self, refused: Refused) -> String {
        match refused {
            Refused::NotLeading => "leadership is being transferred".to_owned(),
            Refused::NotSettled => "the leader was elected only a moment ago".to_owned(),
            Refused::UnderWay => "another membership change is in progress".to_owned(),
            Refused::Malformed => "the resulting membership would be invalid".to_owned(),
            Refused::NoRoom => "the leader's log has no space at the moment".to_owned(),
            Refused::TooMuch | Refused::Leader | Refused::Demotion => {
                let membership: &Membership = self.membership();
                panic!("a change of {membership:?} breaks a rule: {refused:?}")
            }
        }
    }
}
