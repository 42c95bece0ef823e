//! Runs COMMAND to its end: forwards signals, does job control, and ends the process group before a lease can expire.

use super::guard::{self, Deadlines, Guard, NEVER};
use super::launcher;
use super::terminal::{self, Terminal};
use crate::cli::exit::CliError;
use crate::cli::output::warn;
use crate::cli::signals;
use apexkv_client::{Cancel, Error, LeaseMonitor};
use nix::errno::Errno;
use nix::sys::signal::Signal::{
    self, SIGCHLD, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU,
};
use nix::sys::signal::killpg;
use nix::unistd::{Pid, getpgrp};
use rustix::process::{WaitOptions, WaitStatus, wait, waitpid};
use std::ffi::{OsStr, OsString};
use std::io;
use std::time::{Duration, Instant};

/// The longest interval between two looks at the lease and the group.
const TICK: Duration = Duration::from_millis(50);
/// How long other processes of the group may outlast COMMAND without a warning.
const LINGER: Duration = Duration::from_secs(2);
/// Added to the number of the signal that killed a command, as sh does.
const SIGNALLED: i32 = 128;

/// A command to run.
pub(crate) struct Job<'a> {
    pub(crate) command: &'a [OsString],
    pub(crate) variables: &'a [(&'a str, &'a OsStr)],
    /// The lease without which it must not run.
    pub(crate) lease: Option<&'a LeaseMonitor>,
    /// Whether the job lasts until all processes of its group have ended. Otherwise they may continue after COMMAND.
    pub(crate) whole_group: bool,
    /// Once this is cancelled, the command does not start.
    pub(crate) cancel: &'a Cancel,
}

/// How a job ended.
pub(crate) struct Ended {
    /// COMMAND's exit code, or 128 plus the signal that killed it.
    pub(crate) code: i32,
    /// Whether it was told to end, because its lease was lost or not renewed in time.
    pub(crate) was_stopped: bool,
}

/// Why the process group is stopped, if this process knows of it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    /// It has not started yet, or was suspended with this process. It continues once the lease has been checked.
    Ready,
    /// It needs the terminal, but this process is in the background.
    NeedsTerminal,
}

struct Supervisor {
    /// The id of COMMAND's process and of its group.
    group: Pid,
    guard: Guard,
    terminal: Terminal,
    wants_terminal: bool,
    pause: Option<Pause>,
    /// COMMAND's status, and when it ended.
    status: Option<(WaitStatus, Instant)>,
    is_interrupted: bool,
    is_terminated: bool,
    was_stopped: bool,
}

impl Job<'_> {
    /// Runs the command on the main thread, and calls `tick` regularly meanwhile.
    pub(crate) fn run(&self, mut tick: impl FnMut()) -> Result<Ended, CliError> {
        let signals = signals::receive_all();
        if self.cancel.is_cancelled() {
            return Err(Error::Cancelled.into());
        }
        let mut supervisor = Supervisor::start(self).map_err(|error| CliError::LocalIo("start the command", error))?;
        let interval = self.lease.map_or(TICK, |lease| TICK.min(lease.ttl() / 50));
        let mut has_warned = false;
        loop {
            if let Some(lease) = self.lease {
                supervisor.enforce(lease);
            }
            supervisor.resume();
            match signals.recv_timeout(interval) {
                Ok(SIGCHLD) | Err(_) => {}
                Ok(signal) => supervisor.forward(signal),
            }
            supervisor.reap().map_err(|error| CliError::LocalIo("wait for the command", error))?;
            if let Some((status, ended_at)) = supervisor.status {
                if !self.whole_group || killpg(supervisor.group, None) == Err(Errno::ESRCH) {
                    return Ok(supervisor.finish(status));
                }
                // A shell starts its background commands with SIGINT ignored, and does not end them when it is killed.
                if supervisor.is_interrupted || status.signaled() {
                    supervisor.terminate();
                }
                if ended_at.elapsed() > LINGER && !has_warned {
                    has_warned = true;
                    warn(&format!(
                        "the command has ended; waiting for the processes that it left in its group {}",
                        supervisor.group
                    ));
                }
            }
            tick();
        }
    }
}

