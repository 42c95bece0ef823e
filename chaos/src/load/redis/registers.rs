//! Clients that send SET, GET, SET NX, DEL, INCR and transactions under WATCH on three shared keys, one at a time and
//! in pipelines.
//!
//! They move on to new keys after a round of commands, which keeps each history short. The last client to leave a round
//! checks it.

use super::connection::{RedisClient, RedisConnection};
use super::findings::RedisFindings;
use super::order::{self, ABSENT, Effect, KEYS, OrderVerdict, PriorValue, RedisOperation};
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::io::Result;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// Commands per round, summed over all clients.
const ROUND_COMMANDS: usize = 300;
/// A round also ends after this many unknown outcomes, because each multiplies the states of its check.
const ROUND_UNKNOWNS: usize = 24;
const PIPELINE_MAX: usize = 6;
/// State limit of the search. A round usually needs a few states per command.
const STATES_MAX: usize = 500_000;
/// The key of INCR. SET and DEL use the keys before it.
const COUNTER: usize = KEYS.len() - 1;

#[derive(Clone, Copy, Debug)]
enum RegisterCommand {
    Get,
    Set(i64),
    SetNx(i64),
    Del,
    Incr,
    /// A SET inside MULTI, after WATCH and a GET that returned `read`.
    Exec {
        read: i64,
        value: i64,
    },
}

impl RegisterCommand {
    /// Returns the commands to send. Only the reply to the last one matters.
    fn wire(self, key: &str) -> Vec<Vec<String>> {
        let args = |args: &[&str]| args.iter().map(|arg| (*arg).to_owned()).collect();
        match self {
            RegisterCommand::Get => vec![args(&["GET", key])],
            RegisterCommand::Set(value) => vec![args(&["SET", key, &value.to_string()])],
            RegisterCommand::SetNx(value) => vec![args(&["SET", key, &value.to_string(), "NX"])],
            RegisterCommand::Del => vec![args(&["DEL", key])],
            RegisterCommand::Incr => vec![args(&["INCR", key])],
            RegisterCommand::Exec { value, .. } => {
                vec![args(&["MULTI"]), args(&["SET", key, &value.to_string()]), args(&["EXEC"])]
            }
        }
    }

    /// Derives from the reply what the command observed and did. Returns `None` if the reply is invalid for this
    /// command.
    fn meaning(self, reply: &RedisReply) -> Option<(PriorValue, Effect)> {
        let may_be_done = reply.only().is_ok() || *reply == RedisReply::Unknown;
        Some(match (self, reply) {
            // EXEC may abort although nothing has changed.
            (_, RedisReply::Refused(_))
            | (RegisterCommand::Get, RedisReply::Unknown)
            | (RegisterCommand::Exec { .. }, RedisReply::Nil) => (PriorValue::Any, Effect::None),
            (RegisterCommand::Get, _) => (PriorValue::Is(reply.stored()?), Effect::None),
            (RegisterCommand::Set(value), _) if may_be_done => (PriorValue::Any, Effect::Set(value)),
            (RegisterCommand::SetNx(value), _) if may_be_done => (PriorValue::Is(ABSENT), Effect::Set(value)),
            (RegisterCommand::SetNx(_), RedisReply::Nil) => (PriorValue::Present, Effect::None),
            (RegisterCommand::Del, RedisReply::Number(0)) => (PriorValue::Is(ABSENT), Effect::None),
            (RegisterCommand::Del, RedisReply::Number(1) | RedisReply::Unknown) => {
                (PriorValue::Present, Effect::Set(ABSENT))
            }
            (RegisterCommand::Incr, RedisReply::Number(sum)) => {
                (PriorValue::Is(sum.checked_sub(1)?), Effect::Increment)
            }
            (RegisterCommand::Incr, RedisReply::Unknown) => (PriorValue::Any, Effect::Increment),
            (RegisterCommand::Exec { read, value }, _) if may_be_done => (PriorValue::Is(read), Effect::Set(value)),
            _ => return None,
        })
    }
}

/// Adds a command and its reply to a client's history, unless it neither observed nor changed anything. Returns false
/// if the reply is invalid for the command.
fn record(
    history: &mut Vec<RedisOperation>,
    key: usize,
    command: RegisterCommand,
    reply: &RedisReply,
    sent: u64,
    answered: u64,
) -> bool {
    let Some((before, effect)) = command.meaning(reply) else { return false };
    if before != PriorValue::Any || effect != Effect::None {
        let answered = (*reply != RedisReply::Unknown).then_some(answered);
        let text = format!("{command:?} on {} -> {reply:?}", KEYS[key]);
        history.push(RedisOperation { key, before, effect, sent, answered, text });
    }
    true
}

/// Returns the name of a key in a round.
fn name(settings: &LoadSettings, round: u64, key: &str) -> String {
    format!("{}-redis_{round}_{key}", settings.prefix)
}

/// Returns the keys of all rounds.
pub(crate) fn keys(settings: &LoadSettings, rounds: u64) -> impl Iterator<Item = String> {
    (0..rounds).flat_map(move |round| KEYS.map(|key| name(settings, round, key)))
}

struct RegisterRound {
    number: u64,
    /// The operations of the client of each node.
    histories: Mutex<Vec<Vec<RedisOperation>>>,
}

impl RegisterRound {
    fn new(number: u64, nodes: usize) -> Arc<RegisterRound> {
        Arc::new(RegisterRound { number, histories: Mutex::new(vec![Vec::new(); nodes]) })
    }

