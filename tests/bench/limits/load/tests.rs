//! Tests of the latency statistics.

use super::*;

#[test]
fn quantiles_are_measured_values() {
    assert_eq!(quantile(&[], 0.99).to_bits(), 0.0f64.to_bits());
    let hundred: Vec<u64> = (1..=100).map(|number| number * 1_000).collect();
    assert_eq!((quantile(&hundred, 0.5), quantile(&hundred, 0.99), quantile(&hundred, 1.0)), (51.0, 100.0, 100.0));
}
