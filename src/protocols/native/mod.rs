//! The native protocol, whose wire format is documented in `apexkv-client`. Its clients follow redirects, so nothing is
//! forwarded.
//!
//! | file | contents |
//! |---|---|
//! | `parse` | parses and validates requests |
//! | `commands`, `transaction`, `update` | the commands on keys; TXN; UPDATE |
//! | `admin`, `backup`, `archive` | logins, users and members; backups; continuous backups |
//! | `user_changes` | checks, stores and logs a user's record |
//! | `coordination` | LEASE and SESSION |
//! | `export` | exports as JSON lines |
//! | `encode` | encodes replies |
//! | `watch` | WATCH, and the connections that are dedicated to it |

mod admin;
mod archive;
mod backup;
mod commands;
mod coordination;
mod encode;
mod export;
mod parse;
mod transaction;
mod update;
mod user_changes;
mod watch;

use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{Activity, Context, Decoded, FirstRequest, Flow, Protocol};
use crate::connection::socket::ClientSocket;
use crate::dispatch::blocking::Failure;
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::{Action, Request};
use crate::protocols::native::archive::ArchiveRequest;
use crate::protocols::native::backup::OpenBackup;
use crate::protocols::native::export::{ExportRequest, OpenExport};
use crate::protocols::native::parse::{FrameContent, LocalRequest, Parsed};
use crate::protocols::native::watch::{DEDICATED, WatchConnection};
use crate::runtime::crash;
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::service::bans::RequestLabel;
use crate::service::fault::Fault;
use crate::service::limits::{READ_STEP_BYTES, timeout_ms};
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::audit::Act;
use apexkv_client::user::Need;
use std::time::Duration;

pub(crate) use parse::HEADER_WITH_ID;

/// How often a connection checks whether its backup was abandoned, or frees the buffers of its watches.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// A local request that is decoded, and has not run yet.
struct PendingLocal {
    local: LocalRequest,
    format: ReplyFormat,
    timeout_ms: u32,
    fingerprint: u64,
}

/// The state of one connection.
#[derive(Default)]
pub(crate) struct Native {
    pending: Option<PendingLocal>,
    backup: Option<OpenBackup>,
    export: Option<Box<OpenExport>>,
    /// Set once the connection is dedicated to watches.
    watches: Option<WatchConnection>,
    /// See [`admin::member`].
    last_member_request: String,
    has_read_changes: bool,
}

impl Native {
    fn run_pending(&mut self, client: &mut ConnectedClient, pending: PendingLocal) -> Result<Flow, Closed> {
        let PendingLocal { local, format, timeout_ms, .. } = pending;
        if let LocalRequest::Watch(command) = local {
            watch::run(&mut self.watches, client, format, command)?;
            return Ok(Flow::Continue);
        }
        let request = |command| Request { action: admin::call(command), format, timeout_ms };
        if let LocalRequest::Login(candidate) = &local {
            return admin::log_in(client, self, candidate, request(&admin::CHECK_LOGIN));
        }
        if let LocalRequest::PutUser(call, change) = local {
            user_changes::store(client, self, Request { action: Action::Call(*call), format, timeout_ms }, &change)?;
            return Ok(Flow::Continue);
        }
        if let LocalRequest::Coordination(coordination) = local {
            let reply = coordination.run(client, timeout_ms)?;
            client.reply(format, reply.unwrap_or_else(Into::into));
            return Ok(Flow::Continue);
        }
        client.pipeline.wait_for_replies()?;
        let principal = client.session.caller.principal();
        let permissions = client.session.caller.permissions();
        let is_permitted = match local {
            LocalRequest::Export(_) => permissions.include(Need::User),
            LocalRequest::OpenBackup | LocalRequest::BackupPart { .. } => permissions.may_back_up(),
            // It checks them after ReadIndex.
            LocalRequest::Archive(_) => true,
            _ => permissions.include(Need::Admin),
        };
        if !is_permitted {
            client.call(self, request(&admin::DENY), &principal)?;
            return Ok(Flow::Continue);
        }
        let part_bytes = if self.backup.is_some() || self.export.is_some() { READ_STEP_BYTES } else { 0 };
        let _step = Step::begin();
        // Ignore errors: a node has few backups and exports, and a refusal would end one.
        let _ = step::cover(Claim::Buffer, part_bytes, LASTING_SHORTAGE);
        let download = match &local {
            LocalRequest::OpenBackup => Some((Act::Backup, b"all keys and users".to_vec())),
            LocalRequest::Export(ExportRequest::Open { prefix }) => {
                Some((Act::Export, [b"prefix ", &prefix[..]].concat()))
            }
            LocalRequest::Archive(ArchiveRequest::Changes { .. }) if !self.has_read_changes => {
                Some((Act::Archive, b"all changes".to_vec()))
            }
            _ => None,
        };
        let reply = match local {
            LocalRequest::Member(order) => admin::member(client, order, &mut self.last_member_request),
            LocalRequest::Export(request) => export::run(&mut self.export, client, request, timeout_ms)?,
            LocalRequest::OpenBackup => backup::open(&mut self.backup, client, &permissions, timeout_ms)?,
            LocalRequest::BackupPart { id, position } => backup::part(&mut self.backup, id, position),
            LocalRequest::Archive(request) => match request.run(&mut self.backup, client, timeout_ms) {
                Ok(payload) => Ok(Reply::Bytes(payload.into())),
                Err(Failure::Fault(fault)) => Err(fault),
                Err(Failure::Closed) => return Err(Closed),
            },
            LocalRequest::Login(_)
            | LocalRequest::PutUser(..)
            | LocalRequest::Coordination(_)
            | LocalRequest::Watch(_) => {
                unreachable!("these are handled above")
            }
        };
        if let Some((act, detail)) = download.filter(|_| reply.is_ok()) {
            self.has_read_changes |= act == Act::Archive;
            principal.audit(act, detail);
        }
        client.reply(format, reply.unwrap_or_else(Into::into));
        Ok(Flow::Continue)
    }
}

