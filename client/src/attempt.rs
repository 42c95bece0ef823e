//! Sends one request to one node and classifies the result. The rule: once any byte of a write may have been sent, the write is never
//! retried, unless the response says that it had no effect.

use crate::connection::{Connection, Response};
use crate::error::{Error, Failure};
use crate::protocol::{Command, Status};
use std::time::{Duration, Instant};

/// How long to wait for an error response after a send fails partway.
const EARLY_RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);

/// An encoded request with its timeouts.
pub(crate) struct EncodedRequest<'a> {
    pub(crate) command: Command,
    /// Whether the request changes state. If so, a lost response leaves its outcome unknown.
    pub(crate) is_write: bool,
    pub(crate) frame: &'a [u8],
    /// The deadline of the whole operation, across all attempts.
    pub(crate) deadline: Instant,
    /// How long a read waits for the next byte of the response.
    pub(crate) idle_timeout: Duration,
}

/// The result of one attempt.
pub(crate) enum AttemptOutcome<T> {
    /// The operation succeeded.
    Done(T),
    /// The operation failed. Retrying on another node is unsafe, or would give the same result.
    Fail(Error),
    /// The attempt had no effect and may be retried.
    Retry(Failure),
}

/// Converts a response payload into the operation's result. Called for `OK`, `NOT_FOUND`, and the `CONFLICT` of a TXN. The error describes
/// the malformed payload.
pub(crate) trait DecodeResponse<T>: Fn(Status, &[u8]) -> Result<T, String> {}
impl<T, F: Fn(Status, &[u8]) -> Result<T, String>> DecodeResponse<T> for F {}

/// Sends the request on `connection` and waits for the response. Also returns whether the connection can be reused.
pub(crate) fn attempt<T>(
    connection: &mut Connection,
    request: &EncodedRequest<'_>,
    decode: impl DecodeResponse<T>,
) -> (AttemptOutcome<T>, bool) {
    let endpoint = connection.endpoint().to_owned();
    let lost = |reason: String| match request.is_write {
        true => AttemptOutcome::Fail(Error::Unknown { endpoint: endpoint.clone(), reason }),
        false => AttemptOutcome::Retry(Failure::NoAnswer(reason)),
    };
    if let Err(send_error) = connection.send(request.frame, request.deadline) {
        let reason = send_error.to_string();
        if send_error.accepted == 0 {
            return (AttemptOutcome::Retry(Failure::NoAnswer(reason)), false);
        }
        // A node rejects an oversized frame from its header: it responds and closes while the rest is still being sent.
        let early = connection.receive(Instant::now() + EARLY_RESPONSE_TIMEOUT).ok().filter(|response| is_rejection(response.status));
        return (early.map_or_else(|| lost(reason), |response| classify(&endpoint, request, &response, decode)), false);
    }
    let idle_timeout = if request.is_write { Duration::MAX } else { request.idle_timeout };
    match connection.receive_while_alive(request.deadline, idle_timeout) {
        Err(error) if !request.is_write => (lost(error.to_string()), false),
        Err(error) => (lost(format!("but no response arrived: {error}")), false),
        Ok(response) if response.request_id.is_some() => (lost("but the response belongs to an extended request".to_owned()), false),
        Ok(response) => {
            let outcome = classify(&endpoint, request, &response, decode);
            // After an oversized frame the node reads nothing more and closes the connection, so never reuse one after `BAD_REQUEST`.
            let closes = response.status == Status::BadRequest;
            let in_sync = !matches!(outcome, AttemptOutcome::Retry(Failure::Malformed(_)) | AttemptOutcome::Fail(Error::Unknown { .. }));
            (outcome, in_sync && !closes)
        }
    }
}

/// Whether the status guarantees that the command had no effect.
fn is_rejection(status: Status) -> bool {
    !matches!(status, Status::Ok | Status::Unknown)
}

fn classify<T>(endpoint: &str, request: &EncodedRequest<'_>, response: &Response<'_>, decode: impl DecodeResponse<T>) -> AttemptOutcome<T> {
    let command = request.command;
    let text = || String::from_utf8_lossy(response.payload).into_owned();
    let unknown = |reason| AttemptOutcome::Fail(Error::Unknown { endpoint: endpoint.to_owned(), reason });
    let is_result = match response.status {
        Status::Ok | Status::NotFound => true,
        Status::Conflict => command == Command::Txn,
        _ => false,
    };
    match response.status {
        _ if is_result => match decode(response.status, response.payload) {
            Ok(result) => AttemptOutcome::Done(result),
            Err(reason) if response.status == Status::Ok && request.is_write => unknown(format!("which returned {reason}")),
            Err(reason) => AttemptOutcome::Retry(Failure::Malformed(reason)),
        },
        Status::Ok | Status::NotFound | Status::Conflict => match decode_u64(response.payload) {
            Some(current) if matches!(command, Command::Cas | Command::Update | Command::Auth) => {
                AttemptOutcome::Fail(Error::Conflict { current })
            }
            _ => AttemptOutcome::Retry(Failure::Malformed(format!("CONFLICT with {} bytes to {command:?}", response.payload.len()))),
        },
        Status::NotLeader => {
            let leader = std::str::from_utf8(response.payload).ok().filter(|name| crate::check_endpoint(name).is_ok());
            AttemptOutcome::Retry(Failure::NotLeader { leader: leader.map(str::to_owned) })
        }
        Status::Busy => AttemptOutcome::Retry(Failure::Busy(text())),
        Status::Error | Status::BadRequest | Status::Denied => {
            AttemptOutcome::Fail(Error::Refused { status: response.status, endpoint: endpoint.to_owned(), message: text() })
        }
        Status::Unknown if response.status_byte == Status::Unknown as u8 => unknown(format!("which returned UNKNOWN: {}", text())),
        Status::Unknown => unknown(format!("which returned the unrecognized status {}", response.status_byte)),
    }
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
