use super::*;

const VOTER: NodeId = NodeId(2);

/// Returns the second in which the voter counts as faster, if its figure in each second is the function's result.
fn second_of_verdict(own_ms: u32, figure: impl Fn(u64) -> Option<u32>) -> Option<u64> {
    let mut placement = Placement::default();
    (0..60).find(|second| {
        let figures = BTreeMap::from_iter(figure(*second).map(|ms| (VOTER, ms)));
        placement.compare(Some(own_ms), &figures, second * 1_000);
        placement.faster.is_some()
    })
}

#[test]
fn a_voter_must_be_much_faster_and_able_to_lead_throughout() {
    for (own_ms, ms, expected) in [(40, 20, Some(15)), (40, 21, None), (10, 0, Some(15)), (12, 3, None), (0, 0, None)] {
        assert_eq!(second_of_verdict(own_ms, |_| Some(ms)), expected, "{ms} against {own_ms}");
    }
    assert_eq!(second_of_verdict(40, |second| (second != 10).then_some(1)), Some(26));
    assert_eq!(second_of_verdict(40, |second| Some(if second % 14 == 0 { 30 } else { 1 })), None);
}

#[test]
fn the_pause_doubles_up_to_a_day_and_a_quiet_day_resets_it() {
    let mut placement = Placement::default();
    let mut now = 0;
    let mut pauses = Vec::new();
    for quiet_ms in [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, DAY_MS] {
        now += quiet_ms;
        placement.note_attempt(now);
        let minutes = (1..).find(|minutes| !placement.is_paused(now + minutes * 60_000)).expect("the pause ends");
        pauses.push(minutes);
        now += minutes * 60_000;
    }
    assert_eq!(pauses, [10, 20, 40, 80, 160, 320, 640, 1_280, 1_440, 1_440, 10]);
}
