//! The exit codes, and the errors that lead to them.

use apexkv_client::protocol::Status;
use apexkv_client::{Error, FailedAttempt, Failure};
use std::io;

/// The exit codes. They are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Success,
    Failed,
    Usage,
    NotFound,
    Unavailable,
    Denied,
    Unknown,
    Local,
    NotAcquired,
    Lost,
    Interrupted,
    /// The exit code of a COMMAND.
    Command(i32),
}

impl Exit {
    pub(crate) fn code(self) -> i32 {
        match self {
            Exit::Success => 0,
            Exit::Failed => 1,
            Exit::Usage => 2,
            Exit::NotFound => 3,
            Exit::Unavailable => 4,
            Exit::Denied => 5,
            Exit::Unknown => 6,
            Exit::Local => 7,
            Exit::NotAcquired => 8,
            Exit::Lost => 9,
            Exit::Interrupted => 130,
            Exit::Command(code) => code,
        }
    }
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
    /// The election of this name has no candidate.
    NoLeader(String),
    /// Others held the lock for the whole wait, as the text says.
    NotAcquired(String),
    /// The lock was lost while it was held, for the given reason.
    LockLost(String),
    /// The reader of standard output has closed it.
    BrokenPipe,
    /// An error that the code for the Redis protocol has classified.
    Other { exit: Exit, status: &'static str, message: String },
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
            CliError::Other { exit, .. } => *exit,
            CliError::WrongResult(_) => Exit::Failed,
            CliError::NotFound | CliError::NoLeader(_) => Exit::NotFound,
            CliError::NotAcquired(_) => Exit::NotAcquired,
            CliError::LockLost(_) | CliError::Client(Error::LeaseLost { .. }) => Exit::Lost,
            CliError::Client(Error::Cancelled) => Exit::Interrupted,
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
            CliError::Other { status, .. } => status,
            CliError::NotFound | CliError::NoLeader(_) => Status::NotFound.name(),
            CliError::NotAcquired(_) => "NOT_ACQUIRED",
            CliError::LockLost(_) => "LOST",
            CliError::Client(Error::LeaseLost { .. }) => "GONE",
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
        // `Failure` is public and has only a text for the reason, which `tls::diagnosis` writes.
        let has_unknown_ca = |attempt: &FailedAttempt| {
            matches!(
                &attempt.failure,
                Failure::NotConnected(reason) if reason.contains("not in ca.pem")
            )
        };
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
            // An older node has no other way to say that it does not know a command.
            CliError::Client(Error::Refused { status: Status::BadRequest, message, .. })
                if message.starts_with("command 0x") =>
            {
                "; it is too old for this: restart every node with the new release, and run `apexkv-client upgrade`"
            }
            _ => "",
        };
        match self {
            CliError::BrokenPipe => String::new(),
            CliError::Other { message, .. } => message.clone(),
            CliError::NotFound => "key not found".to_owned(),
            CliError::NoLeader(name) => format!("the election {name} has no leader"),
            CliError::WrongResult(reason) | CliError::Unavailable(reason) => reason.clone(),
            CliError::NotAcquired(reason) | CliError::LockLost(reason) => reason.clone(),
            CliError::LocalIo(action, source) => format!("cannot {action}: {source}"),
            CliError::Client(error @ Error::Unavailable { waited, .. })
                if let Some((endpoint, reason)) = busy(error) =>
            {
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
