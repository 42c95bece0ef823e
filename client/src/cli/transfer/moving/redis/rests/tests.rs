use super::{Rests, WAITING_BYTES_MAX};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Returns the seconds of a minute in which a key of 25 kB is copied again, if it changes every `interval` seconds.
fn copies(interval: u64) -> Vec<u64> {
    let start = Instant::now();
    let mut rests = Rests::new(start);
    rests.note_copy(b"key", 25_000, start);
    let mut copies = Vec::new();
    for second in 0..60_u64 {
        let now = start + Duration::from_secs(second);
        let announced = BTreeSet::from_iter(second.is_multiple_of(interval).then(|| b"key".to_vec()));
        for name in rests.pace(announced, now) {
            rests.note_copy(&name, 25_000, now);
            copies.push(second);
        }
    }
    copies
}

#[test]
fn a_key_rests_unless_the_source_is_quiet_for_ever_longer() {
    assert_eq!(copies(1), [25, 50]);
    assert_eq!(copies(5), [2, 9, 34, 59]);
    assert_eq!(copies(100), [2]);
}

#[test]
fn nothing_rests_while_names_pile_up() {
    let now = Instant::now();
    let mut rests = Rests::new(now);
    for (byte, due) in [(1, 0), (2, 2)] {
        let name = vec![byte; WAITING_BYTES_MAX / 2];
        rests.note_copy(&name, 1_000, now);
        assert_eq!(rests.pace([name].into(), now).len(), due);
    }
}
