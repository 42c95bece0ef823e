//! Starts and stops all client threads, and collects what they recorded as [`Evidence`].

use super::bank::{self, BankLedger};
use super::coordination::findings::CoordinationFindings;
use super::etcd::findings::EtcdFindings;
use super::healing::HealingFindings;
use super::outage::Outage;
use super::proxied::{self, Incident, ProxyFindings, ProxyLog};
use super::record::MixedCounts;
use super::redis::queues::findings::QueueFindings;
use super::session::{LoadSession, LoadSettings};
use super::survivors::{Disruption, SurvivorFindings};
use super::throughput::Throughput;
use super::writer::{self, WriterFindings};
use super::{coordination, etcd, mixed, redis};
use crate::error::Error;
use crate::screen::{Screen, grouped, short_endpoint, short_time};
use apexkv_chaos::linearizability;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

/// The displayed rate is measured over this time.
const RATE_WINDOW: Duration = Duration::from_secs(1);

/// What a run has recorded, complete when its threads have stopped.
pub(crate) struct Evidence {
    pub(crate) findings: WriterFindings,
    /// The operations of the mixed clients; a long run keeps only the last ones. Their times are relative to `started`.
    pub(crate) history: linearizability::History,
    pub(crate) mixed: MixedCounts,
    /// What the bank clients observed.
    pub(crate) ledger: BankLedger,
    /// What the Redis clients have found; `None` if there were none.
    pub(crate) redis: Option<redis::findings::RedisFindings>,
    /// What the coordination workloads have found; `None` if they were not requested.
    pub(crate) coordination: Option<CoordinationFindings>,
    /// What the queue workloads have found; `None` if they were not requested.
    pub(crate) queues: Option<QueueFindings>,
    /// What the clients of the etcd API have found; `None` if there were none.
    pub(crate) etcd: Option<EtcdFindings>,
    pub(crate) disruptions: Vec<Disruption>,
    /// The judgement of the disruptions; `None` if the nodes were not sampled.
    pub(crate) survivors: Option<SurvivorFindings>,
    pub(crate) incidents: Vec<Incident>,
    /// The judgement of the incidents; `None` if there was no proxy.
    pub(crate) proxy: Option<ProxyFindings>,
    /// `None` unless `run` has started the cluster.
    pub(crate) healing: Option<HealingFindings>,
    /// How many faults were injected; `None` if the command injects none.
    pub(crate) faults: Option<usize>,
    /// A lower bound for the reads that were served under a read lease; `None` if read leases were not requested.
    pub(crate) lease_reads: Option<u64>,
    pub(crate) outages: Vec<Outage>,
    pub(crate) failovers: u64,
    /// Each leader, with the time of its first acknowledgement.
    pub(crate) leaders: Vec<(Instant, String)>,
    /// Responses over time.
    pub(crate) throughput: Throughput,
    /// How long the cluster has been down, if it still is.
    pub(crate) down_for: Option<Duration>,
    pub(crate) started: Instant,
    /// When the stop was requested.
    pub(crate) ended: Instant,
}

impl Evidence {
    /// Reports each repeated or overtaken job that neither one of the injected `faults` nor a change of the leader
    /// explains.
    pub(crate) fn explain_anomalies(&mut self, faults: impl Iterator<Item = Range<Duration>>) {
        let Some(queues) = &mut self.queues else { return };
        let time = |instant: Instant| instant.saturating_duration_since(self.started);
        let outages = self.outages.iter().map(|outage| time(outage.since)..time(outage.until));
        let elections = self.leaders.iter().skip(1).map(|(at, _)| time(*at)..time(*at));
        queues.explain_anomalies(faults.chain(outages).chain(elections));
    }

    /// Judges the incidents by the proxy's log, in which the run has started at `origin`.
    pub(crate) fn judge_proxy(&mut self, log: &str, origin: SystemTime) {
        let now = Instant::now();
        let mut outages: Vec<_> = self.outages.iter().map(|outage| outage.since..outage.until).collect();
        outages.extend(self.down_for.and_then(|time| now.checked_sub(time)).map(|since| since..now));
        outages.push(self.started..self.leaders.first().map_or(now, |(at, _)| *at));
        self.proxy = Some(proxied::check(&self.incidents, &ProxyLog::parse(log, self.started, origin), &outages));
    }

    /// Returns the workloads and checks that were left out, with the reasons.
    pub(crate) fn skipped(&self) -> Vec<String> {
        let coordination = self.coordination.iter().flat_map(|findings| &findings.skipped);
        let queues = self.queues.iter().flat_map(|findings| &findings.skipped);
        let healing = self.healing.iter().flat_map(|findings| &findings.skipped);
        coordination.chain(queues).chain(healing).cloned().collect()
    }
}

/// A running load.
pub(crate) struct Load {
    session: Arc<LoadSession>,
    writers: Vec<JoinHandle<WriterFindings>>,
    mixed_clients: Vec<JoinHandle<()>>,
    bank_clients: Vec<JoinHandle<BankLedger>>,
    redis: Option<redis::clients::RedisClients>,
    coordination: Option<JoinHandle<CoordinationFindings>>,
    queues: Option<JoinHandle<QueueFindings>>,
    etcd: Option<JoinHandle<EtcdFindings>>,
    rate: WriteRate,
}

/// The write rate that the progress line shows.
struct WriteRate {
    measured_at: Instant,
    /// Acknowledged writes until `measured_at`.
    total: u64,
    per_second: f64,
}

