use super::*;

/// One letter for the row after 0 to 5 conflicts: none, own `k`eys and ranges, or `a`ll keys. Capitals postpone all expiry.
fn escalation(ranges: Option<&ReadRanges>, repetition: Repetition) -> String {
    let letter = |conflicts| {
        let Some(row) = KeyReservation::choose(1, &Arc::default(), ranges, repetition, conflicts) else { return '-' };
        let letter = if row.ranges.as_ref() == ranges { 'k' } else { 'a' };
        if row.postpones_all_expiry { letter.to_ascii_uppercase() } else { letter }
    };
    (0..6).map(letter).collect()
}

#[test]
fn a_reservation_grows_with_the_conflicts_and_the_cost_of_a_retry() {
    let counted = ReadRanges::Counted(Vec::new());
    let listed = ReadRanges::Listed([&b"slot:"[..]].into_iter().collect());
    for (repetition, expected) in [
        (Repetition::Cheap, ["--kkkk", "--kkkK", "-kkkka"]),
        (Repetition::Long, ["-KAAAA"; 3]),
        (Repetition::Torn, ["kkkkkk"; 3]),
        (Repetition::Futile, ["------"; 3]),
    ] {
        let found = [None, Some(&counted), Some(&listed)].map(|ranges| escalation(ranges, repetition));
        assert_eq!(found, expected, "{repetition:?}");
    }
}

#[test]
fn an_unchanged_row_needs_a_new_barrier_but_no_publication() {
    let row = KeyReservation::choose(1, &Arc::default(), None, Repetition::Long, 2).expect("it has conflicted");
    let mut table = KeyReservations { rows: [(7, row.clone())].into(), ..KeyReservations::default() };
    table.reserve(7, row);
    assert!(table.is_barrier_due && !table.has_changed);
}

#[test]
fn torn_reads_reserve_no_whole_database() {
    let all = ReadRanges::Listed(Prefixes::all_databases());
    let row = KeyReservation::choose(1, &Arc::default(), Some(&all), Repetition::Torn, 0).expect("a row");
    assert!(!row.ranges.is_some_and(|ranges| ranges.contains(b"key")));
}
