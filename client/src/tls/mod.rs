//! TLS 1.3: a client's settings, and the session of one client connection. The server shares the submodules. Nodes
//! always authenticate with a certificate; clients do so if they have one.
//!
//! | file | what it does |
//! |---|---|
//! | `files` | loads certificates and keys from a directory |
//! | `pem` | reads one PEM file |
//! | `diagnosis`, `der` | explain an error and its remedy |
//! | `session` | an established session, independent of its socket |
//! | `without` | replaces this module if the cargo feature `tls` is off |

mod der;
mod diagnosis;
#[doc(hidden)]
pub mod files;
mod pem;
#[doc(hidden)]
pub mod session;

use crate::endpoint;
use crate::error::Error;
use files::{CaBundle, CertificateAndKey};
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Connection};
use session::{RECORD_BYTES, TlsSession, invalid};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

/// The TLS settings of a client: the CAs that it trusts, and optionally a client certificate.
///
/// ```no_run
/// use apexkv_client::{Client, tls::Tls};
///
/// let tls = Tls::from_dir("certs".as_ref())?;
/// let mut client = Client::builder().endpoints(["a.example:9001"]).tls(tls).build()?;
/// # Ok::<(), apexkv_client::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ClientConfig>,
    has_client_certificate: bool,
}

impl Tls {
    /// Reads `ca.pem` from a directory, and `user.pem` and `user.key` if present; `apexkv certs` creates them. A client
    /// with a certificate needs no secret. Fails with [`Error::Usage`] if a file is missing or invalid.
    pub fn from_dir(directory: &Path) -> Result<Tls, Error> {
        let cas = CaBundle::read(directory).map_err(Error::Usage)?;
        let identity = CertificateAndKey::read_user(directory).map_err(Error::Usage)?;
        let config = client_config(&cas, identity.as_ref()).map_err(Error::Usage)?;
        Ok(Tls { config: Arc::new(config), has_client_certificate: identity.is_some() })
    }

    pub(crate) fn has_client_certificate(&self) -> bool {
        self.has_client_certificate
    }
}

/// Builds the rustls configuration of the connecting side, which presents `identity` if there is one. The error
/// describes an invalid file.
#[doc(hidden)]
pub fn client_config(cas: &CaBundle, identity: Option<&CertificateAndKey>) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13]);
    let builder = builder.expect("the provider knows TLS 1.3").with_root_certificates(cas.roots()?);
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some(identity) => {
            let built = builder.with_client_auth_cert(identity.chain.clone(), identity.key.clone_key());
            built.map_err(|error| identity.does_not_fit(&error))?
        }
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Returns the crypto provider that all sessions use.
#[doc(hidden)]
#[expect(deprecated, reason = "it has no post-quantum key exchange; the provider that has one is three times as large")]
pub fn provider() -> Arc<CryptoProvider> {
    // P-384 is left out: rustls would prefer it to what clients offer first, which costs a round trip and six times the
    // work.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() })
}

/// The TLS session of one client connection.
#[derive(Debug)]
pub(crate) struct ClientSession {
    tls: TlsSession,
    received: Vec<u8>,
    /// The number of plaintext bytes that are already encrypted but not completely sent.
    pending: usize,
}

impl ClientSession {
    /// The free space that [`ClientSession::read`] needs: a partially received record, plus what one socket read adds.
    pub(crate) const READ_MIN: usize = 2 * RECORD_BYTES;

    /// Performs the handshake, and gives up at `deadline`. The node's certificate must be valid for the host of
    /// `endpoint`.
    pub(crate) fn handshake(
        tls: &Tls,
        endpoint: &str,
        socket: &TcpStream,
        deadline: Instant,
    ) -> io::Result<ClientSession> {
        let host = endpoint::host(endpoint).map_err(invalid)?.to_owned();
        let name = ServerName::try_from(host).map_err(|error| invalid(format!("{endpoint}: {error}")))?;
        let session = ClientConnection::new(Arc::clone(&tls.config), name).map_err(invalid)?;
        let tls = TlsSession::shake_hands(
            session.into(),
            Connection::process_new_packets,
            &mut DeadlineSocket { socket, deadline },
        )?;
        Ok(ClientSession { tls, received: vec![0; RECORD_BYTES], pending: 0 })
    }

    /// Reads once from the socket and decrypts into `buffer`. Returns `WouldBlock`, like a timeout, if that yields no
    /// plaintext.
    pub(crate) fn read(&mut self, mut socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        let received = socket.read(&mut self.received)?;
        if received == 0 {
            return Ok(0);
        }
        let mut decrypted = 0;
        let is_open = self.tls.open(&self.received[..received], |bytes| {
            buffer[decrypted..decrypted + bytes.len()].copy_from_slice(bytes);
            decrypted += bytes.len();
        })?;
        if decrypted == 0 && is_open { Err(ErrorKind::WouldBlock.into()) } else { Ok(decrypted) }
    }

    /// Sends a prefix of `bytes` as one record. A record can only be decrypted whole, so after an error the node has
    /// seen none of this prefix. After a timeout, the next call must start with the same bytes.
    pub(crate) fn write(&mut self, mut socket: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        if self.pending == 0 {
            self.pending = self.tls.seal(bytes)?;
        }
        self.tls.flush(&mut socket)?;
        Ok(std::mem::take(&mut self.pending))
    }
}

/// A socket whose reads and writes share one deadline.
struct DeadlineSocket<'a> {
    socket: &'a TcpStream,
    deadline: Instant,
}

impl DeadlineSocket<'_> {
    fn remaining(&self) -> io::Result<Option<std::time::Duration>> {
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(Some(remaining)) }
    }
}

impl Read for DeadlineSocket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(self.remaining()?)?;
        self.socket.read(buffer)
    }
}

impl Write for DeadlineSocket<'_> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(self.remaining()?)?;
        self.socket.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::session as seal;
