//! A client that sends each request to the node that the caller names and never follows redirects. Ordinary clients all
//! abandon a deposed leader at about the same time. This one keeps querying it, and also reaches the new leader before
//! the others do, so it can catch responses from a node that wrongly believes it is still the leader.

use crate::tls;
use apexkv_chaos::linearizability::{Answer, Call};
use apexkv_client::Connection;
use apexkv_client::protocol::{Command, Status};
use std::ops::Range;
use std::time::{Duration, Instant};

/// Response timeout. It is short because a deposed leader soon steps down.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(100);
/// After a node fails to respond, it gets no writes for this long: their outcomes would probably be unknown too.
const WRITE_BACKOFF: Duration = Duration::from_millis(500);

/// One connection to each node, opened on first use.
pub(super) struct DirectClient {
    endpoints: Vec<String>,
    connections: Vec<Option<Connection>>,
    /// When each node last failed to respond.
    silent: Vec<Option<Instant>>,
    /// From the sending to the response, if a write got UNKNOWN and the session has not been told of it.
    pub(super) unknown: Option<Range<Instant>>,
}

impl DirectClient {
    /// Creates a client for the nodes with these client addresses.
    pub(super) fn new(endpoints: &[String]) -> DirectClient {
        let connections = endpoints.iter().map(|_| None).collect();
        DirectClient { endpoints: endpoints.to_vec(), connections, silent: vec![None; endpoints.len()], unknown: None }
    }

    /// Returns whether the node is likely to respond to a write.
    pub(super) fn is_responsive(&self, node: usize) -> bool {
        self.silent[node].is_none_or(|since| since.elapsed() >= WRITE_BACKOFF)
    }

    /// Performs one operation at one node. Returns `None` if the outcome is unknown.
    pub(super) fn perform(&mut self, node: usize, key: &[u8], call: &Call) -> Option<Answer> {
        let began = Instant::now();
        let deadline = began + RESPONSE_TIMEOUT;
        let connection = match self.connections[node].take() {
            Some(connection) => Ok(connection),
            None => tls::open(&self.endpoints[node], RESPONSE_TIMEOUT, deadline),
        };
        let Ok(mut connection) = connection else { return Some(Answer::Refused) };
        // A read has no effect, so a missing response is recorded as a refusal.
        let without_response = if *call == Call::Get { Some(Answer::Refused) } else { None };
        match send_request(&mut connection, key, call, deadline) {
            Ok((status, payload)) => {
                self.connections[node] = Some(connection);
                if status == Status::Unknown && *call != Call::Get {
                    self.unknown = Some(began..Instant::now());
                }
                decode(call, status, &payload).unwrap_or(without_response)
            }
            Err(NoResponse::Unsent) => Some(Answer::Refused),
            Err(NoResponse::Unanswered) => {
                self.silent[node] = Some(Instant::now());
                without_response
            }
        }
    }
}

/// Why there is no response.
enum NoResponse {
    /// No byte was sent.
    Unsent,
    /// The request was sent, so it may have taken effect.
    Unanswered,
}

fn send_request(
    connection: &mut Connection,
    key: &[u8],
    call: &Call,
    deadline: Instant,
) -> Result<(Status, Vec<u8>), NoResponse> {
    let sent = match call {
        Call::Put { value } => connection.request(Command::Set, key, &[value], deadline),
        Call::Get => connection.request(Command::Getv, key, &[], deadline),
        Call::Delete => connection.request(Command::Del, key, &[], deadline),
        Call::CompareAndSet { expected, value } => {
            connection.request(Command::Cas, key, &[&expected.to_le_bytes(), value], deadline)
        }
    };
    sent.map_err(|error| if error.accepted == 0 { NoResponse::Unsent } else { NoResponse::Unanswered })?;
    let response = connection.receive(deadline).map_err(|_| NoResponse::Unanswered)?;
    Ok((response.status, response.payload.to_vec()))
}

/// Decodes a response. Returns `Some(None)` if the outcome is unknown, and `None` if the response violates the
/// protocol.
fn decode(call: &Call, status: Status, payload: &[u8]) -> Option<Option<Answer>> {
    let number = || payload.split_first_chunk().map(|(version, rest)| (u64::from_le_bytes(*version), rest));
    let answer = match (status, call) {
        (Status::Ok, Call::Put { .. } | Call::CompareAndSet { .. }) => Answer::Written { version: number()?.0 },
        (Status::Ok, Call::Delete) => Answer::Deleted { version: number()?.0 },
        (Status::Ok, Call::Get) => {
            number().map(|(version, value)| Answer::Found { version: Some(version), value: value.to_vec() })?
        }
        (Status::NotFound, Call::Get | Call::Delete) => Answer::Absent,
        (Status::Conflict, Call::CompareAndSet { .. }) => Answer::Conflict { current: number()?.0 },
        (Status::NotLeader | Status::Busy | Status::Error | Status::BadRequest, _) => Answer::Refused,
        (Status::Unknown, _) if *call != Call::Get => return Some(None),
        _ => return None,
    };
    Some(Some(answer))
}

#[cfg(test)]
mod tests;
