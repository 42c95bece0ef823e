use super::*;

#[test]
fn a_padded_value_encodes_its_write_and_its_length() {
    for length in [0, 1, 100, 70_000] {
        let value = value_of(7, length);
        assert!(value.len() >= length && number_of(value.as_bytes()) == Some(7), "{length}");
    }
    assert_eq!(number_of(&value_of(7, 100).as_bytes()[..99]), None, "it was truncated");
}

/// Write 1 acknowledged as version 10, write 2 as version 20.
fn two_acknowledged() -> KeyHistory {
    let mut history = KeyHistory::default();
    assert_eq!(history.acknowledged(1, 10), Ok(()));
    assert_eq!(history.acknowledged(2, 20), Ok(()));
    history
}

#[test]
fn the_last_acknowledged_write_read_back_is_good() {
    let mut history = two_acknowledged();
    assert_eq!(history.read(Some((20, b"data_2"))), Ok(()));
    assert_eq!(history.late(), 0);
}

#[test]
fn a_lost_write_is_found() {
    assert_eq!(two_acknowledged().read(None), Err(Violation::Absent { certain: 20, value: "data_2".to_owned() }));
    let found = two_acknowledged().read(Some((10, b"data_1")));
    assert_eq!(found, Err(Violation::VersionBack { read: 10, certain: 20, value: "data_2".to_owned() }));
}

#[test]
fn the_next_write_finds_a_lost_one() {
    for current in [0, 10, 30] {
        let mut history = two_acknowledged();
        assert_eq!(history.expected(), Some(20));
        assert_eq!(history.conflict(current), Err(Violation::Conflict { current, certain: 20 }));
        assert_eq!(history.expected(), None, "a plain SET follows, so that one loss is reported once");
        assert_eq!(history.acknowledged(3, 40), Ok(()));
        assert_eq!(history.expected(), Some(40));
    }
}

#[test]
fn an_unknown_write_explains_a_conflict_only_with_a_newer_version() {
    let mut history = two_acknowledged();
    history.unknown(3);
    assert_eq!(history.conflict(30), Ok(()));
    assert!(history.clone().conflict(10).is_err());
    assert_eq!(history.read(Some((30, b"data_3"))), Ok(()));
    assert_eq!(history.expected(), None, "the read was the check");
    assert!(history.conflict(40).is_err(), "no write is open any more");
}

#[test]
fn an_acknowledged_version_that_does_not_grow_is_found() {
    for version in [20, 19, 1] {
        let answer = two_acknowledged().acknowledged(3, version);
        assert_eq!(answer, Err(Violation::VersionNotGrown { acknowledged: version, certain: 20 }));
    }
}

#[test]
fn a_stale_value_under_a_new_version_is_found() {
    let found = two_acknowledged().read(Some((30, b"data_1")));
    assert_eq!(found, Err(Violation::Impossible { version: 30, read: "data_1".to_owned(), certain: 20 }));
}

#[test]
fn another_value_under_the_acknowledged_version_is_found() {
    let mut history = two_acknowledged();
    history.unknown(3);
    let found = history.read(Some((20, b"data_3")));
    assert_eq!(
        found,
        Err(Violation::OtherValue { version: 20, read: "data_3".to_owned(), certain: "data_2".to_owned() })
    );
}

#[test]
fn a_value_that_was_never_sent_is_found() {
    for value in [&b"data_9"[..], b"data_02", b"", b"\xff", b"data_-1", b"data_99999999999999999999"] {
        let mut history = two_acknowledged();
        history.unknown(3);
        assert!(matches!(history.read(Some((30, value))), Err(Violation::Impossible { .. })), "{value:?}");
    }
}

#[test]
fn an_unknown_write_may_have_taken_effect_or_not() {
    let mut history = two_acknowledged();
    history.unknown(3);
    assert_eq!(history.clone().read(Some((20, b"data_2"))), Ok(()), "it did not");
    assert_eq!(history.read(Some((21, b"data_3"))), Ok(()), "it did");
    assert_eq!(history.late(), 0);
}

#[test]
fn an_unknown_write_that_was_seen_counts_like_an_acknowledged_one() {
    let mut history = two_acknowledged();
    history.unknown(3);
    assert_eq!(history.read(Some((21, b"data_3"))), Ok(()));
    assert!(
        matches!(history.clone().read(Some((20, b"data_2"))), Err(Violation::VersionBack { .. })),
        "a later read goes back"
    );
    assert!(
        matches!(history.clone().read(Some((22, b"data_3"))), Err(Violation::Impossible { .. })),
        "one write, two effects"
    );
    assert!(history.clone().acknowledged(4, 21).is_err());
    assert!(history.acknowledged(4, 22).is_ok());
}

#[test]
fn an_unknown_write_that_took_effect_late_is_permitted_and_counted() {
    let mut history = KeyHistory::default();
    history.unknown(1);
    assert_eq!(history.acknowledged(2, 20), Ok(()));
    assert_eq!(history.read(Some((30, b"data_1"))), Ok(()));
    assert_eq!(history.late(), 1);
    let mut older = KeyHistory::default();
    older.unknown(1);
    assert_eq!(older.acknowledged(2, 20), Ok(()));
    assert!(older.read(Some((10, b"data_1"))).is_err(), "the acknowledged write is newer");
}

#[test]
fn a_key_that_was_never_acknowledged_may_be_absent() {
    let mut history = KeyHistory::default();
    assert!(!history.is_touched());
    assert_eq!(history.read(None), Ok(()));
    history.unknown(1);
    assert!(history.is_touched());
    assert_eq!(history.read(None), Ok(()));
    assert_eq!(history.read(Some((5, b"data_1"))), Ok(()));
    assert!(history.read(None).is_err(), "it was there");
}
