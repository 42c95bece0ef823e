//! WAIT and WAITAOF. A follower acknowledges an entry once it is on its disk, so both count the same replicas.
//!
//! A timeout of 0 means `--redis-timeout`.

use crate::commands::connection::{APPLIED, REPLICAS};
use crate::commands::numbers::{at_least, integer, parse_integer};
use crate::connection::client::ConnectedClient;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::Context;
use crate::dispatch::request::{Action, Request};
use crate::forward::forwarder::Route;
use crate::keyspace::args::Args;
use crate::keyspace::command::{Call, Command};
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::state::{LocalCommand, ReplicaWait, RespState};
use crate::service::fault::Fault;
use crate::service::limits::timeout_ms;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use apexkv_client::protocol::Status;
use std::time::{Duration, Instant};

/// The bounds of the pause between two questions to the leader.
const PAUSE_MIN: Duration = Duration::from_micros(200);
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// The least time that the leader gets for an answer.
const QUESTION_TIME_MIN: Duration = Duration::from_millis(100);

impl ReplicaWait {
    fn new(context: &Context<'_>, wanted: u64, timeout_ms: i64, reports_durability: bool) -> ReplicaWait {
        let facts = context.cluster.facts();
        let followers = facts.others.len().max(facts.members.saturating_sub(1));
        let timeout = match timeout_ms {
            // Not for ever, or one dead node would stop clients whose writes are safe.
            0 => context.shared.limits.redis_timeout,
            ms => Duration::from_millis(ms.max(0) as u64),
        };
        ReplicaWait {
            wanted: wanted.min(followers as u64),
            guaranteed: facts.members as u64 / 2,
            timeout,
            reports_durability,
        }
    }

    fn reply(&self, replicas: u64) -> Reply<'static> {
        let replicas = Reply::Int(replicas as i64);
        if self.reports_durability { Reply::Array(vec![Reply::Int(1), replicas]) } else { replicas }
    }

    /// As in Redis, nothing waits in a transaction.
    fn start(self, state: &mut RespState) -> Reply<'static> {
        let reply = self.reply(self.guaranteed);
        if state.transaction.queue.is_none() {
            state.local = Some(LocalCommand::Wait(self));
        }
        reply
    }
}

fn parse_timeout(text: &[u8]) -> Result<i64, Fault> {
    parse_integer(text).ok_or_else(|| "timeout is not an integer or out of range".into())
}

pub(super) fn wait(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let wanted = integer(&args[1])?.max(0) as u64;
    Ok(ReplicaWait::new(context, wanted, parse_timeout(&args[2])?, false).start(state))
}

pub(super) fn waitaof(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    if !matches!(integer(&args[1])?, 0 | 1) {
        return Err("value is out of range, value must between 0 and 1".into());
    }
    let wanted = at_least(&args[2], 0, "value is out of range, must be positive")?;
    match parse_timeout(&args[3])? {
        ..0 => Err("timeout is negative".into()),
        timeout_ms => Ok(ReplicaWait::new(context, wanted, timeout_ms, true).start(state)),
    }
}

pub(super) fn run(
    state: &mut RespState,
    client: &mut ConnectedClient,
    input: &mut ReceiveBuffer,
    wait: &ReplicaWait,
) -> Result<(), Closed> {
    client.pipeline.wait_for_replies()?;
    let began = Instant::now();
    let time_left = || wait.timeout.saturating_sub(began.elapsed());
    let mut replicas = wait.guaranteed;
    let mut pause = PAUSE_MIN;
    if let Some(index) = ask(state, client, &APPLIED, None, time_left())? {
        while let Some(count) = ask(state, client, &REPLICAS, Some(index), time_left())? {
            replicas = replicas.max(count);
            let is_draining = client.node().shared.drain.dismisses_clients();
            if replicas >= wait.wanted || is_draining || time_left().is_zero() || input.has_hung_up() {
                break;
            }
            std::thread::sleep(pause.min(time_left()));
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }
    client.pipeline.note_progress(Instant::now());
    client.reply(state.format(), wait.reply(replicas));
    Ok(())
}

/// Returns the leader's answer, or `None` if there is no leader or it does not know the question.
fn ask(
    state: &mut RespState,
    client: &mut ConnectedClient,
    command: &'static Command,
    index: Option<u64>,
    time_left: Duration,
) -> Result<Option<u64>, Closed> {
    let timeout = time_left.min(client.node().shared.limits.redis_timeout).max(QUESTION_TIME_MIN);
    if !matches!(client.wait_for_route(timeout), Route::Local(_) | Route::Link(..)) {
        return Ok(None);
    }
    let index = index.map(|index| index.to_string());
    let args = request_of([command.name].into_iter().chain(index.as_deref()).map(str::as_bytes));
    let request = Request {
        action: Action::Call(Call { command, args }),
        format: encode::format(state.version | hide::ALL),
        timeout_ms: timeout_ms(timeout),
    };
    let principal = client.session.caller.principal();
    client.pipeline.begin(Some(Instant::now()));
    let answer = client.call(&mut state.remote, request, &principal)?;
    Ok((answer.status == Status::Ok).then_some(answer.index))
}
