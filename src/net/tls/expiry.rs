//! When a node's certificate and its CA expire. rustls ignores the end of a CA, so the nodes keep working after it.
//! Clients that use OpenSSL or Go refuse every node from then on.

use apexkv_client::tls::provider;
use parking_lot::Mutex;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// This long before a certificate expires, the log starts to warn once a day and the status reports it.
pub(crate) const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 3600);
pub(crate) const CA_REMEDY: &str = "Renew or replace the CA, and give its certificate to all nodes and clients";

/// Holds `None` without TLS.
pub(crate) type PublishedExpiry = Arc<Mutex<Option<Expiry>>>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    /// The end of the node's certificate; `None` if the other nodes refuse the certificate already.
    pub(crate) node: Option<SystemTime>,
    /// See [`ca_end`].
    pub(crate) ca: Option<SystemTime>,
}

impl Expiry {
    /// Returns the earlier end in seconds of Unix time, or 1 for a refused certificate.
    pub(super) fn gauge(self) -> u64 {
        let Some(node) = self.node else { return 1 };
        let earlier = self.ca.map_or(node, |ca| ca.min(node));
        earlier.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().max(1)
    }
}

/// Returns the end of the longest-lived CA that verifies `chain`. During a change of the CA, a bundle has several.
pub(super) fn ca_end(authorities: &[CertificateDer<'static>], chain: &[CertificateDer<'static>]) -> Option<SystemTime> {
    authorities.iter().filter(|ca| verify(ca, chain).is_ok()).filter_map(not_after).max()
}

/// Returns the rest of a sentence whose subject is the CA, if the CA's end calls for a warning.
pub(crate) fn describe_ca_end(end: SystemTime, now: SystemTime) -> Option<&'static str> {
    if end <= now {
        Some("has expired, so most clients refuse this node")
    } else if end < now + EXPIRY_WARNING {
        Some("expires within 14 days, and most clients will then refuse this node")
    } else {
        None
    }
}

fn verify(ca: &CertificateDer<'static>, chain: &[CertificateDer<'static>]) -> Result<(), rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots.add(ca.clone())?;
    let leaf = ParsedCertificate::try_from(&chain[0])?;
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &chain[1..], UnixTime::now(), algorithms)
}

fn not_after(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let seconds = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0);
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}
