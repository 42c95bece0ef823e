//! Why an import ends before its input does.

use crate::cli::exit::{CliError, Exit};
use apexkv_client::Error;
use apexkv_client::protocol::Status;

/// An error with its exit code, and its status for JSON output.
#[derive(Debug)]
pub(super) struct Stop {
    pub(super) exit: Exit,
    pub(super) status: &'static str,
    pub(super) message: String,
}

impl Stop {
    /// The input is invalid, or a server has rejected something.
    pub(super) fn failed(message: impl Into<String>) -> Stop {
        Stop { exit: Exit::Failed, status: Status::Error.name(), message: message.into() }
    }

    pub(super) fn denied(message: impl Into<String>) -> Stop {
        Stop { exit: Exit::Denied, status: Status::Denied.name(), message: message.into() }
    }

    pub(super) fn usage(message: impl Into<String>) -> Stop {
        Error::Usage(message.into()).into()
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Stop {
        CliError::Unavailable(message.into()).into()
    }

    /// Classifies an error reply of the Redis protocol, which is quoted after `context`.
    pub(super) fn from_reply(context: &str, error: &str) -> Stop {
        let is_denial = ["NOAUTH", "NOPERM", "WRONGPASS", "DENIED"].iter().any(|code| error.starts_with(code));
        if is_denial {
            Stop::denied(format!("{context}: {error}"))
        } else {
            Stop::failed(format!("{context}: {error}"))
        }
    }
}

impl From<CliError> for Stop {
    fn from(error: CliError) -> Stop {
        Stop { exit: error.exit(), status: error.status(), message: error.message() }
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        CliError::Client(error).into()
    }
}

impl From<Stop> for CliError {
    fn from(Stop { exit, status, message }: Stop) -> CliError {
        CliError::Other { exit, status, message }
    }
}
