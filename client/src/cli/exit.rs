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
pub(crate) enum Trouble {
    /// The key is absent.
    NotFound,
    /// An error of the client library.
    Client(Error),
    /// The cluster returned an incorrect result, described by the text.
    Wrong(String),
    /// An I/O error on standard input, standard output or a file, with the action that failed.
    Local(&'static str, io::Error),
    /// The operation has not completed yet or is not possible now, for the given reason.
    Late(String),
    /// The reader of standard output has closed it.
    ReaderGone,
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Trouble {
        Trouble::Client(error)
    }
}

impl Trouble {
    /// Classifies a failed write to standard output.
    pub(crate) fn from_output(error: io::Error) -> Trouble {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Trouble::ReaderGone,
            _ => Trouble::Local("write to standard output", error),
        }
    }

    pub(crate) fn exit(&self) -> Exit {
        match self {
            Trouble::ReaderGone => Exit::Success,
            Trouble::Wrong(_) => Exit::Failed,
            Trouble::NotFound => Exit::NotFound,
            Trouble::Local(..) => Exit::Local,
            Trouble::Late(_) | Trouble::Client(Error::Unavailable { .. }) => Exit::Unavailable,
            Trouble::Client(Error::Refused { status: Status::Denied, .. }) => Exit::Denied,
            Trouble::Client(Error::Unknown { .. }) => Exit::Unknown,
            Trouble::Client(Error::Usage(_)) => Exit::Usage,
            Trouble::Client(_) => Exit::Failed,
        }
    }

    /// The status in JSON output: the protocol's name, if there is one.
    pub(crate) fn status(&self) -> &'static str {
        match self {
            Trouble::ReaderGone => Status::Ok.name(),
            Trouble::NotFound => Status::NotFound.name(),
            Trouble::Wrong(_) => "WRONG",
            Trouble::Local(..) => "LOCAL_IO",
            Trouble::Client(Error::Conflict { .. }) => Status::Conflict.name(),
            Trouble::Client(Error::Refused { status, .. }) => status.name(),
            Trouble::Late(_) | Trouble::Client(Error::Unavailable { .. }) => "UNAVAILABLE",
            Trouble::Client(Error::Unknown { .. }) => Status::Unknown.name(),
            Trouble::Client(Error::Usage(_)) => "USAGE",
            Trouble::Client(_) => Status::Error.name(),
        }
    }

    /// The message for the user: the cause and the remedy.
    pub(crate) fn message(&self) -> String {
        let lacks_leader = |attempt: &FailedAttempt| attempt.failure == Failure::NotLeader { leader: None };
        let is_foreign =
            |attempt: &FailedAttempt| matches!(&attempt.failure, Failure::NotConnected(reason) if reason.contains("not in ca.pem"));
        let remedy = match self {
            Trouble::Client(Error::Conflict { .. }) => "; read the current version with getv",
            Trouble::Client(Error::Unavailable { attempts, .. }) if attempts.iter().any(lacks_leader) => {
                "; `apexkv-client member list` shows which nodes are missing"
            }
            Trouble::Client(Error::Unavailable { attempts, .. }) if attempts.iter().any(is_foreign) => {
                "; --tls-dir must name a directory with the ca.pem of this cluster"
            }
            Trouble::Client(Error::Unavailable { .. }) => {
                "; check that the nodes are running and that --endpoints names their client ports, or raise --timeout"
            }
            Trouble::Client(Error::Unknown { .. }) => "; read the key before writing it again",
            _ => "",
        };
        match self {
            Trouble::ReaderGone => String::new(),
            Trouble::NotFound => "key not found".to_owned(),
            Trouble::Wrong(reason) | Trouble::Late(reason) => reason.clone(),
            Trouble::Local(doing, source) => format!("cannot {doing}: {source}"),
            Trouble::Client(error @ Error::Unavailable { waited, .. }) if let Some((endpoint, reason)) = busy(error) => {
                format!("{endpoint} refused for {} ms: {reason}", waited.as_millis())
            }
            Trouble::Client(error) => format!("{error}{remedy}"),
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
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_remedy_fits_the_cause() {
        let message = |failure: Failure| {
            let other = FailedAttempt { endpoint: "b:1".to_owned(), failure: Failure::NotLeader { leader: Some("a:1".to_owned()) } };
            let attempts = vec![other, FailedAttempt { endpoint: "a:1".to_owned(), failure }];
            Trouble::Client(Error::Unavailable { waited: Duration::from_secs(5), attempts }).message()
        };
        assert_eq!(message(Failure::Busy("disk full: remove keys".to_owned())), "a:1 refused for 5000 ms: disk full: remove keys");
        let foreign = "the other side's certificate is refused: it comes from a CA that is not in ca.pem".to_owned();
        assert!(message(Failure::NotConnected(foreign)).ends_with("; --tls-dir must name a directory with the ca.pem of this cluster"));
        assert!(message(Failure::NotConnected("refused".to_owned())).ends_with("or raise --timeout"));
    }
}
