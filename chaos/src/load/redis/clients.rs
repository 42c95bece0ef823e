//! The Redis client threads: starts one per workload and node, and collects their findings.

use super::accounts;
use super::connection::RedisClient;
use super::counter;
use super::findings::RedisFindings;
use super::pubsub::Channel;
use super::registers::Registers;
use super::token;
use super::unanswered;
use crate::error::Error;
use crate::load::bank::BankLedger;
use crate::load::session::LoadSession;
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

struct SharedState {
    session: Arc<LoadSession>,
    findings: Mutex<RedisFindings>,
    ledger: Mutex<BankLedger>,
    registers: Registers,
    channel: Channel,
}

type Workload = fn(&SharedState, &mut RedisClient<'_>);

const WORKLOADS: [Workload; 9] = [
    |shared, client| {
        let ledger = counter::count(client);
        shared.ledger.lock().add(ledger);
    },
    |shared, client| {
        if shared.session.settings.mixed > 0 {
            counter::read(client);
        }
    },
    |shared, client| shared.registers.run(client),
    |_, client| accounts::run(client),
    |_, client| token::run(client),
    |shared, client| shared.channel.publish(client),
    |shared, client| shared.channel.subscribe(client, false),
    |shared, client| shared.channel.subscribe(client, true),
    |_, client| if client.is_proxied() { counter::count_alone(client) } else { unanswered::run(client) },
];

/// The running clients.
pub(crate) struct RedisClients {
    shared: Arc<SharedState>,
    threads: Vec<JoinHandle<()>>,
}

impl RedisClients {
    pub(crate) fn start(session: &Arc<LoadSession>) -> Result<RedisClients, Error> {
        let settings = &session.settings;
        let nodes = settings.endpoints.len();
        let shared = SharedState {
            session: Arc::clone(session),
            findings: Mutex::default(),
            ledger: Mutex::default(),
            registers: Registers::new(nodes),
            channel: Channel::new(settings),
        };
        let mut clients = RedisClients { shared: Arc::new(shared), threads: Vec::new() };
        let assignments = (0..nodes).flat_map(|node| WORKLOADS.map(|workload| (node, workload)));
        for (number, (node, workload)) in assignments.enumerate() {
            let shared = Arc::clone(&clients.shared);
            let random = ChaCha8Rng::seed_from_u64(settings.seed.wrapping_add(0x7265_7370_0000 + number as u64));
            let run = move || {
                let SharedState { session, findings, .. } = &*shared;
                workload(&shared, &mut RedisClient { session, findings, node, random, violations: 0.into() });
            };
            let spawned = thread::Builder::new().name(format!("redis-{number}")).spawn(run);
            clients.threads.push(spawned.map_err(|error| Error::local("start a client thread", error))?);
        }
        Ok(clients)
    }

    /// Waits for the clients after the session has ended. Also returns their increments of the bank's counter.
    pub(crate) fn finish(self) -> (RedisFindings, BankLedger) {
        for thread in self.threads {
            thread.join().expect("a panic aborts the process, so every client returns");
        }
        let shared = Arc::into_inner(self.shared).expect("all threads have exited");
        shared.registers.finish(&shared.findings);
        let mut findings = shared.findings.into_inner();
        shared.channel.finish(&shared.session.settings, &mut findings);
        (findings, shared.ledger.into_inner())
    }
}
