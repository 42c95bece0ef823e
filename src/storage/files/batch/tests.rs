use super::*;

fn header() -> BatchHeader {
    BatchHeader {
        cluster: 0x1122_3344_5566_7788_99AA_BBCC_DDEE_FF00,
        segment: 3,
        offset: 4096,
        sequence: 17,
        previous: 18,
        body_crc: 19,
        body: 20,
        first_index: 21,
        last_index: 22,
        last_term: 23,
        commit: 24,
        boot: 25,
    }
}

#[test]
fn a_header_reads_back_and_every_flipped_bit_is_noticed() {
    let (mut bytes, crc) = header().encode(5);
    assert_eq!(BatchHeader::decode(&bytes, 5), Some((header(), crc)));
    assert_eq!(BatchHeader::decode(&bytes, 6), None, "another segment's seed");
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(BatchHeader::decode(&bytes, 5), None, "bit {bit}");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
}
