//! Runs the COMMAND of `lock`, `elect`, `register` and `watch` in a process group of its own, which never outlives this
//! process.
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
