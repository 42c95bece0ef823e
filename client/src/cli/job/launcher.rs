//! The launcher: a process that prepares itself, and then becomes COMMAND. It does what safe code cannot do between
//! fork and exec.

use super::helper;
use crate::cli::exit::Exit;
use crate::cli::output::complain;
use nix::sys::signal::{SigSet, Signal, raise};
use nix::unistd::Pid;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::Command;

/// The exit code of sh for a command that exists, but cannot be run.
pub(crate) const NOT_EXECUTABLE: i32 = 126;
/// The exit code of sh for a command that does not exist.
pub(crate) const NOT_FOUND: i32 = 127;

/// Starts a launcher, which stops itself, and runs `command` when it is continued. Returns its process id, which is
/// also that of its group. Only the main thread may call this, because the process dies when the calling thread ends.
pub(super) fn start(command: &[OsString], variables: &[(&str, &OsStr)]) -> io::Result<Pid> {
    let mut launcher = helper::command(helper::LAUNCHER);
    launcher.arg(std::process::id().to_string()).args(command).envs(variables.iter().copied());
    launcher.spawn().map(|child| Pid::from_raw(child.id() as i32))
}

/// The launcher's main function. The arguments are the parent's process id and COMMAND.
pub(super) fn main(arguments: &[OsString]) -> Exit {
    let [parent, program, arguments @ ..] = arguments else { return Exit::Usage };
    // Ignore errors: this is a second line of defence, in case the guard is killed too.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
    let has_parent = || *parent == *parent_id().to_string();
    if !has_parent() || raise(Signal::SIGSTOP).is_err() {
        return Exit::Local;
    }
    // The parent may have died while this process was stopped.
    if !has_parent() || SigSet::empty().thread_set_mask().is_err() {
        return Exit::Local;
    }
    let error = Command::new(program).args(arguments).exec();
    let remedy =
        if program.to_string_lossy().contains(' ') { "; for a shell command, write -- sh -c 'COMMAND'" } else { "" };
    complain(&format!("cannot run {}: {error}{remedy}", program.display()));
    Exit::Command(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE })
}
