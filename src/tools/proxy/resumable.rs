//! One connection of an application, through all its attachments. It uses no threads, sockets or clocks. It never
//! looks into replies, and into requests only during a drain.

use super::byte_queue::ByteQueue;
use super::view::{ClusterView, Drain};
use crate::connection::attachment::frames::{
    Checkpoint, Demand, FrameKind, Greeting, OPENING, PAYLOAD_BYTES_MAX, SMALL_PAYLOAD_BYTES, TEXT_BYTES_MAX,
};
use crate::frontend::begins_with_blocking_pop;
use crate::storage::files::fields::Malformed;
use crate::storage::files::origin::ATTACHMENTS_MAX;

/// While memory is short, more output than this streams through without a checkpoint. So much may also wait for the
/// application.
pub(crate) const HELD_BYTES_MAX: usize = 4 << 20;
/// So much input is read ahead while the application reads its replies.
const READ_AHEAD_BYTES: usize = 2 * PAYLOAD_BYTES_MAX;
/// More than the read-ahead and the buffers of both sockets hold, with the defaults of Linux.
const SOCKET_BYTES_MAX: usize = 16 << 20;
/// Such a batch fits the window of a leader that waits for memory.
const SMALL_BATCH_BYTES: usize = 4_000;
/// A job of up to this size, with its frames, is spared while it arrives.
const USUAL_JOB_BYTES: usize = 32 << 10;
/// A request may be what crashes the leaders.
const LEADERS_MAX: usize = 3;

/// Why a connection ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The application has hung up, or has sent QUIT.
    Application,
    /// The proxy stops, and no request of the connection is in doubt.
    Drain,
    /// The leader gives this reason.
    Leader(String),
    NoLeader,
    NoResumption,
    BrokenReply,
    Crashes,
    Memory,
    OldCluster,
    OpenFiles,
    Crowd,
    Protocol(String),
}

impl Close {
    /// All reasons in the metrics.
    pub(crate) const LABELS: [&str; 11] = [
        "application",
        "drain",
        "leader",
        "no_leader",
        "no_resumption",
        "broken_reply",
        "crashes",
        "memory",
        "old_cluster",
        "open_files",
        "protocol",
    ];

    /// Returns the reason for the metrics, and for the log.
    pub(crate) fn label_and_text(&self) -> (&'static str, &str) {
        match self {
            Close::Application => ("application", "the application has ended it"),
            Close::Drain => ("drain", "the proxy stops"),
            Close::Leader(reason) => ("leader", reason),
            Close::NoLeader => ("no_leader", "no leader is reachable; check the nodes with `apexkv-client status`"),
            Close::NoResumption => (
                "no_resumption",
                "no leader has resumed it in time; check the network, and the leader's --max-connections",
            ),
            Close::BrokenReply => (
                "broken_reply",
                "the leader has failed during replies that were too large to hold back; raise --memory and the \
                 limit of the container",
            ),
            Close::Crashes => {
                ("crashes", "three leaders in a row have died or become unreachable during one request; see their logs")
            }
            Close::Memory => (
                "memory",
                "it was among the largest when memory ran out; read replies sooner, or raise --memory and the limit \
                 of the container",
            ),
            Close::Crowd => {
                ("memory", "the proxy has no memory for more connections; raise the limit of its container")
            }
            Close::OldCluster => {
                ("old_cluster", "it has met a leader that cannot resume connections; upgrade all nodes, and reconnect")
            }
            Close::OpenFiles => ("open_files", "the proxy has too few file descriptors; raise its ulimit -n"),
            Close::Protocol(reason) => ("protocol", reason),
        }
    }
}

