use super::*;

fn put(key: &str, version: u64) -> Change {
    Change { version, key: key.to_owned(), value: Some(format!("v{version}")) }
}

fn delete(key: &str, version: u64) -> Change {
    Change { version, key: key.to_owned(), value: None }
}

fn events(revision: u64, events: &[Change]) -> Delivery {
    Delivery::Events { revision, events: events.to_vec() }
}

fn state(revision: u64, pairs: &[Change], differences: Option<&[Change]>) -> Delivery {
    Delivery::State { revision, pairs: pairs.to_vec(), differences: differences.map(<[Change]>::to_vec) }
}

/// The changes of the writes at the revisions 10, 20 and 30.
fn all() -> [Change; 5] {
    [put("a", 10), put("b", 10), put("a", 20), delete("b", 30), put("c", 30)]
}

/// Returns the kind of each violation.
fn violations<const N: usize>(deliveries: [Delivery; N]) -> Vec<String> {
    let mut checker = WatchChecker::new(5);
    for write in all().chunk_by(|a, b| a.version == b.version) {
        checker.written(write);
    }
    checker.writes_ended();
    for delivery in deliveries {
        checker.delivered(delivery);
    }
    checker.check().iter().map(|text| text.split_once(':').expect("a kind").0.to_owned()).collect()
}

#[test]
fn events_may_be_batched_and_ordered_freely_within_a_revision() {
    assert_eq!(violations([events(30, &all())]), [""; 0]);
    let first = events(12, &[put("b", 10), put("a", 10)]);
    assert_eq!(
        violations([events(9, &[]), first, Delivery::Reopened, events(12, &[]), events(35, &all()[2..])]),
        [""; 0]
    );
}

#[test]
fn a_gap_is_found_and_reported_once() {
    assert_eq!(violations([events(10, &all()[..2]), events(30, &all()[3..]), events(40, &[])]), ["gap"]);
    assert_eq!(
        violations([events(30, &[put("a", 10), put("b", 10), put("a", 20), put("c", 30)])]),
        ["gap"],
        "a deletion is missing"
    );
}

#[test]
fn progress_before_its_events_and_a_split_revision_are_found() {
    assert_eq!(violations([events(15, &[]), events(15, &all()[..2])]), ["gap", "duplicate or late event"]);
    assert_eq!(violations([events(10, &all()[..1]), events(10, &all()[1..2])]), ["gap", "duplicate or late event"]);
}

#[test]
fn a_duplicate_is_found() {
    assert_eq!(violations([events(10, &[put("a", 10), put("b", 10), put("a", 10)])]), ["duplicate"]);
    assert_eq!(violations([events(20, &all()[..3]), events(30, &all()[2..])]), ["duplicate or late event"]);
}

#[test]
fn a_reordering_is_found() {
    assert_eq!(violations([events(20, &[put("a", 20), put("a", 10), put("b", 10)])]), ["reordering"]);
    assert_eq!(violations([events(20, &all()[..3]), events(15, &[])]), ["reordering"]);
    assert_eq!(violations([events(20, &all()[..3]), state(10, &all()[..2], None)]), ["reordering"], "an old state");
}

#[test]
fn a_phantom_is_found() {
    let wrong_value = Change { value: Some("other".to_owned()), ..put("a", 20) };
    for phantom in [put("a", 19), put("d", 20), delete("a", 20), wrong_value, put("c", 30)] {
        assert_eq!(
            violations([events(10, &all()[..2]), events(20, std::slice::from_ref(&phantom))]),
            ["phantom"],
            "{phantom}"
        );
    }
    assert_eq!(violations([events(30, &all()), events(40, &[put("a", 40)])]), ["phantom"], "after the last write");
}

#[test]
fn a_state_must_be_that_of_its_revision() {
    let at_20 = [put("a", 20), put("b", 10)];
    assert_eq!(violations([state(25, &at_20, None), events(30, &all()[3..])]), [""; 0]);
    assert_eq!(violations([state(30, &at_20, None)]), ["wrong state"], "it existed, but earlier");
    assert_eq!(violations([state(25, &at_20[..1], None)]), ["wrong state"], "a key that is deleted later is missing");
    assert_eq!(
        violations([state(30, &[put("a", 20), put("b", 10), put("c", 30)], None)]),
        ["wrong state"],
        "half a write"
    );
}

#[test]
fn a_resynchronization_must_report_the_differences() {
    let resynchronized = |differences: &[Change]| state(35, &[put("a", 20), put("c", 30)], Some(differences));
    let start = || events(20, &all()[..3]);
    assert_eq!(violations([start(), resynchronized(&[put("c", 30), delete("b", 35)])]), [""; 0]);
    assert_eq!(
        violations([start(), Delivery::Reopened, resynchronized(&[put("c", 30)])]),
        [""; 0],
        "this watch has never seen b"
    );
    for wrong in [&[put("c", 30)][..], &[delete("b", 35)], &[put("a", 20), put("c", 30), delete("b", 35)]] {
        assert_eq!(violations([start(), resynchronized(wrong)]), ["wrong differences"], "{wrong:?}");
    }
}

#[test]
fn an_event_that_overtakes_the_response_waits_for_it() {
    for (acknowledged, expected) in [(10, 0), (11, 1)] {
        let mut checker = WatchChecker::new(5);
        checker.delivered(events(10, &[put("a", 10)]));
        assert_eq!(checker.check(), [""; 0]);
        checker.written(&[put("a", acknowledged)]);
        assert_eq!(checker.check().len(), expected, "acknowledged with version {acknowledged}");
    }
}

#[test]
fn a_read_must_reflect_the_event_before_it() {
    assert_eq!([0, 9, 10, 11].map(|version| check_read(10, version).is_ok()), [false, false, true, true]);
}
