//! The exit codes, and the errors that lead to them.

use apexkv_client::protocol::Status;
use apexkv_client::{Error, FailedAttempt, Failure};
use std::io;

/// The exit codes. They are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub(crate) enum Exit {
    Success = 0,
    Failed = 1,
    Usage = 2,
    NotFound = 3,
    Unavailable = 4,
    Denied = 5,
    Unknown = 6,
    Local = 7,
    Interrupted = 130,
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) enum CliError {
    /// The key is absent.
    NotFound,
    /// An error of the client library.
    Client(Error),
    /// The cluster returned an incorrect result, described by the text.
    WrongResult(String),
    /// An I/O error on standard input, standard output or a file, with the action that failed.
    LocalIo(&'static str, io::Error),
    /// The operation has not completed yet or is not possible now, for the given reason.
    Unavailable(String),
    /// The reader of standard output has closed it.
    BrokenPipe,
}

impl From<Error> for CliError {
    fn from(error: Error) -> CliError {
        CliError::Client(error)
    }
}

impl CliError {
    /// Classifies a failed write to standard output.
    pub(crate) fn from_output(error: io::Error) -> CliError {
        match error.kind() {
            io::ErrorKind::BrokenPipe => CliError::BrokenPipe,
            _ => CliError::LocalIo("write to standard output", error),
        }
    }

    pub(crate) fn exit(&self) -> Exit {
        match self {
            CliError::BrokenPipe => Exit::Success,
            CliError::WrongResult(_) => Exit::Failed,
            CliError::NotFound => Exit::NotFound,
            CliError::LocalIo(..) => Exit::Local,
            CliError::Unavailable(_) | CliError::Client(Error::Unavailable { .. }) => Exit::Unavailable,
            CliError::Client(Error::Refused { status: Status::Denied, .. }) => Exit::Denied,
            CliError::Client(Error::Unknown { .. }) => Exit::Unknown,
            CliError::Client(Error::Usage(_)) => Exit::Usage,
            CliError::Client(_) => Exit::Failed,
        }
    }

    /// The status in JSON output: the protocol's name, if there is one.
    pub(crate) fn status(&self) -> &'static str {
        match self {
            CliError::BrokenPipe => Status::Ok.name(),
            CliError::NotFound => Status::NotFound.name(),
            CliError::WrongResult(_) => "WRONG",
            CliError::LocalIo(..) => "LOCAL_IO",
            CliError::Client(Error::Conflict { .. }) => Status::Conflict.name(),
            CliError::Client(Error::Refused { status, .. }) => status.name(),
            CliError::Unavailable(_) | CliError::Client(Error::Unavailable { .. }) => "UNAVAILABLE",
            CliError::Client(Error::Unknown { .. }) => Status::Unknown.name(),
            CliError::Client(Error::Usage(_)) => "USAGE",
            CliError::Client(_) => Status::Error.name(),
        }
    }

    /// The message for the user: the cause and the remedy.
    pub(crate) fn message(&self) -> String {
        let lacks_leader = |attempt: &FailedAttempt| attempt.failure == Failure::NotLeader { leader: None };
        let has_unknown_ca =
            |attempt: &FailedAttempt| matches!(&attempt.failure, Failure::NotConnected(reason) if reason.contains("not in ca.pem"));
        let remedy = match self {
            CliError::Client(Error::Conflict { .. }) => "; read the current version with getv",
            CliError::Client(Error::Unavailable { attempts, .. }) if attempts.iter().any(lacks_leader) => {
                "; `apexkv-client member list` shows which nodes are missing"
            }
            CliError::Client(Error::Unavailable { attempts, .. }) if attempts.iter().any(has_unknown_ca) => {
                "; --tls-dir must name a directory with the ca.pem of this cluster"
            }
            CliError::Client(Error::Unavailable { .. }) => {
                "; check that the nodes are running and that --endpoints names their client ports, or raise --timeout"
            }
            CliError::Client(Error::Unknown { .. }) => "; read the key before writing it again",
            _ => "",
        };
        match self {
            CliError::BrokenPipe => String::new(),
            CliError::NotFound => "key not found".to_owned(),
            CliError::WrongResult(reason) | CliError::Unavailable(reason) => reason.clone(),
            CliError::LocalIo(action, source) => format!("cannot {action}: {source}"),
            CliError::Client(error @ Error::Unavailable { waited, .. }) if let Some((endpoint, reason)) = busy(error) => {
                format!("{endpoint} refused for {} ms: {reason}", waited.as_millis())
            }
            CliError::Client(error) => format!("{error}{remedy}"),
        }
    }
}

/// Returns the endpoint and the message of the first node that returned `BUSY`, if any.
pub(crate) fn busy(error: &Error) -> Option<(&str, &str)> {
    let Error::Unavailable { attempts, .. } = error else { return None };
    attempts.iter().find_map(|attempt| match &attempt.failure {
        Failure::Busy(reason) => Some((attempt.endpoint.as_str(), reason.as_str())),
        _ => None,
    })
}

#[cfg(test)]
mod tests;
