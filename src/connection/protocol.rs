//! The trait that a protocol implements. **A protocol only decodes and encodes**: it turns bytes into requests, each
//! with the [`ReplyFormat`] of its reply, and keeps the state of its connection. It decides neither where a request
//! runs nor when its reply is sent.

use crate::connection::client::{ConnectedClient, Forwarding, Host};
use crate::connection::input::ReceiveBuffer;
use crate::connection::socket::ClientSocket;
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::Request;
use crate::runtime::metrics::Metrics;
use crate::service::budgets::memory::Share;
use crate::service::cluster::node_view::NodeView;
use crate::service::fault::Fault;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::service::users::caller::Caller;
use std::time::Duration;

/// The result of decoding the start of the received bytes. Each `usize` is the number of bytes consumed.
#[derive(Debug)]
pub(crate) enum Decoded<'a> {
    Request(Request<'a>, usize),
    /// A *local request*: one that changes the connection, or waits on this node. [`Protocol::run_local`] is called
    /// after all earlier requests are dispatched, and before any later one is decoded.
    Local(usize),
    /// These bytes mean nothing, and get no reply.
    Skip(usize),
    Incomplete {
        /// The size of the request as far as it is known. Never above the limits.
        bytes: usize,
        /// The request will be refused for its size. Only its id is still needed, and the wait for that is short.
        is_oversized: bool,
    },
    /// The last reply: the connection is closed after it.
    Last(ReplyFormat, Reply<'static>, usize),
}

/// What a protocol may access while it decodes.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) shared: &'a SharedState,
    pub(crate) cluster: &'a dyn NodeView,
    pub(crate) metrics: &'a Metrics,
    pub(crate) users: &'a Users,
    pub(crate) caller: &'a Caller,
    pub(crate) session_memory: &'a Share,
    /// Whether the client's requests will run on another node, which may know users that this one does not.
    pub(crate) is_remote: bool,
    /// `None` without a socket.
    pub(crate) host: Option<&'a Host>,
    /// The feature level as far as this node knows it.
    pub(crate) level: u32,
    /// This node's applied state; `None` until its log has been recovered.
    pub(crate) values: Option<&'a Values>,
}

impl<'a> Context<'a> {
    #[inline]
    pub(crate) fn of(client: &'a ConnectedClient) -> Context<'a> {
        let node = client.node();
        Context {
            shared: &node.shared,
            cluster: node.outlet.cluster.as_ref(),
            metrics: &node.outlet.metrics,
            users: &node.users,
            caller: &client.session.caller,
            session_memory: &node.outlet.memory.session,
            is_remote: client.is_remote(),
            host: Some(&client.host),
            level: node.level(),
            values: node.attached.get().map(|attached| &attached.values),
        }
    }
}

/// What happens to a connection after a local request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    Continue,
    /// The connection is closed after all replies are sent.
    Close,
}

/// What a client does between its requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Activity {
    #[default]
    None,
    /// It has subscriptions or watches.
    Listening,
    /// It is between WATCH or MULTI, and EXEC.
    Transaction,
}

pub(crate) trait Protocol {
    /// Decodes the first request in `input`. After [`Decoded::Incomplete`], the next call gets the same bytes followed
    /// by more.
    fn decode<'a>(&mut self, input: &'a [u8], context: &Context<'_>) -> Decoded<'a>;

    /// Carries out the request for which `decode` has returned [`Decoded::Local`]. `input` has the bytes after it.
    fn run_local(&mut self, client: &mut ConnectedClient, input: &mut ReceiveBuffer) -> Result<Flow, Closed>;

    /// Called before the requests that were decoded together are dispatched.
    fn before_requests(&mut self, _client: &mut ConnectedClient) {}

    /// Called after that, and after each local request.
    fn after_requests(&mut self, _client: &mut ConnectedClient) -> Result<(), Closed> {
        Ok(())
    }

    /// Returns the format for an error reply to the incomplete request at the start of `input`.
    fn format_of(&self, input: &[u8]) -> ReplyFormat;

    /// Looks at the first request of a connection, without any effect.
    fn peek_first(&self, _input: &[u8]) -> FirstRequest {
        FirstRequest::Other
    }

    /// Returns the error for a client that gets no connection slot.
    fn no_slot(&self, connections_max: usize) -> Fault {
        Fault::overload(format!("this node has its maximum of {connections_max} connections"))
    }

    /// Returns the initial scope of the connection.
    fn scope(&self) -> Scope;

    fn forwarding(&mut self) -> &mut dyn Forwarding;

    fn activity(&self) -> Activity;

    /// Whether the connection must close, because its login no longer works. Called after each receive.
    fn is_revoked(&mut self, _client: &mut ConnectedClient) -> Result<bool, Closed> {
        Ok(false)
    }

    /// Asks the client of a draining node to change connections, if it understands that. Returns whether it was asked.
    fn ask_to_move(&mut self, _client: &mut ConnectedClient) -> Result<bool, Closed> {
        Ok(false)
    }

    /// Returns how often [`Protocol::poll`] must be called, if at all. A connection that is polled never counts as
    /// idle.
    fn poll_interval(&self) -> Option<Duration> {
        None
    }

    fn poll(&mut self, _client: &ConnectedClient) {}

    /// Called before each receive, which blocks for at most `timeout`. A protocol that sends messages unasked does so
    /// here, until `socket` has input. Returns false if the timeout has passed or the client's bell has rung.
    fn wait_for_input(
        &mut self,
        _: &ConnectedClient,
        _socket: &ClientSocket,
        _timeout: Option<Duration>,
    ) -> Result<bool, Closed> {
        Ok(true)
    }

    /// Frees what can be recreated. Called when the client has been idle for a while.
    fn shrink(&mut self) {}

    /// Returns the bytes to send after the last reply when the connection is closed gracefully.
    fn trailer(&self) -> &'static [u8] {
        &[]
    }
}

/// See [`Protocol::peek_first`].
pub(crate) enum FirstRequest {
    Incomplete,
    Login { name: String, secret: Vec<u8> },
    Other,
}
