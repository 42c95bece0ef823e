//! The private key of a CA. rcgen reads only PKCS#8, but kubeadm and cfssl write PKCS#1 or SEC 1. So rustls signs.

use crate::error::{Error, Result};
use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey, SubjectPublicKeyInfo};
use rustls::SignatureScheme;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::Signer;
use std::fmt::Display;

/// The scheme for each type of key, as rcgen chooses it.
const SCHEMES: [SignatureScheme; 4] = [
    SignatureScheme::ECDSA_NISTP256_SHA256,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::ED25519,
    SignatureScheme::RSA_PKCS1_SHA256,
];

pub(super) struct CaKey {
    signer: Box<dyn Signer>,
    public: SubjectPublicKeyInfo,
}

fn unusable(cause: impl Display) -> Error {
    Error::Config(format!(
        "not the private key of a CA: {cause}; it must be unencrypted PEM, of type ECDSA P-256 or P-384, Ed25519, or \
         RSA with 2048 to 4096 bits"
    ))
}

impl CaKey {
    pub(super) fn from_pem(pem: &str) -> Result<CaKey> {
        let der = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(unusable)?;
        let key = rustls::crypto::ring::sign::any_supported_type(&der).map_err(unusable)?;
        let (signer, public) =
            key.choose_scheme(&SCHEMES).zip(key.public_key()).ok_or_else(|| unusable("it cannot sign"))?;
        Ok(CaKey { signer, public: SubjectPublicKeyInfo::from_der(&public).map_err(unusable)? })
    }

    pub(super) fn belongs_to(&self, certificate: &CertificateDer<'_>) -> bool {
        let parsed = x509_parser::parse_x509_certificate(certificate);
        parsed.is_ok_and(|(_, parsed)| *parsed.public_key().subject_public_key.data == *self.der_bytes())
    }
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        self.public.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.public.algorithm()
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> std::result::Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
