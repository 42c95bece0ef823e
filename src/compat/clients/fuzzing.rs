//! Runs the path from received bytes to records without a socket. Only for fuzzing.

use crate::compat::clients::limits::ClientLimits;
use crate::connection::protocol::{Context, Protocol};
use crate::connection::receive::{Pause, decode};
use crate::dispatch::write::{WriteBatch, WriteNumbers};
use crate::keyspace::command::flags::BLIND;
use crate::protocols::native::Native;
use crate::protocols::resp::{Resp, RespOptions};
use crate::runtime::metrics::Metrics;
use crate::service::cluster::node_view::NodeView;
use crate::service::users::caller::Caller;

/// The result of decoding some bytes of the native protocol.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Walked {
    /// Bytes of complete frames.
    pub consumed: usize,
    /// Size of the first frame that was not consumed, as far as it is known; 0 after a fault.
    pub frame_bytes: usize,
    /// How many frames were complete.
    pub frames: usize,
    /// The connection would be closed.
    pub fault: bool,
    /// The maximum bytes of records in one batch.
    pub records_max: usize,
}

/// Decodes `bytes` as a connection's thread does, and passes the unsealed records of each batch to `inspect`.
#[doc(hidden)]
pub fn walk_requests(
    bytes: &[u8],
    limits: &ClientLimits,
    view: &dyn NodeView,
    inspect: &mut dyn FnMut(&[u8]),
) -> Walked {
    with_context(limits, view, |context| {
        let mut protocol = Native::default();
        let mut walked = Walked::default();
        loop {
            let (frames, used, pause) =
                decode_and_encode(&mut protocol, &bytes[walked.consumed..], context, &mut |records| {
                    walked.records_max = walked.records_max.max(records.len());
                    inspect(records);
                });
            walked.consumed += used;
            walked.frames += frames;
            match pause {
                Pause::Full | Pause::Local => {
                    assert!(used > 0, "decoding pauses without a frame at {}", walked.consumed)
                }
                Pause::Incomplete { bytes, .. } => return Walked { frame_bytes: bytes, ..walked },
                Pause::Last(..) => return Walked { fault: true, ..walked },
            }
        }
    })
}

/// The result of decoding some bytes of the Redis protocol.
#[doc(hidden)]
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// Bytes of complete requests.
    pub consumed: usize,
    /// How many requests were complete.
    pub requests: usize,
    /// The connection would be closed.
    pub ended: bool,
    /// The unsealed records of all writes.
    pub records: Vec<u8>,
}

/// Decodes `bytes` as if they arrived on a Redis connection, `step` bytes at a time.
#[doc(hidden)]
pub fn hear_redis(bytes: &[u8], step: usize, limits: &ClientLimits, view: &dyn NodeView) -> Heard {
    with_context(limits, view, |context| {
        let connect = || Resp::new(0, None, &RespOptions::default());
        let mut protocol = connect();
        let mut heard = Heard::default();
        let mut arrived = 0_usize;
        while arrived < bytes.len() {
            arrived = arrived.saturating_add(step.max(1)).min(bytes.len());
            loop {
                let input = &bytes[heard.consumed..arrived];
                let (requests, used, pause) = decode_and_encode(&mut protocol, input, context, &mut |records| {
                    heard.records.extend_from_slice(records)
                });
                heard.consumed += used;
                heard.requests += requests;
                match pause {
                    Pause::Last(..) => return Heard { ended: true, ..heard },
                    Pause::Incomplete { bytes, .. } => {
                        assert!(bytes > input.len() - used, "a complete request of {bytes} bytes is left");
                        break;
                    }
                    // A local request needs a socket to run, so skip it and continue with a fresh connection state.
                    Pause::Local => protocol = connect(),
                    Pause::Full => {}
                }
                assert!(used > 0, "decoding pauses without a request at {}", heard.consumed);
            }
        }
        heard
    })
}

fn with_context<T>(limits: &ClientLimits, cluster: &dyn NodeView, act: impl FnOnce(&Context<'_>) -> T) -> T {
    act(&Context {
        shared: &limits.shared(),
        cluster,
        metrics: &Metrics::default(),
        users: &limits.users,
        caller: &Caller::default(),
        session_memory: &limits.memory().session,
        is_remote: false,
        host: None,
        level: 2,
        values: None,
    })
}

/// Decodes the next requests, and encodes the writes among them that read nothing. Returns the number of requests, and
/// of their bytes.
fn decode_and_encode(
    protocol: &mut dyn Protocol,
    input: &[u8],
    context: &Context<'_>,
    inspect: &mut dyn FnMut(&[u8]),
) -> (usize, usize, Pause) {
    let (requests, used, pause) = decode(protocol, input, context);
    let access = context.caller.access();
    let mut rest = &requests[..];
    while let Some(write) = rest.iter().position(|request| request.has(BLIND)) {
        let taken = match WriteBatch::build(context.shared, 1, &rest[write..], &access, WriteNumbers::None) {
            Ok(batch) => {
                inspect(&batch.records);
                batch.requests.len()
            }
            Err(_) => 1,
        };
        rest = &rest[write + taken..];
    }
    // These pauses follow a request that is not among the others.
    let count = if matches!(pause, Pause::Local | Pause::Last(..)) { requests.len() + 1 } else { requests.len() };
    (count, used, pause)
}
