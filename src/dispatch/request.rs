//! A decoded request, independent of its protocol.

use crate::executor::inbox::ClientWork;
use crate::keyspace::command::{Call, flags};
use crate::keyspace::multi::{Multi, QueuedCommand};
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use apexkv_client::protocol::Command as Metric;
use std::sync::Arc;

/// What a request asks for.
#[derive(Clone, Debug)]
pub(crate) enum Action<'a> {
    Call(Call<'a>),
    Multi(Arc<Multi>),
    /// The protocol has already answered it, as for PING, HELLO or a malformed request.
    Done(Reply<'static>),
}

impl<'a> Action<'a> {
    /// Returns its command, or those of its transaction.
    pub(crate) fn calls(&self) -> impl Iterator<Item = &Call<'a>> {
        let single = if let Action::Call(call) = self { Some(call) } else { None };
        let queued = if let Action::Multi(multi) = self { &multi.commands[..] } else { &[] };
        single.into_iter().chain(queued.iter().filter_map(|queued| match queued {
            QueuedCommand::Call(call) => Some::<&Call<'a>>(call),
            QueuedCommand::Answered(..) => None,
        }))
    }
}

/// A decoded request. It may borrow the receive buffer.
#[derive(Clone, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) action: Action<'a>,
    pub(crate) format: ReplyFormat,
    pub(crate) timeout_ms: u32,
}

impl<'a> Request<'a> {
    pub(crate) fn call(&self) -> Option<&Call<'a>> {
        if let Action::Call(call) = &self.action { Some(call) } else { None }
    }

    pub(crate) fn done(&self) -> Option<&Reply<'static>> {
        if let Action::Done(reply) = &self.action { Some(reply) } else { None }
    }

    /// Whether it calls a command with these flags.
    pub(crate) fn has(&self, flags: u16) -> bool {
        self.call().is_some_and(|call| call.command.has(flags))
    }

    /// Whether it may have an effect, so that it must not be sent twice.
    pub(crate) fn writes(&self) -> bool {
        self.action.calls().any(|call| call.command.has(flags::WRITE))
    }

    /// Whether its reply may be the only copy of an item.
    pub(crate) fn takes_items(&self) -> bool {
        self.action.calls().any(|call| {
            matches!(call.command.name, "lpop" | "rpop" | "lmpop" | "spop" | "zpopmin" | "zpopmax" | "zmpop" | "getdel")
                || call.command.has(flags::TAKES)
        })
    }

    pub(crate) fn lacks_script(&self) -> bool {
        match &self.action {
            Action::Call(call) => call.lacks_script(),
            Action::Multi(multi) => multi.lacks_script(),
            Action::Done(_) => false,
        }
    }

    /// Returns its first key, for the log of slow requests.
    pub(crate) fn subject(&self) -> &[u8] {
        self.call().map_or(&[], Call::subject)
    }

    /// Returns the name of the command that the client has sent, for the log of slow requests.
    pub(crate) fn name(&self) -> &'static str {
        match &self.action {
            Action::Call(call) => call.name(),
            Action::Multi(_) => "exec",
            Action::Done(_) => "",
        }
    }

    /// Returns its label in `apexkv_requests_total`, or `None` if the protocol has answered it.
    pub(crate) fn metric(&self) -> Option<Metric> {
        match &self.action {
            Action::Call(call) => Some(call.command.metric),
            Action::Multi(_) => Some(Metric::Update),
            Action::Done(_) => None,
        }
    }

    /// Returns the approximate memory usage of a copy.
    pub(crate) fn memory(&self) -> usize {
        match &self.action {
            Action::Call(call) => call.args.memory(),
            Action::Multi(multi) => multi.memory(),
            Action::Done(reply) => reply.memory(),
        }
    }

    pub(crate) fn to_static(&self) -> Request<'static> {
        let action = match &self.action {
            Action::Call(call) => Action::Call(call.to_static()),
            Action::Multi(multi) => Action::Multi(Arc::clone(multi)),
            Action::Done(reply) => Action::Done(reply.clone()),
        };
        Request { action, format: self.format, timeout_ms: self.timeout_ms }
    }

    /// Returns a copy for the executor.
    pub(super) fn work(&self) -> Option<ClientWork> {
        match &self.action {
            Action::Call(call) => Some(ClientWork::Call(call.to_static())),
            Action::Multi(multi) => Some(ClientWork::Multi(Arc::clone(multi))),
            Action::Done(_) => None,
        }
    }

    /// Appends its reply if the protocol has made one, else `otherwise`.
    pub(crate) fn answer(&self, otherwise: &Reply<'_>, out: &mut Encoded) {
        out.push(self.format, self.done().unwrap_or(otherwise));
    }
}
