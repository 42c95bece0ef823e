//! Tests of the controller's rules and commands: a table of cases, and every combination of dead, live and ready members.

use super::orders::{Order, Verdict, judge};
use super::rules::{Step, next_step};
use super::view::{Applicant, Contact, View, Wish};
use crate::raft::NodeId;
use crate::storage::files::membership::{Member, Membership, Plan, Role};
use std::collections::BTreeMap;

/// A cluster as its leader sees it, and the changes that follow.
#[derive(Clone, Debug)]
struct Scene {
    membership: Membership,
    own: NodeId,
    contacts: BTreeMap<NodeId, Contact>,
    applicants: Vec<Applicant>,
    replace_after_ms: Option<u64>,
    mending: bool,
    may_hand_over: bool,
    addresses: Vec<(NodeId, String)>,
}

const LIVE: Contact = Contact { silent_ms: 0, live: true, able: true, caught_up: true, percent: 100 };
const BEHIND: Contact = Contact { silent_ms: 0, live: true, able: true, caught_up: false, percent: 50 };
const DEAD: Contact = Contact { silent_ms: 60_000, live: false, able: false, caught_up: false, percent: 50 };

impl Scene {
    /// Voters 1 to `voters`; member 1 leads.
    fn new(voters: u32) -> Scene {
        let members: Vec<Member> = (1..=voters).map(|number| member(number, Role::Voter, Plan::Stay, None)).collect();
        let contacts = members.iter().map(|member| (member.number, LIVE)).collect();
        let membership = Membership { level: 1, last_number: voters, members };
        Scene {
            membership,
            own: NodeId(1),
            contacts,
            applicants: Vec::new(),
            replace_after_ms: Some(30_000),
            mending: false,
            may_hand_over: true,
            addresses: Vec::new(),
        }
    }

    fn learner(mut self, number: u32, plan: Plan, replaces: Option<u32>) -> Scene {
        self.membership.last_number = number;
        self.membership.members.push(member(number, Role::Learner, plan, replaces));
        self.contacts.insert(NodeId(number), LIVE);
        self
    }

    fn with(mut self, number: u32, contact: Contact) -> Scene {
        self.contacts.insert(NodeId(number), contact);
        self
    }

    fn applicant(mut self, name: u32, wish: Wish) -> Scene {
        let (id, uuid) = (format!("n{name}:8001"), 1000 + self.applicants.len() as u128);
        self.applicants.push(Applicant { uuid, address: id.clone(), id, wish });
        self
    }

    fn view(&self) -> View<'_> {
        View {
            membership: &self.membership,
            own: self.own,
            contacts: &self.contacts,
            applicants: &self.applicants,
            silent_after_ms: 3000,
            replace_after_ms: self.replace_after_ms,
            mending: self.mending,
            may_hand_over: self.may_hand_over,
            addresses: &self.addresses,
        }
    }

    /// The next leader if this one leaves.
    fn successor(&self) -> NodeId {
        let voters = self.membership.config().voters;
        voters.into_iter().rev().find(|voter| *voter != self.own && self.contacts[voter].live).expect("a successor")
    }

    /// Runs the controller until it is done, and returns its steps. For example, `-3 4` means: remove member 3, promote member 4.
    fn steps(&self) -> String {
        let (mut scene, mut steps) = (self.clone(), Vec::new());
        while let Some(step) = next_step(&scene.view()) {
            assert!(steps.len() < 20, "{steps:?}");
            match step {
                Step::HandOver => {
                    scene.own = scene.successor();
                    steps.push(format!("lead={}", scene.own.0));
                }
                Step::Change(next) => {
                    steps.push(difference(&scene.membership, &next));
                    for member in &next.members {
                        scene.contacts.entry(member.number).or_insert(LIVE);
                    }
                    scene.membership = next;
                }
            }
        }
        steps.join(" ")
    }

    fn judge(&self, order: &Order) -> String {
        match judge(&self.view(), order) {
            Verdict::Done(text) => format!("done: {text}"),
            Verdict::Waits(text) => format!("waits: {text}"),
            Verdict::Asks(text) => format!("asks: {text}"),
            Verdict::Refused(text) => format!("refused: {text}"),
            Verdict::Busy(text) => format!("busy: {text}"),
            Verdict::Change(next, _) => difference(&self.membership, &next),
            Verdict::HandOver(to, _) => format!("lead={}", to.map_or(0, |to| to.0)),
        }
    }
}

