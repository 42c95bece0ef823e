use super::*;
use std::collections::BTreeMap;

#[test]
fn the_newest_operation_of_each_key_survives_any_sort_interval() {
    let keys: [&[u8]; 8] =
        [b"", b"a", b"a\0", b"a\0\0\0\0\0\0\0", b"a\0\0\0\0\0\0\0b", b"b", b"12345678", b"123456789"];
    for sort_every in [1, 3, 50, 1000] {
        let mut effects = EffectiveOps::new();
        let mut expected = BTreeMap::new();
        for version in 0..200_u64 {
            let key = keys[(version * version % 13 % 8) as usize];
            let value_bytes = (version % 3 > 0).then_some(version as u32);
            let offset = version as u32 * 10;
            effects.push(HintKey { key, version, offset, record_bytes: 9, value_bytes, expires_at: 0, typed: None });
            expected.insert(key, (version, offset, 9, value_bytes));
            if version % sort_every == 0 {
                effects.sort_and_dedup();
            }
        }
        let found = effects.newest();
        let found = found.iter().map(|key| (key.key, (key.version, key.offset, key.record_bytes, key.value_bytes)));
        assert!(found.eq(expected), "sorted every {sort_every} operations");
    }
}

#[test]
fn few_keys_take_little_memory_however_often_they_are_written() {
    let mut effects = EffectiveOps::new();
    for version in 0..DEDUP_OPERATIONS_MIN as u64 * 3 {
        let key = [version as u8 % 10; 100];
        effects.push(HintKey {
            key: &key,
            version,
            offset: 0,
            record_bytes: 0,
            value_bytes: None,
            expires_at: 0,
            typed: None,
        });
        assert!(effects.operations.len() <= DEDUP_OPERATIONS_MIN && effects.keys.len() <= DEDUP_KEY_BYTES_MIN + 100);
    }
    assert_eq!(effects.newest().len(), 10);
}
