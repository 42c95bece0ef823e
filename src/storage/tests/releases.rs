//! Tests that open data directories written by past releases. Every later release must open them, so the fixtures never
//! change.

use super::*;
use crate::storage::tests::merges::SMALL;

/// Returns the entries in the fixture, which cover all kinds of records and all operations.
fn entries() -> Vec<Vec<u8>> {
    let mut entries = vec![sealed(EntryId { term: 1, index: 1 }, Kind::NoOp, &[])];
    let membership = members(1, EntryId { term: 1, index: 2 }).membership;
    entries.push(sealed(EntryId { term: 1, index: 2 }, Kind::Config, &membership.encode()));
    for index in 3..120_u64 {
        let key = [b'a' + (index % 11) as u8];
        let other = [b'z', index as u8];
        let value = vec![index as u8; 10 * (index % 40) as usize];
        let before = index.saturating_sub(11);
        let operations = match index % 9 {
            0 => vec![Operation::CompareAndSet { key: &key, expected: before, value: &value }],
            1 => vec![Operation::SetWithLife { key: &key, value: &value, life: 1_000_000 + index }],
            2 => vec![Operation::Delete { key: &key }],
            3 => vec![Operation::Remove { key: &key }],
            4 => vec![Operation::Check { key: &key, version: before }, Operation::Set { key: &other, value: &value }],
            5 => vec![Operation::Present { key: &key }, Operation::Set { key: &other, value: &value }],
            6 => vec![Operation::End { key: &key, version: before }],
            _ => vec![Operation::Set { key: &key, value: &value }],
        };
        let mut bytes = Vec::new();
        record::encode_operations(&mut bytes, &operations);
        record::seal(&mut bytes, EntryId { term: 1 + index / 50, index });
        entries.push(bytes);
    }
    entries
}

#[test]
fn this_release_opens_the_data_directory_of_0_1_0() {
    let files = fixtures::directory("0.1.0/data");
    for ending in [".log", ".hint", ".data"] {
        assert!(files.iter().any(|(name, _)| name.ends_with(ending)), "a file {ending}");
    }
    let device = SimulatedDisk::new(1);
    for (name, content) in &files {
        device.put(name, content);
    }
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("it is opened");
    let entries = entries();
    engine.apply_to(entries.len() as u64);
    assert!(engine.contents() == model(&entries), "the state is the same");
    assert_eq!(engine.log.memberships().last(), Some(&members(1, EntryId { term: 1, index: 2 })));
    engine.set_term(9).expect("stored");
    engine.set(b"new", b"value").expect("staged");
    engine.flush().expect("it takes new entries");
}
