use super::*;
use proptest::prelude::*;

const MINUTE: Duration = Duration::from_secs(60);

fn step(worked_us: u64, age: Duration) -> Step {
    Step { bytes: STEP_BYTES, worked: Duration::from_micros(worked_us), age }
}

proptest! {
    #[test]
    fn work_that_is_behind_rests_at_most_as_long_as_it_worked(worked_us in 0..30_000_u64) {
        let (early, late) = (step(worked_us, MINUTE / 2), step(worked_us, MINUTE));
        let usual = early.rest(64 << 20, Haste::Never);
        prop_assert!(usual + early.worked >= Duration::from_secs(1) / 64);
        prop_assert_eq!(early.rest(64 << 20, Haste::After(MINUTE)), usual);
        prop_assert!(late.rest(64 << 20, Haste::After(MINUTE)) <= usual.min(late.worked));
    }

    #[test]
    fn a_deadline_is_met_if_a_tenth_of_the_time_is_enough(worked_us in 0..30_000_u64, needed_mib in 0..200_u32) {
        let step = step(worked_us, MINUTE);
        let taken = step.worked + step.rest(2 << 20, Haste::UpToRate(u64::from(needed_mib) << 20));
        let expected = (Duration::from_secs(1) / needed_mib.max(2)).max(10 * step.worked);
        prop_assert!(taken.abs_diff(expected) <= Duration::from_micros(1), "{taken:?}");
    }
}
