//! An *attachment*: the link on which `apexkv proxy` has the leader serve one connection. When it breaks, the proxy
//! opens another, and that leader continues from the last *checkpoint* and from its own log.
//!
//! Requests run only in the attachment's term, and their entries record their replies. **No write runs after a reply
//! that neither an entry records nor the proxy has confirmed.** So the next leader may run all requests again that
//! follow the last one in its log. In place of an error that only means a change of leader, the attachment is closed.
//!
//! | file | contents |
//! |---|---|
//! | this file | numbers and runs requests; sends checkpoints |
//! | `frames`, `cursor` | the wire format; a connection's position |
//! | `framing` | wraps replies in frames |
//! | `registry` | closes the earlier attachments of a connection |
//! | `resumption` | what a new attachment asks of the log, and answers from it |

pub(crate) mod cursor;
pub(crate) mod frames;
pub(crate) mod framing;
pub(crate) mod registry;
pub(crate) mod resumption;

use crate::connection::attachment::cursor::Cursor;
use crate::connection::attachment::frames::{Checkpoint, Demand, FrameKind, Greeting, PAYLOAD_BYTES_MAX};
use crate::connection::attachment::framing::Framing;
use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Interrupt, Pipeline};
use crate::dispatch::request::Request;
use crate::dispatch::route::dispatch;
use crate::executor::numbered::NumberedBatch;
use crate::forward::log_search::FoundReplies;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::runtime::system::has_spare_files;
use crate::runtime::wake::Wake;
use crate::service::replies::format::ReplySummary;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::Wait;
use crate::service::users::caller::Principal;
use crate::storage::files::fields::Malformed;
use crate::storage::files::origin::RequestId;
use apexkv_client::protocol::Status;
use byteorder::{ByteOrder, LE};
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// How often blocked clients and subscribers get a checkpoint, so that the next leader has little of the log to read.
pub(crate) const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// Both ends give a link up when the other has acknowledged nothing for so long. That precedes the libraries' usual
/// timeout of 5 s.
pub(crate) const DEAD_LINK_TIMEOUT: Duration = Duration::from_secs(3);

/// A usual checkpoint takes no more.
const CHECKPOINT_BYTES: usize = 128;

/// Why an attachment ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The proxy resumes the connection.
    Detach,
    /// The connection ends after its last reply.
    Quit,
    /// The connection cannot continue, for this reason.
    End(&'static str),
}

impl Exit {
    pub(crate) const MALFORMED: Exit =
        Exit::End("the leader cannot read what the proxy has sent; upgrade the nodes before the proxy");
}

impl From<Closed> for Exit {
    fn from(_: Closed) -> Exit {
        Exit::Detach
    }
}

impl From<Malformed> for Exit {
    fn from(_: Malformed) -> Exit {
        Exit::MALFORMED
    }
}

/// Waits until the current step may allocate `bytes` for an attachment's own work, which no error reply could refuse.
pub(crate) fn cover(node: &NodeContext, bytes: usize) -> Result<(), Closed> {
    step::cover(Claim::Request, bytes, node.shared.limits.longer_timeout()).map_err(|_| Closed)
}

/// Whether replies must not reach the client, because the next attachment has better ones.
pub(crate) fn must_withhold(has_status: impl Fn(Status) -> bool, is_current: impl Fn() -> bool) -> bool {
    let is_undecided = has_status(Status::NotLeader) || has_status(Status::Unknown);
    is_undecided || (has_status(Status::Busy) && !is_current())
}

/// What the next checkpoint changes in the proxy's copy of the preamble.
#[derive(Default)]
pub(crate) struct PreambleChange {
    pub(crate) records: Vec<u8>,
    pub(crate) replaces_all: bool,
}

/// The state of an attachment's own thread.
pub(crate) struct Attachment {
    pub(crate) framing: Arc<Framing>,
    /// The id that the connection's very first command would have in this attachment.
    pub(crate) first_id: RequestId,
    pub(crate) cursor: Cursor,
    /// The input that the next checkpoint lets the proxy drop.
    pub(crate) consumed: usize,
    pub(crate) preamble: PreambleChange,
    pub(crate) awaits_pushes: bool,
    /// For a subscriber: an index by which all its subscriptions had begun. No cursor may be older.
    pub(crate) subscribed_at: Option<u64>,
    /// For a subscriber: whether a subscription may match keyspace events. The cursor then covers those too.
    pub(crate) may_get_events: bool,
    /// The greeting's floor. Only a user has one.
    pub(crate) floor: Option<u64>,
    /// The replies from the log that have yet to be sent. Never empty.
    found: Option<FoundReplies>,
    /// Whether the proxy has confirmed all replies so far, and the client's login.
    may_write: bool,
    has_advanced: bool,
    /// `None` if the current command has had no checkpoint.
    checkpointed_at: Option<Instant>,
}

/// The source of a connection's request ids. The log shows the source, and must not reveal the secret.
fn source_of(secret: u128) -> u64 {
    LE::read_u64(&Sha256::digest(secret.to_le_bytes()))
}

