//! The send queue of a link. Senders never block. Everything that is queued during one write goes out with the next, so
//! many clients share a system call. Large frames, and all frames while the link is congested, are sent round-robin by
//! lane.

use crate::forward::frames::{CHUNK_BYTES, ChunkHeader, FrameKind, SUBSCRIPTIONS_LANE};
use crate::net::stream::Stream;
use crate::service::budgets::memory::ClientMemory;
use crate::service::budgets::message_holders::MessageHolder;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The writer takes about this many bytes at a time.
const WRITE_BYTES: usize = 256 << 10;
/// After a write of several frames, a link counts as busy for this many writes.
const BUSY_WRITES: u32 = 4;
/// How often the writer of a busy link yields before a write.
const YIELDS_MAX: u32 = 3;
/// The memory of a queued message besides its bytes.
const FRAME_OVERHEAD: usize = 64;
const PING: ChunkHeader = ChunkHeader { kind: FrameKind::Ping, lane: 0, frame_bytes: 0 };

#[derive(Default)]
pub(super) struct Outbox {
    /// The lane of the subscriptions is charged to the message share, and the others to the output share.
    memory: Option<ClientMemory>,
    state: Mutex<OutboxState>,
    changed: Condvar,
}

#[derive(Default)]
struct OutboxState {
    /// Set while the link runs.
    stream: Option<Arc<Stream>>,
    /// Encoded chunks.
    ready: Vec<u8>,
    lanes: HashMap<u64, Lane>,
    turns: VecDeque<u64>,
    /// The bytes in all lanes.
    bytes: usize,
    /// What the two shares are charged with.
    charged_output: usize,
    charged_messages: usize,
    /// How many frames are in `ready`.
    frames: usize,
    /// For how many more writes the link counts as busy.
    busy_for: u32,
    is_writing: bool,
    is_closed: bool,
}

#[derive(Default)]
struct Lane {
    frames: VecDeque<(FrameKind, Vec<u8>)>,
    /// How much of the first frame has been taken.
    taken: usize,
    bytes: usize,
}

impl Lane {
    /// Replaces each run of messages by [`FrameKind::Lost`], and returns their bytes. The very first message stays: it
    /// may be partly sent, or be the one from which the other node learns of this leader.
    fn drop_messages(&mut self) -> usize {
        let mut dropped = 0;
        let mut has_kept_one = false;
        for (kind, frame) in std::mem::take(&mut self.frames) {
            if kind != FrameKind::Message || !has_kept_one {
                has_kept_one |= kind == FrameKind::Message;
                self.frames.push_back((kind, frame));
                continue;
            }
            dropped += frame.len();
            if self.frames.back().is_some_and(|(last, _)| *last != FrameKind::Lost) {
                self.frames.push_back((FrameKind::Lost, Vec::new()));
            }
        }
        self.bytes -= dropped;
        dropped
    }
}

impl OutboxState {
    fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.turns.is_empty()
    }

    /// On a busy link, yields so that runnable threads can add their frames first. The OS scheduler favours the writer
    /// because it sleeps often, so both ends would otherwise make one system call per frame. A single client is never
    /// delayed here.
    fn gather(state: &mut MutexGuard<'_, OutboxState>) {
        let yields = if state.busy_for > 0 { YIELDS_MAX } else { 0 };
        for _ in 0..yields {
            let before = state.frames;
            MutexGuard::unlocked(state, std::thread::yield_now);
            if state.frames == before {
                break;
            }
        }
        state.busy_for = if state.frames > 1 { BUSY_WRITES } else { state.busy_for.saturating_sub(1) };
        state.frames = 0;
    }

    /// Moves chunks from the lanes to `out`, round-robin.
    fn take_turns(&mut self, out: &mut Vec<u8>) {
        let limit = out.len() + WRITE_BYTES;
        while out.len() < limit
            && let Some(id) = self.turns.pop_front()
        {
            let lane = self.lanes.get_mut(&id).expect("a lane with a turn has frames");
            let (kind, frame) = &lane.frames[0];
            let chunk = &frame[lane.taken..frame.len().min(lane.taken + CHUNK_BYTES)];
            ChunkHeader { kind: *kind, lane: id, frame_bytes: frame.len() }.write(&[chunk], out);
            lane.taken += chunk.len();
            lane.bytes -= chunk.len();
            self.bytes -= chunk.len();
            if lane.taken == frame.len() {
                lane.taken = 0;
                lane.frames.pop_front();
            }
            if lane.frames.is_empty() {
                self.lanes.remove(&id);
            } else {
                self.turns.push_back(id);
            }
        }
    }
}

impl Outbox {
    pub(super) fn counted_in(memory: &ClientMemory) -> Arc<Outbox> {
        let outbox = Arc::new(Outbox { memory: Some(memory.clone()), ..Outbox::default() });
        memory.message_holders.add(&outbox);
        outbox
    }

    /// Updates the shares after a change of the lanes.
    fn charge(&self, state: &mut OutboxState) {
        let Some(memory) = &self.memory else { return };
        let lane = state.lanes.get(&SUBSCRIPTIONS_LANE);
        let output = state.bytes - lane.map_or(0, |lane| lane.bytes);
        let messages = lane.map_or(0, |lane| lane.bytes + lane.frames.len() * FRAME_OVERHEAD);
        memory.output.replace(state.charged_output, output);
        memory.message.replace(state.charged_messages, messages);
        state.charged_output = output;
        state.charged_messages = messages;
    }

