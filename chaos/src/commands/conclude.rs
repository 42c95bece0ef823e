//! The final phase of a run: reads everything back, checks it, prints the timeline and the report, and writes the
//! requested files.

use crate::arguments::LoadArguments;
use crate::cluster::quote;
use crate::error::Error;
use crate::faults::injected::InjectedFault;
use crate::load::report::{self, ReportRow, RunReport, RunVerdict};
use crate::load::session::LoadSettings;
use crate::load::threads::Evidence;
use crate::load::{json, mixed, verify};
use crate::screen::Screen;
use crate::timeline::page::{self, Heading};
use crate::timeline::{Timeline, availability_text, terminal};
use std::fs::OpenOptions;
use std::path::Path;

/// Checks before a run that its output files are writable.
pub(crate) fn preflight(arguments: &LoadArguments) -> Result<(), Error> {
    for path in [&arguments.history, &arguments.report, &arguments.json].into_iter().flatten() {
        let opened = OpenOptions::new().create(true).append(true).open(path);
        opened.map_err(|error| Error::local(format!("write {}", path.display()), error))?;
    }
    Ok(())
}

/// Verifies and reports a run whose load has stopped. `injected` are the faults that were injected.
pub(crate) fn conclude(
    screen: &Screen,
    arguments: &LoadArguments,
    settings: &LoadSettings,
    evidence: &mut Evidence,
    injected: Vec<InjectedFault>,
    heading: &Heading,
) -> Result<RunVerdict, Error> {
    evidence.explain_anomalies(injected.iter().map(|fault| fault.span.from..fault.span.to));
    let timeline = Timeline::of(evidence, &settings.endpoints, injected);
    let read_back = verify::read_back(evidence, settings, arguments.patience);
    let report = report::compose(settings, evidence, &read_back);
    for (colour, line) in terminal::draw(&timeline) {
        match colour {
            Some(colour) => screen.line(screen.paint(colour, line)),
            None => screen.line(line),
        }
    }
    let available = ReportRow::new("Available", availability_text(timeline.availability()));
    report::print_rows(screen, &[available]);
    report::print(screen, &report);
    let written = write_files(screen, arguments, evidence, &report, || page::render(heading, &report, &timeline));
    match written {
        // A violation matters more than a file that could not be written.
        Err(error) if report.verdict.is_violation() => screen.line(format_args!("{error}")),
        written => written?,
    }
    Ok(report.verdict)
}

fn write_files(
    screen: &Screen,
    arguments: &LoadArguments,
    evidence: &Evidence,
    report: &RunReport,
    page: impl FnOnce() -> String,
) -> Result<(), Error> {
    if let Some(path) = &arguments.history {
        mixed::write_history(&evidence.history, path)?;
    }
    if let Some(path) = &arguments.json {
        let text = format!("{}\n", json::render(report, evidence));
        std::fs::write(path, text)
            .map_err(|error| Error::local(format!("write the report to {}", path.display()), error))?;
    }
    if let Some(path) = &arguments.report {
        std::fs::write(path, page())
            .map_err(|error| Error::local(format!("write the report to {}", path.display()), error))?;
        screen.line(format_args!("Report    {}", path.display()));
    }
    Ok(())
}

/// Returns the current time in UTC, formatted for the report.
pub(crate) fn now() -> String {
    humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string().replace('T', " ").replace('Z', " UTC")
}

/// Describes the number of clients, for the report.
pub(crate) fn clients(arguments: &LoadArguments) -> String {
    let count = |count: u16, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
    format!("{} and {}", count(arguments.writers, "writer"), count(arguments.mixed.unwrap_or(0), "mixed client"))
}

/// Returns the command that repeats this run: the process's command line, plus `--seed` if the seed was random.
pub(crate) fn command_line(seed: Option<u64>) -> String {
    repeat(std::env::args().collect(), seed)
}

fn repeat(mut argv: Vec<String>, seed: Option<u64>) -> String {
    if let Some(program) = argv.first_mut() {
        *program = Path::new(program.as_str())
            .file_name()
            .map_or("apexkv-chaos".into(), |name| name.to_string_lossy())
            .into_owned();
    }
    let has_seed = argv.iter().any(|word| word == "--seed" || word.starts_with("--seed="));
    if !has_seed && let Some(seed) = seed {
        argv.extend(["--seed".to_owned(), seed.to_string()]);
    }
    argv.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
