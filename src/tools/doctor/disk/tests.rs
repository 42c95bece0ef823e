use super::*;

#[test]
fn a_disk_is_rated_by_its_p99_and_median_sync_latency() {
    let rated = |usual: u64, slow: u64| {
        let times = (0..500).map(|number| Duration::from_micros(if number % 50 == 7 { slow } else { usual })).collect();
        rate_syncs(times).to_string()
    };
    let cases =
        [(70, 200, "[+]"), (1_000, 11_000, "[!]"), (1_000, 101_000, "[-]"), (5, 10, "[!]"), (5, 101_000, "[-]")];
    for (usual, slow, mark) in cases {
        assert!(rated(usual, slow).starts_with(mark), "{usual} and {slow}: {}", rated(usual, slow));
    }
    assert!(rated(500, 600).contains("about 2000 syncs per second; median 0.50 ms, p99 0.60 ms"));
}
