//! Tests of the controller's rules and commands: a table of cases, and every combination of dead, live and ready
//! members.

mod leading;
mod upgrade;

use super::commands::{CommandVerdict, MembershipCommand, judge};
use super::rules::{ControllerAction, next_step};
use super::view::{ClusterView, JoinMode, JoinRequest, MemberHealth};
use crate::raft::NodeId;
use crate::storage::files::membership::{Member, Membership, Plan, Role};
use std::collections::BTreeMap;

/// A cluster as its leader sees it, and the changes that follow.
#[derive(Clone, Debug)]
struct Scenario {
    membership: Membership,
    own: NodeId,
    health: BTreeMap<NodeId, MemberHealth>,
    join_requests: Vec<JoinRequest>,
    replace_after_ms: Option<u64>,
    repairing: bool,
    may_hand_over: bool,
    addresses: Vec<(NodeId, String)>,
}

const LIVE: MemberHealth = MemberHealth { silent_ms: 0, live: true, able: true, caught_up: true, percent: 100 };
const BEHIND: MemberHealth = MemberHealth { silent_ms: 0, live: true, able: true, caught_up: false, percent: 50 };
const DEAD: MemberHealth = MemberHealth { silent_ms: 60_000, live: false, able: false, caught_up: false, percent: 50 };

impl Scenario {
    /// Voters 1 to `voters`; member 1 leads.
    fn new(voters: u32) -> Scenario {
        let members: Vec<Member> = (1..=voters).map(|number| member(number, Role::Voter, Plan::Stay, None)).collect();
        let contacts = members.iter().map(|member| (member.number, LIVE)).collect();
        let membership = Membership { level: 1, last_number: voters, members };
        Scenario {
            membership,
            own: NodeId(1),
            health: contacts,
            join_requests: Vec::new(),
            replace_after_ms: Some(30_000),
            repairing: false,
            may_hand_over: true,
            addresses: Vec::new(),
        }
    }

    fn learner(mut self, number: u32, plan: Plan, replaces: Option<u32>) -> Scenario {
        self.membership.last_number = number;
        self.membership.members.push(member(number, Role::Learner, plan, replaces));
        self.health.insert(NodeId(number), LIVE);
        self
    }

    fn with(mut self, number: u32, contact: MemberHealth) -> Scenario {
        self.health.insert(NodeId(number), contact);
        self
    }

    fn joining(mut self, name: u32, mode: JoinMode) -> Scenario {
        let id = format!("n{name}:8001");
        let uuid = 1000 + self.join_requests.len() as u128;
        self.join_requests.push(JoinRequest { uuid, address: id.clone(), id, wish: mode });
        self
    }

    fn view(&self) -> ClusterView<'_> {
        ClusterView {
            membership: &self.membership,
            own: self.own,
            contacts: &self.health,
            applicants: &self.join_requests,
            silent_after_ms: 3000,
            replace_after_ms: self.replace_after_ms,
            mending: self.repairing,
            may_hand_over: self.may_hand_over,
            addresses: &self.addresses,
        }
    }

    /// The next leader if this one leaves.
    fn successor(&self) -> NodeId {
        let voters = self.membership.config().voters;
        voters.into_iter().rev().find(|voter| *voter != self.own && self.health[voter].live).expect("a successor")
    }

    /// Runs the controller until it is done, and returns its steps. For example, `-3 4` means: remove member 3, promote
    /// member 4.
    fn steps(&self) -> String {
        let mut scene = self.clone();
        let mut steps = Vec::new();
        while let Some(step) = next_step(&scene.view()) {
            assert!(steps.len() < 20, "{steps:?}");
            match step {
                ControllerAction::HandOver => {
                    scene.own = scene.successor();
                    steps.push(format!("lead={}", scene.own.0));
                }
                ControllerAction::Change(next) => {
                    steps.push(difference(&scene.membership, &next));
                    for member in &next.members {
                        scene.health.entry(member.number).or_insert(LIVE);
                    }
                    scene.membership = next;
                }
            }
        }
        steps.join(" ")
    }

    fn evaluate(&self, command: &MembershipCommand) -> String {
        match judge(&self.view(), command) {
            CommandVerdict::Done(text) => format!("done: {text}"),
            CommandVerdict::Waits(text) => format!("waits: {text}"),
            CommandVerdict::Asks(text) => format!("asks: {text}"),
            CommandVerdict::Refused(text) => format!("refused: {text}"),
            CommandVerdict::Busy(text) => format!("busy: {text}"),
            CommandVerdict::Change(next, _) => difference(&self.membership, &next),
            CommandVerdict::HandOver(to, _) => format!("lead={}", to.map_or(0, |to| to.0)),
        }
    }
}

