//! Checks that a history of Redis commands on a few keys is linearizable, and that each client's commands take effect
//! in the order in which it sent them, including within a pipeline. No I/O.
//!
//! The library's checker cannot be used here. It needs versions, which Redis replies lack, and it checks one key at a
//! time, which hides reordering across keys. This is the same depth-first search with memoisation, but over all keys
//! together.
//!
//! A write of unknown outcome may take effect at any time after the answered commands that its client sent before it,
//! or never. The search applies such a write only where an answered command needs it; anywhere else it could be delayed
//! or left out. This requires that no two SETs write the same value, and that INCR has its own key.

use std::collections::{BTreeSet, HashSet};
use std::fmt;

/// The keys of a history, by their number.
pub(super) const KEYS: [&str; 3] = ["a", "b", "n"];
/// The value of an absent key. All others are positive.
pub(super) const ABSENT: i64 = 0;

/// What a reply says about the value before the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PriorValue {
    Any,
    Present,
    Is(i64),
}

impl PriorValue {
    fn allows(self, value: i64) -> bool {
        match self {
            PriorValue::Any => true,
            PriorValue::Present => value != ABSENT,
            PriorValue::Is(expected) => value == expected,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    None,
    Set(i64),
    Increment,
}

/// A command that was not refused.
#[derive(Clone, Debug)]
pub(super) struct RedisOperation {
    pub(super) key: usize,
    pub(super) before: PriorValue,
    pub(super) effect: Effect,
    pub(super) sent: u64,
    /// `None` if the outcome is unknown.
    pub(super) answered: Option<u64>,
    /// Command and reply, for the report.
    pub(super) text: String,
}

impl fmt::Display for RedisOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}: {}", self.sent, self.answered.map_or("?".to_owned(), |at| at.to_string()), self.text)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum OrderVerdict {
    Linearizable,
    /// Describes where the longest valid order ends.
    Violation(String),
    Undecided,
}

/// A state of the search.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SearchState {
    /// For each client, how many of its answered operations have taken effect.
    done: Vec<usize>,
    /// The unknown writes that have taken effect.
    applied: BTreeSet<usize>,
    values: [i64; KEYS.len()],
}

impl SearchState {
    fn allows(&self, operation: &RedisOperation) -> bool {
        operation.before.allows(self.values[operation.key])
    }

    fn after(&self, operation: &RedisOperation) -> SearchState {
        let mut next = self.clone();
        match operation.effect {
            Effect::None => {}
            Effect::Set(value) => next.values[operation.key] = value,
            Effect::Increment => next.values[operation.key] += 1,
        }
        next
    }
}

struct UnknownWrite<'a> {
    operation: &'a RedisOperation,
    client: usize,
    /// How many answered operations its client had sent before.
    position: usize,
}

struct OrderSearch<'a> {
    answered: Vec<Vec<&'a RedisOperation>>,
    unknown: Vec<UnknownWrite<'a>>,
}

/// Checks the operations of each client, given in the order of sending. Gives up after `states_max` states.
pub(super) fn check(clients: &[Vec<RedisOperation>], states_max: usize) -> OrderVerdict {
    let mut search = OrderSearch { answered: vec![Vec::new(); clients.len()], unknown: Vec::new() };
    for (client, operations) in clients.iter().enumerate() {
        for operation in operations {
            match operation.answered {
                Some(_) => search.answered[client].push(operation),
                None => {
                    search.unknown.push(UnknownWrite { operation, client, position: search.answered[client].len() })
                }
            }
        }
    }
    let start = SearchState { done: vec![0; clients.len()], applied: BTreeSet::new(), values: [ABSENT; KEYS.len()] };
    let mut furthest = start.clone();
    let mut stack = vec![start];
    let mut seen = HashSet::new();
    while let Some(state) = stack.pop() {
        if search.heads(&state).next().is_none() {
            return OrderVerdict::Linearizable;
        }
        if seen.len() >= states_max {
            return OrderVerdict::Undecided;
        }
        if state.done.iter().sum::<usize>() > furthest.done.iter().sum() {
            furthest = state.clone();
        }
        for next in search.successors(&state).into_iter().rev() {
            let is_new = seen.insert(next.clone());
            if is_new {
                stack.push(next);
            }
        }
    }
    let values =
        KEYS.iter().zip(furthest.values).map(|(key, value)| format!("{key} = {value}")).collect::<Vec<_>>().join(", ");
    let heads: String =
        search.heads(&furthest).map(|(client, operation)| format!("\n  client {client}, {operation}")).collect();
    OrderVerdict::Violation(format!(
        "the longest valid order ends with {values} (0: absent); none of these can follow:{heads}"
    ))
}

