//! Benchmark statistics: the latencies of successful requests and a count of each kind of error. Recording takes no
//! lock and allocates nothing.

use super::load::RequestKind;
use apexkv_client::protocol::Status;
use hdrhistogram::Histogram;
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest recorded latency: ten minutes, in nanoseconds.
const LATENCY_MAX: u64 = 600_000_000_000;

/// The statistics of one connection, or the sum over all connections.
#[derive(Debug)]
pub(crate) struct BenchStats {
    set: Histogram<u64>,
    get: Histogram<u64>,
    /// Error counts, keyed by status name, or by `timeout`, `connection`, `connect`, `unsent` or `no_session`.
    pub(crate) errors: BTreeMap<&'static str, u64>,
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1_000, LATENCY_MAX, 3).expect("the bounds are in order and 3 digits are possible")
}

impl BenchStats {
    pub(crate) fn new() -> BenchStats {
        BenchStats { set: histogram(), get: histogram(), errors: BTreeMap::new() }
    }

    /// Records a response. Latency is recorded only for successes.
    pub(crate) fn record(&mut self, operation: RequestKind, status: Status, latency: Duration) {
        if status != Status::Ok {
            self.fail(status.name(), 1);
            return;
        }
        let latencies = match operation {
            RequestKind::Set => &mut self.set,
            RequestKind::Get => &mut self.get,
        };
        latencies.saturating_record(latency.as_nanos().min(u128::from(LATENCY_MAX)) as u64);
    }

    pub(crate) fn fail(&mut self, kind: &'static str, count: u64) {
        if count > 0 {
            *self.errors.entry(kind).or_default() += count;
        }
    }

    pub(crate) fn add(&mut self, other: &BenchStats) {
        self.set.add(&other.set).expect("all histograms have the same bounds");
        self.get.add(&other.get).expect("all histograms have the same bounds");
        for (kind, count) in &other.errors {
            self.fail(kind, *count);
        }
    }

    /// The number of successful requests.
    pub(crate) fn operations(&self) -> u64 {
        self.set.len() + self.get.len()
    }

    /// The number of failed requests.
    pub(crate) fn failures(&self) -> u64 {
        self.errors.values().sum()
    }

    /// The latencies of all successful requests.
    pub(crate) fn latencies(&self) -> Latencies {
        let mut both = self.set.clone();
        both.add(&self.get).expect("both have the same bounds");
        Latencies::of(&both)
    }

    /// The latencies of one request kind.
    pub(crate) fn latencies_of(&self, operation: RequestKind) -> Latencies {
        Latencies::of(match operation {
            RequestKind::Set => &self.set,
            RequestKind::Get => &self.get,
        })
    }
}

/// Percentiles in microseconds; 0 if no request succeeded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Latencies {
    pub(crate) count: u64,
    pub(crate) p50: f64,
    pub(crate) p90: f64,
    pub(crate) p99: f64,
    pub(crate) p999: f64,
    pub(crate) max: f64,
}

impl Latencies {
    fn of(histogram: &Histogram<u64>) -> Latencies {
        let microseconds = |nanoseconds: u64| nanoseconds as f64 / 1_000.0;
        let at = |quantile: f64| microseconds(histogram.value_at_quantile(quantile));
        let max = microseconds(histogram.max());
        Latencies { count: histogram.len(), p50: at(0.5), p90: at(0.9), p99: at(0.99), p999: at(0.999), max }
    }

    /// The percentiles with their names in JSON and CSV.
    pub(crate) fn named(&self) -> [(&'static str, f64); 5] {
        [("p50_us", self.p50), ("p90_us", self.p90), ("p99_us", self.p99), ("p999_us", self.p999), ("max_us", self.max)]
    }
}

#[cfg(test)]
mod tests;