    /// Queues a frame that consists of these parts. Returns false if the link is closed; the frame was then certainly
    /// not sent.
    pub(super) fn send(&self, kind: FrameKind, lane: u64, parts: &[&[u8]]) -> bool {
        let frame_bytes = parts.iter().map(|part| part.len()).sum();
        // A large frame is copied outside the lock.
        let large = (frame_bytes > CHUNK_BYTES).then(|| parts.concat());
        let mut state = self.state.lock();
        if state.is_closed {
            return false;
        }
        let must_wake = state.is_empty() && !state.is_writing;
        if large.is_none()
            && state.ready.len() < WRITE_BYTES
            && (state.turns.is_empty() || !state.lanes.contains_key(&lane))
        {
            ChunkHeader { kind, lane, frame_bytes }.write(parts, &mut state.ready);
            state.frames += 1;
        } else {
            if !state.lanes.contains_key(&lane) {
                state.turns.push_back(lane);
            }
            let queue = state.lanes.entry(lane).or_default();
            // Skip an empty frame if the same one is already at the end of the lane.
            if frame_bytes > 0 || queue.frames.back().is_none_or(|(last, _)| *last != kind) {
                queue.frames.push_back((kind, large.unwrap_or_else(|| parts.concat())));
            }
            queue.bytes += frame_bytes;
            state.bytes += frame_bytes;
            self.charge(&mut state);
        }
        drop(state);
        if must_wake {
            self.changed.notify_all();
        }
        true
    }

    pub(super) fn open(&self, stream: &Arc<Stream>) {
        self.state.lock().stream = Some(Arc::clone(stream));
    }

    /// Like [`Outbox::send`], for a small frame that gains nothing from waiting for others. On an idle link the caller
    /// writes it, which saves a thread switch.
    pub(super) fn send_at_once(&self, kind: FrameKind, lane: u64, parts: &[&[u8]]) -> bool {
        let mut state = self.state.lock();
        let is_idle = state.is_empty() && !state.is_writing;
        let OutboxState { stream, ready, .. } = &mut *state;
        let Some(stream) = stream.as_ref().filter(|_| is_idle) else {
            drop(state);
            return self.send(kind, lane, parts);
        };
        ChunkHeader { kind, lane, frame_bytes: parts.iter().map(|part| part.len()).sum() }.write(parts, ready);
        // The writer will meet the same error, and end the link.
        let (taken, is_sent) = stream.offer(ready).unwrap_or_default();
        ready.drain(..taken);
        if !is_sent {
            // TLS may have taken all bytes, and sends them with the next ones.
            PING.write(&[], ready);
            self.changed.notify_all();
        }
        true
    }

    /// Drops the batch of a lane unless its last chunk has been sent, and returns whether it did. This keeps later
    /// batches from overtaking it. The other node discards the chunks that it has received at the next
    /// [`FrameKind::Cancel`].
    pub(super) fn withdraw(&self, lane: u64) -> bool {
        let mut state = self.state.lock();
        let bytes = match state.lanes.get(&lane) {
            Some(queue) if queue.frames[0].0 == FrameKind::Batch => queue.bytes,
            _ => return false,
        };
        state.lanes.remove(&lane);
        state.turns.retain(|id| *id != lane);
        state.bytes -= bytes;
        self.charge(&mut state);
        true
    }

    /// Returns the bytes that are queued in a lane.
    pub(super) fn backlog(&self, lane: u64) -> usize {
        self.state.lock().lanes.get(&lane).map_or(0, |lane| lane.bytes)
    }

    /// Replaces `out` with the next bytes to write, or with a ping after `idle`. Returns false if the link is closed.
    /// Only for the writer.
    pub(super) fn take(&self, out: &mut Vec<u8>, idle: Duration) -> bool {
        let deadline = Instant::now() + idle;
        let mut state = self.state.lock();
        state.is_writing = false;
        while state.is_empty() && !state.is_closed {
            if self.changed.wait_until(&mut state, deadline).timed_out() {
                PING.write(&[], &mut state.ready);
            }
        }
        state.is_writing = true;
        OutboxState::gather(&mut state);
        out.clear();
        std::mem::swap(out, &mut state.ready);
        state.take_turns(out);
        self.charge(&mut state);
        !state.is_closed
    }

    /// Whether everything has been written to the socket, or the link is closed.
    pub(super) fn is_flushed(&self) -> bool {
        let state = self.state.lock();
        state.is_closed || state.is_empty() && !state.is_writing
    }

    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.lanes.clear();
        state.bytes = 0;
        self.charge(&mut state);
        *state = OutboxState { is_closed: true, ..OutboxState::default() };
        self.changed.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }
}

impl MessageHolder for Outbox {
    fn message_bytes(self: Arc<Self>) -> usize {
        self.state.lock().charged_messages
    }

    fn drop_messages(self: Arc<Self>) {
        let mut state = self.state.lock();
        let dropped = state.lanes.get_mut(&SUBSCRIPTIONS_LANE).map_or(0, Lane::drop_messages);
        state.bytes -= dropped;
        self.charge(&mut state);
    }
}

#[cfg(test)]
mod tests;
