//! Operators' membership commands. A command leaves no lasting state except in the membership. So it is idempotent: the
//! client repeats it, at whichever node is the leader by then, until the reply is [`CommandVerdict::Done`]. Commands
//! identify members by number, because the name may belong to another machine by the time a command is repeated.

use crate::raft::NodeId;
use crate::replica::controller::rules::{with_learner, with_replacement, without};
use crate::replica::controller::view::{ClusterView, JoinRequest, Quorum};
use crate::storage::files::membership::{Member, Membership, Plan, Role, VOTERS_MAX};

/// An operator's membership command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipCommand {
    /// Add a node as a member.
    Add {
        /// Its `--id`.
        id: String,
        /// Keep it as a learner.
        learns: bool,
    },
    /// Remove a member.
    Remove {
        /// The member.
        member: NodeId,
        /// Proceed even if that lowers the cluster's fault tolerance.
        accepts_less: bool,
    },
    /// Promote a learner to voter as soon as it has caught up.
    Promote(NodeId),
    /// Replace a member with a new node.
    Replace {
        /// The member to remove.
        member: NodeId,
        /// The `--id` of the new node; empty if it is the same as the old member's.
        id: String,
    },
    /// Transfer leadership to this member.
    Transfer(NodeId),
}

/// The result of evaluating a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandVerdict {
    /// The command is complete.
    Done(String),
    /// The command is in progress, or waits for something. Repeat it.
    Waits(String),
    /// The command cannot be evaluated right now. Repeat it soon.
    Busy(String),
    /// The command would lower the fault tolerance. Repeat it with confirmation.
    Asks(String),
    /// The command cannot be executed; the text names the remedy.
    Refused(String),
    /// Propose this membership, and reply with [`CommandVerdict::Waits`].
    Change(Membership, String),
    /// Transfer leadership to this member, or else to the best voter, and reply with [`CommandVerdict::Waits`].
    HandOver(Option<NodeId>, String),
}

/// Evaluates a command. No membership change may be in progress.
pub fn judge(view: &ClusterView<'_>, command: &MembershipCommand) -> CommandVerdict {
    match command {
        MembershipCommand::Add { id, learns } => add(view, id, *learns),
        MembershipCommand::Remove { member, accepts_less } => {
            with_member(view, *member, |member| remove(view, member, *accepts_less))
        }
        MembershipCommand::Promote(member) => with_member(view, *member, |member| promote(view, member)),
        MembershipCommand::Replace { member, id } => match view.replacement_of(*member) {
            Some(new) => replacement_progress(view, new, view.membership.member(*member)),
            None => with_member(view, *member, |old| replace(view, old, if id.is_empty() { &old.id } else { id })),
        },
        MembershipCommand::Transfer(member) => with_member(view, *member, |member| transfer(view, member)),
    }
}

fn with_member(
    view: &ClusterView<'_>,
    number: NodeId,
    evaluate: impl FnOnce(&Member) -> CommandVerdict,
) -> CommandVerdict {
    match view.membership.member(number) {
        Some(member) => evaluate(member),
        None if number.0 <= view.membership.last_number => {
            CommandVerdict::Done(format!("member {} has been removed: {}", number.0, view.describe()))
        }
        None => CommandVerdict::Refused(format!("there is no member {}; see apexkv-client member list", number.0)),
    }
}

fn add(view: &ClusterView<'_>, id: &str, stays_learner: bool) -> CommandVerdict {
    match (view.named(id), view.join_request(id)) {
        (Some(old), Some(_)) => refuse_duplicate_name(view, old),
        (Some(member), None) => progress(view, member),
        (None, Some(request)) => {
            let plan = if stays_learner { Plan::Stay } else { Plan::VoteIfUseful };
            admit(with_learner(view.membership, request, plan, None), request)
        }
        (None, None) => wait_for_node(view, id),
    }
}

fn admit(next: Option<Membership>, request: &JoinRequest) -> CommandVerdict {
    match next {
        Some(next) => {
            let number = next.last_number;
            CommandVerdict::Change(next, format!("{}: joins as a learner (member {number})", request.id))
        }
        None => {
            CommandVerdict::Refused(format!("the membership has no capacity for {}: remove a member first", request.id))
        }
    }
}

fn wait_for_node(view: &ClusterView<'_>, id: &str) -> CommandVerdict {
    let several = view.applicants.iter().filter(|request| request.id == id).count() > 1;
    if several {
        return CommandVerdict::Waits(format!("several nodes have the id {id}: stop all but one"));
    }
    let peers: Vec<&str> = view.membership.members.iter().take(3).map(|member| &*member.address).collect();
    CommandVerdict::Waits(format!(
        "waiting for {id}: start it with an empty data directory and --id {id} --peers {}",
        peers.join(",")
    ))
}

