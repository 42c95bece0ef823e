//! Brings the cluster to rest after the load: deletes the collections, drains the queues, and waits until the leader
//! has removed all orphaned elements and pushed back the items of all receipts.

use super::findings::Leftovers;
use super::jobs::Queue;
use super::mirror;
use crate::load::redis::connection::RedisConnection;
use crate::load::session::LoadSession;
use crate::tls;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::io::{Error, Read, Result, Write};
use std::time::{Duration, Instant};

/// The leader pushes a receipt's item back after 10 s. Release 0.2.0 takes up to twice as long.
const REDELIVERY_DELAY: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(100);
const METRICS_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns what is left once nothing is missing, or when the time is up; `None` for a cluster that is not a scratch
/// cluster. Fails unless the last attempt has found the queues empty.
pub(super) fn settle(session: &LoadSession, queues: &[Queue<'_>]) -> Result<Option<Leftovers>> {
    let settings = &session.settings;
    let deadline = Instant::now() + settings.patience + REDELIVERY_DELAY;
    let mut node = 0;
    loop {
        let attempt = drain(session, queues, node, deadline);
        let is_clean = attempt.as_ref().is_ok_and(|left| left.unwrap_or_default() == Leftovers::default());
        let is_at_rest = is_clean && queues.iter().all(|queue| queue.checker.lock().is_complete());
        if is_at_rest || Instant::now() > deadline {
            return attempt;
        }
        node = (node + 1) % settings.endpoints.len();
        std::thread::sleep(PAUSE);
    }
}

fn drain(session: &LoadSession, queues: &[Queue<'_>], node: usize, deadline: Instant) -> Result<Option<Leftovers>> {
    let settings = &session.settings;
    let mut connection = RedisConnection::open_in(session, node)?;
    let keys = mirror::keys(settings);
    let mut delete = vec!["DEL"];
    delete.extend(keys.iter().map(String::as_str));
    connection.call(&[&delete])?.number()?;
    for queue in queues {
        while !queue.drain_step(&mut connection)? {
            if Instant::now() > deadline {
                return Err(Error::other(format!("the queue of {} has not become empty", queue.pop.command())));
            }
        }
    }
    if settings.scratch_admin_ports.is_empty() {
        return Ok(None);
    }
    let pages = settings.scratch_admin_ports.iter().map(|address| metrics(address)).collect::<Result<Vec<_>>>()?;
    leftovers(&pages).map(Some)
}

fn metrics(address: &str) -> Result<String> {
    let mut request = format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n");
    if let Some((user, secret)) = tls::login() {
        let credentials = STANDARD.encode([user.as_bytes(), b":", secret].concat());
        request.push_str(&format!("Authorization: Basic {credentials}\r\n"));
    }
    request.push_str("\r\n");
    let mut stream = tls::connector().connect(address, METRICS_TIMEOUT)?;
    stream.write_all(request.as_bytes())?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}

/// Reads the metrics of all nodes. A missing metric is an error, not 0.
fn leftovers(pages: &[String]) -> Result<Leftovers> {
    Ok(Leftovers {
        orphaned_elements: maximum(pages, "apexkv_orphaned_elements")?,
        receipts: maximum(pages, "apexkv_pop_receipts")?,
    })
}

/// Returns the greatest value of a metric among the nodes.
fn maximum(pages: &[String], name: &str) -> Result<u64> {
    let mut maximum = 0;
    for page in pages {
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<u64>().ok());
        let value = value.ok_or_else(|| Error::other(format!("a node lacks the metric {name}")))?;
        maximum = maximum.max(value);
    }
    Ok(maximum)
}

/// Describes each kind of leftover as a violation.
pub(super) fn check(left: Leftovers) -> impl Iterator<Item = String> {
    let kinds = [(left.orphaned_elements, "elements of deleted collections"), (left.receipts, "receipts of pops")];
    kinds
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("at rest, a node still has {count} {what}"))
}

#[cfg(test)]
mod tests;
