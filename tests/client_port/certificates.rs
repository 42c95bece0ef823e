//! A CA and the TLS folder of a node, as `apexkv certs` creates them.

use apexkv::net::tls::authority::{Authority, CERTIFICATE_TIME, Signed};
use apexkv_client::tls::Tls;
use apexkv_client::tls::files::{Authorities, Own};
use rustls::{ClientConfig, ClientConnection};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

/// Where the tests' servers listen.
const HOST: &str = "127.0.0.1";
/// The servers' node id. Its port matters only between nodes.
pub(crate) const ID: &str = "127.0.0.1:1";

pub(crate) struct Certificates {
    authority: Authority,
    certificate: String,
    folder: tempfile::TempDir,
}

impl Certificates {
    pub(crate) fn new() -> Certificates {
        let (authority, Signed { certificate, .. }) = Authority::create().expect("a CA");
        let made = Certificates { authority, certificate, folder: tempfile::tempdir().expect("a scratch directory") };
        made.node_until(SystemTime::now() + CERTIFICATE_TIME);
        made
    }

    /// Reissues the node's certificate with this expiry time.
    pub(crate) fn node_until(&self, end: SystemTime) {
        self.node_as(ID, end);
    }

    /// Reissues the node's certificate for another node id.
    pub(crate) fn node_as(&self, id: &str, end: SystemTime) {
        let signed = self.authority.sign_node(id, &[], end).expect("a certificate");
        for (name, text) in [("ca.pem", &self.certificate), ("node.pem", &signed.certificate), ("node.key", &signed.key)] {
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
        let signed = self.authority.sign_user(user, SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
        for (name, text) in [("user.pem", &signed.certificate), ("user.key", &signed.key)] {
            std::fs::write(self.folder().join(name), text).expect("the scratch directory is writable");
        }
        self.session_of(Own::read_user(self.folder()).expect("valid files").as_ref())
    }

    fn session_of(&self, own: Option<&Own>) -> ClientConnection {
        let authorities = Authorities::read(self.folder()).expect("the folder is complete");
        let config: ClientConfig = apexkv_client::tls::client_config(&authorities, own).expect("a valid file");
        ClientConnection::new(Arc::new(config), HOST.try_into().expect("an address")).expect("valid settings")
    }
}
