//! This node's identity and dialing settings, used alike while it joins a cluster, repairs its log, and runs.

use crate::net::sockets::Timing;
use crate::net::stream::Stream;
use crate::net::tls::uris::ShownUris;
use crate::net::tls::{Tls, names};
use crate::peers::wire::handshake::{
    CONTINUES_TRANSFERS, Hello, LinkClass, OFFERS_FORWARDING, ORDERS_POPS, SUPPORTS_LEVEL_2, SUPPORTS_LEVEL_3,
    SUPPORTS_LEVEL_4, TAKES_CLIENT_DEADLINES, TAKES_CRASH_REPORTS, TAKES_CURSORS, TAKES_SNAPSHOT_OFFERS, bare_hello,
};
use crate::raft::NodeId;
use crate::storage::files::identity::Identity;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How this node presents itself to other nodes, and how it reaches them.
#[derive(Clone)]
pub(crate) struct LocalEndpoint {
    /// The value of `--id`.
    pub(crate) id: String,
    pub(crate) identity: Identity,
    /// The address at which other nodes reach this one.
    pub(crate) address: String,
    /// The address at which clients reach this one.
    pub(crate) client_address: String,
    /// Address overrides from `--dial`, by node id.
    pub(crate) dial: BTreeMap<String, String>,
    pub(crate) timing: Timing,
    /// `None` if TLS is not configured.
    pub(crate) tls: Option<Arc<Tls>>,
}

impl LocalEndpoint {
    /// Returns this node's hello without the fields about its cluster and log.
    pub(crate) fn hello(&self, link: LinkClass) -> Hello {
        let address = if self.address == self.id { String::new() } else { self.address.clone() };
        Hello {
            address,
            features: SUPPORTS_LEVEL_2
                | SUPPORTS_LEVEL_3
                | SUPPORTS_LEVEL_4
                | OFFERS_FORWARDING
                | TAKES_CURSORS
                | ORDERS_POPS
                | CONTINUES_TRANSFERS
                | TAKES_CRASH_REPORTS
                | TAKES_SNAPSHOT_OFFERS
                | TAKES_CLIENT_DEADLINES,
            ..bare_hello(&self.id, &self.client_address, self.identity, Vec::new(), link)
        }
    }

    pub(crate) fn certificate(&self) -> Option<CertificateDer<'static>> {
        self.tls.as_ref().map(|tls| tls.certificate())
    }

    fn has_uri(&self) -> bool {
        self.certificate().is_some_and(|certificate| names::names_node(&certificate, &self.id))
    }

    /// Whether the node `id` at the other end of `stream` may join without an admin's approval. With TLS its
    /// certificate must have the node URI, because the CA may also issue certificates to other services.
    pub(crate) fn may_join_by_itself(&self, stream: &Stream, id: &str) -> bool {
        self.tls.is_none() || stream.names_node(id)
    }

    pub(crate) fn shown_uris(&self) -> Option<&ShownUris> {
        self.tls.as_ref()?.uris.get()
    }

    /// Checks that the other end of `stream` shows the member's URI, if the member ever did. This must come before a
    /// hello or welcome, which reveals this node's uuid. A plain connection passes, because `--tls-mode` has allowed it.
    pub(crate) fn check_member(&self, stream: &Stream, member: NodeId, id: &str) -> Result<(), String> {
        let Some(uris) = self.shown_uris() else { return Ok(()) };
        let Some(certificate) = stream.certificate() else { return Ok(()) };
        if id == self.id && self.has_uri() {
            return uris.require_uri(id, &certificate);
        }
        uris.check(member.0, id, &certificate)
    }

    /// Checks a dialer that claims to have become a member while this node was away. Its only proof is knowing this
    /// node's uuid, which a process at a dead member's address may learn. So if this node's certificate has a node
    /// URI, the dialer's must have one too. The error is the text of the refusal.
    pub(crate) fn check_unknown_member(&self, stream: &Stream, id: &str) -> Result<(), String> {
        if stream.certificate().is_none() || stream.names_node(id) || !self.has_uri() {
            return Ok(());
        }
        Err(format!(
            "{} does not know {} as a member, and its certificate lacks the URI {}; if it was added while this node \
             was away, have its certificate issued with that URI, or start another member that knows it",
            self.id,
            id.escape_debug(),
            names::node_uri(id)
        ))
    }

    /// See [`Stream::dial`].
    pub(crate) fn connect(
        &self,
        address: &str,
        id: &str,
        begin: impl Fn(&Arc<Stream>) -> Result<(), String>,
    ) -> Result<Arc<Stream>, String> {
        Stream::dial(address, id, self.tls.as_ref(), &self.timing, begin)
    }
}

/// Tries each address of a node in turn. If all fail, returns the first error.
pub(crate) fn try_addresses<T>(
    addresses: &[String],
    mut dial: impl FnMut(&str) -> Result<T, String>,
) -> Result<T, String> {
    let mut failure = None;
    for address in addresses {
        match dial(address) {
            Err(reason) => failure = failure.or(Some(reason)),
            opened => return opened,
        }
    }
    Err(failure.unwrap_or_else(|| "it is no longer a member".to_owned()))
}
