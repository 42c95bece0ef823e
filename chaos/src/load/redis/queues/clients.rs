//! Runs the queue workloads that the cluster supports, each client in its own thread, and collects their findings.

use super::checker::Pop;
use super::features::{self, Support};
use super::findings::{MirrorCounts, QueueFindings};
use super::jobs::Queue;
use super::{mirror, rest};
use crate::load::redis::connection::{Findings, RedisClient};
use crate::load::session::LoadSession;
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::io::Result;
use std::thread;

type Workload<'a> = Box<dyn Fn(&mut RedisClient<'_, QueueFindings>) + Sync + 'a>;

/// Runs the workloads until the session ends and the cluster has come to rest.
pub(crate) fn run(session: &LoadSession) -> QueueFindings {
    let mut findings = QueueFindings::default();
    match features::probe(session) {
        Err(error) => findings.failure = Some(error.to_string()),
        Ok(Support::Nothing(reason)) => findings.skipped.push(format!("queues: {reason}")),
        Ok(Support::Collections) => {
            findings = run_queues(session, &[Pop::Blmove]);
            findings.skipped.push("the queue of BRPOP: pop-redelivery is off".to_owned());
        }
        Ok(Support::Redelivery) => findings = run_queues(session, &[Pop::Blmove, Pop::Brpop]),
    }
    findings
}

fn run_queues(session: &LoadSession, pops: &[Pop]) -> QueueFindings {
    let shared = Mutex::new(QueueFindings { mirror: Some(MirrorCounts::default()), ..QueueFindings::default() });
    let queues: Vec<Queue<'_>> = pops.iter().map(|pop| Queue::new(*pop, session, &shared)).collect();
    let settled = run_clients(session, &shared, &queues).and_then(|()| rest::settle(session, &queues));
    let mut findings = std::mem::take(&mut *shared.lock());
    for queue in queues {
        let checker = queue.checker.into_inner();
        if settled.is_ok() {
            findings.excused_losses.extend(checker.losses().excused);
        }
        let (counts, violations, anomalies) = checker.finish(settled.is_ok());
        match queue.pop {
            Pop::Blmove => findings.blmove = Some(counts),
            Pop::Brpop => findings.brpop = Some(counts),
        }
        for text in violations {
            findings.report(format!("{}: {text}", queue.pop.command()));
        }
        findings.anomalies.extend(anomalies);
    }
    match settled {
        Ok(leftovers) => findings.leftovers = leftovers,
        Err(error) => findings.failure = Some(error.to_string()),
    }
    for text in rest::check(findings.leftovers.unwrap_or_default()) {
        findings.report(text);
    }
    findings
}

/// Runs each workload at each node. Fails if a thread cannot start.
fn run_clients(session: &LoadSession, findings: &Mutex<QueueFindings>, queues: &[Queue<'_>]) -> Result<()> {
    let mut workloads: Vec<Workload<'_>> = vec![Box::new(mirror::run)];
    for queue in queues {
        workloads.push(Box::new(move |client| queue.produce(client)));
        workloads.push(Box::new(move |client| queue.consume(client)));
    }
    let clients =
        (0..session.settings.endpoints.len()).flat_map(|node| workloads.iter().map(move |workload| (node, workload)));
    thread::scope(|scope| {
        for (number, (node, workload)) in clients.enumerate() {
            let random =
                ChaCha8Rng::seed_from_u64(session.settings.seed.wrapping_add(0x7175_6575_0000 + number as u64));
            let run = move || workload(&mut RedisClient { session, findings, node, random, violations: 0.into() });
            thread::Builder::new().name(format!("queues-{number}")).spawn_scoped(scope, run)?;
        }
        Ok(())
    })
}