fn member(number: u32, role: Role, plan: Plan, replaces: Option<u32>) -> Member {
    // A replacement has the name of the old member, except in a planned move to another machine.
    let name = if plan == Plan::Vote { number } else { replaces.unwrap_or(number) };
    let id = format!("n{name}:8001");
    Member {
        number: NodeId(number),
        role,
        plan,
        replaces: replaces.map(NodeId),
        uuid: number.into(),
        address: id.clone(),
        id,
    }
}

/// Describes a change: `-3` for a removed member, `+4` for a new learner, `+4/3` for one that replaces 3, and `4` for a
/// promotion.
fn difference(before: &Membership, after: &Membership) -> String {
    let left =
        before.members.iter().filter(|old| after.member(old.number).is_none()).map(|old| format!("-{}", old.number.0));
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
        ("nothing to do", Scenario::new(3), ""),
        ("a dead member stays without a replacement", Scenario::new(3).with(3, DEAD), ""),
        ("five machines stop in turn", Scenario::new(5).with(3, DEAD).with(4, DEAD), ""),
        // Automatic replacement.
        (
            "dead, and an empty machine in its place",
            Scenario::new(3).with(3, DEAD).joining(3, JoinMode::Wait),
            "+4/3 -3 4",
        ),
        ("the old disk is heard", Scenario::new(3).joining(3, JoinMode::Wait), ""),
        (
            "it is not silent for long",
            Scenario::new(3).with(3, MemberHealth { silent_ms: 29_000, ..DEAD }).joining(3, JoinMode::Wait),
            "",
        ),
        (
            "two machines ask to join",
            Scenario::new(3).with(3, DEAD).joining(3, JoinMode::Wait).joining(3, JoinMode::Wait),
            "",
        ),
        (
            "… while a log is being repaired",
            Scenario { repairing: true, ..Scenario::new(3).with(3, DEAD).joining(3, JoinMode::Wait) },
            "+4/3",
        ),
        (
            "… which a learner may have",
            Scenario {
                repairing: true,
                ..Scenario::new(3).learner(4, VoteIfUseful, None).with(4, DEAD).joining(4, JoinMode::Wait)
            },
            "",
        ),
        (
            "only by command",
            Scenario { replace_after_ms: None, ..Scenario::new(3).with(3, DEAD).joining(3, JoinMode::Join) },
            "",
        ),
        ("five voters, two dead", Scenario::new(5).with(4, DEAD).with(5, DEAD).joining(4, JoinMode::Wait), "+6/4 -4 6"),
        (
            "both at once",
            Scenario::new(5).with(4, DEAD).with(5, DEAD).joining(4, JoinMode::Wait).joining(5, JoinMode::Wait),
            "+6/4 -4 6 +7/5 -5 7",
        ),
        (
            "the disk is lost again on the way",
            Scenario::new(3).with(3, DEAD).learner(4, VoteIfUseful, Some(3)).with(4, DEAD).joining(3, JoinMode::Wait),
            "-4+5/3 -3 5",
        ),
        // The swap.
        ("the old disk comes back before the swap", Scenario::new(3).learner(4, VoteIfUseful, Some(3)), ""),
        ("… and the new machine is gone", Scenario::new(3).learner(4, VoteIfUseful, Some(3)).with(4, DEAD), "-4"),
        (
            "its disk is full",
            Scenario::new(3)
                .with(3, DEAD)
                .learner(4, VoteIfUseful, Some(3))
                .with(4, MemberHealth { able: false, ..LIVE }),
            "",
        ),
        (
            "the replacement is behind",
            Scenario::new(3).with(3, DEAD).learner(4, VoteIfUseful, Some(3)).with(4, BEHIND),
            "",
        ),
        ("a new leader after the first half", Scenario::new(2).learner(4, VoteIfUseful, Some(3)), "4"),
        (
            "… while another learner waits",
            Scenario::new(2).learner(4, VoteIfUseful, None).learner(5, VoteIfUseful, Some(3)),
            "5",
        ),
        // A planned move.
        ("a live member moves", Scenario::new(3).learner(4, Vote, Some(3)), "4 -3"),
        ("the leader moves", Scenario::new(3).learner(4, Vote, Some(1)), "4 lead=4 -1"),
        (
            "… and no node takes over as leader: the other changes continue",
            Scenario { may_hand_over: false, ..Scenario::new(3).learner(4, Vote, Some(1)).joining(5, JoinMode::Join) },
            "4 +5 5",
        ),
        ("the only voter moves", Scenario::new(1).learner(2, Vote, Some(1)), "2 lead=2 -1"),
        ("one of four moves", Scenario::new(4).learner(5, Vote, Some(4)), "5 -4"),
        ("one of nine moves", Scenario::new(9).learner(10, Vote, Some(9)), "-9 10"),
        ("the leader of nine moves", Scenario::new(9).learner(10, Vote, Some(1)), "lead=9 -1 10"),
        ("a move while another is dead", Scenario::new(3).with(2, DEAD).learner(4, Vote, Some(3)), "4 -3"),
        ("the moved member dies on the way", Scenario::new(3).with(3, DEAD).learner(4, Vote, Some(3)), "-3 4"),
        (
            "a learner is added even without a quorum",
            Scenario::new(3).with(2, DEAD).with(3, DEAD).joining(3, JoinMode::Wait),
            "+4/3",
        ),
        // Growing.
        ("1 to 2", Scenario::new(1).learner(2, VoteIfUseful, None), ""),
        ("1 to 3", Scenario::new(1).learner(2, VoteIfUseful, None).learner(3, VoteIfUseful, None), "2 3"),
        (
            "… one is behind",
            Scenario::new(1).learner(2, VoteIfUseful, None).learner(3, VoteIfUseful, None).with(3, BEHIND),
            "",
        ),
        ("an operator insists", Scenario::new(1).learner(2, Vote, None), "2"),
        ("a learner that stays one", Scenario::new(2).learner(3, Stay, None), ""),
        ("2 to 3", Scenario::new(2).learner(3, VoteIfUseful, None), "3"),
        (
            "a member at another address",
            Scenario { addresses: vec![(NodeId(3), "elsewhere:1".to_owned())], ..Scenario::new(3) },
            "3@elsewhere:1",
        ),
        ("at most nine voters", Scenario::new(9).learner(10, Vote, None), ""),
        (
            "nodes that join by themselves",
            Scenario::new(1).joining(2, JoinMode::Join).joining(3, JoinMode::Join),
            "+2 +3 2 3",
        ),
        (
            "one that wants to learn, and one that waits",
            Scenario::new(1).joining(2, JoinMode::Learn).joining(3, JoinMode::Wait),
            "+2",
        ),
    ];
    for (what, scene, steps) in cases {
        assert_eq!(scene.steps(), steps, "{what}");
    }
}

