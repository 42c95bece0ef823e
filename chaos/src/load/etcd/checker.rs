//! Checks a round. The receipts give the order of the writes, so no search is needed: replaying them yields the state
//! and the events of every revision. The calls are strictly serializable if each reply is that of its revision, and
//! revisions agree with real time.

use super::history::{Call, Compare, Delivery, Event, History, Mode, Operation, Outcome, Pair, Reply, Request};
use std::collections::BTreeMap;
use std::ops::Range;

type State = BTreeMap<u8, Pair>;

/// The state after each write, and its events, by revision.
type Revisions = BTreeMap<i64, (State, Vec<Event>)>;

/// Returns the first violation, if there is one.
pub(super) fn check(history: &History) -> Result<(), String> {
    let revisions = replay(history)?;
    for call in history.calls.iter().filter(|call| call.request.mode != Mode::Write) {
        check_read(call, &revisions)?;
    }
    check_real_time(history)?;
    for delivery in &history.deliveries {
        check_delivery(delivery, &revisions, history.end)?;
    }
    Ok(())
}

/// Applies the writes that have a receipt, and checks their replies.
fn replay(history: &History) -> Result<Revisions, String> {
    let mut writes = BTreeMap::new();
    for call in history.calls.iter().filter(|call| call.request.mode == Mode::Write) {
        let Some(receipt) = history.receipts.get(&call.id) else {
            if matches!(call.outcome, Outcome::Replied(_)) {
                return Err(format!("an acknowledged write is lost: {call:?}"));
            }
            continue;
        };
        if matches!(call.outcome, Outcome::Refused) {
            return Err(format!("a refused write has taken effect: {call:?}"));
        }
        if receipt.version != 1 {
            return Err(format!("a write was applied {} times: {call:?}", receipt.version));
        }
        if writes.contains_key(&receipt.revision) {
            return Err(format!("two writes share the revision {}: {call:?}", receipt.revision));
        }
        writes.insert(receipt.revision, (call, receipt));
    }
    if writes.len() < history.receipts.len() {
        return Err("there is a receipt of a write that nobody has sent".to_owned());
    }
    let mut revisions = Revisions::new();
    let mut state = State::new();
    for (revision, (call, receipt)) in writes {
        let (expected, events) = execute(&mut state, &call.request, call.id, revision);
        if receipt.succeeded != expected.succeeded {
            return Err(format!("the write at revision {revision} took the wrong branch: {call:?}"));
        }
        if matches!(&call.outcome, Outcome::Replied(reply) if *reply != expected) {
            return Err(format!("a write has the wrong reply: {call:?}; expected {expected:?}"));
        }
        revisions.insert(revision, (state.clone(), events));
    }
    Ok(revisions)
}

/// The model of a transaction.
fn execute(state: &mut State, request: &Request, id: u64, revision: i64) -> (Reply, Vec<Event>) {
    let pairs = |state: &State, keys: &Range<u8>| state.range(keys.clone()).map(|(_, pair)| *pair).collect::<Vec<_>>();
    let all = |keys: &Range<u8>, holds: &dyn Fn(&Pair) -> bool| match &pairs(state, keys)[..] {
        [] => holds(&Pair::default()),
        pairs => pairs.iter().all(holds),
    };
    let succeeded = request.compares.iter().all(|compare| match compare {
        Compare::ModifiedIs(keys, number) => all(keys, &|pair| pair.modified == *number),
        Compare::ModifiedBefore(keys, number) => all(keys, &|pair| pair.modified < *number),
        Compare::CreatedIs(keys, number) => all(keys, &|pair| pair.created == *number),
        Compare::VersionAbove(keys, number) => all(keys, &|pair| pair.version > *number),
    });
    let branch = if succeeded { &request.success } else { &request.failure };
    let mut results = Vec::new();
    let mut events = Vec::new();
    for operation in branch {
        let result = match operation {
            Operation::Get(keys) => pairs(state, keys),
            &Operation::Put(key) => {
                let previous = state.get(&key).copied();
                let (created, version) =
                    previous.map_or((revision, 1), |previous| (previous.created, previous.version + 1));
                let pair = Pair { key, value: id, created, modified: revision, version };
                state.insert(key, pair);
                events.push(Event { pair, previous });
                previous.into_iter().collect()
            }
            Operation::Delete(keys) => {
                let deleted = pairs(state, keys);
                state.retain(|key, _| !keys.contains(key));
                let event = |old: &Pair| Event {
                    pair: Pair { key: old.key, modified: revision, ..Pair::default() },
                    previous: Some(*old),
                };
                events.extend(deleted.iter().map(event));
                deleted
            }
        };
        results.push(result);
    }
    events.sort();
    (Reply { revision, succeeded, results }, events)
}

