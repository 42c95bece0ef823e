//! Clients that keep the same items in a list, a sorted set, a hash and a set. Every update is one transaction or
//! script, so every read must find the four equal. They grow beyond the inline form, and are deleted, and renamed or
//! copied over a second group of four.

use super::findings::QueueFindings;
use crate::load::redis::connection::{RedisClient, RedisConnection};
use crate::load::redis::reply::RedisReply;
use crate::load::session::LoadSettings;
use rand::RngExt;
use std::io::Result;
use std::time::Duration;

const TYPES: [&str; 4] = ["list", "zset", "hash", "set"];
/// Items in a batch that makes the collections too large for the inline form.
const BATCH: usize = 50;
/// Items in a batch whose log entry is too large to be applied in one piece.
const LARGE_BATCH: usize = 1_000;
/// Items have a random number below this, which is exact as a score.
const NUMBER_END: u64 = 1 << 50;

/// Removes `ARGV[1]` items from the front of the list, and one from its middle.
const REMOVE: &str = "local items = redis.call('LPOP', KEYS[1], ARGV[1]) or {}
local middle = redis.call('LINDEX', KEYS[1], math.floor(redis.call('LLEN', KEYS[1]) / 2))
if middle then redis.call('LREM', KEYS[1], 1, middle); items[#items + 1] = middle end
for _, item in ipairs(items) do
  redis.call('ZREM', KEYS[2], item); redis.call('HDEL', KEYS[3], item); redis.call('SREM', KEYS[4], item)
end
return #items";

/// Renames or copies the first four keys over the last four.
const REPLACE: &str = "for i = 1, 4 do
  if redis.call('EXISTS', KEYS[i]) == 0 then redis.call('DEL', KEYS[i + 4])
  elseif ARGV[1] == 'rename' then redis.call('RENAME', KEYS[i], KEYS[i + 4])
  else redis.call('COPY', KEYS[i], KEYS[i + 4], 'REPLACE') end
end
return 4";

/// Returns the keys of both groups, each in the order of [`TYPES`].
pub(super) fn keys(settings: &LoadSettings) -> Vec<String> {
    ["a", "b"].iter().flat_map(|group| TYPES.map(|name| format!("{}-mirror_{group}_{name}", settings.prefix))).collect()
}

/// Returns the item with this number. Some are longer than a name that fits into an element's key.
fn item(number: u64) -> String {
    format!("{number}:{}", "x".repeat(if number.is_multiple_of(16) { 300 } else { 30 }))
}

/// Updates and reads until the session ends.
pub(super) fn run(client: &mut RedisClient<'_, QueueFindings>) {
    let keys = keys(&client.session.settings);
    client.repeat(|client, connection| {
        let mut keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        keys.rotate_left(client.random.random_range(0..2) * TYPES.len());
        std::thread::sleep(Duration::from_millis(client.random.random_range(0..30)));
        if client.random.random_ratio(1, 3) {
            read(client, connection, &keys)
        } else {
            update(client, connection, &keys)
        }
    });
}

/// The kinds of update, which are counted separately.
enum Update {
    Deletion,
    Replacement,
    Items,
}

/// Changes the group with the first four of `keys`.
fn update(client: &mut RedisClient<'_, QueueFindings>, connection: &mut RedisConnection, keys: &[&str]) -> Result<()> {
    let group = &keys[..TYPES.len()];
    let choice = client.random.random_range(0..400);
    let (update, reply) = match choice {
        0..16 => {
            let command = [&["DEL"], group].concat();
            (Update::Deletion, connection.call(&[&command])?)
        }
        16..32 => {
            let how = if choice % 2 == 0 { "rename" } else { "copy" };
            let command = [&["EVAL", REPLACE, "8"], keys, &[how]].concat();
            (Update::Replacement, connection.call(&[&command])?)
        }
        32..200 => {
            let count = (1 + choice % 8).to_string();
            let command = [&["EVAL", REMOVE, "4"], group, &[&count]].concat();
            (Update::Items, connection.call(&[&command])?)
        }
        _ => {
            let count = match choice {
                200 => LARGE_BATCH,
                201..240 => BATCH,
                _ => client.random.random_range(1..4),
            };
            let numbers: Vec<u64> = (0..count).map(|_| client.random.random_range(0..NUMBER_END)).collect();
            (Update::Items, add(connection, group, &numbers)?)
        }
    };
    let is_number = |reply: &RedisReply| matches!(reply, RedisReply::Number(_));
    let has_succeeded =
        is_number(&reply) || matches!(&reply, RedisReply::List(replies) if replies.iter().all(is_number));
    if !has_succeeded {
        client.unexpected("an update of the collections", &reply);
        return Ok(());
    }
    let mut findings = client.findings.lock();
    let counts = findings.mirror.get_or_insert_default();
    match update {
        Update::Deletion => counts.deletions += 1,
        Update::Replacement => counts.replacements += 1,
        Update::Items => counts.updates += 1,
    }
    Ok(())
}

fn add(connection: &mut RedisConnection, group: &[&str], numbers: &[u64]) -> Result<RedisReply> {
    let items: Vec<[String; 2]> = numbers.iter().map(|number| [item(*number), number.to_string()]).collect();
    let mut list = vec!["RPUSH", group[0]];
    let mut zset = vec!["ZADD", group[1]];
    let mut hash = vec!["HSET", group[2]];
    let mut set = vec!["SADD", group[3]];
    for [item, number] in &items {
        list.push(item);
        zset.extend([number.as_str(), item]);
        hash.extend([item.as_str(), number]);
        set.push(item);
    }
    connection.call(&[&["MULTI"], &list, &zset, &hash, &set, &["EXEC"]])
}

fn read(client: &RedisClient<'_, QueueFindings>, connection: &mut RedisConnection, keys: &[&str]) -> Result<()> {
    let reply = connection.call_for_long_reply(&[
        &["MULTI"],
        &["LRANGE", keys[0], "0", "-1"],
        &["ZRANGE", keys[1], "0", "-1"],
        &["HGETALL", keys[2]],
        &["SMEMBERS", keys[3]],
        &["LLEN", keys[0]],
        &["ZCARD", keys[1]],
        &["HLEN", keys[2]],
        &["SCARD", keys[3]],
        &["EXEC"],
    ])?;
    match Snapshot::parse(&reply) {
        Some(snapshot) => {
            client.findings.lock().mirror.get_or_insert_default().reads += 1;
            if let Err(text) = snapshot.check() {
                client.violation(text);
            }
        }
        None => client.unexpected("a read of the collections", &reply),
    }
    Ok(())
}

/// The four collections, as one transaction has read them.
#[derive(Clone, Debug)]
struct Snapshot<'a> {
    list: Vec<&'a str>,
    zset: Vec<&'a str>,
    /// Fields and values, alternating.
    hash: Vec<&'a str>,
    set: Vec<&'a str>,
    /// In the order of [`TYPES`].
    lengths: Vec<u64>,
}

