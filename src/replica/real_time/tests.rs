use super::*;

const STORED: ClockOffsets = ClockOffsets { skipped: 500, epoch: 1_000_000 };
/// The Unix time of the last clock record.
const LAST: u64 = 1_002_500;
const RESTARTED: Succession = Succession {
    leader_time: 2_000,
    stored: STORED,
    has_heard_predecessor: false,
    has_real_deadlines: true,
    is_restored: false,
};
const FAILED_OVER: Succession = Succession { has_heard_predecessor: true, ..RESTARTED };

fn clock(agreed: Option<u64>) -> RealClock {
    RealClock { outage_max: 60_000, agreed, ..RealClock::default() }
}

fn follower(agreed: u64, broadcasts: u64) -> RealClock {
    let mut clock = clock(Some(agreed));
    for _ in 0..broadcasts {
        clock.hear(3);
        clock.tick(50, false);
    }
    clock
}

fn skipped_at(succession: Succession, mut clock: RealClock) -> u64 {
    clock.succeed(succession);
    assert!(!clock.is_waiting());
    clock.offsets.skipped - STORED.skipped
}

#[test]
fn a_restart_skips_the_outage_less_the_margin() {
    assert_eq!(skipped_at(RESTARTED, clock(Some(LAST + 12_000))), 11_000);
    assert_eq!(skipped_at(RESTARTED, clock(Some(LAST + 900))), 0);
    assert_eq!(skipped_at(RESTARTED, clock(Some(LAST - 50_000))), 0);
}

#[test]
fn an_outage_without_an_epoch_is_reported_except_after_a_restore() {
    for (is_restored, report) in [(false, Some(UncountedOutage::NoEpoch)), (true, None)] {
        let mut clock = clock(Some(LAST + 12_000));
        clock.succeed(Succession { stored: ClockOffsets { epoch: 0, ..STORED }, is_restored, ..RESTARTED });
        assert!(!clock.is_waiting());
        assert_eq!((clock.offsets.skipped, clock.uncounted), (STORED.skipped, report));
    }
}

#[test]
fn a_failover_skips_the_silence_whatever_the_wall_clocks_say() {
    let mut clock = follower(LAST + 50_000, 20);
    clock.tick(300, false);
    assert_eq!(skipped_at(FAILED_OVER, clock), 299);
}

#[test]
fn the_wall_clocks_decide_after_a_short_term_or_a_pause() {
    assert_eq!(skipped_at(FAILED_OVER, follower(LAST + 12_000, 3)), 11_000);
    for (outage, skipped) in [(12_000, 11_000), (0, 0)] {
        let mut paused = follower(LAST + outage, 20);
        paused.hear(3);
        paused.tick(12_000, false);
        assert_eq!(skipped_at(FAILED_OVER, paused), skipped);
    }
}

#[test]
fn one_message_after_a_pause_of_the_leader_does_not_hide_that_pause() {
    let mut clock = follower(LAST + 12_000, 20);
    for _ in 0..240 {
        clock.tick(50, false);
    }
    clock.hear(3);
    clock.tick(1, false);
    assert_eq!(skipped_at(FAILED_OVER, clock), 11_000);
}

#[test]
fn an_outage_that_was_not_counted_is_never_skipped_later() {
    let mut clock = clock(None);
    for _ in 0..2 {
        clock.succeed(RESTARTED);
        assert!(clock.is_waiting());
        clock.tick(1_000, false);
    }
    clock.succeed(RESTARTED);
    assert_eq!(clock.offsets, ClockOffsets { epoch: 0, ..STORED });
    assert_eq!(clock.uncounted, Some(UncountedOutage::NoAgreedTime));
    clock.agreed = Some(LAST + 12_000);
    clock.follow_agreed_time(RESTARTED.leader_time);
    assert_eq!(clock.offsets, ClockOffsets { epoch: STORED.epoch + 12_000, ..STORED });
}

#[test]
fn the_flag_bounds_outages_and_long_ticks() {
    let mut leader = clock(Some(LAST + 100_000));
    leader.succeed(RESTARTED);
    assert_eq!(leader.offsets, ClockOffsets { epoch: STORED.epoch + 100_000, ..STORED });
    assert_eq!(leader.uncounted, Some(UncountedOutage::TooLong { ms: 99_000 }));
    leader.tick(5_000, true);
    leader.tick(100_000, true);
    assert_eq!(leader.offsets, ClockOffsets { skipped: STORED.skipped + 4_000, epoch: 0 });
    assert_eq!(skipped_at(RESTARTED, RealClock::default()), 0);
}
