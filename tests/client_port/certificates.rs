//! A CA and the TLS folder of a node, as `apexkv certs` creates them.

use apexkv::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority, Signed};
use apexkv_client::tls::Tls;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use rustls::{ClientConfig, ClientConnection};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

/// Where the tests' servers listen.
const HOST: &str = "127.0.0.1";
/// The servers' node id. Its port matters only between nodes.
pub(crate) const ID: &str = "127.0.0.1:1";

pub(crate) struct Certificates {
    ca: CertificateAuthority,
    certificate: String,
    folder: tempfile::TempDir,
}

impl Certificates {
    pub(crate) fn new() -> Certificates {
        let (ca, Signed { certificate, .. }) = CertificateAuthority::create().expect("a CA");
        let made = Certificates { ca, certificate, folder: tempfile::tempdir().expect("a scratch directory") };
        made.node_until(SystemTime::now() + CERTIFICATE_TIME);
        made
    }

    /// Reissues the node's certificate with this expiry time.
    pub(crate) fn node_until(&self, expires_at: SystemTime) {
        self.node_as(ID, expires_at);
    }

    /// Reissues the node's certificate for another node id.
    pub(crate) fn node_as(&self, id: &str, expires_at: SystemTime) {
        let signed = self.ca.sign_node(id, &[], expires_at).expect("a certificate");
        for (name, text) in
            [("ca.pem", &self.certificate), ("node.pem", &signed.certificate), ("node.key", &signed.key)]
        {
            std::fs::write(self.folder().join(name), text).expect("the scratch directory is writable");
        }
    }

    /// The folder of the node.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the TLS settings for the client library.
    pub(crate) fn client(&self) -> Tls {
        Tls::from_dir(self.folder()).expect("the folder is complete")
    }

    /// Returns the client side of a new TLS session.
    pub(crate) fn session(&self) -> ClientConnection {
        self.session_of(None)
    }

    /// Returns the client side of a new TLS session that presents the certificate of `user`.
    pub(crate) fn session_as(&self, user: &str) -> ClientConnection {
        let signed = self.ca.sign_user(user, SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
        for (name, text) in [("user.pem", &signed.certificate), ("user.key", &signed.key)] {
            std::fs::write(self.folder().join(name), text).expect("the scratch directory is writable");
        }
        self.session_of(CertificateAndKey::read_user(self.folder()).expect("valid files").as_ref())
    }

    fn session_of(&self, own: Option<&CertificateAndKey>) -> ClientConnection {
        let trusted = CaBundle::read(self.folder()).expect("the folder is complete");
        let config: ClientConfig = apexkv_client::tls::client_config(&trusted, own).expect("a valid file");
        ClientConnection::new(Arc::new(config), HOST.try_into().expect("an address")).expect("valid settings")
    }
}