fn member(number: u32, role: Role, plan: Plan, replaces: Option<u32>) -> Member {
    // A replacement has the name of the old member, except in a planned move to another machine.
    let id = format!("n{}:8001", replaces.filter(|_| plan != Plan::Vote).unwrap_or(number));
    Member { number: NodeId(number), role, plan, replaces: replaces.map(NodeId), uuid: number.into(), address: id.clone(), id }
}

/// Describes a change: `-3` for a removed member, `+4` for a new learner, `+4/3` for one that replaces 3, and `4` for a promotion.
fn difference(before: &Membership, after: &Membership) -> String {
    let left = before.members.iter().filter(|old| after.member(old.number).is_none()).map(|old| format!("-{}", old.number.0));
    let changed = after.members.iter().filter_map(|new| match before.member(new.number) {
        None => Some(format!("+{}{}", new.number.0, new.replaces.map_or(String::new(), |old| format!("/{}", old.0)))),
        Some(old) if old.role != new.role => Some(new.number.0.to_string()),
        Some(old) if old.plan != new.plan => Some(format!("{}!", new.number.0)),
        Some(old) if old.address != new.address => Some(format!("{}@{}", new.number.0, new.address)),
        Some(_) => None,
    });
    left.chain(changed).collect::<Vec<_>>().join("")
}

#[test]
fn the_table_of_cases() {
    use Plan::{Stay, Vote, VoteIfUseful};
    let cases = [
        ("nothing to do", Scene::new(3), ""),
        ("a dead member stays without a replacement", Scene::new(3).with(3, DEAD), ""),
        ("five machines stop in turn", Scene::new(5).with(3, DEAD).with(4, DEAD), ""),
        // Automatic replacement.
        ("dead, and an empty machine in its place", Scene::new(3).with(3, DEAD).applicant(3, Wish::Wait), "+4/3 -3 4"),
        ("the old disk is heard", Scene::new(3).applicant(3, Wish::Wait), ""),
        ("it is not silent for long", Scene::new(3).with(3, Contact { silent_ms: 29_000, ..DEAD }).applicant(3, Wish::Wait), ""),
        ("two machines ask to join", Scene::new(3).with(3, DEAD).applicant(3, Wish::Wait).applicant(3, Wish::Wait), ""),
        ("… while a log is being repaired", Scene { mending: true, ..Scene::new(3).with(3, DEAD).applicant(3, Wish::Wait) }, "+4/3"),
        (
            "… which a learner may have",
            Scene { mending: true, ..Scene::new(3).learner(4, VoteIfUseful, None).with(4, DEAD).applicant(4, Wish::Wait) },
            "",
        ),
        ("only by command", Scene { replace_after_ms: None, ..Scene::new(3).with(3, DEAD).applicant(3, Wish::Join) }, ""),
        ("five voters, two dead", Scene::new(5).with(4, DEAD).with(5, DEAD).applicant(4, Wish::Wait), "+6/4 -4 6"),
        (
            "both at once",
            Scene::new(5).with(4, DEAD).with(5, DEAD).applicant(4, Wish::Wait).applicant(5, Wish::Wait),
            "+6/4 -4 6 +7/5 -5 7",
        ),
        (
            "the disk is lost again on the way",
            Scene::new(3).with(3, DEAD).learner(4, VoteIfUseful, Some(3)).with(4, DEAD).applicant(3, Wish::Wait),
            "-4+5/3 -3 5",
        ),
        // The swap.
        ("the old disk comes back before the swap", Scene::new(3).learner(4, VoteIfUseful, Some(3)), ""),
        ("… and the new machine is gone", Scene::new(3).learner(4, VoteIfUseful, Some(3)).with(4, DEAD), "-4"),
        ("its disk is full", Scene::new(3).with(3, DEAD).learner(4, VoteIfUseful, Some(3)).with(4, Contact { able: false, ..LIVE }), ""),
        ("the replacement is behind", Scene::new(3).with(3, DEAD).learner(4, VoteIfUseful, Some(3)).with(4, BEHIND), ""),
        ("a new leader after the first half", Scene::new(2).learner(4, VoteIfUseful, Some(3)), "4"),
        ("… while another learner waits", Scene::new(2).learner(4, VoteIfUseful, None).learner(5, VoteIfUseful, Some(3)), "5"),
        // A planned move.
        ("a live member moves", Scene::new(3).learner(4, Vote, Some(3)), "4 -3"),
        ("the leader moves", Scene::new(3).learner(4, Vote, Some(1)), "4 lead=4 -1"),
        (
            "… and no node takes over as leader: the other changes continue",
            Scene { may_hand_over: false, ..Scene::new(3).learner(4, Vote, Some(1)).applicant(5, Wish::Join) },
            "4 +5 5",
        ),
        ("the only voter moves", Scene::new(1).learner(2, Vote, Some(1)), "2 lead=2 -1"),
        ("one of four moves", Scene::new(4).learner(5, Vote, Some(4)), "5 -4"),
        ("one of nine moves", Scene::new(9).learner(10, Vote, Some(9)), "-9 10"),
        ("the leader of nine moves", Scene::new(9).learner(10, Vote, Some(1)), "lead=9 -1 10"),
        ("a move while another is dead", Scene::new(3).with(2, DEAD).learner(4, Vote, Some(3)), "4 -3"),
        ("the moved member dies on the way", Scene::new(3).with(3, DEAD).learner(4, Vote, Some(3)), "-3 4"),
        ("a learner is added even without a quorum", Scene::new(3).with(2, DEAD).with(3, DEAD).applicant(3, Wish::Wait), "+4/3"),
        // Growing.
        ("1 to 2", Scene::new(1).learner(2, VoteIfUseful, None), ""),
        ("1 to 3", Scene::new(1).learner(2, VoteIfUseful, None).learner(3, VoteIfUseful, None), "2 3"),
        ("… one is behind", Scene::new(1).learner(2, VoteIfUseful, None).learner(3, VoteIfUseful, None).with(3, BEHIND), ""),
        ("an operator insists", Scene::new(1).learner(2, Vote, None), "2"),
        ("a learner that stays one", Scene::new(2).learner(3, Stay, None), ""),
        ("2 to 3", Scene::new(2).learner(3, VoteIfUseful, None), "3"),
        ("a member at another address", Scene { addresses: vec![(NodeId(3), "elsewhere:1".to_owned())], ..Scene::new(3) }, "3@elsewhere:1"),
        ("at most nine voters", Scene::new(9).learner(10, Vote, None), ""),
        ("nodes that join by themselves", Scene::new(1).applicant(2, Wish::Join).applicant(3, Wish::Join), "+2 +3 2 3"),
        ("one that wants to learn, and one that waits", Scene::new(1).applicant(2, Wish::Learn).applicant(3, Wish::Wait), "+2"),
    ];
    for (what, scene, steps) in cases {
        assert_eq!(scene.steps(), steps, "{what}");
    }
}

