//! The `failover` command: measures how long writes are unavailable after the leader is killed or paused. All rounds
//! use one scratch cluster. Each round waits until all nodes are ready, signals the leader, and measures from the
//! signal to the acknowledgement of the first write sent after it. [`probe`] sends the writes and takes the timestamps,
//! and [`summary`] computes the statistics.

mod probe;
mod summary;

use crate::arguments::{FailoverArguments, FailureMode, OutputFormat};
use crate::cluster::scratch::ScratchCluster;
use crate::cluster::status::{self, NodeStatus};
use crate::error::{EXIT_INTERRUPTED, EXIT_OK, Error};
use crate::load::session::random_prefix;
use crate::screen::{Screen, short_endpoint, short_time};
use crate::stop::Stop;
use probe::{Acknowledged, Probe};
use rand::RngExt;
use rustix::process::Signal;
use std::sync::Arc;
use std::time::{Duration, Instant};
use summary::{FailoverRound, FailoverSummary};

/// Timeout for the next acknowledged write.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the probe is polled. The probe takes its own timestamps, so this does not limit the precision.
const TICK: Duration = Duration::from_millis(2);
/// Maximum random delay before the signal, so that rounds do not synchronize with the heartbeats.
const JITTER: Duration = Duration::from_millis(200);

/// Runs the command and returns the exit code.
pub(crate) fn run(arguments: &FailoverArguments) -> Result<u8, Error> {
    if arguments.scratch.nodes < 3 {
        let nodes = arguments.scratch.nodes;
        return Err(Error::Usage(format!(
            "with --nodes {nodes} writes cannot continue without the leader: use at least 3"
        )));
    }
    let stop = Stop::install()?;
    let screen = Screen::new(Arc::clone(&stop), false);
    let mut scratch = ScratchCluster::start(&arguments.scratch, &stop)?;
    let result = measure_and_report(arguments, &mut scratch, &stop, &screen);
    if result.is_err() {
        scratch.keep_folder();
    }
    result
}

fn measure_and_report(
    arguments: &FailoverArguments,
    scratch: &mut ScratchCluster,
    stop: &Stop,
    screen: &Screen,
) -> Result<u8, Error> {
    let rounds = measure(arguments, scratch, stop, screen)?;
    if let Some(summary) = FailoverSummary::of(&rounds) {
        screen.line(match arguments.output {
            OutputFormat::Text => summary.text(arguments.how),
            OutputFormat::Json => summary.json(arguments.how, usize::from(arguments.scratch.nodes)).to_string(),
        });
    }
    scratch.shut_down()?;
    Ok(if stop.is_requested() { EXIT_INTERRUPTED } else { EXIT_OK })
}

/// Runs all rounds. After Ctrl-C, returns the rounds completed so far.
fn measure(
    arguments: &FailoverArguments,
    scratch: &mut ScratchCluster,
    stop: &Stop,
    screen: &Screen,
) -> Result<Vec<FailoverRound>, Error> {
    let mut rounds = Vec::new();
    if !scratch.wait_ready(stop)? {
        return Ok(rounds);
    }
    let probe = Probe::start(&scratch.endpoints(), &random_prefix())?;
    let mut rng = rand::rng();
    for number in 1..=arguments.rounds {
        let quiet = arguments.settle + rng.random_range(Duration::ZERO..JITTER);
        if stop.wait(quiet) {
            break;
        }
        let Some(round) = run_round(arguments.how, scratch, &probe, stop)? else { break };
        if arguments.output == OutputFormat::Text {
            let from = short_endpoint(&round.old_leader);
            let to = short_endpoint(&round.acknowledged_by);
            let terms =
                if round.elections == 1 { "1 election".to_owned() } else { format!("{} elections", round.elections) };
            screen.line(format_args!(
                "{number:>4}. leader {from} {}: {} via {to}, {terms}",
                arguments.how,
                short_time(round.outage)
            ));
        }
        rounds.push(round);
        if !scratch.wait_ready(stop)? {
            break;
        }
    }
    Ok(rounds)
}

/// Runs one round: kills or pauses the leader, waits for the next acknowledged write, and brings the node back. Returns
/// `None` if a stop was requested.
fn run_round(
    how: FailureMode,
    scratch: &mut ScratchCluster,
    probe: &Probe,
    stop: &Stop,
) -> Result<Option<FailoverRound>, Error> {
    let (leader, before) = leader(scratch)?;
    let old_leader = scratch.client(leader);
    probe.arm();
    let signalled_at = Instant::now();
    scratch.signal(leader, if how == FailureMode::Kill { Signal::KILL } else { Signal::STOP });
    probe.count_from(Instant::now());
    let acknowledged = wait(scratch, how, probe, signalled_at, stop);
    // Bring the node back in any case, also after an error.
    match how {
        FailureMode::Kill => {
            scratch.kill(&[leader]);
            scratch.restart(leader)?;
        }
        FailureMode::Pause => scratch.resume(&[leader]),
    }
    let Some(acknowledged) = acknowledged? else { return Ok(None) };
    if !scratch.wait_ready(stop)? {
        return Ok(None);
    }
    let (_, after) = self::leader(scratch)?;
    Ok(Some(FailoverRound {
        outage: acknowledged.at.saturating_duration_since(signalled_at),
        elections: after.term.saturating_sub(before.term),
        old_leader,
        acknowledged_by: acknowledged.endpoint,
    }))
}

fn leader(scratch: &ScratchCluster) -> Result<(usize, NodeStatus), Error> {
    let found = status::find_leader(&scratch.endpoints());
    found.ok_or_else(|| Error::Failed("there is no leader, although no node was killed".to_owned()))
}

/// Waits for the acknowledgement of the first write sent after the signal. Returns `None` if a stop was requested.
fn wait(
    scratch: &ScratchCluster,
    how: FailureMode,
    probe: &Probe,
    signalled_at: Instant,
    stop: &Stop,
) -> Result<Option<Acknowledged>, Error> {
    loop {
        if let Some(acknowledged) = probe.first() {
            return Ok(Some(acknowledged));
        }
        if signalled_at.elapsed() > OUTAGE_TIMEOUT {
            let folder = scratch.folder().display();
            return Err(Error::Failed(format!(
                "no write was acknowledged within {OUTAGE_TIMEOUT:?} after the leader was {how}; the nodes' output is \
                 in {folder}"
            )));
        }
        if stop.wait(TICK) {
            return Ok(None);
        }
    }
}
