use super::*;

#[test]
fn few_entries_move_at_a_time() {
    const ENTRIES: u64 = 4 << 20;
    let mut shards = Shards::default();
    let mut moved = Vec::new();
    for number in 0..ENTRIES {
        // Numbers that are spread evenly over all hashes.
        let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17).wrapping_mul(0xd6e8_feb8_6659_fd93);
        let table = shards.of_mut(hash);
        let full = table.len() == table.capacity();
        moved.push(if full { table.len() } else { 0 });
        table.insert_unique(hash, hash, |hash| *hash);
    }
    let max_moved = moved.chunks(8192).map(|turn| turn.iter().sum::<usize>()).max().expect("entries were added");
    assert!(max_moved < ENTRIES as usize / 32, "{max_moved} entries moved while 8,192 were added");
    let first = shards.0[0].len() as f64;
    let last = shards.0[TABLES - 1].len() as f64;
    assert!((1.6..2.6).contains(&(first / last)), "{first} and {last} entries");
    let shares: f64 = (0..TABLES).map(share_of).sum();
    assert!((0.99..1.01).contains(&shares), "{shares}");
}

#[test]
fn filling_leaves_no_entry_in_a_batch() {
    let hash_of = |number: &u32| u64::from(*number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut shards = Shards::default();
    shards.fill(0..200_000, hash_of);
    for number in 0..200_000 {
        assert!(shards.of(hash_of(&number)).find(hash_of(&number), |entry| *entry == number).is_some());
    }
    assert_eq!(shards.tables().map(|table| table.len()).sum::<usize>(), 200_000);
}
