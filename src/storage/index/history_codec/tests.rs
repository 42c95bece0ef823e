use super::*;

fn state(version: u64, [segment, offset, bytes, packed]: [u32; 4], expires_at: u64) -> KeyState {
    Some((ValueEntry { version, location: Location { segment, offset, bytes }, packed }, expires_at))
}

#[test]
fn changes_keep_every_bit_of_their_fields() {
    let base = 1;
    let mut changes = Vec::new();
    for number in (0..64).flat_map(|bit| [1 << bit, u64::MAX >> bit]) {
        let low = number as u32;
        let key = vec![number as u8; number as usize % 300];
        let states = [None, state(1, [low; 4], number), state(number, [low, !low, 0, low.reverse_bits()], !number)];
        changes.extend(states.iter().flat_map(|before| states.map(|after| (number, key.clone(), [*before, after]))));
    }
    let mut encoded = Vec::new();
    for (revision, key, states) in &changes {
        encode(&mut encoded, base, *revision, key, *states);
    }
    let mut rest = &encoded[..];
    for expected in changes {
        let change = EncodedChange::take(&mut rest, base);
        assert_eq!((change.revision, change.key.to_vec(), change.states()), expected);
    }
    assert!(rest.is_empty());
}

#[test]
fn a_usual_overwrite_takes_less_than_30_bytes_and_its_key() {
    let revision = 900_000_000;
    let mut encoded = Vec::new();
    let states =
        [state(revision - 1_000_000, [100, 60 << 20, 320, 256], 0), state(revision, [105, 60 << 20, 320, 256], 0)];
    encode(&mut encoded, revision - 500, revision, b"key", states);
    assert!(encoded.len() < 30 + 3, "{}", encoded.len());
}
