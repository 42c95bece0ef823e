//! The links of `apexkv proxy`. `src/connection/attachment/` has the rules.
//!
//! | file | contents |
//! |---|---|
//! | `status` | a status link, which tells the proxy who leads |
//! | `resume` | the start of an attachment: the preamble, the fence, and the search in the log |
//! | `rounds` | decodes and answers the input |
//! | `preamble`, `records` | keeps the proxy's copy of a connection's state current; its format |

mod preamble;
mod records;
mod resume;
mod rounds;
mod status;

use crate::connection::attachment::cursor::Cursor;
use crate::connection::attachment::frames::{FrameKind, Greeting, SMALL_PAYLOAD_BYTES};
use crate::connection::attachment::framing::Framing;
use crate::connection::attachment::registry::OpenAttachment;
use crate::connection::attachment::{Attachment, Exit};
use crate::connection::client::ConnectedClient;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::Flow;
use crate::connection::proxy_input::ProxyInput;
use crate::dispatch::pipeline::Scope;
use crate::protocols::resp::legacy_relay::Remote;
use crate::protocols::resp::proxied::rounds::ProxiedClient;
use crate::protocols::resp::state::RespState;
use crate::service::cluster::node_view::RedisPersona;
use crate::service::fault::Fault;
use crate::service::replies::reply_queue::Closed;
use crate::storage::files::feature::Feature;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

#[cfg(any(test, fuzzing))]
pub(crate) use records::fuzz as fuzz_preamble;
pub(super) use rounds::RespProtocol;

/// Serves the rest of a connection that has begun with a proxy's opening.
pub(super) fn serve(
    protocol: &mut dyn RespProtocol,
    client: &mut ConnectedClient,
    wire: &mut ReceiveBuffer,
) -> Result<Flow, Closed> {
    if client.session.replies.next_slot() > 0 {
        client.reply(protocol.state().format(), Fault::from("only `apexkv proxy` sends this command, as its first"));
        return Ok(Flow::Continue);
    }
    let mut input = wire.sibling();
    let mut frames = ProxyInput::new(wire).map_err(|_| Closed)?;
    let Some((greeting, cursor)) = read_greeting(&mut frames, client, &mut input).map_err(|_| Closed)? else {
        protocol.state().registration = None;
        frames.wire.transport().is_status_link.store(true, Relaxed);
        return status::serve(client, frames.wire.socket());
    };
    let own = attach(protocol.state(), client, frames.wire, &greeting, cursor)?;
    let node = Arc::clone(&client.host.node);
    let resp_node = Arc::clone(&protocol.state().node);
    resp_node.attachments.enter(&own, Instant::now() + node.shared.limits.request_timeout)?;
    let Err(exit) = run(protocol, client, frames, input, &greeting);
    own.framing.detach();
    let ended = send_end(client, exit);
    if ended.is_err() {
        own.replies.close();
    }
    // PUBLISH and CLIENT LIST must not count the connection twice.
    protocol.state().subscriptions = None;
    protocol.state().registration = None;
    resp_node.attachments.leave(&own, || node.serving() == greeting.term);
    ended.map(|()| Flow::Close)
}

/// Returns `None` for a status link.
fn read_greeting(
    frames: &mut ProxyInput<'_>,
    client: &ConnectedClient,
    input: &mut ReceiveBuffer,
) -> Result<Option<(Greeting, Cursor)>, Exit> {
    match frames.next_header(client, input)? {
        (FrameKind::StatusRequest, 0) => Ok(None),
        (FrameKind::Greeting, length @ ..=SMALL_PAYLOAD_BYTES) => {
            frames.read_payload(client, length, input, 0)?;
            let greeting = Greeting::read(input.bytes())?;
            input.consume(length);
            let cursor = Cursor::decode(&greeting.cursor)?;
            Ok(Some((greeting, cursor)))
        }
        _ => Err(Exit::MALFORMED),
    }
}

/// Turns the connection into an attachment. Fails unless this node serves in the greeting's cluster and term.
fn attach(
    state: &mut RespState,
    client: &mut ConnectedClient,
    wire: &ReceiveBuffer,
    greeting: &Greeting,
    cursor: Cursor,
) -> Result<OpenAttachment, Closed> {
    let framing = Arc::new(Framing::new(Arc::clone(&client.host.node), greeting.term));
    let has_origins = || Feature::Origins.is_available_at(client.node().level());
    if !framing.is_current() || status::cluster_of(&client.host) != Some(greeting.cluster) || !has_origins() {
        return Err(Closed);
    }
    let replies = Arc::clone(&client.session.replies);
    replies.with(|slots| {
        slots.holds_messages = true;
        wire.transport().framing.get_or_init(|| Arc::clone(&framing));
        framing.add_frames(|out| FrameKind::Welcome.put(&[], out));
    });
    client.pipeline.scope = Scope::Forwarded(greeting.term);
    client.pipeline.term = greeting.term;
    let first_id = client.attachment.insert(Box::new(Attachment::new(Arc::clone(&framing), greeting, cursor))).first_id;

    state.is_proxied = true;
    // A cluster library would learn the addresses of the nodes, and leave the proxy.
    state.persona = RedisPersona { is_always_master: true, is_cluster: false };
    state.remote = Remote::new(false);
    if let Some(registration) = &state.registration {
        registration.record.details.lock().proxy = Some(greeting.proxy.clone());
    }
    Ok(OpenAttachment { first_id, framing, replies })
}

fn run(
    protocol: &mut dyn RespProtocol,
    client: &mut ConnectedClient,
    mut frames: ProxyInput<'_>,
    mut input: ReceiveBuffer,
    greeting: &Greeting,
) -> Result<Infallible, Exit> {
    let resumed = resume::run(protocol.state(), client, &mut frames, &mut input, greeting)?;
    client.attached().0.framing.note_resumed();
    ProxiedClient::new(protocol, client, frames, resumed, &greeting.proxy).serve(&mut input)
}

fn send_end(client: &mut ConnectedClient, exit: Exit) -> Result<(), Closed> {
    let (kind, reason) = match exit {
        Exit::Detach => return Err(Closed),
        Exit::Quit => (FrameKind::Quit, ""),
        Exit::End(reason) => (FrameKind::End, reason),
    };
    let (attachment, pipeline) = client.attached();
    attachment.send_frames(pipeline, |out| kind.put(reason.as_bytes(), out))
}
