use super::*;
use proptest::prelude::*;

fn neighbours() -> (Position, Position) {
    (Position::first(), Position::first().beyond(End::Last))
}

#[test]
fn positions_have_their_stored_format() {
    let (first, second) = neighbours();
    assert_eq!(&first.key()[..], b"l\x80\0\0\0\0\0\0\0");
    assert_eq!(&second.key()[..], b"l\x80\0\0\0\0\0\0\x01");
    assert_eq!(&first.beyond(End::First).key()[..], b"l\x7f\xff\xff\xff\xff\xff\xff\xff");
    assert_eq!(&first.before(&second).expect("there is space").key()[..], b"l\x80\0\0\0\0\0\0\0\x80\0\0\0\0\0\0\0");
}

#[test]
fn a_run_of_insertions_at_one_place_keeps_positions_short() {
    for moves_left_neighbour in [false, true] {
        let (mut left, mut right) = neighbours();
        for _ in 0..100_000 {
            let new = left.before(&right).expect("there is space");
            assert!(left < new && new < right && new.0.len() == 2, "{new:?}");
            if moves_left_neighbour {
                left = new;
            } else {
                right = new;
            }
        }
    }
}

#[test]
fn insertions_between_the_last_two_end_below_256_bytes() {
    let (mut left, mut right) = neighbours();
    let mut count = 0;
    while let Some(new) = left.before(&right) {
        assert!(left < new && new < right && new.key().len() < 256, "{new:?}");
        if count % 2 == 0 {
            right = new;
        } else {
            left = new;
        }
        count += 1;
    }
    // The test of the renumbering, against Redis, makes 1,698 such insertions.
    assert!((1_000..1_690).contains(&count), "{count} insertions");
}

fn position() -> impl Strategy<Value = Position> {
    let digit = || prop_oneof![0..3_u64, u64::MAX - 2..=u64::MAX, any::<u64>()];
    let is_valid = |(_, rest): &(u64, Vec<u64>)| rest.last() != Some(&0);
    let digits =
        (MIDDLE..MIDDLE + 3, prop::collection::vec(digit(), 0..4)).prop_filter("a last digit is not 0", is_valid);
    digits.prop_map(|(first, rest)| Position([first].into_iter().chain(rest).collect()))
}

proptest! {
    #[test]
    fn there_is_a_position_between_any_two_and_beyond_each(one in position(), other in position()) {
        prop_assert!(one.beyond(End::First).key() < one.key() && one.key() < one.beyond(End::Last).key());
        prop_assert_eq!(&Position::from_key(&one.key()), &one);
        if one != other {
            let (left, right) = if one < other { (one, other) } else { (other, one) };
            let new = left.before(&right).expect("there is space");
            prop_assert!(left.key() < new.key() && new.key() < right.key() && new.0.last() != Some(&0), "{new:?}");
        }
    }
}