impl From<Malformed> for Close {
    fn from(Malformed(found): Malformed) -> Close {
        Close::Protocol(format!("the leader has sent {found}"))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Application,
    Leader,
}

/// What ends with an attachment.
#[derive(Default)]
struct AttachmentState {
    term: u64,
    is_welcome: bool,
    has_checkpoint: bool,
    /// How much of the input the leader has got.
    sent: usize,
    /// The most that the leader takes in the next batch, or 0 unless it waits for one.
    batch_bytes: usize,
    knows_of_hang_up: bool,
    preamble_change: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct Resumable {
    secret: u128,
    attachments: u32,
    attachment: AttachmentState,
    /// The application's requests from the cursor on.
    pub(crate) input: ByteQueue,
    /// How much of the input any leader has got.
    sent_to_any: usize,
    pub(crate) has_hung_up: bool,
    /// The application may have the first `released` bytes. The others wait for a checkpoint.
    output: ByteQueue,
    released: usize,
    is_streaming: bool,
    /// Whether the proxy has the memory to hold any amount of output until its checkpoint.
    pub(crate) may_hold_output: bool,
    /// Whether the first request without a reply is a command that blocks.
    is_blocked: bool,
    /// Whether a drain has asked a leader to give up the blocked command.
    has_cancelled: bool,
    /// Whether a drain keeps the input from the leader, because the input begins with a blocking pop.
    withholds_pop: bool,
    cursor: Vec<u8>,
    preamble: Vec<u8>,
    awaits_pushes: bool,
    floor: u64,
    /// Whether a request without a reply may have run, at the latest in `last_term`.
    may_have_run: bool,
    last_term: u64,
    /// The terms whose leaders have got input since the connection last advanced.
    tried_terms: Vec<u64>,
    /// Whether the connection has lost or lacked a leader, and has not advanced since.
    is_paused: bool,
    /// The same, but a dial that has merely reached another node does not count.
    has_lost_leader: bool,
}

impl Resumable {
    pub(crate) fn new(secret: u128) -> Resumable {
        Resumable { secret, ..Resumable::default() }
    }

    /// An idle connection costs a new leader nothing.
    pub(crate) fn needs_attachment(&self) -> bool {
        self.awaits_pushes || !self.input.is_empty()
    }