impl OrderSearch<'_> {
    /// Returns the next answered operation of each client.
    fn heads(&self, state: &SearchState) -> impl Iterator<Item = (usize, &RedisOperation)> {
        state.done.iter().enumerate().filter_map(|(client, done)| Some((client, *self.answered[client].get(*done)?)))
    }

    /// Returns the states that can follow, the most likely first.
    fn successors(&self, state: &SearchState) -> Vec<SearchState> {
        // Real-time order: an operation sent after the earliest pending reply cannot come next.
        let limit = self.heads(state).filter_map(|(_, operation)| operation.answered).min().unwrap_or(u64::MAX);
        let (mut ready, blocked): (Vec<_>, Vec<_>) = self
            .heads(state)
            .filter(|(_, operation)| operation.sent <= limit)
            .partition(|(_, operation)| state.allows(operation));
        let take = |&(client, operation): &(usize, &RedisOperation)| {
            let mut next = state.after(operation);
            next.done[client] += 1;
            next
        };
        // Taking a possible read immediately rules out no valid order.
        if let Some(read) = ready.iter().find(|(_, operation)| operation.effect == Effect::None) {
            return vec![take(read)];
        }
        ready.sort_by_key(|(_, operation)| operation.answered);
        let mut next: Vec<SearchState> = ready.iter().map(take).collect();
        let is_available = |(number, write): &(usize, &UnknownWrite<'_>)| {
            !state.applied.contains(number)
                && write.operation.sent <= limit
                && write.position <= state.done[write.client]
        };
        let available: Vec<_> =
            self.unknown.iter().enumerate().filter(is_available).map(|(at, write)| (at, write.operation)).collect();
        let mut tried = Vec::new();
        for &(number, write) in &available {
            let is_needed = blocked.iter().any(|(_, operation)| unblocks(write, operation, state, &available));
            // Equal writes are interchangeable, so try only one.
            if is_needed && state.allows(write) && !tried.contains(&(write.key, write.effect)) {
                tried.push((write.key, write.effect));
                let mut after = state.after(write);
                after.applied.insert(number);
                next.push(after);
            }
        }
        next
    }
}

/// Returns whether an unknown write is a step towards the value that `blocked` observed.
fn unblocks(
    write: &RedisOperation,
    blocked: &RedisOperation,
    state: &SearchState,
    available: &[(usize, &RedisOperation)],
) -> bool {
    let provides = |write: &RedisOperation| {
        write.key == blocked.key && matches!(write.effect, Effect::Set(value) if blocked.before.allows(value))
    };
    if write.key != blocked.key {
        return false;
    }
    if provides(write) {
        return true;
    }
    match write.effect {
        Effect::Increment => matches!(blocked.before, PriorValue::Is(value) if value > state.values[write.key]),
        // A DEL lets a SET NX succeed.
        Effect::Set(ABSENT) => {
            state.values[write.key] != ABSENT
                && available.iter().any(|(_, other)| other.before == PriorValue::Is(ABSENT) && provides(other))
        }
        Effect::Set(_) | Effect::None => false,
    }
}
