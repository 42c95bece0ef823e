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
    let result = run_against(&mut scratch, arguments, &stop);
    if result.is_err() {
        scratch.keep_folder();
    }
    result
}

fn run_against(scratch: &mut ScratchCluster, arguments: &WithClusterArguments, stop: &Stop) -> Result<u8, Error> {
    if !scratch.wait_ready(stop)? {
        return Ok(EXIT_INTERRUPTED);
    }
    let status = run_command(arguments, scratch)?;
    scratch.shut_down()?;
    // Report death by signal as 128 + signal, like a shell.
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

fn run_command(arguments: &WithClusterArguments, scratch: &mut ScratchCluster) -> Result<ExitStatus, Error> {
    let [program, rest @ ..] = arguments.command.as_slice() else {
        return Err(Error::Usage("there is no command to run; name one after --".to_owned()));
    };
    let doing = format!("run {}", Path::new(program).display());
    let mut command = Command::new(program);
    command.args(rest).env("APEXKV_ENDPOINTS", scratch.endpoints().join(","));
    if arguments.scratch.tls {
        let certs = scratch.folder().join("certs");
        command.env("APEXKV_SECRET_FILE", certs.join("root.secret"));
        command.env("APEXKV_USER", "root");
        command.env("APEXKV_TLS_DIR", certs);
    }
    if arguments.scratch.etcd {
        command.env("ETCDCTL_ENDPOINTS", scratch.etcd_endpoints().join(","));
    }
    let mut child = command.spawn().map_err(|error| Error::local(&doing, error))?;
    wait(&mut child, scratch, &doing)
}

/// Waits for the child, which receives Ctrl-C directly from the terminal. Kills the child if a node dies. `doing`
/// describes the operation in I/O errors.
fn wait(child: &mut Child, scratch: &mut ScratchCluster, doing: &str) -> Result<ExitStatus, Error> {
    let failed = |source| Error::local(doing, source);
    loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            return Ok(status);
        }
        if let Err(error) = scratch.check_alive() {
            child.kill().map_err(failed)?;
            child.wait().map_err(failed)?;
            return Err(error);
        }
        std::thread::sleep(POLL);
    }
}
