use super::*;

#[test]
fn a_header_round_trips_and_a_corrupt_one_is_rejected() {
    let header = Header { cluster: 7 << 100, term: 8, index: 9 };
    let bytes = header.encode();
    assert_eq!(Header::decode(&bytes), Ok(header));
    for bit in 0..HEADER_BYTES * 8 {
        let mut flipped = bytes;
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(Header::decode(&flipped).is_err(), "bit {bit}");
    }
}

#[test]
fn a_trailer_covers_all_bytes_before_it() {
    let header = Header { cluster: 1, term: 2, index: 3 }.encode();
    let mut trailer = Trailer::behind(&header);
    trailer.add(2, b"records");
    let mut file = [&header[..], b"records", &trailer.encode()].concat();
    let crc = file.split_off(file.len() - 4);
    assert_eq!(crc, crc32fast::hash(&file).to_le_bytes());
    assert_eq!(LE::read_u64(&file[file.len() - 16..]), 2);
    assert_eq!(LE::read_u64(&file[file.len() - 8..]), 7);
}

#[test]
fn only_a_level_record_raises_the_format_version() {
    let header = Header { cluster: 1, term: 2, index: 3 };
    let mut records = [level_record(2), b"more".to_vec()].concat();
    assert_eq!((level_of(&records), header.encode_before(&records)[8]), (Some(2), 3));
    assert_eq!(Header::decode(&header.encode_before(&records)), Ok(header));
    records[8] = 1;
    assert_eq!((level_of(&records), header.encode_before(&records)), (None, header.encode()));
    assert_eq!(header.encode()[8], 2);
}
