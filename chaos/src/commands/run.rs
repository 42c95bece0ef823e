//! The `run` command: injects a seeded schedule of faults into a scratch cluster under load, then heals the cluster,
//! reads the keys back and checks them. With `--endpoints` it loads and checks a running cluster instead, without
//! faults.

use super::backup::BackupDrill;
use super::conclude::{self, command_line};
use super::healing::{self, HealingDrill};
use super::{attach, sampling};
use crate::arguments::{AttachArguments, EndpointArguments, LoadArguments, RunArguments};
use crate::cluster::proxy::ProxyProcess;
use crate::cluster::read_leases;
use crate::cluster::scratch::{Equipment, ScratchCluster};
use crate::error::{EXIT_INTERRUPTED, EXIT_OK, Error};
use crate::faults::injected::planned_stops;
use crate::faults::nemesis::Nemesis;
use crate::faults::schedule::{Fault, FaultType, schedule};
use crate::load::redis::queues::findings::QueueFindings;
use crate::load::session::LoadSettings;
use crate::load::survivors;
use crate::load::threads::Load;
use crate::screen::Screen;
use crate::stop::Stop;
use crate::timeline::page::Heading;
use crate::tls;
use std::sync::Arc;
use std::time::SystemTime;

/// Default of `--mixed`.
const MIXED_CLIENTS: u16 = 4;
/// Counting all faults of a very long run would delay its start.
const COUNTED_FAULTS_MAX: usize = 100_000;

/// Runs the command and returns the exit code.
pub(crate) fn run(arguments: &RunArguments) -> Result<u8, Error> {
    let seed = arguments.seed.unwrap_or_else(|| rand::random::<u32>().into());
    let mut load = arguments.load.clone();
    load.mixed.get_or_insert(MIXED_CLIENTS);
    load.redis |= arguments.proxy;
    load.coordination.get_or_insert(true);
    load.queues.get_or_insert(arguments.endpoints.is_empty());
    if !arguments.endpoints.is_empty() {
        let endpoints = EndpointArguments {
            endpoints: arguments.endpoints.clone(),
            tls_dir: arguments.tls_dir.clone(),
            user: arguments.user.clone(),
            secret_file: arguments.secret_file.clone(),
            insecure: arguments.insecure,
        };
        return attach::run(
            &AttachArguments { endpoints, duration: Some(arguments.duration), keep: false, load },
            seed,
        );
    }
    let kinds = arguments.kinds()?;
    if arguments.small_disks && arguments.scratch.nodes < 3 {
        return Err(Error::Usage(
            "--small-disks keeps a follower down while it writes: use --nodes 3 or more".to_owned(),
        ));
    }
    conclude::preflight(&load)?;
    let stop = Stop::install()?;
    let screen = Arc::new(Screen::new(Arc::clone(&stop), load.verbose).with_progress());
    let network = kinds.iter().any(|kind| kind.targets_links());
    let equipment = Equipment { network, small_disks: arguments.small_disks };
    let mut scratch = ScratchCluster::start_with(equipment, &arguments.scratch, &stop)?;
    let plan = RunPlan { arguments, load, seed, kinds };
    let nodes = scratch.len();
    let time = humantime::format_duration(arguments.duration);
    let count = plan.faults().take(COUNTED_FAULTS_MAX).count();
    let bound = if count < COUNTED_FAULTS_MAX { "up to" } else { "at least" };
    screen.line(format_args!("Seed {seed}: {bound} {count} faults in {time} on {nodes} nodes"));
    screen.line(format_args!("Scratch folder {}", scratch.folder().display()));
    let result = inject_and_verify(&plan, &mut scratch, &stop, &screen);
    if !matches!(result, Ok(EXIT_OK | EXIT_INTERRUPTED)) {
        scratch.keep_folder();
        screen.line(format_args!("The scratch folder is kept: {}", scratch.folder().display()));
        screen.line(format_args!("Repeat the schedule with: {}", command_line(Some(seed))));
    }
    result
}

/// The settings of a run.
struct RunPlan<'a> {
    arguments: &'a RunArguments,
    load: LoadArguments,
    seed: u64,
    kinds: Vec<FaultType>,
}

impl RunPlan<'_> {
    fn faults(&self) -> impl Iterator<Item = Fault> {
        schedule(self.seed, usize::from(self.arguments.scratch.nodes), self.arguments.duration, &self.kinds)
    }

    fn heading(&self, injected: usize) -> Heading {
        let kinds: Vec<&str> = self.kinds.iter().map(|kind| kind.name()).collect();
        let facts = vec![
            conclude::now(),
            format!("seed {}", self.seed),
            format!("{} nodes", self.arguments.scratch.nodes),
            conclude::clients(&self.load),
            format!("{injected} faults: {}", kinds.join(", ")),
        ];
        let subject = format!("ApexKV under faults for {}", humantime::format_duration(self.arguments.duration));
        Heading { subject, facts, command: command_line(Some(self.seed)) }
    }
}

