//! The open loop of one connection: sends each request when it is due and reads responses as they arrive. While `--depth` requests are in
//! flight, due requests wait.

use super::worker::{BenchWorker, Disconnect};
use apexkv_client::Pipeline;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

impl BenchWorker<'_> {
    /// Runs until every request sent has its response, or until the connection fails. Requests that are still waiting at the end of the
    /// window are not sent.
    pub(super) fn drive_open(&mut self, pipeline: &mut Pipeline) -> Result<(), Disconnect> {
        let _ = disable_timer_slack();
        let depth = self.options.depth as usize;
        let mut now = Instant::now();
        loop {
            let mut next = self.next_due(now);
            while let Some(due) = next
                && due <= now
                && pipeline.outstanding() < depth
            {
                self.push(pipeline, due);
                self.advance();
                next = self.next_due(now);
            }
            now = match next {
                Some(due) if due > now && !pipeline.has_response() => {
                    self.flush(pipeline, now)?;
                    match wait_readable(pipeline, due - now)? {
                        true => self.collect_if_any(pipeline, now)?,
                        false => Instant::now(),
                    }
                }
                None if pipeline.outstanding() == 0 => return self.finish(),
                // `--depth` is reached, or there is nothing more to send: wait for a response.
                _ => self.collect(pipeline, now)?,
            };
        }
    }

    /// When the next request is due; `None` if no more are sent on this connection.
    fn next_due(&self, now: Instant) -> Option<Instant> {
        if self.leader_moved || now >= self.window.end {
            return None;
        }
        self.schedule.as_ref().map(|schedule| schedule.due()).filter(|due| *due < self.window.end)
    }

    fn advance(&mut self) {
        if let Some(schedule) = &mut self.schedule {
            schedule.advance();
        }
    }

    /// Reads responses. If no request is in flight, a readable socket means that the node has closed it.
    fn collect_if_any(&mut self, pipeline: &mut Pipeline, now: Instant) -> Result<Instant, Disconnect> {
        if pipeline.outstanding() == 0 { Err(Disconnect("connection")) } else { self.collect(pipeline, now) }
    }
}

/// Waits up to `timeout` for the socket to become readable, and returns whether it did.
fn wait_readable(pipeline: &Pipeline, timeout: Duration) -> Result<bool, Disconnect> {
    let time = Timespec::try_from(timeout).map_err(|_| Disconnect("connection"))?;
    let mut sockets = [PollFd::from_borrowed_fd(pipeline.as_fd(), PollFlags::IN)];
    match poll(&mut sockets, Some(&time)) {
        Ok(ready) => Ok(ready > 0),
        Err(rustix::io::Errno::INTR) => Ok(false),
        Err(_) => Err(Disconnect("connection")),
    }
}

/// Turns off timer slack for this thread. Otherwise Linux wakes it up to 50 microseconds late, which would count as latency. A failure only
/// makes the timing less precise.
fn disable_timer_slack() -> Result<(), rustix::io::Errno> {
    #[cfg(target_os = "linux")]
    rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1))?;
    Ok(())
}
