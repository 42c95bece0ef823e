//! A Fenwick tree: numbers whose changes and prefix sums take logarithmic time.

/// Node `i` has the sum of the numbers from `i & (i + 1)` to `i`.
#[derive(Debug)]
pub(super) struct PrefixSums(Vec<i64>);

impl PrefixSums {
    pub(super) fn new(mut numbers: Vec<i64>) -> PrefixSums {
        for node in 0..numbers.len() {
            let sum = numbers[node];
            if let Some(parent) = numbers.get_mut(node | (node + 1)) {
                *parent += sum;
            }
        }
        PrefixSums(numbers)
    }

    pub(super) fn add(&mut self, mut position: usize, difference: i64) {
        while let Some(sum) = self.0.get_mut(position) {
            *sum += difference;
            position |= position + 1;
        }
    }

    /// Returns the sum of the first `count` numbers.
    pub(super) fn sum(&self, mut count: usize) -> i64 {
        let mut sum = 0;
        while count > 0 {
            sum += self.0[count - 1];
            count &= count - 1;
        }
        sum
    }
}
