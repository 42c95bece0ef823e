use super::*;

fn member(number: u32, role: Role, plan: Plan) -> Member {
    let id = format!("n{number}:8001");
    Member {
        number: NodeId(number),
        role,
        plan,
        replaces: None,
        uuid: u128::from(number) << 100,
        address: id.clone(),
        id,
    }
}

fn membership() -> Membership {
    let mut learner = member(7, Role::Learner, Plan::Vote);
    learner.replaces = Some(NodeId(2));
    let members = vec![member(1, Role::Voter, Plan::Stay), member(3, Role::Voter, Plan::Stay), learner];
    Membership { level: 1, last_number: 9, members }
}

#[test]
fn a_record_reads_back_and_a_shorter_one_does_not() {
    let bytes = membership().encode();
    assert_eq!(Membership::decode(&bytes).expect("just encoded"), membership());
    for length in 0..bytes.len() {
        assert!(Membership::decode(&bytes[..length]).is_err(), "truncated to {length}");
    }
    assert_eq!(membership().config(), Config { voters: vec![NodeId(1), NodeId(3)], learners: vec![NodeId(7)] });
}

#[test]
fn broken_rules_are_named() {
    let broken = |change: fn(&mut Membership)| {
        let mut membership = membership();
        change(&mut membership);
        membership.fault().expect("a rule is broken")
    };
    assert!(broken(|it| it.members.swap(0, 1)).contains("not ascending"));
    assert!(broken(|it| it.last_number = 6).contains("not assigned yet"));
    assert!(broken(|it| it.members[2].uuid = it.members[0].uuid).contains("twice"));
    assert!(broken(|it| it.members.retain(|member| member.role == Role::Learner)).contains("no voters"));
    assert!(broken(|it| it.members[0].plan = Plan::Vote).contains("with a plan"));
}