/// For all combinations of dead and live voters and ready learners, the cluster keeps its quorum and no step lowers its fault tolerance.
#[test]
fn no_step_of_any_cluster_costs_tolerance() {
    let mut steps = 0;
    for voters in 1..=9_u32 {
        for dead in 0..1_u32 << (voters - 1) {
            let mut scene = Scene::new(voters);
            for voter in 2..=voters {
                if dead & 1 << (voter - 2) != 0 {
                    scene = scene.with(voter, DEAD).applicant(voter, Wish::Wait);
                }
            }
            for (plan, replaces) in [(Plan::VoteIfUseful, None), (Plan::Vote, Some(1)), (Plan::Vote, Some(voters))] {
                let mut scene = scene.clone().learner(voters + 1, plan, replaces).applicant(20, Wish::Join);
                let before = scene.view().quorum_of(&scene.membership);
                if !before.decides() {
                    // It has no leader.
                    continue;
                }
                let mut tolerated = before.may_fail();
                while let Some(step) = next_step(&scene.view()) {
                    let Step::Change(next) = step else {
                        scene.own = scene.successor();
                        continue;
                    };
                    let quorum = scene.view().quorum_of(&next);
                    let least = if plan == Plan::Vote { tolerated.saturating_sub(1) } else { tolerated };
                    assert!(quorum.decides() && quorum.may_fail() >= least, "{scene:?} becomes {next:?}");
                    assert_eq!(next.fault(), None, "{next:?}");
                    assert!(next.config().voters.len().abs_diff(scene.membership.config().voters.len()) <= 1, "{next:?}");
                    assert!(next.member(scene.own).is_some_and(|own| own.role == Role::Voter), "the leader leaves");
                    for member in &next.members {
                        scene.contacts.entry(member.number).or_insert(LIVE);
                    }
                    // A planned move may cost tolerance between its halves, never in the end.
                    (scene.membership, tolerated, steps) = (next, tolerated.max(quorum.may_fail().min(before.may_fail())), steps + 1);
                }
                assert!(scene.view().quorum_of(&scene.membership).may_fail() >= before.may_fail(), "{scene:?}");
                let dead = scene.membership.members.iter().filter(|member| !scene.contacts[&member.number].live).count();
                assert_eq!(dead, 0, "every dead member is replaced in the end: {scene:?}");
            }
        }
    }
    assert!(steps > 1000, "{steps}");
}

