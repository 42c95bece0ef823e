//! Blocking commands: BLPOP, XREAD with BLOCK, and the like. **A client waits on its own node, and the leader holds
//! nothing for it.** So an idle client writes nothing, holds up no drain, and does not notice a leader change.
//!
//! 1. The command is *attempted*: it runs on the leader without waiting, as in MULTI. A result or an error is the
//!    reply. Unless this node's own state shows something to take, a *probe* comes first, which is a read.
//! 2. If there is nothing, the client joins the [queues](crate::watch::wait_queues) of its keys, and sleeps. From then
//!    on nil is a correct reply, so an attempt that finds no leader is ignored.
//! 3. When it is due, it looks at this node's state, and attempts the command again if that shows something. While that
//!    state is stale, and after a change of users, it probes.
//!
//! A *poll*, a pop with a short timeout, skips step 1 if this node's state shows nothing. Nil then becomes correct by a
//! shared confirmation, at the timeout or after a second. If that fails, the poll probes after all.
//!
//! The timeout never interrupts an attempt.
//!
//! A client that disconnects while it waits pops nothing, unless 16 KiB or more of later requests hide the
//! disconnection. One that waits for several keys gets WRONGTYPE if an earlier key has changed its type when a later
//! one is filled.
//!
//! Further differences from Redis:
//!
//! * A pop with a timeout of 0.1 to 10 s may return an error if its key changes type, or a long outage begins, during
//!   the first second of the wait.
//! * During an outage, a pop with a timeout of up to 1 s may wait for a leader beyond that timeout.
//!
//! | file | contents |
//! |---|---|
//! | `attempt` | one attempt, and which of its replies reach the client |
//! | `confirmations` | how polls share a request to the leader |
//! | `sleep` | sleeping until the client is due, is unblocked or disconnects |
//! | `sweeper` | the thread that redelivers items; see `src/commands/receipts.rs` |
//! | `ages`, `removals` | which receipts are overdue; removing those of delivered items |

mod ages;
pub(super) mod attempt;
pub(super) mod confirmations;
pub(super) mod removals;
pub(super) mod sleep;
pub(super) mod sweeper;

use crate::connection::client::QUIET_TIME;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::Flow;
use crate::forward::forwarder::Route;
use crate::keyspace::command::Call;
use crate::protocols::resp::blocking::attempt::{Attempts, BlockingCall, Outcome};
use crate::protocols::resp::blocking::sleep::{Blocked, LinkTimeout, NO_LINKS, Sleeper};
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::service::cluster::drain::DrainPhase;
use crate::service::fault::Fault;
use crate::service::limits::{AWAITED_KEYS_MAX, READ_STEP_BYTES};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::watch::notifier::refresh;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// While this node's state is older than this, it may lack the change that a client waits for, so the client probes
/// this often.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A search for idle entries visits all pending ones, so a waiter rests for so many times as long as its search took.
const CLAIM_REST_FACTOR: u32 = 100;
const CLAIM_REST_MAX: Duration = Duration::from_secs(30);
/// The pause after an attempt that found no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How often a command looks whether its first attempt can be made.
const START_POLL: Duration = Duration::from_millis(5);
/// Approximate memory use of a position in a queue.
const POSITION_BYTES: usize = 64;
/// The command keeps its keys, and a new queue has its key as its name and as its range.
const KEY_COPIES: usize = 3;

const CATCHING_UP: &str = "this node has not caught up with the leader since its start; try again, or ask another node";
const NO_MEMORY: &str = "the memory for waiting clients and open transactions is exhausted; try again later";

/// Runs a blocking command. If the client disconnects while it waits, or the node drains or withdraws, the connection
/// is closed without a reply.
pub(super) fn run(
    mut attempts: Attempts<'_>,
    sleeper: &mut Option<Sleeper>,
    input: &mut ReceiveBuffer,
) -> Result<Flow, Closed> {
    let deadline = attempts.start_timeout().and_then(|timeout| Instant::now().checked_add(timeout));
    attempts.client.pipeline.wait_for_replies()?;
    // A client that does not read must not hold up those after it in a queue.
    attempts.client.pipeline.wait_for_client()?;
    let buffered = input.bytes().len();
    let mut route = Route::None;
    let has_route = |attempts: &mut Attempts<'_>| {
        route = attempts.client.wait_for_route(Duration::ZERO);
        !matches!(route, Route::None)
    };
    let flow = match delay_until(&mut attempts, input, has_route, Fault::NO_LEADER) {
        Some(ended) => ended,
        None if matches!(route, Route::Relay) => attempts.reply(Fault::failed(NO_LINKS)),
        None => serve(&mut attempts, sleeper, input, deadline)?,
    };
    attempts.client.follows_writes = true;
    let read_ahead = input.bytes().len() - buffered;
    attempts.client.node().outlet.metrics.client_bytes_in.add(read_ahead as u64);
    attempts.acknowledge(input.socket())?;
    // The time spent waiting does not count against the timeouts of later commands.
    attempts.client.pipeline.note_progress(Instant::now());
    Ok(flow)
}

