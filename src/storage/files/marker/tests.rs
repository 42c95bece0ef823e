use super::*;

const SEGMENT: SegmentHeader = SegmentHeader {
    cluster: 1,
    node: 2,
    id: 26,
    length: 24 << 10,
    seed: 0x1122_3344_5566_7788,
    data: false,
    has_marker: true,
};
const MARKER: Marker = Marker { end: 8304, last: EntryId { term: 3, index: 7 } };

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn the_header_and_the_marker_have_the_documented_bytes() {
    let (block, _) = SEGMENT.encode();
    assert_eq!(hex(&block[..32]), "417065784b567367020000000cb4335e01000000000000000000000000000000");
    assert_eq!(hex(&block[32..68]), "020000000000000000000000000000001a00000000600000000000008877665544332211");
    assert!(block[68..].iter().all(|byte| *byte == 0));
    assert_eq!(hex(&MARKER.encode(&SEGMENT)), "414b564d72b835e21a0000007020000007000000000000000300000000000000");
    assert_eq!(offsets(&SEGMENT), [16 << 10, 20 << 10]);
}

#[test]
fn a_marker_is_valid_only_unchanged_and_in_its_own_segment() {
    let mut bytes = MARKER.encode(&SEGMENT);
    assert_eq!(Marker::decode(&bytes, &SEGMENT), Some(MARKER));
    for other in [
        SegmentHeader { seed: 1, ..SEGMENT },
        SegmentHeader { id: 27, ..SEGMENT },
        SegmentHeader { length: 16 << 10, ..SEGMENT },
    ] {
        assert_eq!(Marker::decode(&bytes, &other), None, "{other:?}");
    }
    for bit in 0..BYTES * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(Marker::decode(&bytes, &SEGMENT), None, "bit {bit}");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    assert_eq!(Marker::decode(&[0; BYTES], &SEGMENT), None);
}