/// Refuses a node that has the name of a member, but a different data directory.
fn refuse_duplicate_name(view: &ClusterView<'_>, old: &Member) -> CommandVerdict {
    let id = &old.id;
    let number = old.number.0;
    let silent = view.health(old.number).silent_ms / 1000;
    CommandVerdict::Refused(if view.is_silent(old.number) {
        format!("{id} is a member and has been silent for {silent} s. To replace it: apexkv-client member replace {id}")
    } else {
        format!("{id} is already a live member (member {number}): two machines have this name, stop one")
    })
}

fn remove(view: &ClusterView<'_>, member: &Member, accepts_less: bool) -> CommandVerdict {
    let next = without(view.membership, member.number);
    let message = format!("removing {}", member.id);
    if member.role == Role::Learner {
        return CommandVerdict::Change(next, message);
    }
    let before = view.quorum_of(view.membership);
    let after = view.quorum_of(&next);
    if after.voters == 0 {
        return CommandVerdict::Refused(format!("{} is the only voter", member.id));
    }
    if !after.decides() {
        return CommandVerdict::Refused(format!(
            "{} cannot be removed: {}",
            member.id,
            explain_lost_quorum(view, &next)
        ));
    }
    if after.may_fail() < before.may_fail() && !accepts_less {
        let then = if after.may_fail() == 0 { "none".to_owned() } else { after.may_fail().to_string() };
        return CommandVerdict::Asks(format!(
            "{} voters become {}, with {} live: afterwards {then} may fail, instead of {} (at most)",
            before.voters,
            after.voters,
            after.live,
            before.may_fail()
        ));
    }
    if member.number == view.own {
        return hand_over(view, None, format!("{} transfers leadership before it is removed", member.id));
    }
    CommandVerdict::Change(next, message)
}

/// Transfers leadership to `to`, or else to the best voter.
fn hand_over(view: &ClusterView<'_>, to: Option<&Member>, what: String) -> CommandVerdict {
    let number = to.map(|to| to.number);
    if view.has_transfer_target(number) {
        return CommandVerdict::HandOver(number, what);
    }
    CommandVerdict::Waits(if view.may_hand_over {
        let successor = if to.is_some() { "it" } else { "another voter" };
        format!("{what}, as soon as {successor} can lead")
    } else {
        "no node has taken over as leader; the leader tries again in a few seconds".to_owned()
    })
}

/// Explains why the membership `next` would have no quorum, and names the remedy.
fn explain_lost_quorum(view: &ClusterView<'_>, next: &Membership) -> String {
    let quorum = view.quorum_of(next);
    let names = |live: bool| {
        let voters =
            next.members.iter().filter(|member| member.role == Role::Voter && view.health(member.number).live == live);
        voters.map(|member| &*member.id).collect::<Vec<_>>().join(", ")
    };
    let Quorum { voters, live } = quorum;
    let needed = quorum.needed();
    let verb = if live == 1 { "is" } else { "are" };
    let named = if live == 0 { String::new() } else { format!(" ({})", names(true)) };
    format!(
        "of the {voters} voters left, {live} {verb} live{named} and {needed} are needed. Bring {} back or replace it \
         first",
        names(false)
    )
}

fn promote(view: &ClusterView<'_>, member: &Member) -> CommandVerdict {
    if member.role == Role::Voter || member.plan == Plan::Vote {
        return progress(view, member);
    }
    let mut next = view.membership.clone();
    for learner in next.members.iter_mut().filter(|other| other.number == member.number) {
        learner.plan = Plan::Vote;
    }
    CommandVerdict::Change(next, format!("{}: becomes a voter as soon as it has caught up", member.id))
}

fn replace(view: &ClusterView<'_>, old: &Member, id: &str) -> CommandVerdict {
    let Some(request) = view.join_request(id) else {
        return match view.named(id) {
            Some(member) if member.number != old.number => CommandVerdict::Refused(format!(
                "{id} is a member already (member {}): remove it first",
                member.number.0
            )),
            _ => wait_for_node(view, id),
        };
    };
    if id != old.id {
        if let Some(other) = view.named(id) {
            return refuse_duplicate_name(view, other);
        }
        return admit(with_learner(view.membership, request, Plan::Vote, Some(old.number)), request);
    }
    if view.health(old.number).live {
        return refuse_duplicate_name(view, old);
    }
    if !view.is_silent(old.number) {
        return CommandVerdict::Waits(format!(
            "waiting until the old disk of {id} has been silent for {} s",
            view.silent_after_ms / 1000
        ));
    }
    admit(with_replacement(view.membership, request, old.number), request)
}

