//! `run --backup`: keeps a continuous backup during the faults, and kills the archiver too.
//!
//! Exports of the running cluster show its state at random revisions, and the archive must give the same. The last one
//! is of the state that the run has verified, so it stands for the bank's total and the acknowledged writes.

use crate::cluster::scratch::ScratchCluster;
use crate::error::Error;
use crate::load::redis;
use crate::stop::Stop;
use crate::tls;
use serde_json::Value;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

/// A run has about this many kills of the archiver, and as many exports.
const ROUNDS: u32 = 6;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// An export, without the keys that expire.
struct ExportedState {
    revision: u64,
    lines: Vec<String>,
}

impl ExportedState {
    fn parse(text: &str) -> ExportedState {
        let header: Value = text.lines().next().and_then(|line| line.parse().ok()).unwrap_or_default();
        let lasting = text.lines().filter(|line| line.starts_with("{\"key") && !line.contains(",\"ttl_ms\":"));
        ExportedState { revision: header["index"].as_u64().unwrap_or(0), lines: lasting.map(str::to_owned).collect() }
    }

    fn expect(&self, found: &ExportedState, what: &str) -> Result<(), Error> {
        let positions = 0..self.lines.len().max(found.lines.len());
        let mut pairs = positions.map(|at| (self.lines.get(at), found.lines.get(at)));
        let Some((expected, found)) = pairs.find(|(expected, found)| expected != found) else { return Ok(()) };
        Err(Error::Failed(format!("{what} differs from revision {}: it has {found:?} for {expected:?}", self.revision)))
    }
}

/// Runs the server's tools and the client in the scratch folder.
#[derive(Clone)]
struct Programs {
    server: PathBuf,
    folder: PathBuf,
    client: Vec<OsString>,
}

impl Programs {
    fn client(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.client[0]);
        command.args(&self.client[1..]).args(arguments);
        command
    }

    fn run(&self, mut command: Command) -> Result<String, Error> {
        let output = command.current_dir(&self.folder).output();
        let output = output.map_err(|error| Error::local(format!("run {command:?}"), error))?;
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if !output.status.success() {
            return Err(Error::Failed(format!("{command:?} has failed: {}", text(&output.stderr).trim())));
        }
        Ok(text(&output.stdout))
    }

    fn tool(&self, arguments: &[&str], flags: &[OsString]) -> Result<String, Error> {
        let mut command = Command::new(&self.server);
        command.args(arguments).args(flags);
        self.run(command)
    }

    fn live_state(&self) -> Result<ExportedState, Error> {
        Ok(ExportedState::parse(&self.run(self.client(&["export"]))?))
    }

    fn archived(&self, revision: u64) -> Result<String, Error> {
        self.tool(&["export", "archive", "--until", &revision.to_string()], &[])
    }

    fn start_archiver(&self) -> Result<RunningArchiver, Error> {
        let failed = |error| Error::local("start the archiver", error);
        let log = File::options().create(true).append(true).open(self.folder.join("archiver.log")).map_err(failed)?;
        let mut command = Command::new("/proc/self/exe");
        command.arg("leash").arg(std::process::id().to_string()).arg("--").args(&self.client);
        command.args(["backup", "--follow", "archive", "--file-every", "2s", "--base-every", "10s"]);
        Ok(RunningArchiver(command.current_dir(&self.folder).stdin(Stdio::null()).stderr(log).spawn().map_err(failed)?))
    }

    /// Runs the archiver until `check` succeeds.
    fn archive_until(&self, check: impl Fn() -> Result<String, Error>) -> Result<String, Error> {
        let _archiver = self.start_archiver()?;
        let began = Instant::now();
        loop {
            thread::sleep(POLL);
            let result = check();
            if result.is_ok() || began.elapsed() > CATCH_UP_TIMEOUT {
                return result;
            }
        }
    }
}

/// Dropping it kills it.
struct RunningArchiver(Child);

impl Drop for RunningArchiver {
    fn drop(&mut self) {
        // Ignore errors: it has exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(super) struct BackupDrill {
    programs: Programs,
    /// Dropping it ends the thread.
    running: Sender<()>,
    thread: JoinHandle<Result<Vec<ExportedState>, Error>>,
}

impl BackupDrill {
    /// Waits for the first base, so that all later revisions must be in the archive.
    pub(super) fn start(scratch: &ScratchCluster, duration: Duration) -> Result<BackupDrill, Error> {
        let server = std::path::absolute(scratch.server()).map_err(|error| Error::local("find the server", error))?;
        let mut client = vec![
            server.with_file_name("apexkv-client").into(),
            "--endpoints".into(),
            scratch.endpoints().join(",").into(),
        ];
        if tls::login().is_some() {
            client.extend(
                ["--tls-dir", "certs", "--user", "root", "--secret-file", "certs/root.secret"].map(OsString::from),
            );
        }
        let programs = Programs { server, folder: scratch.folder().to_owned(), client };
        programs.live_state()?;
        programs.archive_until(|| programs.archived(programs.live_state()?.revision))?;
        let (running, ended) = channel();
        let own = programs.clone();
        let thread = thread::spawn(move || {
            let mut states = Vec::new();
            loop {
                let archiver = own.start_archiver()?;
                let pause = (duration / ROUNDS).mul_f64(rand::random_range(0.2..1.5));
                if ended.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    return Ok(states);
                }
                drop(archiver);
                // An export may fail during a fault.
                states.extend(own.live_state().ok());
            }
        });
        Ok(BackupDrill { programs, running, thread })
    }

    /// Checks the archive, undoes a FLUSHALL, and restores a newer state and then an older one. Returns a summary.
    pub(super) fn finish(self, scratch: &mut ScratchCluster, stop: &Stop) -> Result<String, Error> {
        let BackupDrill { programs, running, thread } = self;
        drop(running);
        let states = thread.join().expect("a panic ends the process")?;
        // Jobs that return to their queues would change the states that are compared.
        redis::insist(&scratch.client(0), &["CONFIG", "SET", "pop-redelivery", "no"])?;
        let last = programs.live_state()?;
        redis::insist(&scratch.client(0), &["FLUSHALL"])?;
        let flushed = programs.live_state()?;
        programs.archive_until(|| programs.archived(flushed.revision))?;
        programs.tool(&["check", "archive"], &[])?;
        for state in states.iter().chain([&last, &flushed]) {
            state.expect(&ExportedState::parse(&programs.archived(state.revision)?), "the archive")?;
        }
        let written = fs::write(programs.folder.join("undo.jsonl"), programs.archived(last.revision)?);
        written.map_err(|error| Error::local("write an export", error))?;
        programs.run(programs.client(&["import", "undo.jsonl"]))?;
        let mut current = programs.live_state()?;
        last.expect(&current, "the cluster after the undo")?;

        for state in [&flushed, &last] {
            scratch.shut_down()?;
            let now = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
            for node in 0..scratch.len() {
                scratch.wipe(node)?;
                programs.tool(
                    &["restore", "archive", "--until", &state.revision.to_string(), "--now", &now],
                    &scratch.arguments(node),
                )?;
                scratch.restart(node)?;
            }
            scratch.wait_ready(stop)?;
            let restored = programs.live_state()?;
            state.expect(&restored, "the restored cluster")?;
            if restored.revision <= current.revision {
                return Err(Error::Failed(format!(
                    "a restore has taken revision {} back to {}",
                    current.revision, restored.revision
                )));
            }
            current = restored;
        }
        Ok(format!("no gap; equal to the cluster at {} revisions; FLUSHALL undone; restored twice", states.len() + 2))
    }
}
