//! The guard: a process that ends COMMAND's process group if the client cannot, because it was killed or is stopped.
//!
//! The client writes to the guard's standard input when to send SIGTERM and SIGKILL, and postpones both with each
//! renewal. If the pipe closes before the guard is dismissed, the client has died.

use super::helper;
use crate::cli::exit::Exit;
use nix::sys::signal::{SigSet, Signal, killpg};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::time::{ClockId, clock_gettime};
use std::ffi::OsString;
use std::io::{self, Write};
use std::process::{ChildStdin, Stdio};
use std::time::Duration;

/// The clock of leases, which keeps running while the machine is suspended.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// The longest wait between two looks at the clock, in milliseconds. A wait does not count the time during which the
/// machine is suspended.
const WAIT_MAX: u64 = 100;

/// When to send SIGTERM and when SIGKILL, in milliseconds of [`now`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Deadlines {
    pub(super) terminate: u64,
    pub(super) kill: u64,
}

/// A time that never comes.
pub(super) const NEVER: u64 = u64::MAX;
/// The message that lets the guard exit without a kill.
const DISMISSED: Deadlines = Deadlines { terminate: NEVER, kill: 0 };

/// The time in milliseconds, the same in all processes.
pub(super) fn now() -> u64 {
    Duration::try_from(clock_gettime(CLOCK)).map_or(0, |time| time.as_millis() as u64)
}

/// The client's end. Dropping it without [`Guard::dismiss`] kills the group.
pub(super) struct Guard {
    pipe: ChildStdin,
    sent: Deadlines,
}

impl Guard {
    pub(super) fn start(group: Pid) -> io::Result<Guard> {
        let mut command = helper::command(helper::GUARD);
        command.arg(group.to_string()).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let pipe = command.spawn()?.stdin.ok_or(io::ErrorKind::BrokenPipe)?;
        // A stopped guard must not block the client.
        rustix::io::ioctl_fionbio(&pipe, true)?;
        Ok(Guard { pipe, sent: Deadlines { terminate: NEVER, kill: NEVER } })
    }

    pub(super) fn set(&mut self, deadlines: Deadlines) {
        // The same deadline varies by a rounding error from call to call.
        let has_moved =
            deadlines.kill.abs_diff(self.sent.kill) > 2 || deadlines.terminate.abs_diff(self.sent.terminate) > 2;
        if !has_moved {
            return;
        }
        let message = [deadlines.terminate, deadlines.kill].map(u64::to_le_bytes);
        // Ignore errors: while the client runs, it keeps the deadlines itself. A pipe takes so short a message whole or
        // not at all.
        if self.pipe.write_all(message.as_flattened()).is_ok() {
            self.sent = deadlines;
        }
    }

    /// Whether a deadline that the guard knows has passed.
    pub(super) fn is_overdue(&self) -> bool {
        now() >= self.sent.terminate.min(self.sent.kill)
    }

    pub(super) fn dismiss(mut self) {
        self.set(DISMISSED);
    }
}

/// The guard's main function. The argument is the process group.
pub(super) fn main(arguments: &[OsString]) -> Exit {
    let group = arguments.first().and_then(|group| group.to_str()?.parse().ok()).filter(|group| *group > 1);
    let Some(group) = group.map(Pid::from_raw) else { return Exit::Usage };
    // Ignore errors, also below: the group may have ended, and nobody would read a message.
    let _ = SigSet::all().thread_block();
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_name(c"apexkv-job");
    let input = io::stdin();
    let mut deadlines = Deadlines { terminate: NEVER, kill: NEVER };
    loop {
        // The clock is read before the pipe, so that a pause of this process cannot make it act on an old message.
        let time = now();
        let next_deadline = deadlines.terminate.min(deadlines.kill);
        let wait = Duration::from_millis(next_deadline.saturating_sub(time).min(WAIT_MAX));
        let polled = poll(&mut [PollFd::new(&input, PollFlags::IN)], Timespec::try_from(wait).ok().as_ref());
        if polled != Ok(0) {
            let mut message = [[0; 8]; 2];
            if rustix::io::read(&input, message.as_flattened_mut()) != Ok(16) {
                break;
            }
            deadlines = Deadlines { terminate: u64::from_le_bytes(message[0]), kill: u64::from_le_bytes(message[1]) };
            if deadlines == DISMISSED {
                return Exit::Success;
            }
        } else if time >= deadlines.kill {
            break;
        } else if time >= deadlines.terminate {
            let _ = killpg(group, Signal::SIGTERM);
            deadlines.terminate = NEVER;
        }
    }
    let _ = killpg(group, Signal::SIGKILL);
    Exit::Success
}
