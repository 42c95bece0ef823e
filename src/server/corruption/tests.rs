use super::*;
use crate::error::Error;
use crate::runtime::mailbox::unbounded;

#[test]
fn each_corrupt_offset_is_reported_once() {
    let (writer, jobs) = unbounded();
    let (inbox, events) = unbounded::<Event<()>>();
    let metrics = Arc::new(Metrics::default());
    let report = reporter(writer, inbox, Arc::clone(&metrics), Arc::default());
    let error = |offset| Error::Corrupt { file: "00000007.log".to_owned(), offset, reason: "rotten".to_owned() };
    for _ in 0..100 {
        report(&error(5));
        report(&error(6));
    }
    assert_eq!(jobs.len(), 2);
    assert_eq!(metrics.damage_found.get(), 2);
    for offset in ["5", "6"] {
        let Ok(Event::Damaged(text)) = events.try_recv() else { panic!("no report for offset {offset}") };
        let parts = ["found at 20", "00000007.log is corrupt at offset ", offset, "restarts itself"];
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
    assert!(events.is_empty());
}
