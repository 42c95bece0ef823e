//! What a test needs to run the server as another user, as it must if it runs as root and is about permissions or
//! limits.

use crate::harness::files::set_mode;
use rustix::fs::StatVfsMountFlags;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns a directory from which every user may run programs. The build directory need not be one: it may be in root's
/// home.
pub(super) fn public_directory() -> PathBuf {
    let candidates =
        [PathBuf::from(env!("CARGO_TARGET_TMPDIR")), std::env::temp_dir(), "/var/tmp".into(), "/tmp".into()];
    let mut existing = candidates.iter().filter_map(|path| path.canonicalize().ok());
    existing
        .find(|path| is_public(path))
        .expect("no directory is open to other users and allows programs; set TMPDIR to one")
}

fn is_public(path: &Path) -> bool {
    let may_enter = |directory: &Path| directory.metadata().is_ok_and(|data| data.permissions().mode() & 0o001 != 0);
    let allows_programs = rustix::fs::statvfs(path).is_ok_and(|disk| !disk.f_flag.contains(StatVfsMountFlags::NOEXEC));
    allows_programs && path.ancestors().all(may_enter)
}

/// Opens the directory of a [`Cluster::public`](super::Cluster::public) to all users, and returns a copy of the server
/// in it.
pub(crate) fn share_server(scratch: &Path) -> PathBuf {
    set_mode(scratch, 0o755);
    let program = scratch.join("apexkv");
    if !program.exists() {
        // Not in this process: a child of another test would inherit the open file, and a file that is open for writing
        // cannot be run.
        let copied = Command::new("cp").arg(env!("CARGO_BIN_EXE_apexkv")).arg(&program).status();
        assert!(copied.expect("cp is part of every system").success());
        set_mode(&program, 0o755);
    }
    program
}
