//! Clients that remove and create a token, under changing keys. A script looks for it with KEYS or SCAN. Two scripts
//! that both find none share no key, so only the listing keeps them from creating two tokens.

use super::connection::RedisClient;
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use rand::RngExt;

const PLACES: usize = 8;
const LISTINGS: [&str; 2] = ["redis.call('KEYS', ARGV[1])", "redis.call('SCAN', 0, 'MATCH', ARGV[1])[2]"];
/// Removes the token if there is one, and creates it otherwise.
const TOGGLE: &str =
    "if #found > 0 then redis.call('DEL', unpack(found)) else redis.call('SET', KEYS[1], 1) end return #found";

/// Returns the keys that may hold the token.
pub(crate) fn keys(settings: &LoadSettings) -> Vec<String> {
    (0..PLACES).map(|number| format!("{}-redis_token_{number}", settings.prefix)).collect()
}

/// Removes and creates the token until the session ends.
pub(super) fn run(client: &mut RedisClient<'_>) {
    let keys = keys(&client.session.settings);
    let pattern = format!("{}-redis_token_?", escaped(&client.session.settings.prefix));
    client.repeat(|client, connection| {
        let listing = LISTINGS[client.random.random_range(0..LISTINGS.len())];
        let script = format!("local found = {listing} {TOGGLE}");
        let key = &keys[client.random.random_range(0..PLACES)];
        match connection.call(&[&["EVAL", &script, "1", key, &pattern]])? {
            RedisReply::Number(0 | 1) => client.findings.lock().listings += 1,
            RedisReply::Number(count) => {
                client.violation(format_args!("{count} scripts have each listed no token, and created one"));
            }
            other => client.unexpected("a script that lists keys", &other),
        }
        Ok(())
    });
}

/// Returns the pattern that matches only `text`.
fn escaped(text: &str) -> String {
    let mut pattern = String::new();
    for character in text.chars() {
        if matches!(character, '*' | '?' | '[' | '\\') {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern
}
