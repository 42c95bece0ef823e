//! The certificates that members have presented on authenticated peer links. Nothing in a certificate without a node
//! URI says that it belongs to a node, and another service on the same host may have one with the same names. So the
//! client port recognises it by its exact bytes.

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;

/// Certificates kept per member. During a renewal, handshakes with the old and the new one overlap.
const PINS_PER_MEMBER: usize = 2;

/// The newest certificates of each member, by its number.
#[derive(Debug, Default)]
pub(crate) struct Pins(Mutex<BTreeMap<u32, Vec<CertificateDer<'static>>>>);

impl Pins {
    /// Pins the certificate of a connection on which a member has proved its identity.
    pub(crate) fn add(&self, member: u32, certificate: CertificateDer<'static>) {
        let mut pins = self.0.lock();
        let kept = pins.entry(member).or_default();
        kept.retain(|known| *known != certificate);
        kept.insert(0, certificate);
        kept.truncate(PINS_PER_MEMBER);
    }

    /// Forgets the nodes that have left the cluster.
    pub(crate) fn retain(&self, is_member: impl Fn(u32) -> bool) {
        self.0.lock().retain(|member, _| is_member(*member));
    }

    pub(crate) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.0.lock().values().flatten().any(|known| known == certificate)
    }
}

#[cfg(test)]
mod tests;
