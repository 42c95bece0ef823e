//! Redis clients that share keys with the native ones. One increments the bank's counter. The other reads the keys of
//! the mixed clients with KEYS, which scans the whole keyspace and must not see an older state than GET.
//!
//! The unknown outcomes of native clients could hide a doubled increment, so the proxy also has clients with counters
//! of their own.

use super::connection::RedisClient;
use super::reply::RedisReply;
use crate::load::bank::{self, BankLedger};
use crate::load::mixed;
use apexkv_chaos::linearizability::{Answer, Call, Operation, Returned};
use std::ops::RangeInclusive;

/// Increments until the session ends.
pub(super) fn count(client: &mut RedisClient<'_>) -> BankLedger {
    let key = String::from_utf8_lossy(&bank::counter(&client.session.settings)).into_owned();
    let mut ledger = BankLedger::default();
    client.repeat(|_, connection| {
        let reply = connection.call(&[&["INCR", &key]]);
        record_reply(&mut ledger, reply.as_ref().unwrap_or(&RedisReply::Unknown));
        reply?;
        Ok(())
    });
    ledger
}

/// Records the reply to an increment.
fn record_reply(ledger: &mut BankLedger, reply: &RedisReply) {
    match reply {
        RedisReply::Number(sum) => {
            ledger.added += 1;
            ledger.sums.push(*sum);
        }
        RedisReply::Unknown => ledger.unknown += 1,
        RedisReply::Refused(_) => {}
        _ => ledger.violations.push(format!("an INCR got the reply {reply:?}")),
    }
}

/// Increments a counter that no other client uses, until the session ends.
pub(super) fn count_alone(client: &mut RedisClient<'_>) {
    let key = format!("{}-redis_count_{}", client.session.settings.prefix, client.node);
    let mut expected = 1..=1;
    client.repeat(|client, connection| {
        let reply = connection.call(&[&["INCR", &key]]);
        if let Err(text) = check_increment(&mut expected, reply.as_ref().unwrap_or(&RedisReply::Unknown)) {
            client.violation(text);
        }
        reply.map(drop)
    });
}

/// Checks the reply to an increment, and advances `expected`. An unanswered increment may take effect once, at any time.
fn check_increment(expected: &mut RangeInclusive<i64>, reply: &RedisReply) -> Result<(), String> {
    let (least, most) = expected.clone().into_inner();
    match reply {
        RedisReply::Number(sum) if expected.contains(sum) => *expected = sum + 1..=most + 1,
        RedisReply::Unknown => *expected = least..=most + 1,
        RedisReply::Refused(_) => {}
        _ => return Err(format!("an INCR got the reply {reply:?}, and not a number from {least} to {most}")),
    }
    Ok(())
}

/// Reads until the session ends.
pub(super) fn read(client: &mut RedisClient<'_>) {
    let session = client.session;
    let process = (session.settings.mixed + client.node) as u32;
    client.repeat(|client, connection| {
        let (set, key) = mixed::next_key(session, &mut client.random);
        let name = String::from_utf8_lossy(&key);
        let invoked = session.microseconds();
        let reply = connection.call(&[&["MULTI"], &["KEYS", &name], &["GET", &name], &["EXEC"]])?;
        if let Some(answer) = found(&reply) {
            let returned = Some(Returned { at: session.microseconds(), answer });
            session.record.lock().push(set, Operation { process, key, invoked, call: Call::Get, returned });
        }
        Ok(())
    });
}

/// Combines the results of KEYS and GET in one transaction into the result of a read. Returns `None` if nothing was
/// read.
fn found(exec: &RedisReply) -> Option<Answer> {
    let RedisReply::List(replies) = exec else { return None };
    match &replies[..] {
        [RedisReply::List(names), _] if names.is_empty() => Some(Answer::Absent),
        // The key was removed between KEYS and GET: the transaction proves that it was absent then.
        [RedisReply::List(_), RedisReply::Nil] => Some(Answer::Absent),
        [RedisReply::List(_), RedisReply::Text(value)] => {
            Some(Answer::Found { version: None, value: value.clone().into_bytes() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
