//! Clients that send SET, GET, SET NX, DEL, INCR and transactions under WATCH on three shared keys, one at a time and in pipelines.
//!
//! They move on to new keys after a round of commands, which keeps each history short. The last client to leave a round checks it.

use super::connection::{RedisClient, RedisConnection};
use super::findings::RedisFindings;
use super::order::{self, ABSENT, Effect, KEYS, OrderVerdict, PriorValue, RedisOperation};
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use parking_lot::Mutex;
use rand::RngExt;
use std::io::Result;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// Commands per round, summed over all clients.
const ROUND_COMMANDS: usize = 300;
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
            RegisterCommand::Exec { value, .. } => vec![args(&["MULTI"]), args(&["SET", key, &value.to_string()]), args(&["EXEC"])],
        }
    }

    /// Derives from the reply what the command observed and did. Returns `None` if the reply is invalid for this command.
    fn meaning(self, reply: &RedisReply) -> Option<(PriorValue, Effect)> {
        let may_be_done = reply.only().is_ok() || *reply == RedisReply::Unknown;
        Some(match (self, reply) {
            // EXEC may abort although nothing has changed.
            (_, RedisReply::Refused(_)) | (RegisterCommand::Get, RedisReply::Unknown) | (RegisterCommand::Exec { .. }, RedisReply::Nil) => {
                (PriorValue::Any, Effect::None)
            }
            (RegisterCommand::Get, _) => (PriorValue::Is(reply.stored()?), Effect::None),
            (RegisterCommand::Set(value), _) if may_be_done => (PriorValue::Any, Effect::Set(value)),
            (RegisterCommand::SetNx(value), _) if may_be_done => (PriorValue::Is(ABSENT), Effect::Set(value)),
            (RegisterCommand::SetNx(_), RedisReply::Nil) => (PriorValue::Present, Effect::None),
            (RegisterCommand::Del, RedisReply::Number(0)) => (PriorValue::Is(ABSENT), Effect::None),
            (RegisterCommand::Del, RedisReply::Number(1) | RedisReply::Unknown) => (PriorValue::Present, Effect::Set(ABSENT)),
            (RegisterCommand::Incr, RedisReply::Number(sum)) => (PriorValue::Is(sum.checked_sub(1)?), Effect::Increment),
            (RegisterCommand::Incr, RedisReply::Unknown) => (PriorValue::Any, Effect::Increment),
            (RegisterCommand::Exec { read, value }, _) if may_be_done => (PriorValue::Is(read), Effect::Set(value)),
            _ => return None,
        })
    }
}

