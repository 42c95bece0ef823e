use super::*;

/// The first clock is this node's own.
fn agreed(clocks: &[i64], voters: usize) -> Option<i64> {
    let readings: Vec<_> = clocks.iter().map(|offset| ClockReading::exact(*offset)).collect();
    agreed_offset(&readings, voters, clocks[0])
}

#[test]
fn only_a_majority_of_close_clocks_gives_a_time() {
    assert_eq!(agreed(&[7], 1), Some(7));
    assert_eq!(agreed(&[7], 3), None);
    assert_eq!(agreed(&[0, 501], 3), None);
    assert_eq!(agreed(&[500, 0], 3), Some(0));
    assert_eq!(agreed(&[3_600_000, 2, 1], 3), Some(1));
    assert_eq!(agreed(&[0, 0, -400], 3), Some(0));
    assert_eq!(agreed(&[9_000, 9_000, 0, 0], 5), None);
}

#[test]
fn one_wrong_clock_stays_within_the_margin_over_any_link() {
    for own in (-1_500..=1_500).step_by(10) {
        for (there, back) in [(0, 0), (450, 0), (0, 450), (200, 200)] {
            let right = ClockReading { earliest: -back, latest: there };
            let agreed = agreed_offset(&[ClockReading::exact(own), right, right], 3, own).expect("two clocks agree");
            assert!((-500..=450).contains(&agreed), "{own} and {right:?} give {agreed}");
            assert!(own != 0 || agreed == 0);
        }
    }
}

const HOUR: i64 = 3_600_000;

/// The first clock is this node's own.
fn of_three(clocks: &[i64], recorded: Option<i64>) -> KnownClocks {
    let readings = clocks.iter().map(|offset| ClockReading::exact(*offset)).collect();
    KnownClocks { readings, voters: 3, own: clocks[0], recorded }
}

#[test]
fn the_right_clock_corrects_a_monotonic_clock_that_stood_still() {
    for wrong in [-HOUR, HOUR] {
        let mut carried = CarriedTime::default();
        assert!(carried.compare(&of_three(&[wrong, 0, 0], None)).is_agreed);
        let resumed = of_three(&[wrong + 60_000, 60_000], None);
        assert_eq!(carried.compare(&resumed), ClusterTime { offset: 60_000, is_agreed: false });
    }
}

#[test]
fn an_inherited_time_loses_nothing_to_delays_and_yields_to_an_agreement() {
    let mut carried = CarriedTime::default();
    for offset in [-5_000, -1, -40] {
        carried.inherit(offset);
    }
    assert_eq!(carried.compare(&of_three(&[HOUR], None)).offset, -1);
    carried.compare(&of_three(&[-HOUR, -HOUR], None));
    assert_eq!(carried.offset(), Some(-HOUR));
}

#[test]
fn without_a_carried_time_the_earliest_clock_since_the_record_counts() {
    let chosen = |clocks, recorded| CarriedTime::default().compare(&of_three(clocks, recorded)).offset;
    assert_eq!(chosen(&[HOUR, 0], None), 0);
    assert_eq!(chosen(&[-HOUR, 0], Some(-9_000)), 0);
    assert_eq!(chosen(&[HOUR, 0], Some(500)), 0);
    assert_eq!(chosen(&[0, -HOUR], Some(HOUR)), 0);
}