/// For all combinations of dead and live voters and ready learners, the cluster keeps its quorum and no step lowers its
/// fault tolerance.
#[test]
fn no_step_of_any_cluster_costs_tolerance() {
    let mut steps = 0;
    for voters in 1..=9_u32 {
        for dead in 0..1_u32 << (voters - 1) {
            let mut scene = Scenario::new(voters);
            for voter in 2..=voters {
                if dead & 1 << (voter - 2) != 0 {
                    scene = scene.with(voter, DEAD).joining(voter, JoinMode::Wait);
                }
            }
            for (plan, replaces) in [(Plan::VoteIfUseful, None), (Plan::Vote, Some(1)), (Plan::Vote, Some(voters))] {
                let mut scene = scene.clone().learner(voters + 1, plan, replaces).joining(20, JoinMode::Join);
                let before = scene.view().quorum_of(&scene.membership);
                if !before.decides() {
                    // It has no leader.
                    continue;
                }
                let mut tolerated = before.may_fail();
                while let Some(step) = next_step(&scene.view()) {
                    let ControllerAction::Change(next) = step else {
                        scene.own = scene.successor();
                        continue;
                    };
                    let quorum = scene.view().quorum_of(&next);
                    let minimum = if plan == Plan::Vote { tolerated.saturating_sub(1) } else { tolerated };
                    assert!(quorum.decides() && quorum.may_fail() >= minimum, "{scene:?} becomes {next:?}");
                    assert_eq!(next.fault(), None, "{next:?}");
                    assert!(
                        next.config().voters.len().abs_diff(scene.membership.config().voters.len()) <= 1,
                        "{next:?}"
                    );
                    assert!(next.member(scene.own).is_some_and(|own| own.role == Role::Voter), "the leader leaves");
                    for member in &next.members {
                        scene.health.entry(member.number).or_insert(LIVE);
                    }
                    // A planned move may cost tolerance between its halves, never in the end.
                    tolerated = tolerated.max(quorum.may_fail().min(before.may_fail()));
                    scene.membership = next;
                    steps += 1;
                }
                assert!(scene.view().quorum_of(&scene.membership).may_fail() >= before.may_fail(), "{scene:?}");
                let dead = scene.membership.members.iter().filter(|member| !scene.health[&member.number].live).count();
                assert_eq!(dead, 0, "every dead member is replaced in the end: {scene:?}");
            }
        }
    }
    assert!(steps > 1000, "{steps}");
}

