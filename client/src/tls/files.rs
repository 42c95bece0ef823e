//! Loads TLS files from a directory, as `apexkv certs` creates it or Kubernetes mounts a secret. Each error names the
//! file and the remedy.

use super::{diagnosis, pem};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The CA certificates that a client or node trusts.
#[derive(Debug, PartialEq, Eq)]
pub struct CaBundle {
    certificates: Vec<CertificateDer<'static>>,
    path: PathBuf,
}

/// The certificate and private key of a node or a user.
#[derive(Debug, PartialEq, Eq)]
pub struct CertificateAndKey {
    /// The leaf certificate, followed by any intermediates.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key.
    pub key: PrivateKeyDer<'static>,
    /// The path of the certificate file.
    pub path: PathBuf,
}

impl CaBundle {
    /// Reads `ca.pem` or `ca.crt`.
    pub fn read(directory: &Path) -> Result<CaBundle, String> {
        let path = find(directory, ["ca.pem", "ca.crt"])?;
        Ok(CaBundle { certificates: pem::certificates(&path)?, path })
    }

    /// Returns the certificates of the CAs.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Returns the CAs as a rustls root store.
    pub fn roots(&self) -> Result<Arc<RootCertStore>, String> {
        let mut roots = RootCertStore::empty();
        for ca in &self.certificates {
            roots.add(ca.clone()).map_err(|error| format!("{}: {}", self.path.display(), cause(&error)))?;
        }
        Ok(Arc::new(roots))
    }
}

impl CertificateAndKey {
    /// Reads `node.pem` and `node.key`, or `tls.crt` and `tls.key`.
    pub fn read(directory: &Path) -> Result<CertificateAndKey, String> {
        let path = match find(directory, ["node.pem", "tls.crt"]) {
            Ok(path) => path,
            Err(_) if directory.join("ca.key").exists() => {
                return Err(format!(
                    "{}: this directory has the files for clients; each node has its own subdirectory",
                    directory.display()
                ));
            }
            Err(missing) => return Err(missing),
        };
        CertificateAndKey::load(path, &find(directory, ["node.key", "tls.key"])?)
    }

    /// Reads `user.pem` and `user.key`. Returns `None` if there is no `user.pem`.
    pub fn read_user(directory: &Path) -> Result<Option<CertificateAndKey>, String> {
        let path = directory.join("user.pem");
        if !path.exists() {
            return Ok(None);
        }
        CertificateAndKey::load(path, &find(directory, ["user.key", "user.key"])?).map(Some)
    }

    fn load(path: PathBuf, key_path: &Path) -> Result<CertificateAndKey, String> {
        let identity = CertificateAndKey { chain: pem::certificates(&path)?, key: pem::key(key_path)?, path };
        let signer = rustls::crypto::ring::sign::any_supported_type(&identity.key);
        let signer =
            signer.map_err(|_| format!("{}: {}", key_path.display(), diagnosis::explain_key(&identity.key)))?;
        let matches_key = |certificate: &CertificateDer<'static>| {
            CertifiedKey::new(vec![certificate.clone()], Arc::clone(&signer)).keys_match()
        };
        match matches_key(&identity.chain[0]) {
            Ok(()) => Ok(identity),
            Err(_) if identity.chain[1..].iter().any(|later| matches_key(later).is_ok()) => Err(format!(
                "{}: the chain is in the wrong order; the certificate of the key must come first, then its issuer",
                identity.path.display()
            )),
            Err(error) => Err(identity.does_not_fit(&error)),
        }
    }

    /// Returns the error message for a certificate that does not match its key or is otherwise rejected.
    pub fn does_not_fit(&self, error: &rustls::Error) -> String {
        let path = self.path.display();
        match error {
            rustls::Error::InvalidCertificate(_) => format!("{path}: {}", cause(error)),
            _ => format!("{path} and its key do not match; copy both files again, from the same source"),
        }
    }
}

/// The remedy for a missing file.
const REMEDY: &str = "`apexkv certs` creates such a directory";

/// Returns the first of `names` that exists. The error mentions only the first, usual name.
fn find(directory: &Path, names: [&str; 2]) -> Result<PathBuf, String> {
    let paths = names.map(|name| directory.join(name));
    if let Some(found) = paths.iter().find(|path| path.exists()) {
        return Ok(found.clone());
    }
    Err(match paths[0].try_exists() {
        Ok(_) => format!("{}: there is no such file; {REMEDY}", paths[0].display()),
        Err(error) => pem::unreadable(&paths[0], &error),
    })
}

fn cause(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(wrong) => diagnosis::explain_certificate(wrong),
        other => other.to_string(),
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{CaBundle as Authorities, CertificateAndKey as Own};
