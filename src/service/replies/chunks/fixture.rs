//! Large replies for unit tests.

use super::{NextChunk, ReplyChunks, Streamer};
use crate::runtime::promise::Waker;
use crate::service::budgets::memory::ClientMemory;
use crate::service::session::SharedState;
use std::collections::VecDeque;
use std::sync::{Arc, mpsc};

pub(crate) fn streamer() -> Streamer {
    let excess = SharedState::default().excess_memory(&ClientMemory::new(1 << 30).output);
    Streamer { on_damage: Arc::new(|error| panic!("{error}")), is_short: Arc::new(|| false), excess }
}

/// Waits for all chunks.
pub(crate) fn collect(mut chunks: Box<dyn ReplyChunks>) -> Vec<u8> {
    let (sender, wakeups) = mpsc::channel();
    // The last wake-up may come after its chunk was taken.
    let wake: Waker = Arc::new(move || _ = sender.send(()));
    let mut bytes = Vec::new();
    while chunks.remaining() > 0 {
        match chunks.poll(&wake) {
            NextChunk::Ready(chunk) => bytes.extend_from_slice(&chunk),
            NextChunk::Pending => wakeups.recv().expect("the waker exists"),
            NextChunk::Failed => panic!("the reply has failed"),
        }
    }
    bytes
}

/// Returns a reply of these chunks. It fails at an empty one.
pub(crate) fn scripted(chunks: &[&'static str]) -> Box<dyn ReplyChunks> {
    Box::new(ScriptedChunks(chunks.iter().copied().collect()))
}

struct ScriptedChunks(VecDeque<&'static str>);

impl ReplyChunks for ScriptedChunks {
    fn remaining(&self) -> usize {
        self.0.iter().map(|chunk| chunk.len()).sum()
    }

    fn memory(&self) -> usize {
        1
    }

    fn poll(&mut self, _: &Waker) -> NextChunk {
        match self.0.pop_front().expect("a chunk remains") {
            "" => NextChunk::Failed,
            chunk => NextChunk::Ready(chunk.into()),
        }
    }
}