impl Attachment {
    pub(crate) fn new(framing: Arc<Framing>, greeting: &Greeting, cursor: Cursor) -> Attachment {
        Attachment {
            framing,
            first_id: RequestId::first_of_attachment(source_of(greeting.secret), greeting.attachment),
            floor: greeting.floor.filter(|_| cursor.is_user),
            cursor,
            consumed: 0,
            preamble: PreambleChange::default(),
            awaits_pushes: false,
            subscribed_at: None,
            may_get_events: false,
            found: None,
            may_write: false,
            has_advanced: false,
            checkpointed_at: None,
        }
    }

    pub(crate) fn may_write(&self) -> bool {
        self.may_write
    }

    /// Notes that the proxy has met the demand of a checkpoint.
    pub(crate) fn note_confirmed(&mut self) {
        self.may_write = self.cursor.is_user;
        self.checkpointed_at = None;
    }

    /// Notes that the next `count` commands have their replies in the queue.
    pub(crate) fn note_answered(&mut self, count: usize) {
        if count == 0 {
            return;
        }
        self.cursor.answered += count as u64;
        self.cursor.deadline = 0;
        self.cursor.last_ids = String::new();
        self.may_write = false;
        self.has_advanced = true;
    }

    pub(crate) fn next_id(&self) -> RequestId {
        RequestId { number: self.first_id.number + self.cursor.answered, ..self.first_id }
    }

    /// Numbers requests as the next commands.
    pub(crate) fn number(&self, requests: &[Request<'_>]) -> Arc<NumberedBatch> {
        let first = self.next_id();
        let batch = NumberedBatch::new(first, requests.iter().map(Request::writes));
        if !self.may_write {
            batch.request(first.number - 1).note_unrecorded();
        }
        batch
    }

    /// Dispatches requests as the next commands, until one is returned, and counts the dispatched ones. A request that
    /// the protocol has answered must be the last, or get the same reply from every leader.
    pub(crate) fn submit(
        &self,
        pipeline: &mut Pipeline,
        requests: &[Request<'_>],
        principal: &Arc<Principal>,
    ) -> Result<usize, Closed> {
        let _step = Step::begin();
        pipeline.number = self.next_id().number;
        pipeline.numbered = Some(self.number(requests));
        pipeline.replies.with(|slots| slots.forget_statuses());
        let mut count = 0;
        while let Some(request) = requests.get(count) {
            pipeline.wait_for_capacity()?;
            if let Some(reply) = request.done() {
                pipeline.replies.push_reply(request.format, reply);
                pipeline.note_output();
                pipeline.number += 1;
                count += 1;
                continue;
            }
            count += match dispatch(pipeline, &requests[count..], principal) {
                Ok(dispatched) => dispatched,
                Err(Interrupt::NotLeading) => break,
                Err(Interrupt::Closed) => return Err(Closed),
            };
        }
        Ok(count)
    }

    /// Waits for `submitted` requests, and counts those that got a reply. The others had no effect.
    pub(crate) fn wait_for_replies(&self, pipeline: &mut Pipeline, submitted: usize) -> Result<usize, Closed> {
        pipeline.wait_for_replies()?;
        let returned = pipeline.replies.with(|slots| slots.returned.take());
        Ok(returned.map_or(submitted, |number| (number.get() - self.next_id().number) as usize))
    }

    /// Waits for the one request that a local request has submitted. Fails unless its outcome is known.
    pub(super) fn finish_call(&self, pipeline: &mut Pipeline) -> Result<ReplySummary, Closed> {
        let answered = self.wait_for_replies(pipeline, 1)?;
        let last = pipeline.replies.with(|slots| slots.last());
        pipeline.replies.with(|slots| slots.forget_statuses());
        if answered == 0 || last.status == Status::Unknown { Err(Closed) } else { Ok(last) }
    }

    /// Fails if a reply since the last submission must be withheld.
    pub(crate) fn check_replies(&self, pipeline: &Pipeline) -> Result<(), Closed> {
        let statuses = pipeline.replies.with(|slots| slots.statuses());
        if must_withhold(|status| statuses.contains(status), || self.framing.is_current()) {
            Err(Closed)
        } else {
            Ok(())
        }
    }

    /// Whether a client that waits needs a checkpoint now.
    pub(crate) fn is_checkpoint_due(&self, is_blocked: bool) -> bool {
        let is_old = self.checkpointed_at.is_none_or(|time| time.elapsed() >= CHECKPOINT_INTERVAL);
        let is_signalled = self.framing.push_signal.get().is_some_and(Wake::is_signalled);
        is_signalled || self.framing.has_pushes.load(SeqCst) || (is_old && (is_blocked || self.subscribed_at.is_some()))
    }

    /// Precedes each sleep of a blocked command.
    pub(crate) fn note_blocked(&mut self, pipeline: &mut Pipeline) -> Result<(), Closed> {
        if !self.framing.is_current() {
            return Err(Closed);
        }
        if self.is_checkpoint_due(true) {
            self.has_advanced = true;
            self.send_checkpoint(pipeline, Demand::Nothing)?;
        }
        Ok(())
    }

    /// Waits until this node has queued all messages up to `index`. Then calls `cut` between two deliveries, and returns
    /// the index through which the messages were queued at that moment.
    pub(crate) fn cut_messages(&self, pipeline: &Pipeline, index: u64, cut: impl Fn()) -> Result<u64, Closed> {
        let channels = &pipeline.node.shared.channels;
        let events_term = self.may_get_events.then_some(self.framing.term);
        loop {
            let delivered = channels.between_deliveries(events_term, &cut);
            // A deposed leader may skip entries with a snapshot.
            if !self.framing.is_current() {
                return Err(Closed);
            }
            if delivered >= index {
                return Ok(delivered);
            }
            step::pause();
            channels.give_messenger_a_turn();
        }
    }

    fn release_pushes(&mut self, pipeline: &Pipeline) -> Result<(), Closed> {
        let Framing { push_signal, has_pushes, .. } = &*self.framing;
        if self.awaits_pushes && push_signal.get().is_none() {
            let signal = Wake::new().ok().filter(|signal| has_spare_files(&signal.descriptor())).ok_or(Closed)?;
            push_signal.get_or_init(|| signal);
        }
        if let Some(signal) = push_signal.get() {
            // Pushes signal under this lock, so none is halfway through.
            pipeline.replies.with(|_| signal.clear());
        }
        let had_pushes = has_pushes.swap(false, SeqCst);
        let release = || pipeline.replies.with(|slots| slots.release_held_messages());
        match self.subscribed_at {
            Some(index) => {
                self.cursor.delivered = self.cursor.delivered.max(self.cut_messages(pipeline, index, release)?)
            }
            None if self.awaits_pushes => release(),
            // RESET has ended a MONITOR.
            None if had_pushes => pipeline.replies.with(|slots| slots.messages.drop_held()),
            None => {}
        }
        Ok(())
    }

    /// Returns the progress since the last checkpoint.
    pub(crate) fn take_checkpoint<'a>(&mut self, applied: u64, demand: Demand, cursor: &'a [u8]) -> Checkpoint<'a> {
        // This leader may die too, before the proxy has the replies from the log.
        let held_floor = self.floor.filter(|_| self.found.is_some());
        Checkpoint {
            consumed: std::mem::take(&mut self.consumed) as u64,
            floor: held_floor.unwrap_or(applied),
            demand,
            is_settled: held_floor.is_none() && matches!(demand, Demand::Batch | Demand::SmallBatch),
            has_advanced: std::mem::take(&mut self.has_advanced),
            awaits_pushes: self.awaits_pushes,
            replaces_preamble: false,
            cursor,
        }
    }