/// Delays the first attempt until `is_possible`. Returns a flow if the command has ended instead: with `refusal` at the
/// timeout, or because the client has disconnected, so that nothing is popped for it. Without a delay, a client that
/// has closed only its sending side is served.
fn delay_until(
    attempts: &mut Attempts<'_>,
    input: &mut ReceiveBuffer,
    mut is_possible: impl FnMut(&mut Attempts<'_>) -> bool,
    refusal: Fault,
) -> Option<Flow> {
    let began = Instant::now();
    while !is_possible(attempts) {
        if attempts.client.fails_at_once() && !matches!(attempts.client.host.route(), Route::Local(_) | Route::Link(..))
        {
            attempts.client.is_turned_away = true;
            return Some(attempts.refuse(refusal));
        }
        if began.elapsed() >= attempts.timeout() {
            return Some(attempts.refuse(refusal));
        }
        std::thread::sleep(START_POLL);
        if input.has_hung_up() {
            return Some(Flow::Close);
        }
    }
    None
}

fn serve(
    attempts: &mut Attempts<'_>,
    sleeper: &mut Option<Sleeper>,
    input: &mut ReceiveBuffer,
    deadline: Option<Instant>,
) -> Result<Flow, Closed> {
    // Read before the first attempt, so that no later revocation is missed.
    let users = attempts.client.node().users.last_change();
    if !attempts.resolve_last_ids()? {
        return Ok(Flow::Continue);
    }
    attempts.begin_poll();
    let step = Step::begin();
    let waits_for_memory = step::try_cover(Claim::Read, attempts.copy_bytes() + READ_STEP_BYTES).is_err();
    let may_be_ready = attempts.may_be_ready();
    drop(step);
    if waits_for_memory && input.has_hung_up() {
        return Ok(Flow::Close);
    }
    let outcome = if !may_be_ready && attempts.may_skip_probe() {
        Outcome::Nothing
    } else {
        match first_attempt(attempts, input, may_be_ready)? {
            None => return Ok(Flow::Close),
            Some(Outcome::Answered) => return Ok(Flow::Continue),
            Some(outcome) => outcome,
        }
    };
    let sleeper = match sleeper {
        Some(sleeper) => sleeper,
        None => match Sleeper::new(attempts.client) {
            Ok(new) => sleeper.insert(new),
            Err(fault) => return Ok(attempts.reply(fault)),
        },
    };
    match wait(attempts, sleeper, input, deadline, users, outcome == Outcome::Failed)? {
        Some(last_reply) => Ok(attempts.reply(last_reply)),
        None => Ok(Flow::Close),
    }
}

/// Answers the command, or makes nil a correct reply. Returns `None` if the connection must close.
fn first_attempt(
    attempts: &mut Attempts<'_>,
    input: &mut ReceiveBuffer,
    may_be_ready: bool,
) -> Result<Option<Outcome>, Closed> {
    if !may_be_ready {
        let outcome = attempts.probe()?;
        if outcome != Outcome::Ready {
            return Ok(Some(outcome));
        }
        // A probe can last through a failover, so the item may be newer than the disconnection.
        if input.has_hung_up() {
            return Ok(None);
        }
    }
    if let Some(ended) = delay_until(attempts, input, |attempts| attempts.may_pop(), Fault::overload(CATCHING_UP)) {
        return Ok((ended == Flow::Continue).then_some(Outcome::Answered));
    }
    let outcome = attempts.run(None)?;
    attempts.is_waiting = true;
    Ok(Some(outcome))
}

/// Waits, and returns what is left to reply, or `None` if the connection must close. `users` is the last change of a
/// user that the attempts so far have seen.
fn wait(
    attempts: &mut Attempts<'_>,
    sleeper: &Sleeper,
    input: &mut ReceiveBuffer,
    deadline: Option<Instant>,
    mut users: u64,
    mut must_probe: bool,
) -> Result<Option<Reply<'static>>, Closed> {
    let host = Arc::clone(&attempts.client.host);
    let BlockingCall { call: Call { args, .. }, awaited } = &attempts.call;
    if awaited.keys.len() > AWAITED_KEYS_MAX {
        return Ok(Some(
            Fault::from(format!("a command waits for at most {AWAITED_KEYS_MAX} keys; use several connections")).into(),
        ));
    }
    let mut memory = host.node.outlet.memory.session.reservation();
    if !memory.try_grow(KEY_COPIES * args.memory() + awaited.keys.len() * POSITION_BYTES) {
        return Ok(Some(Fault::overload(NO_MEMORY).into()));
    }
    let ticket = match sleeper.waiter.enqueue(attempts.call.stored_keys(), &attempts.call.queue_kind(), awaited.count) {
        Ok(ticket) => ticket,
        Err(fault) => return Ok(Some(fault.into())),
    };
    let blocked = Blocked::new(&host.node.shared.blocked_clients, Arc::clone(&attempts.session.unblocker), sleeper);
    let began = Instant::now();
    let mut check_at = began + PROBE_INTERVAL;
    let mut claim_at = began;
    let mut last_search = Duration::ZERO;
    let mut _link_timeout = None;
    let imposed_reply = loop {
        attempts.client.listen_to_bell();
        let latest_users = host.node.users.last_change();
        // After a close, redis-py would repeat the writes of this pipeline. An early timeout does less harm.
        let must_answer = attempts.client.follows_writes && deadline.is_some();
        if must_answer && host.node.shared.drain.phase() >= DrainPhase::Closing {
            input.socket().hold_output();
            return Ok(Some(Reply::NilArray));
        }
        if (host.node.shared.drain.dismisses_clients() && !must_answer) || attempts.is_revoked()? {
            return Ok(None);
        }
        must_probe |= latest_users != users;
        users = latest_users;
        if Instant::now() >= check_at {
            check_at = Instant::now() + PROBE_INTERVAL;
            if attempts.client.attachment.is_some() {
                _link_timeout.get_or_insert_with(|| LinkTimeout::start(Arc::clone(input.transport())));
            }
            must_probe |= !attempts.confirm_nil();
            must_probe |= attempts.call.awaited.claims && Instant::now() >= claim_at;
            let now = refresh(&sleeper.watches);
            must_probe |= !sleeper.watches.is_fresh_at(now.saturating_sub(PROBE_INTERVAL.as_millis() as u64));
            if attempts.session.subscriptions.is_some() {
                host.node.shared.channels.follow(host.leader());
            }
            ticket.pass_stuck_waiters(Instant::now());
        }
        let claim_began = (must_probe && attempts.call.awaited.claims).then(Instant::now);
        let is_due = ticket.take_due();
        let mut outcome = if is_due && attempts.may_be_ready() { Outcome::Ready } else { Outcome::Nothing };
        // An attempt would wait for a leader without watching the socket or the timeout.
        if (must_probe || outcome == Outcome::Ready) && matches!(host.route(), Route::None | Route::Relay) {
            outcome = Outcome::Failed;
        } else if must_probe && outcome == Outcome::Nothing {
            outcome = attempts.probe()?;
        }
        if outcome == Outcome::Ready {
            if input.has_hung_up() {
                return Ok(None);
            }
            outcome = ticket.attempt(Instant::now(), || attempts.run(Some(&ticket)))?;
        }
        if outcome == Outcome::Answered {
            return Ok(Some(Reply::Silent));
        }
        if outcome == Outcome::Failed && attempts.client.is_withdrawn() {
            return Ok(None);
        }
        ticket.keep_waiting();
        if let Some(began) = claim_began {
            // One slow search may have waited for an election.
            let search = began.elapsed();
            claim_at = began + (CLAIM_REST_FACTOR * search.min(last_search)).min(CLAIM_REST_MAX);
            last_search = search;
        }
        must_probe = outcome == Outcome::Failed;
        if let Some(attachment) = &mut attempts.client.attachment {
            attachment.note_blocked(&mut attempts.client.pipeline)?;
        }
        let wake_at = if must_probe { Instant::now() + RETRY_PAUSE } else { check_at };
        if !sleeper.sleep(input, &attempts.client.bell, deadline.map_or(wake_at, |deadline| deadline.min(wake_at))) {
            return Ok(None);
        }
        let is_late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let imposed_reply = blocked.imposed_reply();
        if is_late || imposed_reply.is_some() {
            break imposed_reply;
        }
    };
    ticket.leave(!must_probe);
    if imposed_reply.is_some() {
        return Ok(imposed_reply);
    }
    drop(blocked);
    if !attempts.confirm_nil() {
        match first_attempt(attempts, input, false)? {
            None => return Ok(None),
            Some(Outcome::Answered) => return Ok(Some(Reply::Silent)),
            Some(_) => {}
        }
    }
    // A worker that polls has no other pause.
    if began.elapsed() >= QUIET_TIME && input.bytes().is_empty() && !input.socket().has_input() {
        attempts.client.note_quiet_point();
    }
    Ok(Some(Reply::NilArray))
}
