use super::super::options::tests::options;
use super::*;
use apexkv_client::protocol::Status;
use std::time::Duration;

fn stats() -> BenchStats {
    let mut stats = BenchStats::new();
    for operation in [RequestKind::Set, RequestKind::Get, RequestKind::Get] {
        stats.record(operation, Status::Ok, Duration::from_micros(100));
    }
    stats.record(RequestKind::Set, Status::Busy, Duration::ZERO);
    stats.fail("unsent", 7);
    stats
}

#[test]
fn a_line_of_csv_has_a_field_for_each_heading() {
    for flags in [&["--workload", "mixed", "--reads", "90", "--rate", "2.5k"][..], &["--distribution", "zipfian"], &[]]
    {
        let line = csv(&options(flags), "localhost:9001", &stats());
        assert_eq!(line.split(',').count(), CSV_HEADER.split(',').count(), "{line}");
        assert!(line.ends_with(",8") && line.contains("localhost:9001,3,1,"), "{line}");
    }
    assert!(
        csv(&options(&["--rate", "2.5k"]), "h:1", &stats())
            .starts_with("set,,,,64,1,10000,16,256,uniform,,2500,5,h:1,3,1,")
    );
    assert!(!CSV_HEADER.contains(' '));
}

#[test]
fn a_rate_that_was_not_reached_is_reported() {
    let lines = text(&options(&["--rate", "100k"]), "localhost:9001", &stats()).join("\n");
    assert!(lines.contains("at 100000 requests/s") && lines.contains("7 due requests were not sent"), "{lines}");
    assert!(lines.contains("errors: BUSY 1, unsent 7"), "{lines}");
}

#[test]
fn a_mixed_load_is_also_reported_by_operation() {
    let mixed = Value::Object(object(&options(&["--workload", "mixed"]), "h:1", &stats()));
    assert_eq!(mixed["operations"], 3);
    assert_eq!(mixed["get"]["operations"], 2);
    assert_eq!(mixed["set"]["operations"], 1);
    assert_eq!(mixed["errors"], json!({"BUSY": 1, "unsent": 7}));
    let set = Value::Object(object(&options(&[]), "h:1", &stats()));
    assert!(set["get"].is_null() && set["rate"].is_null() && set["theta"].is_null());
}