    /// Sends a checkpoint after all replies so far. No request may be in flight.
    pub(crate) fn send_checkpoint(&mut self, pipeline: &mut Pipeline, demand: Demand) -> Result<(), Closed> {
        let _step = Step::begin();
        let frames = self.encode_checkpoint(pipeline, demand)?;
        self.send_frames(pipeline, |out| out.extend_from_slice(&frames))
    }

    /// Returns the frames of a checkpoint and of its changes to the preamble. The floor may precede a request in
    /// flight, which only lengthens a search in the log. The caller has begun a [`Step`].
    pub(crate) fn encode_checkpoint(&mut self, pipeline: &Pipeline, demand: Demand) -> Result<Vec<u8>, Closed> {
        self.release_pushes(pipeline)?;
        let applied = pipeline.node.attached.get().ok_or(Closed)?.values.store.applied();
        let preamble = std::mem::take(&mut self.preamble);
        if !preamble.records.is_empty() {
            cover(&pipeline.node, 3 * preamble.records.len())?;
        }
        let cursor = self.cursor.encode();
        let checkpoint =
            Checkpoint { replaces_preamble: preamble.replaces_all, ..self.take_checkpoint(applied, demand, &cursor) };
        self.checkpointed_at = Some(Instant::now());
        let mut frames = Vec::with_capacity(preamble.records.len() + CHECKPOINT_BYTES);
        for part in preamble.records.chunks(PAYLOAD_BYTES_MAX) {
            FrameKind::Preamble.put(part, &mut frames);
        }
        checkpoint.put(&mut frames);
        Ok(frames)
    }

    /// Sends frames after all replies so far, and never within a push.
    pub(crate) fn send_frames(&self, pipeline: &mut Pipeline, put: impl Fn(&mut Vec<u8>)) -> Result<(), Closed> {
        loop {
            let is_added = pipeline.replies.with(|slots| {
                let may_add = slots.satisfies(Wait::Drained) && !slots.is_closed() && self.framing.buffered() == 0;
                if may_add {
                    self.framing.add_frames(&put);
                }
                may_add
            });
            if is_added {
                return Ok(());
            }
            pipeline.pause(Wait::Drained)?;
        }
    }
}

#[cfg(test)]
mod tests;
