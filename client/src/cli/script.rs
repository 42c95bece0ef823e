//! The lines that `shell` and `txn` read from standard input. Errors and warnings name the current one.

use super::exit::CliError;
use super::lines::{LineError, Lines};
use super::output::set_script_line;
use std::io;

/// The largest key and value fit, with their quoting.
pub(crate) const LINE_BYTES_MAX: usize = 80 << 20;

pub(crate) struct Script(Lines);

fn unreadable(error: io::Error) -> CliError {
    CliError::LocalIo("read standard input", error)
}

impl Script {
    pub(crate) fn open() -> Result<Script, CliError> {
        Lines::of_standard_input(LINE_BYTES_MAX).map(Script).map_err(unreadable)
    }

    pub(crate) fn next(&mut self) -> Result<Option<&str>, CliError> {
        set_script_line(Some(self.0.number + 1));
        let reason = match self.0.next() {
            Ok(None) => {
                set_script_line(None);
                return Ok(None);
            }
            Ok(line) => return Ok(line),
            Err(LineError::Io(error)) => return Err(unreadable(error)),
            Err(LineError::Encoding(reason)) => format!("{reason}: save the script as UTF-8"),
            Err(LineError::TooLong) => {
                format!("the line is longer than {} MiB; a script has one command per line", LINE_BYTES_MAX >> 20)
            }
        };
        Err(unreadable(io::Error::other(reason)))
    }
}
