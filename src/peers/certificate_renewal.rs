//! Presents a renewed certificate to the other members. They recognise a certificate without a node URI only after seeing it on a peer link
//! (`net/tls/pins`), and open links keep the certificate that they were opened with.

use crate::peers::dialer::Dialer;
use crate::peers::shared::Shared;
use crate::peers::wire::handshake::LinkClass;
use crate::raft::NodeId;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;

/// Tracks which members have not seen this node's current certificate.
pub(crate) struct Announcer {
    /// The current certificate, if it has no node URI.
    certificate: Option<CertificateDer<'static>>,
    pending: Vec<NodeId>,
}

impl Announcer {
    /// Must be called before the first link is opened.
    pub(crate) fn new(shared: &Shared) -> Announcer {
        Announcer { certificate: shared.endpoint.certificate_without_uri(), pending: Vec::new() }
    }

    /// Does a handshake with each live member that has not seen the certificate. It uses a repair connection, which has no other effect if
    /// no request follows.
    pub(crate) fn announce(&mut self, shared: &Arc<Shared>) {
        let (certificate, roll) = (shared.endpoint.certificate_without_uri(), shared.roll());
        if certificate.is_some() && certificate != self.certificate {
            self.pending = roll.members().map(|member| member.number).filter(|number| *number != shared.own).collect();
        }
        self.certificate = certificate;
        self.pending.retain(|peer| {
            let Some(member) = roll.member(*peer) else { return false };
            let dialer = Dialer { shared: Arc::clone(shared), peer: *peer, id: member.id.clone() };
            let greeted = shared.registry.alive(*peer) && dialer.dial(LinkClass::Repair, &shared.asking).is_ok();
            // Closes the connection.
            shared.asking.lock().take();
            !greeted
        });
    }
}
