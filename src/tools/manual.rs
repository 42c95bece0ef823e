//! `apexkv man` and `apexkv completions`: man pages and shell completions, generated from the command line definition.

use super::arguments::CommandLine;
use super::output::{EarlyExit, ToolOutput};
use crate::config::flag_groups::server_command;
use crate::error::Error;
use clap::{Command, CommandFactory};
use clap_complete::Shell;
use std::path::Path;

/// Returns the server's command, with all tools as subcommands.
fn full_command() -> Command {
    server_command().subcommands(CommandLine::command().get_subcommands().cloned())
}

/// Writes a page for the server and one for each tool.
pub(super) fn pages(folder: &Path) -> Result<(), EarlyExit> {
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(full_command(), folder));
    written.map_err(Error::io(format!("write man pages into {}", folder.display())))?;
    Ok(())
}

/// Prints a completion script.
pub(super) fn completions(shell: Shell, output: &mut ToolOutput) -> Result<(), EarlyExit> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut full_command(), "apexkv", &mut script);
    output.line(String::from_utf8_lossy(&script).trim_end())
}