impl Snapshot<'_> {
    fn parse(exec: &RedisReply) -> Option<Snapshot<'_>> {
        let RedisReply::List(replies) = exec else { return None };
        let [list, zset, hash, set, lengths @ ..] = &replies[..] else { return None };
        let lengths = lengths.iter().map(|length| length.number().ok()).collect::<Option<_>>()?;
        Some(Snapshot { list: list.texts()?, zset: zset.texts()?, hash: hash.texts()?, set: set.texts()?, lengths })
    }

    fn check(mut self) -> std::result::Result<(), String> {
        let number = |text: &str| text.split(':').next()?.parse::<u64>().ok();
        let count = self.list.len();
        let mut fields = Vec::new();
        for pair in self.hash.chunks(2) {
            let expected_field = pair.get(1).and_then(|value| value.parse().ok()).map(item);
            if expected_field.as_deref() != Some(pair[0]) {
                return Err(format!("the hash has {pair:?}, which was never written"));
            }
            fields.push(pair[0]);
        }
        // The sorted set must already be in this order.
        for items in [&mut self.list, &mut fields, &mut self.set] {
            items.sort_by_cached_key(|item| number(item));
        }
        for (name, items) in [("sorted set", &self.zset), ("hash", &fields), ("set", &self.set)] {
            if *items != self.list {
                return Err(format!(
                    "one read found {count} items in the list, and {} in the {name} that differ from them",
                    items.len()
                ));
            }
        }
        if self.lengths != [count as u64; TYPES.len()] {
            return Err(format!("one read found {count} items in each collection, but the lengths {:?}", self.lengths));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
