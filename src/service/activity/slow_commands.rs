//! The commands that ran for long on this node. [`crate::runtime::slow`] has the requests that waited for long.

use crate::runtime::slow::{self, ClientLabel, KEPT_MAX, SlowEntry};
use crate::service::activity::shown::{ShownLimits, shown};
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::users::caller::Principal;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

/// Both are Redis's.
const DEFAULT_THRESHOLD_US: i64 = 10_000;
const SHOWN: ShownLimits = ShownLimits { arguments: 32, bytes_each: 128 };

#[derive(Clone)]
pub(crate) struct SlowCommand {
    pub(crate) id: u64,
    pub(crate) at: SystemTime,
    pub(crate) took: Duration,
    pub(crate) args: Vec<Vec<u8>>,
    pub(crate) client: ClientLabel,
    pub(crate) user: Option<String>,
}

/// Returns the slow requests, except for successful ones that spent most of their time in one of `runs`.
pub(crate) fn requests_beside(runs: &[SlowCommand]) -> Vec<SlowEntry> {
    let explains = |run: &SlowCommand, request: &SlowEntry| {
        let is_within = request.at.duration_since(run.at).is_ok_and(|since| since + run.took / 2 <= request.took);
        is_within && 2 * run.took >= request.took && run.client.address == request.client.address
    };
    let mut requests = slow::recent();
    requests.retain(|request| request.request.failure.is_some() || !runs.iter().any(|run| explains(run, request)));
    requests
}

pub(crate) struct SlowCommands {
    /// `slowlog-log-slower-than`. With a negative number, no command is kept.
    pub(crate) threshold_us: AtomicI64,
    /// The newest first, each after the id of the request for its label.
    recent: Mutex<VecDeque<(u64, SlowCommand)>>,
}

impl Default for SlowCommands {
    fn default() -> SlowCommands {
        SlowCommands { threshold_us: DEFAULT_THRESHOLD_US.into(), recent: Mutex::default() }
    }
}

impl SlowCommands {
    /// Keeps a run of a command if it was slow.
    pub(crate) fn note<'a>(
        &self,
        took: Duration,
        args: impl ExactSizeIterator<Item = &'a [u8]>,
        client: &ReplyQueue,
        principal: Option<&Arc<Principal>>,
    ) {
        let is_slow = u128::try_from(self.threshold_us.load(Relaxed)).is_ok_and(|limit| took.as_micros() >= limit);
        if !is_slow {
            return;
        }
        let id = slow::next_id();
        let args = shown(args, SHOWN);
        let mut recent = self.recent.lock();
        // Under the lock, so that the answer finds the entry.
        let request = client.ask_for_label(id);
        let label = match recent.iter().find(|(earlier, _)| *earlier == request) {
            Some((_, of_same_batch)) => of_same_batch.client.clone(),
            None => slow::forwarded_label(request).unwrap_or_else(|| client.label.lock().clone()),
        };
        let user = principal.map(|principal| principal.user_name().to_owned());
        recent.truncate(KEPT_MAX - 1);
        recent.push_front((request, SlowCommand { id, at: SystemTime::now(), took, args, client: label, user }));
    }

    /// Takes the answer of the node that has forwarded a batch.
    pub(crate) fn name_client(&self, request: u64, client: &ClientLabel) {
        for (_, command) in self.recent.lock().iter_mut().filter(|(asked, _)| *asked == request) {
            command.client = client.clone();
        }
    }

    pub(crate) fn recent(&self) -> Vec<SlowCommand> {
        self.recent.lock().iter().map(|(_, command)| command.clone()).collect()
    }

    pub(crate) fn clear(&self) {
        self.recent.lock().clear();
    }
}
