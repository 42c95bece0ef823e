use super::*;
use crate::runtime::fixture::{rounds, seed};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Returns the length of the encoding, having compared the sketch with a byte for each register.
fn encoded_length(registers: impl IntoIterator<Item = Register>) -> usize {
    let mut sketch = Sketch::Sparse(Vec::new());
    let mut model = vec![0; REGISTERS];
    for (number, rank) in registers {
        let known = &mut model[usize::from(number)];
        assert_eq!(sketch.raise((number, rank)), rank > *known);
        *known = rank.max(*known);
    }
    let value = sketch.encode();
    let decoded = Encoded(value.clone()).decode().expect("it is valid");
    let mut histogram = [0; 64];
    for rank in &model {
        histogram[usize::from(*rank)] += 1;
    }
    assert_eq!(decoded.histogram(), histogram);
    let mut union = Union::new();
    union.merge(&decoded);
    assert!(union.0.as_flattened() == model && union.sketch().encode() == value);
    value.len()
}

#[test]
fn a_sketch_is_sparse_until_it_has_many_items() {
    for (items, lengths) in [(0, 18..=18), (5, 27..=33), (1_000, 1_000..=3_000), (5_000, 12_304..=12_304)] {
        let registers = (0..items).map(|item| register_of(format!("visitor:{item}").as_bytes()));
        assert!(lengths.contains(&encoded_length(registers)), "{items} items");
    }
}

#[test]
fn runs_and_ranks_at_the_limits_of_the_sparse_form_survive() {
    let registers = (64..73).map(|number| (number, 32)).chain([(73 + 65, 1)]);
    assert_eq!(encoded_length(registers.clone()), HEADER_BYTES + 1 + 3 + 2 + 1 + 2);
    assert_eq!(encoded_length(registers.chain([(0, 33)])), HEADER_BYTES + DENSE_BYTES);
}

#[test]
fn both_forms_keep_any_registers() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    for _ in 0..rounds(20, 500) {
        let numbers = random.random_range(0..REGISTERS as u16)..REGISTERS as u16;
        let ranks = 1..=random.random_range(1..=RANK_MAX as u8);
        let count = 1 << random.random_range(0..14);
        encoded_length((0..count).map(|_| (random.random_range(numbers.clone()), random.random_range(ranks.clone()))));
    }
}
