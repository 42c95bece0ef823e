//! The `with-cluster` command: runs a child command against a scratch cluster, for benchmarks and tests.

use crate::arguments::WithClusterArguments;
use crate::cluster::scratch::ScratchCluster;
use crate::error::{EXIT_INTERRUPTED, Error};
use crate::stop::Stop;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(20);

/// Runs the command and returns the child's exit code.
pub(crate) fn run(arguments: &WithClusterArguments) -> Result<u8, Error> {
    let stop = Stop::install()?;
    let mut scratch = ScratchCluster::start(&arguments.scratch, &stop)?;
    if !scratch.wait_ready(&stop).inspect_err(|_| scratch.keep_folder())? {
        return Ok(EXIT_INTERRUPTED);
    }
    let status = run_command(arguments, &mut scratch).inspect_err(|_| scratch.keep_folder())?;
    scratch.shut_down().inspect_err(|_| scratch.keep_folder())?;
    // Report death by signal as 128 + signal, like a shell.
    Ok(status.code().or(status.signal().map(|signal| 128 + signal)).and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

fn run_command(arguments: &WithClusterArguments, scratch: &mut ScratchCluster) -> Result<ExitStatus, Error> {
    let [program, rest @ ..] = arguments.command.as_slice() else {
        return Err(Error::Usage("there is no command to run; name one after --".to_owned()));
    };
    let doing = format!("run {}", Path::new(program).display());
    let endpoints = scratch.endpoints().join(",");
    let certs = scratch.folder().join("certs");
    let tls = [("APEXKV_SECRET_FILE", certs.join("root.secret")), ("APEXKV_USER", "root".into()), ("APEXKV_TLS_DIR", certs)];
    let tls = tls.into_iter().filter(|_| arguments.scratch.tls);
    let etcd = arguments.scratch.etcd.then(|| ("ETCDCTL_ENDPOINTS", scratch.etcd_endpoints().join(",")));
    let spawned = Command::new(program).args(rest).env("APEXKV_ENDPOINTS", endpoints).envs(tls).envs(etcd).spawn();
    let mut child = spawned.map_err(|error| Error::local(&doing, error))?;
    wait(&mut child, scratch, &doing)
}

/// Waits for the child, which receives Ctrl-C directly from the terminal. Kills the child if a node dies. `doing` describes the
/// operation in I/O errors.
fn wait(child: &mut Child, scratch: &mut ScratchCluster, doing: &str) -> Result<ExitStatus, Error> {
    let failed = |source| Error::local(doing, source);
    loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            return Ok(status);
        }
        if let Err(error) = scratch.check_alive() {
            child.kill().and_then(|()| child.wait()).map_err(failed)?;
            return Err(error);
        }
        std::thread::sleep(POLL);
    }
}
