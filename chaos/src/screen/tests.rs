use super::*;

#[test]
fn numbers_times_and_endpoints_are_shown_short() {
    let numbers: Vec<String> = [0, 999, 1_000, 1_234_567].into_iter().map(grouped).collect();
    assert_eq!(numbers, ["0", "999", "1,000", "1,234,567"]);
    let times: Vec<String> =
        [412, 182_000, 12_340_000].into_iter().map(|us| short_time(Duration::from_micros(us))).collect();
    assert_eq!(times, ["0.41 ms", "182 ms", "12.3 s"]);
    let endpoints = ["localhost:9001", "[::1]:9001", "db1.example.org:9001", "10.0.0.1:9001"].map(short_endpoint);
    assert_eq!(endpoints, [":9001", ":9001", "db1.example.org:9001", "10.0.0.1:9001"]);
}
