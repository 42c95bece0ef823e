//! The send queue of a link. Senders never block. Everything that is queued during one write goes out with the next, so
//! many clients share a system call. Large frames, and all frames while the link is congested, are sent round-robin by
//! lane.

use crate::forward::frames::{CHUNK_BYTES, ChunkHeader, FrameKind};
use crate::service::memory::Share;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

/// The writer takes about this many bytes at a time.
const WRITE_BYTES: usize = 256 << 10;
/// After a write of several frames, a link counts as busy for this many writes.
const BUSY_WRITES: u32 = 4;
/// How often the writer of a busy link yields before a write.
const YIELDS_MAX: u32 = 3;

#[derive(Default)]
pub(super) struct Outbox {
    /// The share to which the frames in the lanes are charged.
    share: Option<Share>,
    state: Mutex<OutboxState>,
    changed: Condvar,
}

#[derive(Default)]
struct OutboxState {
    /// Encoded chunks.
    ready: Vec<u8>,
    lanes: HashMap<u64, Lane>,
    turns: VecDeque<u64>,
    /// The bytes in all lanes.
    bytes: usize,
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
    pub(super) fn counted_in(share: Share) -> Outbox {
        Outbox { share: Some(share), ..Outbox::default() }
    }

    fn count(&self, before: usize, now: usize) {
        if let Some(share) = &self.share {
            share.replace(before, now);
        }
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
            self.count(0, frame_bytes);
        }
        drop(state);
        if must_wake {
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
        self.count(bytes, 0);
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
                ChunkHeader { kind: FrameKind::Ping, lane: 0, frame_bytes: 0 }.write(&[], &mut state.ready);
            }
        }
        state.is_writing = true;
        OutboxState::gather(&mut state);
        out.clear();
        std::mem::swap(out, &mut state.ready);
        let before = state.bytes;
        state.take_turns(out);
        self.count(before, state.bytes);
        !state.is_closed
    }

    /// Whether everything has been written to the socket, or the link is closed.
    pub(super) fn is_flushed(&self) -> bool {
        let state = self.state.lock();
        state.is_closed || state.is_empty() && !state.is_writing
    }

    pub(super) fn close(&self) {
        let before =
            std::mem::replace(&mut *self.state.lock(), OutboxState { is_closed: true, ..OutboxState::default() });
        self.count(before.bytes, 0);
        self.changed.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }
}

#[cfg(test)]
mod tests;
