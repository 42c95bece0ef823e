//! Sends one request to one node and classifies the result. The rule: once any byte of a write may have been sent, the
//! write is never retried, unless the response says that it had no effect. Only a session (`session/`) lifts that rule.

use crate::connection::{Connection, Response};
use crate::error::{Error, Failure};
use crate::lease_id::LeaseId;
use crate::protocol::coordination::GONE;
use crate::protocol::{Command, Status};
use std::time::{Duration, Instant};

/// How long to wait for an error response after a send fails partway.
pub(crate) const EARLY_RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);

/// What a request changes, which decides what happens after a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Nothing. It is repeated.
    Read,
    /// Nothing that matters if the caller never learns of it, like the grant of a lease. It is repeated.
    Harmless,
    /// A second attempt changes nothing further. It is repeated, and its outcome is unknown if no attempt gets a
    /// response.
    Idempotent,
    /// It must not be applied twice.
    Write,
}

/// What is needed to interpret the response to a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kind {
    /// The command byte.
    pub(crate) command: u8,
    pub(crate) effect: Effect,
    /// The lease that the request names.
    pub(crate) lease: Option<LeaseId>,
    /// Whether the response has key states, which a session does not store.
    pub(crate) returns_keys: bool,
}

impl Kind {
    pub(crate) fn read(command: Command) -> Kind {
        Kind { command: command as u8, effect: Effect::Read, lease: None, returns_keys: false }
    }
}

/// An encoded request with its timeouts.
pub(crate) struct EncodedRequest<'a> {
    pub(crate) kind: Kind,
    pub(crate) frame: &'a [u8],
    /// The deadline of the whole operation, across all attempts.
    pub(crate) deadline: Instant,
    /// How long a request that may be repeated waits for the next byte of the response.
    pub(crate) idle_timeout: Duration,
}

/// The result of one attempt.
pub(crate) enum AttemptOutcome<T> {
    /// The operation succeeded.
    Done(T),
    /// The operation failed. Retrying on another node is unsafe, or would give the same result.
    Fail(Error),
    /// The attempt had no effect, or is safe to repeat.
    Retry(Failure),
}

/// Converts a response payload into the operation's result. Called for `OK`, `NOT_FOUND`, and the `CONFLICT` of a TXN.
/// The error describes the malformed payload.
pub(crate) trait DecodeResponse<T>: Fn(Status, &[u8]) -> Result<T, String> {}
impl<T, F: Fn(Status, &[u8]) -> Result<T, String>> DecodeResponse<T> for F {}

/// Sends the request on `connection` and waits for the response. Also returns whether the connection can be reused.
pub(crate) fn attempt<T>(
    connection: &mut Connection,
    request: &EncodedRequest<'_>,
    decode: impl DecodeResponse<T>,
) -> (AttemptOutcome<T>, bool) {
    let endpoint = connection.endpoint().to_owned();
    let is_write = request.kind.effect == Effect::Write;
    let lost = |reason: String| {
        if is_write {
            AttemptOutcome::Fail(Error::Unknown { endpoint: endpoint.clone(), reason })
        } else {
            AttemptOutcome::Retry(Failure::NoAnswer(reason))
        }
    };
    if let Err(send_error) = connection.send(request.frame, request.deadline) {
        let reason = send_error.to_string();
        if send_error.accepted == 0 {
            return (AttemptOutcome::Retry(Failure::NoAnswer(reason)), false);
        }
        // A node rejects an oversized frame from its header: it responds and closes while the rest is still being sent.
        let outcome = match connection.receive(Instant::now() + EARLY_RESPONSE_TIMEOUT) {
            Ok(response) if is_rejection(&response) => classify(&endpoint, request.kind, &response, decode),
            _ => lost(reason),
        };
        return (outcome, false);
    }
    let idle_timeout = if is_write { Duration::MAX } else { request.idle_timeout };
    match connection.receive_while_alive(request.deadline, idle_timeout) {
        Err(error) if !is_write => (lost(error.to_string()), false),
        Err(error) => (lost(format!("but no response arrived: {error}")), false),
        Ok(response) if response.request_id.is_some() => {
            (lost("but the response belongs to an extended request".to_owned()), false)
        }
        Ok(response) => {
            let outcome = classify(&endpoint, request.kind, &response, decode);
            // After an oversized frame the node reads nothing more and closes the connection, so never reuse one after
            // `BAD_REQUEST`.
            let closes = response.status == Status::BadRequest;
            let in_sync = !matches!(
                outcome,
                AttemptOutcome::Retry(Failure::Malformed(_)) | AttemptOutcome::Fail(Error::Unknown { .. })
            );
            (outcome, in_sync && !closes)
        }
    }
}

