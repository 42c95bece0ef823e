use super::*;

#[test]
fn a_scan_limit_stays_within_the_cap() {
    for (sent, limit) in [(0, 1_000), (1, 1), (10_000, 10_000), (10_001, 10_000), (u32::MAX, 10_000)] {
        let options = [&u32::to_le_bytes(sent)[..], &[SCAN_KEYS_ONLY], b"p1"].concat();
        assert_eq!(
            ScanRequest::parse(b"p", &options),
            Ok(ScanRequest { prefix: b"p", cursor: b"p1", limit, keys_only: true, counts: false })
        );
    }
}
