//! Entry point of the `apexkv` binary: reads the settings and runs the server. If the first argument names a tool, that
//! tool runs instead. This is unambiguous because all server arguments start with a dash.

use crate::config::preflight;
use crate::config::sources::{Settings, misspelt_variables};
use crate::error::{Error, Result};
use crate::runtime::{allocator, log_output, slow};
use crate::{server, tools};
use std::io::Write;

/// Runs `apexkv` with this process's arguments and environment, and returns the exit code.
pub fn main() -> i32 {
    allocator::configure();
    if let Some(code) = tools::run_if_named() {
        return code;
    }
    allocator::limit_stack_cache();
    let outcome = run();
    log_output::drain();
    let Err(error) = outcome else { return 0 };
    let text = format!("apexkv: {error}");
    // Only configuration errors may span several lines. In any other error, a line break comes from a file or a client.
    let lines: Vec<&str> = if let Error::Config(_) = error { text.lines().collect() } else { vec![&text] };
    for line in lines {
        log_output::say_now(line);
    }
    error.exit_code()
}

fn run() -> Result<()> {
    let settings = Settings::read(std::env::args_os().collect())?.or_trial()?;
    settings.groups().limits.state_memory();
    // Again, because `--memory` may have lowered the limit.
    allocator::configure();
    let flags = settings.flags();
    log_output::install(flags.log_level, flags.log_format)?;
    log_output::install_panic_hook();
    slow::set_limit(flags.slow);
    for text in misspelt_variables() {
        log::warn!(target: "setting_unknown", "{text}");
    }
    warn_of_doubts(&preflight::warnings(&settings));
    if flags.check_config {
        let list = settings.list()?;
        std::io::stdout().write_all(list.as_bytes()).map_err(Error::io("write to standard output"))?;
        let warnings = preflight::check(&settings).map_err(|error| settings.locate(error))?;
        warn_of_doubts(&warnings);
        return Ok(());
    }
    server::run(&settings).map_err(|error| settings.locate(error))
}

fn warn_of_doubts(warnings: &[String]) {
    for text in warnings {
        log::warn!(target: "setting_doubtful", "{text}");
    }
}
