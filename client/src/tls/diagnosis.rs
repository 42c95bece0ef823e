//! Turns rustls errors into messages with a cause and a remedy.

use super::der;
use rustls::pki_types::PrivateKeyDer;
use rustls::{AlertDescription, CertificateError, PeerIncompatible};

/// The DER object identifiers of common key types that are not supported.
const UNSUPPORTED_KEYS: [(&[u8], &str); 4] = [
    (b"\x06\x05\x2b\x81\x04\x00\x23", "the curve P-521"),
    (b"\x06\x05\x2b\x81\x04\x00\x0a", "the curve secp256k1"),
    (b"\x06\x03\x2b\x65\x71", "Ed448"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a", "the key type RSA-PSS"),
];

/// Explains why rustls cannot use a private key.
pub(super) fn explain_key(key: &PrivateKeyDer<'_>) -> String {
    let bytes = key.secret_der();
    let known = UNSUPPORTED_KEYS
        .iter()
        .find(|(identifier, _)| bytes.windows(identifier.len()).any(|window| window == *identifier));
    let cause = if let Some((_, kind)) = known {
        format!("{kind} is not supported")
    } else if let Some(bits) = rsa_bits(bytes) {
        format!("this RSA key of {bits} bits is not supported")
    } else {
        "the key is corrupt, or its type is not supported".to_owned()
    };
    format!(
        "{cause}; get a certificate for a key of type ECDSA P-256 or P-384, Ed25519, or RSA with 2048, 3072 or 4096 \
         bits"
    )
}

/// The size of an RSA key in PKCS#1 or PKCS#8.
fn rsa_bits(key: &[u8]) -> Option<usize> {
    let mut elements = der::sequence(key)?;
    if let Some(&(der::OCTET_STRING, wrapped)) = elements.get(2) {
        elements = der::sequence(wrapped)?;
    }
    let &(der::INTEGER, modulus) = elements.get(1)? else { return None };
    Some(modulus.len() * 8 - modulus.first()?.leading_zeros() as usize)
}

/// Explains why a certificate was rejected.
pub(super) fn explain_certificate(error: &CertificateError) -> String {
    let cause = match error {
        CertificateError::UnknownIssuer => {
            "it comes from a CA that is not in ca.pem, or an intermediate certificate is missing; add the CA to \
             ca.pem, or append the intermediates to the certificate file"
        }
        CertificateError::BadSignature => {
            "it comes from a CA that is not in ca.pem: the CA of that name has another key, or an RSA key of less than \
             2048 bits"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "it has expired, or an intermediate certificate has; renew it"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet; compare the clocks"
        }
        CertificateError::InvalidPurposeContext { required, .. } => {
            return format!(
                "its extended key usage does not allow {required}; a node needs serverAuth and clientAuth, a user \
                 clientAuth"
            );
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "it has no subject alternative name (SAN), and the common name is ignored; have it issued with the host as \
             a SAN"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its CA signs with an unsupported algorithm, such as SHA-1 or P-521; use SHA-256 or SHA-384 with RSA, \
             P-256 or P-384"
        }
        CertificateError::BadEncoding => "it is corrupt, or not an X.509 certificate; copy the file again",
        // rustls has no variants for these and passes on their webpki names.
        CertificateError::Other(other) => match other.to_string().as_str() {
            "CaUsedAsEndEntity" => "it is a CA certificate (CA:TRUE); have one issued with basicConstraints=CA:FALSE",
            "EndEntityUsedAsCa" => "its issuer is not a CA certificate; the issuer needs basicConstraints=CA:TRUE",
            "UnsupportedCertVersion" => {
                "it is an X.509 v1 certificate; have it issued as v3, with subject alternative names (SAN)"
            }
            "UnsupportedCriticalExtension" => {
                "it has a critical extension that is not supported; have it issued without"
            }
            "NameConstraintViolation" => {
                "the name constraints of its CA exclude one of its names; use a CA that permits them"
            }
            _ => return other.to_string(),
        },
        other => return other.to_string(),
    };
    cause.to_owned()
}

/// Explains why the two sides of a handshake have no settings in common.
pub(super) fn explain_mismatch(mismatch: &PeerIncompatible) -> String {
    let cause = match mismatch {
        // Only a ClientHello of TLS 1.1 or older lacks the signature algorithms.
        PeerIncompatible::Tls12NotOffered
        | PeerIncompatible::Tls12NotOfferedOrEnabled
        | PeerIncompatible::SupportedVersionsExtensionRequired
        | PeerIncompatible::SignatureAlgorithmsExtensionRequired => {
            "the other side's TLS version is too old; clients need TLS 1.2 or 1.3, and nodes TLS 1.3"
        }
        PeerIncompatible::NoCipherSuitesInCommon => {
            "no cipher suite in common; TLS 1.2 needs ECDHE with AES-GCM or ChaCha20, for the key type of the node's \
             certificate"
        }
        PeerIncompatible::NoKxGroupsInCommon => "no key exchange in common; the other side must offer X25519 or P-256",
        PeerIncompatible::NoSignatureSchemesInCommon => {
            "the other side does not support the key type of the node's certificate; ECDSA P-256 and RSA work \
             everywhere"
        }
        other => return format!("the other side's TLS settings are not supported: {other:?}"),
    };
    cause.to_owned()
}

/// Explains a fatal alert from the other side.
pub(super) fn explain_alert(alert: AlertDescription) -> String {
    let hint = match alert {
        AlertDescription::UnknownCA => {
            "; it does not trust the CA of this side's certificate, or lacks an intermediate certificate"
        }
        AlertDescription::CertificateExpired => "; this side's certificate has expired or is not valid yet",
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            "; does it trust the CA, and use a host name of this side's certificate?"
        }
        AlertDescription::ProtocolVersion => "; the two sides have no TLS version in common",
        _ => "",
    };
    format!("the other side rejects this side's certificate or settings: {alert:?}{hint}")
}
