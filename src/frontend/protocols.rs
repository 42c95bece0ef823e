//! The list of protocols. On the client port, the first byte of a connection tells which one its client speaks. The
//! etcd API has its own port, because the first byte of HTTP could also begin a Redis command.

use crate::connection::client::Host;
use crate::connection::protocol::Protocol;
use crate::dispatch::field_sweep;
use crate::error::Result;
use crate::forward::inbound::DecodeBatch;
use crate::net::connection_limit::NO_SLOT;
use crate::net::tls::HANDSHAKE_BYTE;
use crate::protocols::etcd;
use crate::protocols::native::{self, Native};
use crate::protocols::resp::{self, Resp};
use crate::runtime::threads::StoppableThread;
use crate::service::cluster::node_view::{RedisPersona, SentinelPort};
use crate::service::replies::values::Values;
use crate::service::session::ClientSession;
use std::sync::Arc;

/// Only the requests of Redis clients are forwarded in batches.
pub(super) const DECODE_FORWARDED: DecodeBatch = resp::decode_forwarded;
/// The maximum number of bytes that [`refusal`] needs.
pub(super) const HEAD_BYTES: usize = native::HEADER_WITH_ID;

/// The kind of listener at which a connection has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listener {
    Client,
    Etcd,
}

/// The settings of the protocols.
#[derive(Clone, Debug)]
pub(crate) struct Protocols {
    resp: resp::RespOptions,
}

impl Protocols {
    pub(crate) fn new(sentinel: Option<SentinelPort>, persona: RedisPersona) -> Protocols {
        Protocols { resp: resp::RespOptions::new(sentinel, persona) }
    }

    /// Whether the receipt of a delivered item has yet to be removed. After a stop, that item would be delivered again.
    pub(super) fn has_pending_removals(&self) -> bool {
        !self.resp.removals().is_empty()
    }

    /// See [`Choose`](crate::connection::receive::Choose).
    pub(super) fn choose(&self, first: Option<u8>, session: &ClientSession) -> Option<Box<dyn Protocol>> {
        match first {
            Some(first) if resp::begins_redis(first) => Some(Box::new(Resp::connect(session, &self.resp))),
            // The Sentinel port may be open to clients that must not reach any key.
            Some(_) if self.resp.sentinel_at(session.addresses).is_some() => None,
            _ => Some(Box::<Native>::default()),
        }
    }
}

/// For the input of a proxied connection. Only Redis clients use the proxy.
pub(crate) fn begins_with_blocking_pop(input: &[u8]) -> bool {
    resp::begins_with_blocking_pop(input)
}

/// The threads that redeliver popped items and expire fields, which only Redis clients have. Dropping them stops them.
pub(super) struct Sweepers {
    _redelivery: StoppableThread,
    _fields: StoppableThread,
}

impl Sweepers {
    pub(super) fn start(host: &Arc<Host>, values: &Values, protocols: &Protocols) -> Result<Sweepers> {
        Ok(Sweepers {
            _redelivery: resp::start_redelivery(Arc::clone(host), values.clone(), protocols.resp.removals())?,
            _fields: field_sweep::start(Arc::clone(&host.node), values.clone())?,
        })
    }
}

/// Returns the error for a client that gets no connection slot, or `None` while `head` is too short to tell its
/// protocol. A TLS client gets nothing: plaintext would confuse it, and a handshake is too expensive for a refusal.
pub(super) fn refusal(listener: Listener, head: &[u8], connections_max: usize) -> Option<Vec<u8>> {
    let first = *head.first()?;
    if first == HANDSHAKE_BYTE {
        Some(Vec::new())
    } else if listener == Listener::Etcd {
        let text = format!(
            "this node has its maximum of {connections_max} connections: use fewer, or raise --max-connections"
        );
        etcd::refusal(head, &text)
    } else if resp::begins_redis(first) {
        Some(NO_SLOT.to_vec())
    } else {
        native::refusal(head, connections_max)
    }
}
