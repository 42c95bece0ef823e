//! The two threads of a forwarding link: the calling thread reads, and a second thread writes. A link times out only if
//! it makes no progress.

use crate::forward::frames::{CHUNK_BYTES, ChunkHeader, FrameKind, HEADER_BYTES, PROGRESS_LANE};
use crate::forward::outbox::Outbox;
use crate::net::stream::Stream;
use crate::runtime::grants::account::Grant;
use crate::runtime::grants::step::FREE_STEP_BYTES;
use crate::runtime::memory::Claim;
use crate::runtime::threads::{join_thread, spawn};
use crate::service::budgets::input_budget::InputBudget;
use crate::service::replies::flusher::timespec;
use crate::storage::files::fields::Malformed;
use rustix::event::{PollFd, PollFlags, poll};
use std::borrow::Cow;
use std::collections::HashMap;
use std::io::{self, ErrorKind, Read};
use std::net::Shutdown;
use std::sync::Arc;
use std::time::{Duration, Instant};

const PING_EVERY: Duration = Duration::from_millis(500);
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const RECEIVE_BYTES: usize = 4 * (HEADER_BYTES + CHUNK_BYTES);

/// Bytes of the input share, released when this is dropped.
pub(super) struct Reserved(Arc<InputBudget>, usize);

impl Drop for Reserved {
    fn drop(&mut self) {
        self.0.release(self.1);
    }
}

/// A complete frame.
pub(super) struct Frame<'a> {
    pub(super) kind: FrameKind,
    pub(super) lane: u64,
    /// `None` for a batch that was dropped for lack of memory.
    pub(super) payload: Option<Cow<'a, [u8]>>,
    pub(super) reserved: Option<Reserved>,
}

/// Handles the frames of a link, on its reader thread.
pub(super) trait FrameHandler {
    fn frame(&mut self, frame: Frame<'_>) -> Result<(), Malformed>;

    /// Called when all frames received so far have been handled.
    fn caught_up(&mut self) {}

    /// How long the other node may send nothing.
    fn silence_max(&self) -> Duration {
        STALL_TIMEOUT
    }
}

/// Runs a link until it closes, and returns the cause. Batches of several chunks are charged to `input`.
pub(super) fn run(
    stream: &Arc<Stream>,
    outbox: &Arc<Outbox>,
    input: &Arc<InputBudget>,
    handler: &mut dyn FrameHandler,
) -> io::Error {
    outbox.open(stream);
    let writing = Arc::clone(stream);
    let frames = Arc::clone(outbox);
    let writer = spawn("forward-writer", move || {
        let failure = write(&writing, &frames).err();
        // Wakes the reader. Ignore errors: the link may already be closed.
        let _ = writing.shutdown(Shutdown::Both);
        failure
    });
    let cause = match &writer {
        Ok(_) => read(stream, input, handler).expect_err("a link ends only with a cause"),
        Err(error) => io::Error::other(error.to_string()),
    };
    outbox.close();
    let _ = stream.shutdown(Shutdown::Both);
    match writer.ok().and_then(join_thread) {
        Some(failure) if failure.kind() == ErrorKind::TimedOut => failure,
        _ => cause,
    }
}

fn write(stream: &Stream, outbox: &Outbox) -> io::Result<()> {
    let mut bytes = Vec::new();
    while outbox.take(&mut bytes, PING_EVERY) {
        let mut rest = &bytes[..];
        let mut blocked_since = None;
        // Never block in a write: with TLS, that would hold the lock that the reader needs.
        while let (taken, false) = stream.offer(rest)? {
            rest = &rest[taken..];
            if taken > 0 {
                blocked_since = None;
            }
            let since = blocked_since.get_or_insert_with(Instant::now);
            if since.elapsed() > STALL_TIMEOUT {
                return Err(io::Error::new(
                    ErrorKind::TimedOut,
                    format!("the other node read nothing for {STALL_TIMEOUT:?}"),
                ));
            }
            // Ignore errors: the next write reports them.
            let _ = poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&timespec(PING_EVERY)));
        }
    }
    Ok(())
}

