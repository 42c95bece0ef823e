//! Runs the COMMAND of `lock`, `elect`, `register` and `watch` in a process group of its own, which never outlives this
//! process.
//!
//! INT, TERM, HUP, QUIT, USR1, USR2 and WINCH go to the group. If this process is killed or stopped, a guard process
//! ends the group before the lease can expire. Ctrl-Z suspends the renewals too. A process that leaves the group, or
//! runs as another user, escapes all this, and only the fencing token protects against it.
//!
//! | file | what it does |
//! |---|---|
//! | `supervisor` | waits for the group, forwards signals, and ends the group if its lease is not renewed |
//! | `launcher` | becomes COMMAND, once the guard and the terminal are ready |
//! | `guard` | ends the group if this process is killed or stopped |
//! | `helper` | starts this binary as a launcher or a guard |
//! | `terminal` | lends the terminal to the group |

mod guard;
mod helper;
mod launcher;
mod supervisor;
mod terminal;

pub(crate) use launcher::{NOT_EXECUTABLE, NOT_FOUND};
pub(crate) use supervisor::Job;

use super::exit::Exit;
use std::ffi::OsString;

/// If this process was started as a launcher or a guard, runs as one.
pub(crate) fn run_as_helper() -> Option<Exit> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    match arguments.split_first()? {
        (role, rest) if role == helper::LAUNCHER => Some(launcher::main(rest)),
        (role, rest) if role == helper::GUARD => Some(guard::main(rest)),
        _ => None,
    }
}
