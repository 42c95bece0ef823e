//! Encodes confirmed replies on the request's thread, and passes them to the client as fast as it reads.

use crate::dispatch::pipeline::Pipeline;
use crate::replica::event::Slot as SlotId;
use crate::replica::outcome::Outcome;
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step;
use crate::runtime::memory::{Claim, exceeds_reply_buffer, reply_buffer};
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::Wait;
use crate::service::replies::streamed::{Streamed, is_read_slowly};
use crate::service::replies::values::Values;
use crate::storage::index::state::Located;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Replies are passed to the queue once they pass this size. Larger replies are passed in chunks of this size.
const CHUNK_BYTES: usize = 64 << 10;
/// A reply that has waited for so long may keep so many replaced pieces that the history has dropped. No budget counts
/// these pieces.
const HELD_PIECES_MAX: usize = 1_000;
const PIECES_HOLD_MAX: Duration = Duration::from_secs(10);

/// Fills reserved slots, in order.
pub(super) struct Emitter<'a> {
    pipeline: &'a mut Pipeline,
    values: &'a Values,
    /// Complete slots that have not been passed to the queue yet, and their bytes.
    complete: Vec<(SlotId, Encoded)>,
    bytes: usize,
    current: Encoded,
    /// Strings in pieces that later replies will read, each with its slot and the time of its lookup.
    waiting_heads: VecDeque<(SlotId, Instant, Located)>,
}

impl<'a> Emitter<'a> {
    pub(super) fn new(pipeline: &'a mut Pipeline, values: &'a Values) -> Emitter<'a> {
        Emitter {
            pipeline,
            values,
            complete: Vec::new(),
            bytes: 0,
            current: Encoded::default(),
            waiting_heads: VecDeque::new(),
        }
    }

    /// Announces the values that the caller holds for a later slot. Slots must come in order.
    pub(super) fn expect(&mut self, slot: SlotId, outcome: &Outcome, now: Instant) {
        let heads = outcome.values().filter(|value| value.is_pieced());
        self.waiting_heads.extend(heads.map(|head| (slot, now, head.clone())));
    }

    fn holds_pieces_too_long(&self) -> bool {
        // Each piece may keep a file.
        let allowed = if self.pipeline.node.shared.stall_limits().must_unpin_files { 0 } else { HELD_PIECES_MAX };
        self.waiting_heads.iter().any(|(_, since, head)| {
            since.elapsed() > PIECES_HOLD_MAX
                && head.keeps_replaced_pieces(allowed, self.values.store.history().oldest())
        })
    }

    /// Waits for the client if the replies so far are long. It precedes the evaluation of the next reply, which no
    /// grant would cover during the wait.
    pub(super) fn make_room(&mut self, slot: SlotId) -> Result<(), Closed> {
        if exceeds_reply_buffer(self.bytes + self.current.bytes.len(), CHUNK_BYTES) { self.flush(slot) } else { Ok(()) }
    }

    /// Adds a reply to a slot.
    pub(super) fn reply(&mut self, slot: SlotId, format: ReplyFormat, reply: Reply<'_>) -> Result<(), Closed> {
        let streamed = self.current.push_stored(format, &reply, self.values);
        // A head keeps every piece that is replaced later, and the streamed reply only its own.
        drop(reply);
        while self.waiting_heads.pop_front_if(|(waiting, ..)| *waiting <= slot).is_some() {}
        match streamed {
            Some(streamed) => self.stream(slot, streamed),
            None => Ok(()),
        }
    }

    /// Marks a slot as complete.
    pub(super) fn complete(&mut self, slot: SlotId) {
        self.bytes += self.current.bytes.len();
        self.complete.push((slot, std::mem::take(&mut self.current)));
    }

    /// Passes the complete slots to the queue.
    pub(super) fn finish(&mut self) {
        self.pipeline.replies.with(|slots| {
            for (slot, replies) in self.complete.drain(..) {
                slots.fill(slot, replies);
            }
        });
        self.pipeline.note_output();
        self.bytes = 0;
    }

    /// Passes the complete slots and the current partial one to the queue, and waits until the client has read most of
    /// them.
    fn flush(&mut self, slot: SlotId) -> Result<(), Closed> {
        if self.holds_pieces_too_long() {
            self.pipeline
                .replies
                .evict(format_args!("the client read slowly while a string that it had asked for changed"));
            return Err(Closed);
        }
        self.finish();
        self.pipeline.replies.wait(Wait::Front(slot))?;
        self.pipeline.replies.with_progress(|slots| slots.fill_part(slot, std::mem::take(&mut self.current)));
        step::pause();
        self.pipeline.wait_for_client()
    }

    fn stream(&mut self, slot: SlotId, mut streamed: Streamed) -> Result<(), Closed> {
        let node = &self.pipeline.node;
        let streamer = node.shared.streamer(self.values, &node.outlet.memory.output);
        let mut memory = node.outlet.memory.output.reservation();
        memory.resize(streamed.memory());
        let length = streamed.remaining();
        let mut began = Instant::now();
        while streamed.remaining() > 0 {
            self.flush(slot)?;
            if is_read_slowly(length, length - streamed.remaining(), began) && (streamer.is_short)() {
                self.pipeline.replies.evict_slow_reader();
                return Err(Closed);
            }
            let limit = reply_buffer(CHUNK_BYTES);
            let before_wait = Instant::now();
            // Ignore errors: the client may have a part of the reply.
            let _ = step::cover(Claim::Read, streamed.translation_bytes(limit), LASTING_SHORTAGE);
            // The wait for memory does not make the client a slow reader.
            began += before_wait.elapsed();
            if !streamer.copy(&mut streamed, &mut self.current.bytes, limit) {
                self.pipeline.replies.close();
                return Err(Closed);
            }
        }
        Ok(())
    }
}