impl Supervisor {
    /// Starts the launcher and the guard. The launcher is then stopped, so COMMAND never runs unguarded.
    fn start(job: &Job<'_>) -> io::Result<Supervisor> {
        // Adopt orphans: a dead process stays in its group until its parent reaps it, which the init of a container may
        // never do.
        #[cfg(target_os = "linux")]
        nix::sys::prctl::set_child_subreaper(job.whole_group)?;
        let group = launcher::start(job.command, job.variables)?;
        let stopped = waitpid(rustix::process::Pid::from_raw(group.as_raw()), WaitOptions::UNTRACED)?;
        if !stopped.is_some_and(|(_, status)| status.stopped()) {
            return Err(io::Error::other("its process ended before it could run"));
        }
        let guard = match Guard::start(group) {
            Ok(guard) => guard,
            Err(error) => {
                let _ = killpg(group, SIGKILL);
                return Err(error);
            }
        };
        Ok(Supervisor {
            group,
            guard,
            terminal: Terminal::open(group),
            // Any other job gets the terminal when it first uses it.
            wants_terminal: job.whole_group && terminal::is_interactive(),
            pause: Some(Pause::Ready),
            status: None,
            is_interrupted: false,
            is_terminated: false,
            was_stopped: false,
        })
    }

    fn send(&self, signal: Signal) {
        // Ignore errors: the group may have just ended.
        let _ = killpg(self.group, signal);
    }

    /// Sends SIGTERM once: many programs take a second one as an order to skip their clean-up.
    fn terminate(&mut self) {
        if !self.is_terminated {
            self.is_terminated = true;
            self.send(SIGTERM);
            self.pause = Some(Pause::Ready);
        }
    }

    /// Sends SIGTERM at half of the TTL and SIGKILL at nine tenths, and tells the guard these times. It prints nothing,
    /// because a write to standard error can block.
    fn enforce(&mut self, lease: &LeaseMonitor) {
        if lease.check().is_err() {
            self.was_stopped = true;
            self.send(SIGKILL);
            return;
        }
        // If this process was stopped past the guard's deadline, the group has had its SIGTERM, even if a renewal has
        // succeeded since.
        if self.guard.is_overdue() {
            self.was_stopped = true;
            self.is_terminated = true;
        } else if lease.remaining() <= lease.ttl() / 2 {
            self.was_stopped = true;
            self.terminate();
        }
        let expiry = guard::now() + lease.remaining().as_millis() as u64;
        let ttl = lease.ttl().as_millis() as u64;
        // The guard's SIGTERM is due a little later than ours, so that COMMAND gets only one.
        let terminate = if self.was_stopped { NEVER } else { expiry.saturating_sub(ttl / 2 - ttl / 20) };
        self.guard.set(Deadlines { terminate, kill: expiry.saturating_sub(ttl / 10) });
    }

    fn resume(&mut self) {
        let Some(pause) = self.pause else { return };
        let has_terminal = if self.wants_terminal { self.terminal.lend() } else { false };
        if has_terminal || pause == Pause::Ready {
            self.pause = None;
            self.send(SIGCONT);
        }
    }

    fn forward(&mut self, signal: Signal) {
        self.send(signal);
        match signal {
            SIGTSTP => {
                self.terminal.take_back(false);
                signals::act_by_default(SIGTSTP);
                self.pause = Some(Pause::Ready);
            }
            SIGINT | SIGTERM | SIGHUP | SIGQUIT => {
                self.is_interrupted = true;
                self.is_terminated |= signal == SIGTERM;
                // A stopped process would not act on the signal.
                self.pause = Some(Pause::Ready);
            }
            _ => {}
        }
    }

    /// Collects all children that have ended, and reacts if COMMAND has stopped.
    fn reap(&mut self) -> io::Result<()> {
        loop {
            let (pid, status) = match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
                Ok(Some(child)) => child,
                Ok(None) => return Ok(()),
                Err(_) if self.status.is_some() => return Ok(()),
                Err(error) => return Err(error.into()),
            };
            if pid.as_raw_nonzero().get() != self.group.as_raw() {
                continue;
            }
            match status.stopping_signal().map(Signal::try_from) {
                None => self.status = Some((status, Instant::now())),
                Some(Ok(SIGTTIN | SIGTTOU)) => {
                    self.wants_terminal = true;
                    self.pause = Some(Pause::NeedsTerminal);
                    let has_terminal = self.terminal.lend();
                    if !has_terminal {
                        // The user's shell then shows that the job waits for the terminal.
                        signals::act_by_default(SIGTTIN);
                    }
                }
                // Ctrl-Z has reached only COMMAND. Pass it on to the job that the user's shell waits for, which
                // includes this process.
                Some(_) if self.terminal.is_lent() => {
                    let _ = killpg(getpgrp(), SIGTSTP);
                }
                Some(_) => {}
            }
        }
    }

    fn finish(self, status: WaitStatus) -> Ended {
        // If this process was stopped, the guard may have ended the group.
        let was_stopped = self.was_stopped || self.guard.is_overdue();
        self.guard.dismiss();
        self.terminal.take_back(status.signaled());
        let code =
            status.exit_status().or(status.terminating_signal().map(|signal| SIGNALLED + signal)).unwrap_or(SIGNALLED);
        Ended { code, was_stopped }
    }
}
