//! Runs the subcommands of the server binary.

use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};

/// The exit code and output of a finished tool.
pub(crate) struct ToolResult {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl ToolResult {
    /// Returns standard output followed by standard error.
    pub(crate) fn output(&self) -> String {
        format!("{}{}", self.out, self.err)
    }
}

/// The variable with which the bug bank selects a bug, for programs that get an empty environment.
pub(crate) fn injected_bug() -> Option<(&'static str, OsString)> {
    std::env::var_os("APEXKV_BUG").map(|number| ("APEXKV_BUG", number))
}

/// Runs `apexkv` with these arguments, followed by this path.
pub(crate) fn tool(arguments: &[&str], dir: &Path) -> ToolResult {
    run(Command::new(env!("CARGO_BIN_EXE_apexkv")).args(arguments).arg(dir))
}

/// Runs a command that starts a tool.
pub(crate) fn run(command: &mut Command) -> ToolResult {
    // Tools must ignore the server's environment variables, even invalid ones.
    let command =
        command.env_clear().env("APEXKV_REQUEST_TIMEOUT", "wrong").env("APEXKV_ID", "wrong").stdin(Stdio::null());
    let output = command.output().expect("the binary can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ToolResult { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}
