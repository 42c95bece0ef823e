//! Planned restarts under load, one at a time, as in a rolling upgrade. A node takes as long as it needs to drain, and
//! other faults continue meanwhile.

use crate::cluster::scratch::ScratchCluster;
use crate::error::Error;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// A node hangs if it has not exited this long after SIGTERM. Kubernetes waits as long by default.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A node that has been sent SIGTERM, and has not been started again yet.
pub(crate) struct PlannedRestart {
    /// The node's index.
    pub(crate) node: usize,
    signalled_at: Instant,
    /// The minimum time from the signal to the start.
    length: Duration,
}

impl PlannedRestart {
    /// Sends SIGTERM to a running node. [`ScratchCluster::check_alive`] checks the exit code.
    pub(crate) fn begin(scratch: &mut ScratchCluster, node: usize, length: Duration) -> PlannedRestart {
        scratch.allow_exit(node);
        scratch.signal(node, Signal::TERM);
        PlannedRestart { node, signalled_at: Instant::now(), length }
    }

    /// Returns whether the node has exited, and is to be started now. Fails if the node hangs.
    pub(crate) fn is_due(&self, scratch: &ScratchCluster) -> Result<bool, Error> {
        let elapsed = self.signalled_at.elapsed();
        if !scratch.is_running(self.node) {
            return Ok(elapsed >= self.length);
        }
        if elapsed > EXIT_TIMEOUT {
            let id = scratch.id(self.node);
            return Err(Error::Failed(format!("node {id} did not exit within {EXIT_TIMEOUT:?} of SIGTERM")));
        }
        Ok(false)
    }
}
