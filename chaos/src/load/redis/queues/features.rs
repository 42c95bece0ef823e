//! Finds out whether the cluster supports collections and redelivery, by trying them.

use crate::load::redis::connection::RedisConnection;
use crate::load::redis::reply::RedisReply;
use crate::load::session::{LoadSession, client};
use std::io::{Error, Result};
use std::time::Duration;

/// Timeout of the native request.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const REDELIVERY: &str = "pop-redelivery";

/// What the cluster supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// There are no collections, for this reason.
    Nothing(&'static str),
    Collections,
    Redelivery,
}

/// Tries until the cluster responds. Returns the last error if the session ends first.
pub(super) fn probe(session: &LoadSession) -> Result<Support> {
    let mut node = 0;
    loop {
        match probe_once(session, &session.settings.endpoints[node]) {
            Err(_) if session.is_writing() => std::thread::sleep(RETRY_PAUSE),
            result => return result,
        }
        node = (node + 1) % session.settings.endpoints.len();
    }
}

fn probe_once(session: &LoadSession, endpoint: &str) -> Result<Support> {
    let settings = &session.settings;
    let key = format!("{}-queue_probe", settings.prefix);
    // A native write comes first, because it waits for a new cluster to raise its feature level.
    let mut native = client(&settings.endpoints, TIMEOUT).build().map_err(Error::other)?;
    native.delete(key.as_bytes()).map_err(Error::other)?;
    let mut connection = RedisConnection::open(endpoint)?;
    if let Some(reason) = why_unsupported(&connection.call(&[&["LPUSH", &key, ""]])?)? {
        return Ok(Support::Nothing(reason));
    }
    connection.call(&[&["DEL", &key]])?.number()?;
    // The setting changes the guarantees for all clients, so only a scratch cluster's is changed.
    if !settings.scratch_admin_ports.is_empty() {
        let reply = connection.call(&[&["CONFIG", "SET", REDELIVERY, "yes"]])?;
        return if reply.is_ok() { Ok(Support::Redelivery) } else { Err(reply.into_error()) };
    }
    applied_support(&mut connection)
}

/// Reads the setting of the connection's node, which may lag behind the leader.
pub(super) fn applied_support(connection: &mut RedisConnection) -> Result<Support> {
    match connection.call(&[&["CONFIG", "GET", REDELIVERY]])? {
        RedisReply::List(pair) if pair.last() == Some(&RedisReply::Text("yes".to_owned())) => Ok(Support::Redelivery),
        RedisReply::List(_) => Ok(Support::Collections),
        other => Err(other.into_error()),
    }
}

/// Tells from the reply to a push whether lists are missing. Fails if another attempt may succeed. The server may be of
/// another release, and says why only in the text of its error.
fn why_unsupported(reply: &RedisReply) -> Result<Option<&'static str>> {
    match reply {
        RedisReply::Number(_) => Ok(None),
        RedisReply::Error(text) if text.contains("upgrade") => Ok(Some("the cluster is at feature level 1")),
        RedisReply::Error(text) if text.contains("unknown command") => Ok(Some("the server is too old")),
        other => Err(other.clone().into_error()),
    }
}

#[cfg(test)]
mod tests;
