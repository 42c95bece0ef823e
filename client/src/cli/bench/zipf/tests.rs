use super::super::keys::Rng;
use super::*;

/// Chi-squared of many draws divided by its degrees of freedom: about 1 if they follow the distribution.
fn deviation(ranks: u64, theta: f64) -> f64 {
    const DRAWS: u32 = 400_000;
    let zipf = Zipf::new(ranks, theta);
    let mut rng = Rng::new(7);
    let mut counts = vec![0u32; ranks as usize];
    for _ in 0..DRAWS {
        counts[zipf.rank(|| rng.unit()) as usize - 1] += 1;
    }
    let weights: Vec<f64> = (1..=ranks).map(|rank| (rank as f64).powf(-theta)).collect();
    let all: f64 = weights.iter().sum();
    let squares = counts.iter().zip(&weights).map(|(count, weight)| {
        let expected = f64::from(DRAWS) * weight / all;
        (f64::from(*count) - expected).powi(2) / expected
    });
    squares.sum::<f64>() / (ranks - 1) as f64
}

#[test]
fn ranks_follow_the_distribution_for_theta_below_at_and_above_one() {
    for theta in [0.5, 0.99, 1.0, 1.2, 2.0] {
        let deviation = deviation(50, theta);
        assert!(
            (0.4..1.8).contains(&deviation),
            "theta {theta}: chi-squared is {deviation} times its degrees of freedom"
        );
    }
}

#[test]
fn every_rank_is_within_the_ranks() {
    let mut rng = Rng::new(1);
    for (ranks, theta) in [(1, 0.99), (2, 0.01), (3, 10.0), (u64::from(u32::MAX), 0.99)] {
        let zipf = Zipf::new(ranks, theta);
        for _ in 0..10_000 {
            assert!((1..=ranks).contains(&zipf.rank(|| rng.unit())), "{ranks} ranks, theta {theta}");
        }
        for extreme in [0.0, 1.0 - f64::EPSILON] {
            let mut first = Some(extreme);
            assert!(
                (1..=ranks).contains(&zipf.rank(|| first.take().unwrap_or_else(|| rng.unit()))),
                "{extreme} of {ranks} ranks"
            );
        }
    }
}