/// Reports the progress of a replacement: `new` is replacing `old`, or has replaced it.
fn replacement_progress(view: &ClusterView<'_>, new: &Member, old: Option<&Member>) -> CommandVerdict {
    match old {
        Some(old) if new.role == Role::Voter => {
            CommandVerdict::Waits(format!("{} is a voter; removing {}", new.id, old.id))
        }
        Some(old) if old.id == new.id && !view.is_silent(old.number) => CommandVerdict::Refused(format!(
            "two machines are called {}: stop one, or apexkv-client member remove {}",
            new.id, new.number.0
        )),
        _ => progress(view, new),
    }
}

fn transfer(view: &ClusterView<'_>, member: &Member) -> CommandVerdict {
    if member.number == view.own {
        return CommandVerdict::Done(format!("{} is the leader", member.id));
    }
    let contact = view.health(member.number);
    match member.role {
        Role::Learner => CommandVerdict::Refused(format!("{} is a learner, so it cannot lead", member.id)),
        Role::Voter if !(contact.live && contact.able) => {
            CommandVerdict::Refused(format!("{} does not respond or cannot lead now", member.id))
        }
        Role::Voter => hand_over(view, Some(member), format!("transferring leadership to {}", member.id)),
    }
}

/// Reports the progress of a member that was added, promoted, or is replacing another.
fn progress(view: &ClusterView<'_>, member: &Member) -> CommandVerdict {
    let id = &member.id;
    if member.role == Role::Voter {
        return CommandVerdict::Done(format!("{id} is a voter: {}", view.describe()));
    }
    if view.is_silent(member.number) || !view.is_fit(member.number) {
        return CommandVerdict::Waits(explain_unfit_learner(view, member));
    }
    if member.plan == Plan::Stay {
        return CommandVerdict::Done(format!("{id} has caught up, and stays a learner"));
    }
    if view.mending
        && let Some(old) = view.replaced_by(member)
        && view.is_silent(old.number)
    {
        return CommandVerdict::Waits(format!(
            "{id}: caught up; another node is repairing its log and may need the old disk. \
             To give that disk up: apexkv-client member remove {}",
            old.number.0
        ));
    }
    let voters = view.membership.config().voters.len();
    if voters == VOTERS_MAX {
        return CommandVerdict::Done(format!("{id} has caught up, and stays a learner: there are {VOTERS_MAX} voters"));
    }
    // If a second learner is waiting for promotion, both will become voters.
    let awaiting_promotion =
        view.membership.members.iter().filter(|other| other.role == Role::Learner && other.plan != Plan::Stay).count();
    let is_useful = voters.is_multiple_of(2) || member.replaces.is_some() || awaiting_promotion > 1;
    if member.plan == Plan::VoteIfUseful && !is_useful {
        let fail = Quorum { voters, live: voters }.may_fail();
        let why = format!("{} voters would tolerate no more failures than {voters}, which is {fail}", voters + 1);
        return CommandVerdict::Done(format!(
            "{id} has caught up, and stays a learner until a second learner has, too: {why}. \
             To promote it anyway: apexkv-client member promote {id}"
        ));
    }
    CommandVerdict::Waits(format!("{id}: caught up; being promoted to voter"))
}

/// Explains why a learner is not ready for promotion.
fn explain_unfit_learner(view: &ClusterView<'_>, learner: &Member) -> String {
    let id = &learner.id;
    let contact = view.health(learner.number);
    if view.is_silent(learner.number) {
        format!("{id} has been silent for {} s", contact.silent_ms / 1000)
    } else if contact.live && contact.caught_up {
        format!("{id}: caught up, but its disk is full or has corrupt data; see apexkv-client status")
    } else {
        format!("{id}: learner, catching up (member {}); {} %", learner.number.0, contact.percent)
    }
}

impl ClusterView<'_> {
    /// Describes the number of voters, and how many may fail at most. Only STATUS knows whether a live voter is a spare.
    pub fn describe(&self) -> String {
        let quorum = self.quorum_of(self.membership);
        let voters = if quorum.voters == 1 { "voter" } else { "voters" };
        match quorum.may_fail() {
            0 => format!("{} {voters}, none may fail", quorum.voters),
            fail => format!("{} {voters}, {fail} may fail (at most)", quorum.voters),
        }
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{CommandVerdict as Verdict, MembershipCommand as Order};