fn check_read(call: &Call, revisions: &Revisions) -> Result<(), String> {
    let Outcome::Replied(reply) = &call.outcome else { return Ok(()) };
    let revision = if let Mode::ReadAt(revision) = call.request.mode { revision } else { reply.revision };
    let mut state = revisions.range(..=revision).next_back().map(|(_, (state, _))| state.clone()).unwrap_or_default();
    let (expected, _) = execute(&mut state, &call.request, call.id, reply.revision);
    if *reply == expected {
        Ok(())
    } else {
        Err(format!("a read is not that of its revision: {call:?}; expected {expected:?}"))
    }
}

/// Once any client has seen a revision, even in a stale read or a watch, later reads must include it, and later writes
/// must follow it.
fn check_real_time(history: &History) -> Result<(), String> {
    let replied = |call: &Call| if let Outcome::Replied(reply) = &call.outcome { Some(reply.revision) } else { None };
    let mut seen: Vec<(u64, i64)> =
        history.calls.iter().filter_map(|call| Some((call.returned, replied(call)?))).collect();
    seen.extend(history.deliveries.iter().map(|delivery| (delivery.received, delivery.reached)));
    seen.sort_unstable();
    let mut highest = 0;
    for (_, revision) in &mut seen {
        highest = highest.max(*revision);
        *revision = highest;
    }
    for call in &history.calls {
        // The latest revision that the call has seen.
        let base = match call.request.mode {
            Mode::Write => history.receipts.get(&call.id).map(|receipt| receipt.revision - 1),
            Mode::Read | Mode::ReadAt(_) => replied(call),
            Mode::Serializable => None,
        };
        let Some(base) = base else { continue };
        let earlier = seen.partition_point(|(time, _)| *time < call.invoked);
        if let Some((_, revision)) = seen[..earlier].last()
            && base < *revision
        {
            return Err(format!("a call is stale, since the revision {revision} was seen before it began: {call:?}"));
        }
    }
    Ok(())
}

/// A watch is ordered, unique, reliable, atomic, resumable and bookmarkable if each reply has exactly the events since
/// the one before.
fn check_delivery(delivery: &Delivery, revisions: &Revisions, end: i64) -> Result<(), String> {
    let Delivery { node, keys, from, reached, events, .. } = delivery;
    let watch = format!("a watch of the keys {keys:?} at node {}", node + 1);
    if reached < from {
        return Err(format!("{watch} went back from revision {from} to {reached}"));
    }
    if !events.is_sorted_by_key(|event| event.pair.modified) {
        return Err(format!("{watch} got events out of order: {events:?}"));
    }
    // The order within a revision is not specified, and the writes after `end` are not known.
    let mut known: Vec<Event> =
        events.iter().filter(|event| event.pair.modified <= end || event.pair.modified > *reached).copied().collect();
    known.sort_by_key(|event| (event.pair.modified, event.pair.key));
    let due = revisions
        .range(from + 1..)
        .take_while(|(revision, _)| *revision <= reached)
        .flat_map(|(_, (_, events))| events);
    let due: Vec<Event> = due.filter(|event| keys.contains(&event.pair.key)).copied().collect();
    for at in 0..known.len().max(due.len()) {
        let got = known.get(at);
        let due = due.get(at);
        if got != due {
            return Err(format!("{watch}, after revision {from} and up to {reached}, got {got:?} instead of {due:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
