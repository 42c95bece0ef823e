//! Reads certificates and keys from PEM files, tolerating what editors and shells do to them. If a file holds something
//! else, the error says what it is and how to convert it.

use super::der;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::io::{self, ErrorKind};
use std::path::Path;

/// All certificates of a file; at least one.
pub(super) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    read(path, PemKind::Certificate, |text| {
        let all = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>()?;
        if all.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(all) }
    })
}

/// The first private key of a file.
pub(super) fn key(path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    read(path, PemKind::Key, PrivateKeyDer::from_pem_slice)
}

/// The message for a file that cannot be opened.
pub(super) fn unreadable(path: &Path, error: &io::Error) -> String {
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => {
            "; let the user that runs this program read the file and its directory (chown, chmod)"
        }
        ErrorKind::NotADirectory => "; name the directory of the TLS files, not one of the files",
        _ => "",
    };
    format!("{}: {error}{remedy}", path.display())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PemKind {
    Certificate,
    Key,
}

impl PemKind {
    fn name(self) -> &'static str {
        match self {
            PemKind::Certificate => "certificate",
            PemKind::Key => "private key",
        }
    }
}

fn read<T>(path: &Path, wanted: PemKind, parse: impl Fn(&[u8]) -> Result<T, pem::Error>) -> Result<T, String> {
    let bytes = std::fs::read(path).map_err(|error| unreadable(path, &error))?;
    let text = normalize(&bytes);
    parse(text.as_bytes()).map_err(|error| {
        let cause = binary_format(&bytes, wanted).unwrap_or_else(|| explain_text(&text, wanted, &error));
        format!("{}: {cause}", path.display())
    })
}

/// Decodes a UTF-8 or UTF-16 file and undoes two side effects of `cat`: a byte order mark in the middle, and two lines
/// joined because the first file has no final newline. With either, the parser would silently skip the second
/// certificate.
fn normalize(bytes: &[u8]) -> String {
    let utf16 = |unit: fn(u16) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().map(|pair| unit(u16::from_le_bytes(*pair))).collect();
        String::from_utf16_lossy(&units)
    };
    let text = match bytes {
        [0xff, 0xfe, ..] => utf16(std::convert::identity),
        [0xfe, 0xff, ..] => utf16(u16::swap_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    text.replace('\u{feff}', "").replace("----------BEGIN ", "-----\n-----BEGIN ")
}

/// Names a binary format, with the command that converts it.
fn binary_format(bytes: &[u8], wanted: PemKind) -> Option<String> {
    if bytes.starts_with(&[0xfe, 0xed, 0xfe, 0xed]) {
        let remedy = "keytool -importkeystore -deststoretype pkcs12, and then with openssl pkcs12";
        return Some(format!("is a Java key store (JKS), not PEM; convert it with {remedy}"));
    }
    let (format, command) = match (der::sequence(bytes)?.first()?, wanted) {
        ((der::INTEGER, [3]), PemKind::Certificate) => ("PKCS#12", "openssl pkcs12 -nokeys"),
        ((der::INTEGER, [3]), PemKind::Key) => ("PKCS#12", "openssl pkcs12 -nocerts -nodes"),
        (_, PemKind::Certificate) => ("DER", "openssl x509 -inform der"),
        (_, PemKind::Key) => ("DER", "openssl pkey -inform der"),
    };
    Some(format!("is {format}, not PEM; convert it: {command} -in FILE -out NEW"))
}

/// Explains why a text has no usable PEM section of the wanted kind.
fn explain_text(text: &str, wanted: PemKind, error: &pem::Error) -> String {
    let has = |label: &str| {
        text.lines().any(|line| line.starts_with("-----BEGIN ") && line.trim_end().ends_with(&format!("{label}-----")))
    };
    let name = wanted.name();
    let is_key = wanted == PemKind::Key;
    if is_key && (has("ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED")) {
        return "the key is encrypted with a passphrase; decrypt it: openssl pkey -in FILE -out NEW".to_owned();
    }
    if text.trim().is_empty() {
        return "is empty".to_owned();
    }
    if text.lines().any(|line| line.contains("-----BEGIN ") && line.contains("-----END ")) {
        return "has lost its line breaks; the BEGIN and END markers each need a line of their own".to_owned();
    }
    if !is_key && !has("CERTIFICATE") && has("PRIVATE KEY") {
        return "holds a private key, not a certificate; are the two files swapped?".to_owned();
    }
    let cause = match error {
        pem::Error::MissingSectionEnd { .. } => "is truncated before its END line; copy the whole file",
        pem::Error::NoItemsFound if has("CERTIFICATE REQUEST") => {
            "holds a certificate request (CSR); use what the CA has issued for it"
        }
        pem::Error::NoItemsFound if is_key && has("CERTIFICATE") => {
            "holds a certificate, not a private key; are the two files swapped?"
        }
        pem::Error::NoItemsFound if has("OPENSSH PRIVATE KEY") => {
            "holds an SSH key; use the key for which the certificate was issued"
        }
        pem::Error::NoItemsFound if has("PUBLIC KEY") => return format!("holds a public key, not a {name}"),
        pem::Error::NoItemsFound if has("PKCS7") => {
            "is PKCS#7; convert it: openssl pkcs7 -print_certs -in FILE -out NEW"
        }
        pem::Error::NoItemsFound if has("TRUSTED CERTIFICATE") => {
            "has OpenSSL's trust format; convert it: openssl x509 -in FILE -out NEW"
        }
        pem::Error::NoItemsFound if text.contains(" -----BEGIN ") => {
            "is indented; remove the spaces at the start of its lines"
        }
        pem::Error::NoItemsFound if text.trim_start().starts_with("LS0tLS1") => {
            "is PEM encoded as base64 once more; decode it: base64 -d"
        }
        pem::Error::NoItemsFound => return format!("holds no {name} in PEM format; `apexkv certs` creates such files"),
        other => return format!("is not valid PEM ({other}); copy the file again"),
    };
    cause.to_owned()
}
