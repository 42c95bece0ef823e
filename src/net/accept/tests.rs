use super::*;

#[test]
fn the_unspecified_ipv6_address_covers_both_families() {
    let all = |address: &str| all_families(BTreeSet::from([address.parse().expect("an address")])).len();
    assert_eq!((all("[::]:1"), all("[::1]:1"), all("0.0.0.0:1")), (2, 1, 1));
}
