use super::sorted_run::{Element, SortedRun, abbreviate};
use super::*;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::cell::Cell;
use std::collections::BTreeSet;

impl<const N: usize> SortedRun<N> {
    fn check<'a>(&self, seed: u64, key_of: &impl Fn(u32) -> &'a [u8]) {
        let rising =
            |pair: &[Element<N>]| key_of(pair[0].number) < key_of(pair[1].number) && pair[0].abbrev <= pair[1].abbrev;
        assert!(self.elements.windows(2).all(rising), "seed {seed}");
        let shared = |element: &Element<N>| &key_of(element.number)[..self.prefix_len];
        assert!(self.elements.iter().all(|element| shared(element) == shared(&self.elements[0])), "seed {seed}");
        assert!(
            self.elements.iter().all(|element| element.abbrev == abbreviate(key_of(element.number), self.prefix_len)),
            "seed {seed}"
        );
    }
}

impl<C: Node, const MAX: usize> Branch<C, MAX> {
    fn check<'a>(&self, seed: u64, key_of: &impl Fn(u32) -> &'a [u8]) {
        let children = || self.children.iter();
        self.heads.check(seed, key_of);
        assert!(children().all(|child| (1..C::WIDTH_MAX).contains(&child.width())), "seed {seed}");
        assert!(self.heads.elements.iter().map(|head| head.number).eq(children().map(C::first)), "seed {seed}");
        assert_eq!(self.count(), children().map(C::count).sum::<u32>(), "seed {seed}");
        assert_eq!(self.bytes(), children().map(C::bytes).sum::<usize>() + self.shifted_bytes_max(), "seed {seed}");
    }

    /// A new first child shifts so much.
    fn shifted_bytes_max(&self) -> usize {
        self.width() * Self::CHILD_BYTES
    }
}

impl<const BLOCK_MAX: usize, const GROUP_MAX: usize> Ordered<BLOCK_MAX, GROUP_MAX> {
    fn blocks(&self) -> impl Iterator<Item = &Block<BLOCK_MAX>> {
        self.groups.children.iter().flat_map(|group| &group.children)
    }

    fn check<'a>(&self, seed: u64, key_of: &impl Fn(u32) -> &'a [u8]) {
        self.groups.check(seed, key_of);
        for group in &self.groups.children {
            group.check(seed, key_of);
        }
        for block in self.blocks() {
            block.0.check(seed, key_of);
        }
    }
}

