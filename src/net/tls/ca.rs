//! Creates a cluster's certificate authority (CA), and issues certificates for nodes and users.

use crate::error::{Error, Result};
use crate::net::tls::ca_key::CaKey;
use crate::net::tls::names::{host_of, node_uri, user_uri};
use apexkv_client::text::hex;
use rcgen::PKCS_ECDSA_P256_SHA256;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData, SanType,
};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long a CA certificate is valid.
pub const AUTHORITY_TIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// How long the certificate of a node or user is valid.
pub const CERTIFICATE_TIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// A CA with its private key.
pub struct CertificateAuthority(Issuer<'static, CaKey>);

/// A certificate and its key, both as PEM.
#[derive(Debug)]
pub struct Signed {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl CertificateAuthority {
    /// Creates a CA and its self-signed certificate.
    pub fn create() -> Result<(CertificateAuthority, Signed)> {
        let key = new_key()?;
        let params = ca_params(&key)?;
        let signed = Signed { certificate: params.self_signed(&key).map_err(failed)?.pem(), key: key.serialize_pem() };
        Ok((CertificateAuthority::of_key(&signed.key)?, signed))
    }

    /// Loads a CA that [`CertificateAuthority::create`] has made from its private key.
    pub fn of_key(pem: &str) -> Result<CertificateAuthority> {
        let key = CaKey::from_pem(pem)?;
        Ok(CertificateAuthority(Issuer::new(ca_params(&key)?, key)))
    }

    /// Loads any CA from its private key and its certificate, which is one of `certificates`.
    pub(crate) fn of_key_among(pem: &str, certificates: &[CertificateDer<'_>]) -> Result<CertificateAuthority> {
        let key = CaKey::from_pem(pem)?;
        let certificate = certificates.iter().find(|certificate| key.belongs_to(certificate));
        let certificate = certificate.ok_or_else(|| {
            Error::Config("it is not the key of the CA's certificate; restore both, or use another --dir".to_owned())
        })?;
        Ok(CertificateAuthority(Issuer::from_ca_cert_der(certificate, key).map_err(failed)?))
    }

    /// Issues a certificate for the node `id`, valid until `expires_at`. `others` are further host names and addresses
    /// under which clients reach the node. The loopback names are always included, for health checks and forwarded
    /// ports. They do not identify a node: peers go by the URI.
    pub fn sign_node(&self, id: &str, others: &[String], expires_at: SystemTime) -> Result<Signed> {
        let hosts: BTreeSet<&str> = [host_of(id), "localhost", "127.0.0.1", "::1"]
            .into_iter()
            .chain(others.iter().map(String::as_str))
            .collect();
        let mut params =
            CertificateParams::new(hosts.into_iter().map(str::to_owned).collect::<Vec<_>>()).map_err(failed)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, id, node_uri(id), expires_at)
    }

    /// Issues a certificate for a user, valid until `expires_at`.
    pub fn sign_user(&self, name: &str, expires_at: SystemTime) -> Result<Signed> {
        let mut params = CertificateParams::new(Vec::new()).map_err(failed)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, name, user_uri(name), expires_at)
    }

    fn sign(&self, mut params: CertificateParams, name: &str, uri: String, expires_at: SystemTime) -> Result<Signed> {
        params.distinguished_name.push(DnType::CommonName, name);
        params.subject_alt_names.push(SanType::URI(uri.try_into().map_err(failed)?));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        set_validity(&mut params, expires_at);
        let key = new_key()?;
        let certificate = params.signed_by(&key, &self.0).map_err(failed)?;
        Ok(Signed { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

/// Generates an ECDSA P-256 key: of the key types that every TLS implementation supports, it has the cheapest
/// handshake.
fn new_key() -> Result<KeyPair> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)
}

/// Returns the CA's own certificate parameters. The name is derived from the key, so the key alone is enough for
/// signing. It also differs between CAs, so that clients can report an unknown CA as such.
fn ca_params(key: &impl PublicKeyData) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(Vec::new()).map_err(failed)?;
    let fingerprint = hex(&params.key_identifier(key)[..4]);
    params.distinguished_name.push(DnType::CommonName, format!("ApexKV authority {fingerprint}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, SystemTime::now() + AUTHORITY_TIME);
    Ok(params)
}

/// Sets the validity period. It starts a day early, to tolerate clock skew.
fn set_validity(params: &mut CertificateParams, expires_at: SystemTime) {
    let date = |time: SystemTime| {
        rcgen::date_time_ymd(1970, 1, 1) + time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
    };
    params.not_before = date(expires_at.min(SystemTime::now()) - DAY);
    params.not_after = date(expires_at);
}

fn failed(error: rcgen::Error) -> Error {
    Error::Config(format!("cannot create a certificate: {error}"))
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::CertificateAuthority as Authority;