/// Adds a command and its reply to a client's history, unless it neither observed nor changed anything. Returns false if the reply is
/// invalid for the command.
fn record(history: &mut Vec<RedisOperation>, key: usize, command: RegisterCommand, reply: &RedisReply, sent: u64, answered: u64) -> bool {
    let Some((before, effect)) = command.meaning(reply) else { return false };
    if (before, effect) != (PriorValue::Any, Effect::None) {
        let (answered, text) = ((*reply != RedisReply::Unknown).then_some(answered), format!("{command:?} on {} -> {reply:?}", KEYS[key]));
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

struct Round {
    number: u64,
    /// The operations of the client of each node.
    histories: Mutex<Vec<Vec<RedisOperation>>>,
}

impl Round {
    fn new(number: u64, nodes: usize) -> Arc<Round> {
        Arc::new(Round { number, histories: Mutex::new(vec![Vec::new(); nodes]) })
    }

    /// Releases this reference to the round, and checks the round if it was the last.
    fn leave(self: Arc<Round>, findings: &Mutex<RedisFindings>) {
        let Some(Round { number, histories }) = Arc::into_inner(self) else { return };
        let histories = histories.into_inner();
        let verdict = order::check(&histories, STATES_MAX);
        let mut findings = findings.lock();
        findings.rounds = findings.rounds.max(number + 1);
        for operation in histories.iter().flatten() {
            *(if operation.answered.is_some() { &mut findings.answered } else { &mut findings.unknown }) += 1;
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
    current: Mutex<Arc<Round>>,
    last_value: AtomicI64,
}

impl Registers {
    pub(super) fn new(nodes: usize) -> Registers {
        Registers { current: Mutex::new(Round::new(0, nodes)), last_value: AtomicI64::new(ABSENT) }
    }

    /// Sends commands until the session ends.
    pub(super) fn run(&self, client: &mut RedisClient<'_>) {
        client.repeat(|client, connection| {
            let round = Arc::clone(&self.current.lock());
            let result = self.step(client, connection, &round);
            let recorded: usize = round.histories.lock().iter().map(Vec::len).sum();
            let mut current = self.current.lock();
            if recorded >= ROUND_COMMANDS && current.number == round.number {
                *current = Round::new(round.number + 1, client.session.settings.endpoints.len());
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

    fn step(&self, client: &mut RedisClient<'_>, connection: &mut RedisConnection, round: &Round) -> Result<()> {
        let length = match client.random.random_range(0..5u32) {
            0 => return self.transact(client, connection, round),
            1 | 2 => 1,
            _ => client.random.random_range(2..=PIPELINE_MAX),
        };
        let mut choose = || match (client.random.random_range(0..COUNTER), client.random.random_range(0..12u32)) {
            (key, 0..4) => (key, RegisterCommand::Get),
            (key, 4..6) => (key, RegisterCommand::Set(self.new_value())),
            (key, 6) => (key, RegisterCommand::SetNx(self.new_value())),
            (key, 7) => (key, RegisterCommand::Del),
            (_, 8 | 9) => (COUNTER, RegisterCommand::Incr),
            _ => (COUNTER, RegisterCommand::Get),
        };
        let commands: Vec<_> = (0..length).map(|_| choose()).collect();
        exchange(client, connection, round, &commands).map(drop)
    }

    fn transact(&self, client: &mut RedisClient<'_>, connection: &mut RedisConnection, round: &Round) -> Result<()> {
        let key = client.random.random_range(0..COUNTER);
        let watching = connection.call(&[&["UNWATCH"], &["WATCH", &name(&client.session.settings, round.number, KEYS[key])]])?;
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

/// Sends a pipeline, records its replies, and returns the last one. After an I/O error, all further outcomes are unknown.
fn exchange(
    client: &RedisClient<'_>,
    connection: &mut RedisConnection,
    round: &Round,
    commands: &[(usize, RegisterCommand)],
) -> Result<RedisReply> {
    let session = client.session;
    let wire: Vec<_> = commands.iter().map(|(key, command)| command.wire(&name(&session.settings, round.number, KEYS[*key]))).collect();
    let sent = session.microseconds();
    let mut last = connection.send(&wire.concat()).map(|()| RedisReply::Nil);
    for (&(key, command), parts) in commands.iter().zip(&wire) {
        last = last.and_then(|before| parts.iter().try_fold(before, |_, _| connection.receive()));
        let (reply, answered) = (last.as_ref().unwrap_or(&RedisReply::Unknown), session.microseconds());
        if !record(&mut round.histories.lock()[client.node], key, command, reply, sent, answered) {
            client.unexpected(&format!("{command:?}"), reply);
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::RegisterCommand::{Del, Exec, Get, Incr, Set, SetNx};
    use super::*;
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::SeedableRng;

    const A: usize = 0;
    const B: usize = 1;
    const N: usize = COUNTER;
    const UNKNOWN: &str = "-UNKNOWN";

    /// Client, time of sending, key, command and reply. Each reply takes 5 units of time.
    type Line<'a> = (usize, u64, usize, RegisterCommand, &'a str);

    fn histories(lines: &[Line<'_>]) -> Vec<Vec<RedisOperation>> {
        let mut histories = vec![Vec::new(); 3];
        for &(client, sent, key, command, reply) in lines {
            assert!(record(&mut histories[client], key, command, &RedisReply::of(reply), sent, sent + 5), "{command:?} {reply}");
        }
        histories
    }

    fn is_valid(lines: &[Line<'_>]) -> bool {
        let verdict = order::check(&histories(lines), STATES_MAX);
        assert_ne!(verdict, OrderVerdict::Undecided);
        verdict == OrderVerdict::Linearizable
    }

    #[test]
    fn a_stale_read_is_a_violation_unless_it_overlaps_the_write() {
        assert!(is_valid(&[(0, 0, A, Set(1), "+OK"), (1, 5, A, Get, "$-1")]));
        let stale = histories(&[(0, 0, A, Set(1), "+OK"), (1, 6, A, Get, "$-1")]);
        let OrderVerdict::Violation(text) = order::check(&stale, STATES_MAX) else { panic!("the read is stale") };
        assert!(text.contains("a = 1") && text.contains("client 1, 6 to 11: Get on a -> Nil"), "{text}");
        assert_eq!(order::check(&stale, 1), OrderVerdict::Undecided);
    }

    #[test]
    fn only_one_of_two_conflicting_commands_succeeds() {
        assert!(!is_valid(&[(0, 0, A, SetNx(1), "+OK"), (1, 0, A, SetNx(2), "+OK")]));
        assert!(!is_valid(&[(0, 0, A, SetNx(1), "$-1"), (1, 0, A, SetNx(2), "$-1")]));
        assert!(!is_valid(&[(0, 0, N, Incr, ":1"), (1, 0, N, Incr, ":1")]));
        assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, Del, ":1"), (1, 10, A, Del, ":1")]));
        let (first, second) = (Exec { read: 1, value: 2 }, Exec { read: 1, value: 3 });
        assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, first, "*1|+OK"), (1, 10, A, second, "*1|+OK")]));
        assert!(is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, first, "*1|+OK"), (1, 10, A, second, "*-1")]));
    }

    #[test]
    fn a_pipeline_takes_effect_in_order() {
        assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 0, A, Get, "$-1")]));
        assert!(!is_valid(&[(0, 0, N, Incr, ":2"), (0, 0, N, Incr, ":1")]));
        assert!(!is_valid(&[(0, 0, A, Get, "+1"), (0, 0, A, Set(1), UNKNOWN)]), "a read has seen a later write");
        let reads = |a| [(0, 0, A, Set(1), "+OK"), (0, 0, B, Set(2), "+OK"), (1, 0, B, Get, "+2"), (1, 0, A, Get, a)];
        assert!(is_valid(&reads("+1")) && !is_valid(&reads("$-1")), "the order holds across keys");
    }

    #[test]
    fn a_refused_write_has_no_effect_and_an_unknown_one_at_most_one() {
        for refusal in ["-NOLEADER", "-OVERLOAD"] {
            assert!(!is_valid(&[(0, 0, A, Set(1), refusal), (1, 10, A, Get, "+1")]));
        }
        assert!(!is_valid(&[(0, 0, A, Exec { read: ABSENT, value: 1 }, "*-1"), (1, 10, A, Get, "+1")]));
        assert!(is_valid(&[(0, 0, A, Set(1), UNKNOWN), (0, 10, A, Get, "$-1"), (1, 20, A, Get, "+1")]));
        assert!(!is_valid(&[(0, 0, A, Set(1), UNKNOWN), (0, 10, A, Del, ":1"), (1, 20, A, Get, "+1")]));
        assert!(!is_valid(&[(1, 0, A, Get, "+1"), (0, 10, A, Set(1), UNKNOWN)]));
        assert!(is_valid(&[(0, 0, N, Incr, UNKNOWN), (1, 10, N, Incr, ":2")]));
        assert!(!is_valid(&[(0, 0, N, Incr, UNKNOWN), (1, 10, N, Incr, ":3")]));
        assert!(is_valid(&[(0, 0, A, Set(1), "+OK"), (1, 10, A, Del, UNKNOWN), (2, 10, A, SetNx(2), UNKNOWN), (0, 20, A, Get, "+2")]));
    }

    #[test]
    fn a_reply_that_does_not_fit_its_command_is_rejected() {
        for (command, reply) in [(Get, ":1"), (Get, "+OK"), (Set(1), "$-1"), (Del, ":2"), (Incr, "-ERR"), (SetNx(1), "+QUEUED")] {
            assert_eq!(command.meaning(&RedisReply::of(reply)), None, "{command:?} {reply}");
        }
    }

    /// The rules that shorten the search must not reject a valid history.
    #[test]
    fn what_a_correct_store_answers_is_accepted() {
        for seed in 0..200 {
            let (mut random, mut values) = (ChaCha8Rng::seed_from_u64(seed), [ABSENT; KEYS.len()]);
            let mut histories = vec![Vec::new(); 3];
            for now in 1..100 {
                let key = random.random_range(0..KEYS.len());
                let old = values[key];
                let (command, reply, new) = match random.random_range(0..5u32) {
                    0 | 1 => (Get, RedisReply::Text(old.to_string()), old),
                    _ if key == COUNTER => (Incr, RedisReply::Number(old + 1), old + 1),
                    2 => (Set(now), RedisReply::of("+OK"), now),
                    3 if old == ABSENT => (SetNx(now), RedisReply::of("+OK"), now),
                    3 => (SetNx(now), RedisReply::Nil, old),
                    _ => (Del, RedisReply::Number(i64::from(old != ABSENT)), ABSENT),
                };
                let (reply, new) = match random.random_range(0..10u32) {
                    0 => (RedisReply::Unknown, old),
                    1 => (RedisReply::Unknown, new),
                    _ => (reply, new),
                };
                values[key] = new;
                let (sent, answered) = (now.unsigned_abs() / 8 * 8, now.unsigned_abs() / 8 * 8 + 10);
                assert!(record(&mut histories[random.random_range(0..3usize)], key, command, &reply, sent, answered));
            }
            assert_eq!(order::check(&histories, STATES_MAX), OrderVerdict::Linearizable, "seed {seed}");
        }
    }
}
