//! What the transport and the services know of each other. Everything here runs on the connection's thread, which serves all calls of the
//! connection, so nothing here may block.

use super::status::Status;
use crate::runtime::wake::Wake;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

/// The methods that are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
    Compact,
    Watch,
    LeaseGrant,
    LeaseRevoke,
    LeaseKeepAlive,
    LeaseTimeToLive,
    LeaseLeases,
    MemberList,
    Status,
    Alarm,
    Authenticate,
}

/// What a connection tells about its client.
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// The user that its certificate names.
    pub(crate) certified: Option<String>,
    /// Whether secrets may travel over this connection.
    pub(crate) may_send_secrets: bool,
    /// Makes the connection's thread poll its calls.
    pub(crate) wake: Arc<Wake>,
}

/// The headers of a call.
pub(crate) struct Head {
    pub(crate) method: Method,
    /// From `grpc-timeout`.
    pub(crate) deadline: Option<Instant>,
    /// From `token` or `authorization`. It is as sensitive as a secret.
    pub(crate) token: Option<Vec<u8>>,
    /// From `hasleader`: the client prefers an error to waiting for a leader.
    pub(crate) requires_leader: bool,
}

/// Answers the calls of one connection.
pub(crate) trait Service {
    /// Starts a call. Its requests follow.
    fn open(&mut self, head: Head) -> Result<Box<dyn Call>, Status>;

    /// Sends on what the calls have queued since the last time. The transport calls it before it sleeps, so that calls which arrived
    /// together travel together.
    fn flush(&mut self);

    /// The body of `GET /version`.
    fn version(&self) -> String;

    /// Whether `GET /health` succeeds, or why not.
    fn health(&self) -> Result<(), String>;
}

/// One call, unary or streaming. Dropping it abandons the replies.
pub(crate) trait Call {
    /// Whether it can take another request. If not, the client gets no window.
    fn wants_request(&self) -> bool;

    /// Takes a request, as protobuf.
    fn receive(&mut self, message: Vec<u8>);

    /// The client has sent its last request.
    fn end_requests(&mut self);

    /// Returns what to send next. It is called only while the stream has no unsent reply, after each request and each wake-up, until it
    /// returns something else than a message.
    fn poll(&mut self, now: Instant) -> Step;

    /// The client has gone. Returns whether work for this call is still under way: then the call counts against the connection's limit, and
    /// is asked again after each wake-up.
    fn cancel(&mut self) -> bool;
}

/// The result of [`Call::poll`].
pub(crate) enum Step {
    /// Nothing to send. Poll again after a wake-up or a request, and at this time at the latest.
    Pending(Option<Instant>),
    Message(Message),
    /// The call is over.
    End(Status),
}

/// A reply, as protobuf.
pub(crate) struct Message {
    pub(crate) bytes: Vec<u8>,
    /// Its share of a memory budget. The transport drops it once the bytes are sent.
    pub(crate) reservation: Option<Box<dyn Send>>,
}
