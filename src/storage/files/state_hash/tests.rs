use super::*;

fn entry(index: u64) -> HashInput {
    let mut versions = PriorVersions::default();
    versions.push(index / 2);
    HashInput { index, term: 3, crc: index as u32 * 7, took_effect: true, versions }
}

#[test]
fn the_hash_function_matches_the_golden_value() {
    let hash = (1..=3).fold(StateHash::START, |hash, index| hash.after(&entry(index)));
    assert_eq!(hash.to_string(), "0f64af6f51b282b7");
}

#[test]
fn every_input_changes_the_hash_and_so_does_the_order() {
    let hash = StateHash::START.after(&entry(5));
    let mut versions = PriorVersions::default();
    versions.push(6);
    let others = [
        HashInput { index: 6, ..entry(5) },
        HashInput { term: 4, ..entry(5) },
        HashInput { crc: 36, ..entry(5) },
        HashInput { took_effect: false, ..entry(5) },
        HashInput { versions, ..entry(5) },
        HashInput { versions: PriorVersions::default(), ..entry(5) },
    ];
    for other in others {
        assert_ne!(StateHash::START.after(&other), hash, "{other:?}");
    }
    assert_ne!(hash.after(&entry(5)), hash);
    assert_ne!(StateHash::START.after(&entry(1)).after(&entry(2)), StateHash::START.after(&entry(2)).after(&entry(1)));
}

#[test]
fn an_unknown_hash_stays_unknown() {
    assert_eq!(StateHash::UNKNOWN.after(&entry(1)), StateHash::UNKNOWN);
    let mut rolling = RollingHash::new(1023, StateHash::UNKNOWN);
    rolling.applied(1, &entry(1024));
    assert_eq!(rolling.checkpoints().newest(), None);
}

#[test]
fn old_checkpoints_are_dropped_and_a_restarted_node_replaces_them() {
    let checkpoint =
        |index: u64, hash| Checkpoint { index: index * CHECKPOINT_SPACING, hash: StateHash::from_number(hash) };
    let mut checkpoints = Checkpoints::default();
    for index in 1..=100 {
        checkpoints.push(checkpoint(index, index));
    }
    assert_eq!(checkpoints.at(36 * CHECKPOINT_SPACING), None);
    assert_eq!(checkpoints.at(37 * CHECKPOINT_SPACING), Some(StateHash::from_number(37)));
    assert_eq!(
        checkpoints.after(98 * CHECKPOINT_SPACING).collect::<Vec<_>>(),
        [checkpoint(99, 99), checkpoint(100, 100)]
    );
    checkpoints.push(checkpoint(50, 7));
    assert_eq!((checkpoints.newest(), checkpoints.at(51 * CHECKPOINT_SPACING)), (Some(checkpoint(50, 7)), None));
}

#[test]
fn the_hash_after_a_segment_is_kept_until_its_hint_is_durable() {
    let mut rolling = RollingHash::new(0, StateHash::START);
    let mut hashes = vec![rolling.current()];
    for index in 1..=9 {
        rolling.applied(index as u32 / 4, &entry(index));
        hashes.push(rolling.current());
    }
    assert_eq!([3, 7, 9].map(|last| rolling.after(last)), [hashes[3], hashes[7], hashes[9]]);
    rolling.forget(3);
    assert_eq!(rolling.after(7), hashes[7]);
}
