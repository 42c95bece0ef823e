use super::*;

#[test]
fn a_node_claims_no_more_about_backups_than_it_knows() {
    const HOUR: u64 = 3_600_000;
    const NOW: u64 = 1_000 * HOUR;
    let cases = [
        (0, 0, true, Some("no backup is recorded")),
        (0, 0, false, None),
        (NOW - HOUR, 0, true, Some("the last backup is 60 min old")),
        (NOW - 72 * HOUR, 0, false, Some("the last backup is at most 3 days old")),
        (0, NOW - 8_000, true, Some("the continuous backup is 8 s old; no copy elsewhere is recorded")),
        (
            NOW - 30 * HOUR,
            NOW + 1,
            true,
            Some("the last backup is 30 h old; the continuous backup is 0 s old; no copy elsewhere is recorded"),
        ),
        (NOW + HOUR, 0, true, Some("the last backup is dated in the future: check the clocks")),
    ];
    for (began_ms, archived_ms, is_current, expected) in cases {
        let known = KnownBackups { began_ms, archived_ms, copied_ms: 0, is_current };
        assert_eq!(known.describe(NOW).as_deref(), expected);
    }
    let copied = KnownBackups { began_ms: 0, archived_ms: NOW, copied_ms: NOW - 90_000, is_current: true };
    assert_eq!(
        copied.describe(NOW).as_deref(),
        Some("the continuous backup is 0 s old; the copy elsewhere is 90 s old")
    );
}
