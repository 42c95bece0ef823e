//! Operators' membership commands. A command is evaluated once, when it arrives, and leaves no state except in the membership. So it is
//! idempotent: the client repeats it, at whichever node is the leader by then, until the reply is [`CommandVerdict::Done`]. Commands
//! identify members by number, because the name may belong to another machine by the time a command is repeated.

use crate::raft::NodeId;
use crate::replica::steward::rules::{in_place_of, with_learner, without};
use crate::replica::steward::view::{Applicant, Quorum, View};
use crate::storage::files::membership::{Member, Membership, Plan, Role, VOTERS_MAX};

/// An operator's membership command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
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
pub enum Verdict {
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
pub fn judge(view: &View<'_>, order: &Order) -> Verdict {
    match order {
        Order::Add { id, learns } => add(view, id, *learns),
        Order::Remove { member, accepts_less } => with_member(view, *member, |member| remove(view, member, *accepts_less)),
        Order::Promote(member) => with_member(view, *member, |member| promote(view, member)),
        Order::Replace { member, id } => match (view.successor(*member), view.membership.member(*member)) {
            (Some(new), old) => succeed(view, new, old),
            (None, _) => with_member(view, *member, |old| replace(view, old, if id.is_empty() { &old.id } else { id })),
        },
        Order::Transfer(member) => with_member(view, *member, |member| transfer(view, member)),
    }
}

fn with_member(view: &View<'_>, number: NodeId, judge: impl FnOnce(&Member) -> Verdict) -> Verdict {
    match view.membership.member(number) {
        Some(member) => judge(member),
        None if number.0 <= view.membership.last_number => Verdict::Done(format!("member {} has been removed: {}", number.0, view.describe())),
        None => Verdict::Refused(format!("there is no member {}; see apexkv-client member list", number.0)),
    }
}

fn add(view: &View<'_>, id: &str, learns: bool) -> Verdict {
    match (view.named(id), view.applicant(id)) {
        (Some(old), Some(_)) => other_disk(view, old),
        (Some(member), None) => progress(view, member),
        (None, Some(applicant)) => {
            let plan = if learns { Plan::Stay } else { Plan::VoteIfUseful };
            admit(with_learner(view.membership, applicant, plan, None), applicant)
        }
        (None, None) => absent(view, id),
    }
}

fn admit(next: Option<Membership>, applicant: &Applicant) -> Verdict {
    match next {
        Some(next) => {
            let number = next.last_number;
            Verdict::Change(next, format!("{}: joins as a learner (member {number})", applicant.id))
        }
        None => Verdict::Refused(format!("the membership has no capacity for {}: remove a member first", applicant.id)),
    }
}

fn absent(view: &View<'_>, id: &str) -> Verdict {
    let several = view.applicants.iter().filter(|applicant| applicant.id == id).count() > 1;
    if several {
        return Verdict::Waits(format!("several machines are called {id}: stop all but one"));
    }
    let peers: Vec<&str> = view.membership.members.iter().take(3).map(|member| &*member.address).collect();
    Verdict::Waits(format!("waiting for {id}: start it with an empty data directory and --id {id} --peers {}", peers.join(",")))
}

/// Refuses a node that has the name of a member, but a different data directory.
fn other_disk(view: &View<'_>, old: &Member) -> Verdict {
    let (id, number) = (&old.id, old.number.0);
    let silent = view.contact(old.number).silent_ms / 1000;
    Verdict::Refused(if view.is_silent(old.number) {
        format!("{id} is a member and has been silent for {silent} s. To replace it: apexkv-client member replace {id}")
    } else {
        format!("{id} is already a live member (member {number}): two machines have this name, stop one")
    })
}

fn remove(view: &View<'_>, member: &Member, accepts_less: bool) -> Verdict {
    let next = without(view.membership, member.number);
    let leaves = format!("removing {}", member.id);
    if member.role == Role::Learner {
        return Verdict::Change(next, leaves);
    }
    let (before, after) = (view.quorum_of(view.membership), view.quorum_of(&next));
    if after.voters == 0 {
        return Verdict::Refused(format!("{} is the only voter", member.id));
    }
    if !after.decides() {
        return Verdict::Refused(format!("{} cannot be removed: {}", member.id, missing(view, &next)));
    }
    if after.may_fail() < before.may_fail() && !accepts_less {
        let (voters, left, live) = (before.voters, after.voters, after.live);
        let then = if after.may_fail() == 0 { "none".to_owned() } else { after.may_fail().to_string() };
        let now = before.may_fail();
        return Verdict::Asks(format!(
            "{voters} voters become {left}, with {live} live: afterwards {then} may fail, instead of {now}"
        ));
    }
    if member.number == view.own {
        return hand_over(view, None, format!("{} transfers leadership before it is removed", member.id));
    }
    Verdict::Change(next, leaves)
}

/// Transfers leadership to `to`, or else to the best voter.
fn hand_over(view: &View<'_>, to: Option<&Member>, what: String) -> Verdict {
    let number = to.map(|to| to.number);
    if view.has_successor(number) {
        return Verdict::HandOver(number, what);
    }
    Verdict::Waits(if view.may_hand_over {
        format!("{what}, as soon as {} can lead", to.map_or("another voter", |_| "it"))
    } else {
        "no node has taken over as leader; the leader tries again in a few seconds".to_owned()
    })
}

/// Explains why the membership `next` would have no quorum, and names the remedy.
fn missing(view: &View<'_>, next: &Membership) -> String {
    let quorum = view.quorum_of(next);
    let names = |live: bool| {
        let voters = next.members.iter().filter(|member| member.role == Role::Voter && view.contact(member.number).live == live);
        voters.map(|member| &*member.id).collect::<Vec<_>>().join(", ")
    };
    let (voters, live, needed) = (quorum.voters, quorum.live, quorum.needed());
    let verb = if live == 1 { "is" } else { "are" };
    let named = if live == 0 { String::new() } else { format!(" ({})", names(true)) };
    format!(
        "of the {voters} voters left, {live} {verb} live{named} and {needed} are needed. Bring {} back or replace it first",
        names(false)
    )
}

fn promote(view: &View<'_>, member: &Member) -> Verdict {
    if member.role == Role::Voter || member.plan == Plan::Vote {
        return progress(view, member);
    }
    let mut next = view.membership.clone();
    next.members.iter_mut().filter(|other| other.number == member.number).for_each(|learner| learner.plan = Plan::Vote);
    Verdict::Change(next, format!("{}: becomes a voter as soon as it has caught up", member.id))
}

fn replace(view: &View<'_>, old: &Member, id: &str) -> Verdict {
    let Some(applicant) = view.applicant(id) else {
        return match view.named(id) {
            Some(member) if member.number != old.number => {
                Verdict::Refused(format!("{id} is a member already (member {}): remove it first", member.number.0))
            }
            _ => absent(view, id),
        };
    };
    if id != old.id {
        if let Some(other) = view.named(id) {
            return other_disk(view, other);
        }
        return admit(with_learner(view.membership, applicant, Plan::Vote, Some(old.number)), applicant);
    }
    if view.contact(old.number).live {
        return other_disk(view, old);
    }
    if !view.is_silent(old.number) {
        return Verdict::Waits(format!("waiting until the old disk of {id} has been silent for {} s", view.silent_after_ms / 1000));
    }
    admit(in_place_of(view.membership, applicant, old.number), applicant)
}

/// Reports the progress of a replacement: `new` is replacing `old`, or has replaced it.
fn succeed(view: &View<'_>, new: &Member, old: Option<&Member>) -> Verdict {
    match old {
        Some(old) if new.role == Role::Voter => Verdict::Waits(format!("{} is a voter; removing {}", new.id, old.id)),
        Some(old) if old.id == new.id && !view.is_silent(old.number) => {
            Verdict::Refused(format!("two machines are called {}: stop one, or apexkv-client member remove {}", new.id, new.number.0))
        }
        _ => progress(view, new),
    }
}

fn transfer(view: &View<'_>, member: &Member) -> Verdict {
    let contact = view.contact(member.number);
    match member.role {
        _ if member.number == view.own => Verdict::Done(format!("{} is the leader", member.id)),
        Role::Learner => Verdict::Refused(format!("{} is a learner, so it cannot lead", member.id)),
        Role::Voter if !(contact.live && contact.able) => Verdict::Refused(format!("{} does not respond or cannot lead now", member.id)),
        Role::Voter => hand_over(view, Some(member), format!("transferring leadership to {}", member.id)),
    }
}

/// Reports the progress of a member that was added, promoted, or is replacing another.
fn progress(view: &View<'_>, member: &Member) -> Verdict {
    let (id, contact) = (&member.id, view.contact(member.number));
    if member.role == Role::Voter {
        return Verdict::Done(format!("{id} is a voter: {}", view.describe()));
    }
    let voters = view.membership.config().voters.len();
    let ready = view.is_fit(member.number);
    // If a second learner is waiting for promotion, both will become voters.
    let others = view.membership.members.iter().filter(|other| other.role == Role::Learner && other.plan != Plan::Stay).count() > 1;
    match member.plan {
        _ if view.is_silent(member.number) => Verdict::Waits(format!("{id} has been silent for {} s", contact.silent_ms / 1000)),
        _ if contact.live && contact.caught_up && !ready => {
            Verdict::Waits(format!("{id}: caught up, but its disk is full or has corrupt data; see apexkv-client status"))
        }
        _ if !ready => Verdict::Waits(format!("{id}: learner, catching up (member {}); {} %", member.number.0, contact.percent)),
        Plan::Stay => Verdict::Done(format!("{id} has caught up, and stays a learner")),
        _ if let Some(old) = view.replaced_by(member).filter(|old| view.mending && view.is_silent(old.number)) => Verdict::Waits(format!(
            "{id}: caught up; another node is repairing its log and may need the old disk. \
             To give that disk up: apexkv-client member remove {}",
            old.number.0
        )),
        _ if voters == VOTERS_MAX => Verdict::Done(format!("{id} has caught up, and stays a learner: there are {VOTERS_MAX} voters")),
        Plan::VoteIfUseful if voters % 2 == 1 && member.replaces.is_none() && !others => {
            let (more, fail) = (voters + 1, Quorum { voters, live: voters }.may_fail());
            let why = format!("{more} voters would tolerate no more failures than {voters}, which is {fail}");
            Verdict::Done(format!(
                "{id} has caught up, and stays a learner until a second learner has, too: {why}. \
                 To promote it anyway: apexkv-client member promote {id}"
            ))
        }
        _ => Verdict::Waits(format!("{id}: caught up; being promoted to voter")),
    }
}

impl View<'_> {
    /// Describes the number of voters, and how many may fail.
    pub fn describe(&self) -> String {
        let quorum = self.quorum_of(self.membership);
        let voters = if quorum.voters == 1 { "voter" } else { "voters" };
        match quorum.may_fail() {
            0 => format!("{} {voters}, none may fail", quorum.voters),
            fail => format!("{} {voters}, {fail} may fail", quorum.voters),
        }
    }
}
