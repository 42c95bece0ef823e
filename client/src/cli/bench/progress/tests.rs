use super::*;

#[test]
fn the_line_tells_warm_up_from_measurement() {
    let start = Instant::now();
    let window = Window { begin: start + Duration::from_secs(1), end: start + Duration::from_secs(6) };
    assert_eq!(message(&window, start, 1_234.4), "warming up, 1.0 s left: 1234 responses/s");
    assert_eq!(message(&window, start + Duration::from_secs(3), 0.0), "2.0 of 5.0 s: 0 responses/s");
}
