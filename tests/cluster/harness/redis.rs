//! The Redis client, and what it needs for TLS and scripts.

use apexkv_client::tls::client_config;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_kit::redis::open_socket;
use rustls::{ClientConnection, StreamOwned};
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

pub(crate) use apexkv_kit::redis::{Redis, Reply, is_closed};

/// `folder` has the CA, and may have the certificate of a user.
pub(crate) fn open_tls(address: &str, folder: &Path) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let (authorities, own) = (
        CaBundle::read(folder).expect("the CA is there"),
        CertificateAndKey::read_user(folder).expect("it is readable"),
    );
    let config = Arc::new(client_config(&authorities, own.as_ref()).expect("the files fit together"));
    let session =
        ClientConnection::new(config, "localhost".try_into().expect("a host name")).map_err(io::Error::other)?;
    Ok(StreamOwned::new(session, open_socket(address)?))
}

/// Returns a script's SHA-1, as EVALSHA expects it.
pub(crate) fn sha_of(script: &str) -> String {
    <sha1::Sha1 as sha1::Digest>::digest(script).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Asserts that the node closes the connection without a further reply.
#[track_caller]
pub(crate) fn assert_closed(mut redis: Redis) {
    let received = redis.receive_value();
    assert!(received.as_ref().is_err_and(is_closed), "{received:?}");
}
