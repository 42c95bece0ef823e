//! Presents a renewed certificate to the other members. Only on a peer link do they learn of a certificate without a
//! node URI (`net/tls/pins`), or of a new URI (`net/tls/uris`), and open links keep the certificate that they were
//! opened with.

use crate::peers::dialer::Dialer;
use crate::peers::shared::PeerContext;
use crate::peers::wire::handshake::LinkClass;
use crate::raft::NodeId;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;

/// Tracks which members have not seen this node's current certificate.
pub(crate) struct CertificateAnnouncer {
    /// The current certificate; `None` without TLS.
    certificate: Option<CertificateDer<'static>>,
    pending: Vec<NodeId>,
}

impl CertificateAnnouncer {
    /// Must be called before the first link is opened.
    pub(crate) fn new(shared: &PeerContext) -> CertificateAnnouncer {
        CertificateAnnouncer { certificate: shared.endpoint.certificate(), pending: Vec::new() }
    }

    /// Does a handshake with each live member that has not seen the certificate. It uses a repair connection, which has
    /// no other effect if no request follows.
    pub(crate) fn announce(&mut self, shared: &Arc<PeerContext>) {
        let certificate = shared.endpoint.certificate();
        let known_members = shared.known_members();
        if certificate != self.certificate {
            self.pending =
                known_members.members().map(|member| member.number).filter(|number| *number != shared.own).collect();
        }
        self.certificate = certificate;
        for peer in std::mem::take(&mut self.pending) {
            let Some(member) = known_members.member(peer) else { continue };
            let dialer = Dialer { shared: Arc::clone(shared), peer, id: member.id.clone() };
            if !shared.registry.alive(peer) || dialer.dial(LinkClass::Repair, &shared.probe_socket).is_err() {
                self.pending.push(peer);
            }
            // Closes the connection.
            *shared.probe_socket.lock() = None;
        }
    }
}
