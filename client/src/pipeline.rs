//! Pipelining: sends many requests on one connection before reading the first response. For load generators, bulk
//! loading and tests. A pipeline talks to one node and neither follows redirects nor retries, so the caller must handle
//! every status.

use crate::connection::{Connection, Response, SendError};
use crate::protocol::{Command, encode_request};
use std::io;
#[cfg(not(windows))]
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Instant;

/// Buffers requests, sends them together, and returns their responses in order.
///
/// ```
/// # let node = apexkv_client::testing::MemoryNode::start()?;
/// # let leader = node.endpoint();
/// use apexkv_client::{Connection, Pipeline, protocol::{Command, Status}};
/// use std::time::{Duration, Instant};
///
/// let deadline = Instant::now() + Duration::from_secs(5);
/// let mut pipeline = Pipeline::new(Connection::open(&leader, Duration::from_millis(250), deadline)?);
/// for number in 0..100 {
///     pipeline.push(Command::Set, format!("key_{number}").as_bytes(), &[b"value"]);
/// }
/// pipeline.flush(deadline)?;
/// while pipeline.outstanding() > 0 {
///     assert_eq!(pipeline.receive(deadline)?.status, Status::Ok);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Pipeline {
    connection: Connection,
    output: Vec<u8>,
    outstanding: usize,
}

impl Pipeline {
    /// Creates a pipeline. The connection must have no outstanding requests.
    pub fn new(connection: Connection) -> Pipeline {
        Pipeline { connection, output: Vec::new(), outstanding: 0 }
    }

    /// The endpoint of the node.
    pub fn endpoint(&self) -> &str {
        self.connection.endpoint()
    }

    /// Queues a plain request for the next flush. The parts of `value` are concatenated.
    pub fn push(&mut self, command: Command, key: &[u8], value: &[&[u8]]) {
        encode_request(&mut self.output, command, key, value);
        self.outstanding += 1;
    }

    /// Like [`Pipeline::push`], for an encoded request. `frame` must be exactly one request.
    pub fn push_frame(&mut self, frame: &[u8]) {
        self.output.extend_from_slice(frame);
        self.outstanding += 1;
    }

    /// Sends the buffered requests. After an error the pipeline must be dropped, and it is unknown which requests
    /// arrived.
    pub fn flush(&mut self, deadline: Instant) -> Result<(), SendError> {
        if self.output.is_empty() {
            return Ok(());
        }
        let sent = self.connection.send(&self.output, deadline);
        self.output.clear();
        sent
    }

    /// Waits for the response to the oldest outstanding request. Call it at most [`Pipeline::outstanding`] times after
    /// a flush. After an error the pipeline must be dropped.
    pub fn receive(&mut self, deadline: Instant) -> io::Result<Response<'_>> {
        let response = self.connection.receive(deadline)?;
        self.outstanding = self.outstanding.saturating_sub(1);
        Ok(response)
    }

    /// Whether [`Pipeline::receive`] returns without waiting.
    pub fn has_response(&self) -> bool {
        self.connection.has_response()
    }

    /// Returns the number of requests whose response has not been received yet.
    pub fn outstanding(&self) -> usize {
        self.outstanding
    }
}

/// The socket, for waiting with `poll`. A response may already be in the pipeline's buffer: see
/// [`Pipeline::has_response`].
#[cfg(not(windows))]
impl AsFd for Pipeline {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.as_fd()
    }
}
