//! Clients that transfer money between accounts: with SETs under WATCH, and with DECRBY and EVALSHA inside MULTI.
//! Accounts are initially absent and may be overdrawn, so every snapshot of them must add up to 0.

use super::connection::{RedisClient, RedisConnection};
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use rand::RngExt;
use std::io::Result;

const ACCOUNTS: usize = 5;
const CREDIT: &str = "return redis.call('INCRBY', KEYS[1], ARGV[1])";

/// Returns the keys of the accounts.
pub(crate) fn keys(settings: &LoadSettings) -> Vec<String> {
    (0..ACCOUNTS).map(|number| format!("{}-redis_account_{number}", settings.prefix)).collect()
}

struct Transfer<'a> {
    from: &'a str,
    to: &'a str,
    amount: i64,
}

/// Moves money and checks the sum until the session ends.
pub(super) fn run(client: &mut RedisClient<'_>) {
    let keys = keys(&client.session.settings);
    let mut sha = None;
    let mut last_sum = 0;
    client.repeat(|client, connection| {
        let from = client.random.random_range(0..ACCOUNTS);
        let to = (from + client.random.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let transfer = Transfer { from: &keys[from], to: &keys[to], amount: client.random.random_range(1..50) };
        match client.random.random_range(0..4u32) {
            0 => with_watch(client, connection, &transfer),
            1 => with_script(client, connection, &transfer, &mut sha),
            kind => {
                let reply = read_all(connection, &keys, kind == 2)?;
                let Some(balances) = balances(&reply, ACCOUNTS) else {
                    client.unexpected("a read of all accounts", &reply);
                    return Ok(());
                };
                client.findings.lock().sums += 1;
                if let Some(text) = check_sum(&balances, &mut last_sum) {
                    client.violation(text);
                }
                Ok(())
            }
        }
    });
}

/// Reads all accounts with MGET, or with GETs inside MULTI.
fn read_all(connection: &mut RedisConnection, keys: &[String], with_mget: bool) -> Result<RedisReply> {
    let keys = keys.iter().map(String::as_str);
    if with_mget {
        let mut mget = vec!["MGET"];
        mget.extend(keys);
        return connection.call(&[&mget]);
    }
    let gets: Vec<[&str; 2]> = keys.map(|key| ["GET", key]).collect();
    let mut commands: Vec<&[&str]> = vec![&["UNWATCH"], &["MULTI"]];
    commands.extend(gets.iter().map(|get| &get[..]));
    commands.push(&["EXEC"]);
    let reply = connection.call(&commands)?;
    // An outage can make UNWATCH fail, and EXEC then aborts.
    Ok(if reply == RedisReply::Nil { RedisReply::Unknown } else { reply })
}

fn balances(reply: &RedisReply, count: usize) -> Option<Vec<i64>> {
    match reply {
        RedisReply::List(values) if values.len() == count => values.iter().map(RedisReply::stored).collect(),
        _ => None,
    }
}

/// A wrong sum stays wrong, so it is reported only when it changes.
fn check_sum(balances: &[i64], last_sum: &mut i128) -> Option<String> {
    let sum: i128 = balances.iter().map(|balance| i128::from(*balance)).sum();
    let is_new = sum != *last_sum;
    *last_sum = sum;
    (is_new && sum != 0).then(|| format!("the accounts have {balances:?}, together {sum} instead of 0"))
}

fn with_watch(client: &RedisClient<'_>, connection: &mut RedisConnection, transfer: &Transfer<'_>) -> Result<()> {
    let Transfer { from, to, amount } = *transfer;
    let watching = connection.call(&[&["WATCH", from, to]])?;
    let read = if watching.is_ok() { connection.call(&[&["MGET", from, to]])? } else { watching };
    let Some(old) = balances(&read, 2) else {
        client.unexpected("WATCH and MGET", &read);
        return Ok(());
    };
    let debited = old[0].saturating_sub(amount).to_string();
    let credited = old[1].saturating_add(amount).to_string();
    match connection.call(&[&["MULTI"], &["SET", from, &debited], &["SET", to, &credited], &["EXEC"]])? {
        RedisReply::List(replies) if matches!(&replies[..], [debit, credit] if debit.is_ok() && credit.is_ok()) => {
            client.findings.lock().watched += 1;
        }
        RedisReply::Nil => {}
        other => client.unexpected("MULTI, SET, SET, EXEC", &other),
    }
    Ok(())
}

/// Transfers with EVALSHA. Like a client library, it loads the script only if `sha` is unset. The script's text is
/// unique, so that other nodes cannot have received it from their own clients.
fn with_script(
    client: &mut RedisClient<'_>,
    connection: &mut RedisConnection,
    transfer: &Transfer<'_>,
    sha: &mut Option<String>,
) -> Result<()> {
    let Some(loaded) = sha.take() else {
        let text = format!("{CREDIT} -- {}", client.random.random::<u64>());
        match connection.call(&[&["SCRIPT", "LOAD", &text]])? {
            RedisReply::Text(loaded) => *sha = Some(loaded),
            other => client.unexpected("SCRIPT LOAD", &other),
        }
        return Ok(());
    };
    let Transfer { from, to, .. } = transfer;
    let amount = transfer.amount.to_string();
    match connection.call(&[
        &["MULTI"],
        &["DECRBY", from, &amount],
        &["EVALSHA", &loaded, "1", to, &amount],
        &["EXEC"],
    ])? {
        RedisReply::List(replies) if matches!(replies[..], [RedisReply::Number(_), RedisReply::Number(_)]) => {
            client.findings.lock().scripted += 1
        }
        RedisReply::Nil | RedisReply::Unknown => {}
        // The script may be missing. `sha` stays unset, so the next call loads it again.
        other => {
            client.unexpected("MULTI, DECRBY, EVALSHA, EXEC", &other);
            return Ok(());
        }
    }
    *sha = Some(loaded);
    Ok(())
}

#[cfg(test)]
mod tests;
