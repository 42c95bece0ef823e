//! Starts this binary again as one of the two helper processes, the launcher and the guard.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The first argument of the launcher.
pub(super) const LAUNCHER: &str = "--run-as-launcher";
/// The first argument of the guard.
pub(super) const GUARD: &str = "--run-as-guard";

/// Returns the command that starts a helper in a new process group.
pub(super) fn command(role: &str) -> Command {
    // This path stays valid when an upgrade replaces the binary.
    let running = Path::new("/proc/self/exe");
    let program = if running.exists() {
        Some(running.to_owned())
    } else {
        std::env::current_exe().ok().or_else(|| std::env::args_os().next().map(PathBuf::from))
    };
    let mut command = Command::new(program.unwrap_or_default());
    // Under another name, the guard survives a kill of every apexkv-client.
    command.arg0("apexkv-job").arg(role).process_group(0);
    command
}