#[test]
fn orders_are_carried_out_or_refused_with_a_remedy() {
    let add = |name: u32| Order::Add { id: format!("n{name}:8001"), learns: false };
    let remove = |member| Order::Remove { member: NodeId(member), accepts_less: false };
    let replace = |member, name: &str| Order::Replace { member: NodeId(member), id: name.to_owned() };
    let cases = [
        (
            Scene::new(3),
            add(4),
            "waits: waiting for n4:8001: start it with an empty data directory and --id n4:8001 --peers n1:8001,n2:8001,n3:8001",
        ),
        (Scene::new(3).applicant(4, Wish::Wait), add(4), "+4"),
        (Scene::new(3), add(3), "done: n3:8001 is a voter: 3 voters, 1 may fail"),
        (
            Scene::new(3).applicant(3, Wish::Wait),
            add(3),
            "refused: n3:8001 is already a live member (member 3): two machines have this name, stop one",
        ),
        (
            Scene::new(1).learner(2, Plan::VoteIfUseful, None),
            add(2),
            "done: n2:8001 has caught up, and stays a learner until a second learner has, too: 2 voters would tolerate no more failures \
             than 1, which is 0. To promote it anyway: apexkv-client member promote n2:8001",
        ),
        (Scene::new(1).learner(2, Plan::VoteIfUseful, None), Order::Promote(NodeId(2)), "2!"),
        (Scene::new(3), remove(3), "asks: 3 voters become 2, with 2 live: afterwards none may fail, instead of 1"),
        (Scene::new(3), Order::Remove { member: NodeId(3), accepts_less: true }, "-3"),
        (Scene::new(4), remove(1), "lead=0"),
        (Scene::new(3).with(3, DEAD), remove(3), "-3"),
        (
            Scene::new(3).with(3, DEAD),
            remove(2),
            "refused: n2:8001 cannot be removed: of the 2 voters left, 1 is live (n1:8001) and 2 are needed. \
             Bring n3:8001 back or replace it first",
        ),
        (Scene::new(1), remove(1), "refused: n1:8001 is the only voter"),
        (
            Scene { membership: Membership { last_number: 7, ..Scene::new(3).membership }, ..Scene::new(3) },
            remove(7),
            "done: member 7 has been removed: 3 voters, 1 may fail",
        ),
        // The reply was lost, and meanwhile another machine has taken the name.
        (Scene::new(2).learner(4, Plan::VoteIfUseful, Some(3)), remove(3), "done: member 3 has been removed: 2 voters, none may fail"),
        (Scene::new(3), remove(7), "refused: there is no member 7; see apexkv-client member list"),
        (Scene::new(3).with(3, Contact { silent_ms: 4000, ..DEAD }).applicant(3, Wish::Wait), replace(3, ""), "+4/3"),
        (
            Scene::new(3).applicant(3, Wish::Wait),
            replace(3, ""),
            "refused: n3:8001 is already a live member (member 3): two machines have this name, stop one",
        ),
        (
            Scene::new(3).with(3, Contact { silent_ms: 400, ..DEAD }).applicant(3, Wish::Wait),
            replace(3, ""),
            "waits: waiting until the old disk of n3:8001 has been silent for 3 s",
        ),
        (Scene::new(3).applicant(5, Wish::Wait), replace(3, "n5:8001"), "+4/3"),
        (Scene::new(3), replace(3, "n2:8001"), "refused: n2:8001 is a member already (member 2): remove it first"),
        (Scene::new(3), Order::Transfer(NodeId(2)), "lead=2"),
        (Scene::new(3), Order::Transfer(NodeId(1)), "done: n1:8001 is the leader"),
        (Scene::new(3).with(2, DEAD), Order::Transfer(NodeId(2)), "refused: n2:8001 does not respond or cannot lead now"),
        (Scene::new(3).with(2, BEHIND), Order::Transfer(NodeId(2)), "waits: transferring leadership to n2:8001, as soon as it can lead"),
        (
            Scene { mending: true, ..Scene::new(3).with(3, DEAD).learner(4, Plan::VoteIfUseful, Some(3)) },
            replace(3, ""),
            "waits: n3:8001: caught up; another node is repairing its log and may need the old disk. \
             To give that disk up: apexkv-client member remove 3",
        ),
    ];
    for (scene, order, expected) in cases {
        assert_eq!(scene.judge(&order), expected, "{order:?}");
    }
}
