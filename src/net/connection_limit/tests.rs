use super::*;
use SlotDecision::{Admit, Evict, Refuse};

const LOCAL: &str = "127.0.0.1";
const MEMBER: &str = "10.0.0.1";
const A: &str = "10.0.0.7";
const B: &str = "10.0.0.8";

/// Builds connections from (count, address, idle seconds or -1), numbered from 0.
fn taken(groups: &[(usize, &str, i64)]) -> Vec<OccupiedSlot> {
    let all = groups.iter().flat_map(|(count, address, idle)| std::iter::repeat_n((*address, *idle), *count));
    let connection = |(number, (address, idle)): (usize, (&str, i64))| OccupiedSlot {
        number: number as u64,
        address: address.parse().expect("an address"),
        idle: u64::try_from(idle).ok().map(Duration::from_secs),
        unread_bytes: 0,
    };
    all.enumerate().map(connection).collect()
}

#[test]
fn the_decision_case_by_case() {
    type Groups<'a> = &'a [(usize, &'a str, i64)];
    let cases: [(&str, Groups<'_>, &str, SlotDecision); 18] = [
        ("an empty port", &[], A, Admit),
        ("below three quarters an address may have everything", &[(74, A, -1)], A, Admit),
        ("from there on it has its share", &[(75, A, -1)], A, Refuse),
        ("and replaces its own connections", &[(10, B, 90), (64, A, -1), (1, A, 11)], A, Evict(74)),
        ("others go on", &[(75, A, -1)], B, Admit),
        ("up to half", &[(30, A, -1), (49, B, -1)], B, Admit),
        ("and no further", &[(30, A, -1), (50, B, -1)], B, Refuse),
        ("a member may have more", &[(80, MEMBER, -1)], MEMBER, Admit),
        ("a client on this machine, too", &[(99, LOCAL, -1)], LOCAL, Admit),
        ("the last slots are for this machine", &[(46, A, -1), (46, B, -1)], MEMBER, Refuse),
        ("which gets them", &[(46, A, -1), (46, B, -1)], LOCAL, Admit),
        ("and keeps them", &[(46, A, -1), (46, B, 20), (8, LOCAL, 90)], MEMBER, Evict(91)),
        ("all slots busy", &[(45, A, -1), (45, B, -1), (10, LOCAL, -1)], LOCAL, Refuse),
        ("a short pause is no idleness", &[(45, A, 9), (45, B, -1), (10, LOCAL, -1)], LOCAL, Refuse),
        ("the longest idle one is evicted", &[(45, A, 10), (1, B, 12), (44, B, 11), (10, LOCAL, -1)], LOCAL, Evict(45)),
        ("also for another machine", &[(45, A, -1), (45, B, -1), (10, LOCAL, 10)], MEMBER, Evict(99)),
        ("also on this machine", &[(100, LOCAL, 12)], LOCAL, Evict(99)),
        ("also for one that is new", &[(100, LOCAL, 12)], A, Evict(99)),
    ];
    let members = [MEMBER.parse().expect("an address")];
    let rules = SlotPolicy { slots: 100, idle_min: Duration::from_secs(10), members: &members };
    for (case, groups, address, expected) in cases {
        assert_eq!(rules.decide(address.parse().expect("an address"), &taken(groups)), expected, "{case}");
    }
}

#[test]
fn addresses_that_one_machine_can_choose_count_as_one() {
    let machine = |address: &str| machine_of(address.parse().expect("an address"));
    assert_eq!(machine("2001:db8:1:2::7"), machine("2001:db8:1:2:ffff::1"));
    assert_ne!(machine("2001:db8:1:2::7"), machine("2001:db8:1:3::7"));
    assert_ne!(machine(A), machine(B));
}

#[test]
fn the_oldest_connection_of_the_machine_with_the_most_is_evicted() {
    let address = |last| if last == 0 { None } else { Some(IpAddr::from([10, 0, 0, last])) };
    for (open, expected) in [(&[1, 2, 2][..], 1), (&[1, 2], 0), (&[1, 2, 3, 2, 1], 0), (&[1, 0, 3, 0], 1), (&[4], 0)] {
        let addresses: Vec<_> = open.iter().copied().map(address).collect();
        assert_eq!(eviction_victim(&addresses), expected, "{open:?}");
    }
}

#[test]
fn a_port_with_a_single_slot_serves_every_address() {
    let rules = SlotPolicy { slots: 1, idle_min: Duration::from_secs(10), members: &[] };
    assert_eq!(rules.decide(A.parse().expect("an address"), &[]), Admit);
    assert_eq!(rules.decide(A.parse().expect("an address"), &taken(&[(1, LOCAL, 10)])), Evict(0));
}

#[test]
fn the_subscriber_that_is_furthest_behind_yields_unless_a_connection_is_idle() {
    let policy = SlotPolicy { slots: 100, idle_min: Duration::from_secs(10), members: &[] };
    let newcomer = B.parse().expect("an address");
    let mut taken = taken(&[(100, A, -1)]);
    taken[3].unread_bytes = 1_000;
    taken[7].unread_bytes = 2_000;
    assert_eq!(policy.decide(newcomer, &taken), Evict(7));
    taken[9].idle = Some(policy.idle_min);
    assert_eq!(policy.decide(newcomer, &taken), Evict(9));
}
