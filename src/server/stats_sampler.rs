//! Builds this node's stats from its counters, its position and its problems.

use crate::admin::health::own_health;
use crate::admin::problems::Problems;
use crate::admin::status::StatusView;
use crate::peers::wire::node_stats::{NodeStats, TROUBLE_MAX};
use crate::runtime::metrics::HistogramSnapshot;
use std::collections::VecDeque;
use std::time::Instant;

/// Latency percentiles cover this many one-second samples.
const LATENCY_SAMPLES: usize = 10;

/// The values of the counters at one instant.
struct CounterSample {
    at: Instant,
    reads: HistogramSnapshot,
    writes: HistogramSnapshot,
    syncs: u64,
}

#[derive(Default)]
pub(super) struct StatsSampler {
    /// The oldest sample is the first.
    samples: VecDeque<CounterSample>,
}

impl StatsSampler {
    /// The rates cover the time since the last call. The fields of the disk's space are left at 0.
    pub(super) fn sample(&mut self, status: &StatusView, problems: &Problems) -> NodeStats {
        let samples = &mut self.samples;
        let position = status.current();
        let metrics = &status.metrics;
        let now = CounterSample {
            at: Instant::now(),
            reads: metrics.read_duration.get(),
            writes: metrics.write_duration.get(),
            syncs: metrics.log_syncs.get(),
        };
        let last = samples.back().unwrap_or(&now);
        let elapsed = now.at.duration_since(last.at).as_secs_f64().max(0.5);
        let rate = |now: u64, last: u64| ((now - last) as f64 / elapsed).round() as u32;
        let first = samples.front().unwrap_or(&now);
        let latency = |now: HistogramSnapshot, first: HistogramSnapshot| {
            let recent = now.since(first);
            [0.5, 0.99].map(|part| {
                recent.quantile(part).map_or(0, |time| time.as_micros().clamp(1, u128::from(u32::MAX)) as u32)
            })
        };
        let store = status.member.get().map(|member| &member.store);
        let quarantined = status.member.get().map_or(0, |member| member.peers.quarantined_bytes(position.floor));
        let stats = NodeStats {
            damaged: position.damage.is_some(),
            differs: position.state_hash_alarm.is_some() || status.position.fork().is_some(),
            keys: store.map_or(0, |store| store.keys_of_all_databases()),
            index_bytes: store.map_or(0, |store| store.index_bytes()),
            disk_bytes: position.disk_bytes + quarantined,
            uptime_ms: status.started.elapsed().as_millis() as u64,
            clients: metrics.connections_open.get() as u32,
            reads: rate(now.reads.count(), last.reads.count()),
            writes: rate(now.writes.count(), last.writes.count()),
            syncs: rate(now.syncs, last.syncs),
            read_us: latency(now.reads, first.reads),
            write_us: latency(now.writes, first.writes),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            trouble: truncated(problems.trouble().unwrap_or_default()).to_owned(),
            ..own_health(status)
        };
        samples.push_back(now);
        if samples.len() > LATENCY_SAMPLES {
            samples.pop_front();
        }
        stats
    }
}

/// Truncates `text` to the length that node stats can carry, if possible after a sentence.
fn truncated(text: &str) -> &str {
    if text.len() <= TROUBLE_MAX {
        return text;
    }
    let start = &text[..text.floor_char_boundary(TROUBLE_MAX)];
    start.rfind(". ").map_or(start, |end| &start[..=end])
}
