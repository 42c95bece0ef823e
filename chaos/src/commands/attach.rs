//! The default command: writes to a running cluster until `--duration` elapses or Ctrl-C. It then reads everything
//! back, prints the verdict and deletes its keys.

use super::conclude::{self, command_line};
use crate::arguments::{AttachArguments, EndpointArguments};
use crate::error::{EXIT_UNREACHABLE, Error};
use crate::load::report::RunVerdict;
use crate::load::session::LoadSettings;
use crate::load::threads::{Evidence, Load};
use crate::load::verify;
use crate::screen::{Screen, grouped};
use crate::stop::Stop;
use crate::timeline::page::Heading;
use crate::tls;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often to update the progress line and check whether to stop.
const TICK: Duration = Duration::from_millis(200);
/// Timeout for the first acknowledged write.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the command and returns the exit code. `seed` decides the order of the operations.
pub(crate) fn run(arguments: &AttachArguments, seed: u64) -> Result<u8, Error> {
    let EndpointArguments { endpoints, tls_dir, user, secret_file, insecure } = &arguments.endpoints;
    tls::configure(endpoints, tls_dir.as_deref(), user.as_deref(), secret_file.as_deref(), *insecure)?;
    conclude::preflight(&arguments.load)?;
    let stop = Stop::install()?;
    let screen = Arc::new(Screen::new(Arc::clone(&stop), arguments.load.verbose).with_progress());
    let settings = arguments.load.settings(arguments.endpoints.endpoints.clone(), seed);
    let until = arguments
        .duration
        .map_or("until Ctrl-C".to_owned(), |time| format!("for {}", humantime::format_duration(time)));
    screen.line(format_args!("Writing {}-user_0..{} {until}", settings.prefix, grouped(settings.keys - 1)));
    let mut load = Load::start(settings.clone(), &screen)?;
    let timeout = arguments.load.patience;
    let reached = write(&mut load, &stop, arguments.duration, timeout.min(FIRST_WRITE_TIMEOUT));
    let mut evidence = load.finish();
    if !reached {
        let refusal = evidence.findings.last_refusal.as_deref().unwrap_or("no attempt has finished yet");
        let remedy = "start a cluster (make cluster), or name its nodes with --endpoints";
        screen.line(format_args!("No write was acknowledged: {refusal}; {remedy}"));
        return Ok(EXIT_UNREACHABLE);
    }
    let heading = heading(arguments, evidence.ended - evidence.started);
    let verdict = conclude::conclude(&screen, &arguments.load, &settings, &mut evidence, Vec::new(), &heading);
    if arguments.keep {
        screen.line(format_args!("The keys {}-* are kept", settings.prefix));
    } else if !evidence.findings.latencies.is_empty() {
        remove_keys(&evidence, &settings, &screen, timeout);
    }
    verdict.map(RunVerdict::exit_code)
}

fn heading(arguments: &AttachArguments, time: Duration) -> Heading {
    let facts = vec![conclude::now(), arguments.endpoints.endpoints.join(", "), conclude::clients(&arguments.load)];
    let time = Duration::from_secs(time.as_secs().max(1));
    Heading {
        subject: format!("ApexKV under load for {}", humantime::format_duration(time)),
        facts,
        command: command_line(None),
    }
}

/// Waits while the threads write. Returns false if no write was acknowledged within `first_write`.
fn write(load: &mut Load, stop: &Stop, duration: Option<Duration>, first_write: Duration) -> bool {
    let started = Instant::now();
    loop {
        let left = duration.map_or(TICK, |duration| duration.saturating_sub(started.elapsed()));
        if left.is_zero() || stop.wait(left.min(TICK)) {
            return true;
        }
        if load.session().acknowledged_so_far() == 0 && started.elapsed() > first_write {
            return false;
        }
        load.show_progress();
    }
}

/// Removes the keys of the run, and prints how many may be left.
fn remove_keys(evidence: &Evidence, settings: &LoadSettings, screen: &Screen, timeout: Duration) {
    let left = verify::remove_keys(evidence, settings, timeout);
    if left > 0 {
        screen.line(format_args!(
            "{left} keys {}-* could not be removed: no node accepted the deletions in time",
            settings.prefix
        ));
    }
}
