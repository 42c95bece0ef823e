use super::*;

/// Parses in Central Europe, at 15:00 on 26 December 2026.
fn understood(text: &str) -> Result<(String, bool), String> {
    let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a valid rule");
    let time = parse(text, "2026-12-26T14:00:00Z".parse().expect("a valid time"), &zone)?;
    Ok((show_utc(time.unix_ms), time.is_absolute))
}

#[test]
fn the_usual_forms_are_understood() {
    for (text, utc, is_absolute) in [
        ("2026-12-26 14:05", "2026-12-26T13:05:00Z", false),
        ("2026/07/01 9:05:07", "2026-07-01T07:05:07Z", false),
        (" 2026-12-26T14:05:07.25Z ", "2026-12-26T14:05:07.25Z", true),
        ("2026-12-26 14:05 utc", "2026-12-26T14:05:00Z", true),
        ("2026-12-26\u{a0}14:05:00,5 -0530", "2026-12-26T19:35:00.5Z", true),
        ("2026-10-25 02:30 +02", "2026-10-25T00:30:00Z", true),
        ("14:05", "2026-12-26T13:05:00Z", false),
        ("13:05 UTC", "2026-12-26T13:05:00Z", false),
        ("Yesterday 23:59", "2026-12-25T22:59:00Z", false),
        ("10m ago", "2026-12-26T13:50:00Z", false),
        ("2 hours 30 minutes ago", "2026-12-26T11:30:00Z", false),
        ("@1798293900", "2026-12-26T14:05:00Z", true),
    ] {
        assert_eq!(understood(text), Ok((utc.to_owned(), is_absolute)), "{text}");
    }
    assert_eq!(until(&show(1_798_293_900_120)), Ok(Until::Time(1_798_293_900_120)));
    assert_eq!(until("1405"), Ok(Until::Revision(1405)));
}

#[test]
fn ambiguous_and_impossible_times_are_refused_with_the_reason() {
    for (text, reason) in [
        ("2026-10-25 02:30", "add +02 for the first, or +01"),
        ("2026-03-29 02:30", "skipped"),
        ("2026-12-26", "no time of day"),
        ("01/02/2026 14:05", "YEAR-MONTH-DAY"),
        ("26-12-26 14:05", "YEAR-MONTH-DAY"),
        ("2026-02-30 14:05", "YEAR-MONTH-DAY"),
        ("2026-12-26 14:05 CST", "ambiguous"),
        ("2:05 pm", "24 hours"),
        ("15:05", "still to come"),
        ("25:00", "no time of day"),
        ("10 ago", "unit"),
        ("100y ago", "1970"),
        ("é:é", "no time of day"),
    ] {
        assert!(understood(text).is_err_and(|error| error.contains(reason)), "{text}: {:?}", understood(text));
    }
}