impl Load {
    /// Starts all threads.
    pub(crate) fn start(settings: LoadSettings, screen: &Arc<Screen>) -> Result<Load, Error> {
        let session = Arc::new(LoadSession::new(settings, screen));
        let rate = WriteRate { measured_at: session.started, total: 0, per_second: 0.0 };
        let mut load = Load {
            session,
            writers: Vec::new(),
            mixed_clients: Vec::new(),
            bank_clients: Vec::new(),
            redis: None,
            coordination: None,
            queues: None,
            etcd: None,
            rate,
        };
        let session = &load.session;
        let settings = &session.settings;
        for number in 0..settings.writers {
            load.writers.push(spawn(session, "writer", format!("writer-{number}"), move |session| {
                writer::write(session, number)
            })?);
        }
        for number in 0..settings.mixed {
            let client =
                spawn(session, "client", format!("mixed-{number}"), move |session| mixed::run_client(session, number))?;
            load.mixed_clients.push(client);
        }
        if settings.mixed > 0 {
            for number in 0..bank::CLIENTS {
                let client = spawn(session, "client", format!("bank-{number}"), move |session| {
                    bank::run_client(session, number)
                })?;
                load.bank_clients.push(client);
            }
        }
        if settings.redis {
            load.redis = Some(redis::clients::RedisClients::start(session)?);
        }
        if settings.coordination {
            load.coordination = Some(spawn(session, "client", "coordination".to_owned(), |session| {
                coordination::clients::run(session)
            })?);
        }
        if settings.queues {
            load.queues =
                Some(spawn(session, "client", "queues".to_owned(), |session| redis::queues::clients::run(session))?);
        }
        if !settings.etcd_endpoints.is_empty() {
            load.etcd = Some(spawn(session, "client", "etcd".to_owned(), |session| etcd::rounds::run(session))?);
        }
        Ok(load)
    }

    /// Returns the state that the threads share.
    pub(crate) fn session(&self) -> &LoadSession {
        &self.session
    }

    /// Updates the progress line. To be called a few times a second.
    pub(crate) fn show_progress(&mut self) {
        let now = Instant::now();
        let total = self.session.acknowledged_so_far();
        let elapsed = now - self.rate.measured_at;
        if elapsed >= RATE_WINDOW || self.rate.per_second == 0.0 {
            let per_second = (total - self.rate.total) as f64 / elapsed.as_secs_f64().max(1e-3);
            self.rate = WriteRate { measured_at: now, total, per_second };
        }
        self.session.screen.progress(|| {
            let tracker = self.session.tracker.lock();
            let state = match (tracker.down_since(), tracker.leader()) {
                (Some(since), _) => format!("down for {}", short_time(now - since)),
                (None, Some(leader)) => format!("via {}", short_endpoint(leader)),
                (None, None) => "no leader yet".to_owned(),
            };
            format!(
                "{} writes, {}/s, {} failovers, {state}",
                grouped(total),
                grouped(self.rate.per_second as u64),
                tracker.failovers()
            )
        });
    }

    /// Stops all threads. Waits for their requests in flight, for the watchers to catch up, and for the queues to
    /// drain.
    pub(crate) fn finish(self) -> Evidence {
        let ended = Instant::now();
        self.session.writing.store(false, Ordering::Relaxed);
        let mut findings = WriterFindings::new();
        for writer in self.writers {
            findings.add(join(writer));
        }
        for client in self.mixed_clients {
            join(client);
        }
        let mut ledger = BankLedger::default();
        for client in self.bank_clients {
            ledger.add(join(client));
        }
        let (redis, increments) = self.redis.map(redis::clients::RedisClients::finish).unzip();
        ledger.add(increments.unwrap_or_default());
        let coordination = self.coordination.map(join);
        if self.queues.as_ref().is_some_and(|thread| !thread.is_finished()) {
            self.session.screen.line("Draining the queues; a job whose pop was interrupted returns within 20 s");
        }
        let queues = self.queues.map(join);
        let etcd = self.etcd.map(join);
        let (history, mixed) = std::mem::take(&mut *self.session.record.lock()).finish();
        self.session.screen.end_progress();
        findings.histories.sort_by_key(|(key, _)| *key);
        let tracker = self.session.tracker.lock();
        Evidence {
            findings,
            history,
            mixed,
            ledger,
            redis,
            coordination,
            queues,
            etcd,
            disruptions: std::mem::take(&mut *self.session.disruptions.lock()),
            survivors: None,
            incidents: std::mem::take(&mut *self.session.incidents.lock()),
            proxy: None,
            healing: None,
            faults: None,
            lease_reads: None,
            outages: tracker.outages().to_vec(),
            failovers: tracker.failovers(),
            leaders: tracker.leaders().to_vec(),
            throughput: std::mem::take(&mut *self.session.throughput.lock()),
            down_for: tracker.down_since().map(|since| since.elapsed()),
            started: self.session.started,
            ended,
        }
    }
}

/// Starts the thread `name`. `role` is what an error calls it.
fn spawn<T: Send + 'static>(
    session: &Arc<LoadSession>,
    role: &str,
    name: String,
    work: impl FnOnce(&Arc<LoadSession>) -> T + Send + 'static,
) -> Result<JoinHandle<T>, Error> {
    let session = Arc::clone(session);
    let spawned = thread::Builder::new().name(name).spawn(move || work(&session));
    spawned.map_err(|error| Error::local(format!("start a {role} thread"), error))
}

fn join<T>(thread: JoinHandle<T>) -> T {
    thread.join().expect("a panic aborts the process, so every client returns")
}
