use super::is_event;

#[test]
fn the_log_events_that_later_releases_added_are_kept() {
    let kept = concat!(
        include_str!("../../../tests/compatibility/interface/log-events-0.2.0.txt"),
        include_str!("../../../tests/compatibility/interface/log-events-0.3.0.txt"),
        include_str!("../../../tests/compatibility/interface/log-events-0.4.0.txt"),
        include_str!("../../../tests/compatibility/interface/log-events-0.5.0.txt"),
        include_str!("../../../tests/compatibility/interface/log-events-0.6.0.txt")
    );
    let gone: Vec<&str> = kept.lines().filter(|name| !is_event(name)).collect();
    assert!(kept.lines().count() > 10 && gone.is_empty(), "a release had these, so they must stay: {gone:?}");
}