    pub(crate) fn floor(&self) -> u64 {
        self.floor
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// A blocked pop may have taken a job just after the network failed, and only the log has that job. A connection
    /// that awaits pushes may have a cache, which must not stay stale.
    pub(crate) fn outlasts_outage(&self) -> bool {
        self.is_blocked && !self.awaits_pushes
    }

    /// Whether no leader has ever taken the connection on.
    pub(crate) fn is_new(&self) -> bool {
        self.cursor.is_empty()
    }

    pub(crate) fn is_welcome(&self) -> bool {
        self.attachment.is_welcome
    }

    /// Whether a leader has taken the connection on.
    pub(crate) fn is_attached(&self) -> bool {
        self.attachment.has_checkpoint
    }

    /// An application that does not read may still be writing its pipeline, and both sides would hang.
    pub(crate) fn takes_input(&self) -> bool {
        !self.has_hung_up && (self.released > 0 || self.input.len() - self.attachment.sent < READ_AHEAD_BYTES)
    }

    /// Returns the side that must send before anything else can happen, if there is only one.
    pub(crate) fn turn(&self) -> Option<Side> {
        let expects_more = self.awaits_pushes || self.is_blocked || self.has_hung_up || self.released > 0;
        if expects_more || !self.is_attached() {
            return None;
        }
        Some(if self.attachment.batch_bytes > 0 { Side::Application } else { Side::Leader })
    }

    /// Whether input is about to run late, while a hang-up may wait behind unread input.
    pub(crate) fn must_seek_hang_up(&self) -> bool {
        let is_resending = self.has_lost_leader && self.attachment.sent == 0 && self.attachment.batch_bytes > 0;
        let unsent = self.input.len() - self.sent_to_any;
        is_resending && !self.has_hung_up && self.input.len() >= READ_AHEAD_BYTES && unsent < SOCKET_BYTES_MAX
    }

    /// A subscriber may go on subscribing long before it reads.
    pub(crate) fn takes_frames(&self) -> bool {
        self.awaits_pushes || self.released < HELD_BYTES_MAX
    }

    pub(crate) fn memory(&self) -> usize {
        self.input.memory() + self.output.memory() + self.preamble.len() + self.attachment.preamble_change.len()
    }

    /// Returns the memory of a usual job that is arriving for a blocked worker, including the `unparsed` bytes of the
    /// link. Released output is not arriving, because the application may leave it unread for ever.
    pub(crate) fn arriving_job_memory(&self, unparsed: &ByteQueue) -> usize {
        let awaits_job = self.is_blocked && self.released == 0;
        let is_usual = self.output.len() + unparsed.len() <= USUAL_JOB_BYTES;
        if awaits_job && is_usual { self.output.memory() + unparsed.memory() } else { 0 }
    }

    /// Returns the output that the application may have.
    pub(crate) fn released(&self) -> &[u8] {
        &self.output.bytes()[..self.released]
    }

    pub(crate) fn note_delivered(&mut self, count: usize) {
        self.output.consume(count);
        self.released -= count;
    }

    /// Precedes an attachment. A leader that has only lost its role does not count against the connection.
    pub(crate) fn forget_surviving_leaders(&mut self, view: &ClusterView) {
        self.tried_terms.retain(|term| view.may_have_crashed(*term));
    }

    /// Begins an attachment. Like the other methods with `out`, it appends what the leader must get.
    pub(crate) fn attach(&mut self, cluster: u128, term: u64, proxy: &str, out: &mut Vec<u8>) -> Result<(), Close> {
        if self.attachments == ATTACHMENTS_MAX {
            return Err(Close::Protocol("it has used up its attachment numbers".to_owned()));
        }
        self.attachments += 1;
        self.attachment.term = term;
        let greeting = Greeting {
            cluster,
            term,
            secret: self.secret,
            attachment: self.attachments,
            last_term: self.last_term,
            floor: self.may_have_run.then_some(self.floor),
            resent_bytes: self.sent_to_any as u64,
            preamble_bytes: self.preamble.len() as u64,
            proxy: proxy.to_owned(),
            cursor: self.cursor.clone(),
        };
        out.extend_from_slice(OPENING);
        greeting.put(out);
        Ok(())
    }

    pub(crate) fn note_lost_leader(&mut self) {
        self.has_lost_leader = self.needs_attachment();
        self.is_paused = self.has_lost_leader;
    }

    /// Goes back to the last checkpoint, because the attachment has broken or cannot be made.
    pub(crate) fn detach(&mut self) -> Result<(), Close> {
        if self.is_welcome() {
            self.note_lost_leader();
        }
        self.attachment = AttachmentState::default();
        self.output.truncate(self.released);
        self.is_paused = self.needs_attachment();
        if self.is_streaming { Err(Close::BrokenReply) } else { Ok(()) }
    }

    /// Whether a drain has cancelled or withheld a blocking command, which has taken nothing. The application goes on
    /// waiting.
    fn is_parked(&self) -> bool {
        self.withholds_pop || (self.has_cancelled && self.is_blocked && !self.may_have_run)
    }

    /// Fails once the connection can end without leaving a request in doubt. The caller must just have read the
    /// application's socket: libraries resend a whole pipeline, so its rest must not be waiting there.
    pub(crate) fn drain(&mut self, drain: Drain, out: &mut Vec<u8>) -> Result<(), Close> {
        if drain == Drain::WithoutInput {
            self.input.truncate(self.sent_to_any);
        }
        // With a backlog, a pop never blocks. Its worker would take new jobs until the close cut one off.
        self.withholds_pop = self.sent_to_any == 0 && begins_with_blocking_pop(self.input.bytes());
        let has_not_run = drain == Drain::WithoutInput && !self.may_have_run && self.is_paused;
        if drain != Drain::WithoutPops && (self.input.is_empty() || self.is_parked() || has_not_run) {
            return Err(Close::Drain);
        }
        let awaits_input = self.attachment.batch_bytes > 0 && self.attachment.sent == self.input.len();
        if drain == Drain::WithoutInput && awaits_input {
            return Err(Close::Drain);
        }
        // The leader then ends the attachment. The next one shows whether the command has taken an item meanwhile.
        let is_waiting = self.is_blocked && self.attachment.sent > 0;
        if is_waiting && !self.attachment.knows_of_hang_up {
            self.attachment.knows_of_hang_up = true;
            self.has_cancelled = true;
            FrameKind::HangUp.put(&[], out);
        }
        Ok(())
    }

    /// Passes on what the application has done. `committed` is an index that a leader has reported.
    pub(crate) fn pass_input(&mut self, committed: u64, out: &mut Vec<u8>) -> Result<(), Close> {
        let AttachmentState { term, sent, batch_bytes, .. } = self.attachment;
        if self.has_hung_up {
            let is_answered = sent == self.input.len() && (batch_bytes > 0 || !self.is_attached());
            // The library may repeat its requests on another connection.
            let would_run_late = self.has_lost_leader && sent == 0;
            if is_answered || would_run_late {
                return Err(Close::Application);
            }
            if self.is_attached() && !self.attachment.knows_of_hang_up {
                self.attachment.knows_of_hang_up = true;
                FrameKind::HangUp.put(&[], out);
            }
        }
        let end = self.input.len().min(sent + batch_bytes);
        if end == sent || self.is_parked() {
            return Ok(());
        }
        if !self.tried_terms.contains(&term) {
            self.tried_terms.push(term);
        }
        if self.tried_terms.len() > LEADERS_MAX {
            return Err(Close::Crashes);
        }
        if !self.may_have_run {
            self.floor = self.floor.max(committed);
        }
        self.may_have_run = true;
        self.last_term = term;
        FrameKind::Batch.put(&self.input.bytes()[sent..end], out);
        self.attachment.sent = end;
        self.attachment.batch_bytes = 0;
        self.sent_to_any = self.sent_to_any.max(end);
        Ok(())
    }

    /// Handles a frame of the leader.
    pub(crate) fn receive(&mut self, kind: FrameKind, payload: &[u8], out: &mut Vec<u8>) -> Result<(), Close> {
        match kind {
            FrameKind::Output => {
                self.output.tail().extend_from_slice(payload);
                self.is_streaming |= self.output.len() - self.released > HELD_BYTES_MAX && !self.may_hold_output;
                if self.is_streaming {
                    self.released = self.output.len();
                }
            }
            FrameKind::Checkpoint => self.reach(Checkpoint::read(payload)?, out)?,
            FrameKind::Preamble => self.attachment.preamble_change.extend_from_slice(payload),
            FrameKind::Welcome if !self.is_welcome() => {
                self.attachment.is_welcome = true;
                for part in self.preamble.chunks(SMALL_PAYLOAD_BYTES) {
                    FrameKind::Preamble.put(part, out);
                }
            }
            FrameKind::Quit => {
                self.released = self.output.len();
                return Err(Close::Application);
            }
            FrameKind::End => {
                return Err(Close::Leader(
                    String::from_utf8_lossy(&payload[..payload.len().min(TEXT_BYTES_MAX)]).into_owned(),
                ));
            }
            other => return Err(Malformed(format!("an unexpected frame of kind {other:?}")).into()),
        }
        Ok(())
    }

    fn reach(&mut self, checkpoint: Checkpoint<'_>, out: &mut Vec<u8>) -> Result<(), Malformed> {
        let attachment = &mut self.attachment;
        let consumed = checkpoint.consumed as usize;
        attachment.sent = attachment
            .sent
            .checked_sub(consumed)
            .ok_or_else(|| Malformed("a checkpoint beyond its input".to_owned()))?;
        attachment.has_checkpoint = true;
        self.input.consume(consumed);
        self.sent_to_any -= consumed;
        self.released = self.output.len();
        self.is_streaming = false;

        checkpoint.cursor.clone_into(&mut self.cursor);
        if checkpoint.replaces_preamble {
            self.preamble = Vec::new();
        }
        self.preamble.extend(std::mem::take(&mut attachment.preamble_change));
        self.awaits_pushes = checkpoint.awaits_pushes;
        self.floor = checkpoint.floor;
        self.may_have_run &= !checkpoint.is_settled;
        match checkpoint.demand {
            Demand::Nothing => {}
            Demand::Confirmation => FrameKind::Confirmation.put(&[], out),
            Demand::Batch => attachment.batch_bytes = PAYLOAD_BYTES_MAX,
            Demand::SmallBatch => attachment.batch_bytes = SMALL_BATCH_BYTES,
        }
        let awaits_application = attachment.batch_bytes > 0 && attachment.sent == self.input.len();
        if checkpoint.has_advanced || awaits_application {
            self.is_blocked = checkpoint.has_advanced && checkpoint.demand == Demand::Nothing;
            self.tried_terms.clear();
            self.is_paused = false;
            self.has_lost_leader = false;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
