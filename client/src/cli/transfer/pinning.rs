//! Accepts a server's self-signed certificate if `--from-cacert` holds that very certificate, as redis-cli does.
//!
//! OpenSSL marks such a certificate as a CA, and often gives it no host name. Neither matters, because the handshake
//! proves that the server has the key of a certificate that the user has named.

use apexkv_client::tls;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct PinningVerifier {
    pub(super) pinned: Vec<CertificateDer<'static>>,
    pub(super) standard: Arc<WebPkiServerVerifier>,
}

/// Whether a certificate needs another as its root, as the leaf in a bundle does.
fn has_other_issuer(certificate: &CertificateDer<'_>, name: &ServerName<'_>, now: UnixTime) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates([certificate.clone()]);
    let Ok(alone) = WebPkiServerVerifier::builder_with_provider(roots.into(), tls::provider()).build() else {
        return true;
    };
    let verdict = alone.verify_server_cert(certificate, &[], name, &[], now);
    matches!(verdict, Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)))
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.standard.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // The mark of a CA is reported as `Other`, after the dates have been checked.
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::NotValidForNameContext { .. },
            )) if self.pinned.iter().any(|pinned| pinned == certificate)
                && !has_other_issuer(certificate, name, now) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}
