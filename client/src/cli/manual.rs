//! Generates man pages and completion scripts from the clap definition.

use super::args::Arguments;
use super::exit::{CliError, Exit};
use super::output::Output;
use clap::CommandFactory;
use clap_complete::Shell;
use std::path::Path;

/// Writes one man page for the binary and one for each subcommand.
pub(crate) fn pages(dir: &Path) -> Result<Exit, CliError> {
    let failed = |error| CliError::LocalIo("write the man pages", error);
    std::fs::create_dir_all(dir).map_err(failed)?;
    clap_mangen::generate_to(Arguments::command(), dir).map_err(failed)?;
    Ok(Exit::Success)
}

/// Prints the completion script for `shell`.
pub(crate) fn completions(output: &mut Output, shell: Shell) -> Result<Exit, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "apexkv-client", &mut script);
    output.raw(&script)?;
    Ok(Exit::Success)
}
