use super::*;

#[test]
fn keys_are_orphans_exactly_while_their_lease_is_missing() {
    let mut leases = Leases::default();
    // A start loads the keys before their lease.
    leases.set_attached(7, 1, true);
    leases.set_attached(7, 2, true);
    assert!(leases.orphaned().eq([7]));
    leases.set_granted(7, true);
    leases.set_granted(8, true);
    assert!(leases.orphaned().next().is_none());
    leases.set_granted(7, false);
    leases.set_granted(8, false);
    assert!(leases.orphaned().eq([7]) && leases.slots_of(7).eq([1, 2]));
    leases.set_attached(7, 1, false);
    assert!(leases.orphaned().eq([7]));
    leases.set_attached(7, 2, false);
    assert_eq!(leases.bytes(), 0);
}

#[test]
fn only_a_lease_that_is_larger_than_a_round_is_split() {
    let round = |leases: &[&[&'static str]]| {
        let leases = (0..).zip(leases).map(|(id, keys)| (id, keys.iter().map(|key| (key.as_bytes(), 1))));
        choose_orphans(leases, 3, 6).iter().map(|orphans| (orphans.lease, orphans.keys.len())).collect::<Vec<_>>()
    };
    assert_eq!(round(&[&["a"], &["b", "c"], &["d"]]), [(0, 1), (1, 2)]);
    assert_eq!(round(&[&["a", "b"], &["c", "d"], &["e"]]), [(0, 2), (2, 1)]);
    assert_eq!(round(&[&["a", "b"], &["c", "d"]]), [(0, 2)]);
    assert_eq!(round(&[&["aaaa"], &["b", "cc"]]), [(0, 1)]);
    assert_eq!(round(&[&["a", "b", "c", "d"], &["e"]]), [(1, 1), (0, 2)], "a large lease delays no other");
    assert_eq!(round(&[&["aaaa", "bbbb"]]), [(0, 1)]);
    assert_eq!(round(&[&["too long"], &["a", "too long", "b"]]), [(1, 2)]);
}
