//! Gives the replica the agreed time, and publishes the cluster time and the replica's clocks to the other threads.

use crate::replica::Replica;
use crate::replica::time::ClockSample;
use crate::server::raft_host::RaftHost;
use crate::service::cluster::clock::PublishedTime;
use std::time::Duration;

/// How often the wall clocks are compared, and the leader time is published.
const INTERVAL_MS: u64 = 100;

#[derive(Default)]
pub(super) struct Timekeeper {
    compare_at: u64,
    /// The Unix time of the last clock record that had one. A leader without an agreed time writes records without.
    recorded_ms: Option<u64>,
    published: ClockSample,
}

impl Timekeeper {
    /// Must precede each flush, so that no leader serves by an old comparison. `last_tick` is on the machine's clock.
    pub(super) fn set_agreed_time<C: Clone>(
        &mut self,
        replica: &mut Replica<C>,
        last_tick: Duration,
        host: &mut impl RaftHost<C>,
        time: &PublishedTime,
    ) {
        let now = last_tick.as_millis() as u64;
        let is_new_leader = replica.is_leader() && replica.leader_time().is_none();
        if now >= self.compare_at || is_new_leader {
            self.compare_at = now + INTERVAL_MS;
            self.recorded_ms = replica.recorded_unix_ms().or(self.recorded_ms);
            let recorded = self.recorded_ms.map(|unix_ms| unix_ms as i64 - now as i64);
            time.publish_cluster_time(host.compare_clocks(&replica.node().config().voters, recorded));
        }
        replica.clock.real.agreed = time.agreed_offset().map(|offset| now.saturating_add_signed(offset));
    }

    /// Must follow each flush.
    pub(super) fn publish<C: Clone>(
        &mut self,
        replica: &mut Replica<C>,
        last_tick: Duration,
        host: &impl RaftHost<C>,
        time: &PublishedTime,
    ) {
        if let Some(outage) = replica.clock.real.uncounted.take() {
            *time.uncounted_outage.lock() = Some((outage, host.now()));
        }
        time.publish_known(replica.known_time());
        if let Some(sample) = replica.clock_sample() {
            self.publish_if_due(sample, last_tick, time);
        }
        time.publish_fresh(replica.fresh_at());
        time.publish_last_fresh(replica.age.fresh_at);
    }

    fn publish_if_due(&mut self, sample: ClockSample, last_tick: Duration, time: &PublishedTime) {
        let ClockSample { leader, offsets, .. } = self.published;
        if sample.leader.term != leader.term
            || sample.offsets != offsets
            || sample.leader.time >= leader.time + INTERVAL_MS
        {
            self.published = sample;
            time.publish_sample(sample, last_tick);
        }
    }
}