impl Forwarding for Native {}

impl Protocol for Native {
    fn decode<'a>(&mut self, input: &'a [u8], context: &Context<'_>) -> Decoded<'a> {
        let (content, id, bytes, deadline_ms) = match parse::parse(input, context) {
            Parsed::Incomplete { bytes, is_oversized } => return Decoded::Incomplete { bytes, is_oversized },
            Parsed::Fatal(reason) => {
                context.metrics.requests_refused.increment();
                return Decoded::Last(self.format_of(input), Fault::from(reason).into(), 0);
            }
            Parsed::Frame { content, id, bytes, deadline_ms } => (content, id, bytes, deadline_ms),
        };
        let format = encode::format(id);
        let timeout_ms = if deadline_ms > 0 { deadline_ms } else { timeout_ms(context.shared.limits.request_timeout) };
        let action = match content {
            Ok(_) if self.watches.is_some() && !watch::may_follow(input[0]) => {
                context.metrics.requests_refused.increment();
                Action::Done(Fault::from(DEDICATED).into())
            }
            Ok(FrameContent::Action(action)) => action,
            Ok(FrameContent::Local(local)) => {
                let label = RequestLabel { permissions: &context.caller.permissions(), command: parse::FRAME };
                let fingerprint = parse::fingerprint(label, &input[..bytes]);
                let Err(fault) = context.shared.bans.check(label, fingerprint) else {
                    self.pending = Some(PendingLocal { local, format, timeout_ms, fingerprint });
                    return Decoded::Local(bytes);
                };
                Action::Done(fault.into())
            }
            Err(fault) => {
                context.metrics.requests_refused.increment();
                Action::Done(fault.into())
            }
        };
        Decoded::Request(Request { action, format, timeout_ms }, bytes)
    }

    fn run_local(&mut self, client: &mut ConnectedClient, _: &mut ReceiveBuffer) -> Result<Flow, Closed> {
        let pending = self.pending.take().expect("a local request was decoded");
        let fingerprint = pending.fingerprint;
        crash::blaming(&|| fingerprint, || self.run_pending(client, pending))
    }

    fn format_of(&self, input: &[u8]) -> ReplyFormat {
        encode::format(parse::id_so_far(input))
    }

    fn peek_first(&self, input: &[u8]) -> FirstRequest {
        parse::peek_first(input)
    }

    fn no_slot(&self, connections_max: usize) -> Fault {
        no_slot(connections_max)
    }

    fn scope(&self) -> Scope {
        Scope::Redirected
    }

    fn forwarding(&mut self) -> &mut dyn Forwarding {
        self
    }

    fn activity(&self) -> Activity {
        let has_watches = self.watches.as_ref().is_some_and(WatchConnection::has_watches);
        if has_watches { Activity::Listening } else { Activity::None }
    }

    fn poll_interval(&self) -> Option<Duration> {
        let has_watches = self.activity() == Activity::Listening;
        (self.backup.is_some() || self.export.is_some() || has_watches).then_some(POLL_INTERVAL)
    }

    fn wait_for_input(
        &mut self,
        client: &ConnectedClient,
        socket: &ClientSocket,
        timeout: Option<Duration>,
    ) -> Result<bool, Closed> {
        match &mut self.watches {
            Some(watches) => watches.send_until_input(client, socket, timeout),
            None => Ok(true),
        }
    }

    fn poll(&mut self, _: &ConnectedClient) {
        self.backup.take_if(|backup| backup.stream.is_abandoned());
        self.export.take_if(|export| export.is_abandoned());
    }
}

/// Returns the error for a connection over the connection limit that starts with `head`, or `None` while `head` is too
/// short.
pub(crate) fn refusal(head: &[u8], connections_max: usize) -> Option<Vec<u8>> {
    parse::is_answerable(head)
        .then(|| encode::format(parse::id_so_far(head)).to_bytes(&no_slot(connections_max).into()))
}

fn no_slot(connections_max: usize) -> Fault {
    Fault::overload(format!(
        "this node has no free connection slot for this address (--max-connections {connections_max}); try again later"
    ))
}