/// Whether the status guarantees that the command had no effect.
pub(crate) fn is_rejection(response: &Response<'_>) -> bool {
    !matches!(response.status, Status::Ok | Status::Unknown)
}

/// Interprets a response.
pub(crate) fn classify<T>(
    endpoint: &str,
    kind: Kind,
    response: &Response<'_>,
    decode: impl DecodeResponse<T>,
) -> AttemptOutcome<T> {
    let command = Command::from_byte(kind.command);
    let text = || String::from_utf8_lossy(response.payload).into_owned();
    let unknown = |reason| match kind.effect {
        Effect::Harmless | Effect::Idempotent => {
            AttemptOutcome::Retry(Failure::NoAnswer(format!("sent to the node, {reason}")))
        }
        Effect::Read | Effect::Write => AttemptOutcome::Fail(Error::Unknown { endpoint: endpoint.to_owned(), reason }),
    };
    if response.status_byte == GONE
        && let Some(lease) = kind.lease
    {
        return AttemptOutcome::Fail(Error::LeaseLost { lease, reason: text() });
    }
    let is_result = match response.status {
        Status::Ok | Status::NotFound => true,
        Status::Conflict => command == Some(Command::Txn),
        _ => false,
    };
    if is_result {
        return match decode(response.status, response.payload) {
            Ok(result) => AttemptOutcome::Done(result),
            Err(reason) if response.status == Status::Ok && kind.effect != Effect::Read => {
                unknown(format!("which returned {reason}"))
            }
            Err(reason) => AttemptOutcome::Retry(Failure::Malformed(reason)),
        };
    }
    match response.status {
        Status::Ok | Status::NotFound | Status::Conflict => match decode_u64(response.payload) {
            Some(current) if matches!(command, Some(Command::Cas | Command::Update | Command::Auth)) => {
                AttemptOutcome::Fail(Error::Conflict { current })
            }
            _ => {
                let name =
                    command.map_or_else(|| format!("command {:#04x}", kind.command), |command| format!("{command:?}"));
                AttemptOutcome::Retry(Failure::Malformed(format!(
                    "CONFLICT with {} bytes to {name}",
                    response.payload.len()
                )))
            }
        },
        Status::NotLeader => AttemptOutcome::Retry(not_leader(response.payload)),
        Status::Busy => AttemptOutcome::Retry(Failure::Busy(text())),
        Status::Error | Status::BadRequest | Status::Denied => AttemptOutcome::Fail(Error::Refused {
            status: response.status,
            endpoint: endpoint.to_owned(),
            message: text(),
        }),
        Status::Unknown if response.status_byte == Status::Unknown as u8 => {
            unknown(format!("which returned UNKNOWN: {}", text()))
        }
        Status::Unknown => unknown(format!("which returned the unrecognized status {}", response.status_byte)),
    }
}

/// Decodes the payload of `NOT_LEADER`. An invalid address counts as none.
pub(crate) fn not_leader(payload: &[u8]) -> Failure {
    let leader = std::str::from_utf8(payload).ok().filter(|name| crate::check_endpoint(name).is_ok());
    Failure::NotLeader { leader: leader.map(str::to_owned) }
}

/// Decodes a payload that is one little-endian integer.
pub(crate) fn decode_u64(payload: &[u8]) -> Option<u64> {
    payload.try_into().ok().map(u64::from_le_bytes)
}

/// Decodes the version in the `OK` response to a write.
pub(crate) fn decode_version(status: Status, payload: &[u8]) -> Result<u64, String> {
    match (status, decode_u64(payload)) {
        (Status::Ok, Some(version)) => Ok(version),
        _ => Err(format!("{} with a payload of {} bytes instead of an 8-byte version", status.name(), payload.len())),
    }
}

/// Applies `decode` to the payload of `OK`; `NOT_FOUND` is `None`.
pub(crate) fn optional<T>(decode: impl DecodeResponse<T>) -> impl DecodeResponse<Option<T>> {
    move |status, payload| match status {
        Status::NotFound => Ok(None),
        _ => decode(status, payload).map(Some),
    }
}
