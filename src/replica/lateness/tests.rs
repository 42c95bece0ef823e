use super::*;

fn after(late_ms: u64) -> Lateness {
    let mut lateness = Lateness::default();
    lateness.record(late_ms, 0);
    lateness
}

#[test]
fn neither_a_calm_machine_nor_a_freeze_stretches_the_timeout() {
    assert_eq!(after(NORMAL_MS).stretch(150, 0), 0);
    assert_eq!(after(1_001).stretch(150, 0), 0);
}

#[test]
fn the_timeout_is_stretched_to_a_second_at_most() {
    assert_eq!(after(900).stretch(150, 0), 850);
    assert_eq!(after(900).stretch(2_000, 0), 0);
}

#[test]
fn the_largest_lateness_counts_and_halves_every_30_seconds() {
    let mut lateness = after(120);
    lateness.record(50, 10_000);
    assert_eq!([30_000, 60_000].map(|now| lateness.largest(now)), [60, 30]);
    lateness.record(50, 60_000);
    assert_eq!(lateness.largest(60_000), 50);
    assert_eq!(lateness.stretch(150, 150_000), 0);
}

#[test]
fn a_new_term_drops_only_the_last_second() {
    let mut lateness = after(120);
    lateness.record(300, 29_500);
    lateness.record(500, 29_900);
    lateness.note_term(1, 30_000);
    assert_eq!(lateness.largest(30_000), 60);
}
