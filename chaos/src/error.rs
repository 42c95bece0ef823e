//! Errors and exit codes. A failing verdict is a result, not an error.

use std::io::Write;
use std::{fmt, io};

/// Success.
pub(crate) const EXIT_OK: u8 = 0;
/// A violation was found, or the cluster failed.
pub(crate) const EXIT_VIOLATION: u8 = 1;
/// The cluster could not be reached, so that nothing is proved.
pub(crate) const EXIT_UNREACHABLE: u8 = 4;
/// Stopped by a second Ctrl-C, or by the first one before there was anything to verify.
pub(crate) const EXIT_INTERRUPTED: u8 = 130;

/// Writes a warning to standard error.
pub(crate) fn warn(text: &str) {
    // Ignore errors: the command works without its warning.
    let _ = writeln!(io::stderr(), "apexkv-chaos: warning: {text}");
}

/// The error of a command. Its message names the cause and the remedy.
#[derive(Debug)]
pub(crate) enum Error {
    /// Wrong flags or environment. Nothing was started.
    Usage(String),
    /// The cluster failed: a node exited unexpectedly, or no leader was elected.
    Failed(String),
    /// No node responded.
    Unreachable(String),
    /// An operation on this machine failed: a file, a process, a thread.
    Local { doing: String, source: io::Error },
}

impl Error {
    /// Creates an [`Error::Local`]. `doing` names the operation, as in "create the directory /tmp/x".
    pub(crate) fn local(doing: impl Into<String>, source: io::Error) -> Error {
        Error::Local { doing: doing.into(), source }
    }

    /// Returns the exit code for this error.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Error::Failed(_) => EXIT_VIOLATION,
            Error::Usage(_) => 2,
            Error::Unreachable(_) => EXIT_UNREACHABLE,
            Error::Local { .. } => 7,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Usage(text) | Error::Failed(text) | Error::Unreachable(text) => f.write_str(text),
            Error::Local { doing, source } => write!(f, "cannot {doing}: {source}"),
        }
    }
}
