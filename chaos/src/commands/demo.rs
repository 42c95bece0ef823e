//! The `demo` command: starts a scratch cluster, runs a few commands, kills three leaders under load and prints the
//! verdict. It needs no input, and its output fits 80 columns.

use crate::arguments::{LoadArguments, ScratchArguments};
use crate::cluster::scratch::ScratchCluster;
use crate::error::{EXIT_INTERRUPTED, EXIT_OK, Error};
use crate::load::session::{LoadSettings, client, random_prefix};
use crate::load::threads::Load;
use crate::load::{report, verify};
use crate::screen::{Colour, Screen, short_endpoint, short_time};
use crate::stop::Stop;
use std::sync::Arc;
use std::time::{Duration, Instant};

const KILLS: usize = 3;
/// Time between two kills.
const KILL_INTERVAL: Duration = Duration::from_millis(1_500);
/// Timeout for the next acknowledged write after a kill.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(15);
const TICK: Duration = Duration::from_millis(5);
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the command and returns the exit code.
pub(crate) fn run(arguments: &ScratchArguments) -> Result<u8, Error> {
    if arguments.nodes < 3 {
        return Err(Error::Usage(format!(
            "a cluster with --nodes {} does not survive a killed node: use at least 3",
            arguments.nodes
        )));
    }
    let stop = Stop::install()?;
    let screen = Arc::new(Screen::new(Arc::clone(&stop), false));
    let started = Instant::now();
    let mut scratch = ScratchCluster::start(arguments, &stop)?;
    let result = show(&mut scratch, &stop, &screen, started);
    if !matches!(result, Ok(EXIT_OK | EXIT_INTERRUPTED)) {
        scratch.keep_folder();
        screen.line(format_args!("The scratch folder is kept: {}", scratch.folder().display()));
    }
    result
}

fn show(scratch: &mut ScratchCluster, stop: &Stop, screen: &Arc<Screen>, started: Instant) -> Result<u8, Error> {
    if !scratch.wait_ready(stop)? {
        return Ok(EXIT_INTERRUPTED);
    }
    let leader =
        scratch.leader().map_or_else(|| "a node".to_owned(), |node| short_endpoint(&scratch.client(node)).to_owned());
    screen.line(format_args!(
        "{} nodes are up after {}; {leader} is the leader",
        scratch.len(),
        short_time(started.elapsed())
    ));
    show_commands(scratch, screen)?;
    let settings = settings(scratch.endpoints());
    screen
        .line(format_args!("{} writers loop over {} keys while leaders are killed:", settings.writers, settings.keys));
    let load = Load::start(settings.clone(), screen)?;
    for kill in 1..=KILLS {
        if stop.wait(KILL_INTERVAL) {
            break;
        }
        kill_one_leader(kill, scratch, &load, screen, stop)?;
    }
    stop.wait(KILL_INTERVAL);
    let mut evidence = load.finish();
    scratch.wait_ready(stop)?;
    let read_back = verify::read_back(&mut evidence, &settings, READ_BACK_TIMEOUT);
    let report = report::compose(&settings, &evidence, &read_back);
    report::print(screen, &report);
    scratch.shut_down()?;
    scratch.check_logs()?;
    screen.line(format_args!("Done in {}; the scratch cluster is removed", short_time(started.elapsed())));
    Ok(report.verdict.exit_code())
}

fn settings(endpoints: Vec<String>) -> LoadSettings {
    let load = LoadArguments {
        writers: 4,
        mixed: None,
        redis: false,
        coordination: None,
        queues: None,
        history: None,
        report: None,
        json: None,
        keys: 1_000,
        rate: None,
        depth: 1,
        value_bytes: None,
        attempt_timeout: Duration::from_millis(500),
        patience: READ_BACK_TIMEOUT,
        verbose: false,
    };
    LoadSettings { prefix: random_prefix(), show_events: false, ..load.settings(endpoints, rand::random()) }
}

/// Runs a few commands and checks their results.
fn show_commands(scratch: &ScratchCluster, screen: &Screen) -> Result<(), Error> {
    let failed = |error: apexkv_client::Error| Error::Failed(format!("the first commands failed: {error}"));
    let mut client = client(&scratch.endpoints(), Duration::from_secs(5)).build().map_err(failed)?;
    let version = client.set(b"greeting", b"hello").map_err(failed)?;
    screen.line(format_args!("  SET greeting hello      version {version}, on the disks of a majority"));
    let value = client.get(b"greeting").map_err(failed)?;
    if value.as_deref() != Some(b"hello") {
        return Err(Error::Failed(format!("GET greeting returned {value:?} where hello was written")));
    }
    screen.line("  GET greeting            hello");
    let next = client.compare_and_set(b"greeting", version, b"good morning").map_err(failed)?;
    screen.line(format_args!("  CAS greeting {version:<10} version {next}: the version was still {version}"));
    client.delete(b"greeting").map_err(failed)?;
    if client.get(b"greeting").map_err(failed)?.is_some() {
        return Err(Error::Failed("GET greeting finds the key after it was removed".to_owned()));
    }
    screen.line("  DEL greeting            deleted");
    Ok(())
}

/// Kills the leader, prints how long it took for writes to resume, and restarts the node.
fn kill_one_leader(
    kill: usize,
    scratch: &mut ScratchCluster,
    load: &Load,
    screen: &Screen,
    stop: &Stop,
) -> Result<(), Error> {
    let Some(victim) = scratch.leader() else {
        return Err(Error::Failed("there is no leader, although no node was killed".to_owned()));
    };
    let client = scratch.client(victim);
    let pid = scratch.pid(victim);
    let killed = Instant::now();
    scratch.kill(&[victim]);
    let outage = loop {
        if let Some(outage) = load.session().outage_ended_after(killed) {
            break outage;
        }
        if killed.elapsed() > FAILOVER_TIMEOUT {
            return Err(Error::Failed(format!(
                "no write was acknowledged within {FAILOVER_TIMEOUT:?} of the kill of {}",
                scratch.id(victim)
            )));
        }
        scratch.check_alive()?;
        if stop.wait(TICK) {
            return scratch.restart(victim);
        }
    };
    let old = short_endpoint(&client);
    let new = short_endpoint(&outage.new_leader);
    let after = short_time(outage.until.saturating_duration_since(killed));
    let text = screen.paint(Colour::Green, format_args!("writes continue via {new} after {after}"));
    screen.line(format_args!("  {kill}. kill -9 {pid:<7} (leader {old})   {text}"));
    scratch.restart(victim)?;
    scratch.wait_ready(stop)?;
    Ok(())
}
