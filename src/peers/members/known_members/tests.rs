use super::*;
use crate::peers::wire::handshake::{LinkClass, bare_hello};
use crate::storage::files::identity::{Identity, InitialMember};
use crate::storage::files::membership::Membership;

fn bootstrap_record() -> BootstrapRecord {
    let member = |id: &str, uuid| InitialMember { id: id.to_owned(), uuid };
    BootstrapRecord { cluster: 7, members: vec![member("a:1", 11), member("b:1", 12), member("c:1", 13)] }
}

fn entry(term: u64, index: u64, membership: Arc<Membership>) -> MembershipEntry {
    MembershipEntry { id: EntryId { term, index }, membership }
}

/// Returns `before` without the member `gone`, plus `c:1` on another disk under the next number.
fn changed(before: &Membership, gone: u32, uuid: u128) -> Arc<Membership> {
    let mut next = before.clone();
    next.members.retain(|member| member.number.0 != gone);
    next.last_number += 1;
    let number = NodeId(next.last_number);
    let id = "c:1".to_owned();
    next.members.push(Member {
        number,
        role: Role::Learner,
        plan: Plan::Stay,
        replaces: None,
        uuid,
        address: id.clone(),
        id,
    });
    Arc::new(next)
}

fn hello(id: &str, uuid: u128) -> Hello {
    bare_hello(id, "", Identity { uuid, boot: 1, nonce: 1 }, Vec::new(), LinkClass::Control)
}

#[test]
fn only_a_committed_membership_admits_or_removes() {
    let initial = MembershipEntry::founded(&bootstrap_record());
    let next = entry(2, 9, changed(&initial.membership, 3, 33));
    let mut known_members = KnownMembers { in_force: next.clone(), ..KnownMembers::founded(&bootstrap_record()) };
    assert_eq!(known_members.removal_of(NodeId(3)), None);
    assert_eq!(known_members.invitation_of(&hello("c:1", 33), &bootstrap_record()), None);
    assert_eq!(known_members.members().map(|member| member.number.0).collect::<Vec<_>>(), [1, 2, 4, 3], "links to all");
    assert_eq!(known_members.named("c:1").map(|member| member.number), Some(NodeId(4)));

    known_members.committed = next.clone();
    assert_eq!(known_members.removal_of(NodeId(3)), Some(next.id));
    assert_eq!(known_members.removal_of(NodeId(4)), None);
    assert_eq!(known_members.removal_of(NodeId(5)), None);
    assert_eq!(
        known_members.invitation_of(&hello("c:1", 33), &bootstrap_record()).map(|invitation| invitation.members),
        Some(next)
    );
    assert_eq!(
        known_members.invitation_of(&hello("d:1", 33), &bootstrap_record()),
        None,
        "another id on the same disk"
    );
    assert_eq!(known_members.sender(&hello("c:1", 13)), None, "it has left");
}

#[test]
fn a_node_that_has_seen_other_voters_is_not_the_sole_voter_even_if_its_log_lost_them() {
    let alone = BootstrapRecord { members: bootstrap_record().members[..1].to_vec(), ..bootstrap_record() };
    let lost = entry(2, 9, MembershipEntry::founded(&bootstrap_record()).membership);
    assert!(KnownMembers::founded(&alone).is_sole_voter(NodeId(1)));
    assert!(!KnownMembers::new(&alone, lost).is_sole_voter(NodeId(1)));
}

#[test]
fn a_member_admitted_meanwhile_can_be_asked_but_is_no_voter_until_it_reports_the_membership() {
    let mut known_members = KnownMembers::founded(&bootstrap_record());
    let hello = Hello { number: NodeId(4), ..hello("d:1", 44) };
    known_members.meet(&hello);
    known_members.meet(&hello);
    known_members.meet(&Hello { number: NodeId(2), ..hello.clone() });
    assert_eq!(known_members.members().map(|member| member.number.0).collect::<Vec<_>>(), [1, 2, 3, 4]);
    assert_eq!(known_members.sender(&hello).map(|member| member.uuid), Some(44));
    assert_eq!(known_members.newest().membership.config().voters.len(), 3);
    // It replaced the second member, and has since been replaced itself.
    let members = changed(&changed(&MembershipEntry::founded(&bootstrap_record()).membership, 2, 44), 4, 55);
    known_members.learn(entry(2, 9, members));
    assert_eq!(known_members.members().map(|member| member.number.0).collect::<Vec<_>>(), [1, 3, 5]);
}

#[test]
fn a_membership_of_another_log_counts_until_the_own_log_proves_that_it_was_lost() {
    let initial = MembershipEntry::founded(&bootstrap_record());
    let told = entry(3, 20, changed(&initial.membership, 2, 33));
    let known = |commit| {
        let position = Position { commit, members: Some(initial.clone()), ..Position::default() };
        let known_members = KnownMembers::of(&bootstrap_record(), &position, &told);
        known_members.members().map(|member| member.number.0).collect::<Vec<_>>()
    };
    assert_eq!(known(19), [1, 3, 4, 2]);
    assert_eq!(known(20), [1, 2, 3]);
}

#[test]
fn a_starting_node_knows_the_disk_that_has_replaced_an_initial_member() {
    let initial = MembershipEntry::founded(&bootstrap_record());
    let seen = entry(2, 9, changed(&initial.membership, 3, 33));
    let starting = Position { commit: 20, ..Position::default() };
    let known_members = KnownMembers::of(&bootstrap_record(), &starting, &seen);
    assert_eq!(known_members.named("c:1").map(|member| member.uuid), Some(33));
}
