use super::*;
use std::collections::BTreeMap;

#[test]
fn the_newest_operation_of_each_key_survives_any_sort_interval() {
    let keys: [&[u8]; 11] = [
        b"",
        b"a",
        b"a\0",
        b"a\0\0\0\0\0\0\0",
        b"a\0\0\0\0\0\0\0b",
        b"b",
        b"12345678",
        b"123456789",
        &[7; 90],
        &[7; 80],
        &[0; 70],
    ];
    for sort_every in [1, 3, 50, 1000] {
        let mut builder = HintBuilder::default();
        let mut expected = BTreeMap::new();
        for version in 0..200_u64 {
            let key = keys[(version * version % 101 % 11) as usize];
            let value_bytes = (version % 3 > 0).then_some(version as u32);
            let offset = version as u32 * 10;
            builder.push(HintKey { key, version, offset, record_bytes: 9, value_bytes, expires_at: 0, typed: None });
            expected.insert(key, (version, offset, 9, value_bytes));
            if version % sort_every == 0 {
                builder.sort();
            }
        }
        assert_eq!(expected.len(), keys.len());
        assert!(builder.has_duplicates());
        let found = builder.newest();
        let found = found.map(|key| (key.key, (key.version, key.offset, key.record_bytes, key.value_bytes)));
        assert!(found.eq(expected), "sorted every {sort_every} operations");
    }
}

#[test]
fn few_keys_take_little_memory_however_often_they_are_written() {
    let mut builder = HintBuilder::default();
    for version in 0..UNSORTED_BYTES_MIN as u64 * 3 / 100 {
        let key = [version as u8 % 10; 100];
        builder.push(HintKey {
            key: &key,
            version,
            offset: 0,
            record_bytes: 0,
            value_bytes: None,
            expires_at: 0,
            typed: None,
        });
        assert!(builder.encoded.len() <= UNSORTED_BYTES_MIN + 124);
    }
    assert_eq!(builder.newest().count(), 10);
}
