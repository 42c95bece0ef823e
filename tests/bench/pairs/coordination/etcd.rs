//! The measurements of etcd. Each is a run of the Go program in `tests/bench/etcd-load`.

use super::method::{FAN_OUT, IDLE, LATENCY_PAUSE, LOCK_CLIENTS, System, VALUE_BYTES, WriteTimes};
use crate::servers::Servers;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// How long each check of etcd's CPU use takes.
const IDLE_CHECK: Duration = Duration::from_millis(100);
const IDLE_CHECKS_MAX: usize = 600;

pub(super) struct Etcd {
    pub(super) version: String,
    servers: Servers,
    load: PathBuf,
}

impl Etcd {
    pub(super) fn start(server: &Path, load: &Path, scratch: &Path) -> Result<Etcd> {
        let version = output(Command::new(server).arg("--version"), "install it (Debian: apt-get install etcd-server), or use --etcd")?;
        let version = version.lines().next().and_then(|line| line.rsplit(' ').next()).unwrap_or_default().to_owned();
        Ok(Etcd { version, servers: Servers::etcd(server, scratch)?, load: load.to_owned() })
    }

    /// Returns the numbers that the measurement prints, of which there is at least one.
    fn measure(&self, name: &str, time: Duration, flags: &[(&str, usize)]) -> Result<Vec<f64>> {
        let mut command = Command::new(&self.load);
        command.args(["-endpoints", &self.servers.addresses().join(","), "-pids", &self.servers.pids().join(",")]);
        command.args([format!("-time={time:?}"), format!("-pause={LATENCY_PAUSE:?}"), format!("-value-bytes={VALUE_BYTES}")]);
        command.args(flags.iter().map(|(flag, value)| format!("-{flag}={value}"))).arg(name);
        let printed = output(&mut command, "make bench-coordination builds it")?;
        self.wait_until_idle();
        printed.trim().split('\n').map(|line| line.parse().map_err(Error::other)).collect()
    }

    /// Waits while etcd removes the watches of a measurement, so that this work does not slow the next one down.
    fn wait_until_idle(&self) {
        for _ in 0..IDLE_CHECKS_MAX {
            let before = self.servers.cpu_times();
            std::thread::sleep(IDLE_CHECK);
            if self.servers.cpu_since(&before) < IDLE_CHECK / 10 {
                return;
            }
        }
    }
}

impl System for Etcd {
    fn latency(&self, time: Duration) -> Result<Vec<WriteTimes>> {
        let numbers = self.measure("latency", time, &[])?;
        Ok(numbers.as_chunks().0.iter().map(|&[reply, event]| WriteTimes { reply, event }).collect())
    }

    fn fan_out(&self, window: usize, time: Duration) -> Result<f64> {
        Ok(self.measure("fan-out", time, &[("connections", FAN_OUT.connections), ("watches", FAN_OUT.each), ("window", window)])?[0])
    }

    fn handovers(&self, time: Duration) -> Result<f64> {
        Ok(self.measure("lock", time, &[("connections", LOCK_CLIENTS)])?[0])
    }

    fn idle_memory(&self, time: Duration) -> Result<f64> {
        Ok(self.measure("memory", time, &[("connections", IDLE.connections), ("watches", IDLE.each)])?[0])
    }
}

/// Runs a program and returns its output. `remedy` is for the case that it is missing.
fn output(command: &mut Command, remedy: &str) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|error| Error::other(format!("cannot start {program}: {error}; {remedy}")))?;
    if !output.status.success() {
        return Err(Error::other(format!("{program} has failed with {}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
