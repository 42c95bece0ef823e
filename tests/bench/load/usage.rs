//! The CPU time and the memory of servers, for measurements that must read them at an exact moment.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{Error, Result};
use std::path::Path;
use std::time::Duration;

/// The CPU time of each thread of some processes.
pub(crate) struct CpuTimes(HashMap<OsString, ThreadTime>);

struct ThreadTime {
    nanoseconds: u64,
    /// How often a CPU has switched to the thread.
    switches: u64,
}

/// Unlike `stat`, `schedstat` is not rounded to clock ticks. Returns `None` if the thread has exited.
fn thread_time(thread: &Path) -> Option<ThreadTime> {
    let text = std::fs::read_to_string(thread.join("schedstat")).ok()?;
    let field = |at| text.split_whitespace().nth(at)?.parse().ok();
    Some(ThreadTime { nanoseconds: field(0)?, switches: field(2)? })
}

impl CpuTimes {
    pub(crate) fn of(pids: &[u32]) -> Result<CpuTimes> {
        let mut times = HashMap::new();
        for pid in pids {
            for thread in std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
                if let Some(time) = thread_time(&thread.path()) {
                    times.insert(thread.file_name(), time);
                }
            }
        }
        Ok(CpuTimes(times))
    }

    /// Returns the CPU time since `before`, excluding threads that have exited.
    pub(crate) fn since(&self, before: &CpuTimes) -> Duration {
        Duration::from_nanos(self.growth(before, |time| time.nanoseconds))
    }

    pub(crate) fn switches_since(&self, before: &CpuTimes) -> u64 {
        self.growth(before, |time| time.switches)
    }

    fn growth(&self, before: &CpuTimes, figure: fn(&ThreadTime) -> u64) -> u64 {
        self.0.iter().map(|(thread, now)| figure(now).saturating_sub(before.0.get(thread).map_or(0, figure))).sum()
    }
}

pub(crate) fn resident_bytes(pid: u32) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let figure = status.split_once("VmRSS:").and_then(|(_, rest)| rest.split_whitespace().next());
    let kib: f64 =
        figure.ok_or_else(|| Error::other(format!("process {pid} has no VmRSS")))?.parse().map_err(Error::other)?;
    Ok(kib * 1024.0)
}
