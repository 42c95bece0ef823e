//! Samples ranks from a Zipf distribution: the probability of rank k is proportional to k to the power of -theta.
//!
//! Uses rejection-inversion (W. Hörmann and G. Derflinger, *Rejection-inversion to generate variates from monotone
//! discrete distributions*, 1996), which is exact for every theta above 0, takes constant time and needs no table. It
//! inverts the area under a smooth hull of the probabilities and rejects samples that fall between the hull and the
//! probabilities. The caller provides the random numbers.

/// The distribution over a number of ranks.
#[derive(Clone, Debug)]
pub(crate) struct Zipf {
    ranks: f64,
    theta: f64,
    area_first: f64,
    area_last: f64,
    /// Samples that are at most this far below their rank are always accepted.
    squeeze: f64,
}

impl Zipf {
    /// The distribution over the ranks from 1 to `ranks`. `theta` must be above 0.
    pub(crate) fn new(ranks: u64, theta: f64) -> Zipf {
        assert!(ranks > 0 && theta > 0.0, "a Zipf distribution over {ranks} ranks with theta {theta}");
        let mut zipf = Zipf { ranks: ranks as f64, theta, area_first: 0.0, area_last: 0.0, squeeze: 0.0 };
        zipf.area_first = zipf.area(1.5) - 1.0;
        zipf.area_last = zipf.area(zipf.ranks + 0.5);
        zipf.squeeze = 2.0 - zipf.area_inverted(zipf.area(2.5) - zipf.height(2.0));
        zipf
    }

    /// Draws a rank. `random` must return numbers in `[0, 1)`; one call is usually enough.
    pub(crate) fn rank(&self, mut random: impl FnMut() -> f64) -> u64 {
        loop {
            let area = self.area_last + random() * (self.area_first - self.area_last);
            let x = self.area_inverted(area);
            let rank = (x + 0.5).floor().clamp(1.0, self.ranks);
            if rank - x <= self.squeeze || area >= self.area(rank + 0.5) - self.height(rank) {
                return rank as u64;
            }
        }
    }

    fn height(&self, x: f64) -> f64 {
        (-self.theta * x.ln()).exp()
    }

    /// The area below the hull up to `x`; its logarithmic form holds for theta = 1, too.
    fn area(&self, x: f64) -> f64 {
        let log = x.ln();
        exp_minus_one_over((1.0 - self.theta) * log) * log
    }

    fn area_inverted(&self, area: f64) -> f64 {
        // Rounding errors must not leave the domain of the logarithm.
        let scaled = (area * (1.0 - self.theta)).max(-1.0);
        (log_one_plus_over(scaled) * area).exp()
    }
}

/// `ln(1 + x) / x`, with its limit at 0.
fn log_one_plus_over(x: f64) -> f64 {
    if x.abs() > 1e-8 { x.ln_1p() / x } else { 1.0 - x * (0.5 - x / 3.0) }
}

/// `(exp(x) - 1) / x`, with its limit at 0.
fn exp_minus_one_over(x: f64) -> f64 {
    if x.abs() > 1e-8 { x.exp_m1() / x } else { 1.0 + x * 0.5 * (1.0 + x / 3.0) }
}

#[cfg(test)]
mod tests;