#[test]
fn commands_are_executed_or_refused_with_a_remedy() {
    let add = |name: u32| MembershipCommand::Add { id: format!("n{name}:8001"), learns: false };
    let remove = |member| MembershipCommand::Remove { member: NodeId(member), accepts_less: false };
    let replace = |member, name: &str| MembershipCommand::Replace { member: NodeId(member), id: name.to_owned() };
    let cases = [
        (
            Scenario::new(3),
            add(4),
            "waits: waiting for n4:8001: start it with an empty data directory and --id n4:8001 --peers \
             n1:8001,n2:8001,n3:8001",
        ),
        (Scenario::new(3).joining(4, JoinMode::Wait), add(4), "+4"),
        (Scenario::new(3), add(3), "done: n3:8001 is a voter: 3 voters, 1 may fail (at most)"),
        (
            Scenario::new(3).joining(3, JoinMode::Wait),
            add(3),
            "refused: n3:8001 is already a live member (member 3): two machines have this name, stop one",
        ),
        (
            Scenario::new(1).learner(2, Plan::VoteIfUseful, None),
            add(2),
            "done: n2:8001 has caught up, and stays a learner until a second learner has, too: 2 voters would tolerate \
             no more failures than 1, which is 0. To promote it anyway: apexkv-client member promote n2:8001",
        ),
        (Scenario::new(1).learner(2, Plan::VoteIfUseful, None), MembershipCommand::Promote(NodeId(2)), "2!"),
        (
            Scenario::new(3),
            remove(3),
            "asks: 3 voters become 2, with 2 live: afterwards none may fail, instead of 1 (at most)",
        ),
        (Scenario::new(3), MembershipCommand::Remove { member: NodeId(3), accepts_less: true }, "-3"),
        (Scenario::new(4), remove(1), "lead=0"),
        (Scenario::new(3).with(3, DEAD), remove(3), "-3"),
        (
            Scenario::new(3).with(3, DEAD),
            remove(2),
            "refused: n2:8001 cannot be removed: of the 2 voters left, 1 is live (n1:8001) and 2 are needed. \
             Bring n3:8001 back or replace it first",
        ),
        (Scenario::new(1), remove(1), "refused: n1:8001 is the only voter"),
        (
            Scenario { membership: Membership { last_number: 7, ..Scenario::new(3).membership }, ..Scenario::new(3) },
            remove(7),
            "done: member 7 has been removed: 3 voters, 1 may fail (at most)",
        ),
        // The reply was lost, and meanwhile another machine has taken the name.
        (
            Scenario::new(2).learner(4, Plan::VoteIfUseful, Some(3)),
            remove(3),
            "done: member 3 has been removed: 2 voters, none may fail",
        ),
        (Scenario::new(3), remove(7), "refused: there is no member 7; see apexkv-client member list"),
        (
            Scenario::new(3).with(3, MemberHealth { silent_ms: 4000, ..DEAD }).joining(3, JoinMode::Wait),
            replace(3, ""),
            "+4/3",
        ),
        (
            Scenario::new(3).joining(3, JoinMode::Wait),
            replace(3, ""),
            "refused: n3:8001 is already a live member (member 3): two machines have this name, stop one",
        ),
        (
            Scenario::new(3).with(3, MemberHealth { silent_ms: 400, ..DEAD }).joining(3, JoinMode::Wait),
            replace(3, ""),
            "waits: waiting until the old disk of n3:8001 has been silent for 3 s",
        ),
        (Scenario::new(3).joining(5, JoinMode::Wait), replace(3, "n5:8001"), "+4/3"),
        (Scenario::new(3), replace(3, "n2:8001"), "refused: n2:8001 is a member already (member 2): remove it first"),
        (Scenario::new(3), MembershipCommand::Transfer(NodeId(2)), "lead=2"),
        (Scenario::new(3), MembershipCommand::Transfer(NodeId(1)), "done: n1:8001 is the leader"),
        (
            Scenario::new(3).with(2, DEAD),
            MembershipCommand::Transfer(NodeId(2)),
            "refused: n2:8001 does not respond or cannot lead now",
        ),
        (
            Scenario::new(3).with(2, BEHIND),
            MembershipCommand::Transfer(NodeId(2)),
            "waits: transferring leadership to n2:8001, as soon as it can lead",
        ),
        (
            Scenario { repairing: true, ..Scenario::new(3).with(3, DEAD).learner(4, Plan::VoteIfUseful, Some(3)) },
            replace(3, ""),
            "waits: n3:8001: caught up; another node is repairing its log and may need the old disk. \
             To give that disk up: apexkv-client member remove 3",
        ),
    ];
    for (scene, command, expected) in cases {
        assert_eq!(scene.evaluate(&command), expected, "{command:?}");
    }
}
