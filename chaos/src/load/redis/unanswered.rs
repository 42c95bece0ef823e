//! Clients that detect a write which took effect, although its connection ended without a reply. A library that repeats
//! such a write doubles it. Each client writes rising numbers to a key of its own, and gets the previous number back.

use super::connection::RedisClient;
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use crate::load::survivors::DisruptionKind;
use std::collections::HashMap;
use std::time::Instant;

/// Returns the key of each node's client.
pub(crate) fn keys(settings: &LoadSettings) -> Vec<String> {
    (0..settings.endpoints.len()).map(|node| format!("{}-redis_last_{node}", settings.prefix)).collect()
}

/// Writes until the session ends.
pub(super) fn run(client: &mut RedisClient<'_>) {
    let key = &keys(&client.session.settings)[client.node];
    let mut number = 0u64;
    let mut unanswered = HashMap::new();
    client.repeat(|client, connection| {
        number += 1;
        let value = number.to_string();
        let sent = Instant::now();
        let reply = connection.call(&[&["GETSET", key, &value]]);
        if reply.is_err() {
            unanswered.insert(value, sent..Instant::now());
        }
        match reply? {
            RedisReply::Text(previous) => {
                if let Some(during) = unanswered.remove(&previous) {
                    client.session.note_disruption(DisruptionKind::RedisUnanswered, client.node, during);
                }
            }
            RedisReply::Nil => {}
            other => client.unexpected("GETSET", &other),
        }
        Ok(())
    });
}