    fn is_full(&self) -> bool {
        let histories = self.histories.lock();
        let operations = || histories.iter().flatten();
        let unknowns = operations().filter(|operation| operation.answered.is_none()).count();
        operations().count() >= ROUND_COMMANDS || unknowns >= ROUND_UNKNOWNS
    }

    /// Releases this reference to the round, and checks the round if it was the last.
    fn leave(self: Arc<RegisterRound>, findings: &Mutex<RedisFindings>) {
        let Some(RegisterRound { number, histories }) = Arc::into_inner(self) else { return };
        let histories = histories.into_inner();
        let verdict = order::check(&histories, STATES_MAX);
        let mut findings = findings.lock();
        findings.rounds = findings.rounds.max(number + 1);
        for operation in histories.iter().flatten() {
            if operation.answered.is_some() {
                findings.answered += 1;
            } else {
                findings.unknown += 1;
            }
        }
        match verdict {
            OrderVerdict::Linearizable => {}
            OrderVerdict::Undecided => findings.undecided += 1,
            OrderVerdict::Violation(text) => findings.violation(format!("NOT LINEARIZABLE in round {number}: {text}")),
        }
    }
}

/// Shared by the clients of all nodes.
pub(super) struct Registers {
    current: Mutex<Arc<RegisterRound>>,
    last_value: AtomicI64,
}

impl Registers {
    pub(super) fn new(nodes: usize) -> Registers {
        Registers { current: Mutex::new(RegisterRound::new(0, nodes)), last_value: AtomicI64::new(ABSENT) }
    }

    /// Sends commands until the session ends.
    pub(super) fn run(&self, client: &mut RedisClient<'_>) {
        client.repeat(|client, connection| {
            let round = Arc::clone(&self.current.lock());
            let result = self.step(client, connection, &round);
            let is_full = round.is_full();
            let mut current = self.current.lock();
            if is_full && current.number == round.number {
                *current = RegisterRound::new(round.number + 1, client.session.settings.endpoints.len());
            }
            drop(current);
            round.leave(client.findings);
            result
        });
    }

    /// Checks the last round, after all clients have stopped.
    pub(super) fn finish(self, findings: &Mutex<RedisFindings>) {
        self.current.into_inner().leave(findings);
    }

    fn step(
        &self,
        client: &mut RedisClient<'_>,
        connection: &mut RedisConnection,
        round: &RegisterRound,
    ) -> Result<()> {
        let length = match client.random.random_range(0..5u32) {
            0 => return self.transact(client, connection, round),
            1 | 2 => 1,
            _ => client.random.random_range(2..=PIPELINE_MAX),
        };
        let commands: Vec<_> = (0..length).map(|_| self.random_command(&mut client.random)).collect();
        exchange(client, connection, round, &commands)?;
        Ok(())
    }

    /// Returns the number of a key, and a command for it.
    fn random_command(&self, random: &mut ChaCha8Rng) -> (usize, RegisterCommand) {
        let key = random.random_range(0..COUNTER);
        match random.random_range(0..12u32) {
            0..4 => (key, RegisterCommand::Get),
            4..6 => (key, RegisterCommand::Set(self.new_value())),
            6 => (key, RegisterCommand::SetNx(self.new_value())),
            7 => (key, RegisterCommand::Del),
            8 | 9 => (COUNTER, RegisterCommand::Incr),
            _ => (COUNTER, RegisterCommand::Get),
        }
    }

    fn transact(
        &self,
        client: &mut RedisClient<'_>,
        connection: &mut RedisConnection,
        round: &RegisterRound,
    ) -> Result<()> {
        let key = client.random.random_range(0..COUNTER);
        let watching =
            connection.call(&[&["UNWATCH"], &["WATCH", &name(&client.session.settings, round.number, KEYS[key])]])?;
        if !watching.is_ok() {
            client.unexpected("WATCH", &watching);
        } else if let Some(read) = exchange(client, connection, round, &[(key, RegisterCommand::Get)])?.stored() {
            exchange(client, connection, round, &[(key, RegisterCommand::Exec { read, value: self.new_value() })])?;
        }
        Ok(())
    }

    fn new_value(&self) -> i64 {
        self.last_value.fetch_add(1, Relaxed) + 1
    }
}

/// Sends a pipeline, records its replies, and returns the last one. After an I/O error, all further outcomes are
/// unknown.
fn exchange(
    client: &RedisClient<'_>,
    connection: &mut RedisConnection,
    round: &RegisterRound,
    commands: &[(usize, RegisterCommand)],
) -> Result<RedisReply> {
    let session = client.session;
    let wire: Vec<_> = commands
        .iter()
        .map(|(key, command)| command.wire(&name(&session.settings, round.number, KEYS[*key])))
        .collect();
    let sent = session.microseconds();
    let mut last = connection.send(&wire.concat()).map(|()| RedisReply::Nil);
    for (&(key, command), parts) in commands.iter().zip(&wire) {
        if last.is_ok() {
            last = connection.receive_last(parts.len());
        }
        let answered = session.microseconds();
        let reply = last.as_ref().unwrap_or(&RedisReply::Unknown);
        let is_valid = record(&mut round.histories.lock()[client.node], key, command, reply, sent, answered);
        if !is_valid {
            client.unexpected(&format!("{command:?}"), reply);
        }
    }
    last
}

#[cfg(test)]
mod tests;