/// Whether there are Redis or etcd clients or planned stops, and the nodes inherit no other timeouts than the check
/// assumes.
fn can_judge_survivors(settings: &LoadSettings, kinds: &[FaultType]) -> bool {
    let has_clients = settings.redis || settings.queues || !settings.etcd_endpoints.is_empty();
    let has_stops = kinds.contains(&FaultType::Stop) || kinds.contains(&FaultType::Members);
    let timeouts = ["APEXKV_REQUEST_TIMEOUT", "APEXKV_REDIS_TIMEOUT"];
    (has_clients || has_stops) && timeouts.iter().all(|name| std::env::var_os(name).is_none())
}

fn inject_and_verify(
    plan: &RunPlan<'_>,
    scratch: &mut ScratchCluster,
    stop: &Stop,
    screen: &Arc<Screen>,
) -> Result<u8, Error> {
    if !scratch.wait_ready(stop)? {
        return Ok(EXIT_INTERRUPTED);
    }
    let mut proxy = plan.arguments.proxy.then(|| scratch.start_proxy()).transpose()?;
    let settings = plan.load.settings(scratch.endpoints(), plan.seed);
    let settings = LoadSettings {
        scratch_admin_ports: scratch.admin_ports(),
        etcd_endpoints: scratch.etcd_endpoints(),
        proxy: proxy.as_mut().map(ProxyProcess::wait_ready).transpose()?,
        ..settings
    };
    if let Some(endpoint) = settings.etcd_endpoints.first() {
        tls::log_in_to_etcd(endpoint)?;
    }
    let mut ballast = None;
    if plan.arguments.small_disks {
        screen.line("Filling the disks");
        let Some(filled) = healing::fill_disks(scratch, &settings, stop)? else { return Ok(EXIT_INTERRUPTED) };
        ballast = Some(filled);
    }
    let backup = plan.arguments.backup.then(|| BackupDrill::start(scratch, plan.arguments.duration)).transpose()?;
    let mut load = Load::start(settings.clone(), screen)?;
    let has_read_leases = plan.arguments.scratch.read_leases;
    let counted = if has_read_leases { scratch.endpoints() } else { Vec::new() };
    let is_judged = can_judge_survivors(&settings, &plan.kinds);
    let sampled = if is_judged { scratch.endpoints() } else { Vec::new() };
    let started = load.session().started;
    let nemesis = Nemesis::new(scratch, &mut load, stop, screen);
    let execute = || nemesis.execute(plan.faults(), plan.arguments.duration);
    let inject = || match &mut ballast {
        Some(ballast) => ballast.rewrite_during(execute),
        None => execute(),
    };
    let (executed, samples) = sampling::during(&sampled, started, || read_leases::count_during(&counted, inject));
    let ((injected, mut outcome), lease_reads) = executed;
    let mut evidence = load.finish();
    let origin = SystemTime::now() - started.elapsed();
    if let Some(proxy) = proxy {
        evidence.judge_proxy(&proxy.log()?, origin);
    }
    let stops = planned_stops(&injected);
    evidence.survivors = is_judged.then(|| survivors::check(&evidence.disruptions, &samples, &stops));
    evidence.faults = Some(injected.len());
    evidence.lease_reads = has_read_leases.then_some(lease_reads);
    let heading = plan.heading(injected.len());
    // A node that exited unexpectedly fails the run. Reading back still shows how much was lost.
    if outcome.is_ok() {
        screen.line("Checking that all nodes catch up, and how many may fail");
        let (findings, checked) = HealingDrill::new(scratch, &settings, stop).run(plan.arguments.duration, ballast);
        evidence.healing = Some(findings);
        outcome = checked;
    }
    let verdict = conclude::conclude(screen, &plan.load, &settings, &mut evidence, injected, &heading)?;
    if evidence.queues.as_ref().is_some_and(QueueFindings::has_lost_jobs) {
        // Also for an excused loss: only the nodes' logs can confirm the excuse.
        scratch.keep_folder();
        let origin = humantime::format_rfc3339_millis(origin);
        screen.line(format_args!("Lost jobs: 0 s is {origin} in the logs in {}", scratch.folder().display()));
    }
    if evidence.proxy.is_some() && verdict.is_violation() {
        screen.line(format_args!("0 s is {} in proxy.log", humantime::format_rfc3339_millis(origin)));
    }
    outcome?;
    // The drill replaces the data, which is the evidence of a violation.
    let is_sound = !stop.is_requested() && verdict.exit_code() == EXIT_OK;
    if is_sound && let Some(backup) = backup {
        screen.line(format_args!("Backup    {}", backup.finish(scratch, stop)?));
    }
    scratch.shut_down()?;
    scratch.check_logs()?;
    Ok(verdict.exit_code())
}
