//! A client that sends each request to the node that the caller names and never follows redirects. Ordinary clients all abandon a deposed
//! leader at about the same time. This one keeps querying it, and also reaches the new leader before the others do, so it can catch
//! responses from a node that wrongly believes it is still the leader.

use crate::tls;
use apexkv_chaos::linearizability::{Answer, Call};
use apexkv_client::Connection;
use apexkv_client::protocol::{Command, Status};
use std::time::{Duration, Instant};

/// Response timeout. It is short because a deposed leader soon steps down.
const ANSWER_MAX: Duration = Duration::from_millis(100);
/// After a node fails to respond, it gets no writes for this long: their outcomes would probably be unknown too.
const SILENCE: Duration = Duration::from_millis(500);

/// One connection to each node, opened on first use.
pub(super) struct Direct {
    endpoints: Vec<String>,
    connections: Vec<Option<Connection>>,
    /// When each node last failed to respond.
    silent: Vec<Option<Instant>>,
}

impl Direct {
    /// Creates a client for the nodes with these client addresses.
    pub(super) fn new(endpoints: &[String]) -> Direct {
        let connections = endpoints.iter().map(|_| None).collect();
        Direct { endpoints: endpoints.to_vec(), connections, silent: vec![None; endpoints.len()] }
    }

    /// Returns whether the node is likely to respond to a write.
    pub(super) fn expects_answer(&self, node: usize) -> bool {
        self.silent[node].is_none_or(|since| since.elapsed() >= SILENCE)
    }

    /// Performs one operation at one node. Returns `None` if the outcome is unknown.
    pub(super) fn perform(&mut self, node: usize, key: &[u8], call: &Call) -> Option<Answer> {
        let deadline = Instant::now() + ANSWER_MAX;
        let connection = match self.connections[node].take() {
            Some(connection) => Ok(connection),
            None => tls::open(&self.endpoints[node], ANSWER_MAX, deadline),
        };
        let Ok(mut connection) = connection else { return Some(Answer::Refused) };
        // A read has no effect, so a missing response is recorded as a refusal.
        let open = if *call == Call::Get { Some(Answer::Refused) } else { None };
        match ask(&mut connection, key, call, deadline) {
            Ok((status, payload)) => {
                self.connections[node] = Some(connection);
                decode(call, status, &payload).unwrap_or(open)
            }
            Err(Failure::Unsent) => Some(Answer::Refused),
            Err(Failure::Unanswered) => {
                self.silent[node] = Some(Instant::now());
                open
            }
        }
    }
}

/// Why there is no response.
enum Failure {
    /// No byte was sent.
    Unsent,
    /// The request was sent, so it may have taken effect.
    Unanswered,
}

fn ask(connection: &mut Connection, key: &[u8], call: &Call, deadline: Instant) -> Result<(Status, Vec<u8>), Failure> {
    let sent = match call {
        Call::Put { value } => connection.request(Command::Set, key, &[value], deadline),
        Call::Get => connection.request(Command::Getv, key, &[], deadline),
        Call::Delete => connection.request(Command::Del, key, &[], deadline),
        Call::CompareAndSet { expected, value } => connection.request(Command::Cas, key, &[&expected.to_le_bytes(), value], deadline),
    };
    sent.map_err(|error| if error.accepted == 0 { Failure::Unsent } else { Failure::Unanswered })?;
    let response = connection.receive(deadline).map_err(|_| Failure::Unanswered)?;
    Ok((response.status, response.payload.to_vec()))
}

/// Decodes a response. Returns `Some(None)` if the outcome is unknown, and `None` if the response violates the protocol.
fn decode(call: &Call, status: Status, payload: &[u8]) -> Option<Option<Answer>> {
    let number = || payload.split_first_chunk().map(|(version, rest)| (u64::from_le_bytes(*version), rest));
    let answer = match (status, call) {
        (Status::Ok, Call::Put { .. } | Call::CompareAndSet { .. }) => Answer::Written { version: number()?.0 },
        (Status::Ok, Call::Delete) => Answer::Deleted { version: number()?.0 },
        (Status::Ok, Call::Get) => number().map(|(version, value)| Answer::Found { version: Some(version), value: value.to_vec() })?,
        (Status::NotFound, Call::Get | Call::Delete) => Answer::Absent,
        (Status::Conflict, Call::CompareAndSet { .. }) => Answer::Conflict { current: number()?.0 },
        (Status::NotLeader | Status::Busy | Status::Error | Status::BadRequest, _) => Answer::Refused,
        (Status::Unknown, _) if *call != Call::Get => return Some(None),
        _ => return None,
    };
    Some(Some(answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_is_decoded() {
        let put = Call::Put { value: b"v".to_vec() };
        let seven = 7u64.to_le_bytes();
        let found = [&seven[..], b"text"].concat();
        assert_eq!(decode(&put, Status::Ok, &seven), Some(Some(Answer::Written { version: 7 })));
        assert_eq!(decode(&Call::Delete, Status::Ok, &seven), Some(Some(Answer::Deleted { version: 7 })));
        let expected = Answer::Found { version: Some(7), value: b"text".to_vec() };
        assert_eq!(decode(&Call::Get, Status::Ok, &found), Some(Some(expected)));
        assert_eq!(decode(&Call::Get, Status::NotFound, &[]), Some(Some(Answer::Absent)));
        assert_eq!(decode(&put, Status::NotLeader, b"a:1"), Some(Some(Answer::Refused)));
        assert_eq!(decode(&put, Status::Unknown, &[]), Some(None), "the outcome is unknown");
    }

    #[test]
    fn an_answer_outside_the_protocol_is_not_decoded() {
        let put = Call::Put { value: b"v".to_vec() };
        assert_eq!(decode(&put, Status::Ok, &[1, 2, 3]), None);
        assert_eq!(decode(&put, Status::NotFound, &[]), None);
        assert_eq!(decode(&Call::Get, Status::Unknown, &[]), None);
    }

    #[test]
    fn an_unreachable_node_counts_as_a_refusal() {
        let mut direct = Direct::new(&["127.0.0.1:1".to_owned()]);
        assert_eq!(direct.perform(0, b"k", &Call::Delete), Some(Answer::Refused));
    }
}