/// Similar keys: they share prefixes, some are a prefix of another, and they contain zero bytes.
fn random_keys(random: &mut ChaCha8Rng) -> Vec<Vec<u8>> {
    let families = [&b""[..], b"a", b"user:000", b"user:000000", b"user:001", b"user:0000000000000000000000000"];
    let first = random.random_range(0..families.len());
    let count = random.random_range(1..4);
    let key = |random: &mut ChaCha8Rng| {
        let family = families[(first + random.random_range(0..count)) % families.len()];
        let tail: Vec<u8> =
            (0..random.random_range(0..7)).map(|_| [0, 1, b'0', 255][random.random_range(0..4)]).collect();
        [family, &tail].concat()
    };
    (0..1_000).map(|_| key(random)).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn it_behaves_like_an_ordered_set() {
    let seed: u64 = rand::random();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    for _ in 0..100 {
        insert_and_remove(seed, &mut random);
    }
}

/// Inserts and removes numbers at random positions or at the front, and finally removes them all.
fn insert_and_remove(seed: u64, random: &mut ChaCha8Rng) {
    let keys = random_keys(random);
    let there: Vec<Cell<bool>> = keys.iter().map(|_| Cell::new(false)).collect();
    let key_of = |number: u32| {
        assert!(
            there[number as usize].get(),
            "seed {seed}: the key of {number} is asked for, which is not in the list"
        );
        &*keys[number as usize]
    };
    let mut ordered = Ordered::<16, 6>::default();
    let mut model = BTreeSet::new();
    let mut ends = false;
    let mut growth = 0.9;
    for step in 0..1_500 {
        if step % 100 == 0 {
            ends = random.random_bool(0.3);
            growth = [0.1, 0.5, 0.9][random.random_range(0..3)];
        }
        let inserts = random.random_bool(growth);
        let anywhere = random.next_u32() % keys.len() as u32;
        let number = match model.first() {
            Some(first) if ends && inserts => u32::saturating_sub(*first, 1),
            Some(first) if ends => *first,
            _ => anywhere,
        };
        if inserts && !model.contains(&number) {
            model.insert(number);
            there[number as usize].set(true);
            ordered.insert(number, &key_of);
        } else if !inserts && model.contains(&number) {
            model.remove(&number);
            ordered.remove(&keys[number as usize], &key_of);
            there[number as usize].set(false);
        }
        if step % 10 == 0 {
            ordered.check(seed, &key_of);
            let from = [&keys[anywhere as usize][..], &[0][..random.random_range(0..2)]].concat();
            let first = keys.partition_point(|key| *key < from) as u32;
            assert!(
                ordered.range(&from, &key_of).eq(model.range(first..).copied()),
                "seed {seed}, step {step}, from {from:?}"
            );
            assert_eq!(
                ordered.rank(&from, &key_of),
                model.range(..first).count() as u64,
                "seed {seed}, step {step}, rank of {from:?}"
            );
            let start = random.random_range(0..model.len() + 3);
            let end = random.random_range(0..model.len() + 3);
            let expected: Vec<u32> = model.iter().copied().take(end).skip(start).collect();
            let selected = || ordered.select(start as u64..end as u64);
            assert!(selected().eq(expected.iter().copied()), "seed {seed}, step {step}, ranks {start}..{end}");
            assert!(selected().rev().eq(expected.into_iter().rev()), "seed {seed}, step {step}, ranks {start}..{end}");
        }
    }
    for number in model {
        ordered.remove(&keys[number as usize], &key_of);
        there[number as usize].set(false);
    }
    assert!(ordered.range(b"", &key_of).next().is_none() && ordered.bytes() == 0, "seed {seed}");
}

#[test]
fn ascending_keys_fill_their_blocks_whether_inserted_or_bulk_loaded() {
    let keys: Vec<String> = (0..100_000).map(|number| format!("key:{number:08}")).collect();
    let key_of = |number: u32| keys[number as usize].as_bytes();
    let mut ordered = Ordered::<512>::default();
    for number in 0..100_000 {
        ordered.insert(number, &key_of);
    }
    assert!(ordered.blocks().count() < 220, "{} blocks", ordered.blocks().count());
    let bulk_loaded = Ordered::<512>::from_sorted(0..100_000, &key_of);
    for ordered in [ordered, bulk_loaded] {
        ordered.check(0, &key_of);
        assert!(ordered.range(b"", &key_of).eq(0..100_000));
        assert!(ordered.range(b"key:0005", &key_of).eq(50_000..100_000));
        assert_eq!(ordered.range(b"kez", &key_of).next(), None);
        assert_eq!([&b""[..], b"key:0005", b"kez"].map(|key| ordered.rank(key, &key_of)), [0, 50_000, 100_000]);
        assert!(ordered.select(99_000..u64::MAX).eq(99_000..100_000));
    }
}

#[test]
fn sparse_blocks_are_joined() {
    let keys: Vec<String> = (0..20_000).map(|number| format!("key:{number:08}")).collect();
    let key_of = |number: u32| keys[number as usize].as_bytes();
    let mut ordered = Ordered::<512>::from_sorted(0..20_000, &key_of);
    for number in (0..20_000).filter(|number| number % 100 > 0) {
        ordered.remove(key_of(number), &key_of);
    }
    ordered.check(0, &key_of);
    assert!(ordered.blocks().count() <= 2, "{} blocks for 200 keys", ordered.blocks().count());
    assert!(ordered.select(0..200).eq((0..20_000).step_by(100)));
}

#[test]
fn a_search_fetches_few_keys_whether_they_are_alike_or_not() {
    for families in [&["key:"][..], &["order:", "user:"]] {
        let numbered =
            |family: &&str| (0..100_000 / families.len()).map(move |number| format!("{family}{number:08}")).collect();
        let keys: Vec<String> = families.iter().map(numbered).collect::<Vec<Vec<String>>>().concat();
        let fetched = Cell::new(0);
        let key_of = |number: u32| {
            fetched.set(fetched.get() + 1);
            keys[number as usize].as_bytes()
        };
        let mut ordered = Ordered::<512>::default();
        // Every number once, scattered.
        for step in 0..100_000 {
            ordered.insert((step * 7_919) % 100_000, &key_of);
        }
        let of_inserting = fetched.replace(0);
        for step in 0..1_000 {
            assert_eq!(ordered.range(keys[step * 100].as_bytes(), &key_of).next(), Some(step as u32 * 100));
        }
        assert!(fetched.get() <= 6_000, "{families:?}: {} keys fetched for 1,000 searches", fetched.get());
        assert!(of_inserting <= 900_000, "{families:?}: {of_inserting} keys fetched for 100,000 insertions");
    }
}

#[test]
fn sparse_groups_are_joined() {
    let keys: Vec<String> = (0..20_000).map(|number| format!("key:{number:08}")).collect();
    let key_of = |number: u32| keys[number as usize].as_bytes();
    let mut ordered = Ordered::<16, 16>::from_sorted(0..20_000, &key_of);
    for number in (0..20_000).filter(|number| number % 100 > 0) {
        ordered.remove(key_of(number), &key_of);
    }
    ordered.check(0, &key_of);
    assert!(ordered.groups.width() <= 13, "{} groups for 200 keys", ordered.groups.width());
}

/// `APEXKV_KEYS=500000000` runs the full size, in 10 GiB.
#[test]
#[allow(clippy::big_endian_bytes, reason = "such numbers sort like their bytes")]
fn no_insertion_shifts_a_mebibyte_among_500_million_keys() {
    let count: u32 = std::env::var("APEXKV_KEYS").map_or(500_000, |text| text.parse().expect("a number"));
    let keys: Vec<[u8; 4]> = (0..count).map(u32::to_be_bytes).collect();
    let key_of = |number: u32| &keys[number as usize][..];
    let mut ordered = Ordered::<512>::default();
    // Descending keys leave all nodes half full, and each split shifts all later nodes.
    for number in (0..count).rev() {
        ordered.insert(number, &key_of);
    }
    let in_a_group = ordered.groups.children.iter().map(Branch::shifted_bytes_max).max().expect("a group");
    let among_groups = ordered.groups.shifted_bytes_max() * 500_000_000 / count as usize;
    assert!(in_a_group + among_groups < 1 << 20, "{in_a_group} and {among_groups} bytes");
    for number in (0..count).step_by(997) {
        assert_eq!(ordered.rank(key_of(number), &key_of), u64::from(number));
        assert_eq!(ordered.select(number.into()..u64::MAX).next(), Some(number));
    }
}
