use super::*;

#[test]
fn any_difference_between_the_collections_is_a_violation() {
    let [nine, ten] = [9, 10].map(item);
    let good = Snapshot {
        list: vec![&ten, &nine],
        zset: vec![&nine, &ten],
        hash: vec![&ten, "10", &nine, "9"],
        set: vec![&ten, &nine],
        lengths: vec![2; 4],
    };
    assert_eq!(good.clone().check(), Ok(()));
    let assert_fails = |change: fn(&mut Snapshot<'_>), expected: &str| {
        let mut snapshot = good.clone();
        change(&mut snapshot);
        let checked = snapshot.check();
        assert!(checked.as_ref().is_err_and(|text| text.contains(expected)), "{expected:?} is not in {checked:?}");
    };
    assert_fails(|read| read.list.truncate(1), "1 items in the list");
    assert_fails(|read| read.list[0] = read.list[1], "2 in the sorted set");
    assert_fails(|read| read.zset.reverse(), "2 in the sorted set");
    assert_fails(|read| read.hash.truncate(2), "1 in the hash");
    assert_fails(|read| read.hash[1] = "9", "never written");
    assert_fails(|read| read.set.push("11:x"), "3 in the set");
    assert_fails(|read| read.lengths[1] = 3, "[2, 3, 2, 2]");
}

#[test]
fn a_reply_with_an_error_is_no_snapshot() {
    let check = |reply| Snapshot::parse(&RedisReply::of(reply)).map(Snapshot::check);
    assert_eq!(check("*8|*0|*0|*0|*0|:0|:0|:0|:0"), Some(Ok(())));
    assert_eq!(["*8|*0|-WRONGTYPE no|*0|*0|:0|:0|:0|:0", "*1|*0", "-NOLEADER none"].map(check), [None, None, None]);
}
