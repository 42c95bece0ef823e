//! Runs the `apexkv-client` binary.

use serde_json::Value;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output};

/// The command without any `APEXKV_` environment variables.
pub(crate) fn bare_command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv-client"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_bytes().starts_with(b"APEXKV_")) {
        command.env_remove(name);
    }
    command
}

/// The command with endpoints and a generous timeout.
pub(crate) fn command(endpoints: &str) -> Command {
    let mut command = bare_command();
    command.args(["--endpoints", endpoints, "--timeout", "20s"]);
    command
}

/// Runs the command to completion.
pub(crate) fn run(endpoints: &str, arguments: &[&str]) -> Output {
    command(endpoints).args(arguments).output().expect("the binary starts")
}

/// Runs a command that is expected to time out.
pub(crate) fn run_to_timeout(endpoints: &str, arguments: &[&str]) -> Output {
    bare_command()
        .args(["--endpoints", endpoints, "--timeout", "2s"])
        .args(arguments)
        .output()
        .expect("the binary starts")
}

/// The exit code.
pub(crate) fn code(output: &Output) -> i32 {
    output.status.code().expect("not killed by a signal")
}

/// The JSON objects on standard output, one per line.
pub(crate) fn objects(output: &Output) -> Vec<Value> {
    let text = std::str::from_utf8(&output.stdout).expect("JSON is UTF-8");
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error} in {line}"))).collect()
}