/// A frame of which some chunks have arrived.
struct Partial {
    header: ChunkHeader,
    received: usize,
    payload: Option<Vec<u8>>,
    reserved: Option<Reserved>,
    grant: Option<Grant>,
}

impl Partial {
    /// Begins a frame. A batch gets no payload unless `input` and the memory have room for it.
    fn new(header: ChunkHeader, input: &Arc<InputBudget>) -> Partial {
        let mut reserved = None;
        let mut grant = None;
        if header.kind == FrameKind::Batch {
            // No request runs without a second copy, and the thread that decodes calls cannot wait for one.
            grant = Grant::try_take(Claim::Input, 2 * header.frame_bytes).ok();
            if grant.is_none() || !input.try_reserve(header.frame_bytes) {
                return Partial { header, received: 0, payload: None, reserved: None, grant: None };
            }
            reserved = Some(Reserved(Arc::clone(input), header.frame_bytes));
        }
        Partial { header, received: 0, payload: Some(Vec::with_capacity(header.frame_bytes)), reserved, grant }
    }
}

fn read(mut stream: &Stream, input: &Arc<InputBudget>, handler: &mut dyn FrameHandler) -> io::Result<()> {
    stream.socket().set_read_timeout(Some(2 * PING_EVERY))?;
    let mut silence = Duration::ZERO;
    let mut buffer = vec![0; RECEIVE_BYTES];
    let mut filled = 0;
    let mut partials = HashMap::new();
    let malformed = |Malformed(reason)| io::Error::new(ErrorKind::InvalidData, reason);
    loop {
        filled += match stream.read(&mut buffer[filled..]) {
            Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "the link was closed")),
            Ok(count) => count,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                silence += 2 * PING_EVERY;
                if silence < handler.silence_max() {
                    continue;
                }
                return Err(io::Error::new(
                    ErrorKind::TimedOut,
                    format!("the other node sent nothing for {silence:?}"),
                ));
            }
            Err(error) => return Err(error),
        };
        silence = Duration::ZERO;
        let mut used = 0;
        while let Some((header, chunk)) = ChunkHeader::read(&buffer[used..filled]).map_err(malformed)? {
            used += HEADER_BYTES + chunk.len();
            if let Some(frame) = assemble(&mut partials, header, chunk, input).map_err(malformed)? {
                handler.frame(frame).map_err(malformed)?;
            }
        }
        buffer.copy_within(used..filled, 0);
        filled -= used;
        handler.caught_up();
    }
}

/// Adds a chunk, and returns the frame if that is now complete.
fn assemble<'a>(
    partials: &mut HashMap<u64, Partial>,
    header: ChunkHeader,
    chunk: &'a [u8],
    input: &Arc<InputBudget>,
) -> Result<Option<Frame<'a>>, Malformed> {
    let ChunkHeader { kind, lane, frame_bytes } = header;
    if kind == FrameKind::Cancel {
        partials.remove(&lane);
    }
    if chunk.len() == frame_bytes {
        if kind == FrameKind::Ping && lane != PROGRESS_LANE {
            return Ok(None);
        }
        let is_kept = kind == FrameKind::Batch && frame_bytes > FREE_STEP_BYTES;
        let has_room =
            !is_kept || Grant::try_take(Claim::Input, frame_bytes).map(|mut grant| grant.spend(frame_bytes)).is_ok();
        return Ok(Some(Frame { kind, lane, payload: has_room.then(|| chunk.into()), reserved: None }));
    }
    let partial = partials.entry(lane).or_insert_with(|| Partial::new(header, input));
    partial.received += chunk.len();
    if partial.header != header || partial.received > frame_bytes {
        return Err(Malformed(format!("a chunk of {header:?} does not continue {:?}", partial.header)));
    }
    if let Some(payload) = &mut partial.payload {
        payload.extend_from_slice(chunk);
    }
    if let Some(grant) = &mut partial.grant {
        grant.spend(chunk.len());
    }
    let complete = if partial.received == frame_bytes { partials.remove(&lane) } else { None };
    Ok(complete.map(|Partial { payload, reserved, .. }| Frame {
        kind,
        lane,
        payload: payload.map(Cow::Owned),
        reserved,
    }))
}
